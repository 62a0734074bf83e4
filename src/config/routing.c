/* routing.c - see routing.h. */
#include "grapevine/config/routing.h"

#include "grapevine/base/assert.h"
#include "grapevine/config/reload.h"

#define SWAP_SHARE_USUAL 0.3 /* without --swap-share */
/* Limit of routing: Routing keys that the policy `manual` remembers for a pool, in 12 MiB. Beyond:
 * The least recently used one is forgotten. */
#define MANUAL_KEYS_MAX  262144
#define BYTES_PER_TOKEN  4 /* of English, for --prefix-token-count */
#define TOUCH_INTERVAL_S 5 /* entries in use get a new stamp this often */
/* Limit of routing: Pairs of pool and model whose cached prefixes a node remembers. Beyond: Those
 * that are not in use make room. Otherwise further ones are routed without regard to caches. */
#define TRIES_MAX     1024
#define MIN_AGE_S     10   /* eviction for capacity spares younger entries */
#define GHOST_PERCENT 100  /* as many entries as an engine holds are remembered beyond that */
#define SWEEP_BLOCKS  768u /* take about as long as one request, which may wait for them */
#define MAX_AHEAD_S   60   /* a stamp further in the future is refused */

struct gv_policy_options gv_config_policy_options(const struct gv_config *config)
{
    struct gv_policy_options options = {
        .cache_threshold = config->cache_threshold,
        .balance_abs_threshold = config->balance_abs_threshold,
        .balance_rel_threshold = config->balance_rel_threshold,
        .usage_spread = config->balance_token_usage_threshold,
        .usage_most = config->overload_token_usage_threshold,
        .waiting_most = config->overload_waiting_requests,
        .report_stale_ms = config->load_monitor_interval_ms * GV_LOAD_STALE_INTERVALS,
        .load_bound = config->prefix_hash_load_factor,
        .swap_share = config->swap_share > 0 ? config->swap_share : SWAP_SHARE_USUAL,
        .is_share_fixed = config->swap_share > 0,
        .block_bytes = config->block_bytes,
        .manual_idle_ms = config->manual_idle_ms,
        .manual_key_max = MANUAL_KEYS_MAX};
    uint64_t hash_bytes = (uint64_t)config->prefix_token_count * BYTES_PER_TOKEN;
    options.hash_blocks = (uint32_t)((hash_bytes + config->block_bytes - 1) / config->block_bytes);
    bool known = gv_assignment_parse(config->assignment_mode, &options.assignment);
    GV_ASSERT(known); /* config checked it */
    return options;
}

struct gv_tries_limits gv_config_tries_limits(const struct gv_config *config)
{
    const struct gv_option *sessions = gv_option_find(gv_slice_text("session-memory-bytes"));
    bool is_set = strcmp(gv_option_source(sessions, config), "default") != 0;
    return (struct gv_tries_limits){.max_bytes = config->trie_memory_bytes,
                                    .touch_interval_s = TOUCH_INTERVAL_S,
                                    .max_keys = TRIES_MAX,
                                    .worker_blocks = config->max_tree_bytes / config->block_bytes,
                                    .ghost_percent = GHOST_PERCENT,
                                    .min_age_s = MIN_AGE_S,
                                    .max_ahead_s = MAX_AHEAD_S,
                                    .sweep_blocks = SWEEP_BLOCKS,
                                    .sightings_bytes = config->prefill_history_bytes,
                                    .sessions_bytes = config->session_memory_bytes,
                                    .sessions_max_bytes = is_set ? 0 : (size_t)sessions->most,
                                    .block_bytes = config->block_bytes};
}

struct gv_breaker_limits gv_config_breaker_limits(const struct gv_config *config)
{
    uint32_t trip = config->disable_circuit_breaker ? UINT32_MAX : config->cb_failure_threshold;
    uint32_t close = config->cb_success_threshold;
    return (struct gv_breaker_limits){
        .trip_count = trip < 1 ? 1 : trip,
        .close_count = close < 1 ? 1 : close,
        .window_ms = config->cb_window_ms < 1 ? 1 : config->cb_window_ms,
        .cooldown_ms = config->cb_timeout_ms < 1 ? 1 : config->cb_timeout_ms,
    };
}

struct gv_demand_options gv_config_demand_options(const struct gv_config *config)
{
    return (struct gv_demand_options){.utilization = config->scaling_utilization,
                                      .window_ms = config->scaling_window_ms,
                                      .engine_requests = config->scaling_engine_requests,
                                      .block_bytes = config->block_bytes,
                                      .report_stale_ms = config->load_monitor_interval_ms *
                                                         GV_LOAD_STALE_INTERVALS};
}
