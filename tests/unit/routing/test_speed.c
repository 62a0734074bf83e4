/* test_speed.c - spans (speed.h) name a slow engine, and no other. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/health/speed.h"
#include "support/suite.h"
#include <math.h>

#define TICK_MS       100u
#define TOKENS_PER_MS 8.0
#define SLOWED_AT_MS  60000u
#define SEEDS         50u
#define NEVER         UINT64_MAX

/* An engine that works on one prompt at a time, and counts it at its start, as vLLM does. */
struct engine {
    double prompt_tokens;  /* the mean that is not cached */
    double context_tokens; /* the same with the cached ones; a long context makes prefill slower */
    double pause_ms;       /* the mean time without a prompt after each */
    double decode_ms;      /* the mean time for which each prompt waits for a slot */
    double stuck_ms;       /* the same for a wait in which the engine runs nothing */
    double slowness;       /* from SLOWED_AT_MS on */
    bool counts_at_end;    /* as SGLang does with a prompt of one chunk */
    bool is_unseen;        /* its prompts are no streams, or come from other clients */
    /* The rest is its state. */
    double pausing_ms, stalling_ms, decoding_ms, left_tokens, tokens, prefilled, generated;
    struct gv_speed_facts facts;
    struct gv_speed speed;
};

static struct gv_prng prng;

static double about(double mean)
{
    return mean * (0.5 + gv_prng_unit(&prng));
}

static void compute_for_a_ms(struct engine *engine, double slowness)
{
    if (engine->left_tokens <= 0) {
        engine->prefilled += engine->counts_at_end ? engine->tokens : 0;
        engine->left_tokens = engine->tokens = about(engine->prompt_tokens);
        engine->pausing_ms = about(engine->pause_ms);
        engine->stalling_ms = about(engine->stuck_ms);
        engine->decoding_ms = about(engine->decode_ms);
    }
    if (engine->pausing_ms > 0) {
        engine->pausing_ms -= 1;
        engine->generated += 8 / (20 * slowness);
    } else if (engine->stalling_ms > 0) {
        engine->stalling_ms -= 1;
    } else if (engine->decoding_ms > 0) {
        engine->decoding_ms -= 1;
        engine->generated += 8 / (20 * slowness);
    } else {
        bool begins = engine->left_tokens >= engine->tokens;
        engine->prefilled += begins && !engine->counts_at_end ? engine->tokens : 0;
        double tokens = TOKENS_PER_MS / slowness / (1 + engine->context_tokens / 100000);
        engine->left_tokens -= tokens;
        engine->generated += 8 * tokens / 2048; /* a step for each chunk */
    }
}

/* Do what engines/outliers.c does on a tick. */
static void watch(struct engine *engine, bool generates, uint64_t now_ms)
{
    struct gv_speed_facts *facts = &engine->facts;
    uint64_t poll_ms = engine->speed.doubted_since_ms > 0 ? GV_SPEED_POLL_MS : 10000;
    bool runs = engine->pausing_ms <= 0 && engine->stalling_ms <= 0;
    if (now_ms >= facts->report.at_ms + poll_ms) {
        facts->report = (struct gv_load_report){
            .at_ms = now_ms,
            .running = generates ? 8 : runs,
            .waiting = engine->stalling_ms > 0,
            .prefilled_tokens = (uint32_t)(uint64_t)engine->prefilled,
            .generated_tokens = generates ? (uint32_t)(uint64_t)engine->generated : 0};
    }
    facts->has_prompts = engine->pausing_ms <= 0 && (!engine->is_unseen || now_ms % 1000 == 0);
    facts->requests = (generates ? 8u : 0u) + facts->has_prompts;
    facts->batch_limit = GV_LOAD_SLOTS_UNKNOWN;
    facts->context_tokens = fmax(engine->context_tokens, engine->prompt_tokens);
    facts->tokens_per_ms = TOKENS_PER_MS;
    facts->generates = generates;
    (void)gv_speed_step(&engine->speed, facts, now_ms);
}

/* When `own` is named, counted from SLOWED_AT_MS. The counters wrap around during the run. */
static uint64_t named_after_ms(struct engine own, struct engine peer, bool generates, uint64_t seed)
{
    const struct gv_speed *peers[] = {&peer.speed};
    gv_prng_init(&prng, seed);
    own.prefilled = UINT32_MAX - about(600000);
    own.generated = peer.generated = UINT32_MAX - 1000;
    for (uint64_t ms = 1; ms < 400000; ms++) {
        compute_for_a_ms(&own, ms < SLOWED_AT_MS ? 1 : fmax(own.slowness, 1));
        compute_for_a_ms(&peer, ms < SLOWED_AT_MS ? 1 : fmax(peer.slowness, 1));
        if (ms % TICK_MS != 0) {
            continue;
        }
        watch(&own, generates, ms);
        watch(&peer, generates, ms);
        gv_speed_judge(&own.speed, peers, gv_speed_is_known(&peer.speed, ms), false, ms);
        if (own.speed.slow_ratio > 0) {
            return ms > SLOWED_AT_MS ? ms - SLOWED_AT_MS : 0;
        }
    }
    return NEVER;
}

