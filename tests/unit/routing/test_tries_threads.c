/*
 * test_tries_threads.c - threads match and record while others apply operations and evict. Also run
 * with ThreadSanitizer.
 */
#include "grapevine/base/prng.h"
#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/registry.h"
#include "support/suite.h"
#include "support/usual_limits.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#define THREADS 4
#define ROUNDS  1500
#define BLOCKS  40
#define WALL    ((GV_STAMP_EPOCH_S + 1000) * 1000)
#define CAP     (16u << 20)

static const char *const keys[2] = {"prefill::m", "decode::m"};

struct shared {
    struct gv_tries *tries;
    struct gv_tries *mirror; /* applies all operations of the first */
    uint64_t seed;
    uint64_t too_deep; /* depths above the length of the prompt */
};

static void *loop_main(void *argument)
{
    struct shared *shared = argument;
    struct gv_prng prng;
    gv_prng_init(&prng, shared->seed);
    for (uint64_t i = 0; i < ROUNDS; i++) {
        /* Few different starts, so that the threads use the same runs; the rest is unique. */
        uint64_t chain[BLOCKS];
        uint64_t head = gv_prng_below(&prng, 8);
        for (uint64_t j = 0; j < BLOCKS; j++) {
            chain[j] = j < 10 ? 1000 * (head + 1) + j : gv_prng_next(&prng) | 1;
        }
        static const uint32_t workers[6] = {0, 1, 2, 3, 4, 5};
        uint32_t depths[6];
        const char *key = keys[gv_prng_below(&prng, 2)];
        uint64_t now = WALL + i * 50;
        gv_tries_match(shared->tries, key, chain, BLOCKS, workers, 6, depths);
        for (int j = 0; j < 6; j++) {
            shared->too_deep += depths[j] > BLOCKS ? 1 : 0;
        }
        struct gv_operation op;
        uint32_t worker = (uint32_t)gv_prng_below(&prng, 6);
        if (gv_tries_record(shared->tries, key, chain, BLOCKS, worker, now, &op)) {
            (void)!gv_tries_apply(shared->mirror, &op, now);
        }
        if (i % 300 == 299) {
            gv_tries_forget(shared->tries, "*", worker, GV_WATERMARK_RESTARTED, now, &op);
            (void)!gv_tries_apply(shared->mirror, &op, now);
        }
    }
    return NULL;
}

static void *sweep_main(void *argument)
{
    struct shared *shared = argument;
    for (uint64_t i = 0; i < ROUNDS / 4; i++) {
        struct gv_operation ops[8];
        struct gv_tries_stats stats;
        uint32_t made = gv_tries_sweep(shared->tries, WALL + i * 200 + 30000, ops, 8);
        for (uint32_t j = 0; j < made; j++) {
            (void)!gv_tries_apply(shared->mirror, &ops[j], WALL + i * 200);
        }
        gv_tries_stats(shared->tries, &stats);
        shared->too_deep += stats.bytes > CAP ? 1 : 0;
    }
    return NULL;
}

static struct gv_tries *tries_of(size_t max_bytes)
{
    struct gv_tries *tries = NULL;
    struct gv_tries_limits limits = gv_usual_tries(max_bytes, 8, 20000);
    limits.max_ahead_s = 600;
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
    return tries;
}

static void tries_with_the_same_operations_from_many_threads_are_equal(void)
{
    struct gv_tries *tries = tries_of(CAP);
    struct gv_tries *mirror = tries_of(64 << 20);
    struct shared shared[THREADS + 1];
    pthread_t threads[THREADS + 1];
    for (uint64_t i = 0; i <= THREADS; i++) {
        shared[i] = (struct shared){.tries = tries, .mirror = mirror, .seed = i + 1};
        CU_ASSERT_EQUAL_FATAL(
            pthread_create(&threads[i], NULL, i < THREADS ? loop_main : sweep_main, &shared[i]), 0);
    }
    for (int i = 0; i <= THREADS; i++) {
        pthread_join(threads[i], NULL);
        CU_ASSERT_EQUAL(shared[i].too_deep, 0);
    }
    static const uint64_t url_hash[6] = {1, 2, 3, 4, 5, 6};
    struct gv_tries_digest a;
    struct gv_tries_digest b;
    gv_tries_digest(tries, url_hash, 6, &a);
    gv_tries_digest(mirror, url_hash, 6, &b);
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    CU_ASSERT_EQUAL(stats.refused, 0);
    CU_ASSERT_EQUAL(a.lo, b.lo);
    CU_ASSERT_EQUAL(a.hi, b.hi);
    GV_ASSERT_THAT(stats.entries, >, 0);
    gv_tries_free(mirror);
    gv_tries_free(tries);
}

