/* test_index.c - the table from fingerprints to runs: full buckets, tombstones and rebuilds. */
#include "grapevine/base/prng.h"
#include "routing/trie/index.h"
#include "routing/trie/slabs.h"
#include "routing/trie_set/epoch.h"
#include "support/suite.h"

#define ENTRIES_MAX 4000U

static struct gv_epochs epochs;
static struct gv_mem_budget budget;
static struct gv_limbo limbo;
static struct gv_index table;
static uint64_t fingerprints[ENTRIES_MAX];
static uint32_t count; /* So many of `fingerprints` are in the table. */

/* The numbers of runs use all three bytes of a slot. */
static uint32_t run_of(uint32_t entry)
{
    return GV_INDEX_RUNS_MAX - 1 - entry * 4099;
}

static void begin(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (uint32_t i = 0; i < ENTRIES_MAX; i++) {
        fingerprints[i] = gv_prng_next(&prng);
    }
    count = 0;
    budget.max = (size_t)1 << 20;
    CU_ASSERT_EQUAL_FATAL(gv_limbo_init(&limbo, &epochs, NULL, &budget), GV_OK);
    gv_index_init(&table, &budget, &limbo);
}

static void end(void)
{
    gv_index_deinit(&table);
    gv_limbo_deinit(&limbo);
    CU_ASSERT_EQUAL(budget.used, 0);
}

static uint32_t count_found(void)
{
    struct gv_index_view view = gv_index_snapshot(&table);
    uint32_t found = 0;
    for (uint32_t i = 0; i < ENTRIES_MAX; i++) {
        struct gv_index_probe probe = gv_index_find(&view, fingerprints[i]);
        uint32_t run;
        do {
            run = gv_index_next(&probe);
        } while (run != GV_INDEX_NONE && run != run_of(i));
        found += run == run_of(i) ? 1 : 0;
    }
    return found;
}

static uint64_t slot_count(void)
{
    return table.tables[0]->bucket_count * GV_INDEX_SLOTS;
}

static void finish_rebuild(void)
{
    CU_ASSERT_EQUAL(count_found(), count);
    for (uint32_t i = 0; i < count; i++) {
        gv_index_readd(&table, gv_index_prepare(&table, fingerprints[i], run_of(i)));
    }
    gv_index_finish_rebuild(&table);
    CU_ASSERT_EQUAL(count_found(), count);
    CU_ASSERT_EQUAL(table.used, count);
}

static void resize_to(uint32_t wanted)
{
    for (; count < wanted; count++) {
        CU_ASSERT_EQUAL_FATAL(gv_index_reserve(&table, 1), GV_OK);
        if (gv_index_is_rebuilding(&table)) {
            finish_rebuild();
        }
        gv_index_add(&table, gv_index_prepare(&table, fingerprints[count], run_of(count)));
    }
    for (; count > wanted; count--) {
        gv_index_remove(&table, fingerprints[count - 1], run_of(count - 1));
    }
    CU_ASSERT_EQUAL(table.count, count);
    CU_ASSERT_EQUAL(count_found(), count);
}

/* Make a table of 100 buckets that is as full as it may be: 29 of 32 slots are used. */
static void begin_full(void)
{
    begin();
    CU_ASSERT_EQUAL(gv_index_reserve(&table, 960), GV_OK);
    CU_ASSERT_EQUAL(slot_count(), 1600);
    resize_to(1450);
    CU_ASSERT_EQUAL(slot_count(), 1600);
}

static void entries_are_found_until_they_are_removed_also_during_a_rebuild(void)
{
    begin();
    CU_ASSERT_EQUAL(gv_index_bytes(&table), 0);
    resize_to(ENTRIES_MAX);
    GV_ASSERT_BETWEEN(gv_index_bytes(&table), 4 * ENTRIES_MAX, 7 * ENTRIES_MAX);
    resize_to(100);
    resize_to(3000);
    end();
}

static void a_full_table_grows_once_until_its_rebuild_has_ended(void)
{
    begin_full();
    uint64_t old_bytes = gv_index_bytes(&table);
    budget.max = budget.used;
    CU_ASSERT_EQUAL(gv_index_reserve(&table, 1), GV_EFULL);
    budget.max = (size_t)1 << 20;
    size_t before = budget.used;
    CU_ASSERT_EQUAL(gv_index_reserve(&table, 1), GV_OK);
    CU_ASSERT(gv_index_is_rebuilding(&table));
    GV_ASSERT_BETWEEN(slot_count(), 1451 * 5 / 3, 1451 * 5 / 3 + GV_INDEX_SLOTS - 1);
    CU_ASSERT_EQUAL(gv_index_bytes(&table), old_bytes + budget.used - before);
    uint64_t room = slot_count() / 32 * 29 - count;
    CU_ASSERT_EQUAL(gv_index_reserve(&table, room), GV_OK);
    CU_ASSERT_EQUAL(gv_index_reserve(&table, room + 1), GV_EAGAIN);
    gv_index_shrink(&table);
    end();
}

static void a_table_shrinks_if_less_than_half_of_it_would_do(void)
{
    begin();
    CU_ASSERT_EQUAL(gv_index_reserve(&table, 960), GV_OK);
    resize_to(472); /* These need 50 buckets. */
    gv_index_shrink(&table);
    CU_ASSERT_FALSE(gv_index_is_rebuilding(&table));
    resize_to(470);
    budget.max = budget.used;
    gv_index_shrink(&table);
    CU_ASSERT_FALSE(gv_index_is_rebuilding(&table));
    budget.max = (size_t)1 << 20;
    gv_index_shrink(&table);
    CU_ASSERT_FATAL(gv_index_is_rebuilding(&table));
    finish_rebuild();
    CU_ASSERT_EQUAL(slot_count(), 49 * GV_INDEX_SLOTS);
    resize_to(0);
    gv_index_shrink(&table);
    finish_rebuild();
    gv_index_shrink(&table);
    CU_ASSERT_FALSE(gv_index_is_rebuilding(&table));
    end();
}

static void tombstones_are_used_again_and_dropped_once_they_take_a_quarter_of_the_table(void)
{
    begin_full();
    for (uint32_t i = 0; i < 100; i++) {
        gv_index_remove(&table, fingerprints[count - 1], run_of(count - 1));
        gv_index_add(&table, gv_index_prepare(&table, fingerprints[count - 1], run_of(count - 1)));
    }
    CU_ASSERT_EQUAL(table.used, count);
    while (table.used - table.count <= 400) {
        gv_index_shrink(&table);
        CU_ASSERT_FALSE_FATAL(gv_index_is_rebuilding(&table));
        count -= 1;
        gv_index_remove(&table, fingerprints[count], run_of(count));
    }
    gv_index_shrink(&table);
    CU_ASSERT_FATAL(gv_index_is_rebuilding(&table));
    finish_rebuild();
    end();
}

GV_SUITE("routing/index", GV_CASE(entries_are_found_until_they_are_removed_also_during_a_rebuild),
         GV_CASE(a_full_table_grows_once_until_its_rebuild_has_ended),
         GV_CASE(a_table_shrinks_if_less_than_half_of_it_would_do),
         GV_CASE(tombstones_are_used_again_and_dropped_once_they_take_a_quarter_of_the_table))