static const struct engine usual = {
    .prompt_tokens = 5000, .context_tokens = 10000, .pause_ms = 1500};

static void an_engine_at_a_fifth_of_its_speed_is_named_within_a_minute(void)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct engine own = usual;
        own.slowness = 5;
        own.pause_ms = seed % 4 == 1 ? 500 : 0;
        own.counts_at_end = seed % 4 >= 2;
        uint64_t ms = named_after_ms(own, usual, seed % 2 == 0, seed);
        GV_ASSERT_THAT(ms, >, GV_SPEED_WINDOW_MS);
        GV_ASSERT_THAT(ms, <=, 60000);
    }
}

static void expect_no_blame(struct engine own, struct engine peer, bool generates)
{
    for (uint64_t seed = 0; seed < SEEDS / 5; seed++) {
        own.counts_at_end = peer.counts_at_end = seed % 2 == 0;
        CU_ASSERT_EQUAL(named_after_ms(own, peer, generates, seed), NEVER);
    }
}

static void prompts_of_any_length_and_context_make_no_engine_slow(void)
{
    for (int i = 0; i < 8; i++) {
        double tokens = 300 << (3 * (i % 4));
        struct engine own = {.prompt_tokens = tokens, .context_tokens = i < 4 ? tokens : 400000};
        expect_no_blame(own, usual, i % 2 == 0);
        expect_no_blame(usual, own, i % 2 == 0);
    }
}

static void waiting_for_slots_or_for_a_decode_worker_makes_no_engine_slow(void)
{
    expect_no_blame((struct engine){.prompt_tokens = 300, .decode_ms = 3000}, usual, true);
    expect_no_blame((struct engine){.prompt_tokens = 300, .decode_ms = 3000},
                    (struct engine){.prompt_tokens = 5000, .decode_ms = 100}, true);
    expect_no_blame((struct engine){.prompt_tokens = 5000, .stuck_ms = 4000}, usual, false);
}

static void a_peer_is_not_quicker_for_prompts_that_no_node_sees(void)
{
    struct engine peer = usual;
    peer.is_unseen = true;
    peer.pause_ms = 0;
    expect_no_blame((struct engine){.prompt_tokens = 5000}, peer, false);
}

static void engines_that_slow_down_together_are_not_named(void)
{
    struct engine both = {.prompt_tokens = 5000, .slowness = 5};
    expect_no_blame(both, both, false);
    expect_no_blame(both, both, true);
}

/* ---- engines that only decode ---- */

struct decoder {
    double step_ms, context_tokens;
    uint32_t batch, waiting, foreign;
    bool has_counters, is_unstreamed;
    double tokens;
    struct gv_speed speed;
};

static uint64_t clock_ms;

static void decode(struct decoder *engine)
{
    uint32_t timed = engine->batch + (engine->is_unstreamed ? engine->waiting : 0);
    engine->tokens += engine->batch * TICK_MS / engine->step_ms;
    struct gv_speed_facts facts = {.requests = engine->batch + engine->waiting - engine->foreign,
                                   .batch_limit = GV_LOAD_SLOTS_UNKNOWN,
                                   .has_unstreamed = engine->is_unstreamed,
                                   .generates = true,
                                   .context_tokens = engine->context_tokens,
                                   .tokens_per_ms = TOKENS_PER_MS,
                                   .responses.of = {(uint64_t)engine->tokens / 10,
                                                    (uint64_t)engine->tokens,
                                                    clock_ms * 1000 * timed}};
    if (engine->has_counters) {
        facts.report = (struct gv_load_report){.at_ms = clock_ms,
                                               .running = engine->batch,
                                               .waiting = engine->waiting,
                                               .foreign = engine->foreign,
                                               .generated_tokens = 1 + (uint32_t)engine->tokens};
    }
    (void)gv_speed_step(&engine->speed, &facts, clock_ms);
}

/* Is the first of the engines slow after `ms` more? */
static bool is_slow_after(struct decoder *engines, uint32_t count, uint64_t ms)
{
    const struct gv_speed *peers[] = {&engines[1].speed, &engines[count - 1].speed};
    for (; ms > 0; ms -= TICK_MS) {
        clock_ms += TICK_MS;
        for (uint32_t i = 0; i < count; i++) {
            decode(&engines[i]);
        }
        gv_speed_judge(&engines[0].speed, peers, count - 1, false, clock_ms);
    }
    return engines[0].speed.slow_ratio > 0;
}

