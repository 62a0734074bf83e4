/*
 * test_watermark.c - watermarks and histograms, tested through the tries. The histogram must stay
 * exact however the stamps spread.
 */
#include "grapevine/base/prng.h"
#include "unit/routing/tries_fixture.h"

#define PROMPTS 400

static uint32_t stamps[PROMPTS];

/* Record prompts of five blocks with random stamps within `spread_s` seconds. */
static void fill(struct gv_tries *tries, uint64_t seed, uint64_t spread_s)
{
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    for (uint64_t i = 0; i < PROMPTS; i++) {
        uint64_t chain[5] = {i * 5 + 1, i * 5 + 2, i * 5 + 3, i * 5 + 4, i * 5 + 5};
        struct gv_operation op = {.kind = GV_OPERATION_INSERT,
                                  .key = KEY,
                                  .worker = 1,
                                  .count = 5,
                                  .fingerprints = chain};
        stamps[i] = 1000 + (uint32_t)gv_prng_below(&prng, spread_s);
        op.stamp = stamps[i];
        CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1000 + spread_s)), GV_OK);
    }
}

static uint64_t above(uint32_t watermark)
{
    uint64_t blocks = 0;
    for (int i = 0; i < PROMPTS; i++) {
        blocks += stamps[i] > watermark ? 5 : 0;
    }
    return blocks;
}

static void a_watermark_leaves_exactly_the_newer_entries(void)
{
    static const uint64_t spreads[] = {1, 100, 128, 129, 1000, 100000, 10000000};
    for (size_t s = 0; s < sizeof spreads / sizeof spreads[0]; s++) {
        struct gv_tries *tries = tries_of(8 << 20);
        struct gv_prng prng;
        uint32_t watermark = 0;
        gv_prng_init(&prng, s);
        fill(tries, s + 1, spreads[s]);
        CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), above(0));
        for (uint64_t step = 1; step <= 6; step++) {
            /* Six rising watermarks, not at the end of a slot; some are for all keys. */
            uint32_t stamp = 999 + (uint32_t)(spreads[s] * step / 6);
            watermark = stamp > watermark ? stamp : watermark;
            struct gv_operation op = {.kind = GV_OPERATION_REMOVE, .worker = 1, .stamp = stamp};
            strcpy(op.key, step % 3 == 0 ? "*" : KEY);
            CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1000 + spreads[s])), GV_OK);
            CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), above(watermark));
        }
        CU_ASSERT_EQUAL(above(watermark), 0);
        gv_tries_free(tries);
    }
}

static void a_capacity_watermark_keeps_about_the_capacity(void)
{
    static const uint64_t spreads[] = {100, 1000, 100000};
    for (size_t s = 0; s < sizeof spreads / sizeof spreads[0]; s++) {
        struct gv_tries *tries = tries_of(8 << 20);
        struct gv_operation made[4];
        fill(tries, s + 10, spreads[s]);
        gv_tries_set_capacity(tries, 1, 1000);
        CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1011 + spreads[s]), made, 4), 1);
        uint64_t kept = gv_tries_worker_blocks(tries, KEY, 1);
        GV_ASSERT_BETWEEN(kept, 950, 1050); /* within half a slot, which has about 100 blocks */
        CU_ASSERT_EQUAL(kept, above(made[0].stamp));
        gv_tries_free(tries);
    }
}

static void a_lower_watermark_and_a_sweep_without_output_change_nothing(void)
{
    struct gv_tries *tries = tries_of(8 << 20);
    struct gv_operation op = {.kind = GV_OPERATION_REMOVE, .key = KEY, .worker = 1, .stamp = 1050};
    fill(tries, 3, 100);
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1100)), GV_OK);
    uint64_t left = gv_tries_worker_blocks(tries, KEY, 1);
    op.stamp = 1049;
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1100)), GV_OK);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), left);
    gv_tries_set_capacity(tries, 1, 10);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1200), NULL, 0), 0);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), left);
    gv_tries_free(tries);
}

/* Four prompts of 100 blocks with stamps 1000, 1100, 1200 and 1300: each is evicted completely or
 * not at all. */
static uint64_t left_of_four(uint64_t capacity)
{
    struct gv_tries *tries = tries_of(8 << 20);
    struct gv_operation made[4];
    uint64_t chain[100];
    for (uint32_t p = 0; p < 4; p++) {
        for (uint64_t i = 0; i < 100; i++) {
            chain[i] = p * 100 + i + 1;
        }
        struct gv_operation op = {.kind = GV_OPERATION_INSERT,
                                  .key = KEY,
                                  .worker = 1,
                                  .stamp = 1000 + 100 * p,
                                  .count = 100,
                                  .fingerprints = chain};
        CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1400)), GV_OK);
    }
    gv_tries_set_capacity(tries, 1, capacity);
    (void)gv_tries_sweep(tries, WALL(1400), made, 4);
    uint64_t left = gv_tries_worker_blocks(tries, KEY, 1);
    gv_tries_free(tries);
    return left;
}

/* An engine evicts block by block, so the nearest number of blocks is the best estimate. */
static void eviction_leaves_the_number_of_blocks_nearest_to_the_capacity(void)
{
    CU_ASSERT_EQUAL(left_of_four(400), 400);
    CU_ASSERT_EQUAL(left_of_four(399), 400);
    CU_ASSERT_EQUAL(left_of_four(350), 400); /* 300 is not nearer, so nothing is evicted */
    CU_ASSERT_EQUAL(left_of_four(349), 300);
    CU_ASSERT_EQUAL(left_of_four(250), 300);
    CU_ASSERT_EQUAL(left_of_four(249), 200);
    CU_ASSERT_EQUAL(left_of_four(50), 100);
    CU_ASSERT_EQUAL(left_of_four(49), 0);
}

