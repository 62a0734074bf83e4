/*
 * Each lasting fault of vinesim does to the bytes what its name says.
 */
#include "support/gossip_peer.h"
#include "vinesim/world/paths.h"

static struct world *started(void)
{
    struct world *world = world_new(&(struct world_options){.node_count = 2, .seed = 1});
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    world_start_all(world);
    world_run(world, 2000);
    return world;
}

struct arrivals {
    uint64_t packets, session_bytes;
};

/* What node 1 gets in 1.5 s after the path from node 0 has got this fault. */
static struct arrivals arrivals_with(struct world_path path)
{
    struct world *world = started();
    paths_set(world, 0, 1, path);
    world_run(world, 10);
    struct gv_gossip_counters before = world_counters(world, 1);
    world_run(world, 1500);
    struct gv_gossip_counters after = world_counters(world, 1);
    world_free(world);
    return (struct arrivals){after.packets_received - before.packets_received,
                             after.bytes_received - before.bytes_received};
}

static void one_transport_is_blocked_while_the_other_is_open(void)
{
    struct arrivals got = arrivals_with((struct world_path){.drops_tcp = true});
    GV_ASSERT_THAT(got.packets, >, 0);
    CU_ASSERT_EQUAL(got.session_bytes, 0);
    got = arrivals_with((struct world_path){.drops_udp = true});
    CU_ASSERT_EQUAL(got.packets, 0);
    GV_ASSERT_THAT(got.session_bytes, >, 0);
}

static void a_lossy_path_loses_datagrams_but_no_bytes_of_a_session(void)
{
    struct arrivals all = arrivals_with((struct world_path){0});
    struct arrivals got = arrivals_with((struct world_path){.loss_percent = 60});
    GV_ASSERT_BETWEEN(got.packets, 1, all.packets * 3 / 4);
    GV_ASSERT_THAT(got.session_bytes, >=, all.session_bytes);
}

static void a_session_stalls_at_its_first_message_above_the_mtu(void)
{
    struct world *world = started();
    size_t most = 576 - WORLD_PACKET_OVERHEAD_BYTES;
    paths_set(world, 0, 1, (struct world_path){.mtu_bytes = 576});
    CU_ASSERT_TRUE(paths_send_datagram(world, 0, 1, &world->nodes[1].addr, most));
    CU_ASSERT_FALSE(paths_send_datagram(world, 0, 1, &world->nodes[1].addr, most + 1));
    world_set_load(world, 0, 0, 1);
    world_run(world, 100);
    CU_ASSERT_EQUAL(world->nodes[1].load_sum[0], 1);
    (void)world_publish(world, 0, 0, 64);
    world_run(world, 100);
    world_set_load(world, 0, 0, 2);
    world_run(world, 1000);
    CU_ASSERT_EQUAL(world->nodes[1].load_sum[0], 1);
    paths_mend(world);
    world_run(world, 100);
    CU_ASSERT_EQUAL(world->nodes[1].load_sum[0], 2);
    world_free(world);
}

static void only_a_reply_through_the_mapping_passes_nat(void)
{
    struct world *world = started();
    paths_set_nat(world, 1, true);
    struct gv_addr outside = paths_source(world, 1);
    CU_ASSERT_TRUE(paths_can_dial(world, 1, 0));
    CU_ASSERT_FALSE(paths_can_dial(world, 0, 1));
    CU_ASSERT_FALSE(paths_send_datagram(world, 0, 1, &outside, 1));
    CU_ASSERT_TRUE(paths_send_datagram(world, 1, 0, &world->nodes[0].addr, 1));
    CU_ASSERT_TRUE(paths_send_datagram(world, 0, 1, &outside, 1));
    CU_ASSERT_FALSE(paths_send_datagram(world, 0, 1, &world->nodes[1].addr, 1));
    world_kill(world, 1);
    world_run(world, 30000);
    CU_ASSERT_FALSE(paths_send_datagram(world, 0, 1, &outside, 1));
    world_free(world);
}

static void a_delay_shows_in_the_round_trip(void)
{
    struct world *world = started();
    paths_set(world, 0, 1, (struct world_path){.delay_us = 100000});
    world_run(world, 10000);
    GV_ASSERT_BETWEEN(gv_peer_record(world->nodes[1].engine, "n00").rtt_us / 1000, 100, 105);
    world_free(world);
}

GV_SUITE("sim/paths", GV_CASE(one_transport_is_blocked_while_the_other_is_open),
         GV_CASE(a_lossy_path_loses_datagrams_but_no_bytes_of_a_session),
         GV_CASE(a_session_stalls_at_its_first_message_above_the_mtu),
         GV_CASE(only_a_reply_through_the_mapping_passes_nat),
         GV_CASE(a_delay_shows_in_the_round_trip))
