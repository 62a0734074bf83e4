/*
 * test_findings.c - whose fault a failure is, when it changes the verdict, and how waits count.
 */
#include "admin/dashboard/window.h"
#include "grapevine/base/prng.h"
#include "grapevine/proxy/telemetry/wait_census.h"
#include "proxy/telemetry/access_log.h"
#include "reports.h"
#include "support/suite.h"

#include <string.h>

static uint64_t now_ms;

static struct gv_access_record record_of(uint16_t status, enum gv_outcome outcome)
{
    return (struct gv_access_record){.status = status,
                                     .outcome = outcome,
                                     .worker = "w",
                                     .api_key = "checked",
                                     .tenant = "t\xff\n",
                                     .model = gv_slice_text("m")};
}

static struct gv_access_record problem_of(enum gv_problem problem)
{
    struct gv_access_record record = record_of(gv_problem_status(problem), GV_OUTCOME_PROBLEM);
    record.problem = problem;
    return record;
}

/* The report of a node with the failures since the last call, as other nodes read it. */
static struct gv_report_part take_report(void)
{
    struct gv_window window;
    gv_window_init(&window, 0);
    struct gv_report_part report = gv_window_report(memory(), &window, 0);
    json_t *json = GV_REPORT_ENCODE(memory(), part, &report);
    gv_window_deinit(&window);
    return DECODED(part, json);
}

/* "LEVEL KIND" of the finding when `count` of `total` requests end so; "" without one. */
static const char *judge(struct gv_access_record record, unsigned count, unsigned total)
{
    for (unsigned i = 0; i < count; i++) {
        gv_failure_tally_add(&record, now_ms);
    }
    struct gv_report_part report = take_report();
    const struct gv_figures counts = {
        {[GV_FIGURE_REQUESTS] = total,
         [GV_FIGURE_FAILED] = report.causes.service.is_known ? count : 0}};
    report.counts = gv_figures_report(memory(), &counts);
    struct gv_symptoms symptoms = gv_figures_symptoms(
        memory(), &(struct gv_report_part_list){.items = &report, .count = 1}, &counts);
    struct gv_findings findings = {.memory = memory()};
    bool is_failing = gv_findings_of_failures(&findings, &symptoms);
    if (findings.list.count == 0) {
        CU_ASSERT_FALSE(is_failing);
        return "";
    }
    const struct gv_report_finding *found = &findings.list.items[0].finding;
    CU_ASSERT_EQUAL(is_failing, gv_severity_of(found) == GV_SEVERITY_CRITICAL);
    GV_ASSERT_CONTAINS(gv_or_empty(found->culprit), "tenant t\\");
    GV_ASSERT_LACKS(found->remedy, "newest version");
    return gv_report_print(memory(), "%s %s", found->level, found->kind);
}

static void the_fault_follows_the_outcome_in_every_api(void)
{
    static const struct {
        uint16_t status;
        enum gv_outcome outcome;
        const char *found;
    } rows[] = {{200, GV_OUTCOME_OK, ""},
                {200, GV_OUTCOME_CUT, "critical failures"},
                {200, GV_OUTCOME_FAILED, "critical failures"},
                {200, GV_OUTCOME_ABORTED, "critical failures"},
                {503, GV_OUTCOME_REFUSED, "critical failures"},
                {401, GV_OUTCOME_REJECTED, "critical failures"},
                {429, GV_OUTCOME_REFUSED, "warning unserved"},
                {400, GV_OUTCOME_REJECTED, "warning rejections"},
                {404, GV_OUTCOME_REJECTED, "warning rejections"},
                {499, GV_OUTCOME_CLIENT_GONE, ""}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_access_record record = record_of(rows[i].status, rows[i].outcome);
        for (record.api = 0; record.api < GV_API_COUNT; record.api++) {
            bool needs_other_key =
                record.status == 401 && gv_api_get((enum gv_api)record.api)->is_opaque;
            CU_ASSERT_STRING_EQUAL(judge(record, 9, 10),
                                   needs_other_key ? "warning rejections" : rows[i].found);
        }
        record.api = GV_ACCESS_LOCAL;
        CU_ASSERT_STRING_EQUAL(judge(record, 9, 10), "");
    }
}

static void every_error_of_a_node_is_a_finding_and_only_5xx_fails_the_cluster(void)
{
    for (enum gv_problem problem = GV_PROBLEM_NONE + 1; problem < GV_PROBLEM_COUNT; problem++) {
        const char *found = judge(problem_of(problem), 9, 10);
        CU_ASSERT_NOT_EQUAL(found[0], '\0');
        CU_ASSERT_EQUAL(strcmp(found, "critical failures") == 0,
                        gv_problem_status(problem) >= 500 && gv_problem_status(problem) != 501 &&
                            problem != GV_PROBLEM_NO_TARGET);
    }
    CU_ASSERT_STRING_EQUAL(judge(problem_of(GV_PROBLEM_TENANT_LIMIT), 9, 10), "notice rejections");
    CU_ASSERT_STRING_EQUAL(judge(problem_of(GV_PROBLEM_QUEUE_TIMEOUT), 9, 10), "warning unserved");
}

