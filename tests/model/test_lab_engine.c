/*
 * test_lab_engine.c - compares the engine of tools/replay/lab, which caches segments, with the
 * same scheduler over a cache that keeps every block in a list. The same prompts at the same times
 * must have equal cached tokens and equal times of the first token.
 */
#include "grapevine/base/prng.h"
#include "replay/lab/engine.h"
#include "support/suite.h"

#define PROMPTS      400
#define BLOCKS_MAX   48
#define US_PER_TOKEN 10.0
#define BLOCK_US     ((uint64_t)(LAB_BLOCK_TOKENS * US_PER_TOKEN))

/* A generated trace of prompts with common prefixes, some of which arrive at the same time. */
static struct trace make_trace(uint64_t seed)
{
    struct trace trace = {.format = TRACE_AGENTIC, .block_tokens = LAB_BLOCK_TOKENS};
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    trace.requests = gv_mem_new(GV_MEM_GENERAL, PROMPTS * sizeof *trace.requests);
    trace.runs = gv_mem_new(GV_MEM_GENERAL, PROMPTS * 2 * sizeof *trace.runs);
    CU_ASSERT_PTR_NOT_NULL_FATAL(trace.requests);
    CU_ASSERT_PTR_NOT_NULL_FATAL(trace.runs);
    uint64_t at_us = 0;
    uint64_t fresh = 1000;
    for (size_t i = 0; i < PROMPTS; i++) {
        uint64_t root = 1 + 100 * gv_prng_below(&prng, 6);
        struct run shared = {root, 1 + gv_prng_below(&prng, BLOCKS_MAX / 2)};
        struct run own = {fresh, gv_prng_below(&prng, BLOCKS_MAX / 2)};
        own.first = gv_prng_below(&prng, 2) == 0 ? root + 50 : own.first;
        fresh += own.count + 1;
        at_us += gv_prng_below(&prng, 4) == 0 ? 0 : gv_prng_below(&prng, 60 * BLOCK_US);
        trace.requests[i] =
            (struct request){.at_us = at_us,
                             .prompt_tokens = (shared.count + own.count) * LAB_BLOCK_TOKENS,
                             .output_tokens = 5,
                             .first_run = trace.run_count,
                             .run_count = own.count > 0 ? 2 : 1};
        trace.runs[trace.run_count++] = shared;
        if (own.count > 0) {
            trace.runs[trace.run_count++] = own;
        }
    }
    trace.request_count = PROMPTS;
    return trace;
}

/* ---- the model: single blocks, least recently used first ---- */

#define LIST_MAX (PROMPTS * BLOCKS_MAX)

struct block {
    uint64_t hash;
    uint32_t jobs; /* number of jobs that hold it */
};

struct list {
    struct block blocks[LIST_MAX];
    size_t count;
};

struct list_job {
    struct sched_request work;
    uint64_t *hashes; /* owned: one per whole block */
    uint64_t count;
    uint64_t held;
};

static struct block *list_find(struct list *list, uint64_t hash)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->blocks[i].hash == hash) {
            return &list->blocks[i];
        }
    }
    return NULL;
}

static void list_remove(struct list *list, struct block *block)
{
    size_t behind = list->count - (size_t)(block - list->blocks) - 1;
    memmove(block, block + 1, behind * sizeof *block);
    list->count -= 1;
}

static uint64_t list_store(void *cache, struct sched_request *work, uint64_t tokens)
{
    struct list *list = cache;
    struct list_job *job = GV_CONTAINER(work, struct list_job, work);
    while (job->held < job->count && (job->held + 1) * LAB_BLOCK_TOKENS <= tokens) {
        struct block *block = list_find(list, job->hashes[job->held]);
        if (block == NULL) {
            GV_ASSERT_THAT_FATAL(list->count, <, LIST_MAX);
            block = &list->blocks[list->count++];
            *block = (struct block){.hash = job->hashes[job->held]};
        }
        block->jobs += 1;
        job->held += 1;
    }
    return job->held * LAB_BLOCK_TOKENS;
}

