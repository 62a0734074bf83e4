/* test_placement.c - the life of a reservation, and what is learnt from an answer. */
#include "grapevine/base/prng.h"
#include "placement_fixture.h"

#define WORKERS_MAX 6u

static struct gv_pick pick(struct node *node, bool dry, struct gv_reservation *reservation)
{
    struct gv_placement_query query = {.plan = &node->plan,
                                       .random = node->now_ms,
                                       .now_ms = node->now_ms,
                                       .wall_ms = WALL_MS + node->now_ms,
                                       .dry = dry};
    *reservation = (struct gv_reservation){.has_load = false};
    return gv_placement_pick(&node->placement, node->view, &query, reservation);
}

static void send(struct node *node, struct gv_reservation *reservation)
{
    struct gv_pick picked = pick(node, false, reservation);
    CU_ASSERT_EQUAL_FATAL(picked.result, GV_PICK_PLACED);
    gv_placement_record(&node->placement, &node->plan, picked.worker, gv_slice_text(""),
                        reservation);
}

static void finish(struct node *node, struct gv_reservation *reservation,
                   enum gv_breaker_outcome outcome)
{
    (void)gv_placement_finish(&node->placement, reservation, outcome, node->now_ms);
}

/* Three prompts whose first `shared` blocks are equal, and whose answers have at most 10 tokens. */
static void a_prefix_that_running_requests_share_holds_memory_once(void)
{
    for (uint32_t shared = 0; shared < BLOCKS; shared += 21) {
        struct node node;
        struct gv_reservation held[3];
        open_node(&node, "prefix_cost", 1, "m");
        node.plan.max_tokens = 10;
        for (uint32_t i = 0; i < 3; i++) {
            for (uint32_t at = shared; at < BLOCKS; at++) {
                node.chain[at] += 2;
            }
            node.now_ms += 2000;
            send(&node, &held[i]);
            gv_placement_first_output(&node.placement, &held[i]);
        }
        uint32_t worker = held[0].decision.worker;
        CU_ASSERT_EQUAL(gv_load_get(node.placement.load, worker).own_kv_bytes,
                        (shared + 3 * (BLOCKS - shared)) * BLOCK_BYTES + 3 * 10 * 4);
        for (uint32_t i = 0; i < 6; i++) {
            finish(&node, &held[i / 2], GV_BREAKER_GOOD);
        }
        CU_ASSERT_EQUAL(gv_load_get(node.placement.load, worker).own_kv_bytes, 0);
        send(&node, &held[0]); /* it is cached, but nothing runs that holds it */
        CU_ASSERT_EQUAL(gv_load_get(node.placement.load, worker).own_kv_bytes,
                        BLOCKS * BLOCK_BYTES + 10 * 4);
        finish(&node, &held[0], GV_BREAKER_GOOD);
        close_node(&node);
    }
}

/* The worker is reserved as the decode leg of a pair, and only then is prefill left out. */
static void a_stream_without_its_prefill_leg_is_watched_until_its_first_event(void)
{
    struct node node;
    struct gv_reservation held;
    open_node(&node, "cache_aware", 1, "m");
    node.plan.stream = true;
    for (int skips = 0; skips <= 1; skips++) {
        struct gv_pick picked = pick(&node, false, &held);
        gv_placement_first_output(&node.placement, &held); /* a decode leg has no uncached bytes */
        node.plan.skip = skips ? GV_SKIP_HELD : GV_SKIP_NONE;
        gv_placement_record(&node.placement, &node.plan, picked.worker, gv_slice_text(""), &held);
        uint32_t worker = held.decision.worker;
        CU_ASSERT_EQUAL(gv_load_get(node.placement.load, worker).own_watched_bytes,
                        (uint64_t)skips);
        gv_placement_first_event(&node.placement, &held);
        CU_ASSERT_EQUAL(gv_load_get(node.placement.load, worker).own_watched_bytes, 0);
        finish(&node, &held, GV_BREAKER_GOOD);
    }
    close_node(&node);
}

