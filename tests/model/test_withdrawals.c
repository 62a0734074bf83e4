/*
 * test_withdrawals.c - tries that take prompts back, against tries that never got them. Prompts
 * branch at random in a small tree, so that runs are shared by prompts and by workers.
 */
#include "grapevine/base/prng.h"
#include "grapevine/routing/trie_set/tries.h"
#include "support/suite.h"
#include "support/usual_limits.h"

#define KEY        "regular::m"
#define WORKERS    3u
#define BLOCKS_MAX 40u
#define WALL_MS    ((GV_STAMP_EPOCH_S + 1000) * 1000)

enum {
    ORIGIN = 0,
    PEER,   /* applies the operations of the origin */
    SPARED, /* gets only the prompts that stay */
    TRIES_COUNT
};

static struct gv_tries *tries[TRIES_COUNT];

static void begin(void)
{
    for (int i = 0; i < TRIES_COUNT; i++) {
        CU_ASSERT_EQUAL_FATAL(gv_tries_new(gv_usual_tries(16u << 20, 8, 1u << 20), &tries[i]),
                              GV_OK);
    }
}

static void end(void)
{
    for (int i = 0; i < TRIES_COUNT; i++) {
        gv_tries_free(tries[i]);
    }
}

static uint32_t draw_chain(struct gv_prng *prng, uint64_t *chain)
{
    uint32_t count = 1 + (uint32_t)gv_prng_below(prng, BLOCKS_MAX);
    uint64_t name = 1;
    for (uint32_t i = 0; i < count; i++) {
        name =
            (name ^ name >> 31) * UINT64_C(0x9E3779B97F4A7C15) + 1 + (gv_prng_below(prng, 8) == 0);
        chain[i] = name;
    }
    return count;
}

static bool have_same_entries(struct gv_tries *one, struct gv_tries *other)
{
    static const uint64_t urls[WORKERS] = {1, 2, 3};
    struct gv_tries_digest digests[2];
    gv_tries_digest(one, urls, WORKERS, &digests[0]);
    gv_tries_digest(other, urls, WORKERS, &digests[1]);
    return digests[0].lo == digests[1].lo && digests[0].hi == digests[1].hi;
}

static void withdraw(const uint64_t *chain, struct gv_tries_given given, uint64_t wall_ms)
{
    struct gv_operation operation;
    if (given.from < given.upto && given.former_stamp < given.stamp) {
        CU_ASSERT_FATAL(gv_tries_withdraw(tries[ORIGIN], KEY, chain, &given, wall_ms, &operation));
        CU_ASSERT_EQUAL(gv_tries_apply(tries[PEER], &operation, wall_ms), GV_OK);
        CU_ASSERT_EQUAL(gv_tries_apply(tries[PEER], &operation, wall_ms), GV_OK); /* harmless */
    }
}

static void step(struct gv_prng *prng, uint64_t wall_ms)
{
    uint64_t chain[BLOCKS_MAX];
    struct gv_operation operation;
    struct gv_operation watermarks[4];
    struct gv_tries_recall before = {.upto = 0};
    struct gv_tries_recall after = {.upto = 0};
    uint32_t count = draw_chain(prng, chain);
    uint32_t worker = (uint32_t)gv_prng_below(prng, WORKERS);
    (void)gv_tries_recall(tries[ORIGIN], KEY, chain, count, worker, &before);
    bool is_refused = gv_prng_below(prng, 2) == 0;
    if (gv_tries_record(tries[ORIGIN], KEY, chain, count, worker, wall_ms, &operation)) {
        CU_ASSERT_EQUAL(gv_tries_apply(tries[PEER], &operation, wall_ms), GV_OK);
    } else {
        is_refused = false;
    }
    if (is_refused) {
        uint32_t stamp = operation.stamp;
        withdraw(chain, (struct gv_tries_given){worker, before.upto, count, stamp, 0}, wall_ms);
        withdraw(chain,
                 (struct gv_tries_given){worker, before.from, before.upto, stamp, before.stamp},
                 wall_ms);
        (void)gv_tries_recall(tries[ORIGIN], KEY, chain, count, worker, &after);
        CU_ASSERT_EQUAL(after.upto, before.upto);
        CU_ASSERT_EQUAL(after.stamp, before.stamp);
    } else {
        (void)gv_tries_record(tries[SPARED], KEY, chain, count, worker, wall_ms, &operation);
    }
    (void)gv_tries_sweep(tries[ORIGIN], wall_ms, watermarks, 4);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries[ORIGIN], KEY, worker),
                    gv_tries_live_blocks(tries[SPARED], KEY, worker));
}

