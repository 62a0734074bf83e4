/* test_outliers.c - the rules for frozen (freeze.h) and slow (pace.h) workers. */
#include "grapevine/routing/health/freeze.h"
#include "grapevine/routing/health/pace.h"
#include "support/suite.h"

#define LIMIT_MS 20000u
#define START_MS 1000u
#define NEVER    UINT64_MAX

/* Poll whenever the rule asks. The counters move until `moving_ms`. Returns when it is frozen. */
static uint64_t frozen_after_ms(struct gv_freeze_facts facts, uint64_t moving_ms)
{
    struct gv_freeze freeze = {.since_ms = 0};
    for (uint64_t ms = 0; ms < 200000; ms += 100) {
        if (START_MS + ms >= gv_freeze_poll_at_ms(&freeze, LIMIT_MS)) {
            facts.counters += facts.counters != 0 && facts.polled_at_ms < moving_ms;
            facts.polled_at_ms = START_MS + ms;
        }
        gv_freeze_step(&freeze, &facts, LIMIT_MS, START_MS + ms);
        if (freeze.is_frozen) {
            return ms;
        }
    }
    return NEVER;
}

static void a_worker_is_frozen_at_the_limit_or_when_its_prefill_is_overdue(void)
{
    struct gv_freeze_facts facts = {.has_requests = true, .counters = 1};
    CU_ASSERT_EQUAL(frozen_after_ms(facts, 0), LIMIT_MS);
    for (uint64_t ms = START_MS; ms < 60000; ms += 700) {
        uint64_t delay_ms = START_MS + frozen_after_ms(facts, ms) - ms;
        CU_ASSERT(delay_ms >= LIMIT_MS && delay_ms <= LIMIT_MS + LIMIT_MS / GV_FREEZE_POLLS);
    }
    facts.prefill_ms = 47000;
    CU_ASSERT_EQUAL(frozen_after_ms(facts, 0), 47000);
}

static void a_worker_with_progress_or_without_requests_or_counters_is_not_frozen(void)
{
    struct gv_freeze_facts facts = {.has_requests = true, .counters = 1};
    CU_ASSERT_EQUAL(frozen_after_ms(facts, NEVER), NEVER);
    facts.has_output = true;
    CU_ASSERT_EQUAL(frozen_after_ms(facts, 0), NEVER);
    CU_ASSERT_EQUAL(frozen_after_ms((struct gv_freeze_facts){.counters = 1}, 0), NEVER);
    CU_ASSERT_EQUAL(frozen_after_ms((struct gv_freeze_facts){.has_requests = true}, 0), NEVER);
}

static void fill(struct gv_pace *pace, struct gv_pace_sample sample, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        gv_pace_add(pace, &sample, pace->count > 0 ? pace->added_at_ms : START_MS);
    }
}

static struct gv_pace_sample step_of(float us)
{
    return (struct gv_pace_sample){.us = us, .batch = 1, .context_bytes = 1};
}

static bool is_slow_after(struct gv_pace *pace, struct gv_pace_sample of_peer, uint64_t ms)
{
    struct gv_pace peer = {.count = 0};
    const struct gv_pace *peers[] = {&peer};
    fill(&peer, of_peer, GV_PACE_SAMPLES);
    gv_pace_judge(pace, peers, 1, false, START_MS);
    if (pace->behind_since_ms != 0) {
        fill(pace, pace->samples[(pace->count - 1) % GV_PACE_SAMPLES], GV_PACE_CONFIRMATIONS);
    }
    gv_pace_judge(pace, peers, 1, false, START_MS + ms);
    return pace->slow_ratio > 0;
}

/* A peer's steps count as 1 ms longer. */
static void slowness_begins_and_ends_at_its_limits(void)
{
    struct gv_pace pace = {.count = 0};
    fill(&pace, step_of(30000), GV_PACE_SAMPLES - 1);
    CU_ASSERT_FALSE(is_slow_after(&pace, step_of(14000), GV_PACE_WINDOW_MS));
    fill(&pace, step_of(30000), 1);
    CU_ASSERT_FALSE(is_slow_after(&pace, step_of(14001), GV_PACE_WINDOW_MS));
    CU_ASSERT_FALSE(is_slow_after(&pace, step_of(14000), GV_PACE_WINDOW_MS - 1));
    CU_ASSERT(is_slow_after(&pace, step_of(14000), GV_PACE_WINDOW_MS));
    CU_ASSERT(is_slow_after(&pace, step_of(19000), GV_PACE_WINDOW_MS));
    CU_ASSERT_FALSE(is_slow_after(&pace, step_of(19001), GV_PACE_WINDOW_MS));
    CU_ASSERT(is_slow_after(&pace, step_of(14000), GV_PACE_MEMORY_MS - 1));
    CU_ASSERT_FALSE(is_slow_after(&pace, step_of(14000), GV_PACE_MEMORY_MS));
}

