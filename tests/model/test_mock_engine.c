/*
 * test_mock_engine.c - timing and cache of the engine of mockworker. The cache is compared with a
 * plain list that is searched from end to end.
 */
#include "grapevine/base/prng.h"
#include "mockworker/engine.h"
#include "support/suite.h"

/* Blocks of 2 tokens (8 bytes); an iteration takes 10 ms, and 1 ms more for each prompt token. */
static void engine_make(struct engine *engine, uint64_t capacity_tokens)
{
    engine_init(engine, (struct engine_limits){.block_tokens = 2,
                                               .batch = {.step_us = 10000,
                                                         .prefill_us_per_token = 1000,
                                                         .max_running = 8,
                                                         .max_batched_tokens = 1000,
                                                         .memory_tokens = 1000000,
                                                         .cache_tokens = capacity_tokens}});
}

static struct engine_job job_of(const struct engine *engine, const char *prompt, uint32_t outputs)
{
    struct engine_job job = {.blocks = NULL};
    struct gv_slice text = gv_slice_text(prompt);
    CU_ASSERT_EQUAL_FATAL(engine_job_init(engine, &job, text, text.len, outputs), GV_OK);
    return job;
}

static void end(struct engine *engine, struct engine_job *job, uint64_t now_us)
{
    engine_remove(engine, job, now_us);
    engine_job_deinit(job);
}

/* Run a prompt alone until its only output token; returns its cached tokens. */
static uint64_t cached_when_run(struct engine *engine, const char *prompt, uint64_t *now_us)
{
    struct engine_job job = job_of(engine, prompt, 1);
    engine_submit(engine, &job, *now_us);
    *now_us += 1000 * 1000;
    engine_advance(engine, *now_us);
    CU_ASSERT_EQUAL(job.request.state, SCHED_ENDED);
    uint64_t cached = job.request.cached_tokens;
    end(engine, &job, *now_us);
    return cached;
}

/* 16 bytes are 4 tokens: 10 + 4 ms. Checked just before and at the first, second and last token. */
static void the_first_token_follows_the_prefill_then_one_per_iteration(void)
{
    struct engine engine;
    engine_make(&engine, 100);
    struct engine_job job = job_of(&engine, "aaaaaaaabbbbbbbb", 3);
    engine_submit(&engine, &job, 5000);
    CU_ASSERT_EQUAL(engine_due(&engine), 19000);
    static const struct {
        uint64_t at_us;
        uint32_t tokens;
    } rows[] = {{18999, 0}, {19000, 1}, {28999, 1}, {29000, 2}, {38999, 2}, {39000, 3}, {99000, 3}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        engine_advance(&engine, rows[i].at_us);
        CU_ASSERT_EQUAL(engine_tokens(&engine, &job, rows[i].at_us), rows[i].tokens);
        if (rows[i].tokens == 1 || rows[i].tokens == 2) {
            CU_ASSERT_EQUAL(engine_next_token_at_us(&engine, &job, rows[i].at_us),
                            19000 + 10000 * rows[i].tokens);
        }
    }
    CU_ASSERT_EQUAL(engine_due(&engine), ENGINE_NEVER);
    end(&engine, &job, 99000);
    engine_deinit(&engine);
}

static void only_computed_blocks_of_a_removed_job_are_cached(void)
{
    struct engine engine;
    engine_make(&engine, 100);
    struct engine_job first = job_of(&engine, "aaaaaaaabbbbbbbb", 9);
    struct engine_job second = job_of(&engine, "ccccccccdddddddd", 9);
    engine_submit(&engine, &first, 0);
    engine_submit(&engine, &second, 0);
    end(&engine, &second, 500); /* before its first iteration */
    CU_ASSERT_EQUAL(engine_cached_tokens(&engine), 0);
    engine_advance(&engine, 14000);
    CU_ASSERT_EQUAL(engine_tokens(&engine, &first, 14000), 1);
    end(&engine, &first, 14000);
    CU_ASSERT_EQUAL(engine_cached_tokens(&engine), 4);
    engine_deinit(&engine);
}

static void only_whole_blocks_of_an_equal_prefix_are_cached(void)
{
    struct engine engine;
    engine_make(&engine, 100);
    uint64_t now_us = 0;
    CU_ASSERT_EQUAL(cached_when_run(&engine, "aaaaaaaabbbbbbbbcccc", &now_us), 0);
    CU_ASSERT_EQUAL(cached_when_run(&engine, "aaaaaaaabbbbbbbbccccdddd", &now_us), 4);
    CU_ASSERT_EQUAL(cached_when_run(&engine, "aaaaaaaaXbbbbbbbcccc", &now_us), 2);
    CU_ASSERT_EQUAL(cached_when_run(&engine, "bbbbbbbbcccc", &now_us),
                    0); /* its first block differs */
    engine_deinit(&engine);
}

