/*
 * test_tries_reports.c - what a set of tries tells of itself: counts, statistics, and the
 * operations that it makes for other nodes.
 */
#include "unit/routing/tries_fixture.h"

#include <stdio.h>
#include <xxhash.h>

#define OTHER "decode::m"

static struct gv_tries *tries;
static struct gv_operation made[4];

/* Give the worker a prompt of `count` blocks that shares nothing with any other. */
static void give(const char *key, uint32_t worker, uint32_t count, uint32_t second)
{
    static uint64_t next = 1000;
    static uint64_t chain[100];
    for (uint32_t i = 0; i < count; i++) {
        chain[i] = next++;
    }
    CU_ASSERT(gv_tries_record(tries, key, chain, count, worker, WALL(second), made));
}

static struct gv_tries_stats stats(void)
{
    struct gv_tries_stats now;
    gv_tries_stats(tries, &now);
    return now;
}

static void assert_watermark(const struct gv_operation *operation, const char *key, uint32_t worker,
                             uint32_t stamp, enum gv_watermark_reason reason)
{
    CU_ASSERT_EQUAL(operation->kind, GV_OPERATION_REMOVE);
    CU_ASSERT_STRING_EQUAL(operation->key, key);
    CU_ASSERT_EQUAL(operation->worker, worker);
    CU_ASSERT_EQUAL(operation->stamp, stamp);
    CU_ASSERT_EQUAL(operation->reason, reason);
}

static void begin_with_two_keys(void)
{
    tries = tries_of(8U << 20);
    give(KEY, 1, 10, 1000);
    give(KEY, 1, 20, 1001);
    give(OTHER, 1, 40, 1001);
    give(OTHER, 2, 5, 1002);
}

static void statistics_add_up_over_the_keys(void)
{
    struct gv_tries_tree trees[3] = {{.blocks = 0}};
    char key[GV_KEY_MAX];
    begin_with_two_keys();
    gv_tries_forget(tries, OTHER, 2, GV_WATERMARK_REMOVED, WALL(1002), made);
    CU_ASSERT_EQUAL(gv_tries_trees(tries, trees, 1), 1);
    CU_ASSERT_EQUAL(trees[1].blocks, 0);
    CU_ASSERT_EQUAL(gv_tries_trees(tries, trees, 3), 2);
    for (uint32_t i = 0; i < 2; i++) {
        CU_ASSERT(gv_tries_key(tries, i, key));
        CU_ASSERT_STRING_EQUAL(key, i == 0 ? KEY : OTHER);
        CU_ASSERT_STRING_EQUAL(trees[i].key, key);
        CU_ASSERT_EQUAL(trees[i].blocks, i == 0 ? 30 : 45);
        CU_ASSERT_EQUAL(trees[i].entries, i == 0 ? 30 : 40);
        GV_ASSERT_BETWEEN(trees[i].bytes, 8192, stats().bytes / 2);
    }
    CU_ASSERT_FALSE(gv_tries_key(tries, 2, key));
    CU_ASSERT_EQUAL(stats().bytes, gv_tries_bytes(tries));
    CU_ASSERT_EQUAL(stats().blocks, 75);
    CU_ASSERT_EQUAL(stats().entries, 70);
    CU_ASSERT_EQUAL(stats().applied, 5);
    gv_tries_set_capacity(tries, 1, 20);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1010), made, 4), 1);
    assert_watermark(made, KEY, 1, 1000, GV_WATERMARK_CAPACITY);
    CU_ASSERT_EQUAL(stats().applied, 6);
    CU_ASSERT_EQUAL(stats().evictions, 1);
    CU_ASSERT_EQUAL(stats().swept, 5);
    CU_ASSERT_EQUAL(stats().refused, 0);
    gv_tries_free(tries);
}

