/* node.h - what a router needs to place requests at one engine, and to learn from it. */
#ifndef GV_TESTS_MODEL_NODE_H
#define GV_TESTS_MODEL_NODE_H

#include "grapevine/routing/estimation/estimator.h"
#include "grapevine/routing/placement/placement.h"
#include "support/suite.h"
#include "support/usual_limits.h"

#define BLOCK_BYTES 256u

struct node {
    struct gv_placement placement;
    struct gv_policy *policies[GV_POOL_COUNT];
    struct gv_estimator estimator;
    struct gv_load_prompts remote;
};

static void publish(void *owner, const struct gv_operation *operation)
{
    (void)owner;
    (void)operation;
}

static void open_node(struct node *node, struct gv_registry *registry, struct gv_tries *tries,
                      uint64_t tree_bytes)
{
    static const struct gv_worker *eligible[1];
    static struct gv_policy *const keyed[GV_POOL_COUNT];
    struct gv_placement *placement = &node->placement;
    *placement = (struct gv_placement){.registry = registry,
                                       .tries = tries,
                                       .policies = node->policies,
                                       .keyed = keyed,
                                       .block_bytes = BLOCK_BYTES,
                                       .eligible = eligible,
                                       .publish = publish};
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&placement->load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_breakers_new((struct gv_breaker_limits){10, 2, 10000, 1000}, &placement->breakers),
        GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_policy_new("prefix_cost", gv_usual_policy(BLOCK_BYTES), tries,
                                        placement->load, &node->policies[GV_POOL_REGULAR]),
                          GV_OK);
    struct gv_estimator_options options = {.registry = registry,
                                           .tries = tries,
                                           .load = placement->load,
                                           .remote = &node->remote,
                                           .max_tree_bytes = tree_bytes,
                                           .block_bytes = BLOCK_BYTES};
    node->estimator = (struct gv_estimator){.options = options};
}

static void close_node(struct node *node)
{
    gv_policy_free(node->policies[GV_POOL_REGULAR]);
    gv_breakers_free(node->placement.breakers);
    gv_load_free(node->placement.load);
}

#endif
