/*
 * test_tries.c - a set of tries: recorded prompts, operations from other nodes, and eviction.
 */
#include "grapevine/base/mem.h"
#include "unit/routing/tries_fixture.h"

static void an_unknown_key_matches_nothing(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 0);
    gv_tries_free(tries);
}

static void a_recorded_prompt_is_held_by_its_worker_only(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 5, 3, WALL(1000), &op));
    CU_ASSERT_EQUAL(op.kind, GV_OPERATION_INSERT);
    CU_ASSERT_EQUAL(op.count, 5);
    CU_ASSERT_EQUAL(op.stamp, 1000);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 5);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 3, 3), 3);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 4), 0);
    CU_ASSERT_EQUAL(depth_of(tries, "decode::m", path, 8, 3), 0);
    gv_tries_free(tries);
}

static void a_path_is_recorded_again_only_after_the_touch_interval(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 5, 3, WALL(1000), &op));
    CU_ASSERT_FALSE(gv_tries_record(tries, KEY, path, 5, 3, WALL(1005), &op));
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 5, 3, WALL(1006), &op));
    CU_ASSERT_EQUAL(op.kind,
                    GV_OPERATION_INSERT); /* 15 is not an anchor, so it is repeated after 14 */
    CU_ASSERT_EQUAL(op.parent, 14);
    CU_ASSERT_EQUAL(op.depth, 4);
    CU_ASSERT_EQUAL(op.count, 1);
    CU_ASSERT_EQUAL(op.fingerprints[0], 15);
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1006), &op));
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1012), &op));
    CU_ASSERT_EQUAL(op.kind, GV_OPERATION_TOUCH);
    CU_ASSERT_EQUAL(op.fingerprints[0], 18);
    CU_ASSERT_EQUAL(op.depth, 7);
    gv_tries_free(tries);
}

static void new_blocks_after_a_fresh_prefix_get_the_present_stamp(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 5, 3, WALL(1000), &op));
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1003), &op));
    CU_ASSERT_EQUAL(op.parent, 14); /* the last anchor before the first new block */
    CU_ASSERT_EQUAL(op.depth, 4);
    CU_ASSERT_EQUAL(op.count, 4);
    CU_ASSERT_EQUAL(op.stamp, 1003);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 8);
    gv_tries_free(tries);
}

static void an_insert_contains_all_blocks_that_the_worker_lacks(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1000), &op));
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 6, 4, WALL(1001), &op));
    CU_ASSERT_EQUAL(op.count, 6);
    CU_ASSERT_EQUAL(op.parent, 0);
    uint32_t workers[2] = {4, 3};
    uint32_t depths[2];
    gv_tries_match(tries, KEY, path, 8, workers, 2, depths);
    CU_ASSERT_EQUAL(depths[0], 6);
    CU_ASSERT_EQUAL(depths[1], 8);
    gv_tries_free(tries);
}

static void a_loss_that_is_noticed_late_leaves_what_came_after_it(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1000), &op));
    CU_ASSERT_TRUE(gv_tries_record(tries, "decode::m", path, 8, 3, WALL(1001), &op));
    gv_tries_note_emptied(tries, 3, WALL(1000), WALL(1060), &op);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 0);
    CU_ASSERT_EQUAL(depth_of(tries, "decode::m", path, 8, 3), 8);
    gv_tries_free(tries);
}

static void a_loss_that_is_noticed_twice_counts_once(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    gv_tries_note_emptied(tries, 3, WALL(1000), WALL(1000), &op);
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1000), &op));
    gv_tries_note_emptied(tries, 3, WALL(1000), WALL(1000), &op);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 8);
    gv_tries_note_emptied(tries, 3, WALL(1001), WALL(1001), &op); /* another one */
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 0);
    gv_tries_free(tries);
}