static uint64_t list_hold(void *cache, struct sched_request *work)
{
    struct list_job *job = GV_CONTAINER(work, struct list_job, work);
    uint64_t most = (work->prompt_tokens + work->made_tokens - 1) / LAB_BLOCK_TOKENS;
    uint64_t there = 0;
    while (there < most && there < job->count && list_find(cache, job->hashes[there]) != NULL) {
        there += 1;
    }
    return list_store(cache, work, there * LAB_BLOCK_TOKENS);
}

/* Release the deepest block first. A block moves to the end of the list when no job holds it any
 * more. */
static void list_release(void *cache, struct sched_request *work)
{
    struct list *list = cache;
    struct list_job *job = GV_CONTAINER(work, struct list_job, work);
    for (; job->held > 0; job->held--) {
        struct block block = *list_find(list, job->hashes[job->held - 1]);
        block.jobs -= 1;
        if (block.jobs > 0) {
            list_find(list, block.hash)->jobs = block.jobs;
            continue;
        }
        list_remove(list, list_find(list, block.hash));
        list->blocks[list->count++] = block;
    }
}

static uint64_t list_held(const void *cache)
{
    const struct list *list = cache;
    uint64_t held = 0;
    for (size_t i = 0; i < list->count; i++) {
        held += list->blocks[i].jobs > 0 ? LAB_BLOCK_TOKENS : 0;
    }
    return held;
}

static void list_trim(void *cache, uint64_t tokens)
{
    struct list *list = cache;
    for (size_t i = 0; i < list->count && list->count > tokens / LAB_BLOCK_TOKENS;) {
        if (list->blocks[i].jobs > 0) {
            i += 1;
        } else {
            list_remove(list, &list->blocks[i]);
        }
    }
}

static const struct sched_cache_ops list_ops = {.hold = list_hold,
                                                .store = list_store,
                                                .release = list_release,
                                                .held = list_held,
                                                .trim = list_trim};

static void submit_both(const struct corpus *corpus, size_t number, struct list_job *list_job,
                        struct lab_job *lab_job, struct sched *sched, struct lab_engine *lab)
{
    const struct corpus_prompt *prompt = &corpus->prompts[number];
    *list_job = (struct list_job){.work = {.prompt_tokens = prompt->tokens, .output_tokens = 5},
                                  .hashes = gv_mem_new(GV_MEM_GENERAL, (corpus->longest + 1) * 8UL),
                                  .count = prompt->full_count};
    CU_ASSERT_PTR_NOT_NULL_FATAL(list_job->hashes);
    corpus_chain(corpus, prompt, list_job->hashes);
    *lab_job = (struct lab_job){.prompt = prompt, .number = (uint32_t)number};
    sched_submit(sched, &list_job->work, prompt->at_us);
    lab_engine_submit(lab, lab_job, prompt->at_us);
}

/* Run all prompts through both engines. */
static void compare(const struct corpus *corpus, uint64_t capacity_blocks)
{
    static struct list_job list_jobs[PROMPTS];
    static struct lab_job lab_jobs[PROMPTS];
    static struct list list;
    struct sched sched;
    struct lab_engine lab;
    const struct sched_limits limits = {.step_us = 3,
                                        .prefill_us_per_token = US_PER_TOKEN,
                                        .max_running = 20,
                                        .max_batched_tokens = 100000,
                                        .memory_tokens = UINT64_MAX / 2,
                                        .cache_tokens = capacity_blocks * LAB_BLOCK_TOKENS};
    list.count = 0;
    sched_init(&sched, limits, &list_ops, &list);
    lab_engine_init(&lab, corpus, limits);
    for (size_t i = 0; i < PROMPTS; i++) {
        submit_both(corpus, i, &list_jobs[i], &lab_jobs[i], &sched, &lab);
    }
    sched_advance(&sched, UINT64_MAX / 4);
    sched_advance(&lab.sched, UINT64_MAX / 4);
    uint64_t hits = 0;
    for (size_t i = 0; i < PROMPTS; i++) {
        CU_ASSERT_EQUAL(lab_jobs[i].work.state, SCHED_ENDED);
        CU_ASSERT_EQUAL(lab_jobs[i].work.cached_tokens, list_jobs[i].work.cached_tokens);
        CU_ASSERT_EQUAL(lab_jobs[i].work.first_at_us, list_jobs[i].work.first_at_us);
        CU_ASSERT_EQUAL(lab_jobs[i].work.last_at_us, list_jobs[i].work.last_at_us);
        hits += lab_jobs[i].work.cached_tokens;
        gv_mem_free(GV_MEM_GENERAL, list_jobs[i].hashes);
    }
    GV_ASSERT_THAT(hits, >, 0);
    CU_ASSERT_EQUAL(lab.cache.blocks, list.count);
    sched_deinit(&sched);
    lab_engine_deinit(&lab);
}

