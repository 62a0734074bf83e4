/* test_policy_sticky.c - the policies for sticky sessions: consistent_hashing and manual. */
#include "unit/routing/policy_fixture.h"

#include "grapevine/base/mem.h"

static struct gv_decision ask(struct fixture *fixture, uint64_t routing_key)
{
    return decide_on(fixture, (struct gv_policy_request){.routing_key = routing_key});
}

/* Decide while the worker at `left` is not eligible. */
static struct gv_decision ask_without(struct fixture *fixture, uint64_t routing_key, uint32_t left)
{
    const struct gv_worker *rest[WORKER_COUNT];
    leave(fixture, left, rest);
    return decide_on(fixture, (struct gv_policy_request){.routing_key = routing_key,
                                                         .eligible = rest,
                                                         .eligible_count = fixture->count - 1});
}

static struct gv_decision ask_for(struct fixture *fixture, const char *target)
{
    return decide_on(fixture, (struct gv_policy_request){.target = gv_slice_text(target)});
}

static struct gv_decision ask_at(struct fixture *fixture, uint64_t routing_key, uint64_t now_ms)
{
    return decide_on(fixture,
                     (struct gv_policy_request){.routing_key = routing_key, .now_ms = now_ms});
}

/* ---- consistent_hashing ---- */

static void when_a_worker_leaves_only_its_keys_move_and_later_return(void)
{
    struct fixture fixture = fixture_of("consistent_hashing", 8);
    uint32_t moved_to[WORKER_COUNT] = {0};
    for (uint64_t key = 1; key <= 2000; key++) {
        struct gv_decision before = ask(&fixture, key);
        uint32_t without = ask_without(&fixture, key, 3).worker;
        CU_ASSERT_EQUAL(before.rule, GV_RULE_STICKY);
        CU_ASSERT_NOT_EQUAL(without, 3);
        if (before.worker == 3) {
            moved_to[without] += 1;
        } else {
            CU_ASSERT_EQUAL(without, before.worker);
        }
        CU_ASSERT_EQUAL(ask(&fixture, key).worker, before.worker);
    }
    for (uint32_t i = 0; i < 8; i++) { /* about 2000 / 8 / 7 = 36 each */
        if (i == 3) {
            CU_ASSERT_EQUAL(moved_to[i], 0);
        } else {
            GV_ASSERT_THAT(moved_to[i], >, 10);
            GV_ASSERT_THAT(moved_to[i], <, 80);
        }
    }
    fixture_free(&fixture);
}

static void a_busy_key_leaves_its_worker_only_beyond_the_load_bound(void)
{
    struct gv_policy_options options = default_options;
    options.balance_abs_threshold = UINT32_MAX; /* so that only the load bound applies */
    struct fixture fixture = fixture_with("consistent_hashing", 4, options);
    uint32_t given[WORKER_COUNT] = {0};
    uint32_t home = ask(&fixture, 77).worker;
    for (uint32_t sent = 0; sent < 400; sent++) {
        struct gv_decision decision = ask(&fixture, 77);
        double limit = sent < 10 ? 3 : 1.25 * (double)sent / 4; /* a few requests move no key */
        bool home_may = (double)given[home] <= limit;
        CU_ASSERT_EQUAL(decision.worker == home, home_may);
        GV_ASSERT_THAT((double)decision.load, <=, limit);
        take(&fixture, decision.worker, 1);
        given[decision.worker] += 1;
    }
    fixture_free(&fixture);
}

static void a_target_is_an_id_a_url_or_a_place_and_overrides_the_key(void)
{
    struct fixture fixture = fixture_of("consistent_hashing", 4);
    gv_worker_identify(&workers[2]);
    CU_ASSERT_EQUAL(ask_for(&fixture, workers[2].id).worker, 2);
    CU_ASSERT_EQUAL(ask_for(&fixture, "http://10.0.0.2:8000").worker, 1);
    CU_ASSERT_EQUAL(ask_for(&fixture, "3").worker, 3);
    take(&fixture, 3, 1000); /* even if it is overloaded */
    for (uint64_t key = 1; key < 20; key++) {
        struct gv_decision decision = decide_on(
            &fixture, (struct gv_policy_request){.target = gv_slice_text("3"), .routing_key = key});
        CU_ASSERT_EQUAL(decision.worker, 3);
        CU_ASSERT_EQUAL(decision.rule, GV_RULE_TARGET);
    }
    fixture_free(&fixture);
}