static void a_loss_includes_what_a_faster_clock_has_stamped(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1005), &op));
    gv_tries_note_emptied(tries, 3, WALL(1000), WALL(1000), &op);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 0);
    gv_tries_free(tries);
}

static void after_a_watermark_a_worker_holds_only_what_is_recorded_later(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1000), &op));
    gv_tries_forget(tries, "*", 3, GV_WATERMARK_RESTARTED, WALL(1000), &op);
    CU_ASSERT_EQUAL(op.kind, GV_OPERATION_REMOVE);
    CU_ASSERT_EQUAL(op.stamp, 1000);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 0);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 3), 0);
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1000), &op));
    CU_ASSERT_EQUAL(op.stamp, 1001);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 8);
    /* The watermark also applies to a key that is created later. */
    struct gv_operation late = {.kind = GV_OPERATION_TOUCH,
                                .key = "decode::m",
                                .worker = 3,
                                .stamp = 1000,
                                .depth = 3,
                                .count = 1,
                                .fingerprints = path + 3};
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &late, WALL(1001)), GV_OK);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, "decode::m", 3), 0);
    gv_tries_free(tries);
}

static void a_stamp_too_far_ahead_is_refused_and_counted(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op = {.kind = GV_OPERATION_TOUCH,
                              .key = KEY,
                              .worker = 1,
                              .stamp = 1060,
                              .depth = 3,
                              .count = 1,
                              .fingerprints = path};
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1000)), GV_OK);
    op.stamp = 1061;
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1000)), GV_ERANGE);
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    CU_ASSERT_EQUAL(stats.refused, 1);
    CU_ASSERT_EQUAL(stats.applied, 1);
    gv_tries_free(tries);
}

/* Stamps that are 60 s ahead stay, at 61 s they are lowered to now. */
static void stamps_of_a_fast_clock_are_lowered_after_its_correction(void)
{
    const uint64_t right_ms = WALL(1000000);
    struct gv_tries *early = tries_of(64 << 20);
    struct gv_tries *other = tries_of(64 << 20);
    struct gv_operation made;
    CU_ASSERT(gv_tries_record(early, "regular::m", path, 4, 1, right_ms + 60000, &made));
    CU_ASSERT_FALSE(gv_tries_correct_clock(early, right_ms));
    CU_ASSERT(gv_tries_record(early, "regular::m", path, 8, 1, right_ms + 86400000, &made));
    CU_ASSERT_EQUAL(gv_tries_apply(other, &made, right_ms), GV_ERANGE);
    gv_tries_forget(early, "*", 2, GV_WATERMARK_REMOVED, right_ms + 86400000, &made);
    CU_ASSERT(gv_tries_correct_clock(early, right_ms));
    CU_ASSERT_FALSE(gv_tries_correct_clock(early, right_ms));
    CU_ASSERT_EQUAL(depth_of(early, "regular::m", path, 8, 1), 8);

    uint64_t scratch[64];
    struct gv_tries_cursor cursor = {.key = 0};
    while (gv_tries_next(early, &cursor, 0, scratch, 64, &made)) {
        GV_ASSERT_THAT(made.stamp, <=, gv_stamp_from_wall_ms(right_ms));
        CU_ASSERT_EQUAL(gv_tries_apply(other, &made, right_ms), GV_OK);
    }
    static const uint64_t urls[3] = {71, 72, 73};
    struct gv_tries_digest digests[2];
    gv_tries_digest(early, urls, 3, &digests[0]);
    gv_tries_digest(other, urls, 3, &digests[1]);
    CU_ASSERT_EQUAL(digests[0].lo, digests[1].lo);
    CU_ASSERT_EQUAL(digests[0].hi, digests[1].hi);
    /* The evicted worker can be recorded again at once, with a stamp that other nodes accept. */
    CU_ASSERT(gv_tries_record(early, "regular::m", path, 2, 2, right_ms, &made));
    CU_ASSERT_EQUAL(gv_tries_apply(other, &made, right_ms), GV_OK);
    gv_tries_free(early);
    gv_tries_free(other);
}

