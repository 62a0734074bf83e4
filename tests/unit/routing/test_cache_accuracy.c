/* test_cache_accuracy.c - predicted against reported cached tokens, and the conclusions. */
#include "grapevine/routing/cache_accuracy.h"
#include "grapevine/routing/load.h"
#include "support/suite.h"

static bool saw(struct gv_watch *watch, uint64_t prompt, uint64_t predicted, uint64_t reported,
                uint64_t now_ms, uint64_t *since_ms)
{
    struct gv_watch_seen seen = {.prompt = prompt,
                                 .prompt_tokens = 100,
                                 .predicted = predicted,
                                 .reported = reported,
                                 .now_ms = now_ms,
                                 .sent_wall_ms = 1000000 + now_ms};
    return gv_watch_note(watch, &seen, since_ms);
}

static void three_missing_prompts_in_a_row_mean_that_the_cache_was_flushed(void)
{
    struct gv_watch watch = {0};
    uint64_t since_ms = 0;
    CU_ASSERT_FALSE(saw(&watch, 1, 90, 90, 100, &since_ms));
    CU_ASSERT_FALSE(saw(&watch, 1, 90, 0, 200, &since_ms));
    CU_ASSERT_FALSE(saw(&watch, 2, 90, 0, 300, &since_ms));
    CU_ASSERT_FALSE(
        saw(&watch, 2, 90, 0, 400, &since_ms)); /* the same prompt again does not count */
    CU_ASSERT_FALSE(saw(&watch, 3, 89, 0, 400, &since_ms)); /* not a fully cached prompt */
    CU_ASSERT_TRUE(saw(&watch, 3, 90, 0, 500, &since_ms));
    CU_ASSERT_EQUAL(since_ms, 1000200); /* later entries stay */
    for (uint64_t i = 10; i < 20; i++) {
        CU_ASSERT_FALSE(saw(&watch, i, 90, 0, 600, &since_ms)); /* reported once */
    }
}

static void misses_without_a_recent_hit_do_not_mean_a_flush(void)
{
    struct gv_watch watch = {0};
    uint64_t since_ms = 0;
    for (uint64_t i = 0; i < 10; i++) {
        CU_ASSERT_FALSE(saw(&watch, i, 100, 0, 100, &since_ms)); /* no prompt was ever cached */
    }
    for (uint64_t i = 0; i < 10; i++) {
        CU_ASSERT_FALSE(saw(&watch, i, 100, i % 3 == 0 ? 1 : 0, 200 + i, &since_ms));
    }
    CU_ASSERT_FALSE(saw(&watch, 1, 100, 100, 1000, &since_ms));
    uint64_t late_ms = 1000 + GV_WATCH_MEMORY_MS + 1;
    for (uint64_t i = 0; i < 10; i++) {
        CU_ASSERT_FALSE(saw(&watch, i, 100, 0, late_ms, &since_ms));
    }
    CU_ASSERT_FALSE(saw(&watch, 1, 100, 100, 1000, &since_ms));
    CU_ASSERT_FALSE(saw(&watch, 1, 100, 0, late_ms - 1, &since_ms));
    CU_ASSERT_FALSE(saw(&watch, 2, 100, 0, late_ms - 1, &since_ms));
    CU_ASSERT_TRUE(saw(&watch, 3, 100, 0, late_ms - 1, &since_ms));
}

/* ---- prefill ---- */

static void prefill_speed_is_limited_and_rounded(void)
{
    CU_ASSERT_EQUAL(gv_prefill_speed(0, 0), GV_PREFILL_USUAL);
    CU_ASSERT_EQUAL(gv_prefill_speed(GV_PREFILL_TRUSTED - 1, 1000), GV_PREFILL_USUAL);
    CU_ASSERT_EQUAL(gv_prefill_speed(GV_PREFILL_TRUSTED, 1000000), 64); /* 65.5 */
    CU_ASSERT_EQUAL(gv_prefill_speed(GV_PREFILL_TRUSTED + 300, 1000000), 64);
    CU_ASSERT_EQUAL(gv_prefill_speed(GV_PREFILL_TRUSTED, 1), GV_PREFILL_MOST);
    CU_ASSERT_EQUAL(gv_prefill_speed(GV_PREFILL_TRUSTED, UINT64_C(1) << 50), GV_PREFILL_LEAST);
    CU_ASSERT_EQUAL(gv_prefill_speed(320000, 10000000), 32); /* the default is one of the steps */
    CU_ASSERT_EQUAL(gv_prefill_speed(1000000, 1000000000), 1);
}

