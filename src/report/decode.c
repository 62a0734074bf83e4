/* decode.c - reads JSON of any shape into the struct of a record; see report.h. */
#include "grapevine/report/report.h"

#include "report/members.h"

static bool has_any_field(const struct gv_report_record *record, const json_t *json)
{
    for (size_t i = 0; i < record->field_count; i++) {
        const struct gv_report_field *field = &record->fields[i];
        if (field->type == GV_REPORT_FLAT ? has_any_field(field->record(), json)
                                          : json_object_get(json, field->name) != nullptr) {
            return true;
        }
    }
    return false;
}

static bool fits(const struct gv_report_field *field, const json_t *json)
{
    switch (field->type) {
    case GV_REPORT_TEXT:
        return json_is_string(json);
    case GV_REPORT_FLAG:
        return json_is_boolean(json);
    case GV_REPORT_COUNT:
    case GV_REPORT_INTEGER: {
        constexpr json_int_t most = GV_REPORT_EXACT_COUNT;
        return json_is_integer(json) && json_integer_value(json) <= most &&
               json_integer_value(json) >= (field->type == GV_REPORT_COUNT ? 0 : -most);
    }
    case GV_REPORT_ID:
        return json_is_integer(json) && json_integer_value(json) >= 0;
    case GV_REPORT_NUMBER:
        return json_is_number(json);
    case GV_REPORT_JSON:
    case GV_REPORT_SOURCE:
        return json != nullptr;
    case GV_REPORT_LIST:
    case GV_REPORT_VALUES:
        return json_is_array(json);
    case GV_REPORT_FLAT:
        return has_any_field(field->record(), json);
    case GV_REPORT_OBJECT:
    case GV_REPORT_MAP:
        break;
    }
    return json_is_object(json);
}

static void *add_item(const struct gv_report_record *record, struct gv_report_list *list)
{
    return (char *)list->items + list->count++ * record->bytes;
}

/* These functions recurse only as deeply as the records nest, whatever the JSON has. */

static void decode_field(struct gv_report_memory *memory, const struct gv_report_field *field,
                         json_t *json, void *item);

static void decode_record(struct gv_report_memory *memory, const struct gv_report_record *record,
                          json_t *json, void *item)
{
    for (size_t i = 0; item != nullptr && i < record->field_count; i++) {
        const struct gv_report_field *field = &record->fields[i];
        bool is_whole = field->type == GV_REPORT_FLAT || field->type == GV_REPORT_SOURCE;
        json_t *value = is_whole ? json : json_object_get(json, field->name);
        bool is_valid = fits(field, value);
        if (is_valid || field->presence == GV_REPORT_ALWAYS) {
            decode_field(memory, field, is_valid ? value : nullptr, item);
        }
    }
}

static void decode_array(struct gv_report_memory *memory, const struct gv_report_field *field,
                         json_t *json, struct gv_report_list *list)
{
    const struct gv_report_record *record = field->record();
    (void)gv_list_open(memory, record, list, json_array_size(json));
    for (size_t i = 0; i < list->room; i++) {
        json_t *value = json_array_get(json, i);
        if (field->type == GV_REPORT_LIST && json_is_object(value)) {
            decode_record(memory, record, value, add_item(record, list));
        } else if (field->type == GV_REPORT_VALUES && fits(&record->fields[0], value)) {
            decode_field(memory, &record->fields[0], value, add_item(record, list));
        }
    }
}

static void decode_map(struct gv_report_memory *memory, const struct gv_report_record *record,
                       json_t *json, struct gv_report_list *list)
{
    (void)gv_list_open(memory, record, list, json_object_size(json));
    for (void *at = json_object_iter(json); at != nullptr && list->count < list->room;
         at = json_object_iter_next(json, at)) {
        if (fits(&record->fields[1], json_object_iter_value(at))) {
            void *item = add_item(record, list);
            *(const char **)gv_member_in(&record->fields[0], item) = json_object_iter_key(at);
            decode_field(memory, &record->fields[1], json_object_iter_value(at), item);
        }
    }
}

/* `json` fits the field, or is NULL. */
static void decode_field(struct gv_report_memory *memory, const struct gv_report_field *field,
                         json_t *json, void *item)
{
    void *member = gv_member_in(field, item);
    switch (field->type) {
    case GV_REPORT_TEXT:
        *(const char **)member = gv_or_empty(json_string_value(json));
        break;
    case GV_REPORT_FLAG:
        if (field->presence == GV_REPORT_ALWAYS) {
            *(bool *)member = json_is_true(json);
        } else {
            *(struct gv_maybe_flag *)member = gv_known_flag(json_is_true(json));
        }
        break;
    case GV_REPORT_COUNT:
    case GV_REPORT_INTEGER:
    case GV_REPORT_NUMBER:
        gv_member_set_figure(field, item, json_number_value(json));
        break;
    case GV_REPORT_ID:
        *(uint64_t *)member = (uint64_t)json_integer_value(json);
        break;
    case GV_REPORT_JSON:
    case GV_REPORT_SOURCE:
        *(json_t **)member = json;
        break;
    case GV_REPORT_OBJECT:
    case GV_REPORT_FLAT:
        decode_record(memory, field->record(), json, gv_member_open(memory, field, item));
        break;
    case GV_REPORT_LIST:
    case GV_REPORT_VALUES:
        decode_array(memory, field, json, member);
        break;
    case GV_REPORT_MAP:
        decode_map(memory, field->record(), json, member);
        break;
    }
}

void *gv_report_decode(struct gv_report_memory *memory, const struct gv_report_record *record,
                       json_t *json, void *item)
{
    decode_record(memory, record, gv_report_keep(memory, json_incref(json)), item);
    return item;
}
