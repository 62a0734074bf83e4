/*
 * Records of all kinds reach all nodes of a simulated cluster, and the checks of vinesim find it
 * when they do not.
 */
#include "support/suite.h"
#include "vinesim/world/records.h"

#include <string.h>

#define NODES 4

static struct gv_prng prng;

static struct world *started(uint64_t seed)
{
    struct world *world = world_new(&(struct world_options){.node_count = NODES, .seed = seed});
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    CU_ASSERT_PTR_NOT_NULL_FATAL(records_new(world));
    world_start_all(world);
    world_run(world, 2000);
    gv_prng_init(&prng, seed);
    for (uint32_t i = 0; i < 200; i++) {
        records_change_random(world->records, &prng, i % NODES);
        world_run(world, 5);
    }
    return world;
}

/* Every record has arrived, and all lifetimes are over. */
static struct world *settled(void)
{
    struct world *world = started(1);
    world_run(world, 4000);
    CU_ASSERT(records_check(world->records, 0));
    return world;
}

static void block(struct world *world, bool blocked)
{
    for (uint32_t a = 0; a < NODES; a++) {
        for (uint32_t b = 0; b < NODES; b++) {
            world_block(world, a, b, blocked && (a < 2) != (b < 2));
        }
    }
}

static bool reports(const struct world *world, const char *what)
{
    return strstr(world->wrong, what) != NULL;
}

static void records_reach_all_nodes_and_loads_vanish_with_their_node(void)
{
    struct world *world = started(1);
    CU_ASSERT(records_check(world->records, 1000));
    world_kill(world, 2);
    world_run(world, 3000);
    CU_ASSERT(records_check(world->records, 0));
    world_start(world, 2);
    CU_ASSERT(records_check(world->records, 3000));
    CU_ASSERT_STRING_EQUAL(world->wrong, "");
    world_free(world);
}

/* A session may open before the node learns that the others have declared it dead. What it sends
 * then is ignored, so they must ask for it again: a change of health is sent only once. */
static void records_of_a_node_declared_dead_arrive_again_at_once(void)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world *world = started(seed);
        block(world, true);
        world_run(world, 8000);
        CU_ASSERT_EQUAL(world->nodes[0].sees[3], GV_MEMBER_DEAD);
        block(world, false);
        uint64_t took_ms;
        CU_ASSERT(world_check_converges(world, 10000, &took_ms));
        CU_ASSERT(records_check(world->records, 2000));
        CU_ASSERT_STRING_EQUAL(world->wrong, "");
        world_free(world);
    }
}

/* ---- each invariant is violated on purpose ---- */

/* Node `i` is told of a record that node `about` has not written. */
static void slip_node_record(struct world *world, uint32_t i, uint32_t about,
                             const struct record_kind *kind)
{
    struct gv_node_record record = {
        .kind = kind->number, .key = record_key(kind, 0), .packed = GV_SLICE("\x08\x4d")};
    records_receive_node(world->records, i, about, &record);
}

static void slip_shared_record(struct world *world, uint32_t i, const struct record_kind *kind,
                               uint64_t version_ms)
{
    struct gv_shared_record record = {.kind = kind->number,
                                      .key = record_key(kind, 0),
                                      .origin = GV_SLICE("n01"),
                                      .version_ms = version_ms};
    records_receive_shared(world->records, i, &record);
}

static void a_wrong_node_record_of_any_kind_is_found(void)
{
    for (uint32_t row = 0; row < RECORD_NODE_KINDS; row++) {
        struct world *world = settled();
        slip_node_record(world, 0, 1, &record_node_kinds[row]);
        CU_ASSERT_FALSE(records_check(world->records, 100));
        CU_ASSERT(reports(world, "n00 has not heard what n01 says"));
        CU_ASSERT(reports(world, record_node_kinds[row].name));
        world_free(world);
    }
}

static void an_older_record_that_replaces_a_newer_one_is_found(void)
{
    struct world *world = started(1);
    slip_shared_record(world, 0, &record_shared_kinds[RECORD_ROW_SETTING], UINT64_MAX);
    CU_ASSERT_STRING_EQUAL(world->wrong, "");
    slip_shared_record(world, 0, &record_shared_kinds[RECORD_ROW_SETTING], UINT64_MAX - 1);
    CU_ASSERT(reports(world, "older record of Setting 0"));
    CU_ASSERT_FALSE(records_check(world->records, 100)); /* the other nodes have another value */
    world_free(world);
}

