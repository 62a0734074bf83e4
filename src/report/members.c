/* members.c - see members.h, and the functions of field.h. */
#include "report/members.h"

#include <string.h>

struct gv_maybe_number gv_report_figure(const struct gv_report_field *field, const void *item)
{
    if (item == nullptr) {
        return (struct gv_maybe_number){};
    }
    const void *member = gv_member_of(field, item);
    if (field->presence == GV_REPORT_ALWAYS) {
        return gv_known_number(field->type == GV_REPORT_COUNT ? (double)*(const uint64_t *)member
                                                              : *(const double *)member);
    }
    if (field->type == GV_REPORT_COUNT) {
        const struct gv_maybe_count *count = member;
        return (struct gv_maybe_number){(double)count->value, count->is_known};
    }
    return *(const struct gv_maybe_number *)member;
}

void gv_member_set_figure(const struct gv_report_field *field, void *item, double value)
{
    void *member = gv_member_in(field, item);
    if (field->type == GV_REPORT_NUMBER && field->presence == GV_REPORT_ALWAYS) {
        *(double *)member = value;
    } else if (field->type == GV_REPORT_NUMBER) {
        *(struct gv_maybe_number *)member = gv_known_number(value);
    } else if (field->presence == GV_REPORT_ALWAYS) {
        *(uint64_t *)member = (uint64_t)value;
    } else {
        *(struct gv_maybe_count *)member = gv_known_count((uint64_t)value);
    }
}

/* Texts, JSON values and the objects that may be absent are pointers of different types. */
static const void *pointer_in(const struct gv_report_field *field, const void *item)
{
    const void *pointer = nullptr;
    memcpy((void *)&pointer, gv_member_of(field, item), sizeof pointer);
    return pointer;
}

const void *gv_report_nested(const struct gv_report_field *field, const void *item)
{
    if (item == nullptr) {
        return nullptr;
    }
    return field->presence == GV_REPORT_ALWAYS ? gv_member_of(field, item)
                                               : pointer_in(field, item);
}

void *gv_member_open(struct gv_report_memory *memory, const struct gv_report_field *field,
                     void *item)
{
    if (field->presence == GV_REPORT_ALWAYS) {
        return gv_member_in(field, item);
    }
    void *nested = gv_report_take(memory, field->record()->bytes);
    memcpy(gv_member_in(field, item), (const void *)&nested, sizeof nested);
    return nested;
}

static bool is_list(const struct gv_report_field *field)
{
    return field->type == GV_REPORT_LIST || field->type == GV_REPORT_VALUES ||
           field->type == GV_REPORT_MAP;
}

static bool is_figure(const struct gv_report_field *field)
{
    return field->type == GV_REPORT_COUNT || field->type == GV_REPORT_NUMBER;
}

bool gv_report_has(const struct gv_report_field *field, const void *item)
{
    if (field->presence == GV_REPORT_ALWAYS) {
        return true;
    }
    if (is_list(field)) {
        const struct gv_report_list *list = gv_member_of(field, item);
        return list->is_known || list->count > 0;
    }
    return is_figure(field) ? gv_report_figure(field, item).is_known
                            : pointer_in(field, item) != nullptr;
}

size_t gv_member_bytes(const struct gv_report_field *field)
{
    static_assert(sizeof(struct gv_maybe_count) == sizeof(struct gv_maybe_number));
    if (is_figure(field)) {
        return field->presence == GV_REPORT_ALWAYS ? sizeof(double)
                                                   : sizeof(struct gv_maybe_number);
    }
    if (is_list(field)) {
        return sizeof(struct gv_report_list);
    }
    return field->type == GV_REPORT_FLAG ? sizeof(bool) : sizeof(void *);
}

bool gv_list_open(struct gv_report_memory *memory, const struct gv_report_record *record,
                  struct gv_report_list *list, size_t count)
{
    *list = (struct gv_report_list){.is_known = true};
    list->items = count > 0 ? gv_report_take(memory, count * record->bytes) : nullptr;
    list->room = list->items != nullptr ? count : 0;
    return list->room == count;
}