static void a_request_for_an_ineligible_target_is_refused(void)
{
    struct fixture fixture = fixture_of("consistent_hashing", 4);
    CU_ASSERT_EQUAL(ask_for(&fixture, "4").rule, GV_RULE_NONE);
    CU_ASSERT_EQUAL(ask_for(&fixture, "-1").rule, GV_RULE_NONE);
    CU_ASSERT_EQUAL(ask_for(&fixture, "http://10.0.0.5:8000").rule, GV_RULE_NONE);
    fixture.count = 1;
    CU_ASSERT_EQUAL(ask_for(&fixture, "1").rule, GV_RULE_NONE);
    CU_ASSERT_EQUAL(ask_for(&fixture, "0").rule, GV_RULE_TARGET);
    CU_ASSERT_EQUAL(ask(&fixture, 5).rule, GV_RULE_ONLY);
    fixture_free(&fixture);
}

static void the_routing_key_decides_then_the_client_then_chance(void)
{
    struct fixture fixture = fixture_of("consistent_hashing", 8);
    for (uint64_t i = 1; i <= 50; i++) {
        struct gv_policy_request both = {.routing_key = i, .client = i + 1000};
        struct gv_policy_request client = {.client = i};
        CU_ASSERT_EQUAL(decide_on(&fixture, both).worker, ask(&fixture, i).worker);
        CU_ASSERT_EQUAL(decide_on(&fixture, client).worker, ask(&fixture, i).worker);
        CU_ASSERT_EQUAL(decide_on(&fixture, client).rule, GV_RULE_HASH);
    }
    CU_ASSERT_EQUAL(decide_on(&fixture, (struct gv_policy_request){0}).rule, GV_RULE_CHANCE);
    fixture_free(&fixture);
}

/* ---- manual ---- */

static struct gv_policy_options manual_options(enum gv_assignment assignment, uint32_t key_max)
{
    struct gv_policy_options options = default_options;
    options.assignment = assignment;
    options.manual_key_max = key_max;
    return options;
}

static void a_routing_key_keeps_an_overloaded_worker(void)
{
    struct fixture fixture = fixture_with("manual", 4, manual_options(GV_ASSIGN_MIN_LOAD, 100));
    uint32_t first = ask(&fixture, 7).worker;
    take(&fixture, first, 1000);
    for (int i = 0; i < 100; i++) {
        struct gv_decision decision = ask(&fixture, 7);
        CU_ASSERT_EQUAL(decision.worker, first);
        CU_ASSERT_EQUAL(decision.rule, GV_RULE_STICKY);
        CU_ASSERT_NOT_EQUAL(ask(&fixture, 1000 + (uint64_t)i).worker, first);
    }
    fixture_free(&fixture);
}

static void a_key_has_a_second_worker_while_its_first_is_unavailable(void)
{
    struct fixture fixture = fixture_of("manual", 4);
    uint32_t first = ask(&fixture, 7).worker;
    uint32_t second = ask_without(&fixture, 7, first).worker;
    CU_ASSERT_NOT_EQUAL(first, second);
    for (int i = 0; i < 10; i++) {
        CU_ASSERT_EQUAL(ask_without(&fixture, 7, first).worker, second);
        CU_ASSERT_EQUAL(ask(&fixture, 7).worker, first);
    }
    fixture_free(&fixture);
}

/* The first worker of the key is gone for good, and another one has its index now. */
static void a_key_does_not_follow_an_index_to_another_worker(void)
{
    struct fixture fixture = fixture_of("manual", 4);
    uint32_t first = ask(&fixture, 7).worker;
    uint32_t second = ask_without(&fixture, 7, first).worker;
    CU_ASSERT_EQUAL(ask(&fixture, 7).worker, first);
    workers[first].url_hash += 1;
    CU_ASSERT_EQUAL(ask(&fixture, 7).worker, second);
    fixture_free(&fixture);
}

