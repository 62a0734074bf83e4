/*
 * test_history.c - the dashboard's memory: the points of the last hour, and the list of events.
 */
#include "admin/dashboard/events.h"
#include "admin/dashboard/history.h"
#include "reports.h"
#include "support/suite.h"

#include <stdio.h>

#define STEP_MS 30000
#define NOW_MS  20000000

static double number(const json_t *list, size_t at, const char *name)
{
    return json_number_value(json_object_get(json_array_get(list, at), name));
}

/* A node with 10 requests a second, whose timer ran from `from_ms` to `to_ms` ago and was late. */
static json_t *node(uint64_t from_ms, uint64_t to_ms)
{
    static struct gv_history history;
    history.count = 0;
    for (uint64_t at_ms = NOW_MS - from_ms; at_ms <= NOW_MS - to_ms; at_ms += 997) {
        struct gv_history_point point = {
            .at_ms = at_ms,
            .window_ms = 60000,
            .counts = {{600}},
            .levels = {.waiting = gv_known_number(2), .in_flight = gv_known_number(7)}};
        if (gv_history_is_due(&history, STEP_MS, at_ms)) {
            gv_history_add(&history, &point);
        }
    }
    struct gv_report_node_point_list points = gv_history_report(memory(), &history, NOW_MS);
    return GV_REPORT_ENCODE_LIST(memory(), node_point, &points);
}

static json_t *merged(json_t *nodes)
{
    struct gv_report_part_list reports = reports_with("history", nodes);
    return GV_REPORT_ENCODE_LIST(memory(), point,
                                 &gv_history_merge(memory(), &reports, STEP_MS)->points);
}

static json_t *events_json(const struct gv_events *events, uint64_t now_ms)
{
    struct gv_report_event_list list = gv_events_report(memory(), events, now_ms);
    return GV_REPORT_ENCODE_LIST(memory(), event, &list);
}

static void nodes_add_up_without_dips_whenever_they_take_their_points(void)
{
    for (uint64_t offset_ms = 0; offset_ms < STEP_MS; offset_ms += 3700) {
        json_t *points =
            merged(json_pack("[o, o]", node(9000000, 0), node(8000000 + offset_ms, 0)));
        CU_ASSERT_EQUAL(json_array_size(points), GV_HISTORY_POINTS - 1);
        for (size_t i = 0; i < json_array_size(points); i++) {
            CU_ASSERT_DOUBLE_EQUAL(number(points, i, "requests_per_s"), 20, 1e-6);
            CU_ASSERT_DOUBLE_EQUAL(number(points, i, "waiting"), 4, 0);
            CU_ASSERT_DOUBLE_EQUAL(number(points, i, "in_flight"), 7, 0);
            CU_ASSERT_PTR_NULL(json_object_get(json_array_get(points, i), "kv_usage"));
        }
        json_decref(points);
    }
}

static void a_time_without_points_is_a_gap_and_nonsense_is_ignored(void)
{
    json_t *points = merged(json_pack("[o, o, s, [i, {s:s}]]", node(600000, 600000),
                                      node(60000, 60000), "text", 1, "age_ms", "old"));
    CU_ASSERT_EQUAL(json_array_size(points), 2);
    CU_ASSERT_DOUBLE_EQUAL(number(points, 0, "age_ms"), 600000, 0);
    CU_ASSERT_DOUBLE_EQUAL(number(points, 1, "age_ms"), 60000, 0);
    CU_ASSERT_DOUBLE_EQUAL(number(points, 1, "node_count"), 1, 0);
    json_decref(points);
}

static void step(struct gv_events *events, unsigned dead_count, uint64_t now_ms)
{
    struct gv_condition_list conditions = {};
    for (unsigned i = 0; i < dead_count; i++) {
        const char *name = gv_report_print(memory(), "w%u", i);
        const struct gv_condition dead = {
            .subject = name, .kind = "dead", .level = "warning", .text = name, .end = "back"};
        GV_REPORT_APPEND(memory(), &conditions, &dead);
    }
    gv_events_step(events, &conditions, now_ms);
}

