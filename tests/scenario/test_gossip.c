/*
 * Meshes of two to five nodes, in virtual time: nodes join, leave, die, are cut off, or are wrongly
 * taken for dead.
 */
#include "cluster.h"

static struct world *started(uint32_t nodes, uint32_t log_operations)
{
    struct world_options options = {.node_count = nodes, .seed = 42};
    options.engine.log_operations = log_operations;
    return start_cluster(options, 1500);
}

static void nodes_that_start_together_find_each_other_and_are_ready(void)
{
    struct world *world = started(3, 0);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT(gv_gossip_is_ready(world->nodes[i].engine));
        GV_ASSERT_THAT(world->nodes[i].ready_at_us, <, 1000000);
        struct gv_member members[4];
        CU_ASSERT_EQUAL(gv_gossip_members(world->nodes[i].engine, members, 4), 3);
        for (uint32_t j = 0; j < 3; j++) {
            CU_ASSERT_EQUAL(members[j].status, GV_MEMBER_ALIVE);
            CU_ASSERT_EQUAL(members[j].connected, j != i);
        }
    }
    end(world);
}

static void two_nodes_keep_one_session(void)
{
    struct world *world = started(2, 0);
    uint32_t open = 0;
    for (size_t i = 0; i < world->connection_count; i++) {
        open += world->connections[i].end[0].open && world->connections[i].end[1].open;
    }
    CU_ASSERT_EQUAL(open, 1);
    end(world);
}

static void a_node_without_seeds_is_ready_at_once(void)
{
    struct world *world = started(1, 0);
    GV_ASSERT_THAT(world->nodes[0].ready_at_us, <=, 1000);
    end(world);
}

/* Both sides of the limit: not ready at 4,999 ms, ready at 5,000. */
static void a_node_that_reaches_no_seed_is_ready_after_the_timeout(void)
{
    struct world *world = world_new(&(struct world_options){.node_count = 2, .seed = 1});
    world_start(world, 0);
    world_run(world, 4990);
    CU_ASSERT_FALSE(gv_gossip_is_ready(world->nodes[0].engine));
    world_run(world, 20);
    CU_ASSERT(gv_gossip_is_ready(world->nodes[0].engine));
    end(world);
}

static void an_operation_reaches_all_nodes_within_25_ms(void)
{
    struct world *world = started(5, 0);
    uint64_t print = world_publish(world, 2, 0, 1);
    CU_ASSERT_NOT_EQUAL(print, 0);
    world_run(world, 25);
    for (uint32_t i = 0; i < 5; i++) {
        CU_ASSERT_EQUAL(depth_at(world, i, 0, print), 1);
    }
    end(world);
}

static void a_forgotten_worker_is_forgotten_everywhere(void)
{
    struct world *world = started(3, 0);
    uint64_t print = world_publish(world, 0, 0, 1);
    world_run(world, 100);
    world_forget(world, 1, 0);
    world_run(world, 100);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(depth_at(world, i, 0, print), 0);
    }
    expect_agreement(world, 0);
    end(world);
}

static void a_cut_session_resumes_without_loss_or_snapshot(void)
{
    struct world *world = started(2, 0);
    uint64_t snapshots = world_counters(world, 0).snapshots_sent;
    for (uint32_t i = 0; i < 200; i++) {
        (void)world_publish(world, i % 2, i, 8);
        world_run(world, 2);
        if (i % 40 == 20) {
            world_cut(world, 0, 1);
        }
    }
    expect_agreement(world, 3000);
    CU_ASSERT_EQUAL(world_counters(world, 0).snapshots_sent, snapshots);
    GV_ASSERT_THAT(world_counters(world, 0).ranges_sent, >, 0);
    end(world);
}

/* The log holds 32 operations, and 200 are missed: only a snapshot can help. */
static void a_node_that_lags_beyond_the_log_takes_a_snapshot(void)
{
    struct world *world = started(2, 32);
    uint64_t snapshots = world_counters(world, 0).snapshots_sent;
    cut(world, 0, 1);
    world_run(world, 4000);
    for (uint32_t i = 0; i < 200; i++) {
        (void)world_publish(world, 0, i, 8);
    }
    world_heal(world);
    expect_agreement(world, 10000);
    GV_ASSERT_THAT(world_counters(world, 0).snapshots_sent, >, snapshots);
    end(world);
}

