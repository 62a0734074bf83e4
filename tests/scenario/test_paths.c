/* Links that work in one direction, for one transport or for small packets only. Each case is a
 * rule that vinesim has found broken. */
#include "cluster.h"
#include "vinesim/world/paths.h"

static const struct world_path nothing = {.drops_udp = true, .drops_tcp = true};
static const struct world_path no_udp = {.drops_udp = true};
static const struct world_path small_mtu = {.mtu_bytes = 1400};

static struct world *started(uint32_t nodes)
{
    return start_cluster((struct world_options){.node_count = nodes, .seed = 1}, 3000);
}

static void set_both(struct world *world, uint32_t a, uint32_t b, struct world_path path)
{
    paths_set(world, a, b, path);
    paths_set(world, b, a, path);
}

/* The operations leave in one message, which is larger than the MTU. */
static void publish_much(struct world *world, uint32_t node)
{
    gv_gossip_hold(world->nodes[node].engine);
    for (uint32_t i = 0; i < 40; i++) {
        (void)world_publish(world, node, 0, 64);
    }
    gv_gossip_release(world->nodes[node].engine, world_now(world, node));
    world_settle(world, node);
}

/* For so many seconds, all that `from` publishes is at `to` within half a second. */
static void expect_flow(struct world *world, uint32_t from, uint32_t to, uint32_t seconds)
{
    for (uint32_t load = 1; load <= 2 * seconds; load++) {
        publish_much(world, from);
        world_set_load(world, from, 0, load);
        world_run(world, 500);
        GV_ASSERT_THAT_FATAL(world->nodes[to].load_sum[from], ==, load);
        CU_ASSERT_TRUE_FATAL(digests_agree(world, from, to));
    }
}

static uint64_t suspicions(const struct world *world)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        sum += world_counters(world, i).suspicions;
    }
    return sum;
}

static void a_node_that_gets_no_datagrams_learns_of_the_return_of_a_member(void)
{
    struct world *world = started(3);
    world_kill(world, 2);
    world_run(world, 3000);
    CU_ASSERT_EQUAL(world->nodes[1].sees[2], GV_MEMBER_DEAD);
    paths_set_nat(world, 1, true);
    paths_set_nat(world, 2, true);
    world_run(world, 1000);
    world_start(world, 2);
    expect_agreement(world, 5000);
    world_run(world, 5000);
    expect_flow(world, 2, 1, 5);
    end(world);
}

static void a_peer_that_does_not_hear_this_node_is_no_detour(void)
{
    for (uint32_t deaf = 0; deaf < 2; deaf++) {
        struct world *world = started(4);
        set_both(world, 2, 3, nothing);
        paths_set(world, 2, deaf, nothing);
        world_run(world, 7000);
        expect_flow(world, 3, 2, 5);
        end(world);
    }
}

static void a_link_that_stalls_again_and_again_keeps_its_detour(void)
{
    struct world *world = started(3);
    set_both(world, 1, 2, small_mtu);
    publish_much(world, 1);
    world_run(world, 5000);
    expect_flow(world, 1, 2, 40);
    GV_ASSERT_THAT(world_counters(world, 2).sessions_silent, >, 3);
    paths_mend(world);
    world_run(world, GV_DOUBTED_LINK_MS + 7000);
    uint64_t relayed = world_counters(world, 0).batches_relayed;
    expect_flow(world, 1, 2, 1);
    CU_ASSERT_EQUAL(world_counters(world, 0).batches_relayed, relayed);
    end(world);
}

static void a_link_that_has_stalled_is_still_a_detour_if_there_is_no_other(void)
{
    struct world *world = started(3);
    set_both(world, 1, 2, nothing);
    set_both(world, 0, 2, small_mtu);
    publish_much(world, 0);
    world_run(world, 6000);
    CU_ASSERT_EQUAL(world_counters(world, 2).sessions_silent, 1);
    set_both(world, 0, 2, (struct world_path){0});
    world_run(world, 5000);
    expect_flow(world, 1, 2, 3);
    end(world);
}

/* The log of node 1 is too short for what node 2 lacks, and node 0 keeps no batches. */
static void a_snapshot_comes_over_the_detour_and_not_over_the_link_that_stalls(void)
{
    struct world_options options = {.node_count = 3, .seed = 1};
    options.engine.log_operations = 16;
    options.engine.batch_cache_bytes = 1;
    struct world *world = start_cluster(options, 3000);
    set_both(world, 1, 2, small_mtu);
    publish_much(world, 1);
    world_run(world, 8000);
    uint64_t sent = world_counters(world, 0).snapshots_sent;
    uint64_t received = world_counters(world, 2).snapshots_received;
    publish_much(world, 1);
    world_cut(world, 0, 1); /* with the batch on its way */
    world_cut(world, 1, 2);
    expect_agreement(world, 3000);
    CU_ASSERT_EQUAL(world_counters(world, 0).snapshots_sent, sent + 1);
    CU_ASSERT_EQUAL(world_counters(world, 2).snapshots_received, received + 1);
    end(world);
}

/* The State of node 2 stalls, so node 1 sends it no operations. It does send its records. */
static void a_session_that_brings_no_digest_is_no_link(void)
{
    struct world *world = started(3);
    set_both(world, 1, 2, no_udp);
    paths_set(world, 2, 1, (struct world_path){.drops_udp = true, .mtu_bytes = 300});
    world_cut(world, 1, 2);
    for (uint32_t load = 101; load <= 107; load++) {
        world_set_load(world, 1, 0, load);
        world_run(world, 1000);
    }
    expect_flow(world, 1, 2, 10);
    end(world);
}

static void in_a_mesh_that_relays_a_node_without_datagrams_causes_no_suspicion(void)
{
    struct world *world = started(48);
    paths_set_nat(world, 7, true);
    for (uint32_t i = 0; i < 48; i++) {
        set_both(world, 30, i, no_udp);
    }
    world_run(world, 10000);
    uint64_t before = suspicions(world);
    world_run(world, 10000);
    CU_ASSERT_EQUAL(suspicions(world), before);
    expect_flow(world, 7, 30, 1);
    world_vanish(world, 7);
    expect_agreement(world, 10000);
    end(world);
}

static void a_node_that_is_cut_off_from_a_mesh_that_relays_gives_all_members_up(void)
{
    struct world *world = started(80);
    for (uint32_t i = 1; i < 80; i++) {
        cut(world, 0, i);
    }
    for (uint32_t second = 0; second < 100 && gv_gossip_active(world->nodes[0].engine) > 1;
         second++) {
        world_renew_blocks(world);
        world_run(world, 1000);
    }
    CU_ASSERT_EQUAL(gv_gossip_active(world->nodes[0].engine), 1);
    end(world);
}

GV_SUITE("scenario/paths", GV_CASE(a_node_that_gets_no_datagrams_learns_of_the_return_of_a_member),
         GV_CASE(a_peer_that_does_not_hear_this_node_is_no_detour),
         GV_CASE(a_link_that_stalls_again_and_again_keeps_its_detour),
         GV_CASE(a_link_that_has_stalled_is_still_a_detour_if_there_is_no_other),
         GV_CASE(a_snapshot_comes_over_the_detour_and_not_over_the_link_that_stalls),
         GV_CASE(a_session_that_brings_no_digest_is_no_link),
         GV_CASE(in_a_mesh_that_relays_a_node_without_datagrams_causes_no_suspicion),
         GV_CASE(a_node_that_is_cut_off_from_a_mesh_that_relays_gives_all_members_up))
