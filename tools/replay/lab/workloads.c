/* workloads.c - see workloads.h. */
#include "workloads.h"

#define CONTEXT_TOKENS 250000
#define PAUSE_MAX_S    300

/* Qwen3-32B on two H100. */
static const struct sched_limits qwen = {.step_us = 11000,
                                         .per_running_us = 250,
                                         .prefill_us_per_token = 1e6 / 15000,
                                         .max_running = 256,
                                         .max_batched_tokens = 8192,
                                         .memory_tokens = 307328,
                                         .cache_tokens = 307328};

/* Llama-8B on one A100. */
static const struct sched_limits llama = {.step_us = 12000,
                                          .per_running_us = 100,
                                          .context_us_per_token = 0.07,
                                          .prefill_us_per_token = 1e6 / 12000,
                                          .max_running = 256,
                                          .max_batched_tokens = 8192,
                                          .memory_tokens = 420000,
                                          .cache_tokens = 420000};

static const struct workload workloads[] = {
    {.name = "shared-prefix",
     .engine = &qwen,
     .engines = 8,
     .routers = 1,
     .has_raw_prompts = true,
     .seconds = 360,
     .agents = {.source.shape = {.shared_count = 150,
                                 .shared_tokens = 6000,
                                 .first_tokens = {1200, 1200, 0},
                                 .answer_tokens = {1000, 1000, 0},
                                 .turns = {1, 1, 0}},
                .questions = 5,
                .users = 1,
                .visitors_per_s = 15,
                .warm_up_s = 120}},
    {.name = "toolagent",
     .source = WORKLOAD_TRACE,
     .engine = &qwen,
     .engines = 8,
     .routers = 1,
     .speed = 0.8,
     .requests = 6000},
    {.name = "agentx",
     .source = WORKLOAD_SESSIONS,
     .engines = 4,
     .routers = 1,
     .seconds = 3600,
     .agents = {.source.shape = {.shared_count = 1},
                .users = 128,
                .begins_under_way = true,
                .ramp_s = 300,
                .warm_up_s = 900}},
    {.name = "generated-shared-prefix",
     .engine = &llama,
     .engines = 8,
     .routers = 1,
     .has_raw_prompts = true,
     .seconds = 180,
     .agents = {.source.shape = {.shared_count = 64,
                                 .shared_tokens = 2048,
                                 .first_tokens = {128, 128, 0},
                                 .answer_tokens = {256, 256, 0},
                                 .turns = {1, 1, 0}},
                .users = 1,
                .visitors_per_s = 80,
                .warm_up_s = 90}},
    {.name = "prefix-repetition",
     .engine = &qwen,
     .engines = 3,
     .routers = 2,
     .has_raw_prompts = true,
     .seconds = 180,
     .agents = {.source.shape = {.shared_count = 600,
                                 .shared_tokens = 1000,
                                 .first_tokens = {256, 256, 0},
                                 .answer_tokens = {128, 128, 0},
                                 .turns = {1, 1, 0}},
                .users = 1,
                .visitors_per_s = 32,
                .warm_up_s = 60}},
    {.name = "multi-round-qa",
     .engine = &llama,
     .host_tokens = 2000000,
     .engines = 4,
     .routers = 1,
     .seconds = 1200,
     .agents = {.source.shape = {.shared_count = 1,
                                 .shared_tokens = 1000,
                                 .first_tokens = {20000, 20000, 0},
                                 .growth_tokens = {30, 30, 0},
                                 .answer_tokens = {100, 100, 0},
                                 .pause_s = {78, 78, 0},
                                 .turns = {10, 10, 0}},
                .pacing = LAB_PACING_INTERVAL,
                .users = 320,
                .begins_under_way = true,
                .ramp_s = 312,
                .warm_up_s = 480}},
    {.name = "rl-rollouts",
     .engine = &qwen,
     .engines = 12,
     .routers = 1,
     .has_raw_prompts = true,
     .seconds = 840,
     .agents = {.source.shape = {.shared_count = 76,
                                 .shared_tokens = 4096,
                                 .first_tokens = {1, 1, 0},
                                 .growth_tokens = {600, 600, 1},
                                 .answer_tokens = {300, 300, 0.8},
                                 .pause_s = {2, 2, 1},
                                 .turns = {32, 32, 0.5}},
                .users = 610,
                .ramp_s = 5,
                .warm_up_s = 180}},
};

const struct workload *workload_find(const char *name)
{
    for (size_t i = 0; i < sizeof workloads / sizeof workloads[0]; i++) {
        if (strcmp(workloads[i].name, name) == 0) {
            return &workloads[i];
        }
    }
    return NULL;
}

void workload_apply(const struct workload *workload, struct lab_options *options)
{
    struct lab_agents *agents = &options->agents;
    const struct session_library *library = agents->source.library;
    if (workload->engine != NULL) {
        options->engine = *workload->engine;
    } else {
        GV_ASSERT(lab_engine_named("moe", options));
    }
    options->host_tokens = workload->host_tokens;
    options->engines = workload->engines;
    options->routers = workload->routers;
    options->has_raw_prompts = workload->has_raw_prompts;
    options->end_s = workload->seconds;
    options->sweep_ms = LAB_SWEEP_QUICK_MS;
    if (workload->source == WORKLOAD_TRACE) {
        options->trace.speed = workload->speed;
        options->trace.request_max = workload->requests;
        return;
    }
    const char *name = library != NULL ? agents->name : workload->name;
    *agents = workload->agents;
    agents->name = name;
    agents->source.library = library;
    agents->source.shape.context_tokens = CONTEXT_TOKENS;
    agents->source.shape.pause_max_s = PAUSE_MAX_S;
    agents->chat_tokens = 200;
    agents->chat_answer_tokens = 100;
}
