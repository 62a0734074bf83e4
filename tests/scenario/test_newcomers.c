/* A newcomer never harms a node that serves, and is not ready before it has the cluster's state. */
#include "cluster.h"

#define SEEDS  20
#define DAY_MS (24 * 3600 * 1000)

static struct world *started(uint32_t nodes, uint64_t seed)
{
    return start_cluster((struct world_options){.node_count = nodes, .seed = seed}, 3000);
}

static void a_copy_of_a_running_node_stops_and_no_member_changes(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint32_t count = seed == 1 ? 40 : 2 + (uint32_t)seed % 6;
        struct world *world = started(count, seed);
        uint64_t boot_id = world->nodes[1].boot_id;
        uint64_t copied_at_us = world->now_us;
        for (int i = 0; i < 3; i++) {
            CU_ASSERT_TRUE(world_start_twin(world, 1));
            world_run(world, 2000);
            CU_ASSERT_FALSE(world_is_up(world, count));
            CU_ASSERT_EQUAL(world->nodes[count].ready_at_us, 0);
        }
        CU_ASSERT_TRUE(world_is_up(world, 1));
        CU_ASSERT_EQUAL(world->nodes[0].sees_boot[1], boot_id);
        GV_ASSERT_THAT(world->nodes[0].sees_at_us[1], <, copied_at_us);
        expect_agreement(world, 1000);
        end(world);
    }
}

/* The slot of a duplicate stands for the new address. */
static void a_node_that_restarts_at_another_address_is_ready_at_once(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world *world = started(3, seed);
        uint64_t print = world_publish(world, 0, 0, 1);
        world_run(world, 100);
        CU_ASSERT_TRUE(world_start_twin(world, (uint32_t)seed % 2 + 1));
        (seed % 4 < 2 ? world_kill : world_vanish)(world, (uint32_t)seed % 2 + 1);
        world_run(world, 1000);
        GV_ASSERT_THAT(world->nodes[3].ready_at_us, >, 0);
        CU_ASSERT_EQUAL(depth_at(world, 3, 0, print), 1);
        expect_agreement(world, 5000);
        end(world);
    }
}

/* The last slots stand for the new addresses. */
static void replacements_with_the_same_names_wait_for_the_state_of_the_survivor(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint32_t lost = 1 + (uint32_t)seed % 4;
        struct world *world =
            world_new(&(struct world_options){.node_count = 1 + 2 * lost, .seed = seed});
        for (uint32_t i = 0; i <= lost; i++) {
            world_start(world, i);
        }
        world_run(world, 3000);
        uint64_t print = world_publish(world, 0, 0, 1);
        for (uint32_t i = 1; i <= lost; i++) {
            world_vanish(world, i);
            memcpy(world->nodes[lost + i].name, world->nodes[i].name, GV_NODE_NAME_MAX);
            world->nodes[lost + i].keys = 1;
            world_start(world, lost + i);
        }
        uint32_t ready = 0;
        for (uint32_t ms = 0; ready < lost && ms < 60000; ms += 10) {
            world_run(world, 10);
            ready = 0;
            for (uint32_t i = lost + 1; i <= 2 * lost; i++) {
                bool is_ready = world->nodes[i].ready_at_us != 0;
                GV_ASSERT_THAT_FATAL(depth_at(world, i, 0, print), >=, (uint32_t)is_ready);
                ready += is_ready;
            }
        }
        CU_ASSERT_EQUAL(ready, lost);
        end(world);
    }
}

static void a_node_that_started_with_a_wrong_clock_joins_when_that_is_corrected(void)
{
    for (int32_t days = -3; days <= 3; days += 6) {
        struct world *world = started(3, 1);
        world_leave(world, 2);
        world_set_clock(world, 2, days * DAY_MS);
        world_start(world, 2);
        world_run(world, 10000);
        CU_ASSERT_EQUAL(gv_gossip_active(world->nodes[days < 0 ? 2 : 0].engine),
                        (days < 0 ? 1 : 2));
        world_set_clock(world, 2, 0);
        expect_agreement(world, 5000);
        end(world);
    }
}

GV_SUITE("scenario/newcomers", GV_CASE(a_copy_of_a_running_node_stops_and_no_member_changes),
         GV_CASE(a_node_that_restarts_at_another_address_is_ready_at_once),
         GV_CASE(replacements_with_the_same_names_wait_for_the_state_of_the_survivor),
         GV_CASE(a_node_that_started_with_a_wrong_clock_joins_when_that_is_corrected))
