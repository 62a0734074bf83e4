/*
 * routing.c - the routing state that all data loops share: registry, tries, loads, policies, and
 * the limits of clients and tenants, made from the configuration.
 */
#include "grapevine/config/routing.h"
#include "grapevine/base/log.h"
#include "grapevine/config/reload.h"
#include "grapevine/proxy/abort_log.h"
#include "grapevine/proxy/recent.h"
#include "grapevine/proxy/telemetry/turn_log.h"
#include "grapevine/proxy/waiters.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/tenants/daily_tokens.h"
#include "main/node_internal.h"

#include <string.h>

/* Limit of routing: Without `--trie-memory-bytes`, the tries may take the memory of the machine or
 * container divided by this number. Beyond: The oldest prefixes are forgotten. */
#define TRIE_MEMORY_PARTS 3u
/* Limit of routing: Without `--prefill-history-bytes`, the hashes of past prompts may take the
 * memory of the machine or container divided by this number. Beyond: Older ones are forgotten. */
#define HISTORY_MEMORY_PARTS 64u

static enum gv_err make_policy(const struct gv_node *node, const char *name,
                               struct gv_policy_options options, enum gv_pool pool,
                               struct gv_policy **policy)
{
    enum gv_err err = gv_policy_new(name, options, node->tries, node->load, policy);
    if (err != GV_OK) {
        /* Event: The routing policy of a pool cannot be set up. */
        gv_log(GV_LOG_ERROR, "policy.unusable", GV_STR("policy", name),
               GV_STR("pool", gv_pool_name(pool)), GV_ERR(err));
    }
    return err;
}

/* With --routing-key-override, requests with a routing key get the policy `manual`, unless the
 * pool's own policy uses routing keys already. */
enum gv_err gv_node_make_policies(const struct gv_node *node, const struct gv_config *config,
                                  struct gv_policy *policies[GV_POOL_COUNT],
                                  struct gv_policy *keyed[GV_POOL_COUNT])
{
    struct gv_policy_options options = gv_config_policy_options(config);
    const char *names[GV_POOL_COUNT] = {
        [GV_POOL_REGULAR] = config->policy,
        [GV_POOL_PREFILL] =
            gv_node_is_given(config->prefill_policy) ? config->prefill_policy : config->policy,
        [GV_POOL_DECODE] =
            gv_node_is_given(config->decode_policy) ? config->decode_policy : config->policy,
    };
    enum gv_err err = GV_OK;
    for (unsigned pool = 0; err == GV_OK && pool < GV_POOL_COUNT; pool++) {
        const char *name = names[pool];
        err = make_policy(node, name, options, (enum gv_pool)pool, &policies[pool]);
        bool uses_keys = strcmp(name, "manual") == 0 || strcmp(name, "consistent_hashing") == 0;
        if (err == GV_OK && config->routing_key_override && !uses_keys) {
            err = make_policy(node, "manual", options, (enum gv_pool)pool, &keyed[pool]);
        }
    }
    return err;
}

struct gv_concurrency_limits gv_node_concurrency_limits(const struct gv_config *config)
{
    return (struct gv_concurrency_limits){.running_max = config->max_concurrent_requests,
                                          .per_second = config->rate_per_second,
                                          .waiting_max = config->queue_size};
}

enum gv_err gv_node_make_concurrency_limiter(const struct gv_config *config,
                                             struct gv_concurrency_limiter **concurrency)
{
    if (config->max_concurrent_requests == 0 && config->rate_per_second <= 0) {
        return GV_OK;
    }
    return gv_concurrency_new(gv_node_concurrency_limits(config), gv_clock_us(), concurrency);
}

enum gv_err gv_node_make_rate_limiter(const struct gv_config *config,
                                      struct gv_rate_limiter **rate_limiter)
{
    char names[GV_TENANT_LIMITS_MAX][GV_TENANT_NAME_MAX];
    struct gv_rate_limit limits[GV_TENANT_LIMITS_MAX];
    uint32_t count = gv_tenants_limits(config, names, limits);
    *rate_limiter = NULL;
    return count > 0 ? gv_rate_limiter_new(limits, count, gv_clock_us(), rate_limiter) : GV_OK;
}

static enum gv_err open_tenants(struct gv_node *node)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    uint64_t origin;
    gv_random_bytes(&origin, sizeof origin);
    enum gv_err err = gv_token_limiter_new(secret, &node->token_limiter);
    err = err == GV_OK ? gv_daily_tokens_new(origin, &node->daily_tokens) : err;
    err = err == GV_OK ? gv_node_make_rate_limiter(node->config, &node->rate_limiter) : err;
    if (err == GV_OK && node->config->tenant_api_keys.count + node->config->api_keys.count > 0) {
        err = gv_tenants_new(node->config, node->rate_limiter, &node->tenants);
    }
    return err;
}

