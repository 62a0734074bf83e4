/* What is kept of nodes that are gone for good, for how long, and by which nodes. */
#include "cluster.h"

#define FORGET_S 60
#define SWEEP_MS 12000 /* two sweeps, 5 s apart, and a little more */

static struct world *started(uint32_t nodes)
{
    struct world_options options = {.node_count = nodes, .seed = 7};
    options.engine.forget_after_s = FORGET_S;
    return start_cluster(options, 2000);
}

/* A node that started after the death does not keep the log for longer than the others. */
static void all_nodes_forget_a_log_at_the_same_time(void)
{
    struct world *world = started(3);
    CU_ASSERT_NOT_EQUAL(world_publish(world, 2, 0, 4), 0);
    world_run(world, 1000);
    world_kill(world, 2);
    world_run(world, 40000);
    world_kill(world, 1);
    world_start(world, 1);
    expect_agreement(world, 3000);
    world_run(world, FORGET_S * 1000 - 40000 + SWEEP_MS);
    expect_agreement(world, 0);
    end(world);
}

/* Both sides: the log is kept while a node may lack some of it, and no longer. */
static void a_new_node_learns_a_young_log_but_not_an_expired_one(void)
{
    struct world *world = started(3);
    uint64_t print = world_publish(world, 2, 0, 1);
    world_run(world, 1000);
    world_kill(world, 2);
    world_run(world, 30000);
    world_kill(world, 1);
    world_start(world, 1);
    world_run(world, 3000);
    struct gv_member members[3];
    CU_ASSERT_EQUAL(gv_gossip_members(world->nodes[1].engine, members, 3), 3);
    CU_ASSERT_EQUAL(members[2].applied, 1);
    world_run(world, FORGET_S * 1000);
    world_kill(world, 1);
    world_start(world, 1);
    world_run(world, 3000);
    if (gv_gossip_members(world->nodes[1].engine, members, 3) >= 3) {
        CU_ASSERT_EQUAL(members[2].applied, 0);
    }
    uint32_t worker = 0, depth = 0; /* its operations outlive the log */
    gv_tries_match(world->nodes[1].tries, "regular::llama", &print, 1, &worker, 1, &depth);
    CU_ASSERT_EQUAL(depth, 1);
    expect_agreement(world, 0);
    end(world);
}

/* An idle node is taken for dead for longer than logs are kept. When it is back, its log counts
 * again. */
static void the_log_of_a_node_that_was_cut_off_for_long_counts_again(void)
{
    struct world *world = started(3);
    CU_ASSERT_NOT_EQUAL(world_publish(world, 2, 0, 4), 0);
    for (uint32_t i = 0; i < 2; i++) {
        cut(world, i, 2);
    }
    world_run(world, 20000);
    CU_ASSERT_NOT_EQUAL(world_publish(world, 0, 1, 4), 0);
    world_run(world, FORGET_S * 1000 + SWEEP_MS);
    world_heal(world);
    expect_agreement(world, 10000);
    CU_ASSERT_NOT_EQUAL(world_publish(world, 2, 0, 4), 0);
    expect_agreement(world, 1000);
    end(world);
}

GV_SUITE("scenario/log_gc", GV_CASE(all_nodes_forget_a_log_at_the_same_time),
         GV_CASE(a_new_node_learns_a_young_log_but_not_an_expired_one),
         GV_CASE(the_log_of_a_node_that_was_cut_off_for_long_counts_again))