static void a_long_good_record_hides_nothing(void)
{
    struct gv_pace pace = {.count = 0};
    fill(&pace, step_of(10000), 700);
    fill(&pace, step_of(50000), GV_PACE_SAMPLES * 3 / 4 - 1);
    CU_ASSERT_FALSE(is_slow_after(&pace, step_of(10000), GV_PACE_WINDOW_MS));
    fill(&pace, step_of(50000), 1);
    CU_ASSERT(is_slow_after(&pace, step_of(10000), GV_PACE_WINDOW_MS));
}

static void four_rare_samples_are_enough_and_three_are_not(void)
{
    struct gv_pace pace = {.count = 0};
    struct gv_pace_sample slow = step_of(50000);
    fill(&pace, step_of(10000), GV_PACE_SAMPLES);
    for (uint64_t count = 1; count <= 4; count++) {
        gv_pace_add(&pace, &slow, START_MS + count * 10000);
        CU_ASSERT_EQUAL(is_slow_after(&pace, step_of(10000), 60000), count == 4);
    }
}

static void old_samples_alone_make_no_worker_slow(void)
{
    struct gv_pace paces[2] = {{.count = 0}};
    const struct gv_pace *peers[] = {&paces[1]};
    fill(&paces[0], step_of(50000), GV_PACE_SAMPLES);
    fill(&paces[1], step_of(10000), GV_PACE_SAMPLES);
    for (uint64_t count = 0; count <= GV_PACE_CONFIRMATIONS; count++) {
        gv_pace_judge(&paces[0], peers, 1, false, START_MS + count * GV_PACE_WINDOW_MS);
        CU_ASSERT_EQUAL(paces[0].slow_ratio > 0, count == GV_PACE_CONFIRMATIONS);
        fill(&paces[0], step_of(50000), 1);
    }
}

/* Batches of 1 to 256 and contexts of 1 to 256 KiB, at one engine. */
static struct gv_pace_sample step_number(uint32_t number)
{
    float batch = (float)(1U << number % 9);
    float bytes = (float)(1024U << number / 9);
    return (struct gv_pace_sample){6500 + batch * (750 + bytes / 128), batch, bytes, false, 0};
}

static void equal_engines_are_not_slow_at_any_batch_size_or_context(void)
{
    for (uint32_t i = 0; i < 81 * 81; i++) {
        struct gv_pace pace = {.count = 0};
        fill(&pace, step_number(i / 81), GV_PACE_SAMPLES);
        CU_ASSERT_FALSE(is_slow_after(&pace, step_number(i % 81), GV_PACE_WINDOW_MS));
    }
}

/* A request that arrives during a step is reported as waiting, even at an engine with free slots.
 */
static void a_queue_neither_makes_an_engine_slow_nor_hides_that_if_it_is_short(void)
{
    for (uint32_t slots = 1; slots <= 64; slots++) {
        struct gv_pace_sample full = {50000, (float)slots, 1, false, 0};
        for (uint32_t requests = slots; requests <= 1024; requests += 1 + requests / 4) {
            struct gv_pace_sample queued = {full.us * (float)requests / full.batch, (float)requests,
                                            1, gv_pace_is_distorted(requests, slots), 0};
            struct gv_pace pace = {.count = 0};
            fill(&pace, queued, GV_PACE_SAMPLES);
            CU_ASSERT_FALSE(is_slow_after(&pace, full, GV_PACE_WINDOW_MS));
            if (slots > 2 && requests <= 2 * slots) {
                queued.us *= 5;
                fill(&pace, queued, GV_PACE_SAMPLES);
                CU_ASSERT(is_slow_after(&pace, full, GV_PACE_WINDOW_MS));
            }
        }
    }
}

static void one_faster_peer_makes_no_worker_slow(void)
{
    struct gv_pace paces[3] = {{.count = 0}};
    const struct gv_pace *peers[] = {&paces[1], &paces[2]};
    for (int i = 0; i < 3; i++) {
        fill(&paces[i], step_of(i == 1 ? 5000 : 30000), GV_PACE_SAMPLES);
    }
    gv_pace_judge(&paces[0], peers, 2, false, START_MS);
    fill(&paces[0], step_of(30000), GV_PACE_SAMPLES);
    gv_pace_judge(&paces[0], peers, 2, false, START_MS + GV_PACE_WINDOW_MS);
    CU_ASSERT_FALSE(paces[0].slow_ratio > 0);
}

GV_SUITE("routing/outliers",
         GV_CASE(a_worker_is_frozen_at_the_limit_or_when_its_prefill_is_overdue),
         GV_CASE(a_worker_with_progress_or_without_requests_or_counters_is_not_frozen),
         GV_CASE(slowness_begins_and_ends_at_its_limits), GV_CASE(a_long_good_record_hides_nothing),
         GV_CASE(four_rare_samples_are_enough_and_three_are_not),
         GV_CASE(old_samples_alone_make_no_worker_slow),
         GV_CASE(equal_engines_are_not_slow_at_any_batch_size_or_context),
         GV_CASE(a_queue_neither_makes_an_engine_slow_nor_hides_that_if_it_is_short),
         GV_CASE(one_faster_peer_makes_no_worker_slow))
