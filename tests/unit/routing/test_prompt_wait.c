/* test_prompt_wait.c - spans (prompt_wait.h) name a slow engine with a queue of prompts, and no
 * other. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/health/prompt_wait.h"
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
    struct gv_prompt_wait_facts facts;
    struct gv_prompt_wait prompt_wait;
    struct gv_pace pace;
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
    } else if (engine->stalling_ms > 0) {
        engine->stalling_ms -= 1;
    } else if (engine->decoding_ms > 0) {
        engine->decoding_ms -= 1;
        engine->generated += 8 / (20 * slowness);
    } else {
        bool begins = engine->left_tokens >= engine->tokens;
        engine->prefilled += begins && !engine->counts_at_end ? engine->tokens : 0;
        engine->left_tokens -= TOKENS_PER_MS / slowness / (1 + engine->context_tokens / 100000);
    }
}

/* Do what engines/outliers.c does on a tick. */
static void watch(struct engine *engine, bool generates, uint64_t now_ms)
{
    struct gv_prompt_wait_facts *facts = &engine->facts;
    uint64_t poll_ms =
        gv_prompt_wait_wants_poll(&engine->prompt_wait, now_ms) ? GV_PROMPT_WAIT_POLL_MS : 10000;
    bool runs = engine->pausing_ms <= 0 && engine->stalling_ms <= 0;
    if (now_ms >= facts->polled_at_ms + poll_ms) {
        facts->polled_at_ms = now_ms;
        facts->running = generates ? 8 : runs;
        facts->prefilled_tokens = (uint32_t)(uint64_t)engine->prefilled;
        facts->generated_tokens = (uint32_t)(uint64_t)engine->generated;
    }
    facts->has_prompts = engine->pausing_ms <= 0 && (!engine->is_unseen || now_ms % 1000 == 0);
    facts->context_bytes = 4 * fmax(engine->context_tokens, engine->prompt_tokens);
    facts->tokens_per_ms = TOKENS_PER_MS;
    facts->generates = generates;
    struct gv_pace_span span;
    if (gv_prompt_wait_step(&engine->prompt_wait, facts, now_ms, &span)) {
        gv_pace_add_span(&engine->pace, &span, now_ms);
    }
}

/* When `own` is named, counted from SLOWED_AT_MS. The counters wrap around during the run. */
static uint64_t named_after_ms(struct engine own, struct engine peer, bool generates, uint64_t seed)
{
    const struct gv_pace_sample step = {.us = 20000, .batch = 8, .context_bytes = 40000};
    const struct gv_pace *peers[] = {&peer.pace};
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
        if (generates && !peer.facts.has_prompts && gv_pace_is_due(&peer.pace, ms)) {
            gv_pace_add(&peer.pace, &step, ms);
        }
        if (ms % (GV_PACE_WINDOW_MS / 4) == 0) {
            gv_pace_judge(&own.pace, peers, gv_pace_is_peer(&peer.pace, ms), false, ms);
        }
        if (own.pace.slow_ratio > 0) {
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
        own.pause_ms =
            seed % 4 == 1 ? 500 : 0; /* only a prefill worker gives spans in spite of pauses */
        own.counts_at_end = seed % 4 >= 2;
        uint64_t ms = named_after_ms(own, usual, seed % 2 == 0, seed);
        CU_ASSERT(ms > GV_PACE_WINDOW_MS && ms <= 60000);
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
}

/* Prompts wait for `waited_ms` of `ms`, and then the counter moves by `tokens`. */
static bool ends_span(uint64_t ms, uint64_t waited_ms, uint32_t tokens, uint32_t generated_tokens,
                      struct gv_pace_span *span)
{
    struct gv_prompt_wait meter = {.stepped_at_ms = 0};
    struct gv_prompt_wait_facts facts = {.tokens_per_ms = TOKENS_PER_MS,
                                         .generates = true,
                                         .running = 1,
                                         .prefilled_tokens = 1000,
                                         .generated_tokens = generated_tokens};
    for (uint64_t at_ms = 0; at_ms < ms; at_ms += TICK_MS) {
        facts.has_prompts = at_ms > 0 && at_ms <= waited_ms;
        CU_ASSERT_FALSE(gv_prompt_wait_step(&meter, &facts, at_ms, span));
    }
    facts.prefilled_tokens += tokens;
    return gv_prompt_wait_step(&meter, &facts, ms, span);
}

static void a_sample_needs_a_long_and_dense_span_and_both_counters(void)
{
    struct gv_pace_span span;
    CU_ASSERT_FALSE(ends_span(GV_PROMPT_WAIT_SPAN_MS - TICK_MS, 1800, 1, 1, &span));
    CU_ASSERT(ends_span(GV_PROMPT_WAIT_SPAN_MS, 1800, 1, 1, &span) && !span.is_broken);
    CU_ASSERT(ends_span(GV_PROMPT_WAIT_SPAN_MS, 1700, 1, 1, &span) && span.is_broken);
    CU_ASSERT(ends_span(GV_PROMPT_WAIT_SPAN_MS, 1000, 1, 1, &span) && span.is_sample);
    CU_ASSERT(ends_span(GV_PROMPT_WAIT_SPAN_MS, 900, 1, 1, &span) && !span.is_sample);
    CU_ASSERT(ends_span(GV_PROMPT_WAIT_SPAN_MS, 1800, 1, 0, &span) && !span.is_sample);
    CU_ASSERT_FALSE(ends_span(GV_PROMPT_WAIT_SPAN_MS, 1800, 0, 1, &span));
    CU_ASSERT_FALSE(
        ends_span(GV_PROMPT_WAIT_SPAN_MS, 1800, UINT32_MAX, 1, &span)); /* it has fallen */
}

GV_SUITE("routing/prompt_wait", GV_CASE(an_engine_at_a_fifth_of_its_speed_is_named_within_a_minute),
         GV_CASE(prompts_of_any_length_and_context_make_no_engine_slow),
         GV_CASE(waiting_for_slots_or_for_a_decode_worker_makes_no_engine_slow),
         GV_CASE(a_peer_is_not_quicker_for_prompts_that_no_node_sees),
         GV_CASE(engines_that_slow_down_together_are_not_named),
         GV_CASE(a_sample_needs_a_long_and_dense_span_and_both_counters))