static struct decoder decoder_of(double step_ms, bool has_counters)
{
    return (struct decoder){.step_ms = step_ms, .batch = 8, .has_counters = has_counters};
}

static void slowness_begins_and_ends_at_its_limits_by_counters_or_by_responses(void)
{
    for (int i = 0; i < 4; i++) {
        struct decoder engines[] = {decoder_of(29.5, i % 2 == 0), decoder_of(14, i < 2)};
        CU_ASSERT_FALSE(is_slow_after(engines, 2, TICK_MS + 300 * GV_SPEED_SPAN_MS));
        engines[0].step_ms = 30.5;
        CU_ASSERT_FALSE(is_slow_after(engines, 2, GV_SPEED_SPAN_MS + GV_SPEED_WINDOW_MS - TICK_MS));
        CU_ASSERT(is_slow_after(engines, 2, TICK_MS));
        engines[0].step_ms = 23;
        CU_ASSERT(is_slow_after(engines, 2, GV_SPEED_WINDOW_MS));
        engines[0].step_ms = 22;
        CU_ASSERT(is_slow_after(engines, 2, GV_SPEED_QUICK_SPANS * GV_SPEED_SPAN_MS - TICK_MS));
        CU_ASSERT_FALSE(is_slow_after(engines, 2, TICK_MS));
    }
}

static void an_idle_engine_is_named_by_enough_spans_or_if_it_is_avoided_until_they_expire(void)
{
    for (uint32_t spans = 1; spans <= GV_SPEED_SLOW_SPANS; spans++) {
        struct decoder engines[] = {decoder_of(50, true), decoder_of(10, true)};
        const struct gv_speed *peers[] = {&engines[1].speed};
        CU_ASSERT_FALSE(is_slow_after(engines, 2, TICK_MS + spans * GV_SPEED_SPAN_MS));
        engines[0].batch = 0;
        CU_ASSERT_EQUAL(is_slow_after(engines, 2, GV_SPEED_MEMORY_MS - TICK_MS),
                        spans == GV_SPEED_SLOW_SPANS);
        gv_speed_judge(&engines[0].speed, peers, 1, true, clock_ms);
        GV_ASSERT_THAT(engines[0].speed.slow_ratio, >, 4);
        CU_ASSERT_FALSE(is_slow_after(engines, 2, TICK_MS));
    }
}

static struct decoder decoder_number(uint32_t number)
{
    struct decoder engine = {
        .batch = 1u << number % 9, .context_tokens = 256 << number / 9, .has_counters = true};
    engine.step_ms = 6.5 + engine.batch * (0.75 + engine.context_tokens / 32000);
    return engine;
}

static void equal_engines_are_not_slow_at_any_batch_size_or_context(void)
{
    for (uint32_t i = 0; i < 81 * 81; i++) {
        struct decoder engines[] = {decoder_number(i / 81), decoder_number(i % 81)};
        CU_ASSERT_FALSE(is_slow_after(engines, 2, 20000));
    }
}

static void a_queue_neither_makes_an_engine_slow_nor_hides_that_from_its_counters(void)
{
    for (uint32_t i = 0; i < 400; i++) {
        struct decoder engines[] = {decoder_of(20, i % 2 == 0), decoder_of(20, true)};
        engines[0].batch = engines[1].batch = 1u << (i / 2 % 5);
        engines[0].waiting = i / 10;
        engines[0].is_unstreamed = true;
        CU_ASSERT_FALSE(is_slow_after(engines, 2, 30000));
        engines[0].step_ms *= 5;
        CU_ASSERT(is_slow_after(engines, 2, 30000) || !engines[0].has_counters);
    }
}

static void neither_one_faster_peer_nor_foreign_requests_make_an_engine_slow(void)
{
    struct decoder engines[] = {decoder_of(30, true), decoder_of(5, true), decoder_of(30, true)};
    CU_ASSERT_FALSE(is_slow_after(engines, 3, 60000));
    engines[0].foreign = 1;
    engines[2].step_ms = 5;
    CU_ASSERT_FALSE(is_slow_after(engines, 3, 60000));
    engines[0].foreign = 0;
    CU_ASSERT(is_slow_after(engines, 3, 20000));
}