static void a_key_that_is_passed_on_is_the_clients_fault_while_others_work(void)
{
    struct gv_access_record good = record_of(200, GV_OUTCOME_OK);
    struct gv_access_record refused = record_of(401, GV_OUTCOME_REJECTED);
    good.api_key = refused.api_key = "";
    CU_ASSERT_STRING_EQUAL(judge(refused, 9, 10), "critical failures");
    gv_failure_tally_add(&good, now_ms);
    now_ms += 1000 * GV_FAILURE_ACCEPTS_S - 1;
    CU_ASSERT_STRING_EQUAL(judge(refused, 9, 10), "warning rejections");
    now_ms += 1;
    CU_ASSERT_STRING_EQUAL(judge(refused, 9, 10), "critical failures");
}

static void levels_change_at_their_shares_and_counts(void)
{
    struct gv_access_record cut = record_of(200, GV_OUTCOME_CUT);
    CU_ASSERT_STRING_EQUAL(judge(cut, 9, 1000), "");
    CU_ASSERT_STRING_EQUAL(judge(cut, 10, 1000), "warning failures");
    CU_ASSERT_STRING_EQUAL(judge(cut, 49, 1000), "warning failures");
    CU_ASSERT_STRING_EQUAL(judge(cut, 50, 1000), "critical failures");
    CU_ASSERT_STRING_EQUAL(judge(cut, 4, 4), "warning failures");
    CU_ASSERT_STRING_EQUAL(judge(cut, 5, 5), "critical failures");
    CU_ASSERT_STRING_EQUAL(judge(problem_of(GV_PROBLEM_NO_MODEL), 24, 100), "notice rejections");
    CU_ASSERT_STRING_EQUAL(judge(problem_of(GV_PROBLEM_NO_MODEL), 25, 100), "warning rejections");
    struct gv_access_record gone = record_of(499, GV_OUTCOME_CLIENT_GONE);
    gone.total_us = UINT64_C(1000) * GV_FAILURE_GAVE_UP_MS;
    CU_ASSERT_STRING_EQUAL(judge(gone, 5, 10), "warning unserved");
    gone.total_us -= 1;
    CU_ASSERT_STRING_EQUAL(judge(gone, 5, 10), "");
}

static void failures_beyond_the_limits_count_without_names(void)
{
    struct gv_access_record record = record_of(200, GV_OUTCOME_CUT);
    char name[16];
    record.tenant = name;
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        gv_failure_tally_add(&record, now_ms);
    }
    struct gv_report_part report = take_report();
    const struct gv_report_failure_cause *cut = GV_REPORT_FIND(report.causes.service, name, "cut");
    CU_ASSERT_PTR_NOT_NULL_FATAL(cut);
    CU_ASSERT_EQUAL(cut->failures.count, 1000);
    CU_ASSERT_EQUAL(gv_report_count_of(&cut->failures.workers, "w"), GV_FAILURE_ROWS_MAX);
    CU_ASSERT_EQUAL(cut->failures.senders.count, GV_TALLY_MEMBERS_MAX);
}

static void steps_add_up_and_keep_the_newest_names(void)
{
    struct gv_window window;
    struct gv_access_record record = record_of(200, GV_OUTCOME_CUT);
    gv_window_init(&window, 0);
    for (unsigned i = 0; i < 200; i++) {
        record.tenant = gv_report_print(memory(), "%u", i);
        gv_failure_tally_add(&record, now_ms);
        gv_window_tick(&window, 60000, i < 99 ? 0 : 10000);
    }
    struct gv_report_part report = gv_window_report(memory(), &window, 10000);
    CU_ASSERT_EQUAL_FATAL(report.causes.service.count, 1);
    const struct gv_report_failure_counts *failures = &report.causes.service.items[0].failures;
    CU_ASSERT_EQUAL(gv_report_count_of(&failures->workers, "w"), 200);
    CU_ASSERT_STRING_EQUAL(gv_tally_leaders(memory(), &failures->senders, 0),
                           "tenant 100, tenant 101, tenant 102 and at least 125 more");
    for (uint64_t at_ms = 20000; at_ms <= 70000; at_ms += 10000) {
        gv_window_tick(&window, 60000, at_ms);
    }
    CU_ASSERT_EQUAL(gv_window_report(memory(), &window, 70000).causes.service.count, 0);
    gv_window_deinit(&window);
}

