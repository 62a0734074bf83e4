/* test_cache_tiers.c - which tier has a prefix, what loading costs, and how decisions weigh it. */
#include "unit/routing/policy_fixture.h"

#define KEY    "regular::m"
#define BLOCKS 100
#define BYTES  (UINT64_C(256) * BLOCKS)

static const uint64_t *chain_of(uint64_t prompt)
{
    static uint64_t chain[BLOCKS];
    for (uint64_t i = 0; i < BLOCKS; i++) {
        chain[i] = 1 + prompt * BLOCKS + i;
    }
    return chain;
}

static void sweep_at(struct fixture *fixture, uint64_t second)
{
    struct gv_operation operations[4];
    (void)gv_tries_sweep(fixture->tries, WALL + second * 1000, operations, 4);
}

/* Worker 1 was given prompts 0, 1 and 2. Its device has room for one, its host for two. */
static struct fixture with_three_prompts(void)
{
    struct fixture fixture = fixture_of("prefix_cost", WORKER_COUNT);
    struct gv_operation operation;
    for (uint64_t i = 0; i < 3; i++) {
        CU_ASSERT(gv_tries_record(fixture.tries, KEY, chain_of(i), BLOCKS, 1, WALL + i * 10000,
                                  &operation));
    }
    gv_tries_set_tiers(fixture.tries, 1, (struct gv_tier_ends){.blocks = {BLOCKS, 2 * BLOCKS}});
    sweep_at(&fixture, 60);
    return fixture;
}

static struct gv_decision decide_prompt(struct fixture *fixture, uint64_t prompt)
{
    return decide(fixture, KEY, chain_of(prompt), BLOCKS);
}

static void older_prompts_are_in_farther_tiers(void)
{
    struct fixture fixture = with_three_prompts();
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 2).tier_bytes[GV_TIER_DEVICE], BYTES);
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 1).tier_bytes[GV_TIER_HOST], BYTES);
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 0).tier_bytes[GV_TIER_DISK], BYTES);
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 0).held_bytes, BYTES);
    gv_tries_set_tiers(fixture.tries, 1, (struct gv_tier_ends){.blocks = {0}});
    sweep_at(&fixture, 61);
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 0).tier_bytes[GV_TIER_DEVICE], BYTES);
    fixture_free(&fixture);
}

static void a_prefix_that_is_used_again_is_on_the_device(void)
{
    struct fixture fixture = with_three_prompts();
    struct gv_operation operation;
    CU_ASSERT(
        gv_tries_record(fixture.tries, KEY, chain_of(1), BLOCKS / 5, 1, WALL + 60000, &operation));
    struct gv_decision decision = decide_prompt(&fixture, 1);
    CU_ASSERT_EQUAL(decision.tier_bytes[GV_TIER_DEVICE], BYTES / 5);
    CU_ASSERT_EQUAL(decision.tier_bytes[GV_TIER_HOST], BYTES - BYTES / 5);
    fixture_free(&fixture);
}

static void half_a_prompt_on_a_device_wins_only_if_loading_is_slow(void)
{
    struct fixture fixture = with_three_prompts();
    struct gv_load_belief belief = gv_load_belief(fixture.load, 1);
    record(&fixture, KEY, chain_of(1), BLOCKS / 2, 2);
    belief.tier_costs[GV_TIER_HOST] = 0.4;
    gv_load_believe(fixture.load, 1, belief);
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 1).worker, 1);
    belief.tier_costs[GV_TIER_HOST] = 0.6;
    gv_load_believe(fixture.load, 1, belief);
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 1).worker, 2);
    fixture_free(&fixture);
}

static void a_ghost_attracts_its_prompt_but_is_not_predicted(void)
{
    struct fixture fixture = with_three_prompts();
    gv_tries_set_capacity(fixture.tries, 1, 2 * BLOCKS);
    sweep_at(&fixture, 61);
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 0).worker, 1);
    CU_ASSERT_EQUAL(decide_prompt(&fixture, 0).held_bytes, 0);
    gv_tries_set_capacity(fixture.tries, 1, BLOCKS); /* now it is evicted */
    sweep_at(&fixture, 62);
    CU_ASSERT_NOT_EQUAL(decide_prompt(&fixture, 0).worker, 1);
    fixture_free(&fixture);
}

static double host_cost(struct gv_load_table *load)
{
    struct gv_load_prompts sums = gv_load_own_prompts(load, 0);
    CU_ASSERT_EQUAL(sums.prefill_bytes, 0); /* loading must not pass for slow prefill */
    return gv_tier_cost(GV_TIER_HOST, &sums.tiers[GV_TIER_HOST], GV_PREFILL_USUAL);
}

