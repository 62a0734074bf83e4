/* One of three nodes, or of forty, has a wrong clock: which operations are refused, and when they
 * are repaired. */
#include "cluster.h"
#include "grapevine/gossip/cluster_time.h"
#include <stdlib.h>

#define HOUR_MS            3600000
#define DAY_MS             86400000
#define LOOK_AT_US(number) ((uint64_t)(number) * 5000000) /* the sweep of all logs */

static struct world *started(uint32_t nodes)
{
    return start_cluster((struct world_options){.node_count = nodes, .seed = 42}, 1500);
}

static struct gv_member member_at(const struct world *world, uint32_t node, uint32_t about)
{
    struct gv_member member = gv_peer_record(world->nodes[node].engine, world->nodes[about].name);
    CU_ASSERT_NOT_EQUAL(member.status, GV_MEMBER_STATUS_COUNT);
    return member;
}

static void operations_of_a_fast_clock_are_refused_until_it_is_right(void)
{
    struct world *world = started(3);
    world->nodes[0].skew_ms = HOUR_MS;
    world_run(world, 3000);
    uint64_t refused_print = world_publish(world, 0, 0, 1);
    uint64_t accepted_print = world_publish(world, 1, 2, 1); /* the prints may be equal */
    world_run(world, 3000);
    CU_ASSERT_EQUAL(depth_at(world, 0, 2, accepted_print), 1);
    CU_ASSERT_EQUAL(depth_at(world, 2, 2, accepted_print), 1);
    CU_ASSERT_EQUAL(depth_at(world, 2, 0, refused_print), 0);
    for (uint32_t i = 1; i < 3; i++) {
        struct gv_member fast = member_at(world, i, 0);
        CU_ASSERT_EQUAL(fast.refused, 1);
        GV_ASSERT_THAT(fast.clock_offset_ms, >, HOUR_MS - 5000);
        GV_ASSERT_THAT(fast.clock_offset_ms, <, HOUR_MS + 5000);
        CU_ASSERT_FALSE(digests_agree(world, 0, i));
        CU_ASSERT(gv_gossip_clock_is_right(world->nodes[i].engine));
    }
    CU_ASSERT(digests_agree(world, 1, 2));
    CU_ASSERT_FALSE(gv_gossip_clock_is_right(world->nodes[0].engine));
    world_look_at_clock(world, 0);
    CU_ASSERT_FALSE(digests_agree(world, 0, 1));

    world->nodes[0].skew_ms = 0;
    world_run(world, 3000);
    CU_ASSERT(gv_gossip_clock_is_right(world->nodes[0].engine));
    world_look_at_clock(world, 0);
    expect_agreement(world, 20000);
    for (uint32_t i = 1; i < 3; i++) {
        CU_ASSERT_EQUAL(member_at(world, i, 0).refused, 0);
        CU_ASSERT_EQUAL(depth_at(world, i, 0, refused_print), 1);
    }
    end(world);
}

static void a_slow_clock_gets_what_it_refused_when_it_is_right(void)
{
    struct world *world = started(3);
    world->nodes[2].skew_ms = -HOUR_MS;
    world_run(world, 3000);
    for (uint32_t i = 0; i < 20; i++) {
        (void)world_publish(world, i % 3, i, 4);
        world_run(world, 10);
    }
    world_run(world, 3000);
    GV_ASSERT_THAT(member_at(world, 2, 0).refused, >, 0);
    GV_ASSERT_THAT(member_at(world, 2, 1).refused, >, 0);
    CU_ASSERT_EQUAL(member_at(world, 0, 2).refused, 0);
    CU_ASSERT_FALSE(digests_agree(world, 0, 2));
    CU_ASSERT_FALSE(gv_gossip_clock_is_right(world->nodes[2].engine));

    world->nodes[2].skew_ms = 0;
    expect_agreement(world, 20000);
    CU_ASSERT_EQUAL(member_at(world, 2, 0).refused + member_at(world, 2, 1).refused, 0);
    end(world);
}

/* No node has them any more, so the mark is cleared by the next comparison of live sets. */
static void refused_operations_of_a_dead_node_do_not_keep_digests_different(void)
{
    struct world *world = started(3);
    world->nodes[0].skew_ms = HOUR_MS;
    (void)world_publish(world, 0, 0, 4);
    world_run(world, 3000);
    GV_ASSERT_THAT(member_at(world, 1, 0).refused, >, 0);
    world_kill(world, 0);
    world->nodes[0].skew_ms = 0;
    world_run(world, 5000);
    world_start(world, 0);
    expect_agreement(world, 130000);
    end(world);
}

/* In a relaying mesh few nodes have a session with the one whose clock is wrong. */
static void forty_nodes_repair_refused_operations_soon_after_the_clock_is_right(void)
{
    struct world *world = started(40);
    world->nodes[0].skew_ms = HOUR_MS;
    world_run(world, 3000);
    uint64_t refused_print = world_publish(world, 0, 0, 1);
    world_run(world, 3000);
    CU_ASSERT_EQUAL(depth_at(world, 39, 0, refused_print), 0);
    world_set_clock(world, 0, 0);
    world_run(world, 1000);
    world_look_at_clock(world, 0);
    expect_agreement(world,
                     12000); /* it takes 6 to 11 s; the regular comparison would need a minute */
    end(world);
}

