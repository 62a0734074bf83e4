/* test_targets.c - the attainment of TTFT targets, from single requests to the finding. */
#include "admin/dashboard/targets.h"
#include "grapevine/base/metric.h"
#include "grapevine/diagnosis/traffic.h"
#include "grapevine/proxy/telemetry/attainment.h"
#include "reports.h"
#include "support/suite.h"

#include <string.h>

#define SERIES_MAX 100

static const struct gv_config config = {.ttft_target_ms = 2000};

static struct gv_ttft_reading stream_of(uint64_t ttft_ms, uint64_t queue_ms, uint32_t asked_ms)
{
    return (struct gv_ttft_reading){.targets_ms = {2000, asked_ms},
                                    .least_us = ttft_ms * 1000,
                                    .waited_us = ttft_ms * 1000,
                                    .queue_us = queue_ms * 1000,
                                    .has_output = true};
}

static void add(const char *tenant, unsigned count, struct gv_ttft_reading reading)
{
    for (unsigned i = 0; i < count; i++) {
        gv_attainment_add(&reading, gv_slice_text(tenant), gv_slice_text("m"), SERIES_MAX);
    }
}

static struct gv_report_attainment_list take(void)
{
    struct gv_report_source_targets_list sums = {};
    gv_targets_take(memory(), &sums);
    return gv_targets_describe(memory(), &sums, &config, NULL);
}

/* All sentences of the finding about the requests so far; "" without one. */
static const char *judge(const struct gv_report_ttft_estimate *estimate)
{
    static char text[2000];
    struct gv_report_attainment_list attainment = take();
    struct gv_findings findings = {.memory = memory()};
    GV_EACH (model, attainment) {
        model->estimate = estimate;
    }
    gv_findings_of_targets(&findings, &attainment);
    if (findings.list.count == 0) {
        return "";
    }
    const struct gv_report_finding *found = &findings.list.items[0].finding;
    (void)snprintf(text, sizeof text, "%s%s%s%s", found->title, found->evidence,
                   gv_or_empty(found->culprit), found->remedy);
    return text;
}

static void response_without_a_stream_is_unknown_if_it_was_sent_in_time_and_ended_late(void)
{
    static const struct {
        uint64_t sent_us, ended_us;
        enum gv_ttft_result result;
    } rows[] = {{1, 2000000, GV_TTFT_MET},
                {1, 2000001, GV_TTFT_UNKNOWN},
                {2000000, 9000000, GV_TTFT_UNKNOWN},
                {2000001, 9000000, GV_TTFT_MISSED}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_ttft_reading reading = stream_of(0, 0, 0);
        reading.least_us = rows[i].sent_us;
        reading.waited_us = rows[i].ended_us;
        CU_ASSERT_EQUAL(gv_attainment_judge(&reading, GV_TARGET_OF_OPERATOR), rows[i].result);
        add("", 5, reading);
        CU_ASSERT_EQUAL(judge(NULL)[0] != '\0', rows[i].result == GV_TTFT_MISSED);
    }
}

static void finding_needs_five_misses_and_more_than_one_percent(void)
{
    add("", 4, stream_of(2001, 0, 0));
    CU_ASSERT_STRING_EQUAL(judge(NULL), "");
    for (unsigned met = 494; met <= 495; met++) {
        add("", 5, stream_of(2001, 0, 0));
        add("", met, stream_of(2000, 0, 0));
        CU_ASSERT_EQUAL(strstr(judge(NULL), "m misses the TTFT target of 2 s in 1.0%") != NULL,
                        met == 494);
    }
}

static void header_neither_raises_a_finding_nor_hides_one_by_being_short(void)
{
    add("a", 9, stream_of(500, 0, 1));
    add("a", 9, stream_of(50000, 49000, 60000));
    CU_ASSERT_STRING_EQUAL(judge(NULL), "");
    add("a", 9, stream_of(2001, 0, 1));
    GV_ASSERT_CONTAINS(judge(NULL), "9 of 9 requests missed it");
}

static void misses_of_a_small_tenant_are_found(void)
{
    add("large", 1000, stream_of(100, 0, 0));
    add("small\n", 5, stream_of(3000, 0, 0));
    GV_ASSERT_CONTAINS(judge(NULL), "100.0% of the requests of tenant small\\");
}

static const struct gv_report_ttft_estimate *estimate_of(uint64_t target_engines)
{
    const struct gv_report_ttft_estimate estimate = {.pool = "regular",
                                                     .target_ms = 2000,
                                                     .attainable_ms = 7420,
                                                     .ready_engines = 4,
                                                     .target_engines = target_engines};
    return GV_REPORT_COPY(memory(), &estimate);
}