static void blocks_are_counted_from_a_stamp_on_or_within_rounded_seconds(void)
{
    begin_with_two_keys();
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, KEY, 1, 0), 30);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, KEY, 1, 1000), 30);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, KEY, 1, 1001), 20);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, NULL, 1, 1001), 60);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, NULL, 1, 1002), 0);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, KEY, 2, 0), 0);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, "regular::none", 1, 0), 0);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries, "regular::none", 1), 0);
    CU_ASSERT_EQUAL(gv_tries_blocks_within(tries, KEY, 1, 4499, WALL(1005)), 20);
    CU_ASSERT_EQUAL(gv_tries_blocks_within(tries, KEY, 1, 4500, WALL(1005)), 30);
    CU_ASSERT_EQUAL(gv_tries_blocks_within(tries, KEY, 1, 2000000, WALL(1005)), 30);
    CU_ASSERT_EQUAL(gv_tries_now(tries, WALL(900)), 1002);
    CU_ASSERT_EQUAL(gv_tries_now(tries, WALL(1003)), 1003);
    gv_tries_free(tries);
}

static void the_grain_is_that_of_the_widest_histogram_with_such_recent_blocks(void)
{
    begin_with_two_keys();
    CU_ASSERT_EQUAL(gv_tries_grain_s(tries, 1, 0), 1);
    give(KEY, 1, 1, 1300);
    give(OTHER, 1, 1, 1200);
    CU_ASSERT_EQUAL(gv_tries_grain_s(tries, 1, 0), 4);
    CU_ASSERT_EQUAL(gv_tries_grain_s(tries, 1, 1300), 4);
    CU_ASSERT_EQUAL(gv_tries_grain_s(tries, 1, 1301), 1);
    CU_ASSERT_EQUAL(gv_tries_grain_s(tries, 2, 0), 1);
    give(OTHER, 1, 1, 1600);
    CU_ASSERT_EQUAL(gv_tries_grain_s(tries, 1, 0), 8);
    gv_tries_free(tries);
}

static void a_recall_tells_the_blocks_of_the_same_second_from_newer_ones(void)
{
    struct gv_tries_recall found;
    begin_with_two_keys();
    CU_ASSERT(gv_tries_record(tries, KEY, path, 8, 1, WALL(1002), made));
    give(KEY, 1, 3, 1002);
    CU_ASSERT(gv_tries_record(tries, KEY, path, 2, 1, WALL(1010), made));
    CU_ASSERT(gv_tries_recall(tries, KEY, path, 8, 1, &found));
    CU_ASSERT_EQUAL(found.from, 2);
    CU_ASSERT_EQUAL(found.stamp, 1002);
    CU_ASSERT_EQUAL(found.newer, 2);
    CU_ASSERT_EQUAL(found.beside, 3);
    CU_ASSERT_FALSE(gv_tries_recall(tries, KEY, path, 8, 2, &found));
    CU_ASSERT_FALSE(gv_tries_recall(tries, "regular::none", path, 8, 1, &found));
    gv_tries_forget(tries, "*", 1, GV_WATERMARK_REMOVED, WALL(1010), made);
    CU_ASSERT_FALSE(gv_tries_recall(tries, KEY, path, 8, 1, &found));
    gv_tries_free(tries);
}

static void watermarks_are_published_and_iterated_with_their_key_worker_and_reason(void)
{
    const uint32_t last = GV_WORKERS_MAX - 1;
    struct gv_tries_cursor cursor = {.key = 0};
    uint64_t scratch[64];
    begin_with_two_keys();
    gv_tries_forget(tries, OTHER, 2, GV_WATERMARK_MEMORY, WALL(1003), made);
    assert_watermark(made, OTHER, 2, 1003, GV_WATERMARK_MEMORY);
    gv_tries_note_emptied(tries, last, WALL(1009), WALL(1004), made); /* It cannot be later. */
    assert_watermark(made, "*", last, 1004, GV_WATERMARK_RESTARTED);
    gv_tries_note_emptied(tries, 0, WALL(1004), WALL(1005), made);
    CU_ASSERT_EQUAL(gv_tries_emptied_at(tries, last), 1004);
    CU_ASSERT_EQUAL(gv_tries_emptied_at(tries, 2), 0);
    CU_ASSERT_EQUAL(gv_tries_watermark(tries, OTHER, 2), 1003);
    CU_ASSERT_EQUAL(gv_tries_watermark(tries, KEY, 2), 0);
    CU_ASSERT_EQUAL(gv_tries_watermark(tries, "regular::none", 2), UINT32_MAX);
    for (size_t i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(gv_tries_next(tries, &cursor, 2000, scratch, 64, &made[i]), i < 3);
    }
    assert_watermark(&made[0], "*", 0, 1004, GV_WATERMARK_REMOVED);
    assert_watermark(&made[1], "*", last, 1004, GV_WATERMARK_REMOVED);
    assert_watermark(&made[2], OTHER, 2, 1003, GV_WATERMARK_REMOVED);
    gv_tries_free(tries);
}