static void a_shared_record_of_any_kind_that_one_node_lacks_is_found(void)
{
    for (uint32_t row = 0; row < RECORD_SHARED_KINDS; row++) {
        struct world *world = settled();
        slip_shared_record(world, 2, &record_shared_kinds[row], UINT64_MAX);
        CU_ASSERT_FALSE(records_check(world->records, 100));
        CU_ASSERT(reports(world, "and n02 differ in shared records"));
        CU_ASSERT(reports(world, record_shared_kinds[row].name));
        world_free(world);
    }
}

static void a_value_that_differs_under_one_version_is_found(void)
{
    struct world *world = settled();
    for (uint32_t i = 0; i < NODES; i++) {
        struct gv_shared_record record = {.kind = GV_KIND_WORKER,
                                          .key = gv_slice_text(world_worker_url(0)),
                                          .origin = GV_SLICE("n01"),
                                          .version_ms = UINT64_MAX,
                                          .packed = gv_slice_text(i == 3 ? "\x08\x01" : "")};
        records_receive_shared(world->records, i, &record);
    }
    CU_ASSERT_FALSE(records_check(world->records, 100));
    CU_ASSERT(reports(world, "n00 and n03 differ in shared records: Worker 0"));
    world_free(world);
}

static void a_record_that_ends_early_or_late_is_found(void)
{
    struct world *world = settled();
    records_write_each_kind(world->records, &prng, 1);
    CU_ASSERT(records_check_lifetimes(world->records));

    records_write_each_kind(world->records, &prng, 1);
    world_run(world, 50);
    records_receive_node(world->records, 0, 1,
                         &(struct gv_node_record){.kind = GV_KIND_KEPT_PLACES});
    CU_ASSERT_FALSE(records_check_lifetimes(world->records));
    CU_ASSERT(reports(world, "n00 has not heard what n01 says: KeptPlaces"));
    world_free(world);

    world = settled();
    records_write_each_kind(world->records, &prng, 1);
    world_run(world, 50);
    gv_gossip_forget_key(world->nodes[0].engine, GV_KIND_KEPT_PLACES,
                         gv_slice_text("")); /* no end comes */
    uint64_t began_us = world->now_us;
    CU_ASSERT_FALSE(records_check_lifetimes(world->records));
    GV_ASSERT_THAT(world->now_us, >, began_us + GV_NOTICE_LIFETIME_MS * 1000);
    CU_ASSERT(reports(world, "n00 has not heard what n01 says: KeptPlaces"));
    world_free(world);
}

/* For a known prompt only a touch of its last block is published, and only every few seconds. */
static void a_repeated_prompt_is_touched_on_all_nodes(void)
{
    struct world *world = started(1);
    uint64_t took_ms, fingerprint = world_publish_repeated(world, 0, 0, 1);
    CU_ASSERT_NOT_EQUAL(fingerprint, 0);
    world_run(world, 1000);
    CU_ASSERT_EQUAL(world_publish_repeated(world, 1, 0, 1), 0); /* touched too recently */
    world_run(world, 6000);
    CU_ASSERT_EQUAL(world_publish_repeated(world, 1, 0, 1), fingerprint);
    CU_ASSERT(world_check_converges(world, 1000, &took_ms));
    CU_ASSERT(world_check_no_gap(world));
    world_free(world);
}

GV_SUITE("sim/records", GV_CASE(records_reach_all_nodes_and_loads_vanish_with_their_node),
         GV_CASE(records_of_a_node_declared_dead_arrive_again_at_once),
         GV_CASE(a_wrong_node_record_of_any_kind_is_found),
         GV_CASE(an_older_record_that_replaces_a_newer_one_is_found),
         GV_CASE(a_shared_record_of_any_kind_that_one_node_lacks_is_found),
         GV_CASE(a_value_that_differs_under_one_version_is_found),
         GV_CASE(a_record_that_ends_early_or_late_is_found),
         GV_CASE(a_repeated_prompt_is_touched_on_all_nodes))
