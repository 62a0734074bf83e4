/*
 * The sums of prefill, from a request to the overview. They belong to the process, so each case
 * begins a day after the one before.
 */
#include "admin/prefill/prefill_report.h"
#include "grapevine/base/metric.h"
#include "grapevine/diagnosis/prefill.h"
#include "grapevine/proxy/attribution/prefill_totals.h"
#include "reports.h"
#include "support/suite.h"

#include <stdio.h>

#define DAY_MS UINT64_C(86400000)
#define SERIES 8

static void add(const char *tenant, uint64_t cached, uint64_t changed, uint64_t now_ms)
{
    const struct gv_prefill_sender sender = {{gv_slice_text("m"), gv_slice_text(tenant)}};
    const struct gv_attribution attribution = {
        .cached_tokens = cached,
        .tokens = {[GV_PREFILL_NEW] = 10, [GV_PREFILL_CHANGED_SYSTEM] = changed},
        .cause = changed > 0 ? GV_PREFILL_CHANGED_SYSTEM : GV_PREFILL_NEW,
        .change_bytes = 200};
    gv_prefill_totals_add(&sender, &attribution, (struct gv_prefill_labels){"m", SERIES}, now_ms);
}

/* `parts` is moved. */
static json_t *add_up(json_t *parts, uint32_t window_s)
{
    struct gv_report_part_list reports = reports_with("prefill", parts);
    struct gv_report_prefill prefill =
        gv_prefill_describe(memory(), &reports, &(struct gv_prefill_query){.window_s = window_s});
    return GV_REPORT_ENCODE(memory(), prefill, &prefill);
}

static json_t *describe(uint32_t window_s, uint64_t now_ms)
{
    const struct gv_prefill_query query = {.window_s = window_s};
    return add_up(json_pack("[o]", GV_REPORT_ENCODE(memory(), prefill_part,
                                                    gv_prefill_report(memory(), &query, now_ms))),
                  window_s);
}

static json_t *member(const json_t *json, const char *list, size_t index, const char *name)
{
    return json_object_get(json_array_get(json_object_get(json, list), index), name);
}

static json_int_t requests_within(uint32_t window_s, uint64_t now_ms)
{
    json_t *json = describe(window_s, now_ms);
    json_int_t count = json_integer_value(member(json, "models", 0, "requests"));
    json_decref(json);
    return count;
}

static bool is_worst(const char *name, uint64_t now_ms)
{
    struct gv_report_prefill_sender_list senders = gv_prefill_local(memory(), now_ms).senders;
    return senders.count > 0 && strcmp(senders.items[0].name, name) == 0;
}

static void each_window_has_the_requests_of_its_length(void)
{
    uint64_t now_ms = DAY_MS;
    for (uint32_t i = 0; i < 5432; i++) {
        add("steady", 1, 0, now_ms += 1000);
    }
    for (uint32_t i = 0; i < GV_PREFILL_WINDOWS; i++) {
        uint32_t window_s = gv_prefill_windows_s[i];
        CU_ASSERT_DOUBLE_EQUAL(requests_within(window_s, now_ms), window_s, 2);
        CU_ASSERT_EQUAL(requests_within(window_s, now_ms + window_s * UINT64_C(1000)), 0);
    }
}

static void only_repeated_changes_that_matter_are_wasteful(void)
{
    for (uint32_t i = 0; i < GV_PREFILL_WASTE_REQUESTS; i++) {
        add("seldom", 0, i > 0 ? 2000 : 0, 2 * DAY_MS);
        add("mostly cached", 50000, 1500, 2 * DAY_MS);
        add("wasteful", 0, 1400, 2 * DAY_MS);
        add("small", 0, 100, 2 * DAY_MS);
    }
    json_t *json = describe(0, 2 * DAY_MS);
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_PTR_EQUAL(member(json, "senders", i, "is_wasteful"), json_boolean(i == 2));
    }
    CU_ASSERT_STRING_EQUAL(
        json_string_value(member(json, "senders", 2, "finding")),
        "the system prompt changes with each request, within its first 256 bytes");
    json_decref(json);
}

