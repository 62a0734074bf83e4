/*
 * Each invariant that vinesim checks is violated on purpose: the check must find it.
 */
#include "gossip/gossip_internal.h"
#include "support/suite.h"
#include "vinesim/world/sealing.h"

#include <string.h>

static struct world *started(struct world_options options)
{
    options.node_count = 3;
    options.seed = 11;
    struct world *world = world_new(&options);
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    world_start_all(world);
    world_run(world, 2000);
    for (uint32_t i = 0; i < 30; i++) {
        (void)world_publish(world, i % 3, 0, 8);
        world_run(world, 10);
    }
    world_run(world, 1000);
    return world;
}

static bool all_checks_pass(struct world *world)
{
    uint64_t took_ms;
    return world_check_converges(world, 5000, &took_ms) && world_check_no_gap(world) &&
           world_check_no_resurrection(world) && world_check_watermarks(world) &&
           world_check_replay(world) && world_check_caps(world) && world_check_quiet(world, 0) &&
           world->wrong[0] == '\0';
}

static bool reports(const struct world *world, const char *what)
{
    return strstr(world->wrong, what) != NULL;
}

static void a_cluster_without_faults_passes_all_checks(void)
{
    struct world *world = started((struct world_options){.is_sealed = true});
    CU_ASSERT(all_checks_pass(world));
    world_free(world);
}

static void an_unpublished_entry_is_a_difference(void)
{
    struct world *world = started((struct world_options){0});
    uint64_t took_ms;
    (void)world_slip(world, 0, 0, 4);
    CU_ASSERT_FALSE(world_check_converges(world, 5000, &took_ms));
    CU_ASSERT(reports(world, "live sets"));
    world_free(world);
}

static void an_operation_that_no_node_received_is_a_gap(void)
{
    struct world *world = started((struct world_options){0});
    world->nodes[1].published += 1; /* an operation that no other node received */
    CU_ASSERT_FALSE(world_check_no_gap(world));
    CU_ASSERT(reports(world, "of n01's"));
    world_free(world);
}

static void a_node_that_missed_a_restart_does_not_agree(void)
{
    struct world *world = started((struct world_options){0});
    uint64_t took_ms;
    world->nodes[0].sees_boot[1] += 1; /* alive, but seen with an earlier boot id */
    CU_ASSERT_FALSE(world_agrees(world));
    CU_ASSERT_FALSE(world_check_converges(world, 500, &took_ms));
    CU_ASSERT(reports(world, "does not see who is alive"));
    world_free(world);
}

static void an_unpublished_watermark_is_found(void)
{
    for (uint32_t check = 0; check < 2; check++) {
        struct world *world = started((struct world_options){0});
        struct gv_operation operation;
        gv_tries_forget(world->nodes[1].tries, "*", 0, GV_WATERMARK_RESTARTED,
                        world_now(world, 1).wall_ms, &operation);
        CU_ASSERT_FALSE(check == 0 ? world_check_no_resurrection(world)
                                   : world_check_watermarks(world));
        CU_ASSERT(reports(world, check == 0 ? "below its floor" : "floors"));
        world_free(world);
    }
}

static void an_operation_that_is_not_idempotent_is_found(void)
{
    struct world *world = started((struct world_options){0});
    (void)world_slip(world, 0, 0, 4); /* n01 lacks it, so applying all of n00 again has an effect */
    CU_ASSERT_FALSE(world_check_replay(world));
    CU_ASSERT(reports(world, "had an effect"));
    world_free(world);
}

static void a_worker_share_and_a_queue_over_their_limits_are_found(void)
{
    struct world *world = started((struct world_options){0});
    world->options.worker_blocks = 100;
    CU_ASSERT_FALSE(world_check_caps(world));
    CU_ASSERT(reports(world, "which has room for 100"));
    world_free(world);
    world = started((struct world_options){0});
    world->queue_peak_bytes = WORLD_QUEUE_BYTES + 1;
    CU_ASSERT_FALSE(world_check_caps(world));
    CU_ASSERT(reports(world, "queue"));
    world_free(world);
}

