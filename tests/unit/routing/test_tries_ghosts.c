/*
 * test_tries_ghosts.c - entries beyond a worker's capacity: not counted as cached, but remembered.
 */
#include "support/usual_limits.h"
#include "unit/routing/tries_fixture.h"

#define PROMPTS 40
#define BLOCKS  10

static void fill_chain(uint64_t chain[BLOCKS], uint64_t prompt)
{
    for (uint64_t i = 0; i < BLOCKS; i++) {
        chain[i] = 1000 + prompt * BLOCKS + i;
    }
}

/* 40 prompts of 10 blocks, one per second, for a worker with room for 100 blocks. */
static struct gv_tries *filled(void)
{
    struct gv_tries_limits limits = gv_usual_tries(1 << 20, 16, 100);
    limits.ghost_percent = 100;
    struct gv_tries *tries;
    struct gv_operation op;
    uint64_t chain[BLOCKS];
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &tries), GV_OK);
    for (uint64_t i = 0; i < PROMPTS; i++) {
        fill_chain(chain, i);
        CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, BLOCKS, 1, WALL(1000 + i), &op));
    }
    return tries;
}

static uint32_t depth_of_prompt(struct gv_tries *tries, uint64_t prompt)
{
    uint64_t chain[BLOCKS];
    fill_chain(chain, prompt);
    return depth_of(tries, KEY, chain, BLOCKS, 1);
}

static bool recall(struct gv_tries *tries, uint64_t prompt, struct gv_tries_recall *found)
{
    uint64_t chain[BLOCKS];
    fill_chain(chain, prompt);
    return gv_tries_recall(tries, KEY, chain, BLOCKS, 1, found);
}

static void what_exceeds_the_capacity_is_remembered_for_a_while(void)
{
    struct gv_tries *tries = filled();
    struct gv_operation made[4];
    struct gv_tries_recall found;
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1060), made, 4), 1);
    CU_ASSERT_EQUAL(made[0].stamp, 1019); /* 200 of 400 blocks are forgotten */
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), 100);
    CU_ASSERT_EQUAL(gv_tries_live_blocks(tries, KEY, 1), 200);
    CU_ASSERT_EQUAL(depth_of_prompt(tries, 30), BLOCKS);
    CU_ASSERT_EQUAL(depth_of_prompt(tries, 29), 0); /* a ghost */
    CU_ASSERT_TRUE(recall(tries, 29, &found));
    CU_ASSERT_EQUAL(found.upto, BLOCKS);
    CU_ASSERT_EQUAL(found.newer, 100);
    CU_ASSERT_TRUE(recall(tries, 39, &found));
    CU_ASSERT_EQUAL(found.newer, 0);
    CU_ASSERT_FALSE(recall(tries, 19, &found));
    gv_tries_free(tries);
}

static void ghosts_live_again_when_the_capacity_grows(void)
{
    struct gv_tries *tries = filled();
    struct gv_operation made[4];
    (void)gv_tries_sweep(tries, WALL(1060), made, 4);
    gv_tries_set_capacity(tries, 1, 150);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1061), made, 4), 0);
    CU_ASSERT_EQUAL(depth_of_prompt(tries, 25), BLOCKS);
    CU_ASSERT_EQUAL(depth_of_prompt(tries, 24), 0);
    gv_tries_set_capacity(tries, 1, 1000);
    CU_ASSERT_EQUAL(gv_tries_sweep(tries, WALL(1062), made, 4), 0);
    CU_ASSERT_EQUAL(depth_of_prompt(tries, 20), BLOCKS);
    CU_ASSERT_EQUAL(gv_tries_worker_blocks(tries, KEY, 1), 200);
    gv_tries_free(tries);
}

