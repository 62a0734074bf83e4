/* Nodes that are connected, however indirectly or slowly, share all their state. */
#include "cluster.h"

#define SEEDS 30

static uint64_t sum_of_counter(const struct world *world, size_t offset)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        struct gv_gossip_counters counters = world_counters(world, i);
        uint64_t value;
        memcpy(&value, (const char *)&counters + offset, sizeof value);
        sum += value;
    }
    return sum;
}

#define SUM(world, name) sum_of_counter(world, offsetof(struct gv_gossip_counters, name))

/* Every node publishes a prompt and a load, and all others must have both after `ms`. */
static bool spreads_within(struct world *world, uint32_t load, uint64_t ms)
{
    uint32_t count = world->options.node_count;
    for (uint32_t i = 0; i < count; i++) {
        (void)world_publish(world, i, 0, 4);
        world_set_load(world, i, 0, load);
    }
    world_run(world, ms);
    bool holds = true;
    for (uint32_t i = 0; i < count; i++) {
        holds = holds && digests_agree(world, 0, i);
        for (uint32_t about = 0; about < count; about++) {
            holds = holds && (about == i || world->nodes[i].load_sum[about] == load);
        }
    }
    return holds;
}

static void one_node_forwards_around_a_missing_link_for_as_long_as_it_is_missing(void)
{
    struct world *world = start_cluster((struct world_options){.node_count = 6, .seed = 1}, 3000);
    cut(world, 2, 4);
    world_run(world, 5000);
    uint64_t relayed = SUM(world, batches_relayed);
    CU_ASSERT_TRUE(spreads_within(world, 1, 100));
    CU_ASSERT_EQUAL(SUM(world, batches_relayed), relayed + 2);
    world_kill(world, 0); /* it was the detour */
    world_run(world, 3000);
    world_start(world, 0);
    world_run(world, 3000);
    CU_ASSERT_TRUE(spreads_within(world, 2, 100));
    world_heal(world);
    world_run(world, 8000);
    relayed = SUM(world, batches_relayed);
    CU_ASSERT_TRUE(spreads_within(world, 3, 100));
    CU_ASSERT_EQUAL(SUM(world, batches_relayed), relayed);
    CU_ASSERT_EQUAL(SUM(world, forged), 0);
    end(world);
}

/* A random tree of links stays, and of the others `kept` in ten. */
static void cut_links(struct world *world, struct gv_prng *prng, uint64_t kept)
{
    for (uint32_t i = 1; i < world->options.node_count; i++) {
        uint64_t parent = gv_prng_below(prng, i);
        for (uint32_t j = 0; j < i; j++) {
            if (j != parent && gv_prng_below(prng, 10) >= kept) {
                cut(world, i, j);
            }
        }
    }
}

/* The simulator takes a cut as a cause for a death only for some seconds. */
static void run_with_cuts(struct world *world, uint32_t seconds)
{
    for (uint32_t second = 0; second < seconds; second++) {
        world_renew_blocks(world);
        world_run(world, 1000);
    }
}

static void whichever_links_are_missing_connected_nodes_share_operations_and_loads(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        uint32_t count = 3 + (uint32_t)gv_prng_below(&prng, seed % 10 == 0 ? 30 : 8);
        struct world *world =
            start_cluster((struct world_options){.node_count = count, .seed = seed}, 3000);
        uint64_t kept = gv_prng_below(&prng, 10);
        cut_links(world, &prng, kept);
        run_with_cuts(world, 30);
        uint64_t suspicions = SUM(world, suspicions);
        for (uint32_t load = 1; load <= 20; load++) {
            CU_ASSERT_TRUE_FATAL(spreads_within(world, load, 100));
            world_run(world, 900);
        }
        CU_ASSERT_EQUAL(SUM(world, suspicions), suspicions);
        CU_ASSERT_EQUAL(SUM(world, forged), 0);
        world_vanish(world, count - 1); /* a leaf of the tree */
        run_with_cuts(world, 20);
        CU_ASSERT_TRUE(world_agrees(world));
        end(world);
    }
}

static struct world *started_with_rtt(uint32_t nodes, uint32_t rtt_ms)
{
    return start_cluster(
        (struct world_options){
            .node_count = nodes, .seed = rtt_ms, .delay_us = rtt_ms * 500, .jitter_us = 800},
        30000);
}

static void a_long_round_trip_is_measured_and_causes_no_suspicion(void)
{
    for (uint32_t rtt_ms = 20; rtt_ms <= 300; rtt_ms += 40) {
        struct world *world = started_with_rtt(3 + rtt_ms % 7, rtt_ms);
        CU_ASSERT_EQUAL(SUM(world, suspicions), 0);
        uint32_t shown_ms = gv_peer_record(world->nodes[1].engine, "n00").rtt_us / 1000;
        GV_ASSERT_BETWEEN(shown_ms, rtt_ms, rtt_ms + 5);
        world_vanish(world, 2);
        world_run(world, 9000);
        CU_ASSERT_EQUAL(world->nodes[0].sees[2], GV_MEMBER_DEAD);
        end(world);
    }
}

static void a_round_trip_that_grows_at_once_causes_no_death_and_suspicions_end(void)
{
    struct world *world = started_with_rtt(5, 1);
    world->options.delay_us = 150000;
    world_run(world, 10000);
    uint64_t suspicions = SUM(world, suspicions);
    world_run(world, 30000);
    CU_ASSERT_EQUAL(SUM(world, suspicions), suspicions);
    CU_ASSERT_EQUAL(SUM(world, deaths), 0);
    end(world);
}

GV_SUITE("scenario/partial_failures",
         GV_CASE(one_node_forwards_around_a_missing_link_for_as_long_as_it_is_missing),
         GV_CASE(whichever_links_are_missing_connected_nodes_share_operations_and_loads),
         GV_CASE(a_long_round_trip_is_measured_and_causes_no_suspicion),
         GV_CASE(a_round_trip_that_grows_at_once_causes_no_death_and_suspicions_end))