static void withdrawn_prompt_leaves_no_block_and_no_newer_end_on_any_node(void)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct gv_prng prng;
        uint64_t wall_ms = WALL_MS;
        gv_prng_init(&prng, seed);
        begin();
        for (int i = 0; i < 200; i++) {
            wall_ms += gv_prng_below(&prng, 4000);
            step(&prng, wall_ms);
        }
        CU_ASSERT(have_same_entries(tries[ORIGIN], tries[PEER]));
        GV_ASSERT_THAT(gv_tries_withdrawals(tries[PEER]), >, 100);
        end();
    }
}

/* The second prompt leaves the first in its middle, and has the same stamp. */
static void prompt_that_lost_its_beginning_is_whole_when_it_is_recorded_again(void)
{
    const uint64_t first[] = {1, 2, 3, 4, 5, 6, 7, 8, 9};
    const uint64_t second[] = {1, 2, 3, 4, 5, 6, 17, 18, 19};
    const uint32_t worker = 0;
    struct gv_operation operation;
    uint32_t depth;
    begin();
    CU_ASSERT(gv_tries_record(tries[ORIGIN], KEY, first, 9, worker, WALL_MS, &operation));
    CU_ASSERT(gv_tries_record(tries[ORIGIN], KEY, second, 9, worker, WALL_MS, &operation));
    withdraw(first, (struct gv_tries_given){.upto = 9, .stamp = operation.stamp}, WALL_MS);
    CU_ASSERT(gv_tries_record(tries[ORIGIN], KEY, second, 9, worker, WALL_MS, &operation));
    gv_tries_match(tries[ORIGIN], KEY, second, 9, &worker, 1, &depth);
    CU_ASSERT_EQUAL(depth, 9);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries[ORIGIN], KEY, worker), 9);
    end();
}

static void withdrawals_are_checked(void)
{
    const uint64_t chain[] = {1, 2, 3, 4, 5, 6};
    struct gv_operation operation;
    begin();
    CU_ASSERT(gv_tries_record(tries[ORIGIN], KEY, chain, 6, 0, WALL_MS, &operation));
    struct gv_tries_given given = {.upto = 6, .stamp = operation.stamp};
    CU_ASSERT(gv_tries_withdraw(tries[ORIGIN], KEY, chain, &given, WALL_MS, &operation));
    CU_ASSERT_EQUAL(gv_tries_apply(tries[PEER], &operation, WALL_MS), GV_OK);
    CU_ASSERT_FALSE(gv_tries_has_key(tries[PEER], KEY));
    operation.withdrawn = 7;
    CU_ASSERT_EQUAL(gv_tries_apply(tries[ORIGIN], &operation, WALL_MS), GV_EINVAL);
    operation.withdrawn = 0;
    CU_ASSERT_EQUAL(gv_tries_apply(tries[ORIGIN], &operation, WALL_MS), GV_EINVAL);
    operation.withdrawn = 6;
    operation.former_stamp = operation.stamp;
    CU_ASSERT_EQUAL(gv_tries_apply(tries[ORIGIN], &operation, WALL_MS), GV_EINVAL);
    end();
}

GV_SUITE("model/withdrawals",
         GV_CASE(withdrawn_prompt_leaves_no_block_and_no_newer_end_on_any_node),
         GV_CASE(prompt_that_lost_its_beginning_is_whole_when_it_is_recorded_again),
         GV_CASE(withdrawals_are_checked))
