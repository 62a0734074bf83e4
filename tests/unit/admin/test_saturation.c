/*
 * test_saturation.c - when a model counts as saturated, and for which cause.
 */
#include "grapevine/base/prng.h"
#include "grapevine/diagnosis/saturation.h"
#include "reports.h"
#include "support/suite.h"

#include <string.h>

struct run {
    struct gv_saturation state;
    uint64_t now_ms;
};

/* The cause after `length_ms` between the first and the last look at this pressure. */
static enum gv_saturation_cause hold(struct run *run, struct gv_pressure pressure,
                                     uint64_t length_ms)
{
    for (uint64_t end_ms = run->now_ms + length_ms; run->now_ms <= end_ms; run->now_ms += 1000) {
        gv_saturation_step(&run->state, &pressure, run->now_ms);
    }
    return run->state.cause;
}

static struct gv_pressure queue_of(uint64_t waiting)
{
    return (struct gv_pressure){.worker_count = 2,
                                .running = 100,
                                .engine_waiting = waiting,
                                .wait_ms = GV_SATURATION_BEGIN_WAIT_MS};
}

static void each_cause_is_named_only_while_requests_wait(void)
{
    for (uint64_t seed = 0; seed < 400; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        enum gv_saturation_cause cause = (enum gv_saturation_cause)(1 + seed % 4);
        uint32_t count = 2 + (uint32_t)gv_prng_below(&prng, 2000);
        struct gv_pressure pressure = {
            .worker_count = count,
            .running = count * (9 + gv_prng_below(&prng, 256)),
            .wait_ms = GV_SATURATION_BEGIN_WAIT_MS,
            .kv_count = count,
            .kv_sum = count * (cause == GV_SATURATION_KV_MEMORY ? 0.91 : 0.8),
            .missing_count = cause == GV_SATURATION_CACHE_MISSES ? count : (count - 1) / 2,
            .slowness = cause == GV_SATURATION_SLOW_WORKER ? 1.5 : 1};
        pressure.slowness_sum = count - 1 + pressure.slowness;
        struct run run = {.now_ms = seed};
        CU_ASSERT_EQUAL(hold(&run, pressure, 60000), GV_SATURATION_NONE);
        uint64_t waiting = pressure.running * (1 + gv_prng_below(&prng, 10));
        pressure.queued = gv_prng_below(&prng, waiting / 2);
        pressure.engine_waiting = waiting - pressure.queued;
        pressure.slowest_waiting =
            pressure.engine_waiting / (cause == GV_SATURATION_SLOW_WORKER ? 1 : count);
        CU_ASSERT_EQUAL(hold(&run, pressure, GV_SATURATION_BEGIN_MS), cause);
    }
}

static void a_queue_for_cached_prefixes_blames_no_worker(void)
{
    for (int i = 0; i < 2; i++) {
        struct run run = {.now_ms = 0};
        struct gv_pressure pressure = queue_of(900);
        pressure.slowest_waiting = 900;
        pressure.follows_caches = i == 1;
        CU_ASSERT_EQUAL(hold(&run, pressure, GV_SATURATION_BEGIN_MS),
                        i == 1 ? GV_SATURATION_QUEUE : GV_SATURATION_SLOW_WORKER);
    }
}

static void bursts_and_lulls_change_nothing(void)
{
    struct run run = {.now_ms = 0};
    CU_ASSERT_EQUAL(hold(&run, queue_of(24), 60000), GV_SATURATION_NONE);
    CU_ASSERT_EQUAL(hold(&run, queue_of(900), GV_SATURATION_BEGIN_MS - 1), GV_SATURATION_NONE);
    CU_ASSERT_EQUAL(hold(&run, queue_of(0), 0), GV_SATURATION_NONE);
    CU_ASSERT_EQUAL(hold(&run, queue_of(25), GV_SATURATION_BEGIN_MS - 1), GV_SATURATION_NONE);
    CU_ASSERT_EQUAL(hold(&run, queue_of(25), 0), GV_SATURATION_QUEUE);
    CU_ASSERT_EQUAL(hold(&run, queue_of(0), GV_SATURATION_END_MS - 1), GV_SATURATION_QUEUE);
    CU_ASSERT_EQUAL(hold(&run, queue_of(10), 60000), GV_SATURATION_QUEUE);
    CU_ASSERT_EQUAL(hold(&run, queue_of(9), GV_SATURATION_END_MS), GV_SATURATION_NONE);
    CU_ASSERT_PTR_NULL(gv_saturation_describe(memory(), &run.state, "k",
                                              (struct gv_engine_counts){0}, run.now_ms));
}