/* Ages are relative to the newest entry of all workers in the call. */
static void eviction_ages_are_relative_to_the_newest_entry(void)
{
    struct gv_tries *tries = tries_of(8 << 20);
    const uint32_t workers[3] = {1, 2, 3};
    uint32_t ages_s[3] = {7, 7, 7};
    gv_tries_eviction_ages(tries, KEY, 10, workers, 3, ages_s);
    CU_ASSERT_EQUAL(ages_s[0], GV_TRIES_NO_EVICTION); /* the key is unknown */
    for (uint32_t i = 0; i < 20; i++) {
        uint64_t chain[10];
        for (uint64_t b = 0; b < 10; b++) {
            chain[b] = i * 10 + b + 1;
        }
        struct gv_operation op = {.kind = GV_OPERATION_INSERT,
                                  .key = KEY,
                                  .worker = 1 + i % 2,
                                  .stamp = 1000 + i,
                                  .count = 10,
                                  .fingerprints = chain};
        CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1100)), GV_OK);
    }
    for (uint32_t i = 0; i < 3; i++) {
        gv_tries_set_capacity(tries, workers[i], 110);
    }
    gv_tries_eviction_ages(tries, KEY, 10, workers, 3, ages_s); /* each holds 100 blocks */
    CU_ASSERT_EQUAL(ages_s[0], GV_TRIES_NO_EVICTION);
    CU_ASSERT_EQUAL(ages_s[1], GV_TRIES_NO_EVICTION);
    CU_ASSERT_EQUAL(ages_s[2], GV_TRIES_NO_EVICTION);
    gv_tries_eviction_ages(tries, KEY, 11, workers, 3, ages_s);
    CU_ASSERT_EQUAL(ages_s[0], 19);
    CU_ASSERT_EQUAL(ages_s[1], 18);
    CU_ASSERT_EQUAL(ages_s[2], GV_TRIES_NO_EVICTION);
    gv_tries_eviction_ages(tries, KEY, 21, workers, 3,
                           ages_s); /* a second prompt would be evicted */
    CU_ASSERT_EQUAL(ages_s[0], 17);
    gv_tries_eviction_ages(tries, KEY, 500, workers, 3, ages_s); /* all prompts would be evicted */
    CU_ASSERT_EQUAL(ages_s[0], 1);
    CU_ASSERT_EQUAL(ages_s[1], 0);
    gv_tries_free(tries);
}

static uint64_t blocks_of(struct gv_tries *tries)
{
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    return stats.blocks;
}

/* Dead entries are kept for 4 s after the watermark, and freed after 5 s. */
static void dead_entries_are_freed_after_five_seconds(void)
{
    struct gv_tries *tries = tries_of(8 << 20);
    struct gv_operation op = {.kind = GV_OPERATION_REMOVE, .key = KEY, .worker = 1, .stamp = 1100};
    fill(tries, 4, 100);
    uint64_t before = blocks_of(tries);
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1200)), GV_OK);
    gv_tries_sweep(tries, WALL(1204), NULL, 0);
    CU_ASSERT_EQUAL(blocks_of(tries), before);
    gv_tries_sweep(tries, WALL(1205), NULL, 0);
    CU_ASSERT_EQUAL(blocks_of(tries), 0);
    gv_tries_free(tries);
}

/* Under constant load the capacity watermark rises every second, and dead entries must be freed all
 * the same. Here 10 s of blocks are too recent to be evicted, and 10 s more wait to be freed. */
static void dead_entries_are_freed_even_if_the_watermark_rises_every_second(void)
{
    struct gv_tries *tries = tries_of(8 << 20);
    struct gv_operation made[4];
    gv_tries_set_capacity(tries, 1, 40);
    for (uint64_t second = 0; second < 120; second++) {
        for (uint64_t i = 0; i < 4; i++) {
            uint64_t first = (second * 4 + i) * 5 + 1;
            uint64_t chain[5] = {first, first + 1, first + 2, first + 3, first + 4};
            struct gv_operation op = {.kind = GV_OPERATION_INSERT,
                                      .key = KEY,
                                      .worker = 1,
                                      .stamp = 1000 + (uint32_t)second,
                                      .count = 5,
                                      .fingerprints = chain};
            CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1000 + second)), GV_OK);
        }
        gv_tries_sweep(tries, WALL(1000 + second), made, 4);
        GV_ASSERT_THAT(blocks_of(tries), <=, 20 * 22);
    }
    GV_ASSERT_THAT(blocks_of(tries), >=, 20 * 10);
    gv_tries_free(tries);
}

GV_SUITE("routing/watermark", GV_CASE(a_watermark_leaves_exactly_the_newer_entries),
         GV_CASE(a_capacity_watermark_keeps_about_the_capacity),
         GV_CASE(eviction_leaves_the_number_of_blocks_nearest_to_the_capacity),
         GV_CASE(eviction_ages_are_relative_to_the_newest_entry),
         GV_CASE(dead_entries_are_freed_after_five_seconds),
         GV_CASE(dead_entries_are_freed_even_if_the_watermark_rises_every_second),
         GV_CASE(a_lower_watermark_and_a_sweep_without_output_change_nothing))
