/* Settings: small named values that every node has, whichever node wrote them. */
#include "cluster.h"

#include <stdio.h>
#include <string.h>

static struct world *started(uint32_t nodes)
{
    return start_cluster((struct world_options){.node_count = nodes, .seed = 7}, 1500);
}

/* `value` NULL: unset it. */
static enum gv_err put(struct world *world, uint32_t node, const char *name, const char *value)
{
    Mesh__Setting setting = MESH__SETTING__INIT;
    setting.value = gv_record_text(value != NULL ? value : "");
    struct gv_shared_record record = {.kind = GV_KIND_SETTING,
                                      .key = gv_slice_text(name),
                                      .deleted = value == NULL,
                                      .setting = &setting};
    enum gv_err err =
        gv_gossip_put_shared(world->nodes[node].engine, &record, world_now(world, node));
    world_settle(world, node);
    return err;
}

/* The value of `name` as `node` knows it; "-" when it is not set there. */
static const char *value_at(const struct world *world, uint32_t node, const char *name)
{
    const struct gv_shared_record *record =
        gv_gossip_find_shared(world->nodes[node].engine, GV_KIND_SETTING, gv_slice_text(name));
    return record != NULL && !record->deleted ? record->setting->value : "-";
}

static void end_agreed(struct world *world)
{
    uint64_t took_ms;
    CU_ASSERT(world_check_converges(world, 10000, &took_ms));
    end(world);
}

static void a_setting_reaches_all_nodes_and_the_last_change_wins(void)
{
    struct world *world = started(3);
    CU_ASSERT_EQUAL(put(world, 0, "cache-threshold", "0.5"), GV_OK);
    world_run(world, 25);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_STRING_EQUAL(value_at(world, i, "cache-threshold"), "0.5");
    }
    CU_ASSERT_EQUAL(put(world, 2, "cache-threshold", "0.6"), GV_OK);
    world_run(world, 25);
    CU_ASSERT_STRING_EQUAL(value_at(world, 0, "cache-threshold"), "0.6");
    CU_ASSERT_EQUAL(put(world, 1, "cache-threshold", NULL), GV_OK);
    world_run(world, 25);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_STRING_EQUAL(value_at(world, i, "cache-threshold"), "-");
    }
    end_agreed(world);
}

/* Its change is newer than the value that it knew, whatever the clocks say. */
static void a_change_by_a_node_with_a_slow_clock_wins(void)
{
    struct world *world = started(2);
    CU_ASSERT_EQUAL(put(world, 0, "a", "first"), GV_OK);
    world_run(world, 25);
    world->nodes[1].skew_ms = -20000;
    CU_ASSERT_EQUAL(put(world, 1, "a", "second"), GV_OK);
    world_run(world, 25);
    CU_ASSERT_STRING_EQUAL(value_at(world, 0, "a"), "second");
    end_agreed(world);
}

#define DAY_MS (24 * 3600 * 1000)

/* Node 0 writes a setting and a worker record while its clock is ahead. */
static void write_ahead(struct world *world, int32_t skew_ms)
{
    struct gv_shared_record worker = {.kind = GV_KIND_WORKER, .key = gv_slice_text("http://w")};
    world->nodes[0].skew_ms = skew_ms;
    world_run(world, 2000);
    CU_ASSERT_EQUAL(gv_gossip_put_shared(world->nodes[0].engine, &worker, world_now(world, 0)),
                    GV_OK);
    world_settle(world, 0);
    CU_ASSERT_EQUAL(put(world, 0, "a", "early"), GV_OK);
    world_run(world, 2000);
}

/* Both sides of the limit: a record dated a day ahead is accepted, a later one is refused. */
static void records_dated_over_a_day_ahead_spread_when_the_clock_is_right(void)
{
    struct world *world = started(3);
    write_ahead(world, DAY_MS - 60000);
    CU_ASSERT_STRING_EQUAL(value_at(world, 1, "a"), "early");
    CU_ASSERT(digests_agree(world, 0, 1));
    end_agreed(world);
    world = started(3);
    write_ahead(world, 3 * DAY_MS);
    CU_ASSERT_STRING_EQUAL(value_at(world, 1, "a"), "-");
    CU_ASSERT_FALSE(digests_agree(world, 0, 1));
    world->nodes[0].skew_ms = 0;
    world_run(world, 2000);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_STRING_EQUAL(value_at(world, i, "a"), "early");
        CU_ASSERT(digests_agree(world, 0, i));
    }
    end_agreed(world);
}