/* A key that had three workers remembers the last two. */
static void a_key_stores_its_two_latest_workers(void)
{
    struct fixture fixture = fixture_of("manual", 8);
    const struct gv_worker *some[WORKER_COUNT];
    uint32_t first = ask(&fixture, 7).worker;
    uint32_t second = ask_without(&fixture, 7, first).worker;
    uint32_t count = 0;
    for (uint32_t i = 0; i < 8; i++) {
        if (i != first && i != second) {
            some[count++] = fixture.eligible[i];
        }
    }
    struct gv_policy_request request = {
        .routing_key = 7, .eligible = some, .eligible_count = count};
    uint32_t third = decide_on(&fixture, request).worker;
    CU_ASSERT_NOT_EQUAL(third, first);
    CU_ASSERT_NOT_EQUAL(third, second);
    CU_ASSERT_EQUAL(ask(&fixture, 7).worker, second);
    CU_ASSERT_EQUAL(ask_without(&fixture, 7, second).worker, third);
    fixture_free(&fixture);
}

/* manual_idle_ms is 1000: the key is kept after 1000 ms without use, and expires after 1001. */
static void a_key_expires_after_its_idle_time(void)
{
    struct fixture fixture = fixture_with("manual", 4, manual_options(GV_ASSIGN_MIN_LOAD, 100));
    uint32_t first = ask_at(&fixture, 7, 5000).worker;
    take(&fixture, first, 10);
    CU_ASSERT_EQUAL(ask_at(&fixture, 7, 6000).worker, first);
    CU_ASSERT_EQUAL(ask_at(&fixture, 7, 7000).worker, first); /* it was used at 6000 */
    CU_ASSERT_EQUAL(ask_at(&fixture, 7, 6999).worker,
                    first); /* another thread may have a slightly older time */
    uint32_t next = ask_at(&fixture, 7, 8001).worker;
    CU_ASSERT_NOT_EQUAL(next, first);
    CU_ASSERT_EQUAL(ask_at(&fixture, 7, 9001).worker, next);
    fixture_free(&fixture);
}

/* The table holds three keys: the third evicts none, the fourth evicts the least recently used one.
 */
static void a_full_table_evicts_the_least_recently_used_key(void)
{
    struct fixture fixture = fixture_with("manual", 8, manual_options(GV_ASSIGN_MIN_LOAD, 3));
    uint32_t given[5];
    for (uint64_t key = 1; key <= 3; key++) {
        given[key] = ask(&fixture, key).worker;
        take(&fixture, given[key], 1); /* so a key that was evicted gets another worker */
    }
    for (uint64_t key = 1; key <= 3; key++) {
        CU_ASSERT_EQUAL(ask(&fixture, key).worker, given[key]);
    }
    CU_ASSERT_EQUAL(ask(&fixture, 1).worker,
                    given[1]); /* now key 2 is the least recently used one */
    given[4] = ask(&fixture, 4).worker;
    take(&fixture, given[4], 1);
    CU_ASSERT_EQUAL(ask(&fixture, 1).worker, given[1]);
    CU_ASSERT_EQUAL(ask(&fixture, 3).worker, given[3]);
    CU_ASSERT_NOT_EQUAL(ask(&fixture, 2).worker, given[2]);
    fixture_free(&fixture);
}

static void many_more_keys_than_the_table_holds_take_no_more_memory(void)
{
    struct fixture fixture = fixture_with("manual", 8, manual_options(GV_ASSIGN_MIN_GROUP, 64));
    for (uint64_t key = 1; key <= 500; key++) {
        GV_ASSERT_THAT(ask_at(&fixture, key, 0).worker, <, 8);
    }
    size_t before = gv_mem_used(GV_MEM_GENERAL);
    for (uint64_t i = 0; i < 10000; i++) {
        uint64_t key = 1 + gv_prng_next(&fixture.prng) % 500;
        GV_ASSERT_THAT(ask_at(&fixture, key, i / 4).worker, <, 8);
    }
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), before);
    fixture_free(&fixture);
}

static void min_group_gives_each_worker_the_same_number_of_keys(void)
{
    struct fixture fixture = fixture_with("manual", 4, manual_options(GV_ASSIGN_MIN_GROUP, 100));
    uint32_t given[WORKER_COUNT] = {0};
    take(&fixture, 0, 50); /* min_group ignores the load */
    for (uint64_t key = 1; key <= 40; key++) {
        given[ask(&fixture, key).worker] += 1;
        ask(&fixture, key); /* a key counts only once */
    }
    for (uint32_t i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(given[i], 10);
    }
    fixture_free(&fixture);
}