static void remedy_follows_the_cause(void)
{
    add("", 5, stream_of(8000, 7000, 0));
    GV_ASSERT_CONTAINS(judge(estimate_of(7)),
                       "7.5 s is attainable with 4 engines. 7 engines would meet 2 s");
    add("", 5, stream_of(8000, 7000, 0));
    GV_ASSERT_CONTAINS(judge(estimate_of(0)), "No number of engines");
    add("", 5, stream_of(8000, 7000, 0));
    GV_ASSERT_CONTAINS(judge(NULL), "Queueing in the nodes made them late");
    add("", 4, stream_of(3000, 100, 0));
    add("", 1, stream_of(8000, 100, 0));
    const char *text = judge(NULL);
    GV_ASSERT_CONTAINS(text, "4 s on average, 0.1 s of it in the nodes' queues, and up to 8 s");
    GV_ASSERT_CONTAINS(text, "is not the cause");
    add("", 5, (struct gv_ttft_reading){.targets_ms = {2000}, .has_failed = true});
    GV_ASSERT_CONTAINS(judge(NULL), "5 failed before the deadline.Most misses are errors");
}

static void report_of_another_node_may_have_any_shape(void)
{
    json_t *report =
        json_pack("{s:i, s:{s:i, s:{s:s}, s:{s:{s:i, s:i}, s:[]}}}", "client", 1, "operator", "a",
                  1, "b", "", "x", "c", "", "met", 3, "missed", -9, "t");
    struct gv_report_part_list reports = reports_with("attainment", json_pack("[n, o]", report));
    struct gv_report_part sum = GV_REPORT_MERGE(memory(), part, &reports);
    struct gv_report_attainment_list attainment =
        gv_targets_describe(memory(), &sum.attainment, &config, NULL);
    CU_ASSERT_EQUAL_FATAL(attainment.count, 1);
    CU_ASSERT_EQUAL(attainment.items[0].figures.requests, 3);
}

static void add_tenants(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "t%u", i);
        add(name, 1, stream_of(i == 0 ? 3000 : 1, 0, 0));
    }
}

static void tenants_with_the_most_misses_are_listed_and_all_count_in_the_total(void)
{
    static const unsigned counts[] = {GV_TARGETS_TENANTS_SHOWN, GV_TARGETS_TENANTS_SHOWN + 1,
                                      4 * GV_TALLY_MEMBERS_MAX};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        add_tenants(counts[i]);
        const struct gv_report_attainment *model = take().items;
        CU_ASSERT_EQUAL(model->figures.requests, counts[i]);
        CU_ASSERT_EQUAL(model->tenants.count, GV_TARGETS_TENANTS_SHOWN);
        if (counts[i] < GV_TALLY_MEMBERS_MAX) {
            CU_ASSERT_STRING_EQUAL(model->tenants.items[0].tenant, "t0");
        }
    }
}

static void count_pair(void *count, const char *const *values, const struct gv_metric *cell)
{
    (void)cell;
    *(unsigned *)count += strcmp(values[2], "operator") == 0 && strcmp(values[3], "met") == 0;
}

static void count_row(void *counts, const struct gv_attainment_row *row)
{
    ((uint64_t *)counts)[strcmp(row->tenant, "(other)") == 0] += 1;
}

/* It fills the table of the process, so it is the last case. */
static void rows_and_series_are_limited(void)
{
    static const char *const earlier[] = {"", "a", "large", "small\n"};
    for (unsigned beyond = 0; beyond <= 1; beyond++) {
        uint64_t counts[2] = {0, 0};
        for (size_t i = 0; i < 4; i++) {
            add(earlier[i], 1, stream_of(1, 0, 0));
        }
        add_tenants(GV_ATTAINMENT_ROWS_MAX - 4 + beyond);
        gv_attainment_take(count_row, counts);
        CU_ASSERT_EQUAL(counts[0], GV_ATTAINMENT_ROWS_MAX);
        CU_ASSERT_EQUAL(counts[1], beyond);
    }
    unsigned pairs = 0;
    gv_metric_each("gv_ttft_target_requests_total", count_pair, &pairs);
    CU_ASSERT_EQUAL(pairs, SERIES_MAX + 1);
}

GV_SUITE("admin/targets",
         GV_CASE(response_without_a_stream_is_unknown_if_it_was_sent_in_time_and_ended_late),
         GV_CASE(finding_needs_five_misses_and_more_than_one_percent),
         GV_CASE(header_neither_raises_a_finding_nor_hides_one_by_being_short),
         GV_CASE(misses_of_a_small_tenant_are_found), GV_CASE(remedy_follows_the_cause),
         GV_CASE(report_of_another_node_may_have_any_shape),
         GV_CASE(tenants_with_the_most_misses_are_listed_and_all_count_in_the_total),
         GV_CASE(rows_and_series_are_limited))