/* Exactly as many as the log holds. */
static void a_node_that_lags_within_the_log_gets_the_missing_range(void)
{
    struct world *world = started(2, 32);
    uint64_t snapshots = world_counters(world, 0).snapshots_sent;
    cut(world, 0, 1);
    world_run(world, 4000);
    for (uint32_t i = 0; i < 32; i++) {
        CU_ASSERT_NOT_EQUAL(world_publish(world, 0, i, 8), 0);
    }
    world_heal(world);
    expect_agreement(world, 10000);
    CU_ASSERT_EQUAL(world_counters(world, 0).snapshots_sent, snapshots);
    end(world);
}

/* Cut node 1 off for `ms`, in which it misses a prompt and the removal of a worker. Returns how
 * many snapshots it takes to agree again. */
static uint64_t snapshots_after_a_partition(uint64_t ms)
{
    struct world *world = started(2, 0);
    uint64_t snapshots = world_counters(world, 0).snapshots_sent;
    uint64_t old_print = world_publish(world, 1, 0, 1);
    world_run(world, 100);
    cut(world, 0, 1);
    world_run(world, 4000);
    world_forget(world, 0, 0);
    uint64_t new_print = world_publish(world, 0, 2, 1);
    world_run(world, ms);
    world_heal(world);
    expect_agreement(world, 40000);
    CU_ASSERT_EQUAL(depth_at(world, 1, 0, old_print), 0);
    CU_ASSERT_EQUAL(depth_at(world, 1, 2, new_print), 1);
    snapshots = world_counters(world, 0).snapshots_sent - snapshots;
    end(world);
    return snapshots;
}

static void operations_are_kept_for_ten_minutes_and_then_come_by_snapshot(void)
{
    CU_ASSERT_EQUAL(snapshots_after_a_partition(550000), 0);
    GV_ASSERT_THAT(snapshots_after_a_partition(610000), >, 0);
}

static void a_killed_node_is_dead_within_a_second_and_its_loads_vanish(void)
{
    struct world *world = started(3, 0);
    world_set_load(world, 2, 0, 7);
    world_run(world, 100);
    CU_ASSERT_EQUAL(world->nodes[0].load_sum[2], 7);
    world_kill(world, 2);
    world_run(world, 1000);
    for (uint32_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(world->nodes[i].sees[2], GV_MEMBER_DEAD);
        CU_ASSERT_EQUAL(world->nodes[i].load_sum[2], 0);
    }
    end(world);
}

static void a_vanished_host_is_dead_within_2300_ms(void)
{
    struct world *world = started(3, 0);
    world_vanish(world, 1);
    world_run(world, 2300);
    CU_ASSERT_EQUAL(world->nodes[0].sees[1], GV_MEMBER_DEAD);
    CU_ASSERT_EQUAL(world->nodes[2].sees[1], GV_MEMBER_DEAD);
    end(world);
}

/* The other side of both limits. A reset proves more than silence, so less time is needed. */
static void a_killed_node_is_not_dead_at_700_ms_nor_a_silent_one_at_2000_ms(void)
{
    struct world *world = started(4, 0);
    world_kill(world, 2);
    world_run(world, 700);
    CU_ASSERT_EQUAL(world->nodes[0].sees[2], GV_MEMBER_SUSPECT);
    world_run(world, 100);
    CU_ASSERT_EQUAL(world->nodes[0].sees[2], GV_MEMBER_DEAD);
    world_vanish(world, 1);
    world_run(world, 2000);
    CU_ASSERT_EQUAL(world->nodes[0].sees[1], GV_MEMBER_SUSPECT);
    CU_ASSERT_EQUAL(world->nodes[3].sees[1], GV_MEMBER_SUSPECT);
    end(world);
}