static void random_assignments_are_equal_on_all_nodes(void)
{
    struct fixture here = fixture_with("manual", 8, manual_options(GV_ASSIGN_RANDOM, 1000));
    struct fixture there = fixture_with("manual", 8, manual_options(GV_ASSIGN_RANDOM, 1000));
    uint32_t given[WORKER_COUNT] = {0};
    gv_prng_init(&there.prng, 4711);
    for (uint64_t key = 1; key <= 800; key++) {
        uint32_t worker = ask(&here, key).worker;
        CU_ASSERT_EQUAL(ask(&there, key).worker, worker);
        given[worker] += 1;
    }
    for (uint32_t i = 0; i < 8; i++) {
        GV_ASSERT_THAT(given[i], >, 60);
        GV_ASSERT_THAT(given[i], <, 150);
    }
    fixture_free(&there);
    fixture_free(&here);
}

static void a_dry_run_stores_no_key(void)
{
    struct fixture fixture = fixture_with("manual", 4, manual_options(GV_ASSIGN_MIN_LOAD, 2));
    uint32_t first = ask_at(&fixture, 7, 1).worker;
    take(&fixture, first, 1);
    for (uint64_t key = 100; key < 110; key++) { /* these would evict key 7 */
        decide_on(&fixture,
                  (struct gv_policy_request){.routing_key = key, .now_ms = 1, .dry = true});
    }
    struct gv_policy_request late = {.routing_key = 7, .now_ms = 5000, .dry = true};
    CU_ASSERT_NOT_EQUAL(decide_on(&fixture, late).worker, first); /* what the decision would be */
    CU_ASSERT_EQUAL(ask_at(&fixture, 7, 2).worker, first);
    fixture_free(&fixture);
}

static void a_key_is_stored_even_with_a_single_worker(void)
{
    struct fixture fixture = fixture_with("manual", 1, manual_options(GV_ASSIGN_MIN_LOAD, 10));
    CU_ASSERT_EQUAL(ask(&fixture, 7).rule, GV_RULE_ONLY);
    take(&fixture, 0, 10);
    fixture.count = 4;
    CU_ASSERT_EQUAL(ask(&fixture, 7).worker, 0);
    fixture_free(&fixture);
}

static void creating_a_policy_without_memory_fails_and_leaks_nothing(void)
{
    static const char *const names[] = {"manual", "bucket", "cache_aware"};
    size_t before = gv_mem_used(GV_MEM_GENERAL);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct gv_policy *policy = NULL;
        enum gv_err err = GV_ENOMEM;
        uint64_t failed = 0;
        while (err != GV_OK && failed < 10) {
            gv_mem_fail_nth(++failed);
            err = gv_policy_new(names[i], default_options, NULL, NULL, &policy);
            gv_mem_fail_nth(0);
            if (err != GV_OK) {
                CU_ASSERT_EQUAL(err, GV_ENOMEM);
            }
            if (err != GV_OK) {
                CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), before);
            }
        }
        GV_ASSERT_THAT(failed, >, 1);
        CU_ASSERT_EQUAL(err, GV_OK);
        gv_policy_free(policy);
    }
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), before);
}

/* ---- what nodes know of each other's keys ---- */

static struct gv_decision ask_on_the_wall(struct fixture *fixture, uint64_t routing_key,
                                          uint64_t wall_ms)
{
    return decide_on(fixture, (struct gv_policy_request){
                                  .routing_key = routing_key, .now_ms = 1, .wall_ms = wall_ms});
}

/* Send a request with this key through `from`, and apply the operation at `to`. */
static uint32_t send(struct fixture *from, struct fixture *to, uint64_t routing_key,
                     uint64_t wall_ms)
{
    struct gv_operation operation;
    uint64_t entry = 0;
    uint32_t worker = ask_on_the_wall(from, routing_key, wall_ms).worker;
    CU_ASSERT_TRUE_FATAL(gv_policy_key_entry(from->policy, routing_key, wall_ms, &entry));
    if (gv_tries_record(from->tries, "regular::m", &entry, 1, worker, wall_ms, &operation)) {
        CU_ASSERT_EQUAL(gv_tries_apply(to->tries, &operation, wall_ms), GV_OK);
    }
    return worker;
}

