/* test_policy_hash.c - the policies that depend on the prompt only: prefix_hash and bucket. */
#include "unit/routing/policy_fixture.h"

static void fill(struct gv_prng *prng, uint64_t *chain, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        chain[i] = gv_prng_next(prng) | 1;
    }
}

/* ---- prefix_hash; hash_blocks is 4 ---- */

static void prefix_hash_only_depends_on_the_leading_blocks(void)
{
    struct fixture fixture = fixture_of("prefix_hash", 8);
    int apart = 0;
    for (int i = 0; i < 100; i++) {
        uint64_t chain[10];
        fill(&fixture.prng, chain, 10);
        struct gv_decision first = decide(&fixture, "regular::m", chain, 10);
        CU_ASSERT_EQUAL(first.rule, GV_RULE_HASH);
        fill(&fixture.prng, chain + 4, 6);
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", chain, 10).worker, first.worker);
        CU_ASSERT_EQUAL(decide(&fixture, "regular::m", chain, 4).worker, first.worker);
        fill(&fixture.prng, chain + 3, 1);
        apart += decide(&fixture, "regular::m", chain, 10).worker != first.worker;
    }
    GV_ASSERT_THAT(apart, >, 70);
    fixture_free(&fixture);
}

static void prefix_hash_is_equal_on_all_nodes_and_spreads_prompts(void)
{
    struct fixture here = fixture_of("prefix_hash", 8);
    struct fixture there = fixture_of("prefix_hash", 8);
    uint32_t given[WORKER_COUNT] = {0};
    gv_prng_init(&there.prng, 4711);
    struct gv_prng prompts;
    gv_prng_init(&prompts, 1);
    for (int i = 0; i < 800; i++) {
        uint64_t chain[4];
        fill(&prompts, chain, 4);
        uint32_t worker = decide(&here, "regular::m", chain, 4).worker;
        CU_ASSERT_EQUAL(decide(&there, "regular::m", chain, 4).worker, worker);
        given[worker] += 1;
    }
    for (uint32_t i = 0; i < 8; i++) {
        GV_ASSERT_THAT(given[i], >, 60);
        GV_ASSERT_THAT(given[i], <, 150);
    }
    fixture_free(&there);
    fixture_free(&here);
}

static void when_a_worker_leaves_only_its_own_prompts_move(void)
{
    struct fixture fixture = fixture_of("prefix_hash", 8);
    for (int i = 0; i < 500; i++) {
        uint64_t chain[4];
        const struct gv_worker *rest[WORKER_COUNT];
        fill(&fixture.prng, chain, 4);
        leave(&fixture, 5, rest);
        struct gv_policy_request request = {.chain = chain, .count = 4};
        uint32_t before = decide_on(&fixture, request).worker;
        request.eligible = rest;
        request.eligible_count = 7;
        uint32_t without = decide_on(&fixture, request).worker;
        if (before == 5) {
            CU_ASSERT_NOT_EQUAL(without, 5);
        } else {
            CU_ASSERT_EQUAL(without, before);
        }
    }
    fixture_free(&fixture);
}

static void a_hot_prompt_stays_within_the_load_bound_of_its_worker(void)
{
    struct fixture fixture = fixture_of("prefix_hash", 4);
    uint64_t chain[4];
    fill(&fixture.prng, chain, 4);
    for (uint32_t sent = 0; sent < 400; sent++) {
        struct gv_decision decision = decide(&fixture, "regular::m", chain, 4);
        GV_ASSERT_THAT((double)decision.load + 1, <=, 1.25 * (double)sent / 4 + 1);
        take(&fixture, decision.worker, 1);
    }
    fixture_free(&fixture);
}

/* ---- bucket ---- */

static struct gv_decision send(struct fixture *fixture, uint64_t bytes, uint64_t now_ms)
{
    return decide_on(fixture, (struct gv_policy_request){.key = "prefill::m",
                                                         .pool = GV_POOL_PREFILL,
                                                         .prompt_bytes = bytes,
                                                         .now_ms = now_ms});
}

static void without_history_lengths_up_to_4_kib_are_divided_evenly(void)
{
    struct fixture fixture = fixture_of("bucket", 4);
    CU_ASSERT_EQUAL(send(&fixture, 0, 1).worker, 0);
    CU_ASSERT_EQUAL(send(&fixture, 1023, 1).worker, 0);
    CU_ASSERT_EQUAL(send(&fixture, 1024, 1).worker, 1);
    CU_ASSERT_EQUAL(send(&fixture, 3071, 1).worker, 2);
    CU_ASSERT_EQUAL(send(&fixture, 3072, 1).worker, 3);
    CU_ASSERT_EQUAL(send(&fixture, 4096, 1).worker, 3);
    CU_ASSERT_EQUAL(send(&fixture, UINT64_MAX, 1).worker, 3);
    CU_ASSERT_EQUAL(send(&fixture, 1, 1).rule, GV_RULE_LENGTH);
    fixture_free(&fixture);
}

/* With many short prompts and a few long ones each worker gets about the same number of bytes, and
 * no long prompt goes to a worker for short ones. */