static void a_node_paused_for_two_seconds_is_suspect_but_not_dead(void)
{
    struct world *world = started(4, 0);
    world_pause(world, 1, 2000);
    world_run(world, 1000);
    CU_ASSERT_EQUAL(world->nodes[0].sees[1], GV_MEMBER_SUSPECT);
    world_run(world, 1050);
    for (uint32_t i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(world_counters(world, i).deaths, 0);
        if (i != 1) {
            CU_ASSERT_EQUAL(world->nodes[i].sees[1], GV_MEMBER_ALIVE);
        }
    }
    end(world);
}

static void a_node_that_was_paused_suspects_nobody(void)
{
    struct world *world = started(4, 0);
    uint64_t suspicions = world_counters(world, 1).suspicions;
    world_pause(world, 1, 2000);
    world_cut(world, 1, 2); /* it notices the reset when it goes on */
    world_run(world, 3500);
    CU_ASSERT_EQUAL(world_counters(world, 1).suspicions, suspicions);
    end(world);
}

/* Nodes 0 and 1 lose their session while 1 is paused, and 0 declares it dead. Nodes 2 and 3 still
 * have a session with 1. */
static void a_reported_death_is_only_a_suspicion_while_a_session_is_open(void)
{
    struct world *world = started(4, 0);
    world_pause(world, 1, 1900);
    world_cut(world, 0, 1);
    world_run(world, 1800);
    CU_ASSERT_EQUAL(world->nodes[2].sees[1], GV_MEMBER_SUSPECT);
    CU_ASSERT_EQUAL(world->nodes[3].sees[1], GV_MEMBER_SUSPECT);
    world_run(world, 200);
    CU_ASSERT_EQUAL(world->nodes[2].sees[1], GV_MEMBER_ALIVE);
    CU_ASSERT_EQUAL(world->nodes[3].sees[1], GV_MEMBER_ALIVE);
    end(world);
}

static void a_restarted_node_gets_back_its_own_operations_too(void)
{
    struct world *world = started(3, 0);
    uint64_t own = world_publish(world, 1, 0, 1);
    uint64_t other = world_publish(world, 0, 1, 1);
    world_run(world, 100);
    world_kill(world, 1);
    world_run(world, 3000);
    world_start(world, 1);
    world_run(world, 1000);
    CU_ASSERT(gv_gossip_is_ready(world->nodes[1].engine));
    CU_ASSERT_EQUAL(depth_at(world, 1, 0, own), 1);
    CU_ASSERT_EQUAL(depth_at(world, 1, 1, other), 1);
    expect_agreement(world, 3000);
    end(world);
}

/* The dead node had sent its last operation to one of the others only; the third still gets it. */
static void the_last_operations_of_a_dead_node_reach_all_others(void)
{
    struct world *world = started(3, 0);
    world_block(world, 0, 2, true);
    uint64_t print = world_publish(world, 0, 0, 1);
    world_run(world, 50);
    CU_ASSERT_EQUAL(depth_at(world, 1, 0, print), 1);
    CU_ASSERT_EQUAL(depth_at(world, 2, 0, print), 0);
    world_vanish(world, 0);
    world_heal(world);
    world_run(world, 8000);
    CU_ASSERT_EQUAL(depth_at(world, 2, 0, print), 1);
    expect_agreement(world, 3000);
    end(world);
}

static void a_wrong_suspicion_is_refuted_within_one_round_trip(void)
{
    struct world *world = started(3, 0);
    uint64_t refutations = world_counters(world, 1).refutations;
    world_cut(world, 0, 1); /* a reset session raises a suspicion at once */
    world_run(world, 3);
    GV_ASSERT_THAT(world_counters(world, 0).suspicions, >, 0);
    world_run(world, 30);
    GV_ASSERT_THAT(world_counters(world, 1).refutations, >, refutations);
    CU_ASSERT_EQUAL(world->nodes[0].sees[1], GV_MEMBER_ALIVE);
    CU_ASSERT_EQUAL(world->nodes[2].sees[1], GV_MEMBER_ALIVE);
    end(world);
}

