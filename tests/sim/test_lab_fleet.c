/*
 * test_lab_fleet.c - a fleet that follows the product's gauge through a load that rises and falls,
 * in virtual time.
 */
#include "replay/lab/lab.h"
#include "support/suite.h"
#include <stdio.h>

static void a_fleet_that_follows_the_gauge_keeps_first_tokens_short_without_swinging(void)
{
    static struct lab_options options;
    static struct lab_result results[LAB_FLEETS];
    lab_options_init(&options);
    CU_ASSERT_TRUE_FATAL(lab_agents_named("coding", &options) &&
                         lab_contender_parse("prefix_cost@1", &options.contenders[0]));
    struct session_shape *shape = &options.agents.source.shape;
    shape->first_tokens = (struct spread){500, 1500, 0};
    shape->answer_tokens = (struct spread){300, 500, 0};
    shape->turns = (struct spread){2, 4, 0};
    options.engine.step_us = 30000;
    options.engine.max_running = options.demand.engine_requests = 8;
    options.agents.visitors_per_s = 1;
    options.agents.warm_up_s = 0;
    options.agents.wave_s = options.end_s = 2400;
    options.engines = 2;
    options.fleet = (struct lab_fleet){.most = 12, .start_s = 60};
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
    CU_ASSERT_TRUE_FATAL(lab_run_fleets(&options, results));
    lab_print_fleets(&options, results);
    const struct lab_result *gauge = &results[0], *queue = &results[1], *peak = &results[2];
    uint64_t p95_us = gv_hist_quantile(&gauge->first_us, 0.95);
    CU_ASSERT_EQUAL(gauge->failed, 0);
    GV_ASSERT_THAT(p95_us, <, 1000000);
    GV_ASSERT_THAT(p95_us, <, gv_hist_quantile(&queue->first_us, 0.95));
    GV_ASSERT_THAT(gauge->fleet.engine_s, <, 0.8 * peak->fleet.engine_s);
    GV_ASSERT_THAT(gauge->fleet.reversals, <=, 3);
    GV_ASSERT_THAT(gauge->fleet.engines[LAB_BUCKETS - 1] * 2, <=, gauge->fleet.most);
}

GV_SUITE("sim/lab fleet",
         GV_CASE(a_fleet_that_follows_the_gauge_keeps_first_tokens_short_without_swinging))