/*
 * One path is held all the time while other threads write: child runs are added and freed, its own
 * run is extended and cut, spans change, and the index is rebuilt. A match takes no lock, but it
 * must always find the whole path, and never more.
 */
#define KEPT   200
#define KEEPER 9
struct kept {
    struct gv_tries *tries;
    uint64_t seed;
    _Atomic bool is_over;
    uint64_t matches;
    uint64_t wrong;
};

static uint64_t kept_chain[KEPT + BLOCKS];
static const uint64_t path_of_four[4] = {11, 12, 13, 14};

static void *match_kept(void *argument)
{
    struct kept *kept = argument;
    static const uint32_t workers[7] = {KEEPER, 0, 1, 2, 3, 4, 5};
    while (!kept->is_over || kept->matches < ROUNDS) {
        uint32_t depths[7];
        uint32_t count = kept->matches % 2 == 0 ? KEPT + BLOCKS : KEPT;
        gv_tries_match(kept->tries, keys[0], kept_chain, count, workers, 7, depths);
        kept->wrong += depths[0] != KEPT ? 1 : 0;
        for (int i = 1; i < 7; i++) {
            kept->wrong += depths[i] > count ? 1 : 0;
        }
        kept->matches++;
    }
    return NULL;
}

static void *write_around(void *argument)
{
    struct kept *kept = argument;
    struct gv_prng prng;
    struct gv_operation op;
    gv_prng_init(&prng, kept->seed);
    for (uint64_t i = 0; i < ROUNDS; i++) {
        uint64_t chain[KEPT + BLOCKS];
        uint64_t shared = gv_prng_below(&prng, 4) == 0 ? KEPT : gv_prng_below(&prng, KEPT);
        for (uint64_t j = 0; j < KEPT + BLOCKS; j++) {
            chain[j] = j < shared ? kept_chain[j] : gv_prng_next(&prng) | 1;
        }
        uint32_t count = (uint32_t)(shared + 1 + gv_prng_below(&prng, BLOCKS));
        uint32_t worker = (uint32_t)gv_prng_below(&prng, 6);
        uint64_t now = WALL + i * 50;
        (void)gv_tries_record(kept->tries, keys[0], chain, count, worker, now, &op);
        if (i % 40 == 39) {
            struct gv_operation ops[4];
            gv_tries_forget(kept->tries, keys[0], worker, GV_WATERMARK_RESTARTED, now, &op);
            (void)gv_tries_sweep(kept->tries, now + 60000, ops, 4);
        }
    }
    return NULL;
}

static void a_match_sees_a_held_prompt_during_concurrent_writes(void)
{
    struct gv_tries *tries = tries_of(CAP);
    struct gv_operation op;
    struct gv_prng prng;
    gv_prng_init(&prng, 99);
    for (uint32_t i = 0; i < KEPT + BLOCKS; i++) {
        kept_chain[i] = gv_prng_next(&prng) | 1;
    }
    gv_tries_set_capacity(tries, KEEPER, UINT64_MAX);
    CU_ASSERT_TRUE_FATAL(gv_tries_record(tries, keys[0], kept_chain, KEPT, KEEPER, WALL, &op));
    static struct kept kept[THREADS];
    pthread_t threads[THREADS];
    for (uint64_t i = 0; i < THREADS; i++) {
        kept[i] = (struct kept){.tries = tries, .seed = i + 1};
        CU_ASSERT_EQUAL_FATAL(
            pthread_create(&threads[i], NULL, i < 2 ? write_around : match_kept, &kept[i]), 0);
    }
    for (int i = 0; i < THREADS; i++) {
        if (i == 2) { /* the writers have ended */
            kept[2].is_over = true;
            kept[3].is_over = true;
        }
        pthread_join(threads[i], NULL);
        CU_ASSERT_EQUAL(kept[i].wrong, 0);
    }
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    CU_ASSERT_EQUAL(stats.refused, 0);
    GV_ASSERT_THAT(stats.swept, >, 1000);
    gv_tries_free(tries);
}

static void *match_once(void *argument)
{
    uint32_t worker = KEEPER;
    uint32_t depth;
    gv_tries_match(argument, keys[0], kept_chain, 1, &worker, 1, &depth);
    return NULL;
}