static void a_ghost_that_is_given_again_lives(void)
{
    struct gv_tries *tries = filled();
    struct gv_operation made[4];
    struct gv_operation op;
    struct gv_tries_recall found;
    uint64_t chain[BLOCKS];
    (void)gv_tries_sweep(tries, WALL(1060), made, 4);
    fill_chain(chain, 22);
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, BLOCKS, 1, WALL(1060), &op));
    CU_ASSERT_EQUAL(op.kind, GV_OPERATION_INSERT); /* other nodes may have forgotten it */
    CU_ASSERT_EQUAL(op.count, BLOCKS);
    CU_ASSERT_EQUAL(depth_of_prompt(tries, 22), BLOCKS);
    CU_ASSERT_TRUE(recall(tries, 22, &found));
    CU_ASSERT_EQUAL(found.newer, 0);
    gv_tries_free(tries);
}

static void an_engine_that_drops_blocks_evicts_what_is_older(void)
{
    struct gv_tries *tries = filled();
    struct gv_operation made[4];
    CU_ASSERT_EQUAL(gv_tries_evict(tries, 1, 999, WALL(1060), made, 4), 0);
    CU_ASSERT_EQUAL(gv_tries_evict(tries, 2, 1020, WALL(1060), made, 4), 0);
    CU_ASSERT_EQUAL(gv_tries_evict(tries, 1, 1020, WALL(1060), made, 4), 1);
    CU_ASSERT_EQUAL(made[0].kind, GV_OPERATION_REMOVE);
    CU_ASSERT_EQUAL(made[0].stamp, 1020);
    CU_ASSERT_EQUAL(depth_of_prompt(tries, 20), 0);
    CU_ASSERT_EQUAL(depth_of_prompt(tries, 21), BLOCKS);
    CU_ASSERT_EQUAL(gv_tries_evict(tries, 1, 1020, WALL(1061), made, 4), 0); /* nothing new */
    gv_tries_free(tries);
}

static void a_prompt_that_is_withdrawn_within_the_least_age_has_pushed_nothing_out(void)
{
    static uint64_t chain[1000];
    for (uint64_t age_s = 9; age_s <= 10; age_s++) {
        struct gv_tries *tries = filled();
        struct gv_operation made[4];
        for (uint64_t i = 0; i < 1000; i++) {
            chain[i] = 1000000 + i;
        }
        CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, 1000, 1, WALL(1060), made));
        (void)gv_tries_sweep(tries, WALL(1060 + age_s), made, 4);
        struct gv_tries_given given = {.worker = 1, .upto = 1000, .stamp = 1060};
        CU_ASSERT_TRUE(gv_tries_withdraw(tries, KEY, chain, &given, WALL(1060 + age_s), made));
        (void)gv_tries_sweep(tries, WALL(1060 + age_s), made, 4);
        CU_ASSERT_EQUAL(depth_of_prompt(tries, 30), age_s < 10 ? BLOCKS : 0);
        gv_tries_free(tries);
    }
}

/* The first half of a prompt was used again later: only the rest is as old as it was. */
static void the_oldest_part_of_a_prompt_is_recalled(void)
{
    struct gv_tries *tries = filled();
    struct gv_operation op;
    struct gv_tries_recall found;
    uint64_t chain[BLOCKS];
    fill_chain(chain, 10);
    chain[4] = 7;
    CU_ASSERT_TRUE(gv_tries_record(tries, KEY, chain, 5, 1, WALL(1050), &op));
    CU_ASSERT_TRUE(recall(tries, 10, &found));
    CU_ASSERT_EQUAL(found.from, 4);
    CU_ASSERT_EQUAL(found.upto, BLOCKS);
    GV_ASSERT_THAT(found.newer, >, 285);
    gv_tries_free(tries);
}

GV_SUITE("routing/tries ghosts", GV_CASE(what_exceeds_the_capacity_is_remembered_for_a_while),
         GV_CASE(ghosts_live_again_when_the_capacity_grows),
         GV_CASE(a_ghost_that_is_given_again_lives),
         GV_CASE(an_engine_that_drops_blocks_evicts_what_is_older),
         GV_CASE(the_oldest_part_of_a_prompt_is_recalled),
         GV_CASE(a_prompt_that_is_withdrawn_within_the_least_age_has_pushed_nothing_out))