static void a_malformed_operation_is_refused(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    static const uint64_t zero = 0;
    struct gv_operation good = {.kind = GV_OPERATION_INSERT,
                                .key = KEY,
                                .worker = 1,
                                .stamp = 10,
                                .count = 2,
                                .fingerprints = path};
    struct gv_operation op = good;
    op.worker = GV_WORKERS_MAX;
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_EINVAL);
    op = good;
    op.count = 0;
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_EINVAL);
    op = good;
    op.parent = 5; /* at depth 0 */
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_EINVAL);
    op = good;
    op.depth = 4; /* without a parent */
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_EINVAL);
    for (uint32_t depth = 1; depth <= 8; depth++) { /* an insert must follow an anchor */
        op = good;
        op.parent = 5;
        op.depth = depth;
        CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)),
                        depth % GV_ANCHOR_BLOCKS == 0 ? GV_OK : GV_EINVAL);
        op.kind = GV_OPERATION_TOUCH; /* a touch must name one */
        op.count = 1;
        op.fingerprints = path + 7;
        CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)),
                        depth % GV_ANCHOR_BLOCKS == GV_ANCHOR_BLOCKS - 1 ? GV_OK : GV_EINVAL);
    }
    op = good;
    op.parent = 5;
    op.depth = GV_FINGERPRINTS_MAX - GV_ANCHOR_BLOCKS;
    op.count = GV_ANCHOR_BLOCKS;
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_OK);
    op.count = GV_ANCHOR_BLOCKS + 1; /* deeper than the longest prompt */
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_EINVAL);
    op.depth = GV_FINGERPRINTS_MAX;
    op.count = 1;
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_EINVAL);
    op = good;
    strcpy(op.key, "*");
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_EINVAL);
    op = good;
    op.fingerprints = &zero;
    op.count = 1;
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(10)), GV_EINVAL);
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &good, WALL(10)), GV_OK);
    gv_tries_free(tries);
}

static void the_number_of_keys_is_limited(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    for (int i = 0; i < 9; i++) {
        char key[] = "regular::0";
        key[9] = (char)('0' + i);
        CU_ASSERT_EQUAL(gv_tries_record(tries, key, path, 2, 1, WALL(10), &op), i < 8);
    }
    gv_tries_free(tries);
}

/* The path is longer than a run, so it continues in child runs. */
static void the_longest_prompt_is_matched_to_the_exact_block(void)
{
    static uint64_t chain[65536];
    static uint64_t other[65536];
    struct gv_tries *tries = tries_of(8 << 20);
    struct gv_operation op;
    for (uint64_t i = 0; i < 65536; i++) {
        chain[i] = (i + 1) * UINT64_C(0x9E3779B97F4A7C15);
    }
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, 16384, 1, WALL(1000), &op));
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, 16385, 1, WALL(1001), &op));
    CU_ASSERT_EQUAL(op.count, 1);
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, 65536, 1, WALL(1100), &op));
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, 40000, 2, WALL(1100), &op));
    static const uint32_t cuts[] = {1, 16383, 16384, 16385, 32768, 32769, 40000, 40001, 65536};
    for (size_t i = 0; i < sizeof cuts / sizeof cuts[0]; i++) {
        CU_ASSERT_EQUAL(depth_of(tries, KEY, chain, cuts[i], 1), cuts[i]);
        CU_ASSERT_EQUAL(depth_of(tries, KEY, chain, cuts[i], 2), cuts[i] < 40000 ? cuts[i] : 40000);
        for (uint32_t j = 0; j < 65536;
             j++) { /* fingerprints are chained, so all differ from here on */
            other[j] = j < cuts[i] - 1 ? chain[j] : chain[j] ^ 2;
        }
        CU_ASSERT_EQUAL(depth_of(tries, KEY, other, 65536, 1), cuts[i] - 1);
    }
    gv_tries_free(tries);
}

