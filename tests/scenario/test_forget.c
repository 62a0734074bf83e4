/* A member that an operator has forgotten: on all nodes, for good, and until it comes back. */
#include "cluster.h"

#define DEATH_MS 20000 /* more than the failure detector needs */

static enum gv_err forget(struct world *world, uint32_t node, uint32_t gone)
{
    enum gv_err err = gv_gossip_forget_member(world->nodes[node].engine, world->nodes[gone].name,
                                              world_now(world, node));
    world_settle(world, node);
    return err;
}

/* The number of running nodes that list `about`. */
static uint32_t count_listing(const struct world *world, uint32_t about)
{
    static struct gv_member members[WORLD_NODES_MAX];
    uint32_t listing = 0;
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        uint32_t count = world_is_up(world, i)
                             ? gv_gossip_members(world->nodes[i].engine, members, WORLD_NODES_MAX)
                             : 0;
        for (uint32_t k = 0; k < count; k++) {
            listing += strcmp(members[k].name, world->nodes[about].name) == 0;
        }
    }
    return listing;
}

/* Let DEATH_MS pass. The block is renewed, since the simulator takes only a recent one for a cause
 * of death. */
static void cut_off(struct world *world, uint32_t node)
{
    for (uint64_t ms = 0; ms < DEATH_MS; ms += 5000) {
        for (uint32_t i = 0; i < world->options.node_count; i++) {
            world_block(world, node, i, i != node);
            world_block(world, i, node, i != node);
        }
        world_run(world, 5000);
    }
}

static void only_a_member_that_is_gone_can_be_forgotten(void)
{
    struct world *world = start_cluster((struct world_options){.node_count = 3, .seed = 1}, 1500);
    CU_ASSERT_EQUAL(forget(world, 0, 2), GV_EREFUSED);
    CU_ASSERT_EQUAL(forget(world, 0, 0), GV_EREFUSED);
    world_leave(world, 2);
    world_run(world, 1000);
    CU_ASSERT_EQUAL(count_listing(world, 2), 2);
    CU_ASSERT_EQUAL(forget(world, 0, 2), GV_OK);
    world_run(world, 100);
    CU_ASSERT_EQUAL(count_listing(world, 2), 0);
    CU_ASSERT_EQUAL(forget(world, 1, 2), GV_ENOTFOUND);
    end(world);
}

/* Node 1 is cut off while node 2 is forgotten, and so keeps the plain record. */
static void check_forgetting(uint32_t node_count, uint64_t seed)
{
    struct world *world =
        start_cluster((struct world_options){.node_count = node_count, .seed = seed}, 5000);
    world_vanish(world, 2);
    cut_off(world, 1);
    CU_ASSERT_EQUAL(forget(world, 0, 2), GV_OK);
    world_run(world, 1000);
    CU_ASSERT_EQUAL(count_listing(world, 2), 1);
    world_heal(world);
    world_run(world, 10000);
    CU_ASSERT_EQUAL(count_listing(world, 2), 0);

    world_kill(world, 0);
    world_start(world, 0);
    world_run(world, 5000);
    CU_ASSERT_EQUAL(count_listing(world, 2), 0);
    world_start(world, 2);
    world_run(world, 5000);
    CU_ASSERT_EQUAL(count_listing(world, 2), node_count);
    end(world);
}

static void a_forgotten_member_is_not_brought_back_by_others_but_can_join(void)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        check_forgetting(4 + (uint32_t)seed % 4, seed);
    }
    check_forgetting(66, 1); /* it relays, and sessions begin with sums in place of members */
}

static void a_forgotten_member_that_was_only_cut_off_is_listed_again(void)
{
    struct world *world = start_cluster((struct world_options){.node_count = 3, .seed = 1}, 1500);
    cut_off(world, 2);
    CU_ASSERT_EQUAL(forget(world, 0, 2), GV_OK);
    CU_ASSERT_EQUAL(forget(world, 2, 0), GV_OK);
    world_run(world, 100);
    CU_ASSERT_EQUAL(count_listing(world, 2), 1);
    world_heal(world);
    expect_agreement(world, 10000);
    CU_ASSERT_EQUAL(count_listing(world, 2), 3);
    CU_ASSERT_EQUAL(count_listing(world, 0), 3);
    end(world);
}

GV_SUITE("scenario/forget", GV_CASE(only_a_member_that_is_gone_can_be_forgotten),
         GV_CASE(a_forgotten_member_is_not_brought_back_by_others_but_can_join),
         GV_CASE(a_forgotten_member_that_was_only_cut_off_is_listed_again))
