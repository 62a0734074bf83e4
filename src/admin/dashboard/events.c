/* events.c - see events.h. */
#include "admin/dashboard/events.h"

#include "grapevine/diagnosis/json.h"

void gv_events_init(struct gv_events *events)
{
    *events = (struct gv_events){.conditions = json_object(), .entries = json_array()};
}

void gv_events_deinit(struct gv_events *events)
{
    json_decref(events->entries);
    json_decref(events->conditions);
}

static json_int_t integer(const json_t *json, const char *name)
{
    return json_integer_value(json_object_get(json, name));
}

static bool have_same(const json_t *a, const json_t *b, const char *name)
{
    return json_equal(json_object_get(a, name), json_object_get(b, name));
}

/* An entry takes in further events only until one of another kind comes, which keeps the order of
 * the events of each subject. */
static void add_event(struct gv_events *events, json_t *condition, bool is_end, uint64_t now_ms)
{
    json_t *last = json_array_get(events->entries, 0);
    if (have_same(last, condition, "kind") &&
        json_is_true(json_object_get(last, "is_end")) == is_end &&
        now_ms <= (uint64_t)integer(last, "at_ms") + GV_EVENTS_LIKE_MS) {
        json_object_set_new(last, "count", json_integer(integer(last, "count") + 1));
        return;
    }
    const char *level = is_end ? "over" : json_string_value(json_object_get(condition, "level"));
    json_array_insert_new(
        events->entries, 0,
        json_pack("{s:O, s:b, s:I, s:s, s:O, s:i}", "kind", json_object_get(condition, "kind"),
                  "is_end", is_end, "at_ms", (json_int_t)now_ms, "level", level, "text",
                  json_object_get(condition, is_end ? "end" : "text"), "count", 1));
    json_object_set(condition, "entry", json_array_get(events->entries, 0));
    json_array_remove(events->entries, GV_EVENTS_MAX);
}

static bool is_event(const json_t *condition)
{
    return json_object_get(condition, "level") != NULL;
}

static void keep_entry(json_t *condition, const json_t *before)
{
    json_t *entry = json_object_get(before, "entry");
    json_object_set(condition, "entry", entry);
    if (json_object_get(condition, "cause") != NULL && !have_same(before, condition, "cause")) {
        json_object_set(entry, "text", json_object_get(condition, "text"));
    }
}

void gv_events_step(struct gv_events *events, json_t *conditions, uint64_t now_ms)
{
    const char *subject;
    json_t *condition;
    json_object_foreach(conditions, subject, condition)
    {
        json_object_set_new(condition, "until_ms",
                            json_integer((json_int_t)now_ms + integer(condition, "linger_ms")));
    }
    json_object_foreach(events->conditions, subject, condition)
    {
        if (json_object_get(conditions, subject) == NULL &&
            (json_int_t)now_ms < integer(condition, "until_ms")) {
            json_object_set(conditions, subject, condition);
        } else if (is_event(condition) && !is_event(json_object_get(conditions, subject))) {
            add_event(events, condition, true, now_ms);
        }
    }
    json_object_foreach(conditions, subject, condition)
    {
        const json_t *before = json_object_get(events->conditions, subject);
        json_object_set_new(
            condition, "at_ms",
            json_integer(before != NULL ? integer(before, "at_ms") : (json_int_t)now_ms));
        if (is_event(condition) && !have_same(before, condition, "kind")) {
            add_event(events, condition, false, now_ms);
        } else {
            keep_entry(condition, before);
        }
    }
    json_decref(events->conditions);
    events->conditions = conditions;
}

int64_t gv_events_age_ms(const struct gv_events *events, const char *subject, uint64_t now_ms)
{
    const json_t *condition = json_object_get(events->conditions, subject);
    return condition != NULL ? (json_int_t)now_ms - integer(condition, "at_ms") : -1;
}

struct gv_report_event_list gv_events_report(struct gv_report_memory *memory,
                                             const struct gv_events *events, uint64_t now_ms)
{
    struct gv_report_event_list list = {};
    for (size_t i = 0; i < json_array_size(events->entries); i++) {
        const json_t *entry = json_array_get(events->entries, i);
        const struct gv_report_event event = {.age_ms = now_ms - (uint64_t)integer(entry, "at_ms"),
                                              .level = gv_json_text(entry, "level"),
                                              .count = (uint64_t)integer(entry, "count"),
                                              .text = gv_json_text(entry, "text")};
        GV_REPORT_APPEND(memory, &list, &event);
    }
    return list;
}
