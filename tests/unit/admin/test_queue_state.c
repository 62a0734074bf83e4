/* What the admin API and the metrics say of waiting requests, and how the overview adds them up. */
#include "admin/api/queue_state.h"
#include "admin/dashboard/waiting_tenants.h"
#include "fixture.h"
#include "grapevine/base/metric.h"
#include "grapevine/routing/admission/queues.h"

#define KEY "regular::m"

static struct fixture fixture;

static void begin(char *const *flags)
{
    set_up(&fixture, flags);
    CU_ASSERT_EQUAL_FATAL(gv_queues_new(&fixture.shared.queues), GV_OK);
}

static void end(void)
{
    tear_down(&fixture);
    gv_queues_free(fixture.shared.queues);
}

/* The handlers are called on this thread, and nobody asks the admin port. */
static bool state_says(const char *text)
{
    json_t *json = gv_queue_state_json(&fixture.shared);
    size_t len = json_dumpb(json, fixture.words, sizeof fixture.words - 1, JSON_COMPACT);
    GV_ASSERT_THAT_FATAL(len, >, 0);
    GV_ASSERT_THAT_FATAL(len, <, sizeof fixture.words);
    fixture.words[len] = '\0';
    json_decref(json);
    return says(&fixture, text);
}

static void add_cell(void *count, const char *const *values, const struct gv_metric *cell)
{
    (void)values;
    (void)cell;
    *(size_t *)count += 1;
}

static size_t series_of(const char *name)
{
    size_t count = 0;
    gv_queue_state_copy_metrics(&fixture.shared);
    gv_metric_each(name, add_cell, &count);
    return count;
}

static void on_first(struct gv_queued *request)
{
    (void)request;
}

static void hold(struct gv_queued *request, uint64_t tenant, const char *name)
{
    uint32_t again_ms;
    *request = (struct gv_queued){
        .sender = {4 * tenant, 1, GV_PRIORITY_BULK}, .on_first = on_first, .tenant_name = name};
    CU_ASSERT_EQUAL(gv_queues_hold(fixture.shared.queues, KEY, request, GV_HOLD_MEMORY,
                                   gv_clock_wall_ms(), &again_ms),
                    GV_OK);
}

static void the_state_says_why_nothing_waits(void)
{
    struct gv_worker worker = {.url = "http://w"};
    begin((char *[]){"--admission", "off", NULL});
    CU_ASSERT(state_says("\"state\":\"off\",\"note\":\"Admission control is off"));
    end();
    begin(NULL);
    CU_ASSERT(state_says("\"state\":\"on\",\"note\":\"\""));
    CU_ASSERT_EQUAL(gv_registry_put(fixture.shared.registry, &worker), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_set_state(fixture.shared.registry, gv_slice_text(worker.url),
                                          GV_WORKER_READY, "", 1),
                    GV_OK);
    CU_ASSERT(state_says("\"state\":\"unsized\""));
    CU_ASSERT_EQUAL(series_of("gv_worker_working_set_ratio"), 0);
    end();
}

static void a_queue_is_shown_while_requests_wait_and_its_series_go_with_it(void)
{
    struct gv_queued request;
    begin(NULL);
    hold(&request, 1, "a\x1b[2J\xff");
    CU_ASSERT(state_says("\"bulk\":1") && says(&fixture, "\"reason\":\"memory\""));
    CU_ASSERT(says(&fixture, "\"tenant\":\"a\\\\") && !says(&fixture, "\\u001B"));
    gv_queues_leave(fixture.shared.queues, &request, gv_clock_wall_ms());
    CU_ASSERT(state_says("\"waiting\":0,\"waiting_here\":0,\"queues\":[]"));
    CU_ASSERT_EQUAL(series_of("gv_queue_waiting"), 2 * GV_PRIORITY_COUNT);
    CU_ASSERT_FALSE(gv_queues_tick(fixture.shared.queues,
                                   gv_clock_wall_ms() + 2 * GV_QUEUE_PERIOD_MS, NULL, NULL));
    CU_ASSERT_EQUAL(series_of("gv_queue_waiting") + series_of("gv_queue_reason"), 0);
    end();
}

static void the_tenants_with_the_most_requests_are_shown(void)
{
    struct gv_queued requests[2 * GV_QUEUE_STATE_FLOWS_MAX + 1];
    begin(NULL);
    hold(&requests[0], 1, "small");
    for (uint32_t i = 1; i <= 2 * GV_QUEUE_STATE_FLOWS_MAX; i++) {
        hold(&requests[i], 1 + (i + 1) / 2, "large");
        CU_ASSERT_EQUAL(state_says("small"), i < 2 * GV_QUEUE_STATE_FLOWS_MAX);
    }
    for (uint32_t i = 0; i <= 2 * GV_QUEUE_STATE_FLOWS_MAX; i++) {
        gv_queues_leave(fixture.shared.queues, &requests[i], gv_clock_wall_ms());
    }
    end();
}

static void tenants_of_all_reports_are_added_up_whatever_they_hold(void)
{
    static const char *const reports[] = {
        "{\"queues\":[{\"key\":\"k\",\"tenants\":["
        "{\"tenant\":\"a\",\"class\":\"bulk\",\"waiting\":2,\"longest_wait_ms\":9},"
        "{\"tenant\":\"a\",\"class\":\"system\",\"waiting\":1,\"weight\":2.0}]}]}",
        "{\"queues\":[7,{\"key\":\"other\",\"tenants\":{}},{\"key\":\"k\",\"tenants\":["
        "{\"tenant\":\"a\",\"class\":\"bulk\",\"waiting\":3,\"longest_wait_ms\":4},"
        "{\"tenant\":\"a\",\"class\":\"bulk\",\"waiting\":-1,\"served_tokens\":\"x\"}]}]}",
        "{\"queues\":1}", "[]"};
    json_t *sums = json_object();
    for (size_t i = 0; i < sizeof reports / sizeof reports[0]; i++) {
        json_t *report = json_loads(reports[i], 0, NULL);
        gv_waiting_tenants_add(sums, report);
        json_decref(report);
    }
    json_t *admission = json_pack("{s:[{s:s}]}", "queues", "key", "k");
    json_t *expected = json_loads(
        "{\"queues\":[{\"key\":\"k\",\"tenants\":[{\"tenant\":\"a\",\"class\":\"system\","
        "\"weight\":2.0,\"waiting\":1,\"longest_wait_ms\":0,\"served_tokens\":0},"
        "{\"tenant\":\"a\",\"class\":\"bulk\",\"weight\":0.0,\"waiting\":5,"
        "\"longest_wait_ms\":9,\"served_tokens\":0}]}]}",
        0, NULL);
    gv_waiting_tenants_set(admission, sums);
    CU_ASSERT(json_equal(admission, expected));
    json_decref(expected);
    json_decref(admission);
    json_decref(sums);
}

GV_SUITE("admin/queue_state", GV_CASE(the_state_says_why_nothing_waits),
         GV_CASE(a_queue_is_shown_while_requests_wait_and_its_series_go_with_it),
         GV_CASE(the_tenants_with_the_most_requests_are_shown),
         GV_CASE(tenants_of_all_reports_are_added_up_whatever_they_hold))