/* The first threads of a process have their own stripe of the reader counters, and all others share
 * one. So as many threads as there are stripes run first. */
static void threads_that_share_a_stripe_see_a_held_prompt(void)
{
    struct gv_tries *tries = tries_of(CAP);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(tries, keys[0], path_of_four, 4, KEEPER, WALL, &op));
    for (int i = 0; i < 16; i++) {
        pthread_t thread;
        CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, match_once, tries), 0);
        pthread_join(thread, NULL);
    }
    gv_tries_free(tries);
    a_match_sees_a_held_prompt_during_concurrent_writes();
}

static uint32_t found(struct gv_tries *tries, const char *key)
{
    uint32_t worker = 3;
    uint32_t depth;
    gv_tries_match(tries, key, path_of_four, 4, &worker, 1, &depth);
    return depth;
}

/* A thread caches its last lookup of a trie. It must not be used for another key or another set of
 * tries, nor after the set was freed. */
static void the_cached_lookup_of_a_thread_never_returns_another_trie(void)
{
    struct gv_tries *one = tries_of(CAP);
    struct gv_tries *two = tries_of(CAP);
    struct gv_operation op;
    CU_ASSERT_TRUE(gv_tries_record(one, keys[0], path_of_four, 4, 3, WALL, &op));
    CU_ASSERT_TRUE(gv_tries_record(one, keys[1], path_of_four, 3, 3, WALL, &op));
    CU_ASSERT_TRUE(gv_tries_record(two, keys[0], path_of_four, 2, 3, WALL, &op));
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(found(one, keys[0]), 4);
        CU_ASSERT_EQUAL(found(two, keys[0]), 2);
        CU_ASSERT_EQUAL(found(one, keys[1]), 3);
        CU_ASSERT_EQUAL(found(two, keys[1]), 0);
    }
    CU_ASSERT_EQUAL(found(one, keys[0]), 4);
    gv_tries_free(one);
    struct gv_tries *next = tries_of(CAP); /* probably at the same address */
    CU_ASSERT_EQUAL(found(next, keys[0]), 0);
    gv_tries_free(next);
    gv_tries_free(two);
}

struct table {
    struct gv_registry *registry;
    struct gv_load_table *load;
    uint64_t bad;
};

static void *read_registry(void *argument)
{
    struct table *table = argument;
    for (uint32_t i = 0; i < ROUNDS; i++) {
        const struct gv_registry_view *view = gv_registry_acquire(table->registry);
        table->bad += view->version > gv_registry_version(table->registry) ? 1 : 0;
        for (uint32_t j = 0; j < view->count; j++) {
            gv_load_take(table->load, view->workers[j].index, 10);
            gv_load_first_byte(table->load, view->workers[j].index, 10);
            gv_load_give(table->load, view->workers[j].index, 0);
        }
        gv_registry_release(table->registry, view);
    }
    return NULL;
}

static void views_are_consistent_while_the_registry_changes(void)
{
    struct table table[3] = {0};
    pthread_t threads[3];
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&table[0].registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table[0].load), GV_OK);
    for (int i = 0; i < 3; i++) {
        table[i].registry = table[0].registry;
        table[i].load = table[0].load;
    }
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL_FATAL(pthread_create(&threads[i], NULL, read_registry, &table[i]), 0);
    }
    static struct gv_worker worker;
    for (uint32_t i = 0; i < 400; i++) {
        snprintf(worker.url, sizeof worker.url, "http://w%u:80", i % 7);
        if (i % 5 == 4) {
            (void)!gv_registry_remove(table[0].registry, gv_slice_text(worker.url));
        } else {
            CU_ASSERT_EQUAL(gv_registry_put(table[0].registry, &worker), GV_OK);
        }
    }
    for (int i = 0; i < 3; i++) {
        pthread_join(threads[i], NULL);
        CU_ASSERT_EQUAL(table[i].bad, 0);
    }
    CU_ASSERT_EQUAL(gv_load_own_total(table[0].load), 0);
    gv_load_free(table[0].load);
    gv_registry_free(table[0].registry);
}

GV_SUITE("routing/tries threads",
         GV_CASE(tries_with_the_same_operations_from_many_threads_are_equal),
         GV_CASE(a_match_sees_a_held_prompt_during_concurrent_writes),
         GV_CASE(threads_that_share_a_stripe_see_a_held_prompt),
         GV_CASE(the_cached_lookup_of_a_thread_never_returns_another_trie),
         GV_CASE(views_are_consistent_while_the_registry_changes))