static void a_falling_incarnation_is_found(void)
{
    struct world *world = started((struct world_options){0});
    world->nodes[0].sees_incarnation[1] = UINT64_MAX;
    world_kill(world, 1);
    world_run(world, 3000);
    world_start(world, 1);
    world_run(world, 3000);
    CU_ASSERT(reports(world, "incarnation of n01 fell"));
    world_free(world);
}

static void a_false_death_is_found(void)
{
    struct world *world = started((struct world_options){0});
    world_run(world, 11000);
    for (uint32_t i = 1; i < 3; i++) { /* world_block() would record a cause */
        world->blocked[0][i] = 1;
        world->blocked[i][0] = 1;
    }
    world_run(world, 10000);
    GV_ASSERT_THAT(world->false_deaths, >, 0);
    CU_ASSERT(reports(world, "dead without cause"));
    world_free(world);
}

static void a_replayed_packet_that_is_accepted_is_found(void)
{
    struct world *world = started((struct world_options){.is_sealed = true});
    for (uint32_t i = 0; i < 3; i++) { /* this empties the replay windows */
        sealing_start(world->sealing, i);
        for (uint32_t j = 0; j < 3; j++) {
            sealing_trust(world->sealing, i, j, world->nodes[j].boot_id);
        }
    }
    for (uint32_t i = 0; i < 50; i++) {
        sealing_attack(world->sealing, HOSTILE_REPLAY);
    }
    world_run(world, 100);
    GV_ASSERT_THAT(sealing_counters(world->sealing)->hostile_accepted, >, 0);
    CU_ASSERT(reports(world, "believed a packet"));
    world_free(world);
}

static void hostile_packets_are_refused(void)
{
    struct world *world = started((struct world_options){.is_sealed = true, .corrupt = 0.01});
    for (uint32_t i = 0; i < 2000; i++) {
        sealing_attack(world->sealing, (enum hostile_kind)(i % HOSTILE_KIND_COUNT));
        world_run(world, i % 4 == 0);
    }
    world_run(world, 1000);
    const struct sealing_counters *counters = sealing_counters(world->sealing);
    CU_ASSERT_EQUAL(counters->hostile_sent, 2000);
    CU_ASSERT_EQUAL(counters->hostile_accepted, 0);
    GV_ASSERT_THAT(counters->packets_opened, >, 0);
    GV_ASSERT_THAT(counters->packets_refused, >, 0); /* the damaged ones */
    CU_ASSERT_STRING_EQUAL(world->wrong, "");
    world_free(world);
}

static void of_two_nodes_with_one_identity_the_newer_process_stops(void)
{
    struct world *world = started((struct world_options){0});
    world_start_twin(world, 1);
    CU_ASSERT_EQUAL(world_holders(world, 1, NULL), 2);
    world_run(world, 2000);
    CU_ASSERT_EQUAL(world_holders(world, 1, NULL), 1);
    CU_ASSERT_TRUE(world_is_up(world, 1));
    CU_ASSERT(all_checks_pass(world));
    world_free(world);
}

static void a_running_node_that_stops_for_a_copy_is_found(void)
{
    struct world *world = started((struct world_options){0});
    world_start_twin(world, 1);
    world->nodes[3].engine->synced = true; /* the copy claims to have served for longer */
    world->nodes[3].engine->options.incarnation = 1;
    world_run(world, 2000);
    CU_ASSERT(reports(world, "n01 was running, and stopped for a copy"));
    world_free(world);
}

