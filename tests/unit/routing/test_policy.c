/* test_policy.c - the rules for all policies, and the policies without state. */
#include "unit/routing/policy_fixture.h"

static const uint64_t path[10] = {21, 22, 23, 24, 25, 26, 27, 28, 29, 30};

static void a_policy_is_created_by_its_name(void)
{
    struct gv_policy *policy = NULL;
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        CU_ASSERT_EQUAL_FATAL(gv_policy_new(*name, default_options, NULL, NULL, &policy), GV_OK);
        struct gv_decision decision = {.candidates = NULL};
        gv_policy_decide(policy, &(struct gv_policy_request){.eligible_count = 0}, &decision);
        CU_ASSERT_STRING_EQUAL(decision.policy, *name);
        bool by_trie = strcmp(*name, "consistent_hashing") == 0 ||
                       strcmp(*name, "cache_aware") == 0 || strcmp(*name, "prefix_cost") == 0 ||
                       strcmp(*name, "manual") == 0;
        CU_ASSERT_EQUAL(gv_policy_uses_trie(policy), by_trie);
        CU_ASSERT_EQUAL(gv_policy_uses_prefix(policy),
                        by_trie || strcmp(*name, "prefix_hash") == 0);
        CU_ASSERT_EQUAL(gv_policy_obeys_target(policy), strcmp(*name, "consistent_hashing") == 0);
        gv_policy_free(policy);
    }
    CU_ASSERT_EQUAL(gv_policy_new("cache", default_options, NULL, NULL, &policy), GV_ENOTFOUND);
}

static void without_eligible_workers_the_rule_is_none_and_with_one_it_is_only(void)
{
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        struct fixture fixture = fixture_of(*name, 0);
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 10).rule, GV_RULE_NONE);
        fixture.count = 1;
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 10).rule, GV_RULE_ONLY);
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", NULL, 0).worker, 0);
        fixture_free(&fixture);
    }
}

static void requests_without_a_prompt_are_spread_over_all_workers(void)
{
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        if (strcmp(*name, "passthrough") == 0) {
            continue;
        }
        struct fixture fixture = fixture_of(*name, 4);
        uint32_t given[WORKER_COUNT] = {0};
        for (int i = 0; i < 1000; i++) {
            given[decide(&fixture, "regular::m", NULL, 0).worker]++;
        }
        for (int i = 0; i < 4; i++) {
            GV_ASSERT_THAT(given[i], >, 150);
            GV_ASSERT_THAT(given[i], <, 350);
        }
        fixture_free(&fixture);
    }
}

static void a_prefix_must_exceed_the_cache_threshold(void)
{
    struct fixture fixture = fixture_of("cache_aware", 4);
    record(&fixture, "regular::m", path, 3, 2); /* 3 of 10 blocks are not more than 0.3 */
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 10).rule, GV_RULE_MISS);
    record(&fixture, "regular::m", path, 4, 2);
    struct gv_decision decision = decide(&fixture, "regular::m", path, 10);
    CU_ASSERT_EQUAL(decision.rule, GV_RULE_PREFIX);
    CU_ASSERT_EQUAL(decision.worker, 2);
    CU_ASSERT_EQUAL(decision.depth, 4);
    CU_ASSERT_EQUAL(decision.block_count, 10);
    fixture_free(&fixture);
}

static void among_workers_with_equal_prefixes_the_least_loaded_wins(void)
{
    struct fixture fixture = fixture_of("cache_aware", 4);
    record(&fixture, "regular::m", path, 10, 1);
    record(&fixture, "regular::m", path, 10, 3);
    record(&fixture, "regular::m", path, 9, 0);
    take(&fixture, 1, 2);
    take(&fixture, 3, 1);
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 10).worker, 3);
    gv_load_set_remote(fixture.load, 3, 2, 0); /* requests of other nodes count, too */
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 10).worker, 1);
    fixture_free(&fixture);
}

