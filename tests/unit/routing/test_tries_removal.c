/*
 * test_tries_removal.c - tries of models that nobody needs any more are evicted, then removed.
 */
#include "routing/trie_set/tries_internal.h"
#include "unit/routing/tries_fixture.h"

#include <pthread.h>
#include <stdio.h>

#define MAX_KEYS 8 /* of tries_of() */

static void key_of(uint32_t model, char key[GV_KEY_MAX])
{
    (void)snprintf(key, GV_KEY_MAX, "regular::adapter-%u", model);
}

static bool record(struct gv_tries *tries, const char *key, uint32_t second)
{
    struct gv_operation operation;
    return gv_tries_record(tries, key, path, 8, 1, WALL(second), &operation);
}

/* Sweep once a second up to `*second` + `seconds`. Returns how many watermarks were raised. */
static uint32_t pass(struct gv_tries *tries, uint32_t *second, uint32_t seconds)
{
    struct gv_operation made[4];
    uint32_t count = 0;
    for (uint32_t i = 0; i < seconds; i++) {
        *second += 1;
        count += gv_tries_sweep(tries, WALL(*second), made, 4);
    }
    return count;
}

static uint32_t trie_count(struct gv_tries *tries)
{
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    return stats.keys;
}

static void the_trie_of_a_model_that_nobody_serves_is_removed_after_ten_minutes(void)
{
    struct gv_tries *tries = tries_of(8 << 20);
    uint32_t second = 1000;
    CU_ASSERT_TRUE(record(tries, KEY, second));
    gv_tries_set_served(tries, KEY, false, WALL(second));
    CU_ASSERT_EQUAL(pass(tries, &second, GV_TRIES_UNSERVED_S - 1), 0);
    gv_tries_set_served(tries, KEY, false, WALL(second));
    CU_ASSERT_EQUAL(pass(tries, &second, 1), 0);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 1), 8);
    gv_tries_set_served(tries, KEY, false, WALL(second));
    CU_ASSERT_EQUAL(pass(tries, &second, 1), 1); /* published, so all nodes evict alike */
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 1), 0);
    CU_ASSERT_EQUAL(pass(tries, &second, 20), 0);
    CU_ASSERT_EQUAL(trie_count(tries), 0);
    CU_ASSERT_TRUE(record(tries, KEY, second));
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 1), 8);
    gv_tries_free(tries);
}

static void a_model_that_is_served_again_in_time_keeps_its_trie(void)
{
    struct gv_tries *tries = tries_of(8 << 20);
    uint32_t second = 1000;
    CU_ASSERT_TRUE(record(tries, KEY, second));
    gv_tries_set_served(tries, KEY, false, WALL(second));
    CU_ASSERT_EQUAL(pass(tries, &second, GV_TRIES_UNSERVED_S - 1), 0);
    gv_tries_set_served(tries, KEY, true, WALL(second));
    gv_tries_set_served(tries, KEY, false, WALL(second));
    CU_ASSERT_EQUAL(pass(tries, &second, 20), 0);
    gv_tries_set_served(tries, KEY, false, WALL(second));
    CU_ASSERT_EQUAL(pass(tries, &second, 1), 0);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 1), 8);
    gv_tries_free(tries);
}

static void an_unused_trie_gives_way_when_all_are_taken(void)
{
    struct gv_tries *tries = tries_of(8 << 20);
    char key[GV_KEY_MAX];
    uint32_t second = 1000;
    for (uint32_t i = 0; i < MAX_KEYS; i++) {
        key_of(i, key);
        CU_ASSERT_TRUE(record(tries, key, second));
        (void)pass(tries, &second, 1);
    }
    CU_ASSERT_FALSE(record(tries, KEY, second));
    CU_ASSERT_EQUAL(gv_tries_refused_keys(tries), 1);
    CU_ASSERT_EQUAL(pass(tries, &second, GV_TRIES_UNUSED_S - MAX_KEYS), 0); /* all are in use */
    CU_ASSERT_EQUAL(pass(tries, &second, 1), 1);
    (void)pass(tries, &second, 8);
    CU_ASSERT_TRUE(record(tries, KEY, second));
    key_of(0, key); /* the one that was not used for longest */
    CU_ASSERT_EQUAL(depth_of(tries, key, path, 8, 1), 0);
    gv_tries_free(tries);
}

