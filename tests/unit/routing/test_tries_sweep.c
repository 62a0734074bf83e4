/*
 * test_tries_sweep.c - eviction because of capacity, of memory pressure, and of everything.
 */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "unit/routing/tries_fixture.h"

static void capacity_evicts_the_oldest_but_never_recent_entries(void)
{
    struct gv_tries *tries = tries_of(1 << 20);
    struct gv_operation op;
    gv_tries_set_capacity(tries, 1, 100);
    for (uint64_t i = 0; i < 30; i++) { /* 30 prompts of 10 blocks, one per second */
        uint64_t chain[10];
        for (uint64_t j = 0; j < 10; j++) {
            chain[j] = 1000 + i * 10 + j;
        }
        CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, 10, 1, WALL(1000 + i), &op));
    }
    struct gv_operation made[4];
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1009), made, 4), 0); /* all entries are too recent */
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1040), made, 4), 1);
    CU_ASSERT_EQUAL(made[0].kind, GV_OPERATION_REMOVE);
    CU_ASSERT_EQUAL(made[0].reason, GV_WATERMARK_CAPACITY);
    CU_ASSERT_EQUAL(made[0].stamp, 1019);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), 100);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1041), made, 4), 0);
    struct gv_tries_stats stats;
    gv_tries_sweep(tries, WALL(1050), made, 4);
    gv_tries_stats(tries, &stats);
    CU_ASSERT_EQUAL(stats.blocks, 100);
    CU_ASSERT_EQUAL(stats.swept, 200);
    CU_ASSERT_EQUAL(stats.evictions, 1);
    gv_tries_free(tries);
}

static void owners_outlast_the_cache_up_to_the_default_capacity(void)
{
    struct gv_tries *tries;
    struct gv_tries_limits limits = {.max_bytes = 1 << 20,
                                     .max_keys = 4,
                                     .worker_blocks = 30,
                                     .ghost_percent = 100,
                                     .max_ahead_s = 60};
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
    struct gv_operation made[4];
    struct gv_tries_tree tree;
    gv_tries_set_capacity(tries, 1, 2);
    for (uint64_t id = 1; id <= 30; id++) {
        CU_ASSERT(gv_tries_record(tries, GV_KEY_OWNERS, &id, 1, 1, WALL(1000 + id), made));
    }
    gv_tries_set_served(tries, GV_KEY_OWNERS, false, WALL(1031));
    gv_tries_set_served(tries, GV_KEY_OWNERS, false, WALL(1031 + GV_TRIES_UNSERVED_S));
    CU_ASSERT_EQUAL(gv_tries_evict(tries, 1, 1030, WALL(2000), made, 4), 0);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(2000), made, 4), 0);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, GV_KEY_OWNERS, 1), 30);
    CU_ASSERT_EQUAL(gv_tries_blocks_since(tries, NULL, 1, 0), 0);
    CU_ASSERT_EQUAL(gv_tries_trees(tries, &tree, 1), 0);
    for (uint64_t id = 31; id <= 40; id++) {
        CU_ASSERT(gv_tries_record(tries, GV_KEY_OWNERS, &id, 1, 1, WALL(2000 + id), made));
    }
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(2100), made, 4), 1);
    GV_ASSERT_THAT(gv_tries_worker_blocks(tries, GV_KEY_OWNERS, 1), <, 40);
    gv_tries_free(tries);
}

/* Unique prompts of all sizes, many times more than the budget allows. The limit holds after every
 * operation, old prompts are evicted, the newest stay, and the statistics agree. */
static void memory_stays_within_its_limit_under_churn(void)
{
    const size_t cap = 4 << 20;
    struct gv_tries *tries = tries_of(cap);
    struct gv_prng prng;
    gv_prng_init(&prng, 7);
    static uint64_t chain[3000];
    struct gv_operation op;
    struct gv_operation made[8];
    struct gv_tries_stats stats;
    uint64_t recorded = 0;
    uint64_t kept_late = 0;
    uint64_t least = UINT64_MAX; /* entries, once the budget has been full */
    for (uint32_t i = 0; i < 6000; i++) {
        uint32_t size = i / 1000 % 2 == 0
                            ? 40
                            : 900; /* the mix of sizes changes, so freed memory must be reusable */
        uint32_t count = 1 + (uint32_t)gv_prng_below(&prng, size);
        for (uint32_t j = 0; j < count; j++) {
            chain[j] = gv_prng_next(&prng) | 1;
        }
        uint64_t now = WALL(1000 + i);
        uint32_t worker = i % 5;
        if (gv_tries_record(tries, KEY, chain, count, worker, now, &op)) {
            recorded += count;
            kept_late += depth_of(tries, KEY, chain, count, worker) == count ? 1 : 0;
        }
        gv_tries_stats(tries, &stats);
        GV_ASSERT_THAT_FATAL(stats.bytes, <=, cap);
        gv_tries_sweep(tries, now, made, 8);
        least = stats.evictions > 0 && stats.entries < least ? stats.entries : least;
    }
    GV_ASSERT_THAT(recorded * 8, >, 2 * cap); /* much more was recorded than fits */
    GV_ASSERT_THAT(kept_late, >, 5900);
    GV_ASSERT_THAT(stats.evictions, >, 0);
    GV_ASSERT_THAT(least * 8, >, cap / 4); /* and the budget is not wasted */
    uint64_t sum = 0;
    for (uint32_t worker = 0; worker < 5; worker++) {
        sum += gv_tries_worker_blocks(tries, KEY, worker);
    }
    CU_ASSERT_EQUAL(sum, stats.entries);
    gv_tries_free(tries);
}

