/* test_context_sums.c - the terms for the context, fitted to engines that are drawn from seeds. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/estimation/context_sums.h"
#include "support/suite.h"
#include <math.h>

constexpr uint64_t SEEDS = 64;
constexpr double LONGEST_BYTES = 1e6;

static double between(struct gv_prng *prng, double low, double high)
{
    return low * pow(high / low, gv_prng_unit(prng));
}

static struct gv_service_time fitted(const struct gv_context_sums *sums, double peak)
{
    struct gv_service_time service = gv_service_usual;
    service.prefill_bytes_per_ms = peak;
    gv_context_fit(sums, &service);
    return service;
}

static void any_prefill_is_priced_from_a_few_whole_prompts(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        double peak = between(&prng, 20, 400), slowdown = 1 / between(&prng, 32e3, 400e3);
        struct gv_context_sums sums = {};
        for (uint32_t bytes = 16384; bytes < LONGEST_BYTES; bytes *= 2) {
            gv_context_note_prompt(&sums, bytes);
            gv_context_note_prefill(&sums, bytes / 2.0, peak / (1 + slowdown * bytes / 2));
        }
        struct gv_service_time service = fitted(&sums, peak);
        double bytes = between(&prng, 1e3, LONGEST_BYTES),
               cached = between(&prng, 1, LONGEST_BYTES);
        double true_ms = bytes / peak * (1 + slowdown * (cached + bytes / 2));
        CU_ASSERT_DOUBLE_EQUAL(gv_service_prefill_ms(&service, bytes, cached) / true_ms, 1, 0.1);
        CU_ASSERT_DOUBLE_EQUAL(gv_service_prefill_ms(&service, service.usual_bytes, 0),
                               service.usual_bytes / service.prefill_bytes_per_ms, 1e-6);
    }
}

static void noise_and_equal_contexts_show_no_slowdown(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        struct gv_context_sums constant = {}, equal = {};
        for (uint32_t bytes = 16384; bytes < LONGEST_BYTES; bytes *= 2) {
            gv_context_note_prefill(&constant, bytes / 2.0, between(&prng, 80, 100));
            gv_context_note_prefill(&equal, between(&prng, 300e3, 330e3), between(&prng, 10, 100));
        }
        CU_ASSERT_EQUAL(fitted(&constant, 100).slowdown, 0);
        CU_ASSERT_EQUAL(fitted(&equal, 100).slowdown, 0);
        CU_ASSERT_EQUAL(fitted(&equal, 100).prefill_bytes_per_ms, 100);
    }
}

/* A step takes 10 ms, 0.3 ms for each request, and `context_ms` for each byte of context. */
static struct gv_service_time fitted_to_batches(struct gv_prng *prng, double context_ms)
{
    struct gv_service_sums responses = {};
    struct gv_context_sums sums = {};
    for (int i = 0; i < 500; i++) {
        uint32_t others = (uint32_t)gv_prng_below(prng, 16);
        double bytes = (others + 1) * between(prng, 50e3, 800e3);
        uint64_t us = (uint64_t)(200e3 * (10 + 0.3 * (others + 1) + context_ms * bytes));
        gv_service_note(&responses, 200, us, others);
        gv_context_note_response(&sums, 200, us, others, bytes);
    }
    struct gv_service_time service = gv_service_time_of(&responses, 100);
    gv_context_fit(&sums, &service);
    return service;
}

static void a_step_grows_with_the_contexts_of_its_batch(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        double context_ms = seed % 4 == 0 ? 0 : between(&prng, 1e-6, 4e-6);
        struct gv_service_time service = fitted_to_batches(&prng, context_ms);
        for (uint32_t bytes = 1000000; bytes <= 6000000; bytes += 5000000) {
            double true_ms = 10 + 0.3 * 8 + context_ms * bytes;
            CU_ASSERT_DOUBLE_EQUAL(gv_service_token_ms(&service, 7, bytes) / true_ms, 1, 0.15);
        }
        GV_ASSERT_THAT(gv_service_crowd_ms(&service, 0), >, 0);
    }
}

/* Another node may send any sums. */
static void any_sums_give_finite_times_above_zero(void)
{
    for (uint64_t seed = 1; seed <= 100 * SEEDS; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        struct gv_context_sums sums;
        for (int i = 0; i < GV_CONTEXT_SUM_COUNT; i++) {
            sums.of[i] = gv_prng_next(&prng) >> 16 >> gv_prng_below(&prng, 56);
        }
        struct gv_service_time service = fitted(&sums, 100);
        double prefill_ms = gv_service_prefill_ms(&service, 1000, 1000);
        double token_ms = gv_service_token_ms(&service, 3, 0);
        GV_ASSERT_BETWEEN(prefill_ms, 1e-6, 1e12);
        GV_ASSERT_BETWEEN(token_ms, 1e-6, 1e12);
    }
}

GV_SUITE("routing/context_sums", GV_CASE(any_prefill_is_priced_from_a_few_whole_prompts),
         GV_CASE(noise_and_equal_contexts_show_no_slowdown),
         GV_CASE(a_step_grows_with_the_contexts_of_its_batch),
         GV_CASE(any_sums_give_finite_times_above_zero))
