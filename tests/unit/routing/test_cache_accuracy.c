/* test_cache_accuracy.c - predicted against reported cached tokens, and the conclusions. */
#include "grapevine/routing/estimation/load.h"
#include "support/suite.h"

#include <string.h>

#define CAPACITY 1000u
#define NOW      5000u

static struct gv_engine_cache cache;
static struct gv_cache_sample seen;

static void hit(uint64_t depth, uint32_t given_at)
{
    seen.distance = depth;
    seen.given_at = given_at;
    gv_engine_cache_note_hit(&cache, &seen);
}

static uint32_t miss_given_at(uint64_t depth, uint32_t given_at)
{
    seen.distance = depth;
    seen.given_at = given_at;
    return gv_engine_cache_note_miss(&cache, &seen);
}

static uint32_t miss(uint64_t depth)
{
    return miss_given_at(depth, NOW - 100);
}

/* The engine has had 20 prompts of `proven` blocks' depth, a moment ago. */
static void begin(uint64_t proven)
{
    memset((void *)&cache, 0, sizeof cache);
    seen = (struct gv_cache_sample){.capacity = CAPACITY, .sent_at = NOW - 10, .is_reported = true};
    for (int i = 0; i < 20 && proven > 0; i++) {
        hit(proven, NOW - 50);
    }
    seen.sent_at = NOW;
}

/* After how many misses the cache counts as emptied; 0: not after 40. */
static uint32_t emptied_after(uint64_t depth)
{
    uint32_t count = 0;
    for (int i = 0; i < 40 && count == 0; i++) {
        count = miss(depth);
    }
    return count;
}

static uint32_t counted_misses(void)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < GV_CACHE_CLASSES; i++) {
        count += cache.misses[i];
    }
    return count;
}

static void misses_mean_a_flush_only_where_eviction_does_not_explain_them(void)
{
    static const struct {
        uint64_t proven, depth;
        bool is_reported;
        uint32_t count;
    } rows[] = {{10, 125, true, 3},  {10, 126, true, 0},  {600, 600, true, 3},
                {600, 601, true, 0}, {900, 666, true, 3}, {900, 667, true, 0},
                {0, 100, true, 0},   {10, 100, false, 0}, {100, 100, false, 3}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin(rows[i].proven);
        seen.is_reported = rows[i].is_reported;
        CU_ASSERT_EQUAL(emptied_after(rows[i].depth), rows[i].count);
        CU_ASSERT_EQUAL(counted_misses(), rows[i].count > 0 ? 0 : 40);
    }
}

static void only_a_hit_from_before_the_flush_refutes_it(void)
{
    begin(900);
    CU_ASSERT_EQUAL(miss(100) + miss(100), 0);
    hit(10, NOW - 100); /* it may have been given just after the flush */
    CU_ASSERT_EQUAL(miss(100), 3);
    begin(900);
    CU_ASSERT_EQUAL(miss(100) + miss(100), 0);
    seen.sent_at = NOW - 1;
    hit(10, NOW - 101); /* it may have been answered before the flush */
    CU_ASSERT_EQUAL(counted_misses(), 0);
    seen.sent_at = NOW;
    hit(10, NOW - 101);
    CU_ASSERT_EQUAL(counted_misses(), 2);
    CU_ASSERT_EQUAL(miss(100), 0);
}

static void misses_that_no_single_flush_explains_are_strays(void)
{
    begin(900);
    for (uint32_t i = 0; i < 10; i++) {
        seen.sent_at += 2;
        CU_ASSERT_EQUAL(miss_given_at(100, seen.sent_at - 1), 0);
        CU_ASSERT_EQUAL(counted_misses(), i);
    }
}

/* The cache may be smaller than reported, which must not look like a flush again and again. */
static void after_a_flush_only_new_hits_prove_a_depth(void)
{
    begin(900);
    CU_ASSERT_EQUAL(emptied_after(100), 3);
    seen.emptied_at = NOW - 200;
    hit(10, NOW - 1);
    CU_ASSERT_EQUAL(miss(100) + miss(100) + miss(100), 0);
    CU_ASSERT_EQUAL(counted_misses(), 3);
    for (int i = 0; i < 200; i++) {
        hit(300, NOW - 1);
    }
    CU_ASSERT_EQUAL(emptied_after(100), 3);
}

