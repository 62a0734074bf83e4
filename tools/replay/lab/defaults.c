/* defaults.c - the options of a run before any flag. Routers have the product's. See lab.h. */
#include "grapevine/config/reload.h"
#include "lab.h"
#include "mesh/sync/intervals.h"

#define NOTES_BYTES_MAX 4096

/* The configuration of a node that is started without options. */
static void load_defaults(struct gv_config *config)
{
    static char name[] = "grapevine";
    struct gv_buf notes; /* it warns that there are no workers */
    gv_buf_init(&notes, GV_MEM_GENERAL, NOTES_BYTES_MAX);
    enum gv_config_outcome outcome =
        gv_config_load_into(1, (char *[]){name, NULL}, (char *[]){NULL}, config, &notes, &notes);
    GV_ASSERT(outcome == GV_CONFIG_RUN && config->block_bytes == LAB_BLOCK_BYTES);
    gv_buf_deinit(&notes);
}

void lab_options_init(struct lab_options *options)
{
    struct gv_config config;
    load_defaults(&config);
    *options = (struct lab_options){
        .trace = {.request_max = SIZE_MAX,
                  .speed = 1,
                  .seed = 1,
                  .bytes_per_token = 4,
                  .output_max = 4096,
                  .model = "lab",
                  .session_spread_s = 600},
        .routers = 8,
        .engines = 16,
        .rank_routing = gv_config_routes_to_ranks(&config),
        .engine = {.step_us = 12000,
                   .per_running_us = 100,
                   .prefill_us_per_token = 1e6 / 8000,
                   .max_running = 256,
                   .max_batched_tokens = 2048,
                   .memory_tokens = 524288,
                   .cache_tokens = 524288},
        .told = 1,
        .pairs = {.transfer_per_s = 100000, .skip_tokens = config.pd_skip_prefill_tokens},
        .fleet = {.start_s = 120},
        .overflow = {.stay_ms = config.fallback_stay_ms},
        .demand = gv_config_demand_options(&config),
        .sweep_ms = GV_MESH_SWEEP_MS,
        .poll_ms = config.load_monitor_interval_ms,
        .policy = gv_config_policy_options(&config),
        .tries = gv_config_tries_limits(&config),
        .breakers = gv_config_breaker_limits(&config),
    };
    gv_config_deinit(&config);
}