static void a_queue_that_is_served_quickly_is_no_saturation(void)
{
    struct run run = {.now_ms = 0};
    struct gv_pressure pressure = queue_of(5000);
    pressure.wait_ms = GV_SATURATION_BEGIN_WAIT_MS - 1;
    CU_ASSERT_EQUAL(hold(&run, pressure, 60000), GV_SATURATION_NONE);
    CU_ASSERT_EQUAL(hold(&run, queue_of(5000), GV_SATURATION_BEGIN_MS), GV_SATURATION_QUEUE);
    pressure.wait_ms = GV_SATURATION_END_WAIT_MS;
    CU_ASSERT_EQUAL(hold(&run, pressure, 60000), GV_SATURATION_QUEUE);
    pressure.wait_ms -= 1;
    CU_ASSERT_EQUAL(hold(&run, pressure, GV_SATURATION_END_MS), GV_SATURATION_NONE);
}

static void a_cause_whose_signs_come_and_go_is_named_steadily(void)
{
    struct run run = {.now_ms = 0};
    struct gv_pressure full = queue_of(100);
    full.is_held_for_memory = true;
    CU_ASSERT_EQUAL(hold(&run, queue_of(100), 60000), GV_SATURATION_QUEUE);
    CU_ASSERT_EQUAL(hold(&run, full, 0), GV_SATURATION_QUEUE);
    for (int round = 0; round < 50; round++) {
        if (hold(&run, queue_of(100), 1000) != GV_SATURATION_KV_MEMORY) {
            GV_ASSERT_THAT(round, <, 5);
        }
        if (hold(&run, full, 0) != GV_SATURATION_KV_MEMORY) {
            GV_ASSERT_THAT(round, <, 5);
        }
    }
    struct gv_pressure missing = queue_of(100);
    missing.missing_count = 2;
    CU_ASSERT_EQUAL(hold(&run, missing, 2000), GV_SATURATION_CACHE_MISSES);
    for (int round = 0; round < 50; round++) {
        CU_ASSERT_NOT_EQUAL(hold(&run, full, 0), GV_SATURATION_QUEUE);
        CU_ASSERT_NOT_EQUAL(hold(&run, queue_of(100), 2000), GV_SATURATION_QUEUE);
    }
    CU_ASSERT_EQUAL(hold(&run, queue_of(100), 10000), GV_SATURATION_QUEUE);
}

static void memory_is_full_when_one_more_request_would_not_fit(void)
{
    for (uint64_t each = 2; each <= 3; each++) {
        struct run run = {.now_ms = 0};
        struct gv_pressure pressure = queue_of(100);
        pressure.running = 2 * each;
        pressure.kv_count = 2;
        pressure.kv_sum = 2 * 0.65;
        CU_ASSERT_EQUAL(hold(&run, pressure, 9000),
                        each == 2 ? GV_SATURATION_KV_MEMORY : GV_SATURATION_QUEUE);
    }
}

static void a_worker_at_which_alone_requests_pile_up_counts_as_slow(void)
{
    for (uint64_t waiting = 29; waiting <= 30; waiting++) {
        struct run run = {.now_ms = 0};
        struct gv_pressure pressure = queue_of(waiting);
        pressure.running = 20;
        pressure.slowest_running = 10;
        pressure.slowest_waiting = waiting;
        CU_ASSERT_EQUAL(hold(&run, pressure, 9000),
                        waiting == 30 ? GV_SATURATION_SLOW_WORKER : GV_SATURATION_QUEUE);
    }
}