/* The whole block of the last token is computed, as in vLLM. */
static void the_last_token_of_a_prompt_is_always_computed(void)
{
    struct engine engine;
    engine_make(&engine, 100);
    uint64_t now_us = 0;
    (void)cached_when_run(&engine, "aaaaaaaabbbbbbbb", &now_us);
    struct engine_job job = job_of(&engine, "aaaaaaaabbbbbbbb", 1);
    engine_submit(&engine, &job, now_us);
    CU_ASSERT_EQUAL(job.request.cached_tokens, 2);
    CU_ASSERT_EQUAL(engine_due(&engine), now_us + 10000 + 2000);
    end(&engine, &job, now_us);
    engine_deinit(&engine);
}

/* The cache has room for 3 blocks. The prefix that two prompts share is used later than its
 * continuations. */
static void the_least_recently_used_block_is_evicted_and_prefixes_last(void)
{
    struct engine engine;
    engine_make(&engine, 6);
    uint64_t now_us = 0;
    (void)cached_when_run(&engine, "aaaaaaaabbbbbbbb----", &now_us);
    (void)cached_when_run(&engine, "aaaaaaaacccccccc----", &now_us);
    CU_ASSERT_EQUAL(engine_cached_tokens(&engine), 6);
    (void)cached_when_run(&engine, "aaaaaaaadddddddd----", &now_us); /* evicts ..bbbb */
    CU_ASSERT_EQUAL(cached_when_run(&engine, "aaaaaaaacccccccc----", &now_us), 4);
    CU_ASSERT_EQUAL(cached_when_run(&engine, "aaaaaaaabbbbbbbb----", &now_us), 2);
    engine_flush(&engine);
    CU_ASSERT_EQUAL(cached_when_run(&engine, "aaaaaaaacccccccc----", &now_us), 0);
    engine_deinit(&engine);
}

static void without_capacity_nothing_is_cached_and_without_durations_nothing_waits(void)
{
    struct engine engine;
    engine_init(&engine, (struct engine_limits){.block_tokens = 2,
                                                .batch = {.max_running = 1,
                                                          .max_batched_tokens = 3,
                                                          .memory_tokens = 1000000}});
    for (int i = 0; i < 2; i++) {
        struct engine_job job = job_of(&engine, "aaaaaaaabbbbbbbb", 1000);
        engine_submit(&engine, &job, 7);
        CU_ASSERT_EQUAL(job.request.cached_tokens, 0);
        CU_ASSERT_EQUAL(engine_tokens(&engine, &job, 7), 1000);
        end(&engine, &job, 7);
    }
    engine_deinit(&engine);
}

static void a_prefilled_job_computes_no_prompt(void)
{
    struct engine engine;
    engine_make(&engine, 100);
    struct engine_job job = job_of(&engine, "aaaaaaaabbbbbbbb", 2);
    engine_submit_prefilled(&engine, &job, 99, 1000);
    CU_ASSERT_EQUAL(job.request.cached_tokens, 3); /* at most all but the last token */
    engine_advance(&engine, 12000);                /* like the last token of any prompt */
    CU_ASSERT_EQUAL(engine_tokens(&engine, &job, 12000), 1);
    engine_advance(&engine, 22000);
    CU_ASSERT_EQUAL(engine_tokens(&engine, &job, 22000), 2);
    end(&engine, &job, 22000);
    engine_deinit(&engine);
}

/* 4 prompt tokens and 9 output tokens. The last output token is never an input, so 12 are cached.
 */
static void an_answer_is_cached_for_the_next_turn(void)
{
    static const char prompt[] = "aaaaaaaabbbbbbbb";
    static const char whole[] = "aaaaaaaabbbbbbbbccccccccddddddddeeeeeeeeffffffffgggggggghhhhhhhh";
    struct engine engine;
    engine_make(&engine, 100);
    uint64_t now_us = 0;
    struct engine_job job = {.blocks = NULL};
    CU_ASSERT_EQUAL_FATAL(
        engine_job_init(&engine, &job, gv_slice_text(whole), sizeof prompt - 1, 9), GV_OK);
    engine_submit(&engine, &job, now_us);
    now_us = 1000000;
    end(&engine, &job, now_us);
    CU_ASSERT_EQUAL(cached_when_run(&engine, whole, &now_us), 12);
    engine_deinit(&engine);
}

static void running_jobs_take_memory_from_the_cache(void)
{
    struct engine engine;
    engine_make(&engine, 1000000);
    engine.sched.limits.memory_tokens = 20;
    uint64_t now_us = 0;
    (void)cached_when_run(&engine, "aaaaaaaabbbbbbbbccccccccdddddddd", &now_us);
    CU_ASSERT_EQUAL(engine_cached_tokens(&engine), 8);
    struct engine_job job = job_of(&engine, "eeeeeeeeffffffff", 30);
    engine_submit(&engine, &job, now_us);
    engine_advance(&engine, now_us + 14000 + 90000); /* 4 + 9 of 20 */
    CU_ASSERT_EQUAL(sched_load(&engine.sched, now_us + 104000).used_tokens, 13);
    now_us += 14000 + 290000;
    engine_advance(&engine, now_us); /* 4 + 29: a job that runs alone may exceed the memory */
    CU_ASSERT_EQUAL(engine_tokens(&engine, &job, now_us), 30);
    end(&engine, &job, now_us);
    CU_ASSERT_EQUAL(cached_when_run(&engine, "aaaaaaaabbbbbbbbccccccccdddddddd", &now_us), 0);
    engine_deinit(&engine);
}

