/* test_ranks.c - the data-parallel ranks of a worker, in the registry, placement and estimates. */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/routing/estimation/estimator.h"
#include "grapevine/routing/health/outlier.h"
#include "unit/routing/placement_fixture.h"

#define API 1u

static struct node node;

static void renew_view(void)
{
    gv_registry_release(node.placement.registry, node.view);
    node.view = gv_registry_acquire(node.placement.registry);
}

static enum gv_err set_ranks(const char *url, uint32_t count)
{
    return gv_registry_set_ranks(node.placement.registry, gv_slice_text(url),
                                 count > 0 ? GV_RANK_ROUTING_ON : GV_RANK_ROUTING_NONE,
                                 (struct gv_rank_numbers){.count = count}, API);
}

/* Worker i has counts[i] ranks. */
static void open_with_ranks(const char *policy, const uint32_t *counts, uint32_t count)
{
    open_node(&node, policy, count, "m");
    for (uint32_t i = 0; i < count; i++) {
        CU_ASSERT_EQUAL_FATAL(set_ranks(node.view->workers[i].url, counts[i]), GV_OK);
    }
    renew_view();
}

static struct gv_placement_query query_now(void)
{
    return (struct gv_placement_query){
        .plan = &node.plan, .now_ms = node.now_ms, .wall_ms = WALL_MS, .ranks = {.api = API}};
}

static const struct gv_worker *send(struct gv_placement_query query, struct gv_reservation *held)
{
    *held = (struct gv_reservation){.has_load = false};
    struct gv_pick pick = gv_placement_pick(&node.placement, node.view, &query, held);
    CU_ASSERT_EQUAL_FATAL(pick.result, GV_PICK_PLACED);
    gv_placement_record(&node.placement, &node.plan, pick.worker, query.routing_key, held);
    return pick.worker;
}

static void finish(struct gv_reservation *held, enum gv_breaker_outcome outcome)
{
    (void)gv_placement_finish(&node.placement, held, outcome, node.now_ms);
}

/* The rank that a request would get; -1: the engine would choose. */
static int rank_for(struct gv_placement_query query)
{
    struct gv_reservation held;
    (void)send(query, &held);
    finish(&held, GV_BREAKER_GOOD);
    return held.has_rank ? (int)held.rank : -1;
}

/* ---- the registry ---- */

static void expect_copies(const struct gv_registry_view *view)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        for (uint32_t k = 0; k < worker->rank_count; k++) {
            const struct gv_worker *rank = &worker->ranks[k];
            CU_ASSERT(rank->is_rank);
            CU_ASSERT_EQUAL(rank->rank, k);
            CU_ASSERT_EQUAL(rank->engine, worker->index);
            CU_ASSERT(gv_slice_is(gv_worker_engine_url(rank->url), worker->url));
            CU_ASSERT_EQUAL(rank->state, worker->state);
            CU_ASSERT_PTR_EQUAL(rank->models, worker->models);
            CU_ASSERT_EQUAL(rank->capacity_tokens, worker->capacity_tokens / worker->rank_count);
            CU_ASSERT_EQUAL(rank->context_tokens, worker->context_tokens);
            CU_ASSERT_PTR_EQUAL(gv_registry_find_index(view, rank->index), worker);
        }
    }
}

static void change_a_worker(uint64_t random)
{
    static const char *const models[] = {"m", "a", "b"};
    struct gv_registry *registry = node.placement.registry;
    struct gv_worker worker = {.state = GV_WORKER_READY};
    uint32_t value = (uint32_t)(random >> 16) % 9;
    (void)snprintf(worker.url, sizeof worker.url, "http://10.0.0.%u:8000", (unsigned)(random % 3));
    struct gv_slice url = gv_slice_text(worker.url);
    uint64_t kind = (random >> 8) % 8;
    enum gv_err err =
        kind == 0   ? gv_registry_put(registry, &worker)
        : kind == 1 ? gv_registry_remove(registry, url)
        : kind == 2 ? gv_registry_set_state(registry, url, value % 3, "", WALL_MS)
        : kind == 3 ? gv_registry_set_models(registry, url, models, value % 4)
        : kind == 4 ? gv_registry_set_metadata(registry, url, NULL, "vllm", 1000 * (uint64_t)value)
        : kind == 5 ? gv_registry_set_context(registry, url, value)
                    : set_ranks(worker.url, value);
    CU_ASSERT_EQUAL(err == GV_ENOTFOUND || err == GV_ENOMEM ? GV_OK : err, GV_OK);
}