static void an_eviction_covers_all_keys_as_far_as_it_has_room_for_operations(void)
{
    begin_with_two_keys();
    give("prefill::m", 1, 1, 1002);
    CU_ASSERT_EQUAL(gv_tries_evict(tries, 1, 1002, WALL(1005), made, 1), 1);
    assert_watermark(made, KEY, 1, 1001, GV_WATERMARK_CAPACITY);
    CU_ASSERT_EQUAL(gv_tries_evict(tries, 1, 1002, WALL(1005), made, 4), 2);
    CU_ASSERT_EQUAL(stats().entries, 5);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1009), made, 4), 0);
    CU_ASSERT_EQUAL(stats().swept, 0); /* A touch may still be on its way. */
    gv_tries_free(tries);
}

static void a_sweep_without_room_for_operations_leaves_the_rest_to_the_next(void)
{
    tries = tries_of(8U << 20);
    for (uint32_t worker = 0; worker < 3; worker++) {
        give(KEY, worker, 10, 1000);
        gv_tries_set_capacity(tries, worker, 1);
        CU_ASSERT_EQUAL(gv_tries_worker_capacity(tries, worker), 1);
    }
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1020), made, 0), 0);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1020), made, 2), 2);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1020), made, 2), 1);
    assert_watermark(made, KEY, 2, 1000, GV_WATERMARK_CAPACITY);
    gv_tries_set_capacity(tries, 0, 0);
    CU_ASSERT_EQUAL(gv_tries_worker_capacity(tries, 0), UINT64_MAX);
    gv_tries_free(tries);
}

static void ghosts_are_the_configured_share_of_the_capacity(void)
{
    static const uint64_t rows[][2] = {{150, 225}, {50, 75}, {UINT64_MAX, 300}};
    for (size_t i = 0; i < 3; i++) {
        struct gv_tries_limits limits = gv_usual_tries(8U << 20, 8, rows[i][0]);
        limits.ghost_percent = 50;
        CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
        for (uint32_t second = 1000; second < 1100; second++) {
            give(KEY, 1, 3, second);
        }
        (void)gv_tries_sweep(tries, WALL(1120), made, 4);
        CU_ASSERT_EQUAL(gv_tries_live_blocks(tries, KEY, 1), rows[i][1]);
        gv_tries_free(tries);
    }
}

static void a_worker_with_room_is_half_empty_below_half_of_its_capacity(void)
{
    const uint32_t workers[] = {1, 7};
    uint32_t ages_s[2];
    begin_with_two_keys();
    gv_tries_set_capacity(tries, 1, 60);
    CU_ASSERT_FALSE(gv_tries_eviction_ages(tries, KEY, 1, workers, 1, ages_s));
    CU_ASSERT(gv_tries_eviction_ages(tries, KEY, 1, workers, 2, ages_s));
    gv_tries_set_capacity(tries, 1, 62);
    gv_tries_set_capacity(tries, 7, 1);
    CU_ASSERT(gv_tries_eviction_ages(tries, KEY, 1, workers, 2, ages_s));
    CU_ASSERT_FALSE(gv_tries_eviction_ages(tries, KEY, 40, workers, 1, ages_s));
    gv_tries_free(tries);
}

static void an_empty_trie_is_removed_after_ten_minutes_and_the_last_takes_its_number(void)
{
    char key[GV_KEY_MAX];
    begin_with_two_keys();
    gv_tries_forget(tries, KEY, 1, GV_WATERMARK_REMOVED, WALL(1010), made);
    for (uint32_t second = 1010; second <= 1010 + GV_TRIES_EMPTY_S; second++) {
        (void)gv_tries_sweep(tries, WALL(second), made, 4);
    }
    CU_ASSERT(gv_tries_has_key(tries, KEY));
    (void)gv_tries_sweep(tries, WALL(1011 + GV_TRIES_EMPTY_S), made, 4);
    CU_ASSERT_FALSE(gv_tries_has_key(tries, KEY));
    CU_ASSERT(gv_tries_key(tries, 0, key));
    CU_ASSERT_STRING_EQUAL(key, OTHER);
    gv_tries_free(tries);
}