/* Foreign requests make the spans ambiguous, except for the first and the last one. */
static void ambiguous_spans_neither_confirm_nor_end_a_suspicion(void)
{
    for (uint32_t i = 0; i < 40; i++) {
        bool recovers = i % 2 == 0;
        struct decoder engines[] = {decoder_of(50, true), decoder_of(10, true)};
        const struct gv_speed *peers[] = {&engines[1].speed};
        CU_ASSERT_FALSE(is_slow_after(engines, 2, TICK_MS));
        engines[0].foreign = 1;
        CU_ASSERT_FALSE(is_slow_after(engines, 2, (2 + i / 2) * GV_SPEED_SPAN_MS));
        engines[0].foreign = 0;
        engines[0].step_ms = 10;
        engines[0].batch = recovers ? 8 : 0;
        CU_ASSERT_FALSE(is_slow_after(engines, 2, GV_SPEED_WINDOW_MS));
        gv_speed_judge(&engines[0].speed, peers, 1, true, clock_ms);
        CU_ASSERT_EQUAL(engines[0].speed.slow_ratio > 0, !recovers);
    }
}

static void a_suspicion_outlasts_spans_between_the_limits_which_do_not_confirm_it(void)
{
    for (uint32_t i = 0; i < 20; i++) {
        bool recovers = i % 2 == 0;
        struct decoder engines[] = {decoder_of(50, true), decoder_of(14, true)};
        CU_ASSERT_FALSE(is_slow_after(engines, 2, TICK_MS + GV_SPEED_SPAN_MS));
        engines[0].step_ms = recovers ? 22 : 23 + i / 3.0;
        CU_ASSERT_FALSE(is_slow_after(engines, 2, GV_SPEED_WINDOW_MS + i * GV_SPEED_SPAN_MS));
        engines[0].step_ms = 50;
        CU_ASSERT_EQUAL(is_slow_after(engines, 2, GV_SPEED_SPAN_MS), !recovers);
    }
}

static void a_peer_that_pauses_for_one_span_does_not_clear_a_slow_engine(void)
{
    for (uint32_t step_ms = 20; step_ms <= 320; step_ms *= 2) {
        struct decoder engines[] = {decoder_of(50, true), decoder_of(10, true)};
        CU_ASSERT(is_slow_after(engines, 2, TICK_MS + 2 * GV_SPEED_WINDOW_MS));
        engines[1].step_ms = step_ms;
        for (int span = 0; span < 10; span++) {
            CU_ASSERT(is_slow_after(engines, 2, GV_SPEED_SPAN_MS));
            engines[1].step_ms = 10;
        }
    }
}

/* Routing sends new prompts to the peers, whose steps they lengthen. */
static void an_engine_that_only_decodes_is_judged_without_the_prefills_of_its_peer(void)
{
    const struct engine busy = {.prompt_tokens = 500, .context_tokens = 10000, .pause_ms = 30};
    struct engine own = {.prompt_tokens = 300, .context_tokens = 10000, .pause_ms = 20000};
    expect_no_blame(own, busy, true);
    expect_no_blame(own, (struct engine){.prompt_tokens = 300, .decode_ms = 3000}, true);
    own.slowness = 5;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        uint64_t ms = named_after_ms(own, busy, true, seed);
        GV_ASSERT_THAT(ms, >, GV_SPEED_WINDOW_MS);
        GV_ASSERT_THAT(ms, <=, 60000);
    }
}

GV_SUITE("routing/speed", GV_CASE(an_engine_at_a_fifth_of_its_speed_is_named_within_a_minute),
         GV_CASE(prompts_of_any_length_and_context_make_no_engine_slow),
         GV_CASE(waiting_for_slots_or_for_a_decode_worker_makes_no_engine_slow),
         GV_CASE(a_peer_is_not_quicker_for_prompts_that_no_node_sees),
         GV_CASE(engines_that_slow_down_together_are_not_named),
         GV_CASE(slowness_begins_and_ends_at_its_limits_by_counters_or_by_responses),
         GV_CASE(an_idle_engine_is_named_by_enough_spans_or_if_it_is_avoided_until_they_expire),
         GV_CASE(equal_engines_are_not_slow_at_any_batch_size_or_context),
         GV_CASE(a_queue_neither_makes_an_engine_slow_nor_hides_that_from_its_counters),
         GV_CASE(ambiguous_spans_neither_confirm_nor_end_a_suspicion),
         GV_CASE(a_suspicion_outlasts_spans_between_the_limits_which_do_not_confirm_it),
         GV_CASE(a_peer_that_pauses_for_one_span_does_not_clear_a_slow_engine),
         GV_CASE(an_engine_that_only_decodes_is_judged_without_the_prefills_of_its_peer),
         GV_CASE(neither_one_faster_peer_nor_foreign_requests_make_an_engine_slow))
