/* test_spent.c - the rule of the bill, for answers that arrive in reads of any size. */
#include "grapevine/api/spent.h"
#include "grapevine/base/prng.h"
#include "support/suite.h"

#define ESTIMATE 77
#define OPENAI   gv_usage_format_of(GV_API_CHAT)
#define TOKEN    "data: {\"choices\":[{\"delta\":{\"content\":\"a\\n\\n\"}}]}"
#define ZEROS    "data: {\"usage\":{\"prompt_tokens\":0,\"completion_tokens\":0}}"
#define COUNTS   "{\"usage\":{\"prompt_tokens\":90,\"cached_tokens\":64,\"completion_tokens\":500}}"

static void feed(struct gv_usage *usage, const char *text, struct gv_prng *prng)
{
    for (size_t left = strlen(text); left > 0;) {
        size_t len = 1 + (size_t)(gv_prng_unit(prng) * (double)(left - 1));
        gv_usage_feed(usage, OPENAI, gv_slice_of(text, len));
        text += len;
        left -= len;
    }
}

static void a_stream_is_estimated_until_its_engine_reports(void)
{
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct gv_prng prng;
        struct gv_usage usage = {.is_stream = true};
        struct gv_spending spending = {
            .api = GV_API_CHAT, .work = GV_WORK_TEXT, .prompt_estimate = ESTIMATE};
        gv_prng_init(&prng, seed);
        feed(&usage, "data: {\"choices\":[{\"delta\":{\"role\":\"assistant\"}}]}\n\n", &prng);
        for (uint64_t i = 0; i < seed; i++) {
            feed(&usage, TOKEN "\n\n" TOKEN "\r\n\r\n", &prng);
        }
        struct gv_spent spent = gv_spent_of(&usage, &spending);
        CU_ASSERT_EQUAL(spent.prompt_tokens, ESTIMATE);
        CU_ASSERT_EQUAL(spent.output_tokens, 2 * seed);
        CU_ASSERT_FALSE(spent.has_cached);
        CU_ASSERT_STRING_EQUAL(gv_spent_mark(&spent), "both");

        feed(&usage, "data: " COUNTS "\n\ndata: [DONE]\n\n", &prng);
        spending.is_whole = seed % 2 == 0;
        spending.is_continued = seed % 3 == 0;
        spent = gv_spent_of(&usage, &spending);
        CU_ASSERT_EQUAL(spent.prompt_tokens, 90);
        CU_ASSERT_EQUAL(spent.output_tokens, 500);
        CU_ASSERT_EQUAL(spent.has_cached, !spending.is_continued);
        CU_ASSERT_EQUAL(spent.cached_tokens, spending.is_continued ? 0 : 64);
        CU_ASSERT_STRING_EQUAL(gv_spent_mark(&spent), spending.is_continued ? "prompt" : "");
    }
}

static void counts_of_zero_in_each_chunk_are_no_report(void)
{
    static const struct gv_slice two = GV_SLICE(ZEROS "\n\n" ZEROS "\n\n");
    struct gv_usage usage = {.is_stream = true};
    struct gv_spending spending = {
        .api = GV_API_COMPLETIONS, .work = GV_WORK_TEXT, .prompt_estimate = ESTIMATE};
    gv_usage_feed(&usage, OPENAI, two);
    usage.event_count += 2;
    gv_usage_scan(&usage, OPENAI, two);
    struct gv_spent spent = gv_spent_of(&usage, &spending);
    CU_ASSERT_EQUAL(spent.prompt_tokens, ESTIMATE);
    CU_ASSERT_EQUAL(spent.output_tokens, 4);

    usage.event_count += 2;
    gv_usage_scan(&usage, OPENAI, gv_slice_text(ZEROS "\n\ndata: " COUNTS "\n\n"));
    spent = gv_spent_of(&usage, &spending);
    CU_ASSERT_EQUAL(spent.output_tokens, 500);
    CU_ASSERT_STRING_EQUAL(gv_spent_mark(&spent), "");
}

static void only_a_path_that_computes_nothing_is_free(void)
{
    for (int api = 0; api < GV_API_COUNT; api++) {
        for (const struct gv_api_path *row = gv_api_specs[api]->paths; row->path != NULL; row++) {
            struct gv_usage usage = {0};
            struct gv_spending spending = {
                .api = (enum gv_api)api, .work = row->work, .prompt_estimate = ESTIMATE};
            struct gv_spent spent = gv_spent_of(&usage, &spending);
            CU_ASSERT_EQUAL(spent.prompt_tokens, row->work == GV_WORK_NONE ? 0 : ESTIMATE);
            CU_ASSERT_EQUAL(spent.is_prompt_estimated, row->work != GV_WORK_NONE);
        }
    }
}

static void the_counts_of_one_prompt_do_not_pay_for_an_unfinished_batch(void)
{
    struct gv_usage usage = {.is_stream = true};
    struct gv_spending spending = {.api = GV_API_COMPLETIONS,
                                   .work = GV_WORK_TEXT,
                                   .answer_count = 20,
                                   .prompt_estimate = ESTIMATE};
    for (int i = 0; i < 60; i++) {
        gv_usage_feed(
            &usage, OPENAI,
            gv_slice_text("data: {\"usage\":{\"prompt_tokens\":4,\"completion_tokens\":3}}\n\n"));
    }
    struct gv_spent spent = gv_spent_of(&usage, &spending);
    CU_ASSERT_EQUAL(spent.prompt_tokens, ESTIMATE);
    CU_ASSERT_EQUAL(spent.output_tokens, 60);
    CU_ASSERT_STRING_EQUAL(gv_spent_mark(&spent), "both");
}

static void embeddings_have_no_output(void)
{
    struct gv_usage usage = {0};
    struct gv_spending spending = {
        .api = GV_API_EMBEDDINGS, .work = GV_WORK_PROMPT, .is_whole = true};
    gv_usage_feed(&usage, OPENAI, gv_slice_text("{\"usage\":{\"prompt_tokens\":9}}\n\n"));
    struct gv_spent spent = gv_spent_of(&usage, &spending);
    CU_ASSERT_EQUAL(spent.prompt_tokens, 9);
    CU_ASSERT_EQUAL(spent.output_tokens, 0);
    CU_ASSERT_STRING_EQUAL(gv_spent_mark(&spent), "");
}

GV_SUITE("api/spent", GV_CASE(a_stream_is_estimated_until_its_engine_reports),
         GV_CASE(counts_of_zero_in_each_chunk_are_no_report),
         GV_CASE(only_a_path_that_computes_nothing_is_free),
         GV_CASE(the_counts_of_one_prompt_do_not_pay_for_an_unfinished_batch),
         GV_CASE(embeddings_have_no_output))