static void a_stranger_that_is_admitted_is_found(void)
{
    for (uint32_t has_our_seed = 0; has_our_seed < 2; has_our_seed++) {
        struct world *world = started((struct world_options){.has_named_seeds = true});
        world_leave(world, 2);
        CU_ASSERT_TRUE_FATAL(world_start_stranger(world, 2, 2));
        if (has_our_seed) {
            world->nodes[4].engine->options.seed_ids = world->nodes[0].engine->options.seed_ids;
        }
        world_run(world, 5000);
        CU_ASSERT_EQUAL(reports(world, "admits a stranger"), has_our_seed);
        world_start(world, 2);
        CU_ASSERT_FALSE(world_has_stranger(world));
        CU_ASSERT_EQUAL(all_checks_pass(world), !has_our_seed);
        world_free(world);
    }
}

static void a_session_of_one_byte_per_second_does_not_delay_other_nodes(void)
{
    struct world *world = started((struct world_options){0});
    world_set_rate(world, 2, 1);
    uint64_t fingerprint = 0;
    for (uint32_t i = 0; i < 2000; i++) {
        fingerprint = world_publish(world, 0, i, 60);
        world_run(world, 5);
    }
    world_run(world, 1000);
    CU_ASSERT_NOT_EQUAL(fingerprint, 0);
    struct gv_tries_stats stats[2];
    gv_tries_stats(world->nodes[0].tries, &stats[0]);
    gv_tries_stats(world->nodes[1].tries, &stats[1]);
    CU_ASSERT_EQUAL(stats[0].blocks, stats[1].blocks);
    world_set_rate(world, 2, 0);
    uint64_t took_ms;
    CU_ASSERT(world_check_converges(world, 40000, &took_ms));
    CU_ASSERT(world_check_caps(world));
    world_free(world);
}

static uint64_t repaired(const struct world *world)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        sum += world_counters(world, i).operations_mended;
    }
    return sum;
}

/* Comparing live entries can hide a bug in logs or snapshots. As long as no node stops while it
 * sends a snapshot, the comparison must find nothing to repair. */
static void logs_and_snapshots_deliver_every_operation(void)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct world_options options = {.node_count = 6, .seed = seed};
        options.engine.log_operations = seed % 2 == 0 ? 32 : 0;
        options.engine.log_bytes = options.engine.log_operations != 0 ? 64 * 1024 : 0;
        struct world *world = world_new(&options);
        CU_ASSERT_PTR_NOT_NULL_FATAL(world);
        world_start_all(world);
        world_run(world, 2000);
        for (uint32_t i = 0; i < 600; i++) {
            (void)world_publish(world, i % 6, i, 16);
            (void)world_publish_repeated(world, i % 6, i, i / 6);
            world_run(world, 5);
            if (i % 100 == 50) {
                world_kill(world, i / 100);
            } else if (i % 100 == 90) {
                world_start(world, i / 100);
            }
        }
        uint64_t took_ms;
        CU_ASSERT(world_check_converges(world, 2000, &took_ms));
        world_run(world, 61000); /* nodes compare their live entries once a minute */
        CU_ASSERT_EQUAL(repaired(world), 0);
        CU_ASSERT_STRING_EQUAL(world->wrong, "");
        world_free(world);
    }
}

/* Entries younger than 10 s are not evicted, even over the capacity; checked at 9 s and at 11 s. */
static void young_entries_are_not_evicted(void)
{
    struct world *world =
        world_new(&(struct world_options){.node_count = 3, .seed = 11, .worker_blocks = 100});
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    world_start_all(world);
    world_run(world, 2000);
    for (uint32_t i = 0; i < 30; i++) {
        CU_ASSERT_NOT_EQUAL(world_publish(world, 0, 0, 60), 0);
    }
    struct gv_tries *tries = world->nodes[0].tries;
    world_run(world, 9000);
    world_sweep(world, 0);
    GV_ASSERT_THAT(gv_tries_worker_blocks(tries, "regular::llama", 0), >=, 30 * 58);
    world_run(world, 2000);
    world_sweep(world, 0);
    GV_ASSERT_THAT(gv_tries_worker_blocks(tries, "regular::llama", 0), <=, 133);
    uint64_t took_ms;
    CU_ASSERT(world_check_converges(world, 1000, &took_ms));
    CU_ASSERT(world_check_watermarks(world) && world_check_caps(world));
    world_free(world);
}

