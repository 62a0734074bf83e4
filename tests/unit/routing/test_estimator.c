/*
 * test_estimator.c - the size, the trust and the tiers of a cache, by what this node and others
 * know. tests/unit/mesh/test_capacity.c has bytes per token and speeds, with records of the mesh.
 */
#include "grapevine/routing/estimation/estimator.h"
#include "support/suite.h"

#include <stdio.h>

#define TOLD         UINT64_C(1024) /* blocks */
#define BLOCK_TOKENS 64

static struct gv_estimator estimator;
static struct gv_load_prompts remote[GV_ESTIMATOR_PAUSE_TARGETS]; /* by worker index */
static struct gv_estimate last;
static uint64_t now_ms;

static void on_estimate(void *owner, const struct gv_estimate *estimate)
{
    *(struct gv_estimate *)owner = *estimate;
}

static void begin(void)
{
    struct gv_tries_limits limits = {.max_bytes = 1 << 20, .max_keys = 8, .worker_blocks = 1};
    struct gv_worker worker = {.url = "http://10.1.1.1", .capacity_tokens = TOLD * BLOCK_TOKENS};
    struct gv_estimator_options options = {.remote = remote,
                                           .max_tree_bytes = UINT32_MAX,
                                           .block_bytes = 4 * BLOCK_TOKENS,
                                           .on_estimate = on_estimate,
                                           .owner = &last};
    remote[0] = (struct gv_load_prompts){.bytes = 0};
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&options.registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(options.registry, &worker), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&options.load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &options.tries), GV_OK);
    estimator = (struct gv_estimator){.options = options};
}

static void end(void)
{
    gv_tries_free(estimator.options.tries);
    gv_load_free(estimator.options.load);
    gv_registry_free(estimator.options.registry);
}

static uint64_t capacity_after(uint64_t wait_ms)
{
    now_ms += wait_ms;
    gv_estimator_update(&estimator, now_ms);
    return gv_tries_worker_capacity(estimator.options.tries, 0);
}

static void the_estimate_of_other_nodes_counts_within_bounds(void)
{
    static const struct {
        uint64_t estimate, capacity, trust_permille, device_end;
    } rows[] = {{TOLD, TOLD, 1000, 0},
                {TOLD * 6 / 5, TOLD, 1000, 0},
                {TOLD * 5 / 6, TOLD, 1000, 0},
                {TOLD * 13 / 10, 1328, 1297, 0},
                {TOLD / 32, TOLD / 32, 31, 0},
                {TOLD / 128, TOLD / 64 + 1, 17, 0},
                {TOLD * 64, TOLD * 64, 64000, TOLD},
                {TOLD * 128, TOLD * 64, 64000, TOLD}};
    begin();
    gv_engine_cache_set_told(gv_load_cache(estimator.options.load, 0),
                             &(struct gv_cache_told){.farthest = GV_TIER_HOST});
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        remote[0].cache_size = gv_cache_size_of(rows[i].estimate, 10);
        CU_ASSERT_EQUAL(capacity_after(GV_ESTIMATOR_INTERVAL_MS), rows[i].capacity);
        CU_ASSERT_EQUAL(gv_tries_tiers(estimator.options.tries, 0).blocks[0], rows[i].device_end);
        CU_ASSERT_EQUAL(last.after.trust_permille, rows[i].trust_permille);
        CU_ASSERT_EQUAL(last.before.trust_permille, rows[i > 0 ? i - 1 : 0].trust_permille);
        CU_ASSERT_EQUAL(last.reported_blocks, TOLD);
    }
    remote[0].cache_size = (struct gv_cache_size){.off_weight = 40};
    CU_ASSERT_EQUAL(capacity_after(GV_ESTIMATOR_INTERVAL_MS), TOLD);
    CU_ASSERT(!last.before.is_uncached && gv_load_belief(estimator.options.load, 0).is_uncached);
    end();
}

static void events_outweigh_answers_from_the_next_interval_on(void)
{
    struct gv_cache_events events = {
        .state = GV_EVENTS_DECISIVE, .watermark = 1, .tokens = {TOLD / 4 * BLOCK_TOKENS}};
    begin();
    remote[0].cache_size = gv_cache_size_of(2 * TOLD, 200);
    CU_ASSERT_EQUAL(capacity_after(0), 2 * TOLD);
    uint32_t digest = gv_load_cache(estimator.options.load, 0)->digest;
    gv_engine_cache_set_events(gv_load_cache(estimator.options.load, 0), &events);
    CU_ASSERT_EQUAL(capacity_after(GV_ESTIMATOR_INTERVAL_MS - 1), 2 * TOLD);
    CU_ASSERT_EQUAL(capacity_after(1), TOLD / 4);
    CU_ASSERT_EQUAL(last.after.events, GV_EVENTS_DECISIVE);
    CU_ASSERT_EQUAL(gv_load_own_prompts(estimator.options.load, 0).cache_size.weight,
                    GV_CACHE_SURE);
    CU_ASSERT_NOT_EQUAL(gv_load_cache(estimator.options.load, 0)->digest, digest);
    end();
}

