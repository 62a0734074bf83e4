/* test_sweep_slices.c - the housekeeping of the tries works in short slices. */
#include "grapevine/base/prng.h"
#include "unit/routing/tries_fixture.h"

#define PROMPTS      2000u
#define BLOCKS       64u
#define SLICE_BLOCKS 10000u /* above what one sweep frees, and far below PROMPTS x BLOCKS */

static struct gv_tries *with_dead_entries(uint32_t sweep_blocks)
{
    struct gv_tries *tries = NULL;
    struct gv_tries_limits limits = {.max_bytes = 64 << 20,
                                     .max_keys = 8,
                                     .worker_blocks = UINT64_MAX,
                                     .max_ahead_s = 60,
                                     .sweep_blocks = sweep_blocks};
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
    struct gv_prng prng;
    struct gv_operation op;
    uint64_t chain[BLOCKS];
    gv_prng_init(&prng, 3);
    for (uint32_t i = 0; i < PROMPTS; i++) {
        for (uint32_t j = 0; j < BLOCKS; j++) {
            chain[j] = gv_prng_next(&prng) | 1;
        }
        CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, BLOCKS, 1, WALL(1000 + i / 10), &op));
    }
    gv_tries_forget(tries, KEY, 1, GV_WATERMARK_REMOVED, WALL(1300), &op);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), 0);
    return tries;
}

static void expect_slices(struct gv_tries *tries, uint32_t most_blocks)
{
    struct gv_tries_stats stats;
    struct gv_operation op;
    uint64_t swept = 0;
    uint32_t slices = 0;
    CU_ASSERT_FALSE(gv_tries_sweep_is_behind(tries));
    do {
        gv_tries_sweep(tries, WALL(1400), &op, 1);
        gv_tries_stats(tries, &stats);
        if (stats.swept <= swept) {
            CU_ASSERT_FALSE_FATAL(gv_tries_sweep_is_behind(tries));
        }
        GV_ASSERT_THAT(stats.swept - swept, <=, most_blocks);
        swept = stats.swept;
        slices += 1;
    } while (gv_tries_sweep_is_behind(tries));
    GV_ASSERT_THAT(slices, >=, PROMPTS * BLOCKS / most_blocks);
    CU_ASSERT_EQUAL(stats.blocks, 0);
    gv_tries_free(tries);
}

static void one_sweep_frees_a_part_and_says_that_more_is_dead(void)
{
    expect_slices(with_dead_entries(0), SLICE_BLOCKS);
}

static void a_sweep_ends_soon_after_its_limit_of_blocks(void)
{
    expect_slices(with_dead_entries(1000), 1600);
}

static void live_entries_do_not_hurry_the_sweep(void)
{
    struct gv_tries *tries = tries_of(64 << 20);
    struct gv_operation op;
    for (uint64_t i = 0; i < 10000; i++) {
        uint64_t block = i + 1;
        CU_ASSERT_TRUE(gv_tries_record(tries, KEY, &block, 1, 1, WALL(1000), &op));
    }
    for (uint32_t i = 0; i < 10; i++) {
        gv_tries_sweep(tries, WALL(1100 + i), &op, 1);
        CU_ASSERT_FALSE(gv_tries_sweep_is_behind(tries));
    }
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), 10000);
    gv_tries_free(tries);
}

GV_SUITE("routing/sweep slices", GV_CASE(one_sweep_frees_a_part_and_says_that_more_is_dead),
         GV_CASE(a_sweep_ends_soon_after_its_limit_of_blocks),
         GV_CASE(live_entries_do_not_hurry_the_sweep))
