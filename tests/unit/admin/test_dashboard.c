/*
 * test_dashboard.c - the arithmetic of the dashboard: its window, percentiles and alarms.
 */
#include "admin/admin_internal.h"
#include "admin/dashboard/window.h"
#include "grapevine/base/metric.h"
#include "reports.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

/* ---- the window ---- */

static const struct gv_metric_family requests = {.name = "gv_worker_requests_total",
                                                 .help = "As the proxy has it.",
                                                 .labels = {"worker", "model", "outcome"}};

static void count(const char *model, uint64_t more)
{
    gv_metric_add(gv_metric_get(&requests, (const char *const[]){"w", model, "ok"}), more);
}

static bool is_of_model(const void *model, const char *const *values)
{
    return strcmp(values[1], model) == 0;
}

static int requests_at(struct gv_window *window, uint64_t now_ms)
{
    gv_window_tick(window, 60000, now_ms);
    struct gv_report_part report = gv_window_report(memory(), window, now_ms);
    const struct gv_report_worker_counts *worker = GV_REPORT_FIND(report.workers, url, "w");
    CU_ASSERT_EQUAL(report.window_ms, now_ms < 60000 ? now_ms : 50000 + now_ms % 10000);
    return worker != nullptr ? (int)gv_report_count_of(&worker->counts, "requests") : 0;
}

static void requests_leave_the_window_when_its_time_is_over(void)
{
    struct gv_window window;
    gv_window_init(&window, 0);
    count("m", 3);
    for (uint64_t now_ms = 0; now_ms < 60000; now_ms += 1000) {
        CU_ASSERT_EQUAL(requests_at(&window, now_ms), 3);
    }
    count("m", 1);
    CU_ASSERT_EQUAL(requests_at(&window, 59999), 4);
    CU_ASSERT_EQUAL(requests_at(&window, 60000), 1);
    gv_metric_retain(&requests, is_of_model, "none");
    CU_ASSERT_EQUAL(requests_at(&window, 70000), 0);
    CU_ASSERT_EQUAL(window.workers.count, 0);
    gv_window_deinit(&window);
}

static void a_model_that_is_unloaded_takes_no_traffic_away(void)
{
    struct gv_window window;
    gv_window_init(&window, 0);
    count("m", 1);
    count("adapter", 100);
    CU_ASSERT_EQUAL(requests_at(&window, 10000), 101);
    gv_metric_retain(&requests, is_of_model, "m");
    CU_ASSERT_EQUAL(requests_at(&window, 20000), 101);
    count("m", 1);
    CU_ASSERT_EQUAL(requests_at(&window, 20001), 102);
    gv_metric_retain(&requests, is_of_model, "none");
    gv_window_deinit(&window);
}

/* Otherwise they would fill --metrics-max-pairs, and new workers would have no figures. */
static void metrics_of_removed_workers_go_without_a_scrape(void)
{
    struct gv_proxy_shared shared = {.registry = NULL};
    const struct gv_admin_parts parts = {.shared = &shared};
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&shared.registry), GV_OK);
    count("m", 1);
    gv_metrics_api_sweep(&parts, GV_METRICS_UNSCRAPED_MS - 1);
    CU_ASSERT_EQUAL(gv_metric_cell_count(&requests), 1);
    gv_metrics_api_sweep(&parts, GV_METRICS_UNSCRAPED_MS);
    CU_ASSERT_EQUAL(gv_metric_cell_count(&requests), 0);
    gv_registry_free(shared.registry);
}

/* ---- figures ---- */

static void percentiles_are_interpolated_in_their_bucket(void)
{
    struct gv_report_named_count counts[] = {
        {"longer", 20}, {"100ms", 40}, {"new", 9}, {"200ms", 40}};
    struct gv_figures figures =
        gv_figures_of(&(struct gv_report_named_count_list){.items = counts, .count = 4});
    struct gv_report_traffic traffic = gv_figures_describe(memory(), &figures);
    CU_ASSERT_DOUBLE_EQUAL(traffic.first_token_p50_ms.value, 125, 1e-9);
    CU_ASSERT_DOUBLE_EQUAL(traffic.first_token_p95_ms.value, 600000, 1e-9);
    CU_ASSERT_FALSE(traffic.hit_rate.is_known);
}

