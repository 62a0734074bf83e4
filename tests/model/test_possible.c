/*
 * test_possible.c - possible hit rates of a trace, calculated by hand: with one cache, with a
 * small one, and with the chosen workers.
 */
#include "replay/replay.h"
#include "support/suite.h"
#include <stdio.h>
#include <stdlib.h>

/* Four requests of 4 blocks of 512 tokens: a, a, b (whose first 2 blocks are those of a), a. */
static struct run runs[] = {{100, 4}, {100, 4}, {100, 2}, {200, 2}, {100, 4}};
static struct request requests[] = {
    {.prompt_tokens = 2048, .first_run = 0, .run_count = 1},
    {.prompt_tokens = 2048, .first_run = 1, .run_count = 1},
    {.prompt_tokens = 2048, .first_run = 2, .run_count = 2},
    {.prompt_tokens = 2048, .first_run = 4, .run_count = 1},
};
static const struct trace trace = {
    .block_tokens = 512, .requests = requests, .request_count = 4, .runs = runs, .run_count = 5};

static void one_cache_has_all_earlier_blocks_or_as_many_as_fit(void)
{
    struct possible possible;
    const struct options roomy = {.pool_tokens = 6 * 512};
    CU_ASSERT_TRUE(possible_count(&trace, &roomy, &possible));
    CU_ASSERT_EQUAL(possible.tokens, 4 * 2048);
    CU_ASSERT_EQUAL(possible.infinite_tokens, (4 + 2 + 4) * 512);
    CU_ASSERT_EQUAL(possible.pooled_tokens, possible.infinite_tokens);
    const struct options tight = {.pool_tokens = 4 * 512};
    CU_ASSERT_TRUE(possible_count(&trace, &tight, &possible));
    CU_ASSERT_EQUAL(possible.pooled_tokens, (4 + 2 + 2) * 512); /* b has evicted half of a */
}

static void with_chosen_workers_a_prefix_counts_only_at_its_worker(void)
{
    static const struct {
        uint64_t holders[4];
        uint64_t blocks;
    } rows[] = {{{7, 7, 7, 7}, 4 + 2 + 4},
                {{7, 8, 7, 8}, 2 + 4},
                {{7, 8, 9, 10}, 0},
                {{7, 8, 8, 7}, 2 + 4}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct possible possible = {.tokens = 0};
        CU_ASSERT_TRUE(possible_count_routed(&trace, rows[i].holders, &possible));
        CU_ASSERT_EQUAL(possible.routed_tokens, rows[i].blocks * 512);
    }
}

/* The sums were calculated from the file, apart from replay. */
static void cut_prompts_count_only_their_first_blocks(void)
{
    char path[4096];
    (void)snprintf(path, sizeof path, "%s/tools/replay/sample/conversation.jsonl",
                   getenv("GV_SOURCE"));
    const struct options options = {
        .trace_file = path, .request_max = SIZE_MAX, .speed = 1, .prompt_max = 16384};
    struct trace sample;
    struct possible possible;
    CU_ASSERT_TRUE_FATAL(trace_read(&sample, &options));
    CU_ASSERT_TRUE(possible_count(&sample, &options, &possible));
    uint64_t blocks = 0;
    for (size_t i = 0; i < sample.run_count; i++) {
        blocks += sample.runs[i].count;
    }
    CU_ASSERT_EQUAL(possible.tokens, 8906834);
    CU_ASSERT_EQUAL(blocks, 17735);
    trace_free(&sample);
}

GV_SUITE("model/possible", GV_CASE(cut_prompts_count_only_their_first_blocks),
         GV_CASE(one_cache_has_all_earlier_blocks_or_as_many_as_fit),
         GV_CASE(with_chosen_workers_a_prefix_counts_only_at_its_worker))