/* With a table twice as large as the keys, some of these have to take the slot of another. */
static void every_other_key_is_still_found_when_one_is_removed(void)
{
    char keys[64][GV_KEY_MAX];
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(gv_usual_tries(8U << 20, 16, 100), &tries), GV_OK);
    for (uint32_t i = 0, second = 1000; i < 64; i++) {
        (void)snprintf(keys[i], GV_KEY_MAX, "regular::%u", i);
        give(keys[i], 1, 1, second);
        if (i < 14) {
            continue;
        }
        gv_tries_set_served(tries, keys[i - 14], false, WALL(second));
        second += GV_TRIES_UNSERVED_S;
        gv_tries_set_served(tries, keys[i - 14], false, WALL(second));
        for (int sweep = 0; sweep < 50 && gv_tries_has_key(tries, keys[i - 14]); sweep++) {
            second += 10;
            (void)gv_tries_sweep(tries, WALL(second), made, 4);
        }
        for (uint32_t k = 0; k <= i; k++) {
            CU_ASSERT_EQUAL_FATAL(gv_tries_has_key(tries, keys[k]), k + 14 > i);
        }
    }
    gv_tries_free(tries);
}

static void the_ends_of_tiers_are_kept_from_the_first_worker_that_has_several(void)
{
    tries = tries_of(8U << 20);
    gv_tries_set_tiers(tries, 1, (struct gv_tier_ends){{0, 0}});
    CU_ASSERT_FALSE(gv_tries_have_tiers(tries));
    CU_ASSERT_EQUAL(gv_tries_tiers(tries, 1).blocks[GV_TIER_DEVICE], 0);
    gv_tries_set_tiers(tries, 1, (struct gv_tier_ends){{1, UINT64_MAX - 1}});
    gv_tries_set_tiers(tries, 2, (struct gv_tier_ends){{5, 6}});
    CU_ASSERT(gv_tries_have_tiers(tries));
    CU_ASSERT_EQUAL(gv_tries_tiers(tries, 1).blocks[GV_TIER_DEVICE], 1);
    CU_ASSERT_EQUAL(gv_tries_tiers(tries, 1).blocks[GV_TIER_HOST], UINT32_MAX);
    CU_ASSERT_EQUAL(gv_tries_tiers(tries, 2).blocks[GV_TIER_HOST], 6);
    gv_tries_free(tries);
}

static void a_corrected_clock_lowers_only_the_watermarks_that_are_ahead(void)
{
    begin_with_two_keys();
    gv_tries_forget(tries, OTHER, 2, GV_WATERMARK_REMOVED, WALL(1002), made);
    gv_tries_note_emptied(tries, 1, WALL(1000), WALL(1002), made);
    give(KEY, 3, 5, 1002);
    gv_tries_forget(tries, KEY, 3, GV_WATERMARK_REMOVED, WALL(1100), made);
    gv_tries_forget(tries, "*", 0, GV_WATERMARK_REMOVED, WALL(1100), made);
    gv_tries_forget(tries, OTHER, 4, GV_WATERMARK_REMOVED, WALL(1161), made);
    CU_ASSERT_FALSE(gv_tries_correct_clock(tries, WALL(0)));
    CU_ASSERT_FALSE(gv_tries_correct_clock(tries, WALL(2000)));
    CU_ASSERT(gv_tries_correct_clock(tries, WALL(1100)));
    CU_ASSERT_EQUAL(gv_tries_now(tries, WALL(1000)), 1100);
    CU_ASSERT_EQUAL(gv_tries_watermark(tries, KEY, 1), 1000);
    CU_ASSERT_EQUAL(gv_tries_watermark(tries, OTHER, 2), 1002);
    CU_ASSERT_EQUAL(gv_tries_watermark(tries, KEY, 3), 1099);
    CU_ASSERT_EQUAL(gv_tries_watermark(tries, OTHER, 4), 1099);
    CU_ASSERT_EQUAL(gv_tries_emptied_at(tries, 0), 1099);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, NULL, 1, 1001), 60);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, NULL, 1, 1002), 0);
    CU_ASSERT_EQUAL(stats().entries, 60);
    CU_ASSERT_EQUAL(stats().refused, 0);
    gv_tries_free(tries);
}