/* Cut the `bytes` of an option that nobody has set to one of `parts` of the memory. */
static uint64_t fit_default(const struct gv_config *config, const char *name, uint64_t bytes,
                            unsigned parts)
{
    const struct gv_option *option = gv_option_find(gv_slice_text(name));
    uint64_t share = gv_memory_limit() / parts;
    return strcmp(gv_option_source(option, config), "default") == 0 && share < bytes ? share
                                                                                     : bytes;
}

static struct gv_tries_limits tries_limits(const struct gv_config *config)
{
    struct gv_tries_limits limits = gv_config_tries_limits(config);
    limits.max_bytes =
        fit_default(config, "trie-memory-bytes", limits.max_bytes, TRIE_MEMORY_PARTS);
    /* One large prompt makes most of this table resident, and the allocator cannot refuse that. */
    limits.sightings_bytes =
        fit_default(config, "prefill-history-bytes", limits.sightings_bytes, HISTORY_MEMORY_PARTS);
    limits.sessions_bytes =
        fit_default(config, "session-memory-bytes", limits.sessions_bytes, HISTORY_MEMORY_PARTS);
    limits.sessions_max_bytes = fit_default(config, "session-memory-bytes",
                                            limits.sessions_max_bytes, HISTORY_MEMORY_PARTS);
    return limits;
}

static enum gv_err open_turn_log(struct gv_node *node)
{
    uint64_t bytes = (uint64_t)node->config->listed_sessions * GV_TURN_LOG_SESSION_BYTES;
    bytes = fit_default(node->config, "listed-sessions", bytes, HISTORY_MEMORY_PARTS);
    uint32_t room = (uint32_t)(bytes / GV_TURN_LOG_SESSION_BYTES);
    uint64_t seed;
    gv_random_bytes(&seed, sizeof seed);
    return room > 0 ? gv_turn_log_new(room, seed, &node->turn_log) : GV_OK;
}

enum gv_err gv_node_open_routing(struct gv_node *node)
{
    const struct gv_config *config = node->config;
    enum gv_err err = gv_registry_new(&node->registry);
    if (err == GV_OK) {
        err = gv_tries_new(tries_limits(config), &node->tries);
    }
    if (err == GV_OK) {
        err = gv_load_new(&node->load);
    }
    if (err == GV_OK) {
        err = gv_breakers_new(gv_config_breaker_limits(config), &node->breakers);
    }
    if (err == GV_OK) {
        err = gv_activity_new(&node->activity);
    }
    if (err == GV_OK) {
        err = gv_recent_new(node->config->dashboard_decisions, &node->recent);
    }
    if (err == GV_OK) {
        err = open_turn_log(node);
    }
    if (err == GV_OK) {
        err = gv_panic_new(config->panic_per_second, &node->panic);
    }
    if (err == GV_OK) {
        err = gv_queues_new(&node->queues);
    }
    if (err == GV_OK) {
        err = gv_waiters_new(&node->waiters);
    }
    if (err == GV_OK) {
        err = gv_abort_log_new(&node->abort_log);
    }
    if (err == GV_OK) {
        err = gv_node_make_policies(node, config, node->policies, node->keyed);
    }
    if (err == GV_OK) {
        err = gv_node_make_concurrency_limiter(config, &node->concurrency);
    }
    if (err == GV_OK) {
        err = gv_latest_new(&node->latest);
    }
    if (err == GV_OK) {
        err = open_tenants(node);
    }
    return err;
}

void gv_node_close_routing(struct gv_node *node)
{
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        gv_policy_free(node->policies[pool]);
        gv_policy_free(node->keyed[pool]);
    }
    gv_concurrency_free(node->concurrency);
    gv_tenants_free(node->tenants);
    gv_latest_free(node->latest);
    gv_rate_limiter_free(node->rate_limiter);
    gv_daily_tokens_free(node->daily_tokens);
    gv_token_limiter_free(node->token_limiter);
    if (node->load != NULL) {
        gv_load_free(node->load);
    }
    gv_breakers_free(node->breakers);
    gv_activity_free(node->activity);
    gv_recent_free(node->recent);
    gv_turn_log_free(node->turn_log);
    gv_panic_free(node->panic);
    gv_queues_free(node->queues);
    gv_waiters_free(node->waiters);
    gv_abort_log_free(node->abort_log);
    if (node->tries != NULL) {
        gv_tries_free(node->tries);
    }
    if (node->registry != NULL) {
        gv_registry_free(node->registry);
    }
    gv_keyring_free(node->keyring);
}