static void misses_are_dropped_when_somebody_else_finds_the_cache_emptied(void)
{
    begin(900);
    CU_ASSERT_EQUAL(miss(100) + miss(100), 0);
    seen.emptied_at = NOW;
    seen.sent_at += 1;
    hit(10, NOW - 200);
    CU_ASSERT_EQUAL(counted_misses(), 0);
}

static void begin_with_strays(uint32_t count)
{
    begin(600);
    seen.has_events = true; /* so that the misses are not held back */
    for (uint32_t i = 0; i < count; i++) {
        CU_ASSERT_EQUAL(miss(10), 0);
    }
    seen.has_events = false;
}

static void an_engine_that_often_misses_needs_a_longer_row(void)
{
    begin_with_strays(5);
    CU_ASSERT_EQUAL(emptied_after(100), 8);
    begin_with_strays(20);
    for (uint32_t i = 0; i <= GV_CACHE_RUN_MAX; i++) {
        CU_ASSERT_EQUAL(counted_misses(), 20);
        CU_ASSERT_EQUAL(miss(100), 0);
    }
    CU_ASSERT_EQUAL(counted_misses(), 20 + GV_CACHE_RUN_MAX);
}

/* ---- prefill ---- */

static void prefill_speed_is_limited_and_rounded(void)
{
    CU_ASSERT_EQUAL(gv_prefill_speed(0, 0), 0);
    CU_ASSERT_EQUAL(gv_prefill_speed(65536, 1000000), 64); /* 65.5 */
    CU_ASSERT_EQUAL(gv_prefill_speed(65536 + 300, 1000000), 64);
    CU_ASSERT_EQUAL(gv_prefill_speed(65536, 1), GV_PREFILL_MOST);
    CU_ASSERT_EQUAL(gv_prefill_speed(65536, UINT64_C(1) << 50), GV_PREFILL_LEAST);
    CU_ASSERT_EQUAL(gv_prefill_speed(320000, 10000000), 32); /* the default is one of the steps */
    CU_ASSERT_EQUAL(gv_prefill_speed(1000000, 1000000000), 1);
}

static void conclusions_have_defaults_and_reports_are_known_by_kind(void)
{
    struct gv_load_table *table;
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    struct gv_load_belief belief = gv_load_belief(table, 5);
    CU_ASSERT_EQUAL(belief.service.prefill_bytes_per_ms, GV_PREFILL_USUAL);
    CU_ASSERT_EQUAL(belief.trust_permille, GV_TRUST_FULL);
    CU_ASSERT_FALSE(belief.is_uncached);
    gv_load_believe(table, 5,
                    (struct gv_load_belief){
                        .service = {64, 10, 1, 100}, .trust_permille = 250, .is_uncached = true});
    belief = gv_load_belief(table, 5);
    CU_ASSERT_EQUAL(belief.service.prefill_bytes_per_ms, 64);
    CU_ASSERT_EQUAL(belief.trust_permille, 250);
    CU_ASSERT_TRUE(belief.is_uncached);
    belief.trust_permille = GV_TRUST_MOST; /* an engine may hold more than it reports */
    gv_load_believe(table, 5, belief);
    CU_ASSERT_EQUAL(gv_load_belief(table, 5).trust_permille, GV_TRUST_MOST);
    CU_ASSERT_FALSE(gv_load_reports(table, 5, 1, false));
    CU_ASSERT_TRUE(gv_load_reports(table, 5, 1, true));
    CU_ASSERT_TRUE(gv_load_reports(table, 5, 1, false)); /* from now on a missing report means 0 */
    CU_ASSERT_FALSE(gv_load_reports(table, 5, 2, false));
    gv_load_free(table);
}

GV_SUITE("routing/cache_accuracy",
         GV_CASE(misses_mean_a_flush_only_where_eviction_does_not_explain_them),
         GV_CASE(only_a_hit_from_before_the_flush_refutes_it),
         GV_CASE(misses_that_no_single_flush_explains_are_strays),
         GV_CASE(after_a_flush_only_new_hits_prove_a_depth),
         GV_CASE(misses_are_dropped_when_somebody_else_finds_the_cache_emptied),
         GV_CASE(an_engine_that_often_misses_needs_a_longer_row),
         GV_CASE(prefill_speed_is_limited_and_rounded),
         GV_CASE(conclusions_have_defaults_and_reports_are_known_by_kind))
