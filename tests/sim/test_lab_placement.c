/*
 * test_lab_placement.c - agents that share a system prompt, at the product's routers in virtual
 * time. Whatever its size, all engines are used, and a turn takes about as long as when each
 * session stays at the engine that was least loaded at its start.
 */
#include "sim/lab_fixture.h"

#define SEEDS 12u

static uint32_t draw(struct gv_prng *prng, uint32_t low, uint32_t high)
{
    return low + (uint32_t)gv_prng_below(prng, high - low + 1);
}

/* Sessions of 8 short turns, and the default engines of mockworker with memory to spare. */
static void draw_load(uint32_t seed)
{
    static const uint32_t shared_kb[] = {40, 80, 0, 2, 8, 16};
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    lab_options_init(&options);
    CU_ASSERT_TRUE_FATAL(lab_agents_named("coding", &options));
    struct session_shape *shape = &options.agents.source.shape;
    shape->shared_tokens = shared_kb[seed % 6] * 256;
    shape->first_tokens = (struct spread){50, 300, 0};
    shape->growth_tokens = (struct spread){20, 100, 0};
    shape->answer_tokens = (struct spread){250, 350, 0};
    shape->turns = (struct spread){8, 8, 0};
    options.engine.step_us = 6500;
    options.engine.per_running_us = 750;
    options.engine.prefill_us_per_token = 200;
    options.engine.memory_tokens = options.engine.cache_tokens = 2000000;
    options.trace.seed = seed;
    options.engines = draw(&prng, 2, 12);
    options.routers = draw(&prng, 1, 4);
    options.agents.users = options.engines * draw(&prng, 4, 10);
    options.agents.ramp_s = 15;
    options.agents.warm_up_s = 0;
    options.end_s = 60;
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
}

static struct lab_result run(const char *name)
{
    struct lab_result result = run_contender(name);
    CU_ASSERT_EQUAL(result.failed, 0);
    return result;
}

static void a_shared_prompt_of_any_size_leaves_every_engine_its_share(void)
{
    for (uint32_t seed = 0; seed < SEEDS; seed++) {
        draw_load(seed);
        struct lab_result own = run("prefix_cost");
        struct lab_result sticky = run("manual:min_load@1");
        double regret = lab_turn_s(&own) / lab_turn_s(&sticky);
        printf("\n    seed %u: %u tokens shared, %u engines, %u routers: shares %.2f to %.2f, "
               "regret %.2f ",
               seed, options.agents.source.shape.shared_tokens, options.engines, options.routers,
               own.least_requests, own.most_requests, regret);
        GV_ASSERT_THAT(own.least_requests, >=, 0.5);
        GV_ASSERT_THAT(own.most_requests, <=, 1.5);
        GV_ASSERT_THAT(regret, <=, 1.1);
    }
}

GV_SUITE("sim/lab placement", GV_CASE(a_shared_prompt_of_any_size_leaves_every_engine_its_share))
