/* test_watermark_rows.c - one worker's histogram and watermarks, without a trie around them. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/trie_set/watermark.h"
#include "routing/trie/slabs.h"
#include "routing/trie_set/epoch.h"
#include "support/suite.h"

#define WORKER 3U
#define NONE   UINT32_MAX

static struct gv_epochs epochs;
static struct gv_mem_budget budget;
static struct gv_limbo limbo;
static struct gv_watermarks marks;
static const struct gv_watermark *row;

static void begin(void)
{
    budget.max = (size_t)1 << 20;
    CU_ASSERT_EQUAL_FATAL(gv_limbo_init(&limbo, &epochs, NULL, &budget), GV_OK);
    gv_watermarks_init(&marks, &budget, &limbo);
    CU_ASSERT_EQUAL_FATAL(gv_watermarks_open(&marks, WORKER), GV_OK);
    row = gv_watermarks_find(&marks, WORKER);
}

static void end(void)
{
    gv_limbo_deinit(&limbo);
    gv_watermarks_deinit(&marks);
    CU_ASSERT_EQUAL(budget.used, 0);
}

/* Returns whether the histogram must be rebuilt. */
static bool raise_at(uint32_t stamp, bool for_all, uint32_t now_s)
{
    bool recount = true;
    CU_ASSERT_EQUAL(gv_watermarks_raise(&marks, WORKER, stamp, for_all, now_s, &recount), GV_OK);
    return recount;
}

static uint32_t cut_below(uint64_t keep, uint32_t newest)
{
    uint32_t stamp;
    return gv_watermarks_cut_below(&marks, WORKER, keep, newest, &stamp) ? stamp : NONE;
}

static uint32_t cut_near(uint64_t keep)
{
    uint32_t stamp;
    return gv_watermarks_cut_near(&marks, WORKER, keep, NONE, &stamp) ? stamp : NONE;
}

static uint32_t cut_at(uint32_t newest)
{
    uint32_t stamp;
    return gv_watermarks_cut_at(&marks, WORKER, newest, &stamp) ? stamp : NONE;
}

/* `counts` has the blocks for each of the stamps from 1000 on. */
static void assert_histogram(const uint32_t counts[GV_WATERMARK_SLOTS])
{
    uint64_t newer = 0;
    uint32_t newest = 0;
    uint32_t oldest = NONE;
    for (uint32_t i = GV_WATERMARK_SLOTS; i-- > 0;) {
        uint64_t same;
        CU_ASSERT_EQUAL_FATAL(gv_watermark_newer(row, 1000 + i), newer);
        CU_ASSERT_EQUAL_FATAL(gv_watermark_split(row, 1000 + i, &same), newer);
        CU_ASSERT_EQUAL_FATAL(same, counts[i]);
        if (counts[i] > 0) {
            CU_ASSERT_EQUAL_FATAL(cut_below(newer, NONE), 1000 + i);
            CU_ASSERT_EQUAL_FATAL(cut_below(newer + counts[i] - 1, NONE), 1000 + i);
            CU_ASSERT_EQUAL_FATAL(cut_near(newer), 1000 + i);
            CU_ASSERT_EQUAL_FATAL(cut_at(1000 + i), 1000 + i);
            newest = newest > 0 ? newest : 1000 + i;
            oldest = 1000 + i;
        }
        newer += counts[i];
    }
    CU_ASSERT_EQUAL_FATAL(row->live, newer);
    CU_ASSERT_EQUAL_FATAL(marks.live, newer);
    CU_ASSERT_EQUAL_FATAL(gv_watermarks_newest(&marks, WORKER), newest);
    CU_ASSERT_EQUAL_FATAL(cut_below(newer, NONE), NONE);
    CU_ASSERT_EQUAL_FATAL(cut_below(0, oldest - 1), NONE);
    CU_ASSERT_EQUAL_FATAL(cut_at(oldest - 1), NONE);
}

