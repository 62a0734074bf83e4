/*
 * Clusters in which some nodes speak only the forms of release 0.4.0. The checks of
 * vinesim/world/records.h compare the records of every kind; the cases say where the new kinds are.
 */
#include "cluster.h"
#include "gossip/limits.h"
#include "gossip/overlay/neighbours.h"
#include "grapevine/base/assert.h"
#include "vinesim/world/records.h"

#define LARGE (GV_DIRECT_MEMBERS_MAX + 2)

static struct world *world;
static struct gv_prng prng;

/* No node is started yet. Those from `first_legacy` on are legacy nodes. */
static void begin(uint32_t count, uint32_t first_legacy)
{
    world = world_new(&(struct world_options){.node_count = count, .seed = 3});
    CU_ASSERT_PTR_NOT_NULL_FATAL(world);
    CU_ASSERT_PTR_NOT_NULL_FATAL(records_new(world));
    gv_prng_init(&prng, count);
    for (uint32_t i = first_legacy; i < count; i++) {
        world->nodes[i].is_legacy = true;
    }
}

static void start(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        world_start(world, i);
    }
    world_run(world, 8000); /* until only neighbours have sessions */
}

static void restart_as(uint32_t i, bool is_legacy)
{
    world_leave(world, i);
    world_set_legacy(world, i, is_legacy);
    world_start(world, i);
    world_run(world, 300);
}

static void write_each_kind(uint32_t i)
{
    records_write_each_kind(world->records, &prng, i);
    CU_ASSERT_NOT_EQUAL(world_publish(world, i, 0, 4), 0);
}

static bool has_shared(uint32_t i, uint32_t kind)
{
    return gv_gossip_next_shared(world->nodes[i].engine, kind, gv_slice_text("")) != NULL;
}

static void expect_quiet_agreement(uint64_t within_ms)
{
    CU_ASSERT(records_check(world->records, within_ms));
    expect_agreement(world, 5000);
    CU_ASSERT(world_check_quiet(world, 10000));
}

static uint32_t a_neighbour_of_node_0(void)
{
    for (size_t at = 0; at < world->connection_count; at++) {
        const struct world_pipe *ends = world->connections[at].end;
        if (ends[0].open && ends[1].open && (ends[0].node == 0) != (ends[1].node == 0)) {
            return ends[0].node + ends[1].node;
        }
    }
    return 0;
}

static void one_old_relay_carries_all_that_it_knows_between_new_nodes(void)
{
    begin(LARGE, LARGE);
    start(LARGE);
    uint32_t relay = a_neighbour_of_node_0(), other = relay == 1 ? 2 : 1;
    restart_as(relay, true);
    world_confine(world, 0, relay);
    world_run(world, 9000);
    write_each_kind(0);
    write_each_kind(other);
    CU_ASSERT(records_check_lifetimes(world->records));
    expect_quiet_agreement(0);
    const struct gv_shared_record *record =
        gv_gossip_next_shared(world->nodes[0].engine, RECORD_UNKNOWN_SHARED, gv_slice_text(""));
    GV_ASSERT(record != NULL);
    CU_ASSERT(gv_slice_is(record->origin, "n00"));
    CU_ASSERT_PTR_NULL(
        gv_gossip_next_shared(world->nodes[0].engine, RECORD_UNKNOWN_SHARED, record->key));
    CU_ASSERT_FALSE(has_shared(relay, RECORD_UNKNOWN_SHARED));

    records_pin(world->records);
    restart_as(relay, false);
    expect_quiet_agreement(RECORDS_REPEAT_MS);
    end(world);
}

static void a_deletion_outlasts_an_old_relay_that_drops_it(void)
{
    begin(LARGE, LARGE);
    start(LARGE);
    uint32_t relay = a_neighbour_of_node_0();
    write_each_kind(0);
    expect_quiet_agreement(1000);
    restart_as(relay, true);
    world_confine(world, 0, relay);
    world_run(world, 9000);
    records_delete_own(world->records, 0);
    world_run(world, GV_NODE_DELETION_KEEP_MS + 5000);
    restart_as(relay, false);
    expect_quiet_agreement(RECORDS_REPEAT_MS);
    end(world);
}

