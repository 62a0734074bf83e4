/*
 * test_tries_memory.c - a change for which the budget has no room loses nothing and leaks nothing,
 * at whichever allocation it fails.
 */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "routing/trie/trie_internal.h"
#include "routing/trie_set/tries_internal.h"
#include "unit/routing/tries_fixture.h"

#define AMPLE      ((size_t)64 << 20)
#define STEP_BYTES 2048U /* This is less than any chunk or page, so each is refused in turn. */

static uint64_t blocks[GV_RUN_MAX];

static void make_blocks(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (uint32_t i = 0; i < GV_RUN_MAX; i++) {
        blocks[i] = gv_prng_next(&prng) | 1;
    }
}

/* ---- one run ---- */

static void assert_run(const struct gv_trie *trie, uint32_t number, uint32_t count)
{
    static uint64_t copy[GV_RUN_MAX];
    if (count == 0) {
        CU_ASSERT_EQUAL_FATAL(trie->run_count, 0);
        return;
    }
    const struct gv_run *run = gv_trie_known(trie, number);
    CU_ASSERT_EQUAL_FATAL(gv_run_count(run), count);
    CU_ASSERT_EQUAL_FATAL(gv_run_is_long(run), count > GV_SHORT_MAX);
    CU_ASSERT_EQUAL_FATAL(gv_run_block(run, 0), blocks[0]);
    gv_run_copy(run, 0, count, copy);
    CU_ASSERT_EQUAL_FATAL(memcmp(copy, blocks, count * sizeof *copy), 0);
    CU_ASSERT_EQUAL_FATAL(trie->block_count, count);
}

/* Change a run of `from` blocks to one of `to`, with more and more room until that succeeds. */
static void resize(struct gv_trie *trie, uint32_t *number, uint32_t from, uint32_t to)
{
    enum gv_err err = GV_EFULL;
    for (size_t room = 0; err != GV_OK; room += STEP_BYTES) {
        GV_ASSERT_THAT_FATAL(room, <, 1U << 20);
        trie->budget->max = trie->budget->used + room;
        gv_trie_begin_write(trie);
        if (from == 0) {
            err = gv_run_new(trie, (struct gv_place){.run = GV_RUN_NONE}, 0, blocks, to, number);
        } else {
            err = to > from ? gv_run_extend(trie, *number, blocks + from, to - from)
                            : gv_run_cut(trie, *number, to);
        }
        gv_trie_end_write(trie);
        CU_ASSERT_EQUAL_FATAL(err, err == GV_OK ? GV_OK : GV_EFULL);
        assert_run(trie, *number, err == GV_OK ? to : from);
    }
    trie->budget->max = AMPLE;
}

/* Freeing a trie frees its slabs with all that is in them, which would hide a lost array. */
static void assert_no_array_is_lost(struct gv_trie *trie, uint32_t number)
{
    gv_trie_begin_write(trie);
    gv_run_free(trie, number);
    gv_trie_end_write(trie);
    gv_limbo_deinit(&trie->limbo);
    CU_ASSERT_EQUAL_FATAL(trie->slabs.bytes, 0);
}

static void a_run_keeps_its_blocks_from_any_size_to_any_other(void)
{
    static const uint32_t sizes[] = {
        1,    9,    GV_SHORT_MAX, GV_SHORT_MAX + 1, GV_SEGMENT_BLOCKS, 128, 254, 255, 1016,
        1530, 1700, 3100,         GV_RUN_MAX};
    static struct gv_epochs epochs;
    const size_t count = sizeof sizes / sizeof sizes[0];
    make_blocks();
    for (size_t i = 0; i < count * count; i++) {
        struct gv_mem_budget budget = {.max = AMPLE};
        struct gv_trie *trie = NULL;
        uint32_t from = sizes[i / count];
        uint32_t to = sizes[i % count];
        uint32_t number = 0;
        CU_ASSERT_EQUAL_FATAL(gv_trie_new(KEY, &budget, &epochs, &trie), GV_OK);
        resize(trie, &number, 0, from);
        if (to != from) {
            resize(trie, &number, from, to);
            resize(trie, &number, to, from);
        }
        assert_no_array_is_lost(trie, number);
        CU_ASSERT_EQUAL_FATAL(gv_limbo_init(&trie->limbo, &epochs, &trie->slabs, &budget), GV_OK);
        gv_trie_free(trie);
        CU_ASSERT_EQUAL_FATAL(budget.used, 0);
    }
}