static void prompt_is_load_until_first_output_and_request_until_finish(void)
{
    struct node node;
    struct gv_reservation held;
    open_node(&node, "cache_aware", 1, "m");
    send(&node, &held);
    uint32_t worker = held.decision.worker;
    CU_ASSERT_EQUAL(gv_load_get(node.placement.load, worker).own_bytes, node.plan.text_bytes);
    for (int i = 0; i < 2; i++) {
        gv_placement_first_output(&node.placement, &held);
        CU_ASSERT_EQUAL(gv_load_get(node.placement.load, worker).own_bytes, 0);
        CU_ASSERT_EQUAL(gv_load_get(node.placement.load, worker).own_count, 1);
    }
    finish(&node, &held, GV_BREAKER_GOOD);
    finish(&node, &held, GV_BREAKER_FAILED);
    CU_ASSERT_EQUAL(gv_breakers_state(node.placement.breakers, worker), GV_BREAKER_CLOSED);
    CU_ASSERT_EQUAL(node.published, 1);
    CU_ASSERT_EQUAL(node.released, 0);
    close_node(&node);
}

static void unlisted_model_is_recorded_only_when_the_worker_accepts_it(void)
{
    struct node node;
    struct gv_reservation held;
    open_node(&node, "cache_aware", 1, NULL);
    send(&node, &held);
    CU_ASSERT_FALSE(gv_tries_has_key(node.placement.tries, "regular::m"));
    gv_placement_accepted(&node.placement, &node.plan, gv_slice_text(""), &held);
    CU_ASSERT(gv_tries_has_key(node.placement.tries, "regular::m"));
    CU_ASSERT_EQUAL(node.published, 1);
    finish(&node, &held, GV_BREAKER_GOOD);
    close_node(&node);
}

static void worker_on_trial_has_one_reservation_whose_release_wakes(void)
{
    struct node node;
    struct gv_reservation first;
    struct gv_reservation second;
    open_node(&node, "cache_aware", 1, "m");
    struct gv_panic *panic = node.placement.panic;
    node.placement.panic = NULL;
    send(&node, &first);
    finish(&node, &first, GV_BREAKER_FAILED);
    node.now_ms += COOLDOWN_MS;
    send(&node, &first);
    CU_ASSERT_EQUAL(pick(&node, false, &second).result, GV_PICK_NO_WORKER);
    finish(&node, &first, GV_BREAKER_GOOD);
    CU_ASSERT_EQUAL(node.released, 1);
    send(&node, &second);
    finish(&node, &second, GV_BREAKER_FAILED); /* it opens again: nobody could use it */
    CU_ASSERT_EQUAL(node.released, 1);
    node.placement.panic = panic;
    close_node(&node);
}

/* Like another loop, between the look at a breaker and its admission. */
static const uint32_t *take_trial(void *owner, const struct gv_worker *const *workers,
                                  uint32_t count)
{
    struct node *node = owner;
    uint32_t epoch;
    struct gv_breaker_turn turn;
    if (count == 2) {
        CU_ASSERT_EQUAL(gv_breakers_admit(node->placement.breakers, workers[0]->index, node->now_ms,
                                          &epoch, &turn),
                        GV_OK);
    }
    return NULL;
}

static void reservation_that_fails_leads_to_another_worker(void)
{
    struct node node;
    struct gv_reservation held;
    open_node(&node, "passthrough", 2, "m");
    send(&node, &held);
    CU_ASSERT_EQUAL(held.decision.worker, node.view->workers[0].index);
    finish(&node, &held, GV_BREAKER_FAILED);
    node.now_ms += COOLDOWN_MS;
    struct gv_placement_query query = {
        .plan = &node.plan, .now_ms = node.now_ms, .find_held = take_trial, .owner = &node};
    CU_ASSERT_PTR_EQUAL(gv_placement_pick(&node.placement, node.view, &query, &held).worker,
                        &node.view->workers[1]);
    finish(&node, &held, GV_BREAKER_GOOD);
    close_node(&node);
}

/* With breakers that open, are tried and close, and with panic mode and its rate. */
static void dry_pick_names_what_the_next_request_gets(void)
{
    uint32_t refused = 0;
    uint32_t panicked = 0;
    const char *const *policy = gv_policy_names();
    for (uint64_t seed = 0; seed < 60; seed++) {
        policy = policy[1] != NULL ? policy + 1 : gv_policy_names();
        struct node node;
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        open_node(&node, *policy, 1 + (uint32_t)(gv_prng_next(&prng) % WORKERS_MAX), "m");
        for (int i = 0; i < 100; i++) {
            struct gv_reservation dry;
            struct gv_reservation real;
            node.now_ms += gv_prng_next(&prng) % 200;
            set_prompt(&node, gv_prng_next(&prng) % 8);
            struct gv_pick named = pick(&node, true, &dry);
            struct gv_pick got = pick(&node, false, &real);
            CU_ASSERT_EQUAL(named.result, got.result);
            CU_ASSERT_EQUAL(named.worker, got.worker);
            CU_ASSERT_EQUAL(dry.panics, real.panics);
            CU_ASSERT_FALSE(dry.has_load);
            refused += got.result != GV_PICK_PLACED;
            panicked += real.panics;
            if (got.result == GV_PICK_PLACED) {
                gv_placement_record(&node.placement, &node.plan, got.worker, gv_slice_text(""),
                                    &real);
                finish(&node, &real, gv_prng_next(&prng) % 2 ? GV_BREAKER_GOOD : GV_BREAKER_FAILED);
            }
        }
        close_node(&node);
    }
    GV_ASSERT_THAT(refused, >, 100);
    GV_ASSERT_THAT(panicked, >, 100);
}

