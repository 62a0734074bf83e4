/*
 * test_capacity.c - a worker's share of a trie: the reported capacity in tokens, times the bytes
 * per token that all nodes have seen. All nodes must compute the same number.
 */
#include "grapevine/routing/estimation/measurements.h"
#include "parts.h"

#include <stdio.h>
#include <string.h>

#define WORKER      "http://10.1.1.1:8000"
#define OTHER       "http://10.1.1.2:8000"
#define BLOCK_BYTES 64
#define MOST        100000 /* blocks that --max-tree-size allows */
#define DEFAULT     777    /* of the tries, for a worker without a reported capacity */

static struct gv_config config;

static void begin(void)
{
    struct gv_tries_limits limits = {
        .max_bytes = 1 << 20, .max_keys = 8, .worker_blocks = DEFAULT, .max_ahead_s = 60};
    memset(&config, 0, sizeof config);
    config.block_bytes = BLOCK_BYTES;
    config.max_tree_bytes = (uint64_t)MOST * BLOCK_BYTES;
    open_parts(&config, limits);
}

static uint32_t put(const char *url, const char *model, uint64_t tokens)
{
    struct gv_worker worker = {
        .bootstrap_port = -1, .capacity_tokens = tokens, .model_count = 1, .models = &model};
    (void)snprintf(worker.url, sizeof worker.url, "%s", url);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(mesh.options.registry, &worker), GV_OK);
    return index_of(url);
}

static uint64_t share(uint32_t index)
{
    mesh.estimator.registry_version = 0; /* compute now, not in a second */
    gv_estimator_update(&mesh.estimator, gv_mesh_now().now_ms);
    return gv_tries_worker_capacity(mesh.options.tries, index);
}

/* Without counted prompts a token is four bytes, and --max-tree-size is the limit. */
static void a_share_is_the_reported_capacity_up_to_max_tree_size(void)
{
    begin();
    CU_ASSERT_EQUAL(share(put(WORKER, "m", 0)), DEFAULT);
    CU_ASSERT_EQUAL(share(put(WORKER, "m", 16000)), 1000);
    CU_ASSERT_EQUAL(share(put(WORKER, "m", 1)), 1); /* 0 means the default */
    CU_ASSERT_EQUAL(share(put(WORKER, "m", (uint64_t)MOST * 16 - 16)), MOST - 1);
    CU_ASSERT_EQUAL(share(put(WORKER, "m", (uint64_t)MOST * 16 + 16)), MOST);
    CU_ASSERT_EQUAL(share(put(WORKER, "m", UINT64_MAX)), MOST);
    close_parts();
}

/* Both sides of the least number of tokens, and of the limits of the ratio. */
static void bytes_per_token_follow_from_counted_prompts(void)
{
    static const struct {
        uint64_t bytes, tokens, blocks;
    } rows[] = {{3998, 1999, 1000}, {4000, 2000, 500},   {16000, 2000, 2000}, {8249, 2000, 1000},
                {8251, 2000, 1062}, {8400, 2000, 1062},  {900, 2000, 125},    {2000, 4000, 125},
                {2400, 4000, 148},  {64000, 4000, 4000}, {62900, 4000, 3875}, {640000, 4000, 4000}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin();
        uint32_t index = put(WORKER, "m", 16000);
        gv_load_note_prompt(mesh.options.load, index, rows[i].bytes, rows[i].tokens);
        CU_ASSERT_EQUAL(share(index), rows[i].blocks);
        close_parts();
    }
}

/* Prompts count wherever they were seen: at another node, or at another worker of the model. */
static void bytes_per_token_are_learned_from_all_nodes_and_workers_of_a_model(void)
{
    Mesh__Load said = MESH__LOAD__INIT;
    said.requests = 1;
    said.prompt_bytes = 2000;
    said.prompt_tokens = 1000;
    begin();
    uint32_t index = put(WORKER, "m", 16000);
    uint32_t of_another = put("http://10.1.1.3:8000", "n", 16000);
    (void)put(OTHER, "m", 0);
    gv_load_note_prompt(mesh.options.load, index, 2000, 1000);
    CU_ASSERT_EQUAL(share(index), 1000); /* too few tokens alone */
    hear("x", GV_KIND_LOAD, OTHER, &said);
    CU_ASSERT_EQUAL(share(index), 500);
    CU_ASSERT_EQUAL(share(of_another), 1000);
    hear("x", GV_KIND_LOAD, OTHER, NULL);
    CU_ASSERT_EQUAL(share(index), 1000);
    close_parts();
}

static void answer(uint32_t index, uint32_t count, uint64_t token_us)
{
    struct gv_load_served served = {
        .is_stream = true, .tokens = 101, .first_us = 1000, .total_us = 1000 + 100 * token_us};
    for (uint32_t i = 0; i < count; i++) {
        gv_load_note_served(mesh.options.load, index, &served);
    }
}