static void stamps_that_fit_the_slots_are_counted_to_the_second(void)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        uint32_t counts[GV_WATERMARK_SLOTS] = {0};
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        begin();
        for (int step = 0; step < 60; step++) {
            /* Few stamps recur, so that slots at both ends become empty again. */
            uint32_t at = (uint32_t)gv_prng_below(&prng, seed + 1) * 127 / (uint32_t)seed;
            uint32_t count = (uint32_t)gv_prng_below(&prng, 4);
            if (count < counts[at] || step % 3 == 0) {
                count = step % 3 == 0 ? counts[at] : count;
                gv_watermarks_remove(&marks, WORKER, 1000 + at, count);
                counts[at] -= count;
            } else {
                gv_watermarks_add(&marks, WORKER, 1000 + at, count);
                counts[at] += count;
            }
            assert_histogram(counts);
        }
        CU_ASSERT_FALSE(raise_at(1064, false, 2000));
        for (uint32_t i = 0; i <= 64; i++) {
            counts[i] = 0;
        }
        gv_watermarks_add(&marks, WORKER, 1064, 5); /* Dead blocks are not counted. */
        gv_watermarks_remove(&marks, WORKER, 1064, 7);
        assert_histogram(counts);
        end();
    }
}

/* The slots are two seconds wide, and have 10 blocks at 1000, 20 at 1102 and 40 at 1128. */
static void begin_with_wide_slots(void)
{
    begin();
    gv_watermarks_add(&marks, WORKER, 1102, 20);
    gv_watermarks_add(&marks, WORKER, 1000, 10);
    gv_watermarks_add(&marks, WORKER, 1128, 40);
}

static void a_wide_slot_is_evicted_as_a_whole_and_half_of_it_counts_as_newer(void)
{
    uint64_t same;
    begin_with_wide_slots();
    CU_ASSERT_EQUAL(gv_watermarks_newest(&marks, WORKER), 1129);
    CU_ASSERT_EQUAL(cut_below(40, NONE), 1103);
    CU_ASSERT_EQUAL(cut_at(1102), 1001);
    CU_ASSERT_EQUAL(cut_near(49), 1103);
    CU_ASSERT_EQUAL(cut_near(50), 1001);
    CU_ASSERT_EQUAL(cut_near(65), NONE);
    CU_ASSERT_EQUAL(gv_watermark_newer(row, 1101), 60);
    CU_ASSERT_EQUAL(gv_watermark_newer(row, 1102), 50);
    CU_ASSERT_EQUAL(gv_watermark_split(row, 1103, &same), 40);
    CU_ASSERT_EQUAL(same, 20);
    end();
}

static void a_recount_is_due_if_a_slot_is_cut_or_the_slots_could_be_much_narrower(void)
{
    static const struct {
        uint32_t more_at, stamp;
        bool recount;
        uint64_t live;
    } rows[] = {{1064, 999, false, 71}, {1064, 1000, true, 71}, {1064, 1001, false, 61},
                {1066, 1001, true, 61}, {1064, 1128, false, 0}, {1129, 1128, true, 41}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin_with_wide_slots();
        gv_watermarks_add(&marks, WORKER, rows[i].more_at, 1);
        CU_ASSERT_EQUAL(raise_at(rows[i].stamp, false, 2000), rows[i].recount);
        CU_ASSERT_EQUAL(marks.live, rows[i].live);
        end();
    }
}

static void an_empty_histogram_begins_again_with_slots_of_a_second(void)
{
    uint32_t counts[GV_WATERMARK_SLOTS] = {0};
    begin_with_wide_slots();
    gv_watermarks_clear(&marks, WORKER);
    assert_histogram(counts);
    gv_watermarks_add(&marks, WORKER, 1004, 3);
    counts[4] = 3;
    assert_histogram(counts);
    end();
}

static void the_higher_of_two_watermarks_holds_and_earlier_ones_are_remembered(void)
{
    static const uint32_t known[][2] = {{1999, 0},  {2000, 0},  {2004, 0},  {2005, 20},
                                        {2009, 20}, {2010, 30}, {2011, 30}, {2012, 50}};
    begin();
    (void)raise_at(10, false, 2000);
    (void)raise_at(20, true, 2004);
    (void)raise_at(30, false, 2005);
    (void)raise_at(40, true, 2010);
    (void)raise_at(50, false, 2012);
    (void)raise_at(50, true, 2020); /* This kills nothing more. */
    (void)raise_at(45, false, 2020);
    CU_ASSERT_EQUAL(row->own, 50);
    CU_ASSERT_EQUAL(row->all, 50);
    CU_ASSERT_EQUAL(gv_watermarks_of(&marks, WORKER), 50);
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        CU_ASSERT_EQUAL(gv_watermarks_at(&marks, WORKER, known[i][0]), known[i][1]);
    }
    (void)raise_at(60, false, 100); /* The clock was set back. */
    (void)raise_at(70, false, 102);
    CU_ASSERT_EQUAL(gv_watermarks_at(&marks, WORKER, 100), 50);
    end();
}