/* Send three prompts when they are new, cached, and lost but for `lost_tokens`. Returns what the
 * last answer has shown. */
static uint32_t lose_prompts(struct node *node, uint64_t lost_tokens, bool skips_cache)
{
    struct gv_reservation held;
    const uint64_t cached[] = {0, 4096, lost_tokens};
    uint32_t lost_count = 0;
    for (uint32_t turn = 0; turn < 3; turn++) {
        for (uint32_t i = 0; i < 3; i++) {
            CU_ASSERT_EQUAL(lost_count, 0);
            node->now_ms += 10;
            set_prompt(node, i);
            node->plan.skips_cache = skips_cache && turn == 2;
            send(node, &held);
            finish(node, &held, GV_BREAKER_GOOD);
            struct gv_placement_answer answer = {
                .prompt_tokens = 4096, .cached_tokens = cached[turn], .has_cached = true};
            CU_ASSERT_EQUAL(gv_placement_predicted(&node->placement, &node->plan, &held, 4096),
                            turn == 0 ? 0 : 4096);
            lost_count = gv_placement_learn(&node->placement, &node->plan, &held, &answer);
        }
    }
    return lost_count;
}

static void engine_that_has_none_of_its_last_prompts_has_lost_its_cache(void)
{
    static const struct {
        uint64_t cached_tokens;
        enum gv_events_state events;
        uint32_t rank_count, lost_count;
    } rows[] = {{0, GV_EVENTS_NONE, 1, 3},     {25, GV_EVENTS_NONE, 1, 3}, /* of the template */
                {2000, GV_EVENTS_NONE, 1, 0},  {0, GV_EVENTS_INCOMPLETE, 1, 3},
                {0, GV_EVENTS_DECISIVE, 1, 0}, {0, GV_EVENTS_NONE, 2, 0}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct node node;
        open_node(&node, "cache_aware", 1, "m");
        struct gv_load_belief belief = gv_load_belief(node.placement.load, 0);
        belief.events = rows[i].events;
        gv_load_believe(node.placement.load, 0, belief);
        gv_engine_cache_set_told(gv_load_cache(node.placement.load, 0),
                                 &(struct gv_cache_told){.rank_count = rows[i].rank_count});
        CU_ASSERT_EQUAL(lose_prompts(&node, rows[i].cached_tokens, false), rows[i].lost_count);
        close_node(&node);
    }
}

static void requests_that_skip_the_cache_do_not_show_it_lost(void)
{
    struct node node;
    open_node(&node, "cache_aware", 1, "m");
    CU_ASSERT_EQUAL(lose_prompts(&node, 0, true), 0);
    close_node(&node);
}

static void settle(struct node *node, struct gv_reservation *reservation, bool is_computed)
{
    gv_placement_settle(&node->placement, &node->plan, reservation, is_computed);
    finish(node, reservation, GV_BREAKER_NEUTRAL);
}

static void refused_prompt_is_taken_back_but_one_that_is_computed_stays(void)
{
    struct node node;
    struct gv_reservation first;
    struct gv_reservation second;
    open_node(&node, "cache_aware", 1, "m");
    struct gv_tries *tries = node.placement.tries;
    send(&node, &first);
    send(&node, &second); /* the same prompt, so it needs no operation */
    settle(&node, &first, false);
    settle(&node, &first, true); /* only the first call counts */
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries, "regular::m", 0), 0);
    settle(&node, &second, true);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries, "regular::m", 0), BLOCKS);
    node.now_ms += 60000;
    send(&node, &first);
    settle(&node, &first, false);
    send(&node, &second);
    CU_ASSERT_EQUAL(second.recall.upto, BLOCKS);
    CU_ASSERT_EQUAL(second.recall.stamp, gv_stamp_from_wall_ms(WALL_MS));
    settle(&node, &second, true);
    close_node(&node);
}

/* ---- the context ---- */