static void a_node_declared_dead_while_paused_rejoins_by_itself(void)
{
    struct world *world = started(4, 0);
    world_pause(world, 3, 5000);
    world_run(world, 3000);
    CU_ASSERT_EQUAL(world->nodes[0].sees[3], GV_MEMBER_DEAD);
    (void)world_publish(world, 0, 0, 8);
    world_run(world, 2000);
    expect_agreement(world, 5000);
    end(world);
}

static void a_node_that_leaves_is_never_declared_dead(void)
{
    struct world *world = started(3, 0);
    uint64_t print = world_publish(world, 2, 0, 1);
    world_leave(world, 2);
    for (uint32_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(world->nodes[i].sees[2], GV_MEMBER_LEFT);
        CU_ASSERT_EQUAL(depth_at(world, i, 0, print), 1);
    }
    world_run(world, 5000);
    CU_ASSERT_EQUAL(world->nodes[0].sees[2], GV_MEMBER_LEFT);
    CU_ASSERT_EQUAL(world_counters(world, 0).deaths, 0);
    end(world);
}

/* Nodes 0 and 1 come back and know only each other as seeds; node 2 has no seeds. It dials the
 * addresses where they were. */
static void members_that_died_or_left_are_dialed_until_they_are_back(void)
{
    for (int leaves = 0; leaves < 2; leaves++) {
        struct world *world =
            world_new(&(struct world_options){.node_count = 3, .seed = 42, .knows_few = true});
        CU_ASSERT_PTR_NOT_NULL_FATAL(world);
        world_start_all(world);
        world_run(world, 1500);
        gv_gossip_seeds(world->nodes[2].engine, NULL, 0, world_now(world, 2));
        for (uint32_t i = 0; i < 2; i++) {
            (leaves ? world_leave : world_kill)(world, i);
        }
        world_run(world, 4000);
        for (uint32_t i = 0; i < 2; i++) {
            CU_ASSERT_EQUAL(world->nodes[2].sees[i], leaves ? GV_MEMBER_LEFT : GV_MEMBER_DEAD);
            world_start(world, i);
        }
        world_run(world, 10000);
        for (uint32_t i = 0; i < 2; i++) {
            CU_ASSERT_EQUAL(world->nodes[2].sees[i], GV_MEMBER_ALIVE);
            CU_ASSERT_EQUAL(world->nodes[i].sees[2], GV_MEMBER_ALIVE);
        }
        end(world);
    }
}

static void a_partitioned_cluster_works_on_and_agrees_when_healed(void)
{
    struct world *world = started(4, 0);
    for (uint32_t a = 0; a < 4; a++) {
        for (uint32_t b = 0; b < 4; b++) {
            world_block(world, a, b, (a < 2) != (b < 2));
        }
    }
    for (uint32_t i = 0; i < 400; i++) {
        (void)world_publish(world, i % 4, i, 4);
        world_run(world, 50);
    }
    CU_ASSERT_EQUAL(world->nodes[0].sees[3], GV_MEMBER_DEAD);
    CU_ASSERT_EQUAL(world->nodes[0].sees[1], GV_MEMBER_ALIVE);
    world_heal(world);
    expect_agreement(world, 5000);
    end(world);
}

/* Node 1 gets nothing from node 0, but can send to it: indirect probes keep both alive. */
static void a_one_way_cut_kills_nobody_while_others_can_probe(void)
{
    struct world *world = started(5, 0);
    for (uint32_t a = 0; a < 5; a++) {
        world->nodes[a].disturbed_at_us = 0;
    }
    world->blocked[0][1] = true; /* datagrams and session bytes of 0 do not reach 1 */
    world_run(world, 6000);
    for (uint32_t i = 0; i < 5; i++) {
        if (i != 0) {
            CU_ASSERT_NOT_EQUAL(world->nodes[i].sees[0], GV_MEMBER_DEAD);
        }
        if (i != 1) {
            CU_ASSERT_NOT_EQUAL(world->nodes[i].sees[1], GV_MEMBER_DEAD);
        }
    }
    world->blocked[0][1] = false;
    expect_agreement(world, 5000);
    end(world);
}