static void ranks_follow_every_change_of_their_worker_in_every_view(void)
{
    size_t before = gv_mem_used(GV_MEM_REGISTRY);
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    open_node(&node, "prefix_cost", 0, "m");
    for (int i = 0; i < 5000; i++) {
        gv_mem_fail_nth(i % 7 == 0 ? 1 + (uint32_t)i % 3 : 0);
        change_a_worker(gv_prng_next(&prng));
        gv_mem_fail_nth(0);
        expect_copies(node.view);
        if (gv_prng_next(&prng) % 3 == 0) {
            renew_view();
        }
    }
    close_node(&node);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REGISTRY), before);
}

static void the_index_of_a_rank_is_in_use_while_its_worker_has_it(void)
{
    open_with_ranks("prefix_cost", (uint32_t[]){3}, 1);
    const struct gv_worker *worker = &node.view->workers[0];
    CU_ASSERT_EQUAL_FATAL(set_ranks(worker->url, 2), GV_OK);
    CU_ASSERT_FALSE(gv_registry_free_index(node.placement.registry, worker->ranks[1].index));
    CU_ASSERT(gv_registry_free_index(node.placement.registry, worker->ranks[2].index));
    close_node(&node);
}

static void a_worker_has_no_ranks_beyond_the_limits_of_indexes_and_urls(void)
{
    open_node(&node, "prefix_cost", 1, "m");
    struct gv_registry *registry = node.placement.registry;
    struct gv_worker worker = {.state = GV_WORKER_READY};
    memset(worker.url, 'h', sizeof worker.url - 3);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(registry, &worker), GV_OK);
    CU_ASSERT_EQUAL(set_ranks(worker.url, 11), GV_ETOOBIG);
    CU_ASSERT_EQUAL(set_ranks(worker.url, 10), GV_OK);
    const char *url = node.view->workers[0].url;
    uint32_t left = GV_WORKERS_MAX - GV_RANK_RESERVE - gv_registry_index_end(registry);
    CU_ASSERT_EQUAL(set_ranks(url, left), GV_OK);
    CU_ASSERT_EQUAL(set_ranks(url, left + 1), GV_EFULL);
    renew_view();
    CU_ASSERT_EQUAL(node.view->workers[1].rank_count, 0);
    CU_ASSERT_EQUAL(node.view->workers[1].rank_routing, GV_RANK_ROUTING_NONE);
    close_node(&node);
}

/* ---- placement ---- */

static void expect_sum_of_ranks(const struct gv_worker *worker)
{
    struct gv_load all = gv_load_get(node.placement.load, worker->index);
    GV_EACH_TARGET(worker, target)
    {
        struct gv_load its = gv_load_get(node.placement.load, target->index);
        all.own_count -= its.own_count;
        all.own_bytes -= its.own_bytes;
        all.own_watched_bytes -= its.own_watched_bytes;
        all.own_kv_bytes -= its.own_kv_bytes;
        all.extra_sequences -= its.extra_sequences;
    }
    CU_ASSERT_EQUAL(all.own_count | all.own_bytes | all.own_watched_bytes | all.own_kv_bytes, 0);
    CU_ASSERT_EQUAL(all.extra_sequences, 0);
}