static void set_contexts(struct node *node, const uint32_t tokens[WORKERS_MAX])
{
    struct gv_registry *registry = node->placement.registry;
    for (uint32_t i = 0; i < WORKERS_MAX; i++) {
        CU_ASSERT_EQUAL(
            gv_registry_set_context(registry, gv_slice_text(node->view->workers[i].url), tokens[i]),
            GV_OK);
    }
    gv_registry_release(registry, node->view);
    node->view = gv_registry_acquire(registry);
}

/* The rule, said simply: those that fit or may; without any, the longest. */
static bool is_long_enough(const uint32_t tokens[WORKERS_MAX], uint32_t own, uint64_t needed)
{
    bool has_better = false;
    for (uint32_t i = 0; i < WORKERS_MAX; i++) {
        has_better = has_better || tokens[i] == 0 || tokens[i] > own;
    }
    return own == 0 || own >= needed || !has_better;
}

static void every_prompt_is_placed_and_only_where_no_longer_context_is_needed(void)
{
    static const uint32_t usual[] = {0, 2048, 4096, 4096, 32768, 131072};
    struct node node;
    struct gv_prng prng;
    gv_prng_init(&prng, 11);
    open_node(&node, "random", WORKERS_MAX, "m");
    for (int round = 0; round < 500; round++) {
        uint32_t tokens[WORKERS_MAX];
        struct gv_reservation none;
        for (uint32_t i = 0; i < WORKERS_MAX; i++) {
            tokens[i] = usual[gv_prng_next(&prng) % 6];
        }
        set_contexts(&node, tokens);
        /* 32 bytes count as 9 tokens; the answer makes it one below, at or one above a context. */
        uint64_t needed = usual[1 + gv_prng_next(&prng) % 5] - 1 + gv_prng_next(&prng) % 3;
        uint64_t pieces = gv_prng_next(&prng) % (needed / 9);
        node.plan.text_bytes = pieces * 32;
        node.plan.max_tokens = (uint32_t)(needed - pieces * 9);
        node.now_ms += 1;
        uint32_t count = 0;
        for (uint32_t i = 0; i < WORKERS_MAX; i++) {
            count += is_long_enough(tokens, tokens[i], needed);
        }
        struct gv_pick picked = pick(&node, true, &none);
        CU_ASSERT_EQUAL_FATAL(picked.result, GV_PICK_PLACED);
        CU_ASSERT_TRUE(is_long_enough(tokens, picked.worker->context_tokens, needed));
        CU_ASSERT_EQUAL(none.decision.eligible_count, count);
    }
    close_node(&node);
}

static void after_a_refusal_only_a_context_that_is_known_to_be_longer_is_eligible(void)
{
    static const uint32_t tokens[WORKERS_MAX] = {0, 0, 65536, 65536, 65537, 65537};
    struct node node;
    struct gv_reservation none;
    open_node(&node, "random", WORKERS_MAX, "m");
    set_contexts(&node, tokens);
    for (uint32_t refuses = 0; refuses < WORKERS_MAX; refuses += 2) {
        struct gv_placement_query query = {.plan = &node.plan};
        gv_plan_need_longer_context(&node.plan, &node.view->workers[refuses]);
        (void)pick(&node, true, &none);
        CU_ASSERT_EQUAL(none.decision.eligible_count, 4 - refuses);
        CU_ASSERT_EQUAL(gv_placement_has_another(&node.placement, node.view, &query), refuses < 4);
    }
    close_node(&node);
}

GV_SUITE("routing/placement", GV_CASE(a_prefix_that_running_requests_share_holds_memory_once),
         GV_CASE(a_stream_without_its_prefill_leg_is_watched_until_its_first_event),
         GV_CASE(prompt_is_load_until_first_output_and_request_until_finish),
         GV_CASE(unlisted_model_is_recorded_only_when_the_worker_accepts_it),
         GV_CASE(worker_on_trial_has_one_reservation_whose_release_wakes),
         GV_CASE(reservation_that_fails_leads_to_another_worker),
         GV_CASE(every_prompt_is_placed_and_only_where_no_longer_context_is_needed),
         GV_CASE(after_a_refusal_only_a_context_that_is_known_to_be_longer_is_eligible),
         GV_CASE(dry_pick_names_what_the_next_request_gets),
         GV_CASE(engine_that_has_none_of_its_last_prompts_has_lost_its_cache),
         GV_CASE(requests_that_skip_the_cache_do_not_show_it_lost),
         GV_CASE(refused_prompt_is_taken_back_but_one_that_is_computed_stays))
