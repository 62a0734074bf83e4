/* encode.c - writes the struct of any record as JSON; see report.h. */
#include "grapevine/report/report.h"

#include "report/members.h"

/* JSON needs UTF-8, and one name with other bytes must not make a field disappear. */
static json_t *encode_text(const char *text)
{
    json_t *json = json_string(text);
    if (json == nullptr) {
        struct gv_report_memory memory;
        gv_report_memory_init(&memory);
        json = json_string(gv_report_text(&memory, text));
        gv_report_memory_deinit(&memory);
    }
    return json;
}

/* These functions recurse only as deeply as the records nest, since none contains itself. */

static json_t *encode_field(const struct gv_report_field *field, const void *item);

static json_t *encode_record(const struct gv_report_record *record, const void *item)
{
    json_t *json = json_object();
    for (size_t i = 0; i < record->field_count; i++) {
        const struct gv_report_field *field = &record->fields[i];
        if (!gv_report_has(field, item)) {
            if (field->presence == GV_REPORT_OR_NULL) {
                json_object_set_new(json, field->name, json_null());
            }
        } else if (field->type == GV_REPORT_FLAT) {
            json_object_update_new(json, encode_field(field, item));
        } else if (field->type != GV_REPORT_SOURCE) {
            json_object_set_new(json, field->name, encode_field(field, item));
        }
    }
    return json;
}

static json_t *encode_items(enum gv_report_type type, const struct gv_report_record *record,
                            const struct gv_report_list *list)
{
    json_t *json = type == GV_REPORT_MAP ? json_object() : json_array();
    for (size_t i = 0; i < list->count; i++) {
        const void *item = gv_list_item(record, list, i);
        if (type == GV_REPORT_MAP) {
            json_t *key = encode_field(&record->fields[0], item);
            json_object_set_new(json, json_string_value(key),
                                encode_field(&record->fields[1], item));
            json_decref(key);
        } else {
            json_array_append_new(json, type == GV_REPORT_VALUES
                                            ? encode_field(&record->fields[0], item)
                                            : encode_record(record, item));
        }
    }
    return json;
}

static json_t *encode_field(const struct gv_report_field *field, const void *item)
{
    const void *member = gv_member_of(field, item);
    switch (field->type) {
    case GV_REPORT_TEXT:
        return encode_text(gv_member_text(field, item));
    case GV_REPORT_FLAG:
        return json_boolean(*(const bool *)member);
    case GV_REPORT_COUNT:
    case GV_REPORT_INTEGER: {
        constexpr double most = GV_REPORT_EXACT_COUNT;
        double value = gv_report_figure(field, item).value;
        return json_integer((json_int_t)(value > most ? most : value < -most ? -most : value));
    }
    case GV_REPORT_ID:
        return json_integer((json_int_t) * (const uint64_t *)member);
    case GV_REPORT_NUMBER:
        return json_real(gv_report_figure(field, item).value);
    case GV_REPORT_JSON:
    case GV_REPORT_SOURCE:
        return json_incref(*(json_t *const *)member);
    case GV_REPORT_OBJECT:
    case GV_REPORT_FLAT:
        return encode_record(field->record(), gv_report_nested(field, item));
    case GV_REPORT_LIST:
    case GV_REPORT_VALUES:
    case GV_REPORT_MAP:
        break;
    }
    return encode_items(field->type, field->record(), member);
}

json_t *gv_report_encode(const struct gv_report_memory *memory,
                         const struct gv_report_record *record, const void *item)
{
    return memory != nullptr && memory->has_failed ? nullptr : encode_record(record, item);
}

json_t *gv_report_encode_list(const struct gv_report_memory *memory,
                              const struct gv_report_record *record, const void *list)
{
    return memory != nullptr && memory->has_failed ? nullptr
                                                   : encode_items(GV_REPORT_LIST, record, list);
}