static void the_census_counts_every_request_for_one_second(void)
{
    for (unsigned i = 0; i < 1000; i++) {
        struct gv_wait_group group = {.place = i % GV_WAIT_PLACE_COUNT, .sender = "s"};
        (void)snprintf(group.model, sizeof group.model, "%u", i);
        gv_wait_census_add(group, UINT64_C(1000) * i, 7000 + i);
    }
    for (uint64_t second = 7; second <= 10; second++) {
        uint32_t count, all = 0, with_sender = 0, with_model = 0;
        struct gv_wait_row *rows = gv_wait_census_copy(1000 * second, &count);
        for (uint32_t i = 0; i < count; i++) {
            all += rows[i].count;
            with_sender += rows[i].group.sender[0] != '\0';
            with_model += rows[i].group.model[0] != '\0';
        }
        CU_ASSERT_EQUAL(all, second == 8 ? 1000 : 0);
        CU_ASSERT_EQUAL(with_sender, second == 8 ? GV_WAIT_ROWS_MAX : 0);
        CU_ASSERT_EQUAL(with_model, 2 * with_sender);
        gv_mem_free(GV_MEM_GENERAL, rows);
    }
}

static void waiting_requests_raise_a_percentile_and_never_lower_it(void)
{
    const size_t ended = 150;
    for (size_t waiting = 0; waiting < GV_FINE_BOUND_COUNT; waiting++) {
        struct gv_token_times times = {{{0}}};
        struct gv_report_traffic traffic = {};
        times.of[GV_TOKEN_TIME_FIRST][ended] = 10;
        times.of[GV_TOKEN_TIME_WAITING][waiting] = 32;
        gv_token_times_describe(&times, &traffic);
        double expected_ms = 1000 * gv_fine_bounds[waiting > ended ? waiting : ended];
        CU_ASSERT_DOUBLE_EQUAL(traffic.first_token_p50_ms.value, expected_ms, expected_ms / 10);
    }
}

static void a_few_changes_at_one_node_stand_for_those_at_all(void)
{
    static const struct {
        int changes;
        uint32_t node_count;
        size_t finding_count;
    } rows[] = {{3, 1, 0}, {3, 3, 1}, {2, 2, 0}, {2, 3, 1}, {1, 9, 0}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        int count = rows[i].changes;
        struct gv_findings findings = {.memory = memory()};
        struct gv_report_prefill prefill =
            DECODED(prefill, json_pack("{s:[{s:i, s:i, s:f, s:{s:i}}]}", "senders", "requests",
                                       count, "prompt_tokens", 1000 * count, "waste_share", 0.9,
                                       "causes", "changed_system", 950 * count));
        gv_findings_extrapolate_prefill(&prefill, rows[i].node_count);
        gv_findings_of_prefill(&findings, &prefill);
        CU_ASSERT_EQUAL(findings.list.count, rows[i].finding_count);
    }
}

/* Any value, with the names that a report has at each depth. */
static json_t *draw(struct gv_prng *prng, unsigned depth)
{
    static const char *const names[][3] = {
        {"causes", "waits", "findings"},    {"service", "client", ""}, {"cut", "limit", "title"},
        {"count", "longest_ms", "senders"}, {"a", "b", "count"},       {"a", "b", "c"}};
    uint64_t choice = gv_prng_next(prng) % (depth == 3 ? 6 : 12);
    if (depth == 6 || choice < 4) {
        const json_int_t numbers[] = {100000, INT64_MAX, -1};
        return choice < 3 ? json_integer(numbers[choice]) : json_string("text");
    }
    json_t *json = json_object();
    for (size_t i = 0; i < 3; i++) {
        json_object_set_new(json, names[depth][i], draw(prng, depth + 1));
    }
    return json;
}

static void reports_of_any_shape_give_well_formed_findings(void)
{
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct gv_prng prng;
        struct gv_report_part_list reports = {};
        gv_prng_init(&prng, seed);
        for (unsigned node = 0; node < 3; node++) {
            GV_REPORT_APPEND(memory(), &reports, &DECODED(part, draw(&prng, 0)));
        }
        struct gv_report_overview overview = {};
        struct gv_symptoms symptoms =
            gv_figures_symptoms(memory(), &reports, &(struct gv_figures){{2, 1}});
        gv_alarms_summarize(memory(), &overview, &(struct gv_report_surveyed_node_list){},
                            &symptoms);
        GV_ASSERT_THAT(overview.alarms.count, >=, 1);
        GV_EACH (alarm, overview.alarms) {
            const char *text = alarm->text;
            CU_ASSERT_NOT_EQUAL(text[0], '\0');
            GV_ASSERT_LACKS(text, "nan%");
            GV_ASSERT_LACKS(text, "inf%");
        }
    }
}

GV_SUITE("admin/findings", GV_CASE(the_fault_follows_the_outcome_in_every_api),
         GV_CASE(every_error_of_a_node_is_a_finding_and_only_5xx_fails_the_cluster),
         GV_CASE(a_key_that_is_passed_on_is_the_clients_fault_while_others_work),
         GV_CASE(a_few_changes_at_one_node_stand_for_those_at_all),
         GV_CASE(levels_change_at_their_shares_and_counts),
         GV_CASE(failures_beyond_the_limits_count_without_names),
         GV_CASE(steps_add_up_and_keep_the_newest_names),
         GV_CASE(the_census_counts_every_request_for_one_second),
         GV_CASE(waiting_requests_raise_a_percentile_and_never_lower_it),
         GV_CASE(reports_of_any_shape_give_well_formed_findings))