static void a_worker_without_blocks_has_nothing_to_evict(void)
{
    uint32_t stamp = 0;
    bool recount;
    begin();
    CU_ASSERT_EQUAL(gv_watermarks_raise(&marks, 1, 10, false, 20, &recount), GV_OK);
    const uint32_t workers[] = {0, 1, WORKER, marks.room};
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_FALSE(gv_watermarks_cut_below(&marks, workers[i], 0, NONE, &stamp));
        CU_ASSERT_FALSE(gv_watermarks_cut_near(&marks, workers[i], 0, NONE, &stamp));
        CU_ASSERT_FALSE(gv_watermarks_cut_at(&marks, workers[i], NONE, &stamp));
        CU_ASSERT_EQUAL(gv_watermarks_newest(&marks, workers[i]), 0);
        CU_ASSERT_EQUAL(gv_watermarks_of(&marks, workers[i]), i == 1 ? 10 : 0);
        CU_ASSERT_EQUAL(gv_watermarks_at(&marks, workers[i], 20), i == 1 ? 10 : 0);
    }
    end();
}

static void assert_levels(uint32_t device, uint32_t host, uint32_t disk, uint32_t ghosts)
{
    const uint32_t stamps[GV_WATERMARK_LEVELS] = {device, host, disk, ghosts};
    for (uint32_t level = 0; level < GV_WATERMARK_LEVELS; level++) {
        CU_ASSERT_EQUAL(gv_watermark_array_at(gv_watermarks_array(&marks), WORKER, level),
                        stamps[level]);
    }
}

static void matches_see_each_limit_or_a_higher_one_behind_it_also_after_more_workers_came(void)
{
    bool recount;
    begin();
    for (uint32_t stamp = 1001; stamp <= 1010; stamp++) {
        gv_watermarks_add(&marks, WORKER, stamp, 1);
    }
    (void)raise_at(1001, false, 2000);
    assert_levels(1001, 1001, 1001, 1001);
    gv_watermarks_set_ghosts(&marks, WORKER, 1002);
    assert_levels(1002, 1002, 1002, 1001);
    gv_watermarks_set_tiers(&marks, WORKER, (struct gv_tier_ends){{2, 5}}, NONE);
    assert_levels(1008, 1005, 1002, 1001);
    enum gv_err err = GV_EFULL;
    for (budget.max = budget.used; err == GV_EFULL; budget.max += 32) {
        err = gv_watermarks_raise(&marks, 64, 7, false, 2000, &recount);
        assert_levels(1008, 1005, 1002, 1001);
    }
    CU_ASSERT_EQUAL(gv_watermarks_of(&marks, 64), 7);
    CU_ASSERT_EQUAL(gv_watermarks_open(&marks, 64), GV_EFULL);
    gv_watermarks_set_tiers(&marks, WORKER, (struct gv_tier_ends){{2, 0}}, 1007);
    assert_levels(1007, 1002, 1002, 1001);
    gv_watermarks_set_tiers(&marks, WORKER, (struct gv_tier_ends){{9, 9}}, NONE);
    assert_levels(1002, 1002, 1002, 1001);
    end();
}

GV_SUITE("routing/watermark_rows", GV_CASE(stamps_that_fit_the_slots_are_counted_to_the_second),
         GV_CASE(a_wide_slot_is_evicted_as_a_whole_and_half_of_it_counts_as_newer),
         GV_CASE(a_recount_is_due_if_a_slot_is_cut_or_the_slots_could_be_much_narrower),
         GV_CASE(an_empty_histogram_begins_again_with_slots_of_a_second),
         GV_CASE(the_higher_of_two_watermarks_holds_and_earlier_ones_are_remembered),
         GV_CASE(a_worker_without_blocks_has_nothing_to_evict),
         GV_CASE(matches_see_each_limit_or_a_higher_one_behind_it_also_after_more_workers_came))