/* The nodes see different loads, so they would not agree without sharing the assignment. */
static void a_key_assigned_by_one_node_has_the_same_worker_on_all(void)
{
    struct gv_policy_options options = default_options;
    options.assignment = GV_ASSIGN_MIN_LOAD;
    struct fixture one = fixture_with("manual", 8, options);
    struct fixture other = fixture_with("manual", 8, options);
    take(&other, 3, 1);
    for (uint64_t key = 1; key <= 50; key++) {
        uint32_t worker = send(&one, &other, key, WALL);
        CU_ASSERT_EQUAL(ask_on_the_wall(&other, key, WALL).worker, worker);
        CU_ASSERT_EQUAL(ask_on_the_wall(&other, key, WALL).rule, GV_RULE_STICKY);
        take(&one, worker, 1);
        take(&other, worker, 40);
    }
    fixture_free(&one);
    fixture_free(&other);
}

/* The key is found after manual_idle_ms, and no longer after a quarter more. */
static void a_key_that_no_node_uses_expires_on_all_nodes(void)
{
    static const uint64_t unused_ms[] = {4000, 5000};
    for (uint32_t i = 0; i < 2; i++) {
        struct gv_policy_options options = default_options;
        options.assignment = GV_ASSIGN_MIN_LOAD;
        options.manual_idle_ms = 4000;
        struct fixture one = fixture_with("manual", 2, options);
        struct fixture other = fixture_with("manual", 2, options);
        take(&one, 1, 1);
        take(&other, 0, 1);
        CU_ASSERT_EQUAL(send(&one, &other, 77, WALL), 0);
        CU_ASSERT_EQUAL(ask_on_the_wall(&other, 77, WALL + unused_ms[i]).worker, i);
        fixture_free(&one);
        fixture_free(&other);
    }
}

static void only_manual_stores_keys_and_it_predicts_cached_prompts(void)
{
    uint64_t entry = 0;
    struct fixture fixture = fixture_of("prefix_cost", 4);
    CU_ASSERT_FALSE(gv_policy_key_entry(fixture.policy, 77, WALL, &entry));
    fixture_free(&fixture);
    fixture = fixture_of("manual", 4);
    CU_ASSERT_FALSE(gv_policy_key_entry(fixture.policy, 0, WALL, &entry));
    const uint64_t chain[] = {11, 12, 13};
    struct gv_policy_request request = {.chain = chain, .count = 3, .routing_key = 77};
    struct gv_decision decision = decide_on(&fixture, request);
    CU_ASSERT_EQUAL(decision.depth, 0);
    record(&fixture, "regular::m", chain, 2, decision.worker);
    CU_ASSERT_EQUAL(decide_on(&fixture, request).depth, 2);
    fixture_free(&fixture);
}

GV_SUITE("routing/policy sticky", GV_CASE(a_key_does_not_follow_an_index_to_another_worker),
         GV_CASE(when_a_worker_leaves_only_its_keys_move_and_later_return),
         GV_CASE(a_busy_key_leaves_its_worker_only_beyond_the_load_bound),
         GV_CASE(a_target_is_an_id_a_url_or_a_place_and_overrides_the_key),
         GV_CASE(a_request_for_an_ineligible_target_is_refused),
         GV_CASE(the_routing_key_decides_then_the_client_then_chance),
         GV_CASE(a_routing_key_keeps_an_overloaded_worker),
         GV_CASE(a_key_has_a_second_worker_while_its_first_is_unavailable),
         GV_CASE(a_key_stores_its_two_latest_workers), GV_CASE(a_key_expires_after_its_idle_time),
         GV_CASE(a_full_table_evicts_the_least_recently_used_key),
         GV_CASE(many_more_keys_than_the_table_holds_take_no_more_memory),
         GV_CASE(min_group_gives_each_worker_the_same_number_of_keys),
         GV_CASE(random_assignments_are_equal_on_all_nodes), GV_CASE(a_dry_run_stores_no_key),
         GV_CASE(a_key_is_stored_even_with_a_single_worker),
         GV_CASE(a_key_assigned_by_one_node_has_the_same_worker_on_all),
         GV_CASE(a_key_that_no_node_uses_expires_on_all_nodes),
         GV_CASE(only_manual_stores_keys_and_it_predicts_cached_prompts),
         GV_CASE(creating_a_policy_without_memory_fails_and_leaks_nothing))