/* At 32 bytes per ms, the loaded part would be computed in 128 ms, and the rest is in 100 ms. */
static void the_time_to_load_is_learnt_from_first_tokens(void)
{
    struct fixture fixture = fixture_of("prefix_cost", 1);
    struct gv_load_served served = {.is_stream = true,
                                    .missing_bytes = 3200,
                                    .first_us = (64 + 100 + 20) * 1000,
                                    .tier_bytes = {[GV_TIER_HOST] = 4096}};
    gv_load_note_served(fixture.load, 0, &served);
    CU_ASSERT_EQUAL(host_cost(fixture.load), 0.125);
    gv_load_note_served(fixture.load, 0, &served);
    CU_ASSERT_EQUAL(host_cost(fixture.load), 0.5);
    served.first_us = 60000000;
    served.queued_bytes = 1; /* it may have waited */
    gv_load_note_served(fixture.load, 0, &served);
    CU_ASSERT_EQUAL(host_cost(fixture.load), 0.5);
    served.queued_bytes = 0;
    gv_load_note_served(fixture.load, 0, &served);
    CU_ASSERT_EQUAL(host_cost(fixture.load), 1);
    fixture_free(&fixture);
}

static bool ends_at(struct gv_tier_ends ends, uint64_t device, uint64_t host)
{
    return ends.blocks[GV_TIER_DEVICE] == device && ends.blocks[GV_TIER_HOST] == host;
}

static void a_clear_excess_is_in_the_further_tier_that_the_engine_tells_of(void)
{
    CU_ASSERT(ends_at(gv_tier_ends_told(100, 0, 150, GV_TIER_HOST), 0, 0));
    CU_ASSERT(ends_at(gv_tier_ends_told(100, 0, 151, GV_TIER_HOST), 100, 0));
    CU_ASSERT(ends_at(gv_tier_ends_told(100, 0, 400, GV_TIER_DEVICE), 0, 0));
    CU_ASSERT(ends_at(gv_tier_ends_told(100, 400, 600, GV_TIER_DISK), 100, 0));
    CU_ASSERT(ends_at(gv_tier_ends_told(100, 400, 601, GV_TIER_DISK), 100, 400));
    CU_ASSERT(ends_at(gv_tier_ends_told(100, 400, 601, GV_TIER_HOST), 100, 0));
    CU_ASSERT(ends_at(gv_tier_ends_told(0, 0, 601, GV_TIER_DISK), 0, 0));
}

static void events_tell_where_tiers_end(void)
{
    struct gv_tier_sums sums[GV_TIER_COUNT] = {{.held_tokens = 199}};
    CU_ASSERT(ends_at(gv_tier_ends_heard(sums, 0.5), 0, 0));
    sums[GV_TIER_HOST].held_tokens = 600;
    CU_ASSERT(ends_at(gv_tier_ends_heard(sums, 0.5), 100, 0));
    sums[GV_TIER_DISK].held_tokens = 1;
    CU_ASSERT(ends_at(gv_tier_ends_heard(sums, 0.5), 100, 400));
}

static void requests_by_routing_key_are_predicted(void)
{
    static const char *const names[] = {"manual", "consistent_hashing"};
    for (size_t i = 0; i < 2; i++) {
        struct fixture fixture = fixture_of(names[i], WORKER_COUNT);
        struct gv_policy_request request = {.chain = chain_of(0),
                                            .count = BLOCKS,
                                            .prompt_bytes = BYTES,
                                            .routing_key = 7,
                                            .now_ms = 1};
        CU_ASSERT(gv_policy_uses_prefix(fixture.policy) && gv_policy_uses_trie(fixture.policy));
        record(&fixture, KEY, request.chain, BLOCKS, decide_on(&fixture, request).worker);
        CU_ASSERT_EQUAL(decide_on(&fixture, request).held_bytes, BYTES);
        fixture_free(&fixture);
    }
}

GV_SUITE("routing/cache_tiers", GV_CASE(older_prompts_are_in_farther_tiers),
         GV_CASE(a_prefix_that_is_used_again_is_on_the_device),
         GV_CASE(half_a_prompt_on_a_device_wins_only_if_loading_is_slow),
         GV_CASE(a_ghost_attracts_its_prompt_but_is_not_predicted),
         GV_CASE(the_time_to_load_is_learnt_from_first_tokens),
         GV_CASE(a_clear_excess_is_in_the_further_tier_that_the_engine_tells_of),
         GV_CASE(events_tell_where_tiers_end), GV_CASE(requests_by_routing_key_are_predicted))
