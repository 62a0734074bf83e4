/*
 * In a relaying mesh a member with the cluster key can forge operations of another node. Operations
 * that the node then really publishes have the same numbers, and pass for known.
 */
#include "cluster.h"
#include "gossip/gossip_internal.h"

#include <string.h>

#define NODES       34 /* with more than 32 nodes, operations are relayed */
#define VICTIM      3
#define FORGED      200
#define HIDDEN      8
#define REPAIRED_MS 20000
#define NOTICED_MS  10000

static struct world *started(void)
{
    struct world *world =
        start_cluster((struct world_options){.node_count = NODES, .seed = 11}, 8000);
    CU_ASSERT_NOT_EQUAL(world_publish(world, VICTIM, 0, 4), 0);
    world_run(world, 1000);
    return world;
}

/* One node accepts operations that the victim never published, and passes them on. */
static void forge(struct world *world, uint32_t at)
{
    struct gv_gossip *engine = world->nodes[at].engine;
    struct gv_gossip *victim = world->nodes[VICTIM].engine;
    /* It touches an entry that does not exist, so that no trie changes. */
    struct gv_peer_batch batch = {.origin = victim->self->member.name,
                                  .boot_id = victim->self->member.boot_id,
                                  .first = victim->replication.log.last + 1,
                                  .count = FORGED,
                                  .key = "regular::llama",
                                  .worker = "http://w0:8000",
                                  .kind = MESH__OP_KIND__TOUCH,
                                  .stamp = 1,
                                  .depth = 3,
                                  .print = 77};
    CU_ASSERT_EQUAL(
        gv_peer_deliver_batch(engine, gv_sessions_at(engine, 0)->id, batch, world_now(world, at)),
        GV_OK);
    world_settle(world, at);
    world_run(world, 1000);
}

static uint32_t count_knowing(const struct world *world, uint64_t print)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        count += depth_at(world, i, 0, print);
    }
    return count;
}

/* Publish an operation that begins a new path in the trie; returns its fingerprint. */
static uint64_t publish(struct world *world)
{
    uint64_t print;
    do {
        print = world_publish(world, VICTIM, 0, 1);
        world_run(world, 20);
    } while (depth_at(world, VICTIM, 0, print) == 0);
    return print;
}

static void operations_hidden_by_forged_ones_are_repaired_within_seconds(void)
{
    struct world *world = started();
    uint64_t prints[HIDDEN];
    uint32_t hidden = 0;
    forge(world, 20);
    for (uint32_t i = 0; i < HIDDEN; i++) {
        prints[i] = publish(world);
        hidden += NODES - count_knowing(world, prints[i]);
    }
    GV_ASSERT_THAT(hidden, >, 0); /* the forgery works at first */
    world_run(world, NOTICED_MS);
    GV_ASSERT_THAT(world_counters(world, VICTIM).forged, >, 0);
    world_run(world, REPAIRED_MS);
    for (uint32_t i = 0; i < HIDDEN; i++) {
        CU_ASSERT_EQUAL(count_knowing(world, prints[i]), NODES);
    }
    world_free(world);
}

/* Once the real log is longer than the forged one, positions agree again, and live sets are no
 * longer compared more often. */
static void a_log_that_has_outgrown_forged_operations_agrees_again(void)
{
    struct world *world = started();
    uint64_t took_ms;
    forge(world, 20);
    for (uint32_t i = 0; i < FORGED + HIDDEN; i++) {
        (void)publish(world);
    }
    CU_ASSERT(world_check_converges(world, 30000, &took_ms));
    world_run(world, 70000); /* until the next regular comparison of live sets */
    CU_ASSERT_FALSE(world->nodes[VICTIM].engine->clock_check.is_own_log_forged);
    CU_ASSERT(world_check_converges(world, 0, &took_ms));
    world_free(world);
}

GV_SUITE("scenario/forged", GV_CASE(operations_hidden_by_forged_ones_are_repaired_within_seconds),
         GV_CASE(a_log_that_has_outgrown_forged_operations_agrees_again))