static void each_bucket_gets_about_the_same_number_of_bytes(void)
{
    struct fixture fixture = fixture_of("bucket", 4);
    uint64_t bytes_of[WORKER_COUNT] = {0};
    uint64_t longest[WORKER_COUNT] = {0};
    uint64_t shortest[WORKER_COUNT];
    memset(shortest, 0xff, sizeof shortest);
    for (uint64_t i = 0; i < 20000; i++) {
        uint64_t octave = gv_prng_next(&fixture.prng) % 8;
        uint64_t bytes = (uint64_t)1000 << octave;
        bytes += gv_prng_next(&fixture.prng) % bytes;
        uint32_t worker = send(&fixture, bytes, 1 + i).worker;
        if (i < 10000) {
            continue; /* the buckets change at 5,000 and 10,000 ms */
        }
        bytes_of[worker] += bytes;
        longest[worker] = bytes > longest[worker] ? bytes : longest[worker];
        shortest[worker] = bytes < shortest[worker] ? bytes : shortest[worker];
    }
    uint64_t sum = bytes_of[0] + bytes_of[1] + bytes_of[2] + bytes_of[3];
    for (uint32_t i = 0; i < 4; i++) {
        double share = (double)bytes_of[i] / (double)sum;
        GV_ASSERT_THAT(share, >, 0.2);
        GV_ASSERT_THAT(share, <, 0.3);
        if (i != 0) {
            GV_ASSERT_THAT(longest[i - 1], <, shortest[i] + shortest[i] / 5);
        }
    }
    fixture_free(&fixture);
}

static void buckets_change_once_per_interval_and_old_lengths_fade(void)
{
    struct fixture fixture = fixture_of("bucket", 4);
    for (uint64_t i = 0; i < 1000; i++) {
        CU_ASSERT_EQUAL(send(&fixture, 100, 1 + i).worker, 0); /* the buckets change at 5,000 ms */
    }
    CU_ASSERT_EQUAL(send(&fixture, 100000, 5000).worker, 3);
    CU_ASSERT_EQUAL(send(&fixture, 3500, 5000).worker, 3); /* still in the initial range of 4,096 */
    CU_ASSERT_EQUAL(send(&fixture, 3500, 5001).worker,
                    2); /* half of the bytes came in shorter prompts */
    CU_ASSERT_EQUAL(send(&fixture, 3500, 5001 + 100 * 5000).worker, 3); /* the history has faded */
    fixture_free(&fixture);
}

static void a_bucket_beyond_the_load_bound_overflows_to_its_neighbour(void)
{
    struct fixture fixture = fixture_of("bucket", 4);
    for (uint32_t sent = 0; sent < 200; sent++) { /* all have the same length */
        struct gv_decision decision = send(&fixture, 100, 1);
        GV_ASSERT_THAT((double)decision.load + 1, <=, 1.25 * (double)sent / 4 + 1);
        take(&fixture, decision.worker, 1);
    }
    fixture_free(&fixture);
}

static void a_dry_run_does_not_change_the_buckets(void)
{
    struct fixture fixture = fixture_of("bucket", 4);
    struct gv_policy_request request = {.key = "prefill::m",
                                        .pool = GV_POOL_PREFILL,
                                        .prompt_bytes = 1000000,
                                        .now_ms = 1,
                                        .dry = true};
    for (int i = 0; i < 100; i++) {
        CU_ASSERT_EQUAL(decide_on(&fixture, request).worker, 3);
    }
    CU_ASSERT_EQUAL(send(&fixture, 2048, 2).worker, 2);
    CU_ASSERT_EQUAL(send(&fixture, 2048, 5002).worker, 0); /* no recorded prompt was shorter */
    fixture_free(&fixture);
}

static void bucket_is_random_outside_the_prefill_pool(void)
{
    struct fixture fixture = fixture_of("bucket", 4);
    uint32_t given[WORKER_COUNT] = {0};
    for (int i = 0; i < 1000; i++) {
        struct gv_decision decision = decide_on(
            &fixture, (struct gv_policy_request){.pool = GV_POOL_DECODE, .prompt_bytes = 100});
        CU_ASSERT_EQUAL(decision.rule, GV_RULE_CHANCE);
        given[decision.worker] += 1;
    }
    for (uint32_t i = 0; i < 4; i++) {
        GV_ASSERT_THAT(given[i], >, 150);
        GV_ASSERT_THAT(given[i], <, 350);
    }
    fixture_free(&fixture);
}

GV_SUITE("routing/policy hash", GV_CASE(prefix_hash_only_depends_on_the_leading_blocks),
         GV_CASE(prefix_hash_is_equal_on_all_nodes_and_spreads_prompts),
         GV_CASE(when_a_worker_leaves_only_its_own_prompts_move),
         GV_CASE(a_hot_prompt_stays_within_the_load_bound_of_its_worker),
         GV_CASE(without_history_lengths_up_to_4_kib_are_divided_evenly),
         GV_CASE(each_bucket_gets_about_the_same_number_of_bytes),
         GV_CASE(buckets_change_once_per_interval_and_old_lengths_fade),
         GV_CASE(a_bucket_beyond_the_load_bound_overflows_to_its_neighbour),
         GV_CASE(a_dry_run_does_not_change_the_buckets),
         GV_CASE(bucket_is_random_outside_the_prefill_pool))
