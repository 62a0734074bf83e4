/*
 * test_policy_threads.c - many threads use one policy at the same time. Also run with
 * ThreadSanitizer.
 */
#include "unit/routing/policy_fixture.h"

#include "routing/admission/admit.h"
#include <pthread.h>

#define THREADS 4
#define ROUNDS  3000
#define KEYS    50 /* keys of each thread, and as many shared by all */

struct loop {
    struct fixture *fixture;
    uint64_t number;
    uint64_t strayed; /* how often a key that only this thread uses changed its worker */
};

static uint32_t ask(const struct loop *loop, uint64_t routing_key, uint64_t random, uint64_t now_ms)
{
    struct gv_policy_request request = {.key = "prefill::m",
                                        .admit = gv_admission_decide,
                                        .pool = GV_POOL_PREFILL,
                                        .prompt_bytes = random % 100000,
                                        .eligible = loop->fixture->eligible,
                                        .eligible_count = loop->fixture->count,
                                        .routing_key = routing_key,
                                        .random = random,
                                        .now_ms = now_ms};
    struct gv_decision decision = {0};
    gv_policy_decide(loop->fixture->policy, &request, &decision);
    return decision.worker;
}

static void *loop_main(void *argument)
{
    struct loop *loop = argument;
    uint32_t workers_of[KEYS];
    struct gv_prng prng;
    memset(workers_of, 0xff, sizeof workers_of);
    gv_prng_init(&prng, loop->number);
    for (uint64_t i = 0; i < ROUNDS; i++) {
        uint64_t key = gv_prng_below(&prng, KEYS);
        uint64_t now_ms = i / 10; /* no key expires */
        uint32_t worker = ask(loop, loop->number * 1000 + key, gv_prng_next(&prng), now_ms);
        gv_load_take(loop->fixture->load, worker, 100);
        if (workers_of[key] != UINT32_MAX && workers_of[key] != worker) {
            loop->strayed += 1;
        }
        workers_of[key] = worker;
        (void)ask(loop, 1 + key, gv_prng_next(&prng), now_ms);
        gv_load_give(loop->fixture->load, worker, 100);
    }
    return NULL;
}

static uint64_t run(struct fixture *fixture)
{
    pthread_t threads[THREADS];
    struct loop loops[THREADS];
    uint64_t strayed = 0;
    for (uint64_t i = 0; i < THREADS; i++) {
        loops[i] = (struct loop){.fixture = fixture, .number = i + 1};
        CU_ASSERT_EQUAL_FATAL(pthread_create(&threads[i], NULL, loop_main, &loops[i]), 0);
    }
    for (size_t i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
        strayed += loops[i].strayed;
    }
    return strayed;
}

static void keys_keep_their_workers_while_many_threads_decide(void)
{
    for (unsigned mode = 0; mode < GV_ASSIGN_COUNT; mode++) {
        struct gv_policy_options options = default_options;
        options.assignment = (enum gv_assignment)mode;
        options.manual_key_max = (THREADS + 1) * KEYS;
        struct fixture fixture = fixture_with("manual", 8, options);
        CU_ASSERT_EQUAL(run(&fixture), 0);
        fixture_free(&fixture);
    }
}

static void a_small_table_only_loses_keys_while_many_threads_decide(void)
{
    struct gv_policy_options options = default_options;
    options.assignment = GV_ASSIGN_MIN_GROUP;
    options.manual_key_max = KEYS;
    struct fixture fixture = fixture_with("manual", 8, options);
    GV_ASSERT_THAT(run(&fixture), >, 0);
    CU_ASSERT_EQUAL(gv_load_own_total(fixture.load), 0);
    fixture_free(&fixture);
}

static void every_policy_decides_in_many_threads_at_once(void)
{
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        struct fixture fixture = fixture_of(*name, 8);
        (void)run(&fixture);
        CU_ASSERT_EQUAL(gv_load_own_total(fixture.load), 0);
        fixture_free(&fixture);
    }
}

GV_SUITE("routing/policy threads", GV_CASE(keys_keep_their_workers_while_many_threads_decide),
         GV_CASE(a_small_table_only_loses_keys_while_many_threads_decide),
         GV_CASE(every_policy_decides_in_many_threads_at_once))
