/*
 * The tally of usage. It belongs to the process, so each case builds on the one before.
 */
#include "grapevine/base/metric.h"
#include "grapevine/proxy/usage_totals.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

#define SERIES 3

struct seen {
    const char *tenant;
    struct gv_usage_totals_row row;
    uint64_t rows, requests;
};

static void on_row(void *owner, const struct gv_usage_totals_row *row)
{
    struct seen *seen = owner;
    seen->rows += 1;
    seen->requests += row->counts[GV_USAGE_TOTALS_REQUESTS];
    if (strcmp(row->tenant, seen->tenant) == 0) {
        seen->row = *row;
    }
}

static struct seen look(enum gv_usage_totals_table table, const char *tenant, uint64_t now_ms)
{
    struct seen seen = {.tenant = tenant};
    gv_usage_totals_each(table, now_ms, on_row, &seen);
    return seen;
}

static void use(const char *tenant, const char *key, uint64_t now_ms)
{
    struct gv_usage_totals_request request = {
        .tenant = gv_slice_text(tenant),
        .model = gv_slice_text("m"),
        .key = gv_slice_text(key),
        .spent = {.prompt_tokens = 90, .output_tokens = 10, .is_output_estimated = true}};
    gv_usage_totals_add(&request, SERIES, now_ms);
}

static void totals_stay_and_rates_fade(void)
{
    use("", "", 60000);
    CU_ASSERT_EQUAL(look(GV_USAGE_TOTALS_MODELS, "", 60000).rows, 0);
    use("acme", "ci", 61000);
    use("acme", "ci", 60999); /* at a loop whose clock is behind */
    CU_ASSERT_EQUAL(look(GV_USAGE_TOTALS_MODELS, "acme", 62000).row.tokens_per_min, 200);
    CU_ASSERT_EQUAL(look(GV_USAGE_TOTALS_MODELS, "acme", 150000).row.tokens_per_min, 100);
    struct gv_usage_totals_row row = look(GV_USAGE_TOTALS_KEYS, "acme", 181000).row;
    CU_ASSERT_STRING_EQUAL(row.name, "ci");
    CU_ASSERT_EQUAL(row.tokens_per_min, 0);
    CU_ASSERT_EQUAL(row.idle_ms, 120000);
    CU_ASSERT_EQUAL(row.counts[GV_USAGE_TOTALS_PROMPT], 180);
    CU_ASSERT_EQUAL(row.counts[GV_USAGE_TOTALS_ESTIMATED], 20);
}

static void rows_and_series_are_bounded_and_names_stay_text(void)
{
    use("\x1b[2J\"\n\xff", "", 200000);
    for (unsigned i = 2; i < GV_USAGE_TOTALS_MODEL_ROWS_MAX + 5; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "t%u", i);
        use(name, "", 200000);
    }
    struct seen seen = look(GV_USAGE_TOTALS_MODELS, GV_USAGE_TOTALS_OTHER, 200000);
    CU_ASSERT_EQUAL(seen.rows, GV_USAGE_TOTALS_MODEL_ROWS_MAX + 1);
    CU_ASSERT_EQUAL(seen.requests, GV_USAGE_TOTALS_MODEL_ROWS_MAX + 6);
    CU_ASSERT_EQUAL(seen.row.counts[GV_USAGE_TOTALS_REQUESTS], 5);
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, 1 << 20);
    CU_ASSERT_EQUAL_FATAL(gv_metric_render(&out), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_buf_append(&out, gv_slice_of("", 1)), GV_OK);
    const char *text = (const char *)gv_buf_slice(&out).data;
    CU_ASSERT_PTR_NULL(strpbrk(text, "\x1b\xff"));
    GV_ASSERT_CONTAINS(text, "\"t2\"");
    GV_ASSERT_LACKS(text, "\"t3\"");
    GV_ASSERT_CONTAINS(text, "gv_tenant_ended_total{tenant=\"(other)\",model=\"(other)\"} 65538\n");
    gv_buf_deinit(&out);
}

GV_SUITE("proxy/tally", GV_CASE(totals_stay_and_rates_fade),
         GV_CASE(rows_and_series_are_bounded_and_names_stay_text))