/* Node 0 has a record that is dated too far ahead for the others, and sends it again and again. */
static void repairs_that_never_end_are_found(void)
{
    struct world *world = started((struct world_options){.seed = 0});
    struct gv_shared_record drain = {.kind = GV_KIND_DRAIN, .key = GV_SLICE("http://w")};
    world->nodes[0].skew_ms = 3 * 24 * 3600 * 1000;
    CU_ASSERT_EQUAL(gv_gossip_put_shared(world->nodes[0].engine, &drain, world_now(world, 0)),
                    GV_OK);
    world_settle(world, 0);
    CU_ASSERT_FALSE(world_check_quiet(world, 10000));
    CU_ASSERT(reports(world, "still repair or request"));
    world_free(world);
}

static void requests_for_records_count_as_repairs(void)
{
    struct world *world = started((struct world_options){.seed = 0});
    CU_ASSERT_EQUAL(world->state_requests, 0);
    gv_pull_node_state(world->nodes[1].engine, gv_sessions_at(world->nodes[1].engine, 0), 1);
    world_settle(world, 1);
    CU_ASSERT_FALSE(world_check_quiet(world, 0));
    CU_ASSERT_EQUAL(world->state_requests, 1);
    world_free(world);
}

static void a_refused_record_is_found(void)
{
    struct world *world = started((struct world_options){.seed = 0});
    Mesh__KeptPlaces__Place place = MESH__KEPT_PLACES__PLACE__INIT, *list = &place;
    Mesh__KeptPlaces kept = MESH__KEPT_PLACES__INIT;
    kept.places = &list;
    kept.n_places = 1;
    struct gv_node_record record = {
        .kind = GV_KIND_KEPT_PLACES, .key = GV_SLICE("it has no key"), .kept_places = &kept};
    gv_gossip_put_own(world->nodes[2].engine, &record, world_now(world, 2));
    CU_ASSERT_FALSE(world_check_quiet(world, 0));
    CU_ASSERT(reports(world, "n02 has counted 0 malformed messages and 1 refused records"));
    world_free(world);
}

static void a_malformed_datagram_is_found(void)
{
    struct world *world = started((struct world_options){.seed = 0});
    gv_gossip_packet(world->nodes[1].engine, &world->nodes[0].addr, "n00", gv_slice_text("\xff"),
                     world_now(world, 1));
    CU_ASSERT_FALSE(world_check_quiet(world, 0));
    CU_ASSERT(reports(world, "n01 has counted 1 malformed messages"));
    world_free(world);
}

GV_SUITE("sim/checkers", GV_CASE(logs_and_snapshots_deliver_every_operation),
         GV_CASE(young_entries_are_not_evicted),
         GV_CASE(a_cluster_without_faults_passes_all_checks),
         GV_CASE(an_unpublished_entry_is_a_difference),
         GV_CASE(an_operation_that_no_node_received_is_a_gap),
         GV_CASE(a_node_that_missed_a_restart_does_not_agree),
         GV_CASE(an_unpublished_watermark_is_found),
         GV_CASE(an_operation_that_is_not_idempotent_is_found),
         GV_CASE(a_worker_share_and_a_queue_over_their_limits_are_found),
         GV_CASE(repairs_that_never_end_are_found), GV_CASE(requests_for_records_count_as_repairs),
         GV_CASE(a_refused_record_is_found), GV_CASE(a_malformed_datagram_is_found),
         GV_CASE(a_falling_incarnation_is_found), GV_CASE(a_false_death_is_found),
         GV_CASE(a_running_node_that_stops_for_a_copy_is_found),
         GV_CASE(a_stranger_that_is_admitted_is_found),
         GV_CASE(a_replayed_packet_that_is_accepted_is_found), GV_CASE(hostile_packets_are_refused),
         GV_CASE(of_two_nodes_with_one_identity_the_newer_process_stops),
         GV_CASE(a_session_of_one_byte_per_second_does_not_delay_other_nodes))