static void step_with(struct gv_events *events, struct gv_condition condition, uint64_t now_ms)
{
    gv_events_step(events, &(struct gv_condition_list){.items = &condition, .count = 1}, now_ms);
}

static void like_events_are_one_entry_while_they_are_close(void)
{
    struct gv_events events;
    gv_events_init(&events);
    step(&events, 200, 0);
    step(&events, 250, GV_EVENTS_LIKE_MS);
    step(&events, 251, GV_EVENTS_LIKE_MS + 1);
    step(&events, 251, 40000);
    step(&events, 0, 50000);
    json_t *list = events_json(&events, 60000);
    CU_ASSERT_EQUAL(json_array_size(list), 3);
    CU_ASSERT_DOUBLE_EQUAL(number(list, 0, "count"), 251, 0);
    CU_ASSERT_DOUBLE_EQUAL(number(list, 1, "count"), 1, 0);
    CU_ASSERT_DOUBLE_EQUAL(number(list, 2, "count"), 250, 0);
    CU_ASSERT_DOUBLE_EQUAL(number(list, 2, "age_ms"), 60000, 0);
    json_decref(list);
    gv_events_deinit(&events);
}

static void the_oldest_events_are_dropped(void)
{
    struct gv_events events;
    gv_events_init(&events);
    for (unsigned i = 1; i <= GV_EVENTS_MAX + 1; i++) {
        step(&events, i % 2, i);
    }
    json_t *list = events_json(&events, GV_EVENTS_MAX + 1);
    CU_ASSERT_EQUAL(json_array_size(list), GV_EVENTS_MAX);
    CU_ASSERT_DOUBLE_EQUAL(number(list, 0, "age_ms"), 0, 0);
    json_decref(list);
    gv_events_deinit(&events);
}

static void an_age_outlasts_a_change_of_kind_and_needs_no_event(void)
{
    struct gv_events events;
    gv_events_init(&events);
    step_with(&events, (struct gv_condition){.subject = "w", .kind = "pending"}, 1000);
    CU_ASSERT_EQUAL(events.entry_count, 0);
    step_with(&events,
              (struct gv_condition){
                  .subject = "w", .kind = "down", .level = "warning", .text = "down", .end = "up"},
              2000);
    CU_ASSERT_EQUAL(gv_events_age_ms(&events, "w", 5000), 4000);
    step(&events, 0, 6000);
    CU_ASSERT_EQUAL(gv_events_age_ms(&events, "w", 7000), -1);
    CU_ASSERT_EQUAL(events.entry_count, 2);
    gv_events_deinit(&events);
}

static void an_overload_that_pauses_and_changes_its_cause_is_one_event(void)
{
    static const char *const causes[] = {"queue", "memory", "misses"};
    struct gv_events events;
    gv_events_init(&events);
    for (uint64_t i = 0; i < 3; i++) {
        step_with(&events,
                  (struct gv_condition){.subject = "m",
                                        .kind = "m",
                                        .level = "warning",
                                        .text = causes[i],
                                        .cause = causes[i],
                                        .end = "over",
                                        .linger_ms = 30000},
                  i * 30000);
        step(&events, 0, i * 30000 + 29999);
        CU_ASSERT_EQUAL(events.entry_count, 1);
        CU_ASSERT_STRING_EQUAL(gv_events_report(memory(), &events, 90000).items[0].text, causes[i]);
    }
    step(&events, 0, 90000);
    CU_ASSERT_EQUAL(events.entry_count, 2);
    gv_events_deinit(&events);
}

GV_SUITE("admin/history", GV_CASE(an_overload_that_pauses_and_changes_its_cause_is_one_event),
         GV_CASE(an_age_outlasts_a_change_of_kind_and_needs_no_event),
         GV_CASE(nodes_add_up_without_dips_whenever_they_take_their_points),
         GV_CASE(a_time_without_points_is_a_gap_and_nonsense_is_ignored),
         GV_CASE(like_events_are_one_entry_while_they_are_close),
         GV_CASE(the_oldest_events_are_dropped))