static void an_operation_that_contradicts_the_trie_is_refused(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 1, WALL(1000), &op));
    struct gv_operation forged = {.kind = GV_OPERATION_INSERT,
                                  .key = KEY,
                                  .worker = 2,
                                  .stamp = 1000,
                                  .depth = 4,
                                  .parent = 99, /* 15 follows 14 */
                                  .count = 4,
                                  .fingerprints = path + 4};
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &forged, WALL(1000)), GV_EINVAL);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 2), 0);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 1), 8);
    gv_tries_free(tries);
}

static void a_touch_that_arrives_before_its_path_applies_when_the_path_arrives(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation touch = {.kind = GV_OPERATION_TOUCH,
                                 .key = KEY,
                                 .worker = 1,
                                 .stamp = 1050,
                                 .depth = 7,
                                 .count = 1,
                                 .fingerprints = path + 7};
    struct gv_operation insert = {.kind = GV_OPERATION_INSERT,
                                  .key = KEY,
                                  .worker = 2,
                                  .stamp = 1000,
                                  .count = 8,
                                  .fingerprints = path};
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &touch, WALL(1050)), GV_OK);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 1), 0);
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &insert, WALL(1050)), GV_OK);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 1), 8);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 2), 8);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), 8);
    gv_tries_free(tries);
}

/* Whichever allocation fails, the call reports it or succeeds completely, and nothing leaks. */
static void a_failed_allocation_leaves_the_tries_consistent(void)
{
    size_t before = gv_mem_used(GV_MEM_TRIE);
    bool made = false;
    for (uint64_t n = 1; !made; n++) {
        GV_ASSERT_THAT_FATAL(n, <, 100);
        gv_mem_fail_nth(n);
        struct gv_tries *tries = NULL;
        struct gv_tries_limits limits = {.max_bytes = 1 << 20, .max_keys = 2};
        struct gv_operation op;
        made = gv_tries_new(limits, &tries) == GV_OK &&
               gv_tries_record(tries, KEY, path, 8, 1, WALL(10), &op) &&
               gv_tries_record(tries, KEY, path, 4, 2, WALL(10), &op);
        gv_mem_fail_nth(0);
        if (tries != NULL) {
            CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(20), &op));
            CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 3), 8);
        }
        gv_tries_free(tries);
        CU_ASSERT_EQUAL_FATAL(gv_mem_used(GV_MEM_TRIE), before);
    }
}

GV_SUITE("routing/tries", GV_CASE(an_unknown_key_matches_nothing),
         GV_CASE(a_recorded_prompt_is_held_by_its_worker_only),
         GV_CASE(a_path_is_recorded_again_only_after_the_touch_interval),
         GV_CASE(new_blocks_after_a_fresh_prefix_get_the_present_stamp),
         GV_CASE(an_insert_contains_all_blocks_that_the_worker_lacks),
         GV_CASE(a_loss_that_is_noticed_late_leaves_what_came_after_it),
         GV_CASE(a_loss_that_is_noticed_twice_counts_once),
         GV_CASE(a_loss_includes_what_a_faster_clock_has_stamped),
         GV_CASE(after_a_watermark_a_worker_holds_only_what_is_recorded_later),
         GV_CASE(a_stamp_too_far_ahead_is_refused_and_counted),
         GV_CASE(stamps_of_a_fast_clock_are_lowered_after_its_correction),
         GV_CASE(a_malformed_operation_is_refused), GV_CASE(the_number_of_keys_is_limited),
         GV_CASE(the_longest_prompt_is_matched_to_the_exact_block),
         GV_CASE(an_operation_that_contradicts_the_trie_is_refused),
         GV_CASE(a_touch_that_arrives_before_its_path_applies_when_the_path_arrives),
         GV_CASE(a_failed_allocation_leaves_the_tries_consistent))
