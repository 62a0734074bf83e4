/* The cache of other nodes' batches: the newest ones, up to a limit in bytes. */
#include "support/suite.h"

#include "gossip/overlay/batch_cache.h"
#include "grapevine/base/mem.h"

#define BATCH_BYTES  100
#define CACHED_BYTES (sizeof(struct gv_cached_batch) + BATCH_BYTES)

static struct gv_vector vector;
static struct gv_batch_cache batch_cache;
static struct gv_origin *one, *two;

static void begin(size_t max_bytes)
{
    gv_vector_init(&vector);
    gv_batch_cache_init(&batch_cache, max_bytes);
    one = gv_vector_open(&vector, "one", 1);
    two = gv_vector_open(&vector, "two", 2);
    CU_ASSERT_PTR_NOT_NULL_FATAL(one);
    CU_ASSERT_PTR_NOT_NULL_FATAL(two);
}

static void end(void)
{
    gv_batch_cache_deinit(&batch_cache);
    CU_ASSERT_EQUAL(batch_cache.bytes, 0);
    gv_vector_deinit(&vector);
}

/* The batch comes at `first` ms. */
static void keep(struct gv_origin *origin, uint64_t first, uint64_t last)
{
    uint8_t bytes[BATCH_BYTES] = {(uint8_t)first};
    gv_batch_cache_keep(&batch_cache, origin, first, last, gv_slice_of(bytes, sizeof bytes), first);
}

static void batches_are_cached_as_they_came(void)
{
    begin(10 * CACHED_BYTES);
    keep(one, 1, 3);
    keep(two, 1, 1);
    keep(one, 4, 4);
    CU_ASSERT_EQUAL(one->cached_oldest->first, 1);
    CU_ASSERT_EQUAL(one->cached_oldest->bytes[0], 1);
    CU_ASSERT_PTR_EQUAL(one->cached_oldest->next_of_log, one->cached_newest);
    CU_ASSERT_EQUAL(one->cached_newest->last, 4);
    CU_ASSERT_PTR_EQUAL(two->cached_oldest, two->cached_newest);
    end();
}

/* Both sides of the limit: three fit, the fourth drops the oldest. */
static void the_oldest_batch_of_all_logs_is_dropped_first(void)
{
    begin(3 * CACHED_BYTES);
    keep(one, 1, 1);
    keep(two, 1, 1);
    keep(one, 2, 2);
    CU_ASSERT_EQUAL(one->cached_oldest->first, 1);
    keep(one, 3, 3);
    CU_ASSERT_EQUAL(one->cached_oldest->first, 2);
    CU_ASSERT_PTR_NOT_NULL(two->cached_oldest);
    keep(one, 4, 4);
    CU_ASSERT_PTR_NULL(two->cached_oldest);
    CU_ASSERT_PTR_NULL(two->cached_newest);
    CU_ASSERT_EQUAL(batch_cache.bytes, 3 * CACHED_BYTES);
    end();
}

static void a_batch_larger_than_the_cache_is_not_cached(void)
{
    begin(CACHED_BYTES - 1);
    keep(one, 1, 1);
    CU_ASSERT_PTR_NULL(one->cached_oldest);
    CU_ASSERT_EQUAL(batch_cache.bytes, 0);
    end();
}

static void a_log_can_be_removed_before_its_cached_batches(void)
{
    begin(2 * CACHED_BYTES);
    keep(one, 1, 1);
    keep(two, 1, 1);
    gv_batch_cache_forget(one);
    gv_vector_remove(&vector, one);
    keep(two, 2, 2); /* drops the batch of `one` */
    keep(two, 3, 3);
    CU_ASSERT_EQUAL(two->cached_oldest->first, 2);
    end();
}

static void a_range_is_found_oldest_batch_first(void)
{
    const struct gv_cached_batch *found[GV_BATCH_CACHE_LOOK_MAX];
    begin(10 * CACHED_BYTES);
    keep(one, 1, 3);
    keep(one, 7, 9); /* 4 to 6 come late */
    keep(two, 5, 5);
    keep(one, 4, 6);
    CU_ASSERT_EQUAL(gv_batch_cache_find(one, 3, 4, found), 2);
    CU_ASSERT_EQUAL(found[0]->first, 1);
    CU_ASSERT_EQUAL(found[1]->first, 4);
    CU_ASSERT_EQUAL(gv_batch_cache_find(one, 10, 20, found), 0);
    CU_ASSERT_EQUAL(gv_batch_cache_find(two, 1, 20, found), 1);
    end();
}

/* Both sides of the limit. */
static void a_search_looks_at_a_limited_number_of_batches(void)
{
    static const struct gv_cached_batch *found[GV_BATCH_CACHE_LOOK_MAX];
    begin((GV_BATCH_CACHE_LOOK_MAX + 2) * CACHED_BYTES);
    for (uint64_t i = 1; i <= GV_BATCH_CACHE_LOOK_MAX; i++) {
        keep(one, i, i);
    }
    CU_ASSERT_EQUAL(gv_batch_cache_find(one, 1, 1, found), 1);
    CU_ASSERT_EQUAL(gv_batch_cache_find(one, 1, UINT64_MAX, found), GV_BATCH_CACHE_LOOK_MAX);
    keep(one, GV_BATCH_CACHE_LOOK_MAX + 1, GV_BATCH_CACHE_LOOK_MAX + 1);
    CU_ASSERT_EQUAL(gv_batch_cache_find(one, 1, 1, found), 0);
    CU_ASSERT_EQUAL(gv_batch_cache_find(one, 2, 2, found), 1);
    end();
}

static void old_batches_expire(void)
{
    begin(10 * CACHED_BYTES);
    keep(one, 1, 3);
    keep(one, 4, 4);
    gv_batch_cache_expire(&batch_cache, 4);
    CU_ASSERT_EQUAL(one->cached_oldest->first, 4);
    gv_batch_cache_expire(&batch_cache, 5);
    CU_ASSERT_PTR_NULL(one->cached_oldest);
    CU_ASSERT_EQUAL(batch_cache.bytes, 0);
    end();
}

GV_SUITE("gossip/batch_cache", GV_CASE(batches_are_cached_as_they_came),
         GV_CASE(the_oldest_batch_of_all_logs_is_dropped_first),
         GV_CASE(a_batch_larger_than_the_cache_is_not_cached),
         GV_CASE(a_log_can_be_removed_before_its_cached_batches),
         GV_CASE(a_range_is_found_oldest_batch_first),
         GV_CASE(a_search_looks_at_a_limited_number_of_batches), GV_CASE(old_batches_expire))