static void with_uneven_loads_the_longest_prefix_among_less_loaded_workers_wins(void)
{
    struct fixture fixture = fixture_of("cache_aware", 4);
    record(&fixture, "regular::m", path, 10, 0); /* the longest prefix, but overloaded */
    record(&fixture, "regular::m", path, 6, 1);
    record(&fixture, "regular::m", path, 2, 2);
    take(&fixture, 0, 64);
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", path, 10).worker,
                    0); /* a difference of 64 is even */
    take(&fixture, 0, 1);
    take(&fixture, 1, 10); /* within the threshold of the idle workers */
    struct gv_decision decision = decide(&fixture, "regular::m", path, 10);
    CU_ASSERT_EQUAL(decision.rule, GV_RULE_BALANCE);
    CU_ASSERT_EQUAL(decision.worker, 1);
    CU_ASSERT_EQUAL(decision.load, 10);
    fixture_free(&fixture);
}

/* Unique prompts avoid a worker that never answers. */
static void a_stalled_worker_gets_next_to_nothing(void)
{
    struct fixture fixture = fixture_of("cache_aware", 4);
    uint32_t stalled = 0;
    for (int i = 0; i < 1000; i++) {
        uint64_t chain[4];
        for (int j = 0; j < 4; j++) {
            chain[j] = gv_prng_next(&fixture.prng) | 1;
        }
        uint32_t worker = decide(&fixture, "regular::m", chain, 4).worker;
        record(&fixture, "regular::m", chain, 4, worker);
        gv_load_take(fixture.load, worker, 0);
        if (worker == 2) {
            stalled++;
        } else {
            gv_load_give(fixture.load, worker, 0);
        }
    }
    GV_ASSERT_THAT(stalled, <=, 2);
    fixture_free(&fixture);
}

static void unique_prompts_are_spread_even_without_load(void)
{
    struct fixture fixture = fixture_of("cache_aware", 4);
    uint32_t given[WORKER_COUNT] = {0};
    for (int i = 0; i < 1000; i++) {
        uint64_t chain[20];
        for (uint64_t j = 0; j < 20; j++) { /* the first five blocks are a system prompt */
            chain[j] = j < 5 ? 900 + j : gv_prng_next(&fixture.prng) | 1;
        }
        uint32_t worker = decide(&fixture, "regular::m", chain, 20).worker;
        record(&fixture, "regular::m", chain, 20, worker);
        given[worker]++;
    }
    for (int i = 0; i < 4; i++) {
        GV_ASSERT_THAT(given[i], <, 350);
    }
    fixture_free(&fixture);
}

/* Two nodes that have not exchanged anything yet, with different random bits. */
static void nodes_with_equal_tries_and_loads_make_equal_decisions(void)
{
    struct fixture here = fixture_of("cache_aware", 8);
    struct fixture there = fixture_of("cache_aware", 8);
    gv_prng_init(&there.prng, 4711);
    struct gv_prng prompts;
    gv_prng_init(&prompts, 1);
    for (int i = 0; i < 500; i++) {
        uint64_t chain[6];
        for (int j = 0; j < 6; j++) {
            chain[j] = gv_prng_next(&prompts) | 1;
        }
        uint32_t worker = decide(&here, "regular::m", chain, 6).worker;
        CU_ASSERT_EQUAL(decide(&there, "regular::m", chain, 6).worker, worker);
        record(&here, "regular::m", chain, 6, worker);
        record(&there, "regular::m", chain, 6, worker);
        CU_ASSERT_EQUAL(decide(&there, "regular::m", chain, 6).worker, worker);
        take(&here, worker, 1);
        take(&there, worker, 1);
    }
    fixture_free(&here);
    fixture_free(&there);
}

/* Pools must not influence each other. Workers 0 to 3 prefill, 4 to 7 decode. */
static uint32_t decide_in_pool(struct fixture *fixture, struct gv_policy *policy, bool prefill)
{
    struct gv_policy_request request = {.key = prefill ? "prefill::m" : "decode::m",
                                        .chain = path,
                                        .count = 10,
                                        .eligible = fixture->eligible + (prefill ? 0 : 4),
                                        .eligible_count = 4};
    struct gv_decision decision = {0};
    gv_policy_decide(policy, &request, &decision);
    record(fixture, request.key, path, 10, decision.worker);
    return decision.worker;
}

