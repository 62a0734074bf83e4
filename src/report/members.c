/* members.c - see members.h, and the functions of field.h. */
#include "report/members.h"

#include <string.h>

/* A figure that may be unknown begins with its value, and all three kinds have one layout. */
constexpr size_t KNOWN_AT = offsetof(struct gv_maybe_number, is_known);
static_assert(KNOWN_AT == offsetof(struct gv_maybe_count, is_known) &&
              KNOWN_AT == offsetof(struct gv_maybe_integer, is_known));

struct gv_maybe_number gv_report_figure(const struct gv_report_field *field, const void *item)
{
    if (item == nullptr) {
        return (struct gv_maybe_number){};
    }
    const void *member = gv_member_of(field, item);
    return (struct gv_maybe_number){
        .value = field->type == GV_REPORT_COUNT     ? (double)*(const uint64_t *)member
                 : field->type == GV_REPORT_INTEGER ? (double)*(const int64_t *)member
                                                    : *(const double *)member,
        .is_known = field->presence == GV_REPORT_ALWAYS || ((const bool *)member)[KNOWN_AT]};
}

void gv_member_set_figure(const struct gv_report_field *field, void *item, double value)
{
    void *member = gv_member_in(field, item);
    if (field->type == GV_REPORT_COUNT) {
        *(uint64_t *)member = (uint64_t)value;
    } else if (field->type == GV_REPORT_INTEGER) {
        *(int64_t *)member = (int64_t)value;
    } else {
        *(double *)member = value;
    }
    if (field->presence != GV_REPORT_ALWAYS) {
        ((bool *)member)[KNOWN_AT] = true;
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

bool gv_report_has(const struct gv_report_field *field, const void *item)
{
    if (field->presence == GV_REPORT_ALWAYS) {
        return true;
    }
    if (is_list(field)) {
        const struct gv_report_list *list = gv_member_of(field, item);
        return list->is_known || list->count > 0;
    }
    if (field->type == GV_REPORT_FLAG) {
        return ((const struct gv_maybe_flag *)gv_member_of(field, item))->is_known;
    }
    return gv_member_is_figure(field) ? gv_report_figure(field, item).is_known
                                      : pointer_in(field, item) != nullptr;
}

size_t gv_member_bytes(const struct gv_report_field *field)
{
    static_assert(sizeof(struct gv_maybe_count) == sizeof(struct gv_maybe_number));
    if (gv_member_is_figure(field)) {
        return field->presence == GV_REPORT_ALWAYS ? sizeof(double)
                                                   : sizeof(struct gv_maybe_number);
    }
    if (is_list(field)) {
        return sizeof(struct gv_report_list);
    }
    if (field->type == GV_REPORT_FLAG) {
        return field->presence == GV_REPORT_ALWAYS ? sizeof(bool) : sizeof(struct gv_maybe_flag);
    }
    return field->type == GV_REPORT_ID ? sizeof(uint64_t) : sizeof(void *);
}

bool gv_list_open(struct gv_report_memory *memory, const struct gv_report_record *record,
                  struct gv_report_list *list, size_t count)
{
    *list = (struct gv_report_list){.is_known = true};
    list->items = count > 0 ? gv_report_take(memory, count * record->bytes) : nullptr;
    list->room = list->items != nullptr ? count : 0;
    return list->room == count;
}