/* ---- operations ---- */

#define WORKERS 40U

static void apply_with_least_room(struct gv_tries *tries, const struct gv_operation *operation,
                                  uint64_t wall_ms)
{
    enum gv_err err = GV_EFULL;
    for (size_t room = 0; err != GV_OK; room += STEP_BYTES) {
        GV_ASSERT_THAT_FATAL(room, <, 1U << 20);
        tries->budget.max = tries->budget.used + room;
        err = gv_tries_apply(tries, operation, wall_ms);
        CU_ASSERT_EQUAL_FATAL(err, err == GV_OK ? GV_OK : GV_EFULL);
    }
    tries->budget.max = AMPLE;
}

static void assert_same_entries(struct gv_tries *one, struct gv_tries *other)
{
    struct gv_tries_digest digests[2];
    gv_tries_digest(one, blocks, WORKERS, &digests[0]);
    gv_tries_digest(other, blocks, WORKERS, &digests[1]);
    CU_ASSERT_EQUAL(digests[0].lo, digests[1].lo);
    for (uint32_t worker = 0; worker < WORKERS; worker++) {
        CU_ASSERT_EQUAL(gv_tries_live_blocks(one, KEY, worker),
                        gv_tries_live_blocks(other, KEY, worker));
    }
}

/* Many workers share the beginnings of the prompts, so their spans take arrays of many sizes. */
static void a_whole_prompt_or_a_withdrawal_that_was_refused_can_be_applied_again(void)
{
    make_blocks();
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct gv_tries *origin = tries_of(AMPLE);
        struct gv_tries *poor = tries_of(AMPLE);
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        for (uint32_t second = 100; second < 400; second++) {
            uint64_t chain[200];
            struct gv_operation operation;
            uint32_t count = 1 + (uint32_t)gv_prng_below(&prng, 200);
            uint32_t shared = (uint32_t)gv_prng_below(&prng, 3) * 20;
            uint32_t worker = (uint32_t)gv_prng_below(&prng, WORKERS);
            uint64_t branch = 2 * (1 + gv_prng_below(&prng, 3) + shared);
            for (uint32_t i = 0; i < count; i++) {
                chain[i] = blocks[i] + (i < shared ? 0 : branch);
            }
            if (!gv_tries_record(origin, KEY, chain, count, worker, WALL(second), &operation)) {
                continue;
            }
            operation = (struct gv_operation){.key = KEY,
                                              .worker = worker,
                                              .stamp = second,
                                              .count = count,
                                              .fingerprints = chain};
            apply_with_least_room(poor, &operation, WALL(second));
            const struct gv_tries_given given = {worker, count / 2, count, second, second - 1};
            if (second % 3 == 0) {
                CU_ASSERT(gv_tries_withdraw(origin, KEY, chain, &given, WALL(second), &operation));
                apply_with_least_room(poor, &operation, WALL(second));
            }
        }
        assert_same_entries(origin, poor);
        gv_tries_free(origin);
        gv_tries_free(poor);
    }
}

static void when_memory_runs_out_a_set_with_all_its_tables_is_not_made(void)
{
    struct gv_tries_limits limits = gv_usual_tries(AMPLE, 8, 100);
    limits.sightings_bytes = 65536;
    limits.sessions_bytes = limits.sessions_max_bytes = 65536;
    limits.block_bytes = 256;
    struct gv_tries *tries = NULL;
    for (uint64_t nth = 1; tries == NULL; nth++) {
        GV_ASSERT_THAT_FATAL(nth, <, 100);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_TRIE), 0);
        gv_mem_fail_nth(nth);
        enum gv_err err = gv_tries_new(limits, &tries);
        gv_mem_fail_nth(0);
        CU_ASSERT_EQUAL(err, tries != NULL ? GV_OK : GV_ENOMEM);
    }
    CU_ASSERT_PTR_NOT_NULL(gv_tries_sightings(tries));
    CU_ASSERT_PTR_NOT_NULL(gv_tries_sessions(tries));
    gv_tries_free(tries);
}

/* ---- memory pressure ---- */

static struct gv_operation made[8];