static void the_remedy_is_what_the_gauge_lacks(void)
{
    static const char *const remedies[] = {"Add engines if it lasts.", "Add engines if it lasts.",
                                           "Add 1 engine to the 2.", "Add 2 engines to the 2."};
    struct run run = {.now_ms = 7000};
    (void)hold(&run, queue_of(112), 9000);
    for (uint32_t i = 0; i < 4; i++) {
        const struct gv_report_saturation *shown = gv_saturation_describe(
            memory(), &run.state, "k", (struct gv_engine_counts){.needed = i + 1, .ready = 2},
            run.now_ms);
        CU_ASSERT_STRING_EQUAL(shown->remedy, remedies[i]);
        CU_ASSERT_EQUAL(shown->since_ms, 10000);
    }
}

static void a_cache_in_host_memory_comes_with_its_size_and_flags(void)
{
    const struct gv_saturation state = {.cause = GV_SATURATION_KV_MEMORY};
    const struct gv_engine_counts engines = {.needed = 5, .ready = 2, .host_cache_tokens = 249500};
    CU_ASSERT_STRING_EQUAL(gv_saturation_describe(memory(), &state, "k", engines, 0)->remedy,
                           "Give each engine a cache in host memory of 250k tokens, about 3 times "
                           "its KV memory (SGLang: --enable-hierarchical-cache --hicache-ratio 3; "
                           "vLLM: --kv-offloading-size, in GiB), or add 3 engines to the 2.");
}

static bool is_named_full(const struct run *run)
{
    return strcmp(gv_saturation_describe(memory(), &run->state, "regular::m",
                                         (struct gv_engine_counts){}, run->now_ms)
                      ->summary,
                  "no room in the KV cache") == 0;
}

/* Two large requests fill the memory, and one does not. Sessions are held for memory all the time.
 */
static void the_words_for_a_lack_of_memory_stay_while_requests_come_and_go(void)
{
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        struct run run = {};
        const char *last = nullptr;
        unsigned change_count = 0;
        uint64_t stay = 0;
        struct gv_pressure pressure = queue_of(100);
        pressure.worker_count = pressure.kv_count = 1;
        pressure.is_held_for_memory = true;
        for (int step = 0; step < 300; step++) {
            if (stay-- == 0) {
                stay = gv_prng_below(&prng, 4);
                pressure.running = pressure.running == 1 ? 2 : 1;
                pressure.kv_sum = 0.35 * (double)pressure.running;
            }
            (void)hold(&run, pressure, 0);
            const struct gv_report_saturation *shown = gv_saturation_describe(
                memory(), &run.state, "regular::m", (struct gv_engine_counts){}, run.now_ms);
            if (shown != nullptr) {
                change_count += last != nullptr && strcmp(last, shown->summary) != 0;
                last = shown->summary;
                GV_ASSERT_LACKS(last, "full");
            }
        }
        CU_ASSERT_PTR_NOT_NULL(last);
        CU_ASSERT_EQUAL(change_count, 0);
        pressure.running = is_named_full(&run) ? 1 : 2;
        pressure.kv_sum = 0.35 * (double)pressure.running;
        (void)hold(&run, pressure, 30000);
        CU_ASSERT_EQUAL(is_named_full(&run), pressure.running == 2);
    }
}

GV_SUITE("admin/saturation",
         GV_CASE(the_words_for_a_lack_of_memory_stay_while_requests_come_and_go),
         GV_CASE(each_cause_is_named_only_while_requests_wait),
         GV_CASE(a_queue_for_cached_prefixes_blames_no_worker),
         GV_CASE(bursts_and_lulls_change_nothing),
         GV_CASE(a_queue_that_is_served_quickly_is_no_saturation),
         GV_CASE(a_cause_whose_signs_come_and_go_is_named_steadily),
         GV_CASE(memory_is_full_when_one_more_request_would_not_fit),
         GV_CASE(a_worker_at_which_alone_requests_pile_up_counts_as_slow),
         GV_CASE(a_cache_in_host_memory_comes_with_its_size_and_flags),
         GV_CASE(the_remedy_is_what_the_gauge_lacks))