static void an_empty_prompt_counts_as_one_token_and_so_does_no_output(void)
{
    struct engine engine;
    engine_make(&engine, 100);
    struct engine_job job = job_of(&engine, "", 0);
    CU_ASSERT_EQUAL(job.request.prompt_tokens, 1);
    CU_ASSERT_EQUAL(job.request.output_tokens, 1);
    engine_job_deinit(&job);
    struct engine_job none = {.blocks = NULL};
    gv_mem_fail_nth(1);
    CU_ASSERT_EQUAL(engine_job_init(&engine, &none, gv_slice_text("aaaaaaaa"), 8, 1), GV_ENOMEM);
    gv_mem_fail_nth(0);
    engine_deinit(&engine);
}

/* ---- the model: a list of prefixes as text, the newest last ---- */

#define LIST_MAX 64

struct list {
    char prefixes[LIST_MAX][64];
    size_t count;
    size_t capacity;
};

static size_t find_in(const struct list *list, const char *prefix)
{
    size_t at = 0;
    while (at < list->count && strcmp(list->prefixes[at], prefix) != 0) {
        at += 1;
    }
    return at;
}

static void list_remove(struct list *list, size_t at)
{
    memmove(list->prefixes[at], list->prefixes[at + 1],
            (list->count - at - 1) * sizeof list->prefixes[0]);
    list->count -= 1;
}

/* Run a prompt in the model: count its cached leading blocks, then make all its blocks the newest
 * ones. */
static uint64_t list_run(struct list *list, const char *prompt)
{
    char prefix[64];
    size_t blocks = strlen(prompt) / 8;
    size_t held = 0;
    for (; held < blocks; held++) {
        (void)gv_slice_copy_text(gv_slice_of(prompt, (held + 1) * 8), prefix, sizeof prefix);
        if (find_in(list, prefix) == list->count) {
            break;
        }
    }
    for (size_t i = blocks; i > 0; i--) {
        (void)gv_slice_copy_text(gv_slice_of(prompt, i * 8), prefix, sizeof prefix);
        size_t at = find_in(list, prefix);
        if (at < list->count) {
            list_remove(list, at);
        }
        strcpy(list->prefixes[list->count++], prefix);
    }
    while (list->count > list->capacity) {
        list_remove(list, 0);
    }
    return held * 2;
}

static void the_cache_equals_a_searched_list(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 11);
    uint64_t hits = 0;
    for (size_t capacity = 0; capacity < 24; capacity++) {
        struct engine engine;
        engine_make(&engine, capacity * 2);
        struct list list = {.count = 0, .capacity = capacity};
        uint64_t now_us = 0;
        for (int i = 0; i < 300; i++) {
            char prompt[64] = "";
            uint64_t blocks = gv_prng_below(&prng, 6);
            for (uint64_t b = 0; b < blocks; b++) {
                memset(prompt + 8 * b, 'a' + (int)gv_prng_below(&prng, 3), 8);
            }
            strcat(prompt, "tail");
            uint64_t expected = list_run(&list, prompt);
            uint64_t found = cached_when_run(&engine, prompt, &now_us);
            CU_ASSERT_EQUAL(found, expected);
            hits += found;
            CU_ASSERT_EQUAL(engine_cached_tokens(&engine), list.count * 2);
        }
        engine_deinit(&engine);
    }
    GV_ASSERT_THAT(hits, >, 1000);
}

GV_SUITE("mockworker/engine", GV_CASE(the_first_token_follows_the_prefill_then_one_per_iteration),
         GV_CASE(only_computed_blocks_of_a_removed_job_are_cached),
         GV_CASE(only_whole_blocks_of_an_equal_prefix_are_cached),
         GV_CASE(the_last_token_of_a_prompt_is_always_computed),
         GV_CASE(the_least_recently_used_block_is_evicted_and_prefixes_last),
         GV_CASE(without_capacity_nothing_is_cached_and_without_durations_nothing_waits),
         GV_CASE(a_prefilled_job_computes_no_prompt),
         GV_CASE(an_answer_is_cached_for_the_next_turn),
         GV_CASE(running_jobs_take_memory_from_the_cache),
         GV_CASE(an_empty_prompt_counts_as_one_token_and_so_does_no_output),
         GV_CASE(the_cache_equals_a_searched_list))