/* Worker 1 has 40 prompts of 10 blocks from the second 1000 on, and worker 2 has 20. Worker 0 has
 * the most blocks, but they are too young to be evicted at 1045. */
static struct gv_tries *filled_to(size_t percent)
{
    struct gv_tries *tries = tries_of(AMPLE);
    make_blocks();
    for (size_t i = 0; i < 60; i++) {
        CU_ASSERT(gv_tries_record(tries, KEY, blocks + 10 * i, 10, i % 3 == 2 ? 2 : 1,
                                  WALL(1000 + i / 3), made));
    }
    CU_ASSERT(gv_tries_record(tries, KEY, blocks + 600, 500, 0, WALL(1040), made));
    tries->limits.max_bytes = tries->budget.used / percent * 100 + 100;
    return tries;
}

static void above_nine_tenths_of_the_budget_the_largest_old_holding_loses_a_quarter(void)
{
    struct gv_tries *tries = filled_to(90);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1045), made, 8), 0);
    gv_tries_free(tries);
    /* An eighth of the 1,100 entries has to go, which takes two quarters. */
    tries = filled_to(91);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1045), made, 8), 2);
    CU_ASSERT_EQUAL(made[0].reason, GV_WATERMARK_MEMORY);
    CU_ASSERT_EQUAL(made[0].worker, 1);
    CU_ASSERT_EQUAL(made[0].stamp, 1005);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries, KEY, 0), 500);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries, KEY, 1), 200);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries, KEY, 2), 200);
    CU_ASSERT_EQUAL(tries->swept, 200); /* Under pressure, dead entries are freed at once. */
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1045), made, 8), 0); /* That comes first. */
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1045), made, 1), 1);
    gv_tries_free(tries);
}

static void a_refused_allocation_causes_one_eviction_and_spare_chunks_cause_none(void)
{
    struct gv_tries *tries = filled_to(50);
    tries->budget.was_refused = true;
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1009), made, 8), 0); /* All is too young. */
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1045), made, 8), 2);
    CU_ASSERT_EQUAL(tries->swept, 200);
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1045), made, 8), 0);
    }
    gv_tries_free(tries);
    tries = filled_to(95);
    tries->budget.spare += tries->budget.used / 10;
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1045), made, 8), 0);
    gv_tries_free(tries);
}

static void a_sweep_without_memory_keeps_what_lives_and_frees_the_rest_later(void)
{
    struct gv_tries *tries = tries_of(AMPLE);
    make_blocks();
    for (uint32_t worker = 0; worker < 3; worker++) {
        CU_ASSERT(
            gv_tries_record(tries, KEY, blocks, 100 + 100 * worker, worker, WALL(1000), made));
    }
    gv_tries_forget(tries, KEY, 2, GV_WATERMARK_REMOVED, WALL(1000), made);
    struct gv_slabs *slabs = &gv_keyed_trie_get(gv_tries_at(tries, 0))->slabs;
    tries->budget.max = tries->budget.used;
    for (uint32_t words = 1; words <= GV_SLAB_WORDS_MAX; words++) {
        while (gv_slabs_take(slabs, words) != NULL) {
        }
    }
    for (int sweep = 0; sweep < 2; sweep++) {
        (void)gv_tries_sweep(tries, WALL(1005), made, 0);
        CU_ASSERT_EQUAL(tries->swept, sweep == 0 ? 0 : 100);
        CU_ASSERT_EQUAL(depth_of(tries, KEY, blocks, 300, 0), 100);
        CU_ASSERT_EQUAL(depth_of(tries, KEY, blocks, 300, 1), 200);
        tries->budget.max = AMPLE;
    }
    gv_tries_free(tries);
}

GV_SUITE("routing/tries_memory", GV_CASE(a_run_keeps_its_blocks_from_any_size_to_any_other),
         GV_CASE(a_whole_prompt_or_a_withdrawal_that_was_refused_can_be_applied_again),
         GV_CASE(when_memory_runs_out_a_set_with_all_its_tables_is_not_made),
         GV_CASE(above_nine_tenths_of_the_budget_the_largest_old_holding_loses_a_quarter),
         GV_CASE(a_refused_allocation_causes_one_eviction_and_spare_chunks_cause_none),
         GV_CASE(a_sweep_without_memory_keeps_what_lives_and_frees_the_rest_later))