static void alternate(struct fixture *fixture, struct gv_policy *prefill, struct gv_policy *decode)
{
    uint32_t first_prefill = decide_in_pool(fixture, prefill, true);
    uint32_t first_decode = decide_in_pool(fixture, decode, false);
    GV_ASSERT_THAT(first_prefill, <, 4);
    GV_ASSERT_THAT(first_decode, >=, 4);
    for (int i = 0; i < 1000; i++) {
        CU_ASSERT_EQUAL(decide_in_pool(fixture, prefill, true), first_prefill);
        CU_ASSERT_EQUAL(decide_in_pool(fixture, decode, false), first_decode);
    }
}

static void prefill_and_decode_workers_are_independent_with_two_policies(void)
{
    struct fixture fixture = fixture_of("cache_aware", 8);
    struct gv_policy *decode = NULL;
    CU_ASSERT_EQUAL_FATAL(
        gv_policy_new("cache_aware", default_options, fixture.tries, fixture.load, &decode), GV_OK);
    alternate(&fixture, fixture.policy, decode);
    gv_policy_free(decode);
    fixture_free(&fixture);
}

static void prefill_and_decode_workers_are_independent_with_one_policy(void)
{
    struct fixture fixture = fixture_of("cache_aware", 8);
    alternate(&fixture, fixture.policy, fixture.policy);
    fixture_free(&fixture);
}

static void removing_a_decode_worker_does_not_change_the_prefill_trie(void)
{
    struct fixture fixture = fixture_of("cache_aware", 8);
    uint32_t prefill = decide_in_pool(&fixture, fixture.policy, true);
    uint32_t decode = decide_in_pool(&fixture, fixture.policy, false);
    struct gv_operation op;
    gv_tries_forget(fixture.tries, "*", decode, GV_WATERMARK_REMOVED, WALL, &op);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(fixture.tries, "decode::m", decode), 0);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(fixture.tries, "prefill::m", prefill), 10);
    CU_ASSERT_EQUAL(decide_in_pool(&fixture, fixture.policy, true), prefill);
    fixture_free(&fixture);
}

static void least_load_spreads_requests_over_equally_loaded_workers(void)
{
    struct fixture fixture = fixture_of("least_load", 4);
    take(&fixture, 1, 1);
    uint32_t given[WORKER_COUNT] = {0};
    for (int i = 0; i < 900; i++) {
        given[decide(&fixture, "regular::m", NULL, 0).worker]++;
    }
    CU_ASSERT_EQUAL(given[1], 0);
    GV_ASSERT_THAT(given[0], >, 200);
    GV_ASSERT_THAT(given[2], >, 200);
    GV_ASSERT_THAT(given[3], >, 200);
    fixture_free(&fixture);
}

static void power_of_two_chooses_the_less_loaded_of_two_workers(void)
{
    struct fixture fixture = fixture_of("power_of_two", 2);
    take(&fixture, 0, 1);
    for (int i = 0; i < 100; i++) {
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", NULL, 0).worker, 1);
    }
    fixture_free(&fixture);
}

static void round_robin_instances_have_independent_turns(void)
{
    struct fixture fixture = fixture_of("round_robin", 3);
    struct fixture other = fixture_of("round_robin", 3);
    for (uint32_t i = 0; i < 9; i++) {
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", NULL, 0).worker, i % 3);
        decide(&other, "decode::m", NULL, 0);
    }
    fixture_free(&other);
    fixture_free(&fixture);
}

static void a_dry_run_does_not_advance_round_robin(void)
{
    struct fixture fixture = fixture_of("round_robin", 3);
    for (uint32_t i = 0; i < 9; i++) {
        CU_ASSERT_EQUAL(decide_on(&fixture, (struct gv_policy_request){.dry = true}).worker, i % 3);
        CU_ASSERT_EQUAL(decide_on(&fixture, (struct gv_policy_request){0}).worker, i % 3);
    }
    fixture_free(&fixture);
}