static void a_trie_that_has_not_changed_is_left_alone_by_the_sweep(void)
{
    struct gv_tries *tries = tries_of(8 << 20);
    uint32_t second = 1000;
    CU_ASSERT_TRUE(record(tries, KEY, second));
    (void)pass(tries, &second, 20);
    const struct gv_trie *trie = gv_keyed_trie_get(gv_tries_at(tries, 0));
    uint64_t version = gv_trie_version(trie); /* rises with each visit */
    (void)pass(tries, &second, 1000);
    CU_ASSERT_EQUAL(gv_trie_version(trie), version);
    gv_tries_set_capacity(tries, 1, 1); /* less than it holds */
    CU_ASSERT_EQUAL(pass(tries, &second, 1), 1);
    CU_ASSERT_EQUAL(depth_of(tries, KEY, path, 8, 1), 0);
    gv_tries_free(tries);
}

/* ---- removal while others use the tries ---- */

struct user {
    struct gv_tries *tries;
    _Atomic bool *is_over;
    uint32_t seed;
};

static void *use(void *owner)
{
    const struct user *user = owner;
    char key[GV_KEY_MAX];
    for (uint32_t i = user->seed; !atomic_load(user->is_over); i++) {
        key_of(i % (2 * MAX_KEYS), key);
        (void)record(user->tries, key, 1000);
        (void)depth_of(user->tries, key, path, 8, 1);
        (void)gv_tries_worker_blocks(user->tries, key, 1);
        (void)trie_count(user->tries);
    }
    return NULL;
}

static void tries_are_removed_while_others_use_them(void)
{
    enum {
        THREADS = 3,
        ROUNDS = 100,
        ROUNDS_MAX = 100000 /* the scheduler may let the threads refill each trie at once */
    };
    struct gv_tries *tries = tries_of(8 << 20);
    pthread_t threads[THREADS];
    struct user users[THREADS];
    _Atomic bool is_over = false;
    char key[GV_KEY_MAX];
    uint32_t second = 2000;
    for (uint32_t i = 0; i < THREADS; i++) {
        users[i] = (struct user){.tries = tries, .is_over = &is_over, .seed = i * 5};
        CU_ASSERT_EQUAL_FATAL(pthread_create(&threads[i], NULL, use, &users[i]), 0);
    }
    for (uint32_t i = 0; i < ROUNDS || (i < ROUNDS_MAX && atomic_load(&tries->removal_count) == 0);
         i++) {
        key_of(i % (2 * MAX_KEYS), key);
        gv_tries_set_served(tries, key, false, WALL(second));
        (void)pass(tries, &second, 100);
    }
    atomic_store(&is_over, true);
    for (uint32_t i = 0; i < THREADS; i++) {
        CU_ASSERT_EQUAL(pthread_join(threads[i], NULL), 0);
    }
    GV_ASSERT_THAT(atomic_load(&tries->removal_count), >, 0);
    (void)pass(tries, &second, 2 * GV_TRIES_EMPTY_S);
    gv_tries_free(tries); /* asserts that nothing of the budget is left in use */
}

/* Every lookup follows one of another key, and the small table has keys next to each other. */
static void a_key_is_never_taken_for_one_that_begins_or_ends_like_it(void)
{
    for (size_t form = 0; form < 2; form++) {
        struct gv_tries *tries = tries_of(16U << 20);
        char keys[4 * MAX_KEYS][GV_KEY_MAX];
        for (int i = 0; i < 4 * MAX_KEYS; i++) {
            (void)snprintf(keys[i], GV_KEY_MAX, form == 0 ? "regular::m%.*s" : "regular::%.*sm", i,
                           "0123456789abcdefghijklmnopqrstuvwxyz");
        }
        for (int i = 2; i < 4 * MAX_KEYS; i += 4) {
            CU_ASSERT_FALSE_FATAL(gv_tries_has_key(tries, keys[i]));
            CU_ASSERT(record(tries, keys[i], 100));
            for (int other = 0; other < 4 * MAX_KEYS; other++) {
                CU_ASSERT_EQUAL_FATAL(depth_of(tries, keys[i], path, 8, 1), 8);
                CU_ASSERT_EQUAL_FATAL(depth_of(tries, keys[other], path, 8, 1),
                                      other <= i && other % 4 == 2 ? 8 : 0);
            }
        }
        gv_tries_free(tries);
    }
}

GV_SUITE("routing/tries removal",
         GV_CASE(the_trie_of_a_model_that_nobody_serves_is_removed_after_ten_minutes),
         GV_CASE(a_model_that_is_served_again_in_time_keeps_its_trie),
         GV_CASE(an_unused_trie_gives_way_when_all_are_taken),
         GV_CASE(a_trie_that_has_not_changed_is_left_alone_by_the_sweep),
         GV_CASE(tries_are_removed_while_others_use_them),
         GV_CASE(a_key_is_never_taken_for_one_that_begins_or_ends_like_it))
