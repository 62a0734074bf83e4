/*
 * test_tries_parts.c - digests of buckets, and copies of the entries in some buckets.
 */
#include "unit/routing/tries_fixture.h"

#define LONG_BLOCKS 200u

/* The same paths, inserted in one operation each or in small steps from the end: different runs,
 * but equal blocks. */
static struct gv_tries *planted(bool in_steps)
{
    struct gv_tries *tries = tries_of(1 << 22);
    static uint64_t chain[LONG_BLOCKS];
    for (uint64_t p = 0; p < 20; p++) {
        struct gv_operation op = {
            .kind = GV_OPERATION_INSERT, .worker = (uint32_t)(p % 3), .stamp = 100 + (uint32_t)p};
        gv_slice_copy_text(gv_slice_text(KEY), op.key, sizeof op.key);
        for (uint64_t i = 0; i < LONG_BLOCKS; i++) {
            chain[i] =
                i < 40 ? 1000 + i : p * 100000 + i; /* the first 40 blocks are common to all */
        }
        uint32_t step = in_steps ? 8 : LONG_BLOCKS;
        for (uint32_t upto = LONG_BLOCKS; upto > 0; upto -= op.count) {
            op.count = upto < step ? upto : step;
            op.depth = upto - op.count;
            op.parent = op.depth == 0 ? 0 : chain[op.depth - 1];
            op.fingerprints = chain + op.depth;
            CU_ASSERT_EQUAL_FATAL(gv_tries_apply(tries, &op, WALL(200)), GV_OK);
        }
    }
    return tries;
}

static const uint64_t url_hashes[3] = {71, 72, 73};

static void bucket_digests_do_not_depend_on_the_order_of_operations(void)
{
    struct gv_tries *once = planted(false), *steps = planted(true);
    uint64_t sums[2][GV_TRIES_BUCKETS], total = 0;
    struct gv_tries_digest digest;
    CU_ASSERT_TRUE(gv_tries_sums(once, KEY, url_hashes, 3, sums[0]));
    CU_ASSERT_TRUE(gv_tries_sums(steps, KEY, url_hashes, 3, sums[1]));
    CU_ASSERT_EQUAL(memcmp(sums[0], sums[1], sizeof sums[0]), 0);
    gv_tries_digest(once, url_hashes, 3, &digest);
    uint32_t used = 0;
    for (uint32_t i = 0; i < GV_TRIES_BUCKETS; i++) {
        total += sums[0][i];
        used += sums[0][i] != 0;
    }
    CU_ASSERT_EQUAL(total, digest.lo);
    GV_ASSERT_THAT(used, >, 30);
    CU_ASSERT_FALSE(gv_tries_sums(once, "decode::m", url_hashes, 3, sums[0]));
    gv_tries_free(once);
    gv_tries_free(steps);
}

/* Copy a part. Returns the number of blocks. */
static uint64_t copy_part(struct gv_tries *from, struct gv_tries *to,
                          const struct gv_tries_part *part)
{
    struct gv_tries_cursor cursor = {0};
    struct gv_operation op;
    uint64_t scratch[64], blocks = 0;
    while (gv_tries_next_part(from, &cursor, part, 0, scratch, 64, &op)) {
        CU_ASSERT_EQUAL_FATAL(gv_tries_apply(to, &op, WALL(200)), GV_OK);
        blocks += op.kind == GV_OPERATION_INSERT ? op.count : 0;
    }
    return blocks;
}