static void passthrough_always_chooses_the_first_worker(void)
{
    struct fixture fixture = fixture_of("passthrough", 3);
    take(&fixture, 0, 1000);
    struct gv_decision decision = decide(&fixture, "regular::m", path, 10);
    CU_ASSERT_EQUAL(decision.worker, 0);
    CU_ASSERT_EQUAL(decision.rule, GV_RULE_FIRST);
    fixture_free(&fixture);
}

/* ---- the gate before every policy ---- */

static bool is_gated(const char *name)
{
    return strcmp(name, "passthrough") != 0; /* its only rule is to use the first worker */
}

/* How many of 200 requests, each with its own prompt and routing key, go to worker 2 of 4. */
static int sent_to_worker_2(struct fixture *fixture, enum gv_pool pool)
{
    int sent = 0;
    for (int i = 0; i < 200; i++) {
        uint64_t chain[4];
        for (int j = 0; j < 4; j++) {
            chain[j] = gv_prng_next(&fixture->prng) | 1;
        }
        struct gv_policy_request request = {.key = "prefill::m",
                                            .pool = pool,
                                            .chain = chain,
                                            .count = 4,
                                            .prompt_bytes = 64ull << (i % 8),
                                            .routing_key = gv_prng_next(&fixture->prng) | 1};
        struct gv_decision decision = decide_on(fixture, request);
        sent += decision.worker == 2;
    }
    return sent;
}

static void an_overloaded_worker_gets_no_requests_from_any_policy(void)
{
    struct gv_policy_options options = default_options;
    options.load_bound = 1000; /* so that only the overload filter applies */
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        struct fixture fixture = fixture_with(*name, 4, options);
        for (uint32_t i = 0; i < 4; i++) {
            gv_load_set_remote(fixture.load, i, 1, 0);
        }
        gv_load_set_remote(fixture.load, 2, 65, 0); /* a difference of 64 is at the threshold */
        bool busy_may = strcmp(*name, "least_load") != 0 && strcmp(*name, "prefix_cost") != 0 &&
                        strcmp(*name, "power_of_two") != 0 && is_gated(*name);
        CU_ASSERT_EQUAL(sent_to_worker_2(&fixture, GV_POOL_PREFILL) > 0, busy_may);
        gv_load_set_remote(fixture.load, 2, 66, 0);
        CU_ASSERT_EQUAL(sent_to_worker_2(&fixture, GV_POOL_PREFILL), 0);
        CU_ASSERT_EQUAL(sent_to_worker_2(&fixture, GV_POOL_REGULAR), 0);
        fixture_free(&fixture);
    }
}

static void the_policy_chooses_among_workers_that_are_not_overloaded(void)
{
    struct fixture fixture = fixture_of("round_robin", 4);
    gv_load_set_remote(fixture.load, 1, 66, 0);
    static const uint32_t turns[] = {0, 2, 3, 0, 2, 3};
    for (size_t i = 0; i < 6; i++) {
        struct gv_candidate candidates[4];
        struct gv_decision decision = {.candidates = candidates, .candidate_room = 4};
        decision = decide(&fixture, "regular::m", NULL, 0);
        CU_ASSERT_EQUAL(decision.worker, turns[i]);
        CU_ASSERT_EQUAL(decision.rule, GV_RULE_BALANCE);
        CU_ASSERT_EQUAL(decision.eligible_count, 4);
    }
    for (uint32_t i = 0; i < 3; i++) { /* all workers but one are overloaded */
        gv_load_set_remote(fixture.load, i, 66, 0);
    }
    CU_ASSERT_EQUAL(decide(&fixture, "regular::m", NULL, 0).worker, 3);
    fixture_free(&fixture);
}