static void prompts_spread_over_all_targets_and_return_to_their_own(void)
{
    static const uint32_t counts[] = {4, 0, 2, 8};
    enum {
        TARGETS = 15
    };
    for (int policy = 0; policy < 2; policy++) {
        open_with_ranks(policy == 0 ? "prefix_cost" : "cache_aware", counts, 4);
        struct gv_reservation held[TARGETS], again;
        for (uint32_t i = 0; i < TARGETS; i++) {
            set_prompt(&node, i);
            node.plan.stream = i % 2 == 0;
            node.plan.extra_sequences = policy == 0 ? 0 : i % 3;
            const struct gv_worker *worker = send(query_now(), &held[i]);
            CU_ASSERT_FALSE(worker->is_rank);
            CU_ASSERT_EQUAL(held[i].has_rank, worker->rank_count > 0);
            if (policy == 0) {
                CU_ASSERT_EQUAL(held[i].decision.load, 0);
            }
            CU_ASSERT_EQUAL(gv_decision_worker_load(&held[i].decision) + 1,
                            gv_load_get(node.placement.load, worker->index).own_count);
            expect_sum_of_ranks(worker);
        }
        CU_ASSERT_EQUAL(gv_load_own_total(node.placement.load), TARGETS);
        for (uint32_t i = 0; i < TARGETS; i++) {
            if (i % 3 == 0) {
                gv_placement_first_output(&node.placement, &held[i]);
            }
            finish(&held[i], GV_BREAKER_GOOD);
            expect_sum_of_ranks(gv_registry_find_index(node.view, held[i].decision.worker));
        }
        for (uint32_t i = 0; i < TARGETS; i++) {
            set_prompt(&node, i);
            (void)send(query_now(), &again);
            CU_ASSERT_EQUAL(again.decision.worker, held[i].decision.worker);
            CU_ASSERT_EQUAL(again.decision.depth, BLOCKS);
            finish(&again, GV_BREAKER_GOOD);
        }
        close_node(&node);
    }
}

static void the_engine_chooses_for_other_apis_and_for_policies_without_prompts(void)
{
    for (const char *const *name = gv_policy_names(); *name != NULL; name++) {
        open_with_ranks(*name, (uint32_t[]){4}, 1);
        struct gv_placement_query query = query_now();
        CU_ASSERT_EQUAL(rank_for(query) >= 0, gv_policy_uses_prefix(node.policies[0]));
        query.ranks.api = API << 1;
        CU_ASSERT_EQUAL(rank_for(query), -1);
        close_node(&node);
    }
}

static void a_named_rank_is_taken_even_if_frozen_and_left_to_the_engine_if_unknown(void)
{
    open_with_ranks("prefix_cost", (uint32_t[]){4}, 1);
    gv_outlier_set(node.placement.load, node.view->workers[0].ranks[2].index,
                   (struct gv_outlier){.is_ejected = true});
    struct gv_placement_query query = query_now();
    query.ranks.is_named = true;
    for (query.ranks.named = 0; query.ranks.named <= 4; query.ranks.named++) {
        CU_ASSERT_EQUAL(rank_for(query), query.ranks.named < 4 ? (int)query.ranks.named : -1);
    }
    close_node(&node);
}

static void ejected_and_excluded_ranks_are_left_out_until_none_remains(void)
{
    open_with_ranks("prefix_cost", (uint32_t[]){4}, 1);
    const struct gv_worker *ranks = node.view->workers[0].ranks;
    uint32_t excluded[2];
    struct gv_placement_query query = query_now();
    query.excluded = excluded;
    for (int i = 0; i < 4; i++) {
        int rank = rank_for(query);
        GV_ASSERT_THAT_FATAL(rank, >=, 0);
        if (i % 2 == 0) {
            excluded[query.excluded_count++] = ranks[rank].index;
        } else {
            gv_outlier_set(node.placement.load, ranks[rank].index,
                           (struct gv_outlier){.is_ejected = true});
        }
    }
    CU_ASSERT_EQUAL(rank_for(query), -1);
    close_node(&node);
}

static void a_failure_at_a_rank_opens_the_breaker_of_its_worker(void)
{
    open_with_ranks("prefix_cost", (uint32_t[]){4, 4}, 2);
    struct gv_reservation held;
    const struct gv_worker *failed = send(query_now(), &held);
    finish(&held, GV_BREAKER_FAILED);
    CU_ASSERT_EQUAL(gv_breakers_state(node.placement.breakers, failed->index), GV_BREAKER_OPEN);
    CU_ASSERT_PTR_NOT_EQUAL(send(query_now(), &held), failed);
    finish(&held, GV_BREAKER_GOOD);
    close_node(&node);
}