static void what_cannot_be_applied_is_counted_as_refused(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(gv_usual_tries(8U << 20, 1, 100), &tries), GV_OK);
    CU_ASSERT_FALSE(gv_tries_record(tries, KEY, path, 0, 1, WALL(1000), made));
    give(KEY, 1, 1, 1000);
    const struct gv_operation bad[] = {
        {.kind = GV_OPERATION_TOUCH, .key = KEY, .depth = 3, .count = 2, .fingerprints = path},
        {.kind = GV_OPERATION_INSERT, .key = "", .count = 2, .fingerprints = path},
        {.kind = GV_OPERATION_INSERT, .key = KEY, .count = 2},
        {.key = KEY, .count = 2, .fingerprints = (const uint64_t[]){1, 0}},
        {.kind = GV_OPERATION_REMOVE, .key = KEY, .count = 1}};
    for (size_t i = 0; i < 5; i++) {
        CU_ASSERT_EQUAL(gv_tries_apply(tries, &bad[i], WALL(1000)), GV_EINVAL);
    }
    *made = (struct gv_operation){.kind = GV_OPERATION_REMOVE, .key = OTHER, .stamp = 1000};
    CU_ASSERT_EQUAL(gv_tries_apply(tries, made, WALL(1000)), GV_EFULL);
    memset(made->key, 'x', sizeof made->key);
    CU_ASSERT_EQUAL(gv_tries_apply(tries, made, WALL(1000)), GV_EINVAL);
    CU_ASSERT_FALSE(gv_tries_record(tries, OTHER, path, 8, 1, WALL(1000), made));
    CU_ASSERT_EQUAL(stats().refused, 8);
    CU_ASSERT_EQUAL(stats().applied, 1);
    gv_tries_free(tries);
}

static void stamps_are_the_seconds_since_2020_within_their_range(void)
{
    CU_ASSERT_EQUAL(gv_stamp_from_wall_ms(WALL(0) - 1), 0);
    CU_ASSERT_EQUAL(gv_stamp_from_wall_ms(WALL(1) + 999), 1);
    CU_ASSERT_EQUAL(gv_stamp_from_wall_ms(WALL(UINT64_C(1) << 32)), UINT32_MAX);
    CU_ASSERT_STRING_EQUAL(gv_watermark_reason_name(GV_WATERMARK_REMOVED), "removed");
    CU_ASSERT_STRING_EQUAL(gv_watermark_reason_name(GV_WATERMARK_RESTARTED), "restarted");
    CU_ASSERT_STRING_EQUAL(gv_watermark_reason_name(GV_WATERMARK_CAPACITY), "capacity");
    CU_ASSERT_STRING_EQUAL(gv_watermark_reason_name(GV_WATERMARK_MEMORY), "memory");
}

static void a_match_names_the_first_worker_with_the_longest_ghost_of_a_tier(void)
{
    const uint32_t workers[] = {4, 3, 2, 1};
    const struct gv_tries_query query = {KEY, path, 8, workers, 4};
    struct gv_tries_limits limits = gv_usual_tries(8U << 20, 8, 100);
    uint32_t depths[4];
    limits.ghost_percent = 100;
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
    for (uint32_t worker = 1; worker <= 4; worker++) {
        CU_ASSERT(gv_tries_record(tries, KEY, path, worker == 4 ? 5 : 6, worker, WALL(1000), made));
    }
    for (uint32_t worker = 1; worker <= 4; worker++) {
        give(KEY, worker, 10, 1001);
        gv_tries_set_tiers(tries, worker, (struct gv_tier_ends){{10, worker == 3 ? 50 : 10}});
    }
    (void)gv_tries_sweep(tries, WALL(1001), made, 4);
    struct gv_tries_ghost ghost = gv_tries_match_tier(tries, &query, GV_TIER_DISK, depths);
    CU_ASSERT_EQUAL(ghost.depth, 0);
    CU_ASSERT_EQUAL(depths[0], 5);
    ghost = gv_tries_match_tier(tries, &query, GV_TIER_HOST, depths);
    CU_ASSERT_EQUAL(ghost.place, 2);
    CU_ASSERT_EQUAL(depths[1], 6);
    ghost = gv_tries_match_tier(tries, &query, GV_TIER_DEVICE, depths);
    CU_ASSERT_EQUAL(ghost.place, 1);
    CU_ASSERT_EQUAL(ghost.depth, 6);
    CU_ASSERT_EQUAL(depths[1], 0);
    (void)gv_tries_evict(tries, 3, 1000, WALL(1001), made, 4); /* What is dead is no ghost. */
    CU_ASSERT_EQUAL(gv_tries_match_tier(tries, &query, GV_TIER_DEVICE, depths).place, 2);
    gv_tries_free(tries);
}