static void targets_and_assigned_keys_go_to_overloaded_workers_too(void)
{
    struct fixture fixture = fixture_of("consistent_hashing", 4);
    gv_load_set_remote(fixture.load, 2, 1000, 0);
    struct gv_policy_request named = {.key = "regular::m", .target = gv_slice_text("2")};
    CU_ASSERT_EQUAL(decide_on(&fixture, named).worker, 2);
    fixture_free(&fixture);
    fixture = fixture_of("manual", 4);
    struct gv_policy_request keyed = {.key = "regular::m", .routing_key = 77, .now_ms = 1};
    uint32_t worker = decide_on(&fixture, keyed).worker;
    gv_load_set_remote(fixture.load, worker, 1000, 0);
    CU_ASSERT_EQUAL(decide_on(&fixture, keyed).worker, worker);
    fixture_free(&fixture);
}

static void assignment_modes_are_parsed_by_name(void)
{
    static const char *const names[GV_ASSIGN_COUNT] = {"random", "min_load", "min_group"};
    for (unsigned i = 0; i < GV_ASSIGN_COUNT; i++) {
        enum gv_assignment found = GV_ASSIGN_COUNT;
        CU_ASSERT(gv_assignment_parse(names[i], &found));
        CU_ASSERT_EQUAL(found, i);
    }
    enum gv_assignment kept = GV_ASSIGN_MIN_LOAD;
    CU_ASSERT_FALSE(gv_assignment_parse("max_load", &kept));
    CU_ASSERT_EQUAL(kept, GV_ASSIGN_MIN_LOAD);
}

static void candidates_are_listed_up_to_the_given_room(void)
{
    struct fixture fixture = fixture_of("cache_aware", 4);
    record(&fixture, "regular::m", path, 7, 2);
    take(&fixture, 2, 5);
    struct gv_candidate candidates[3];
    struct gv_policy_request request = {.key = "regular::m",
                                        .chain = path,
                                        .count = 10,
                                        .eligible = fixture.eligible,
                                        .eligible_count = 4};
    struct gv_decision decision = {.candidates = candidates, .candidate_room = 3};
    gv_policy_decide(fixture.policy, &request, &decision);
    CU_ASSERT_EQUAL(decision.candidate_count, 3);
    CU_ASSERT_EQUAL(candidates[2].worker, 2);
    CU_ASSERT_EQUAL(candidates[2].depth, 7);
    CU_ASSERT_EQUAL(candidates[2].load, 5);
    CU_ASSERT_STRING_EQUAL(gv_rule_name(decision.rule), "prefix");
    fixture_free(&fixture);
}

GV_SUITE("routing/policy", GV_CASE(a_policy_is_created_by_its_name),
         GV_CASE(without_eligible_workers_the_rule_is_none_and_with_one_it_is_only),
         GV_CASE(requests_without_a_prompt_are_spread_over_all_workers),
         GV_CASE(a_prefix_must_exceed_the_cache_threshold),
         GV_CASE(among_workers_with_equal_prefixes_the_least_loaded_wins),
         GV_CASE(with_uneven_loads_the_longest_prefix_among_less_loaded_workers_wins),
         GV_CASE(a_stalled_worker_gets_next_to_nothing),
         GV_CASE(unique_prompts_are_spread_even_without_load),
         GV_CASE(nodes_with_equal_tries_and_loads_make_equal_decisions),
         GV_CASE(prefill_and_decode_workers_are_independent_with_two_policies),
         GV_CASE(prefill_and_decode_workers_are_independent_with_one_policy),
         GV_CASE(removing_a_decode_worker_does_not_change_the_prefill_trie),
         GV_CASE(least_load_spreads_requests_over_equally_loaded_workers),
         GV_CASE(power_of_two_chooses_the_less_loaded_of_two_workers),
         GV_CASE(round_robin_instances_have_independent_turns),
         GV_CASE(a_dry_run_does_not_advance_round_robin),
         GV_CASE(passthrough_always_chooses_the_first_worker),
         GV_CASE(an_overloaded_worker_gets_no_requests_from_any_policy),
         GV_CASE(the_policy_chooses_among_workers_that_are_not_overloaded),
         GV_CASE(targets_and_assigned_keys_go_to_overloaded_workers_too),
         GV_CASE(assignment_modes_are_parsed_by_name),
         GV_CASE(candidates_are_listed_up_to_the_given_room))
