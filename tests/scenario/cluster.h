/*
 * cluster.h - start and end of a scenario with a whole cluster, and questions in between.
 *
 * The cluster runs in the simulator (tools/vinesim) without random faults; a scenario makes its
 * own.
 */
#ifndef GV_TESTS_SCENARIO_CLUSTER_H
#define GV_TESTS_SCENARIO_CLUSTER_H

#include "support/gossip_peer.h"
#include "vinesim/world.h"

#include <string.h>

/** Start all nodes, and let `ms` pass. */
static inline struct world *start_cluster(struct world_options options, uint64_t ms)
{
    struct world *world = world_new(&options);
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    world_start_all(world);
    world_run(world, ms);
    return world;
}

/** No invariant of the simulator was broken. Frees the world. */
static inline void end(struct world *world)
{
    CU_ASSERT_STRING_EQUAL(world->wrong, "");
    world_free(world);
}

static inline void expect_agreement(struct world *world, uint64_t within_ms)
{
    uint64_t took_ms;
    CU_ASSERT(world_check_converges(world, within_ms, &took_ms));
    CU_ASSERT(world_check_no_gap(world));
    CU_ASSERT(world_check_no_resurrection(world));
}

/** Let nothing pass between two nodes. */
static inline void cut(struct world *world, uint32_t a, uint32_t b)
{
    world_block(world, a, b, true);
    world_block(world, b, a, true);
}

/** Does `node` know that `worker` has the prompt with the one block `print`? 0 or 1. */
static inline uint32_t depth_at(const struct world *world, uint32_t node, uint32_t worker,
                                uint64_t print)
{
    uint32_t depth = 0;
    const char *key = worker % 2 == 0 ? "regular::llama" : "prefill::llama";
    gv_tries_match(world->nodes[node].tries, key, &print, 1, &worker, 1, &depth);
    return depth;
}

/** Are the digests of two nodes equal? */
static inline bool digests_agree(const struct world *world, uint32_t a, uint32_t b)
{
    uint8_t digests[2][16];
    gv_gossip_digest(world->nodes[a].engine, digests[0]);
    gv_gossip_digest(world->nodes[b].engine, digests[1]);
    return memcmp(digests[0], digests[1], 16) == 0;
}

#endif
