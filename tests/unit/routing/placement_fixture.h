/* placement_fixture.h - a node with all that placement needs, and a prompt for it. */
#ifndef GV_TESTS_UNIT_ROUTING_PLACEMENT_FIXTURE_H
#define GV_TESTS_UNIT_ROUTING_PLACEMENT_FIXTURE_H

#include "grapevine/routing/placement/placement.h"
#include "support/suite.h"
#include "support/usual_limits.h"
#include <stdio.h>

#define WALL_MS     ((GV_STAMP_EPOCH_S + 1000) * 1000)
#define COOLDOWN_MS 1000u
#define BLOCK_BYTES 256u
#define BLOCKS      64u

struct node {
    struct gv_placement placement;
    struct gv_policy *policies[GV_POOL_COUNT];
    struct gv_policy *keyed[GV_POOL_COUNT];
    struct gv_fingerprint_secret secret;
    const struct gv_registry_view *view;
    struct gv_plan plan;
    uint64_t chain[BLOCKS];
    uint64_t now_ms;
    uint32_t published;
    uint32_t released;
};

static inline void publish(void *owner, const struct gv_operation *operation)
{
    (void)operation;
    ((struct node *)owner)->published += 1;
}

static inline void on_release(void *owner)
{
    ((struct node *)owner)->released += 1;
}

static inline void set_prompt(struct node *node, uint64_t number)
{
    static char key[] = "regular::m";
    for (uint32_t i = 0; i < BLOCKS; i++) {
        node->chain[i] = (number * BLOCKS + i + 1) * UINT64_C(0x9E3779B97F4A7C15);
    }
    node->plan = (struct gv_plan){.model = gv_slice_text("m"),
                                  .records = true,
                                  .text_bytes = (uint64_t)BLOCKS * BLOCK_BYTES,
                                  .leg_count = 1,
                                  .legs = {{.key = key, .chain = node->chain, .count = BLOCKS}}};
}

/* Workers list `model`, or none if that is NULL. One failure opens a breaker. */
static inline void open_node_with(struct node *node, const char *policy, uint32_t count,
                                  const char *model, uint32_t ghost_percent)
{
    static const struct gv_worker *eligible[GV_WORKERS_MAX];
    static const uint8_t key[32];
    *node = (struct node){.now_ms = 1};
    struct gv_placement *placement = &node->placement;
    *placement = (struct gv_placement){.policies = node->policies,
                                       .keyed = node->keyed,
                                       .secret = &node->secret,
                                       .block_bytes = BLOCK_BYTES,
                                       .eligible = eligible,
                                       .publish = publish,
                                       .on_release = on_release,
                                       .owner = node};
    struct gv_tries_limits tries = gv_usual_tries(16u << 20, 8, 1u << 20);
    tries.ghost_percent = ghost_percent;
    tries.sightings_bytes = 1 << 16;
    struct gv_breaker_limits breakers = {1, 2, 10000, COOLDOWN_MS};
    struct gv_policy_options options = gv_usual_policy(BLOCK_BYTES);
    gv_fingerprint_secret_init(&node->secret, key);
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&placement->registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(tries, &placement->tries), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&placement->load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_breakers_new(breakers, &placement->breakers), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_activity_new(&placement->activity), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_panic_new(1, &placement->panic), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_policy_new(policy, options, placement->tries, placement->load,
                                        &node->policies[GV_POOL_REGULAR]),
                          GV_OK);
    for (uint32_t i = 0; i < count; i++) {
        struct gv_worker worker = {
            .state = GV_WORKER_READY, .model_count = model != NULL, .models = &model};
        (void)snprintf(worker.url, sizeof worker.url, "http://10.0.0.%u:8000", i + 1);
        CU_ASSERT_EQUAL_FATAL(gv_registry_put(placement->registry, &worker), GV_OK);
    }
    node->view = gv_registry_acquire(placement->registry);
    set_prompt(node, 0);
}

static inline void open_node(struct node *node, const char *policy, uint32_t count,
                             const char *model)
{
    open_node_with(node, policy, count, model, 0);
}

static inline void close_node(struct node *node)
{
    struct gv_placement *placement = &node->placement;
    CU_ASSERT_EQUAL(gv_load_own_total(placement->load), 0);
    gv_registry_release(placement->registry, node->view);
    gv_policy_free(node->policies[GV_POOL_REGULAR]);
    gv_panic_free(placement->panic);
    gv_activity_free(placement->activity);
    gv_breakers_free(placement->breakers);
    gv_load_free(placement->load);
    gv_tries_free(placement->tries);
    gv_registry_free(placement->registry);
}

#endif
