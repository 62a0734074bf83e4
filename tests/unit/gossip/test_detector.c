/*
 * What the failure detector says when its own node is late.
 */
#include "fixture.h"

#define NOT_LOGGED GV_LOG_LEVEL_COUNT

/* The level of `detector.muted` when the next tick comes after `ms`. */
static int level_after(uint64_t ms)
{
    struct gv_effect effect;
    int level = NOT_LOGGED;
    advance(ms);
    while (gv_gossip_next_effect(here, &effect)) {
        if (effect.kind == GV_EFFECT_LOG && strcmp(effect.reason, "detector.muted") == 0) {
            level = effect.level;
        }
    }
    return level;
}

static void a_slow_start_is_no_lag_and_only_a_stall_of_a_second_is_a_warning(void)
{
    const uint64_t round_ms = gv_gossip_detector_default.probe_interval_ms;
    begin();
    CU_ASSERT_EQUAL(level_after(5000), NOT_LOGGED);
    CU_ASSERT_EQUAL(level_after(round_ms + 100), NOT_LOGGED);
    CU_ASSERT_EQUAL(level_after(round_ms + 101), GV_LOG_INFO);
    CU_ASSERT_EQUAL(level_after(round_ms + 1000), GV_LOG_INFO);
    CU_ASSERT_EQUAL(level_after(round_ms + 1001), GV_LOG_WARN);
    now.wall_ms += 5000;
    CU_ASSERT_EQUAL(level_after(1), GV_LOG_WARN);
    end();
}

GV_SUITE("gossip/detector",
         GV_CASE(a_slow_start_is_no_lag_and_only_a_stall_of_a_second_is_a_warning))
