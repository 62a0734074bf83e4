/*
 * test_token_times.c - percentiles from the fine histogram against those of the single values.
 */
#include "admin/dashboard/token_times.h"
#include "grapevine/base/metric.h"
#include "grapevine/base/prng.h"
#include "reports.h"
#include "support/suite.h"

#include <math.h>
#include <stdlib.h>

#define COUNT 501

static const struct gv_metric_family family = {.name = "gv_token_time_seconds",
                                               .help = "As the proxy has it.",
                                               .type = GV_METRIC_HISTOGRAM,
                                               .labels = {"token"},
                                               .bounds = gv_fine_bounds,
                                               .bound_count = GV_FINE_BOUND_COUNT};

static int ascending(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static void check(struct gv_maybe_number ms, double seconds)
{
    CU_ASSERT_DOUBLE_EQUAL(ms.value, 1000 * seconds, 100 * seconds);
}

static void percentiles_are_within_ten_percent_however_narrow_the_times(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_metric_register(&family), GV_OK);
    for (uint64_t seed = 0; seed < 300; seed++) {
        struct gv_prng prng;
        struct gv_token_times before = {{{0}}}, counts = {{{0}}}, sum = {{{0}}};
        double values[COUNT];
        gv_prng_init(&prng, seed);
        double least = 0.0002 * pow(10, 4 * gv_prng_unit(&prng));
        double decades = (double)(seed % 3) * gv_prng_unit(&prng);
        const char *kind = seed % 2 == 0 ? "first" : "between";
        gv_token_times_read(&before, kind, gv_metric_get(&family, &kind));
        for (size_t i = 0; i < COUNT; i++) {
            values[i] = least * pow(10, decades * gv_prng_unit(&prng));
            gv_metric_observe(gv_metric_get(&family, &kind), values[i]);
        }
        qsort(values, COUNT, sizeof values[0], ascending);
        gv_token_times_read(&counts, kind, gv_metric_get(&family, &kind));
        gv_token_times_add(&counts, &before, -1);
        struct gv_report_token_times report = gv_token_times_report(memory(), &counts);
        struct gv_report_traffic traffic = {};
        gv_token_times_add_reported(&sum, &report, 1.0 / 60);
        gv_token_times_describe(&sum, &traffic);
        check(seed % 2 == 0 ? traffic.first_token_p50_ms : traffic.between_tokens_p50_ms,
              values[250]);
        check(seed % 2 == 0 ? traffic.first_token_p95_ms : traffic.between_tokens_p95_ms,
              values[475]);
        CU_ASSERT_NOT_EQUAL(traffic.first_token_p50_ms.is_known,
                            traffic.between_tokens_p50_ms.is_known);
    }
}

/* 56 clients, of which those that are served have had a thousand quick responses. */
static void the_wait_of_the_queued_is_shown_once_they_are_the_majority(void)
{
    struct gv_token_times times = {{{0}}};
    times.of[GV_TOKEN_TIME_FIRST][50] = 1000;
    for (int queued = 0; queued <= 56; queued++) {
        for (int at_engines = 0; at_engines <= queued; at_engines += 7) {
            int in_flight = 56 - queued + at_engines;
            struct gv_report_overview overview = DECODED(
                overview, json_pack("{s:[{s:i}], s:[{s:s, s:i, s:[{s:i}]}, {s:[{s:i}]}]}", "nodes",
                                    "queued", queued - at_engines, "groups", "pool", "prefill",
                                    "engine_waiting", at_engines, "workers", "in_flight",
                                    at_engines, "workers", "in_flight", in_flight));
            times.of[GV_TOKEN_TIME_WAITING][150] = queued;
            gv_token_times_describe_majority(memory(), &times, &overview);
            CU_ASSERT_DOUBLE_EQUAL(overview.most_wait != nullptr ? overview.most_wait->p50_ms : 0,
                                   queued > 28 ? 1000 * gv_fine_bounds[150] : 0,
                                   100 * gv_fine_bounds[150]);
        }
    }
}

GV_SUITE("admin/token_times", GV_CASE(percentiles_are_within_ten_percent_however_narrow_the_times),
         GV_CASE(the_wait_of_the_queued_is_shown_once_they_are_the_majority))