static void senders_and_series_are_bounded_and_names_stay_text(void)
{
    char name[300];
    uint64_t now_ms = 3 * DAY_MS;
    for (uint32_t i = 1; i < GV_PREFILL_SENDERS_MAX; i++) {
        (void)snprintf(name, sizeof name, "%u\x1b\xff\n%*s", i, i == 1 ? 280 : 0, "");
        add(name, 0, 1, now_ms);
    }
    add("last", 0, 2, now_ms);
    CU_ASSERT(is_worst("last", now_ms));
    add("beyond", 0, 3, now_ms);
    CU_ASSERT(is_worst(GV_PREFILL_OTHER, now_ms));
    for (uint32_t window_s = 0; window_s <= 60; window_s += 60) {
        json_t *json = describe(window_s, now_ms);
        CU_ASSERT_EQUAL(json_array_size(json_object_get(json, "senders")),
                        window_s > 0 ? GV_PREFILL_LISTED : GV_PREFILL_SHOWN);
        CU_ASSERT_EQUAL(json_integer_value(member(json, "models", 0, "requests")),
                        GV_PREFILL_SENDERS_MAX + 1);
        CU_ASSERT_PTR_NULL(
            strpbrk(json_string_value(member(json, "senders", 2, "name")), "\x1b\xff\n"));
        json_decref(json);
    }
    add("later", 0, 1, now_ms + 60000);
    CU_ASSERT(is_worst("later", now_ms + 60000));
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, 1 << 20);
    CU_ASSERT_EQUAL_FATAL(gv_metric_render(&out), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_buf_append(&out, gv_slice_of("", 1)), GV_OK);
    const char *text = (const char *)gv_buf_slice(&out).data;
    CU_ASSERT_PTR_NULL(strpbrk(text, "\x1b\xff"));
    GV_ASSERT_CONTAINS(text, "tenant=\"3");
    GV_ASSERT_LACKS(text, "tenant=\"4");
    GV_ASSERT_CONTAINS(text, "tenant=\"(other)\",cause=\"new\"} 163830\n");
    gv_buf_deinit(&out);
}

static void reports_add_up_whatever_else_they_have(void)
{
    json_t *reports = json_loads(
        "[7, {\"models\": [], \"senders\": {\"\": [], \"malformed\": null}},"
        "{\"models\": {\"m\": [2, 1e300, \"x\"]}, \"senders\": {\"a\\nb\\nc\\nd\\ne\\nf\": [-1]}},"
        "{\"models\": {\"m\": [3, 40]}}]",
        0, NULL);
    json_t *json = add_up(reports, 0);
    CU_ASSERT_EQUAL(json_integer_value(member(json, "models", 0, "requests")), 5);
    CU_ASSERT_EQUAL(json_integer_value(member(json, "models", 0, "prompt_tokens")), 40);
    CU_ASSERT_EQUAL(json_array_size(json_object_get(json, "senders")), 2);
    CU_ASSERT(json_is_false(member(json, "senders", 1, "is_wasteful")));
    json_decref(json);
}

static void every_cause_but_new_has_a_finding_and_advice(void)
{
    for (enum gv_prefill_cause cause = 0; cause < GV_PREFILL_CAUSE_COUNT; cause++) {
        struct gv_report_prefill_sums sums = {.cause = gv_prefill_cause_name(cause)};
        gv_prefill_explain(memory(), &sums, &(struct gv_prefill_evidence){});
        CU_ASSERT_EQUAL(sums.finding[0] != '\0' && sums.advice[0] != '\0', cause != GV_PREFILL_NEW);
        CU_ASSERT_PTR_NULL(strchr(gv_prefill_label(sums.cause), '_'));
        CU_ASSERT_EQUAL(strstr(sums.finding, "with each request") != nullptr,
                        gv_prefill_cause_is_change(cause));
    }
}

static void a_history_that_is_compacted_now_and_then_needs_no_fix(void)
{
    for (int requests = 2; requests <= 2000; requests *= 3) {
        for (int changes = 1; changes <= requests; changes++) {
            struct gv_report_prefill_sums sums = {.cause = "changed_message"};
            gv_prefill_explain(
                memory(), &sums,
                &(struct gv_prefill_evidence){.request_count = requests, .change_count = changes});
            GV_ASSERT_CONTAINS(sums.advice, changes == 1 || 10 * changes <= requests
                                                ? "needs no fix"
                                                : "seldom and by much");
        }
    }
}

GV_SUITE("admin/prefill", GV_CASE(a_history_that_is_compacted_now_and_then_needs_no_fix),
         GV_CASE(every_cause_but_new_has_a_finding_and_advice),
         GV_CASE(each_window_has_the_requests_of_its_length),
         GV_CASE(only_repeated_changes_that_matter_are_wasteful),
         GV_CASE(senders_and_series_are_bounded_and_names_stay_text),
         GV_CASE(reports_add_up_whatever_else_they_have))