/* Positions agree, so only a comparison of the live sets can find the difference. */
static void live_sets_that_differ_despite_equal_logs_are_repaired_without_a_snapshot(void)
{
    struct world *world = started(3, 0);
    for (uint32_t i = 0; i < 50; i++) {
        (void)world_publish(world, i % 3, i, 24);
    }
    world_run(world, 100);
    uint64_t first = world_slip(world, 0, 0, 40), second = world_slip(world, 2, 1, 3);
    uint64_t snapshots[3];
    for (uint32_t i = 0; i < 3; i++) {
        snapshots[i] = world_counters(world, i).snapshots_received;
    }
    CU_ASSERT_FALSE(world_agrees(world));
    world_run(world, 59000);
    CU_ASSERT_FALSE(world_agrees(world)); /* they are compared every 60 s, and must differ twice */
    world_run(world, 130000);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(depth_at(world, i, 0, first), 1);
        CU_ASSERT_EQUAL(depth_at(world, i, 1, second), 1);
        CU_ASSERT_EQUAL(world_counters(world, i).snapshots_received, snapshots[i]);
    }
    expect_agreement(world, 0);
    end(world);
}

#define JOIN_OPERATIONS 4800

/* Three nodes hold 300,000 entries when a fourth starts. */
static struct world *before_the_fourth(void)
{
    struct world *world = world_new(&(struct world_options){.node_count = 4, .seed = 42});
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    for (uint32_t i = 0; i < 3; i++) {
        world_start(world, i);
    }
    world_run(world, 6000);
    for (uint32_t i = 0; i < JOIN_OPERATIONS; i++) {
        (void)world_publish(world, i % 3, i, 64);
        world_run(world, 1);
    }
    world_run(world, 1000);
    return world;
}

static void a_joining_node_takes_a_snapshot_from_several_donors(void)
{
    struct world *world = before_the_fourth();
    uint64_t before[3];
    for (uint32_t i = 0; i < 3; i++) {
        before[i] = world_counters(world, i).bytes_sent;
    }
    world_start(world, 3);
    world_run(world, 300);
    CU_ASSERT(gv_gossip_is_ready(world->nodes[3].engine));
    GV_ASSERT_THAT(world_counters(world, 3).snapshots_received, >=, 3);
    uint64_t most = 0, sum = 0;
    for (uint32_t i = 0; i < 3; i++) {
        uint64_t sent = world_counters(world, i).bytes_sent - before[i];
        most = sent > most ? sent : most;
        sum += sent;
    }
    /* one donor may be replaced, when its session crossed with another */
    GV_ASSERT_THAT(most, <, sum * 3 / 4);
    /* each entry once: 8 bytes and its share of the message */
    GV_ASSERT_THAT(sum, <, JOIN_OPERATIONS * 64 * 12);
    expect_agreement(world, 2000);
    end(world);
}

static void a_donor_that_dies_midway_is_replaced(void)
{
    struct world *world = before_the_fourth();
    world_start(world, 3);
    while (world_counters(world, 3).snapshots_received < 3) {
        world_run(world, 1);
    }
    world_run(world, 1);
    CU_ASSERT_FALSE(gv_gossip_is_ready(world->nodes[3].engine));
    world_kill(world, 1);
    world_run(world, 500);
    CU_ASSERT(gv_gossip_is_ready(world->nodes[3].engine));
    GV_ASSERT_THAT(world_counters(world, 3).snapshots_received, >, 3);
    world_run(world, 3000);
    expect_agreement(world, 3000);
    end(world);
}

static void live_sets_are_compared_and_repaired_on_demand(void)
{
    struct world *world = started(3, 0);
    for (uint32_t i = 0; i < 500; i++) {
        (void)world_publish(world, i % 3, i, 24);
    }
    world_run(world, 1100);
    uint64_t comparisons = world_counters(world, 1).comparisons;
    gv_gossip_compare(world->nodes[0].engine, world_now(world, 0));
    world_settle(world, 0);
    world_run(world, 1100);
    CU_ASSERT_EQUAL(world_counters(world, 1).comparisons, comparisons); /* equal: nothing to do */
    uint64_t print = world_slip(world, 0, 0, 4);
    uint64_t before = world->session_bytes;
    gv_gossip_compare(world->nodes[0].engine, world_now(world, 0));
    world_settle(world, 0);
    world_run(world, 50);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(depth_at(world, i, 0, print), 1);
    }
    GV_ASSERT_THAT(world_counters(world, 1).operations_mended, >, 0);
    /* the buckets that differ, not the set */
    GV_ASSERT_THAT(world->session_bytes - before, <, 30000);
    expect_agreement(world, 0);
    end(world);
}