static void segments_are_cached_like_single_blocks(void)
{
    static const uint64_t capacities[] = {20, 47, 100, 333, 100000};
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct trace trace = make_trace(seed);
        struct options options = {.bytes_per_token = 4};
        struct corpus corpus;
        CU_ASSERT_TRUE_FATAL(corpus_make(&corpus, &trace, &options));
        for (size_t i = 0; i < sizeof capacities / sizeof capacities[0]; i++) {
            compare(&corpus, capacities[i]);
        }
        corpus_free(&corpus);
        trace_free(&trace);
    }
}

/* Two prompts of 10 blocks, 640 tokens, 6.4 ms each; iterations of 1 ms beside it. An answer is 2
 * tokens. */
struct pair {
    struct corpus corpus;
    struct lab_engine engine;
    struct lab_job jobs[2];
};

static void pair_open(struct pair *pair, uint32_t slots)
{
    struct request requests[2];
    struct run runs[2];
    const struct options options = {.bytes_per_token = 4};
    for (uint64_t i = 0; i < 2; i++) {
        runs[i] = (struct run){1 + 100 * i, 10};
        requests[i] = (struct request){
            .prompt_tokens = 640, .output_tokens = 2, .first_run = i, .run_count = 1};
    }
    const struct trace trace = {.format = TRACE_AGENTIC,
                                .block_tokens = LAB_BLOCK_TOKENS,
                                .requests = requests,
                                .request_count = 2,
                                .runs = runs,
                                .run_count = 2};
    CU_ASSERT_TRUE_FATAL(corpus_make(&pair->corpus, &trace, &options));
    lab_engine_init(&pair->engine, &pair->corpus,
                    (struct sched_limits){.step_us = 1000,
                                          .prefill_us_per_token = US_PER_TOKEN,
                                          .max_running = slots,
                                          .max_batched_tokens = 641,
                                          .memory_tokens = 6400,
                                          .cache_tokens = 6400});
    for (uint32_t i = 0; i < 2; i++) {
        pair->jobs[i] = (struct lab_job){.prompt = &pair->corpus.prompts[i], .number = i};
        lab_engine_submit(&pair->engine, &pair->jobs[i], 0);
    }
}

static void pair_close(struct pair *pair)
{
    lab_engine_deinit(&pair->engine);
    corpus_free(&pair->corpus);
}

/* The next event must be this one, at this time. */
static void expect(struct pair *pair, enum sched_event event, uint32_t number, uint64_t at_us)
{
    struct lab_job *job = NULL;
    uint64_t happened_us = 0;
    CU_ASSERT_EQUAL(lab_engine_step(&pair->engine, at_us - 1, &job, &happened_us), SCHED_NOTHING);
    CU_ASSERT_EQUAL(lab_engine_step(&pair->engine, at_us, &job, &happened_us), event);
    CU_ASSERT_PTR_EQUAL(job, &pair->jobs[number]);
    CU_ASSERT_EQUAL(happened_us, at_us);
}

static void prefill_waits_for_a_slot(void)
{
    struct pair pair;
    pair_open(&pair, 1);
    expect(&pair, SCHED_FIRST, 0, 7400);
    expect(&pair, SCHED_END, 0, 8400);
    expect(&pair, SCHED_FIRST, 1, 15800);
    expect(&pair, SCHED_END, 1, 16800);
    CU_ASSERT_EQUAL(lab_engine_due(&pair.engine), LAB_NEVER);
    pair_close(&pair);
}