/* With the clock a day ahead, logs of earlier starts look expired. They must count again as soon as
 * the clock is right, and not only at the next sweep, which was just before. */
static void a_clock_set_a_day_ahead_and_back_forgets_no_logs(void)
{
    struct world *world = started(3);
    CU_ASSERT_NOT_EQUAL(world_publish(world, 1, 0, 4), 0);
    world_run(world, 500);
    world_kill(world, 1);
    world_run(world, 1000);
    world_start(world, 1);
    expect_agreement(world, 2000);
    world_run_until(world, LOOK_AT_US(2) - 500000);
    world_set_clock(world, 0, DAY_MS);
    world_run_until(world, LOOK_AT_US(2) + 500000);
    CU_ASSERT_FALSE(digests_agree(world, 0, 1));
    world_set_clock(world, 0, 0);
    world_run(world, 100);
    CU_ASSERT(digests_agree(world, 0, 1));
    end(world);
}

/* Its donor could not send what it had refused itself. */
static void a_joining_node_inherits_the_mark_of_refused_operations(void)
{
    struct world *world = started(3);
    world->nodes[0].skew_ms = HOUR_MS;
    world_run(world, 3000);
    uint64_t refused_print = world_publish(world, 0, 0, 1);
    world_run(world, 1000);
    world_kill(world, 2);
    world_run(world, 3000);
    cut(world, 0, 2);
    world_start(world, 2);
    world_run(world, 3000);
    CU_ASSERT_EQUAL(depth_at(world, 2, 0, refused_print), 0);
    GV_ASSERT_THAT(member_at(world, 2, 0).refused, >, 0);
    CU_ASSERT(digests_agree(world, 1, 2));
    world_heal(world);
    world_set_clock(world, 0, 0);
    world_run(world, 1000);
    world_look_at_clock(world, 0);
    expect_agreement(world, 20000);
    end(world);
}

/* Let the nodes vote for three seconds. Returns how many then use the time `expected_ms`. */
static uint32_t vote(struct world *world, const int32_t errors_ms[3], uint64_t max_ms,
                     int32_t expected_ms)
{
    uint32_t count = 0;
    for (int round = 0; round < 30; round++) {
        count = 0;
        for (uint32_t i = 0; i < 3; i++) {
            world->nodes[i].skew_ms = errors_ms[i];
            world->nodes[i].skew_ms += (int32_t)gv_gossip_vote_on_time(world->nodes[i].engine,
                                                                       world_now(world, i), max_ms);
            count += abs(world->nodes[i].skew_ms - expected_ms) < 1000;
        }
        world_run(world, 100);
    }
    return count;
}

static void a_node_follows_the_majority_or_else_the_steadiest_clock_within_its_limit(void)
{
    struct world *world = started(3);
    CU_ASSERT_EQUAL(vote(world, (int32_t[]){0, 0, 0}, DAY_MS, 0), 3);
    CU_ASSERT_EQUAL(vote(world, (int32_t[]){29000, 0, 0}, DAY_MS, 0), 2);
    CU_ASSERT_EQUAL(vote(world, (int32_t[]){31000, 0, 0}, DAY_MS, 0), 3);
    CU_ASSERT_EQUAL(vote(world, (int32_t[]){-HOUR_MS, 0, 0}, HOUR_MS - 1000, 0), 2);
    CU_ASSERT_EQUAL(vote(world, (int32_t[]){-HOUR_MS, 0, 0}, HOUR_MS + 1000, 0), 3);
    CU_ASSERT_EQUAL(vote(world, (int32_t[]){-HOUR_MS, HOUR_MS, 0}, DAY_MS, 0), 3);
    uint64_t print = world_publish(world, 1, 0, 1);
    world_run(world, 1000);
    CU_ASSERT_EQUAL(depth_at(world, 0, 0, print), 1);
    GV_ASSERT_THAT(llabs(member_at(world, 0, 2).clock_offset_ms - HOUR_MS), <, 1000);
    CU_ASSERT_EQUAL(vote(world, (int32_t[]){HOUR_MS, HOUR_MS, 0}, DAY_MS, HOUR_MS), 3);
    world_free(world);
}

GV_SUITE("scenario/clocks", GV_CASE(operations_of_a_fast_clock_are_refused_until_it_is_right),
         GV_CASE(a_slow_clock_gets_what_it_refused_when_it_is_right),
         GV_CASE(refused_operations_of_a_dead_node_do_not_keep_digests_different),
         GV_CASE(a_node_follows_the_majority_or_else_the_steadiest_clock_within_its_limit),
         GV_CASE(forty_nodes_repair_refused_operations_soon_after_the_clock_is_right),
         GV_CASE(a_clock_set_a_day_ahead_and_back_forgets_no_logs),
         GV_CASE(a_joining_node_inherits_the_mark_of_refused_operations))