/* Half of what the engine stores are answers that no prompt brings back. */
static void tokens_that_are_no_prompt_lower_the_capacity_but_not_the_trust(void)
{
    begin();
    remote[0].cache_fill = (struct gv_cache_fill){.bytes = 2000000, .tokens = 1000000};
    CU_ASSERT_EQUAL(capacity_after(0), TOLD / 2);
    CU_ASSERT_EQUAL(last.after.trust_permille, GV_TRUST_FULL);
    end();
}

static void answers_say_nothing_while_another_node_hears_decisive_events(void)
{
    begin();
    for (uint32_t i = 0; i < GV_ENOUGH_ANSWERS; i++) {
        (void)gv_engine_cache_note_miss(gv_load_cache(estimator.options.load, 0),
                                        &(struct gv_cache_sample){.is_uncached = true});
    }
    remote[0].listeners[GV_EVENTS_DECISIVE] = 1;
    (void)capacity_after(0);
    CU_ASSERT_FALSE(last.after.is_uncached);
    remote[0].listeners[GV_EVENTS_DECISIVE] = 0;
    (void)capacity_after(GV_ESTIMATOR_INTERVAL_MS);
    CU_ASSERT_TRUE(last.after.is_uncached);
    end();
}

static void an_engine_that_states_no_size_has_that_of_its_peers_until_it_is_measured(void)
{
    begin();
    (void)capacity_after(0);
    CU_ASSERT_EQUAL(last.after.cache_source, GV_SOURCE_ENGINE);
    CU_ASSERT_EQUAL(
        gv_registry_put(estimator.options.registry, &(struct gv_worker){.url = "http://10.1.1.2"}),
        GV_OK);
    (void)capacity_after(0);
    CU_ASSERT_EQUAL(last.after.cache_source, GV_SOURCE_PEERS);
    CU_ASSERT_EQUAL(gv_tries_worker_capacity(estimator.options.tries, 1), TOLD);
    remote[1].cache_size = gv_cache_size_of(TOLD / 4, 100);
    CU_ASSERT_EQUAL(capacity_after(GV_ESTIMATOR_INTERVAL_MS), TOLD);
    CU_ASSERT_EQUAL(last.after.cache_source, GV_SOURCE_MEASURED);
    CU_ASSERT_EQUAL(gv_tries_worker_capacity(estimator.options.tries, 1), TOLD / 4);
    end();
}

/* Returns whether a change of the first worker's capacity shows after `wait_ms`. */
static bool is_change_seen(uint64_t blocks, uint64_t wait_ms)
{
    CU_ASSERT_EQUAL(gv_registry_set_metadata(estimator.options.registry,
                                             gv_slice_text("http://10.1.1.1"), NULL, NULL,
                                             blocks * BLOCK_TOKENS),
                    GV_OK);
    return capacity_after(wait_ms) == blocks;
}

static void changes_in_a_large_fleet_share_one_update(void)
{
    begin();
    for (uint32_t count = 2; count <= GV_ESTIMATOR_PAUSE_TARGETS; count++) {
        CU_ASSERT(is_change_seen(TOLD + count, 0));
        struct gv_worker worker = {.capacity_tokens = 0};
        (void)snprintf(worker.url, sizeof worker.url, "http://w%u", count);
        CU_ASSERT_EQUAL_FATAL(gv_registry_put(estimator.options.registry, &worker), GV_OK);
    }
    CU_ASSERT(is_change_seen(2 * TOLD, 0));
    CU_ASSERT_FALSE(is_change_seen(3 * TOLD, GV_ESTIMATOR_PAUSE_MS - 1));
    CU_ASSERT_EQUAL(capacity_after(1), 3 * TOLD);
    end();
}

GV_SUITE("routing/estimator", GV_CASE(changes_in_a_large_fleet_share_one_update),
         GV_CASE(an_engine_that_states_no_size_has_that_of_its_peers_until_it_is_measured),
         GV_CASE(the_estimate_of_other_nodes_counts_within_bounds),
         GV_CASE(events_outweigh_answers_from_the_next_interval_on),
         GV_CASE(tokens_that_are_no_prompt_lower_the_capacity_but_not_the_trust),
         GV_CASE(answers_say_nothing_while_another_node_hears_decisive_events))