static void buckets_have_the_names_of_the_bounds_of_the_metrics(void)
{
    for (size_t i = 0; i < gv_metric_seconds_bound_count; i++) {
        double bound = gv_metric_seconds_bounds[i];
        struct gv_figures figures = {{0}};
        char name[24];
        snprintf(name, sizeof name, "%g%s", bound < 1 ? 1000 * bound : bound,
                 bound < 1 ? "ms" : "s");
        figures.of[GV_FIGURE_FIRST_TOKEN + i] = 1;
        struct gv_report_named_count_list counts = gv_figures_report(memory(), &figures);
        CU_ASSERT_EQUAL(gv_report_count_of(&counts, name), 1);
    }
}

/* ---- the alarms ---- */

/* The state, and level and count of each alarm, for one node, two workers and 1,000 requests. */
static const char *summary_of(const char *node, const char *first, const char *second,
                              double failed)
{
    static char text[100];
    struct gv_figures figures = {{[GV_FIGURE_REQUESTS] = 1000, [GV_FIGURE_FAILED] = failed}};
    json_t *json = json_pack("{s:[{s:s}], s:[{s:s, s:[{s:s}, {s:s}]}]}", "nodes", "state", node,
                             "groups", "model", "m", "workers", "state", first, "state", second);
    struct gv_report_overview overview = DECODED(overview, json);
    struct gv_report_part_list reports = reports_with(
        "causes", json_pack("[{s:{s:{s:i}}}]", "service", "cut", "count", (int)failed));
    reports.items[0].counts = gv_figures_report(memory(), &figures);
    struct gv_symptoms symptoms = gv_figures_symptoms(memory(), &reports, &figures);
    struct gv_report_surveyed_node_list nodes = surveyed(json_object_get(json, "nodes"));
    gv_alarms_summarize(memory(), &overview, &nodes, &symptoms);
    snprintf(text, sizeof text, "%s", overview.state);
    GV_EACH (alarm, overview.alarms) {
        snprintf(text + strlen(text), sizeof text - strlen(text), " %s:%d", alarm->level,
                 (int)alarm->count);
    }
    return text;
}

static void failures_degrade_from_one_percent_on(void)
{
    CU_ASSERT_STRING_EQUAL(summary_of("ready", "ready", "ready", 9), "healthy");
    CU_ASSERT_STRING_EQUAL(summary_of("ready", "ready", "ready", 10), "degraded warning:1");
}

static void drained_workers_are_no_fault(void)
{
    CU_ASSERT_STRING_EQUAL(summary_of("ready", "ready", "draining", 0), "healthy");
    CU_ASSERT_STRING_EQUAL(summary_of("ready", "draining", "draining", 0), "healthy notice:1");
}

static void alarms_of_one_kind_are_counted_and_the_worst_comes_first(void)
{
    CU_ASSERT_STRING_EQUAL(summary_of("not_ready", "not_ready", "pending", 0),
                           "down critical:1 warning:2 warning:1");
}

GV_SUITE("admin/dashboard", GV_CASE(requests_leave_the_window_when_its_time_is_over),
         GV_CASE(a_model_that_is_unloaded_takes_no_traffic_away),
         GV_CASE(metrics_of_removed_workers_go_without_a_scrape),
         GV_CASE(percentiles_are_interpolated_in_their_bucket),
         GV_CASE(buckets_have_the_names_of_the_bounds_of_the_metrics),
         GV_CASE(failures_degrade_from_one_percent_on), GV_CASE(drained_workers_are_no_fault),
         GV_CASE(alarms_of_one_kind_are_counted_and_the_worst_comes_first))