/*
 * Compare with a list of all recorded prompts and published watermarks: a prompt matches completely
 * exactly as long as its stamp is above the watermark. This includes many rebuilds of the index,
 * cut and reused runs, and growing prompts.
 */
static void after_churn_exactly_the_live_prompts_match(void)
{
    enum {
        PROMPTS = 3000,
        BLOCKS_MAX = 60
    };
    static struct {
        uint64_t chain[BLOCKS_MAX];
        uint32_t count;
        uint32_t worker;
        uint32_t stamp;
    } told[PROMPTS];
    struct gv_tries *tries = tries_of(3 << 18);
    struct gv_prng prng;
    struct gv_operation op;
    struct gv_operation made[8];
    uint32_t watermarks[3] = {0};
    uint32_t live = 0;
    uint32_t dead = 0;
    gv_prng_init(&prng, 7);
    for (uint32_t i = 0; i < PROMPTS; i++) {
        uint64_t now = WALL(1000 + i);
        /* A new conversation, or the next turn of one of the last ten. */
        uint32_t older = i >= 10 && i % 3 != 0 ? i - 1 - (uint32_t)gv_prng_below(&prng, 7) : i;
        uint32_t more = 1 + (uint32_t)gv_prng_below(&prng, 50);
        told[i] = told[older];
        told[i].worker = older == i ? i / 3 % 3 : told[older].worker;
        told[i].count = older == i ? 0 : told[older].count / 2 + 1;
        for (uint32_t j = 0; j < more && told[i].count < BLOCKS_MAX; j++) {
            told[i].chain[told[i].count] = gv_prng_next(&prng) | 1;
            told[i].count++;
        }
        if (gv_tries_record(tries, KEY, told[i].chain, told[i].count, told[i].worker, now, &op)) {
            told[i].stamp = op.stamp;
        } else {
            told[i].count = 0; /* refused because of the budget */
        }
        uint32_t count = gv_tries_sweep(tries, now, made, 8);
        for (uint32_t j = 0; j < count; j++) {
            watermarks[made[j].worker] = made[j].stamp;
        }
        for (uint32_t j = 0; i % 100 == 99 && j <= i; j++) {
            bool is_live = told[j].stamp > watermarks[told[j].worker];
            uint32_t depth = depth_of(tries, KEY, told[j].chain, told[j].count, told[j].worker);
            if (told[j].count > 0 && is_live) {
                CU_ASSERT_EQUAL(depth, told[j].count);
                live++;
            } else if (told[j].count > 0 && depth == told[j].count) {
                dead++; /* a later turn may have raised the stamps of an earlier one */
            }
        }
    }
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    GV_ASSERT_THAT(stats.evictions, >, 0);
    GV_ASSERT_THAT(stats.bytes, <=, 3 << 18);
    GV_ASSERT_THAT(live, >, 1000);
    GV_ASSERT_THAT(dead, <, live / 10);
    gv_tries_free(tries);
}

static void all_memory_is_freed_after_everything_was_evicted(void)
{
    size_t before = gv_mem_used(GV_MEM_TRIE);
    struct gv_tries *tries = tries_of(64 << 20);
    struct gv_prng prng;
    gv_prng_init(&prng, 3);
    uint64_t chain[50];
    struct gv_operation op;
    for (uint32_t i = 0; i < 2000; i++) {
        for (uint32_t j = 0; j < 50; j++) {
            chain[j] = gv_prng_next(&prng) | 1;
        }
        CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, 50, i % 3, WALL(1000), &op));
    }
    for (uint32_t worker = 0; worker < 3; worker++) {
        gv_tries_forget(tries, worker == 0 ? KEY : "*", worker, GV_WATERMARK_REMOVED, WALL(1001),
                        &op);
    }
    struct gv_tries_stats stats;
    for (int i = 0; i < 20; i++) {
        gv_tries_sweep(tries, WALL(1100), &op, 1);
    }
    gv_tries_stats(tries, &stats);
    CU_ASSERT_EQUAL(stats.blocks, 0);
    CU_ASSERT_EQUAL(stats.entries, 0);
    /* fixed tables, pages of the run table, and a small index */
    GV_ASSERT_THAT(stats.bytes, <, 600 * 1024);
    gv_tries_free(tries);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), before);
}

GV_SUITE("routing/tries sweep", GV_CASE(capacity_evicts_the_oldest_but_never_recent_entries),
         GV_CASE(owners_outlast_the_cache_up_to_the_default_capacity),
         GV_CASE(memory_stays_within_its_limit_under_churn),
         GV_CASE(after_churn_exactly_the_live_prompts_match),
         GV_CASE(all_memory_is_freed_after_everything_was_evicted))