static void malformed_messages_are_refused_and_counted(void)
{
    struct world *world = started(2, 0);
    struct gv_gossip *engine = world->nodes[0].engine;
    uint64_t session = 0;
    for (size_t i = 0; i < world->connection_count; i++) {
        session = world->connections[i].end[0].open ? i + 1 : session;
    }
    uint64_t malformed = gv_gossip_counters(engine)->malformed;
    CU_ASSERT_EQUAL(
        gv_gossip_message(engine, session, gv_slice_text("\xff\xff nonsense"), world_now(world, 0)),
        GV_EPROTO);
    world_settle(world, 0);
    CU_ASSERT_EQUAL(gv_gossip_message(engine, session, gv_slice_of(NULL, 0), world_now(world, 0)),
                    GV_EPROTO);
    world_settle(world, 0);
    gv_gossip_packet(engine, &world->nodes[1].addr, "n01", gv_slice_text("\x0a\xff"),
                     world_now(world, 0));
    world_settle(world, 0);
    CU_ASSERT_EQUAL(gv_gossip_counters(engine)->malformed, malformed + 3);
    (void)world_publish(world, 0, 0, 4);
    expect_agreement(world, 1000);
    end(world);
}

GV_SUITE("scenario/gossip", GV_CASE(nodes_that_start_together_find_each_other_and_are_ready),
         GV_CASE(two_nodes_keep_one_session), GV_CASE(a_node_without_seeds_is_ready_at_once),
         GV_CASE(a_node_that_reaches_no_seed_is_ready_after_the_timeout),
         GV_CASE(an_operation_reaches_all_nodes_within_25_ms),
         GV_CASE(a_forgotten_worker_is_forgotten_everywhere),
         GV_CASE(a_cut_session_resumes_without_loss_or_snapshot),
         GV_CASE(a_node_that_lags_beyond_the_log_takes_a_snapshot),
         GV_CASE(a_node_that_lags_within_the_log_gets_the_missing_range),
         GV_CASE(a_killed_node_is_dead_within_a_second_and_its_loads_vanish),
         GV_CASE(a_vanished_host_is_dead_within_2300_ms),
         GV_CASE(a_killed_node_is_not_dead_at_700_ms_nor_a_silent_one_at_2000_ms),
         GV_CASE(a_node_paused_for_two_seconds_is_suspect_but_not_dead),
         GV_CASE(a_node_that_was_paused_suspects_nobody),
         GV_CASE(a_reported_death_is_only_a_suspicion_while_a_session_is_open),
         GV_CASE(a_restarted_node_gets_back_its_own_operations_too),
         GV_CASE(the_last_operations_of_a_dead_node_reach_all_others),
         GV_CASE(a_wrong_suspicion_is_refuted_within_one_round_trip),
         GV_CASE(a_node_declared_dead_while_paused_rejoins_by_itself),
         GV_CASE(a_node_that_leaves_is_never_declared_dead),
         GV_CASE(members_that_died_or_left_are_dialed_until_they_are_back),
         GV_CASE(a_partitioned_cluster_works_on_and_agrees_when_healed),
         GV_CASE(a_one_way_cut_kills_nobody_while_others_can_probe),
         GV_CASE(live_sets_that_differ_despite_equal_logs_are_repaired_without_a_snapshot),
         GV_CASE(a_joining_node_takes_a_snapshot_from_several_donors),
         GV_CASE(a_donor_that_dies_midway_is_replaced),
         GV_CASE(live_sets_are_compared_and_repaired_on_demand),
         GV_CASE(malformed_messages_are_refused_and_counted),
         GV_CASE(operations_are_kept_for_ten_minutes_and_then_come_by_snapshot))