static void new_nodes_among_old_ones_get_the_new_kinds_after_the_last_upgrade(void)
{
    begin(LARGE, 2);
    start(LARGE);
    write_each_kind(0);
    write_each_kind(1);
    write_each_kind(LARGE - 1);
    CU_ASSERT(records_check_lifetimes(world->records));
    expect_quiet_agreement(5000);
    records_pin(world->records);
    for (uint32_t i = 2; i < LARGE; i++) {
        restart_as(i, false);
    }
    expect_quiet_agreement(RECORDS_REPEAT_MS);
    CU_ASSERT(has_shared(LARGE - 1, RECORD_UNKNOWN_SHARED));
    end(world);
}

static const uint32_t sizes[] = {3, LARGE};

static void an_old_node_that_joins_late_gets_all_that_it_knows(void)
{
    for (size_t at = 0; at < sizeof sizes / sizeof sizes[0]; at++) {
        uint32_t late = sizes[at] - 1;
        begin(sizes[at], late);
        start(late);
        for (uint32_t i = 0; i < 100; i++) {
            records_change_random(world->records, &prng, i % 2);
        }
        write_each_kind(0);
        world_run(world, 60000);
        records_pin(world->records);
        world_start(world, late);
        expect_quiet_agreement(3000);
        CU_ASSERT(has_shared(late, GV_KIND_DRAIN) && has_shared(late, GV_KIND_MODEL_RULE));
        CU_ASSERT_FALSE(has_shared(late, RECORD_UNKNOWN_SHARED));
        write_each_kind(late);
        CU_ASSERT(records_check_lifetimes(world->records));
        expect_quiet_agreement(0);
        end(world);
    }
}

static void a_rollback_keeps_all_that_the_old_release_knows(void)
{
    for (size_t at = 0; at < sizeof sizes / sizeof sizes[0]; at++) {
        begin(sizes[at], sizes[at]);
        start(sizes[at]);
        write_each_kind(0);
        write_each_kind(1);
        expect_quiet_agreement(1000);
        records_pin(world->records);
        for (uint32_t i = 0; i < sizes[at]; i++) {
            restart_as(i, true);
            if (i < 2) {
                write_each_kind(i);
                expect_quiet_agreement(5000);
            }
        }
        expect_quiet_agreement(5000);
        CU_ASSERT_FALSE(has_shared(0, RECORD_UNKNOWN_SHARED));
        end(world);
    }
}

/* Operators compare this digest between nodes, also in the middle of an upgrade. */
static void the_digest_has_new_kinds_only_without_old_members(void)
{
    struct gv_shared_record record = {.kind = RECORD_UNKNOWN_SHARED,
                                      .key = record_key(&record_shared_kinds[0], 0)};
    uint8_t before[16], after[16];
    begin(3, 2);
    start(3);
    gv_gossip_digest(world->nodes[0].engine, before);
    CU_ASSERT_EQUAL(gv_gossip_put_shared(world->nodes[0].engine, &record, world_now(world, 0)),
                    GV_OK);
    world_settle(world, 0);
    world_run(world, 100);
    CU_ASSERT(digests_agree(world, 0, 1) && digests_agree(world, 0, 2));
    world_leave(world, 2);
    CU_ASSERT(digests_agree(world, 0, 1));
    gv_gossip_digest(world->nodes[0].engine, after);
    CU_ASSERT_NOT_EQUAL(memcmp(before, after, sizeof before), 0);
    end(world);
}

GV_SUITE("scenario/releases", GV_CASE(one_old_relay_carries_all_that_it_knows_between_new_nodes),
         GV_CASE(a_deletion_outlasts_an_old_relay_that_drops_it),
         GV_CASE(new_nodes_among_old_ones_get_the_new_kinds_after_the_last_upgrade),
         GV_CASE(an_old_node_that_joins_late_gets_all_that_it_knows),
         GV_CASE(a_rollback_keeps_all_that_the_old_release_knows),
         GV_CASE(the_digest_has_new_kinds_only_without_old_members))