static double token_ms(uint32_t index)
{
    (void)share(index);
    return gv_load_belief(mesh.options.load, index).service.token_ms;
}

static void let_samples_fade(void)
{
    mesh.estimator.expire_at_ms = 0;
    (void)share(0);
}

static void restart(void)
{
    gv_measurements_reset(mesh.options.load, index_of(WORKER));
    (void)share(0);
}

static void check_second_chance(void (*chance)(void), uint32_t slow_count)
{
    begin();
    uint32_t slow = put(WORKER, "m", 0);
    uint32_t usual = put(OTHER, "m", 0);
    (void)share(slow);
    answer(slow, slow_count, 50000);
    answer(usual, 4000, 10000);
    GV_ASSERT_THAT(token_ms(slow), >, 2 * token_ms(usual));
    GV_ASSERT_THAT(gv_load_belief(mesh.options.load, slow).slowness, >, 2);
    GV_ASSERT_THAT(gv_load_own_prompts(mesh.options.load, slow).service.of[GV_SERVICE_US], >, 0);
    chance();
    CU_ASSERT_EQUAL(gv_load_own_prompts(mesh.options.load, slow).service.of[GV_SERVICE_US], 0);
    CU_ASSERT_EQUAL(token_ms(slow), token_ms(usual));
    CU_ASSERT_EQUAL(gv_load_belief(mesh.options.load, slow).slowness, 1);
    CU_ASSERT_EQUAL(gv_load_own_prompts(mesh.options.load, usual).service.of[GV_SERVICE_ANSWERS],
                    4000 / 2);                  /* they have faded once, and were not dropped */
    answer(slow, GV_ENOUGH_ANSWERS - 1, 50000); /* it is still slow */
    CU_ASSERT_EQUAL(token_ms(slow), token_ms(usual));
    answer(slow, 1, 50000);
    GV_ASSERT_THAT(token_ms(slow), >, 3 * token_ms(usual));
    close_parts();
}

/* With little load it gets no request, so nothing else would show that it was repaired. */
static void a_worker_that_was_slow_is_tried_again(void)
{
    for (uint32_t count = GV_ENOUGH_ANSWERS; count <= 512; count *= 4) {
        check_second_chance(let_samples_fade, count);
        check_second_chance(restart, count);
    }
}

/* Another node has dropped its samples first, so that too few are left for a verdict. They would
 * spoil the next one. */
static void a_few_slow_answers_are_dropped_and_usual_ones_are_kept(void)
{
    for (uint64_t token_us = 10000; token_us <= 50000; token_us += 40000) {
        begin();
        uint32_t index = put(WORKER, "m", 0);
        answer(put(OTHER, "m", 0), 1000, 10000);
        (void)share(index);
        answer(index, 5, token_us);
        let_samples_fade();
        CU_ASSERT_EQUAL(
            gv_load_own_prompts(mesh.options.load, index).service.of[GV_SERVICE_ANSWERS],
            token_us == 10000 ? 5 : 0);
        close_parts();
    }
}

/* A node that has measured no fill may believe that an engine holds 2 % of its size. */
static void estimates_without_a_fill_count_only_with_decisive_events(void)
{
    static const struct {
        uint64_t fill_tokens;
        uint32_t events, level;
        uint64_t blocks;
    } rows[] = {{0, GV_EVENTS_NONE, 80, 1000},
                {0, GV_EVENTS_NONE, 0, 1000},
                {0, GV_EVENTS_DECISIVE, 80, 32},
                {1, GV_EVENTS_NONE, 80, 32}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin();
        uint32_t index = put(WORKER, "m", 16000);
        Mesh__CacheEstimate cache = MESH__CACHE_ESTIMATE__INIT;
        Mesh__Load load = MESH__LOAD__INIT;
        cache.weight = 200;
        cache.level = rows[i].level;
        cache.events = (Mesh__CacheEvents)rows[i].events;
        cache.fill_tokens = rows[i].fill_tokens;
        load.cache = &cache;
        hear("other", GV_KIND_LOAD, WORKER, &load);
        CU_ASSERT_EQUAL(share(index), rows[i].blocks);
        CU_ASSERT_FALSE(gv_load_belief(mesh.options.load, index).is_uncached);
        close_parts();
    }
}

GV_SUITE("mesh/capacity", GV_CASE(a_share_is_the_reported_capacity_up_to_max_tree_size),
         GV_CASE(bytes_per_token_follow_from_counted_prompts),
         GV_CASE(bytes_per_token_are_learned_from_all_nodes_and_workers_of_a_model),
         GV_CASE(a_worker_that_was_slow_is_tried_again),
         GV_CASE(a_few_slow_answers_are_dropped_and_usual_ones_are_kept),
         GV_CASE(estimates_without_a_fill_count_only_with_decisive_events))