static void a_stall_delays_running_and_new_requests(void)
{
    struct pair pair;
    pair_open(&pair, 1);
    expect(&pair, SCHED_FIRST, 0, 7400);
    lab_engine_stall(&pair.engine, 8000, 108000);
    lab_engine_stall(&pair.engine, 9000,
                     50000); /* overlaps the first stall: only the difference counts */
    expect(&pair, SCHED_END, 0, 108400);
    expect(&pair, SCHED_FIRST, 1, 115800);
    lab_engine_remove(&pair.engine, &pair.jobs[1], 116000);
    lab_engine_stall(&pair.engine, 117000, 200000);
    lab_engine_submit(&pair.engine, &pair.jobs[1], 118000);
    expect(&pair, SCHED_FIRST, 1, 201640); /* all blocks but the last are cached */
    lab_engine_remove(&pair.engine, &pair.jobs[1], 201640);
    pair_close(&pair);
}

static void a_removed_request_frees_its_slot(void)
{
    struct pair pair;
    pair_open(&pair, 1);
    lab_engine_remove(&pair.engine, &pair.jobs[0], 1000); /* during its prefill */
    expect(&pair, SCHED_FIRST, 1, 8400);
    lab_engine_remove(&pair.engine, &pair.jobs[1], 8500); /* while it decodes */
    CU_ASSERT_EQUAL(lab_engine_due(&pair.engine), LAB_NEVER);
    CU_ASSERT_EQUAL(lab_engine_cached(&pair.engine, pair.jobs[0].prompt), 0);
    CU_ASSERT_EQUAL(lab_engine_cached(&pair.engine, pair.jobs[1].prompt),
                    576); /* the last block is always computed again */
    lab_engine_flush(&pair.engine);
    CU_ASSERT_EQUAL(lab_engine_cached(&pair.engine, pair.jobs[1].prompt), 0);
    pair_close(&pair);
}

/* A prompt of 10 blocks with an answer of 5, and the next turn with both and 2 more blocks. */
static void the_next_turn_finds_prompt_and_answer_cached(void)
{
    struct run runs[2] = {{1, 10}, {1, 17}};
    struct request requests[2] = {
        {.prompt_tokens = 640, .output_tokens = 321, .run_count = 1, .has_answer = true},
        {.prompt_tokens = 1088, .output_tokens = 1, .first_run = 1, .run_count = 1}};
    const struct trace trace = {.format = TRACE_AGENTIC,
                                .block_tokens = LAB_BLOCK_TOKENS,
                                .requests = requests,
                                .request_count = 2,
                                .runs = runs,
                                .run_count = 2};
    const struct options options = {.bytes_per_token = 4};
    struct corpus corpus;
    struct lab_engine engine;
    CU_ASSERT_TRUE_FATAL(corpus_make(&corpus, &trace, &options));
    lab_engine_init(&engine, &corpus,
                    (struct sched_limits){.step_us = 1000,
                                          .max_running = 1,
                                          .max_batched_tokens = 2048,
                                          .memory_tokens = 6400,
                                          .cache_tokens = 6400});
    struct lab_job job = {.prompt = &corpus.prompts[0]};
    lab_engine_submit(&engine, &job, 0);
    sched_advance(&engine.sched, 320999);
    CU_ASSERT_EQUAL(lab_engine_cached(&engine, &corpus.prompts[1]),
                    640); /* the answer is not cached yet */
    sched_advance(&engine.sched, 321000);
    CU_ASSERT_EQUAL(job.work.state, SCHED_ENDED);
    CU_ASSERT_EQUAL(lab_engine_cached(&engine, &corpus.prompts[1]), 960);
    lab_engine_deinit(&engine);
    corpus_free(&corpus);
}

GV_SUITE("model/lab engine", GV_CASE(segments_are_cached_like_single_blocks),
         GV_CASE(prefill_waits_for_a_slot), GV_CASE(a_stall_delays_running_and_new_requests),
         GV_CASE(a_removed_request_frees_its_slot),
         GV_CASE(the_next_turn_finds_prompt_and_answer_cached))
