/*
 * test_saturation.c - when a model counts as saturated, and for which cause.
 */
#include "admin/dashboard/saturation.h"
#include "admin/json_input.h"
#include "grapevine/base/prng.h"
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
    return (struct gv_pressure){.worker_count = 2, .running = 100, .engine_waiting = waiting};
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
            .running = count * (1 + gv_prng_below(&prng, 256)),
            .kv_count = count,
            .kv_sum = count * (cause == GV_SATURATION_KV_MEMORY ? 0.91 : 0.89),
            .missing_count = cause == GV_SATURATION_CACHE_MISSES ? count : (count - 1) / 2,
            .slowness = cause == GV_SATURATION_SLOW_WORKER ? 2 : 1.9};
        struct run run = {.now_ms = seed};
        CU_ASSERT_EQUAL(hold(&run, pressure, 60000), GV_SATURATION_NONE);
        uint64_t waiting = pressure.running * (1 + gv_prng_below(&prng, 10));
        pressure.queued = gv_prng_below(&prng, waiting / 2);
        pressure.engine_waiting = pressure.slowest_waiting = waiting - pressure.queued;
        CU_ASSERT_EQUAL(hold(&run, pressure, GV_SATURATION_BEGIN_MS), cause);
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
    CU_ASSERT_PTR_NULL(gv_saturation_json(&run.state, run.now_ms));
}

static void the_remedy_has_room_for_all_that_wait(void)
{
    struct run run = {.now_ms = 7000};
    (void)hold(&run, (struct gv_pressure){.worker_count = 2, .running = 8, .engine_waiting = 112},
               9000);
    json_t *json = gv_saturation_json(&run.state, run.now_ms);
    CU_ASSERT_STRING_EQUAL(gv_json_input_member_text(json, "remedy"), "Add 28 engines to the 2.");
    CU_ASSERT_EQUAL(json_integer_value(json_object_get(json, "since_ms")), 10000);
    json_decref(json);
}

GV_SUITE("admin/saturation", GV_CASE(each_cause_is_named_only_while_requests_wait),
         GV_CASE(bursts_and_lulls_change_nothing), GV_CASE(the_remedy_has_room_for_all_that_wait))