static void recorded_predictions_are_summed_and_old_prefills_fade(void)
{
    struct gv_load_table *table;
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    gv_load_note_prediction(table, 3, 100, 40);
    gv_load_note_prediction(table, 3, 100,
                            900); /* more than predicted does not make up for another failure */
    gv_load_note_prediction(table, 3, 0, 900); /* nothing was predicted */
    struct gv_load_served served = {.missing_bytes = 4000000, .is_stream = true, .first_us = 2000};
    gv_load_note_served(table, 3, &served);
    struct gv_load_prompts prompts = gv_load_own_prompts(table, 3);
    CU_ASSERT_EQUAL(prompts.cache_accuracy.count, 2);
    CU_ASSERT_EQUAL(prompts.cache_accuracy.predicted, 200);
    CU_ASSERT_EQUAL(prompts.cache_accuracy.reported, 140);
    CU_ASSERT_EQUAL(prompts.prefill_bytes, 4000000);
    served = (struct gv_load_served){.missing_bytes = 5000, .is_stream = true, .first_us = 2};
    gv_load_note_served(table, 3, &served);
    prompts = gv_load_own_prompts(table, 3);
    CU_ASSERT_EQUAL(prompts.prefill_bytes, 2002500);
    CU_ASSERT_EQUAL(prompts.prefill_us, 1001);
    CU_ASSERT_EQUAL(prompts.cache_accuracy.count,
                    2); /* these sums only grow, because others compute differences */
    gv_load_free(table);
}

static void conclusions_have_defaults_and_reports_are_known_by_kind(void)
{
    struct gv_load_table *table;
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    struct gv_load_belief belief = gv_load_belief(table, 5);
    CU_ASSERT_EQUAL(belief.service.prefill_bytes_per_ms, GV_PREFILL_USUAL);
    CU_ASSERT_EQUAL(belief.trust_permille, GV_TRUST_FULL);
    CU_ASSERT_FALSE(belief.is_uncached);
    gv_load_believe(table, 5,
                    (struct gv_load_belief){
                        .service = {64, 10, 1, 100}, .trust_permille = 250, .is_uncached = true});
    belief = gv_load_belief(table, 5);
    CU_ASSERT_EQUAL(belief.service.prefill_bytes_per_ms, 64);
    CU_ASSERT_EQUAL(belief.trust_permille, 250);
    CU_ASSERT_TRUE(belief.is_uncached);
    belief.trust_permille = GV_TRUST_MOST; /* an engine may hold more than it reports */
    gv_load_believe(table, 5, belief);
    CU_ASSERT_EQUAL(gv_load_belief(table, 5).trust_permille, GV_TRUST_MOST);
    CU_ASSERT_FALSE(gv_load_reports(table, 5, 1, false));
    CU_ASSERT_TRUE(gv_load_reports(table, 5, 1, true));
    CU_ASSERT_TRUE(gv_load_reports(table, 5, 1, false)); /* from now on a missing report means 0 */
    CU_ASSERT_FALSE(gv_load_reports(table, 5, 2, false));
    gv_load_free(table);
}

GV_SUITE("routing/cache_accuracy",
         GV_CASE(three_missing_prompts_in_a_row_mean_that_the_cache_was_flushed),
         GV_CASE(misses_without_a_recent_hit_do_not_mean_a_flush),
         GV_CASE(prefill_speed_is_limited_and_rounded),
         GV_CASE(recorded_predictions_are_summed_and_old_prefills_fade),
         GV_CASE(conclusions_have_defaults_and_reports_are_known_by_kind))