/* The redated record gets the time when it was really written, so later writes win over it. */
static void a_later_write_wins_over_a_redated_one(void)
{
    struct world *world = started(3);
    write_ahead(world, 3 * DAY_MS);
    CU_ASSERT_EQUAL(put(world, 1, "a", "later"), GV_OK);
    world_run(world, 2000);
    CU_ASSERT_STRING_EQUAL(value_at(world, 0, "a"), "early");
    world->nodes[0].skew_ms = 0;
    world_run(world, 5000);
    for (uint32_t i = 0; i < 3; i++) {
        CU_ASSERT_STRING_EQUAL(value_at(world, i, "a"), "later");
    }
    end_agreed(world);
}

static void a_setting_survives_restarts_while_one_node_lives(void)
{
    struct world *world = started(3);
    CU_ASSERT_EQUAL(put(world, 0, "a", "kept"), GV_OK);
    CU_ASSERT_EQUAL(put(world, 0, "b", "gone"), GV_OK);
    world_run(world, 25);
    world_kill(world, 0);
    world_kill(world, 1);
    CU_ASSERT_EQUAL(put(world, 2, "b", NULL), GV_OK);
    world_run(world, 3000);
    world_start(world, 0);
    world_run(world, 3000);
    CU_ASSERT_STRING_EQUAL(value_at(world, 0, "a"), "kept");
    CU_ASSERT_STRING_EQUAL(value_at(world, 0, "b"), "-");
    world_start(world, 1);
    end_agreed(world);
}

static void after_a_partition_the_newest_setting_wins(void)
{
    struct world *world = started(2);
    cut(world, 0, 1);
    world_run(world, 5000);
    CU_ASSERT_EQUAL(put(world, 0, "a", "older"), GV_OK);
    world_run(world, 3000);
    CU_ASSERT_EQUAL(put(world, 1, "a", "newer"), GV_OK);
    world_heal(world);
    world_run(world, 10000);
    CU_ASSERT_STRING_EQUAL(value_at(world, 0, "a"), "newer");
    CU_ASSERT_STRING_EQUAL(value_at(world, 1, "a"), "newer");
    end_agreed(world);
}

static void settings_have_limits(void)
{
    struct world *world = started(2);
    char name[GV_SETTING_NAME_MAX + 1];
    char value[GV_SETTING_VALUE_MAX + 1];
    memset(name, 'n', sizeof name);
    memset(value, 'v', sizeof value);
    name[GV_SETTING_NAME_MAX] = '\0';
    value[GV_SETTING_VALUE_MAX] = '\0';
    CU_ASSERT_EQUAL(put(world, 0, name, "x"), GV_EINVAL);
    CU_ASSERT_EQUAL(put(world, 0, "x", value), GV_EINVAL);
    CU_ASSERT_EQUAL(put(world, 0, "", "x"), GV_EINVAL);
    CU_ASSERT_EQUAL(put(world, 0, name + 1, value + 1), GV_OK);
    for (uint32_t i = 1; i < GV_SETTINGS_MAX; i++) {
        char one[16];
        (void)snprintf(one, sizeof one, "name-%u", (unsigned)i);
        CU_ASSERT_EQUAL(put(world, i % 2, one, "x"), GV_OK);
        world_run(world, 5);
    }
    CU_ASSERT_EQUAL(put(world, 0, "one-more", "x"), GV_EFULL);
    CU_ASSERT_EQUAL(put(world, 0, "name-1", "another value"), GV_OK);
    world_run(world, 25);
    CU_ASSERT_STRING_EQUAL(value_at(world, 1, name + 1), value + 1);
    CU_ASSERT_STRING_EQUAL(value_at(world, 1, "name-1"), "another value");
    end_agreed(world);
}

GV_SUITE("scenario/settings", GV_CASE(a_setting_reaches_all_nodes_and_the_last_change_wins),
         GV_CASE(a_change_by_a_node_with_a_slow_clock_wins),
         GV_CASE(records_dated_over_a_day_ahead_spread_when_the_clock_is_right),
         GV_CASE(a_later_write_wins_over_a_redated_one),
         GV_CASE(a_setting_survives_restarts_while_one_node_lives),
         GV_CASE(after_a_partition_the_newest_setting_wins), GV_CASE(settings_have_limits))