static void a_request_that_names_a_worker_gets_the_rank_of_its_key_there(void)
{
    open_with_ranks("consistent_hashing", (uint32_t[]){4, 8}, 2);
    struct gv_placement_query query = query_now();
    query.target = gv_slice_text("1");
    unsigned seen = 0;
    for (uint32_t key = 0; key < 26; key++) {
        struct gv_reservation held;
        query.routing_key = gv_slice_of(&key, sizeof key);
        CU_ASSERT_PTR_EQUAL(send(query, &held), &node.view->workers[1]);
        finish(&held, GV_BREAKER_GOOD);
        CU_ASSERT_EQUAL(held.decision.rule, GV_RULE_TARGET);
        CU_ASSERT_EQUAL(rank_for(query), held.rank);
        seen |= 1U << held.rank % 8;
    }
    GV_ASSERT_THAT(__builtin_popcount(seen), >, 4);
    close_node(&node);
}

/* ---- estimates ---- */

static void a_worker_has_the_cache_of_all_its_ranks_and_passes_its_slowness_on(void)
{
    static struct gv_load_prompts remote[16];
    open_with_ranks("prefix_cost", (uint32_t[]){4, 0}, 2);
    struct gv_placement *placement = &node.placement;
    for (uint32_t i = 0; i < 2; i++) {
        struct gv_slice url = gv_slice_text(node.view->workers[i].url);
        CU_ASSERT_EQUAL(gv_registry_set_metadata(placement->registry, url, NULL, NULL, 102400),
                        GV_OK);
    }
    renew_view();
    const struct gv_worker *ranked = &node.view->workers[0], *plain = ranked + 1;
    gv_outlier_set(placement->load, ranked->index, (struct gv_outlier){.slow_ratio = 4});
    struct gv_estimator estimator = {.options = {placement->registry, placement->tries,
                                                 placement->load, remote, 1U << 30, BLOCK_BYTES}};
    gv_estimator_update(&estimator, 1000);
    uint64_t blocks = gv_tries_worker_capacity(placement->tries, plain->index);
    CU_ASSERT_EQUAL(gv_tries_worker_capacity(placement->tries, ranked->index), blocks);
    CU_ASSERT_EQUAL(gv_tries_worker_capacity(placement->tries, ranked->ranks[3].index), blocks / 4);
    struct gv_load_belief whole = gv_load_belief(placement->load, ranked->index);
    CU_ASSERT(whole.is_sized && !whole.is_uncached);
    CU_ASSERT_EQUAL(whole.trust_permille, GV_TRUST_FULL);
    CU_ASSERT_EQUAL(whole.memory_bytes, gv_load_belief(placement->load, plain->index).memory_bytes);
    GV_ASSERT_THAT(gv_load_belief(placement->load, ranked->ranks[0].index).slowness, >, 2);
    close_node(&node);
}

GV_SUITE("routing/ranks", GV_CASE(ranks_follow_every_change_of_their_worker_in_every_view),
         GV_CASE(the_index_of_a_rank_is_in_use_while_its_worker_has_it),
         GV_CASE(a_worker_has_no_ranks_beyond_the_limits_of_indexes_and_urls),
         GV_CASE(prompts_spread_over_all_targets_and_return_to_their_own),
         GV_CASE(the_engine_chooses_for_other_apis_and_for_policies_without_prompts),
         GV_CASE(a_named_rank_is_taken_even_if_frozen_and_left_to_the_engine_if_unknown),
         GV_CASE(ejected_and_excluded_ranks_are_left_out_until_none_remains),
         GV_CASE(a_failure_at_a_rank_opens_the_breaker_of_its_worker),
         GV_CASE(a_request_that_names_a_worker_gets_the_rank_of_its_key_there),
         GV_CASE(a_worker_has_the_cache_of_all_its_ranks_and_passes_its_slowness_on))