static void a_partition_of_the_buckets_covers_every_entry_once(void)
{
    struct gv_tries *from = planted(true), *all = tries_of(1 << 22), *copy = tries_of(1 << 22);
    struct gv_tries_part every = {.buckets = {UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX}};
    uint64_t whole = copy_part(from, all, &every), pieces = 0;
    for (uint32_t p = 0; p < 3; p++) {
        struct gv_tries_part part = {0};
        for (uint32_t b = p; b < GV_TRIES_BUCKETS; b += 3) {
            part.buckets[b / 64] |= UINT64_C(1) << (b % 64);
        }
        pieces += copy_part(from, copy, &part);
    }
    CU_ASSERT_EQUAL(pieces, whole);
    struct gv_tries_digest digests[3];
    gv_tries_digest(from, url_hashes, 3, &digests[0]);
    gv_tries_digest(all, url_hashes, 3, &digests[1]);
    gv_tries_digest(copy, url_hashes, 3, &digests[2]);
    CU_ASSERT_EQUAL(memcmp(&digests[0], &digests[1], sizeof digests[0]), 0);
    CU_ASSERT_EQUAL(memcmp(&digests[0], &digests[2], sizeof digests[0]), 0);
    struct gv_tries_part other = every, none = {0};
    gv_slice_copy_text(gv_slice_text("decode::m"), other.key, sizeof other.key);
    CU_ASSERT_EQUAL(copy_part(from, copy, &other), 0);
    CU_ASSERT_EQUAL(copy_part(from, copy, &none), 0);
    gv_tries_free(from);
    gv_tries_free(all);
    gv_tries_free(copy);
}

/* The start of the path is not known, so the section belongs to every part. */
static void a_section_with_an_unknown_start_belongs_to_every_part(void)
{
    struct gv_tries *from = tries_of(1 << 20), *to = tries_of(1 << 20);
    struct gv_operation op = {.kind = GV_OPERATION_INSERT, .stamp = 100, .depth = 8};
    op.parent = 4711;
    op.count = 8;
    op.fingerprints = path;
    gv_slice_copy_text(gv_slice_text(KEY), op.key, sizeof op.key);
    CU_ASSERT_EQUAL(gv_tries_apply(from, &op, WALL(200)), GV_OK);
    struct gv_tries_part none = {0};
    (void)copy_part(from, to, &none);
    struct gv_tries_digest digests[2];
    gv_tries_digest(from, url_hashes, 3, &digests[0]);
    gv_tries_digest(to, url_hashes, 3, &digests[1]);
    CU_ASSERT_NOT_EQUAL(digests[0].lo, 0);
    CU_ASSERT_EQUAL(memcmp(&digests[0], &digests[1], sizeof digests[0]), 0);
    gv_tries_free(from);
    gv_tries_free(to);
}

/* An eviction raises a watermark to the age of the evicted entries, which may be old. A node that
 * only lacks recent operations needs such watermarks, too. */
static void an_iteration_since_a_stamp_returns_all_watermarks(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    struct gv_tries_part part = {.key = KEY, .buckets = {1}};
    uint64_t scratch[64];
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, path, 8, 3, WALL(1000), &op));
    gv_tries_forget(tries, "*", 4, GV_WATERMARK_REMOVED, WALL(10), &op);
    uint32_t star = op.stamp;
    op = (struct gv_operation){
        .kind = GV_OPERATION_REMOVE, .key = KEY, .worker = 3, .stamp = 7, .reason = 0};
    CU_ASSERT_EQUAL(gv_tries_apply(tries, &op, WALL(1000)), GV_OK);
    for (int round = 0; round < 2; round++) {
        struct gv_tries_cursor at = {.at = 0};
        uint32_t told = 0;
        while (round == 0 ? gv_tries_next(tries, &at, UINT32_MAX, scratch, 64, &op)
                          : gv_tries_next_part(tries, &at, &part, UINT32_MAX, scratch, 64, &op)) {
            CU_ASSERT_EQUAL_FATAL(op.kind, GV_OPERATION_REMOVE);
            told |= strcmp(op.key, "*") == 0 && op.worker == 4 && op.stamp == star ? 1u : 0u;
            told |= strcmp(op.key, KEY) == 0 && op.worker == 3 && op.stamp == 7 ? 2u : 0u;
        }
        CU_ASSERT_EQUAL(told, 3);
    }
    gv_tries_free(tries);
}

GV_SUITE("routing/tries parts", GV_CASE(an_iteration_since_a_stamp_returns_all_watermarks),

         GV_CASE(bucket_digests_do_not_depend_on_the_order_of_operations),
         GV_CASE(a_partition_of_the_buckets_covers_every_entry_once),
         GV_CASE(a_section_with_an_unknown_start_belongs_to_every_part))
