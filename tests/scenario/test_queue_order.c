/* One order of waiting requests over the gossip of several nodes; in virtual time. */
#include "grapevine/routing/admission/queues.h"
#include "support/suite.h"
#include "vinesim/world.h"

#define KEY       "regular::m"
#define NODES_MAX 40 /* enough for the mesh to relay */
#define TICK_MS   5

static struct world *world;
static struct gv_queued requests[NODES_MAX]; /* one at each node */

static void on_first(struct gv_queued *request)
{
    (void)request;
}

static void begin(uint32_t nodes)
{
    world = world_new(&(struct world_options){.node_count = nodes, .seed = 11});
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    for (uint32_t i = 0; i < nodes; i++) {
        CU_ASSERT_EQUAL_FATAL(gv_queues_new(&world->nodes[i].queues), GV_OK);
        requests[i] = (struct gv_queued){.sender = {.weight = 1, .priority = GV_PRIORITY_DEFAULT},
                                         .on_first = on_first};
    }
    world_start_all(world);
    world_run(world, nodes > 3 ? 8000 : 2000);
}

static uint64_t wall_ms(uint32_t i)
{
    return world_now(world, i).wall_ms;
}

static void leave(uint32_t i)
{
    gv_queues_leave(world->nodes[i].queues, &requests[i], wall_ms(i));
}

static void end(void)
{
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        leave(i);
        gv_queues_free(world->nodes[i].queues);
    }
    world_free(world);
}

static void run(uint64_t ms)
{
    for (uint64_t at = 0; at < ms; at += TICK_MS) {
        for (uint32_t i = 0; i < world->options.node_count; i++) {
            (void)world_tick_queues(world, i);
        }
        world_run(world, TICK_MS);
    }
}

static void hold(uint32_t i)
{
    uint32_t again_ms;
    CU_ASSERT_EQUAL(gv_queues_hold(world->nodes[i].queues, KEY, &requests[i], GV_HOLD_MEMORY,
                                   wall_ms(i), &again_ms),
                    GV_OK);
}

static struct gv_queue_status queue_status(uint32_t i)
{
    return gv_queues_status(world->nodes[i].queues, KEY, &requests[i], wall_ms(i));
}

static bool is_first(uint32_t i)
{
    return queue_status(i).position == GV_POSITION_FIRST;
}

static uint64_t notices_sent(void)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        sum += world_counters(world, i).notices_sent;
    }
    return sum;
}

/* Requests arrive at three nodes, from the last to the first, and must go in that order. */
static void check_arrival_order(uint32_t step, uint64_t within_ms)
{
    for (uint32_t i = 3; i-- > 0;) {
        hold(i * step);
        run(150);
    }
    for (uint32_t first = 3; first-- > 0;) {
        for (uint32_t i = 0; i <= first; i++) {
            CU_ASSERT_EQUAL(is_first(i * step), i == first);
        }
        leave(first * step);
        run(within_ms);
    }
}

static void the_turn_passes_between_nodes_within_milliseconds_whatever_their_clocks_say(void)
{
    begin(3);
    world_set_clock(world, 0, -20000);
    world_set_clock(world, 2, 20000);
    check_arrival_order(1, 20);
    end();
}

static void the_order_holds_in_a_mesh_that_relays(void)
{
    begin(NODES_MAX);
    check_arrival_order(17, 60);
    end();
}

/* The retries come at once, so the first is there before any news of its place. */
static void a_retry_at_any_node_stays_ahead_whatever_the_clocks_say(void)
{
    begin(4);
    world_set_clock(world, 1, -20000);
    world_set_clock(world, 2, 20000);
    requests[0].fingerprint = 7;
    hold(0);
    run(500);
    hold(3);
    for (uint32_t i = 1; i < 3; i++) {
        run(500);
        leave(i - 1);
        requests[i].fingerprint = 7;
        hold(i);
        CU_ASSERT_EQUAL(is_first(i), i == 2);
        run(50);
        hold(i);
        run(50);
        CU_ASSERT(is_first(i) && !is_first(3));
    }
    end();
}

static void all_nodes_expect_the_same_wait_although_only_one_lets_requests_go(void)
{
    const struct gv_queued next = {.sender = requests[0].sender};
    begin(3);
    hold(1);
    for (int i = 0; i < 20; i++) {
        requests[0].since_ms = 0;
        hold(0);
        run(1000);
        gv_queues_release(world->nodes[0].queues, &requests[0], &(struct gv_hold){.cost_ms = 0},
                          wall_ms(0));
    }
    run(500);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_DOUBLE_EQUAL(
            (double)gv_queues_expected_wait(world->nodes[i].queues, KEY, &next, wall_ms(i)), 2000,
            100);
    }
    end();
}

static void nothing_is_sent_while_nobody_waits(void)
{
    begin(3);
    run(1000);
    CU_ASSERT_EQUAL(notices_sent(), 0);
    hold(0);
    run(1000);
    GV_ASSERT_BETWEEN(notices_sent(), 1000 / GV_NOTICE_RENEW_MS, 15);
    leave(0);
    run(50);
    uint64_t sent = notices_sent();
    run(3000);
    CU_ASSERT_EQUAL(notices_sent(), sent);
    end();
}

static void begin_behind_node_0(void)
{
    begin(3);
    hold(0);
    run(100);
    hold(1);
    run(3 * GV_NOTICE_STALE_MS);
    CU_ASSERT(is_first(0) && !is_first(1));
}

static void a_node_that_leaves_holds_nobody(void)
{
    begin_behind_node_0();
    world_leave(world, 0);
    run(50);
    CU_ASSERT(is_first(1));
    end();
}

static void both_sides_of_a_partition_go_on_and_find_one_order_afterwards(void)
{
    begin_behind_node_0();
    for (uint32_t i = 1; i < 3; i++) {
        world_block(world, 0, i, true);
        world_block(world, i, 0, true);
    }
    run(GV_NOTICE_STALE_MS + 20);
    CU_ASSERT(is_first(0) && is_first(1));
    run(10000);
    world_heal(world);
    run(10000);
    CU_ASSERT(is_first(0) && !is_first(1));
    end();
}

/* The time on the way must not be added to the share's time at each notice. */
static void credit_grows_with_time_while_several_nodes_wait(void)
{
    begin_behind_node_0();
    run(20000);
    double waited_ms = (double)(wall_ms(0) - requests[0].since_ms);
    GV_ASSERT_THAT(waited_ms, >=, 20000);
    CU_ASSERT_DOUBLE_EQUAL((double)queue_status(0).credit_ms, waited_ms, waited_ms / 50);
    end();
}

GV_SUITE("scenario/queue_order",
         GV_CASE(the_turn_passes_between_nodes_within_milliseconds_whatever_their_clocks_say),
         GV_CASE(the_order_holds_in_a_mesh_that_relays),
         GV_CASE(a_retry_at_any_node_stays_ahead_whatever_the_clocks_say),
         GV_CASE(all_nodes_expect_the_same_wait_although_only_one_lets_requests_go),
         GV_CASE(nothing_is_sent_while_nobody_waits), GV_CASE(a_node_that_leaves_holds_nobody),
         GV_CASE(both_sides_of_a_partition_go_on_and_find_one_order_afterwards),
         GV_CASE(credit_grows_with_time_while_several_nodes_wait))
