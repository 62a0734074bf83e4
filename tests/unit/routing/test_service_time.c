/* test_service_time.c - the model of an engine's speed. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/estimation/sampling.h"
#include "grapevine/routing/estimation/service_time.h"
#include "support/suite.h"

/* Add a response of an engine that needs token_ms + crowd_ms x beside for a token. */
static void note(struct gv_service_sums *sums, uint64_t tokens, uint32_t beside, double token_ms,
                 double crowd_ms)
{
    double us = (token_ms + crowd_ms * beside) * 1000 * (double)tokens;
    gv_service_note(sums, tokens, (uint64_t)us, beside);
}

static void without_samples_an_engine_has_default_speed(void)
{
    struct gv_service_sums sums = {.of = {0}};
    struct gv_service_time time = gv_service_time_of(&sums, 32);
    CU_ASSERT_EQUAL(time.prefill_bytes_per_ms, 32);
    CU_ASSERT_EQUAL(time.token_ms, GV_SERVICE_USUAL_TOKEN_MS);
    CU_ASSERT_EQUAL(time.answer_tokens, GV_SERVICE_USUAL_ANSWER_TOKENS);
    GV_ASSERT_THAT(time.crowd_ms, >, 0);
    for (uint32_t i = 0; i + 1 < GV_ENOUGH_ANSWERS; i++) {
        note(&sums, 100, i, 5, 1);
    }
    CU_ASSERT_EQUAL(gv_service_time_of(&sums, 32).token_ms, GV_SERVICE_USUAL_TOKEN_MS);
    note(&sums, 100, 31, 5, 1);
    CU_ASSERT_NOT_EQUAL(gv_service_time_of(&sums, 32).token_ms, GV_SERVICE_USUAL_TOKEN_MS);
}

static void the_model_fits_the_samples(void)
{
    struct gv_service_sums sums = {.of = {0}};
    for (uint32_t i = 0; i < 400; i++) {
        note(&sums, 100 + i, i % 40, 8, 0.5);
    }
    struct gv_service_time time = gv_service_time_of(&sums, 32);
    CU_ASSERT_DOUBLE_EQUAL(time.token_ms, 8, 0.5);
    CU_ASSERT_DOUBLE_EQUAL(time.crowd_ms, 0.5, 0.03);
    CU_ASSERT_DOUBLE_EQUAL(time.answer_tokens, 300, 10);
}

/* All samples have the same batch size, so the slope can not be measured and has its default. */
static void samples_at_a_single_batch_size_get_the_default_slope(void)
{
    struct gv_service_sums sums = {.of = {0}};
    for (uint32_t i = 0; i < 100; i++) {
        note(&sums, 100, 10, 10, 0);
    }
    struct gv_service_time time = gv_service_time_of(&sums, 32);
    GV_ASSERT_THAT(time.crowd_ms, >, 0);
    GV_ASSERT_THAT(time.crowd_ms, <, 0.5);
    CU_ASSERT_DOUBLE_EQUAL(time.token_ms + 10 * time.crowd_ms, 10, 0.5);
}

/* Random samples must not lead to a model that is impossible, for example an engine that becomes
 * faster under load. */
static void the_fitted_slope_stays_within_its_limits(void)
{
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        struct gv_service_sums sums = {.of = {0}};
        for (int i = 0; i < 40; i++) {
            gv_service_note(&sums, 1 + gv_prng_below(&prng, 5000),
                            1 + gv_prng_below(&prng, UINT64_C(1) << gv_prng_below(&prng, 36)),
                            (uint32_t)gv_prng_below(&prng, 300));
        }
        struct gv_service_time time = gv_service_time_of(&sums, 32);
        GV_ASSERT_THAT(time.crowd_ms, >, 0);
        GV_ASSERT_THAT(time.token_ms, >, 0);
        GV_ASSERT_THAT(time.answer_tokens, >=, 1);
        /* because of rounding to steps of 1/16 */
        GV_ASSERT_THAT(time.crowd_ms, <=, time.token_ms * 1.07);
    }
}

static void impossible_measurements_are_ignored(void)
{
    struct gv_service_sums sums = {.of = {0}};
    gv_service_note(&sums, 0, 1000, 1);
    gv_service_note(&sums, 10, 0, 1);
    gv_service_note(&sums, GV_SERVICE_TOKENS_MAX + 1, 1000, 1);
    gv_service_note(&sums, 10, GV_SERVICE_US_MAX + 1, 1);
    gv_service_note(&sums, 10, 1000, GV_SERVICE_BESIDE_MAX + 1);
    CU_ASSERT_EQUAL(sums.of[GV_SERVICE_ANSWERS], 0);
    gv_service_note(&sums, GV_SERVICE_TOKENS_MAX, GV_SERVICE_US_MAX, GV_SERVICE_BESIDE_MAX);
    CU_ASSERT_EQUAL(sums.of[GV_SERVICE_ANSWERS], 1);
}

/* Samples of equally fast engines vary by 20 %, and all keep the common speed. An engine with half
 * the speed is detected. */
static void a_worker_has_its_own_speed_only_if_it_clearly_differs(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 7);
    struct gv_service_sums own[8] = {0};
    struct gv_service_sums kind = {.of = {0}};
    for (uint32_t i = 0; i < 8 * 100; i++) {
        double noise = 0.8 + 0.4 * gv_prng_unit(&prng);
        note(&own[i % 8], 200, (uint32_t)gv_prng_below(&prng, 30), 8 * noise, 0.5 * noise);
    }
    for (int i = 0; i < 8; i++) {
        for (int sum = 0; sum < GV_SERVICE_SUM_COUNT; sum++) {
            kind.of[sum] += own[i].of[sum];
        }
    }
    struct gv_service_time time = gv_service_time_of(&kind, 32);
    for (int i = 0; i < 8; i++) {
        CU_ASSERT_EQUAL(gv_service_slowness(&time, &own[i], 0), 1);
        CU_ASSERT_EQUAL(gv_service_slowness(&time, &own[i], 3), 3);
    }
    struct gv_service_sums slow = {.of = {0}};
    for (uint32_t i = 0; i < GV_ENOUGH_ANSWERS; i++) {
        CU_ASSERT_EQUAL(gv_service_slowness(&time, &slow, 0), 1);
        note(&slow, 200, i, 16, 1);
    }
    CU_ASSERT_DOUBLE_EQUAL(gv_service_slowness(&time, &slow, 0), 2, 0.15);
    CU_ASSERT_DOUBLE_EQUAL(gv_service_slowness(&time, &slow, 1.5), 2, 0.15);
}

GV_SUITE("routing/service_time", GV_CASE(without_samples_an_engine_has_default_speed),
         GV_CASE(the_model_fits_the_samples),
         GV_CASE(samples_at_a_single_batch_size_get_the_default_slope),
         GV_CASE(the_fitted_slope_stays_within_its_limits),
         GV_CASE(impossible_measurements_are_ignored),
         GV_CASE(a_worker_has_its_own_speed_only_if_it_clearly_differs))
