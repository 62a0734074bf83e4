/*
 * node.h - the parts of a node that decide about a request, with ready workers and no sockets.
 */
#ifndef GV_TESTS_BENCH_NODE_H
#define GV_TESTS_BENCH_NODE_H

#include "bench.h"
#include "grapevine/proxy/plan_builder.h"

#define BLOCK_BYTES 256u

struct node {
    struct gv_config config;
    struct gv_fingerprint_secret secret;
    struct gv_proxy_shared shared;
    const struct gv_registry_view *view;
};

static inline void open_node(struct node *node, const char *policy,
                             struct gv_policy_options options, struct gv_tries_limits limits)
{
    static const uint8_t key[32] = {1};
    struct gv_breaker_limits breaker = {
        .trip_count = 5, .window_ms = 10000, .cooldown_ms = 1000, .close_count = 1};
    struct gv_proxy_shared *shared = &node->shared;
    *node = (struct node){.config.block_bytes = BLOCK_BYTES};
    gv_fingerprint_secret_init(&node->secret, key);
    shared->config = &node->config;
    shared->secret = &node->secret;
    demand(gv_registry_new(&shared->registry) == GV_OK && gv_load_new(&shared->load) == GV_OK &&
               gv_tries_new(limits, &shared->tries) == GV_OK &&
               gv_breakers_new(breaker, &shared->breakers) == GV_OK,
           "no memory");
    demand(gv_policy_new(policy, options, shared->tries, shared->load,
                         &shared->policies[GV_POOL_REGULAR]) == GV_OK,
           "no such policy");
}

/* The workers list `model`, or none if that is NULL. */
static inline void add_workers(struct node *node, uint32_t count, const char *model)
{
    for (uint32_t i = 0; i < count; i++) {
        struct gv_worker worker = {.pool = GV_POOL_REGULAR,
                                   .state = GV_WORKER_READY,
                                   .bootstrap_port = -1,
                                   .model_count = model != NULL,
                                   .models = &model};
        snprintf(worker.url, sizeof worker.url, "http://10.0.%u.%u:8000", i / 250, i % 250 + 1);
        demand(gv_registry_put(node->shared.registry, &worker) == GV_OK, "no worker");
    }
    node->view = gv_registry_acquire(node->shared.registry);
}

static inline void close_node(struct node *node)
{
    gv_registry_release(node->shared.registry, node->view);
    gv_policy_free(node->shared.policies[GV_POOL_REGULAR]);
    gv_breakers_free(node->shared.breakers);
    gv_tries_free(node->shared.tries);
    gv_load_free(node->shared.load);
    gv_registry_free(node->shared.registry);
}

#endif
