/*
 * Loads, health, workers and settings reach all nodes of a simulated cluster, and the checks of
 * vinesim find it when they do not.
 */
#include "support/suite.h"
#include "vinesim/world/records.h"

#include <string.h>

#define NODES 4

static struct world *started(uint64_t seed)
{
    struct world *world = world_new(&(struct world_options){.node_count = NODES, .seed = seed});
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    CU_ASSERT_PTR_NOT_NULL_FATAL(records_new(world));
    world_start_all(world);
    world_run(world, 2000);
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    for (uint32_t i = 0; i < 200; i++) {
        records_change_random(world->records, &prng, i % NODES);
        world_run(world, 5);
    }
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

static void a_load_missing_on_one_node_is_found(void)
{
    struct world *world = started(1);
    records_receive_load(world->records, 0, 1, 3, 77);
    CU_ASSERT_FALSE(records_check(world->records, 100));
    CU_ASSERT(reports(world, "n00 has not heard what n01 says"));
    world_free(world);
}

static struct gv_shared_record newest_setting(void)
{
    static const Mesh__Setting value = MESH__SETTING__INIT;
    return (struct gv_shared_record){.kind = GV_KIND_SETTING,
                                     .key = gv_slice_text("s0"),
                                     .origin = gv_slice_text("n01"),
                                     .version_ms = UINT64_MAX,
                                     .setting = &value};
}

static void an_older_record_that_replaces_a_newer_one_is_found(void)
{
    struct world *world = started(1);
    struct gv_shared_record setting = newest_setting();
    records_receive_setting(world->records, 0, &setting);
    CU_ASSERT_STRING_EQUAL(world->wrong, "");
    setting.version_ms -= 1;
    records_receive_setting(world->records, 0, &setting);
    CU_ASSERT(reports(world, "older record of s0"));
    CU_ASSERT_FALSE(records_check(world->records, 100)); /* the other nodes have another value */
    world_free(world);
}

static void a_setting_missing_on_one_node_is_found(void)
{
    struct world *world = started(1);
    struct gv_shared_record setting = newest_setting();
    records_receive_setting(world->records, 0, &setting);
    CU_ASSERT_FALSE(records_check(world->records, 100));
    CU_ASSERT(reports(world, "differ in records or settings"));
    world_free(world);
}

/* For a known prompt only a touch of its last block is published, and only every few seconds. */
static void a_repeated_prompt_is_touched_on_all_nodes(void)
{
    struct world *world = started(1);
    uint64_t took_ms, fingerprint = world_publish_repeated(world, 0, 0, 1);
    CU_ASSERT(fingerprint != 0);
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
         GV_CASE(a_load_missing_on_one_node_is_found),
         GV_CASE(an_older_record_that_replaces_a_newer_one_is_found),
         GV_CASE(a_setting_missing_on_one_node_is_found),
         GV_CASE(a_repeated_prompt_is_touched_on_all_nodes))