/* Each prompt is a run, and one lock covers only a part of so many. */
static void digests_and_iterations_cover_every_entry_of_a_large_trie(void)
{
    static const uint64_t urls[] = {71, 72};
    uint64_t sums[GV_TRIES_BUCKETS];
    uint64_t scratch[5];
    struct gv_tries_digest digest;
    struct gv_tries_digest expected = {0, 0};
    struct gv_tries_cursor cursor = {.key = 0};
    tries = tries_of(8U << 20);
    for (uint64_t block = 1; block <= 5000; block++) {
        const uint32_t worker = (uint32_t)(block % 3); /* The URL of the third is not known. */
        const uint64_t entry[] = {XXH3_64bits(KEY, strlen(KEY)), block, 71 + worker, 1000};
        XXH128_hash_t hash = XXH3_128bits(entry, sizeof entry);
        (void)gv_tries_record(tries, KEY, &block, 1, worker, WALL(1000), made);
        expected.lo += worker < 2 ? hash.low64 : 0;
        expected.hi += worker < 2 ? hash.high64 : 0;
    }
    gv_tries_digest(tries, urls, 2, &digest);
    CU_ASSERT_EQUAL(digest.lo, expected.lo);
    CU_ASSERT_EQUAL(digest.hi, expected.hi);
    CU_ASSERT(gv_tries_sums(tries, KEY, urls, 2, sums));
    for (size_t i = 0; i < GV_TRIES_BUCKETS; i++) {
        digest.lo -= sums[i];
    }
    CU_ASSERT_EQUAL(digest.lo, 0);
    uint32_t count = 0;
    made->marks.count = 1;
    while (gv_tries_next(tries, &cursor, 1000, scratch, 5, made)) {
        count += made->count + made->marks.count;
    }
    CU_ASSERT_EQUAL(count, 5000);
    gv_tries_free(tries);
}

GV_SUITE("routing/tries_reports", GV_CASE(statistics_add_up_over_the_keys),
         GV_CASE(blocks_are_counted_from_a_stamp_on_or_within_rounded_seconds),
         GV_CASE(the_grain_is_that_of_the_widest_histogram_with_such_recent_blocks),
         GV_CASE(a_recall_tells_the_blocks_of_the_same_second_from_newer_ones),
         GV_CASE(watermarks_are_published_and_iterated_with_their_key_worker_and_reason),
         GV_CASE(an_eviction_covers_all_keys_as_far_as_it_has_room_for_operations),
         GV_CASE(a_sweep_without_room_for_operations_leaves_the_rest_to_the_next),
         GV_CASE(ghosts_are_the_configured_share_of_the_capacity),
         GV_CASE(a_worker_with_room_is_half_empty_below_half_of_its_capacity),
         GV_CASE(an_empty_trie_is_removed_after_ten_minutes_and_the_last_takes_its_number),
         GV_CASE(every_other_key_is_still_found_when_one_is_removed),
         GV_CASE(the_ends_of_tiers_are_kept_from_the_first_worker_that_has_several),
         GV_CASE(a_corrected_clock_lowers_only_the_watermarks_that_are_ahead),
         GV_CASE(what_cannot_be_applied_is_counted_as_refused),
         GV_CASE(stamps_are_the_seconds_since_2020_within_their_range),
         GV_CASE(a_match_names_the_first_worker_with_the_longest_ghost_of_a_tier),
         GV_CASE(digests_and_iterations_cover_every_entry_of_a_large_trie))
