/*
 * agent_loads.c - the loads of agents that have a name, with the engines that they are meant for.
 */
#include "lab.h"
#include <math.h>

/* Small engines that about two dozen users fill: mockworker --capacity-tokens 100000 --prefill-tps
 * 8000 --decode-ms 5 --per-running-ms 0.5. */
static void set_coding(struct lab_options *options)
{
    options->agents = (struct lab_agents){.name = "coding",
                                          .source.shape = {.shared_tokens = 975,
                                                           .shared_count = 1,
                                                           .first_tokens = {8000, 12000, 0},
                                                           .growth_tokens = {300, 300, 0},
                                                           .answer_tokens = {40, 40, 0},
                                                           .pause_s = {0.5, 1.5, 0},
                                                           .turns = {12, 28, 0},
                                                           .context_tokens = 250000,
                                                           .pause_max_s = 600},
                                          .ramp_s = 30,
                                          .warm_up_s = 80,
                                          .chat_tokens = 200,
                                          .chat_answer_tokens = 40};
    options->engine = (struct sched_limits){.step_us = 5000,
                                            .per_running_us = 500,
                                            .prefill_us_per_token = 1e6 / 8000,
                                            .max_running = 256,
                                            .max_batched_tokens = 2048,
                                            .memory_tokens = 100000,
                                            .cache_tokens = 100000};
    options->engines = 4;
    options->routers = 3;
    options->end_s = 240;
}

bool lab_agents_named(const char *name, struct lab_options *options)
{
    if (strcmp(name, "coding") != 0) {
        return false;
    }
    set_coding(options);
    return true;
}

/* Prompts of 150,000 tokens need engines of several GPUs. */
void lab_agents_of_trace(const struct session_library *library, struct lab_options *options)
{
    options->agents = (struct lab_agents){
        .name = "trace",
        .source = {.shape = {.shared_count = 1, .context_tokens = 250000, .pause_max_s = 60},
                   .library = library},
        .ramp_s = 300,
        .warm_up_s = 600,
        .chat_tokens = 2000,
        .chat_answer_tokens = 200};
    options->engine = (struct sched_limits){.step_us = 10000,
                                            .context_us_per_token = 0.012,
                                            .prefill_us_per_token = 1e6 / 12000,
                                            .max_running = 256,
                                            .max_batched_tokens = 4096,
                                            .memory_tokens = 1500000,
                                            .cache_tokens = 1500000};
    options->engines = 4;
    options->routers = 3;
    options->end_s = 3600;
}

static void set_gpus(const struct gpus *gpus, struct lab_options *options)
{
    options->engine = sched_limits_of(gpus);
    GV_ASSERT(profile_add(&options->profile, gpus->profile));
    options->profile.block_tokens = gpus->block_tokens;
    options->profile.rank_count = gpus->rank_count > 1 ? gpus->rank_count : 0;
    lab_profile_set_defaults(options);
}

/* Such an engine needs minutes to compute its cache once, so the sessions of a trace get a longer
 * run. */
bool lab_engine_named(const char *name, struct lab_options *options)
{
    const struct gpus *gpus = gpus_find(name);
    if (gpus == NULL) {
        return false;
    }
    set_gpus(gpus, options);
    options->host_tokens = 0;
    if (options->agents.source.library != NULL) {
        options->agents.warm_up_s = 1200;
        options->end_s = 5400;
    }
    return true;
}

/* Every engine or rank is taken to hold every system prompt, as far as they fit into half its
 * memory. */
double lab_agents_that_fit(const struct lab_options *options)
{
    const struct session_source *source = &options->agents.source;
    double memory = fmax((double)options->engine.memory_tokens, (double)lab_host_tokens(options));
    double shared = (double)source->shape.shared_tokens * source->shape.shared_count *
                    lab_model_count(&options->agents) * fmax(options->profile.rank_count, 1);
    uint32_t prefill = options->pairs.prefill_engines;
    return (prefill > 0 ? prefill : options->engines) * (memory - fmin(shared, memory / 2)) /
           (sessions_measure(source).own_tokens + lab_checkpoint_tokens(&options->profile));
}
