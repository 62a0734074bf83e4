/* test_kv_blocks.c - what an engine holds, and how recently used are the blocks that it drops. */
#include "kvevents/kv_backlog.h"
#include "kvevents/kv_blocks.h"
#include "support/suite.h"

static struct gv_kv_blocks blocks;

/* Blocks `first` to `first + count - 1`, after `parent`. */
static void store(uint64_t parent, uint64_t first, uint32_t count, uint32_t now_s)
{
    struct gv_kv_event event = {
        .kind = GV_KV_STORED, .parent = parent, .block_tokens = 16, .count = count};
    for (uint32_t i = 0; i < count; i++) {
        event.hashes[i] = first + i;
    }
    gv_kv_blocks_begin(&blocks);
    gv_kv_blocks_apply(&blocks, &event, now_s);
}

/* The last one first, as engines do. */
static void drop(uint64_t first, uint32_t count, enum gv_tier medium)
{
    struct gv_kv_event event = {.kind = GV_KV_REMOVED, .medium = medium, .count = 1};
    for (uint32_t i = count; i > 0; i--) {
        event.hashes[0] = first + i - 1;
        gv_kv_blocks_apply(&blocks, &event, 0);
    }
}

static uint32_t watermark(void)
{
    uint32_t stamp = 0;
    return gv_kv_blocks_watermark(&blocks, &stamp) ? stamp : 0;
}

static void dropped_blocks_tell_the_watermark(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 100, 10, 1000);
    store(0, 200, 10, 1100);
    store(0, 300, 10, 1200);
    CU_ASSERT_EQUAL(watermark(), 0);
    CU_ASSERT_EQUAL(gv_kv_blocks_tokens(&blocks, GV_TIER_DEVICE), 30 * 16);
    drop(100, 10, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1000);
    drop(200, 10, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1100);
    CU_ASSERT_EQUAL(gv_kv_blocks_tokens(&blocks, GV_TIER_DEVICE), 10 * 16);
    drop(500, 10, GV_TIER_DEVICE); /* never heard of */
    CU_ASSERT_EQUAL(gv_kv_blocks_tokens(&blocks, GV_TIER_DEVICE), 10 * 16);
    gv_kv_blocks_deinit(&blocks);
}

/* A conversation from 1000 goes on at 1500: then its first turn was used, too. */
static void a_successor_shows_that_a_block_was_used_again(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 100, 10, 1000);
    store(109, 110, 4, 1010);
    store(113, 120, 10, 1500);
    drop(120, 10, GV_TIER_DEVICE);
    drop(100, 14, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1500);
    gv_kv_blocks_deinit(&blocks);
}

static void an_answer_is_as_old_as_its_prompt(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 100, 10, 1000);
    for (uint32_t i = 0; i < 20; i++) { /* told block by block while it is generated */
        store(109 + i, 110 + i, 1, 1003 + 3 * i);
    }
    drop(110, 20, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1000);
    gv_kv_blocks_deinit(&blocks);
}

/* An agent that asks again at once, with short answers: each of its prompts counts as a use. */
static void quick_turns_are_uses(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 100, 10, 1000);
    for (uint32_t i = 0; i < 100; i++) {
        store(109 + 3 * i, 110 + 3 * i, 3, 1003 + 3 * i);
    }
    drop(100, 310, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1300);
    gv_kv_blocks_deinit(&blocks);
}

static void a_block_counts_in_its_nearest_medium(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 100, 10, 1000);
    struct gv_kv_event copy = {.kind = GV_KV_STORED,
                               .medium = GV_TIER_HOST,
                               .block_tokens = 16,
                               .count = 1,
                               .hashes = {105}};
    gv_kv_blocks_apply(&blocks, &copy, 1900);
    CU_ASSERT_EQUAL(gv_kv_blocks_tokens(&blocks, GV_TIER_HOST), 0);
    drop(100, 10, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(gv_kv_blocks_tokens(&blocks, GV_TIER_DEVICE), 0);
    CU_ASSERT_EQUAL(gv_kv_blocks_tokens(&blocks, GV_TIER_HOST), 16);
    store(0, 200, 2, 1800);
    CU_ASSERT_EQUAL(watermark(), 0); /* vLLM may name a copy of many blocks by one of them */
    drop(105, 1, GV_TIER_HOST);
    CU_ASSERT_EQUAL(gv_kv_blocks_tokens(&blocks, GV_TIER_HOST), 0);
    GV_ASSERT_THAT(watermark() - 1000, <=, 4); /* the copy was made later, but not used */
    gv_kv_blocks_deinit(&blocks);
}

static void removals_of_another_group_of_layers_are_ignored(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 100, 1, 1000);
    struct gv_kv_event other = {.kind = GV_KV_REMOVED, .group = 1, .count = 1, .hashes = {100}};
    gv_kv_blocks_apply(&blocks, &other, 1001);
    CU_ASSERT_EQUAL(gv_kv_blocks_tokens(&blocks, GV_TIER_DEVICE), 16);
    gv_kv_blocks_deinit(&blocks);
}

/* Ten times as many blocks as there is room for: a sample stands for all. */
static void a_large_cache_is_sampled(void)
{
    gv_kv_blocks_init(&blocks);
    blocks.max = 1024;
    for (uint32_t i = 0; i < 200; i++) {
        store(0, 1000 + i * 50, 50, 1000 + i);
    }
    GV_ASSERT_THAT(blocks.count, <=, 1024);
    double tokens = (double)gv_kv_blocks_tokens(&blocks, GV_TIER_DEVICE);
    GV_ASSERT_THAT(tokens, >, 0.8 * 10000 * 16);
    GV_ASSERT_THAT(tokens, <, 1.2 * 10000 * 16);
    for (uint32_t i = 0; i < 100; i++) {
        drop(1000 + i * 50, 50, GV_TIER_DEVICE);
    }
    GV_ASSERT_BETWEEN(watermark(), 1050, 1099);
    tokens = (double)gv_kv_blocks_tokens(&blocks, GV_TIER_DEVICE);
    GV_ASSERT_THAT(tokens, >, 0.8 * 5000 * 16);
    GV_ASSERT_THAT(tokens, <, 1.2 * 5000 * 16);
    gv_kv_blocks_deinit(&blocks);
}

/* An engine drops the end of a prompt first. The prompt counts as dropped when most of it is. */
static void half_a_prompt_is_still_there(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 100, 10, 1000);
    store(0, 200, 100, 1100);
    drop(100, 10, GV_TIER_DEVICE);
    drop(251, 49, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1000);
    drop(249, 2, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1100);
    gv_kv_blocks_deinit(&blocks);
}

/* What was dropped and computed again is there. */
static void a_prompt_that_is_used_again_is_not_old(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 100, 100, 1000);
    store(0, 300, 100, 1100);
    drop(120, 80, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1000);
    store(119, 120, 80, 1200);
    drop(300, 60, GV_TIER_DEVICE);
    CU_ASSERT_EQUAL(watermark(), 1100);
    gv_kv_blocks_deinit(&blocks);
}

static void nothing_is_left_when_all_is_dropped(void)
{
    gv_kv_blocks_init(&blocks);
    for (uint32_t i = 0; i < 1000; i++) {
        store(i % 3 == 0 ? 0 : 1000 + i * 7 - 1, 1000 + i * 7, 7, 1000 + i);
    }
    for (uint32_t i = 1000; i > 0; i--) {
        drop(1000 + (i - 1) * 7, 7, GV_TIER_DEVICE);
    }
    CU_ASSERT_EQUAL(blocks.count, 0);
    CU_ASSERT_EQUAL(blocks.run_count, 0);
    gv_kv_blocks_deinit(&blocks);
}

/* A long prompt is sent again and again, of which events say nothing. */
static void blocks_that_are_only_hit_do_not_hold_the_watermark_back(void)
{
    gv_kv_blocks_init(&blocks);
    store(0, 5000, 200, 900);
    for (uint32_t i = 0; i < 30; i++) {
        store(0, 100 + i * 2, 2, 1000 + i);
    }
    for (uint32_t i = 0; i < 20; i++) {
        drop(100 + i * 2, 2, GV_TIER_DEVICE);
    }
    GV_ASSERT_THAT(watermark(), >=, 1010);
    GV_ASSERT_THAT(watermark(), <, 1020);
    gv_kv_blocks_deinit(&blocks);
}

static void copies_that_are_told_one_by_one_do_not_thin_the_sample(void)
{
    gv_kv_blocks_init(&blocks);
    blocks.max = 1024;
    for (uint64_t i = 0; i < 20000; i++) {
        struct gv_kv_event copy = {.kind = GV_KV_STORED,
                                   .medium = GV_TIER_HOST,
                                   .block_tokens = 1,
                                   .count = 1,
                                   .hashes = {i + 1}};
        gv_kv_blocks_apply(&blocks, &copy, 1000);
    }
    CU_ASSERT_DOUBLE_EQUAL((double)gv_kv_blocks_tokens(&blocks, GV_TIER_HOST), 20000, 2000);
    gv_kv_blocks_deinit(&blocks);
}

/* Blocks stay for 160 s, so a queue is long after 10 s. */
static void a_long_queue_suspends_the_watermark_until_it_has_passed(void)
{
    struct gv_kv_backlog backlog = {0};
    CU_ASSERT_FALSE(gv_kv_backlog_note(&backlog, true, 0, 1000));
    CU_ASSERT_FALSE(gv_kv_backlog_note(&backlog, true, 849, 1009));
    CU_ASSERT_TRUE(gv_kv_backlog_note(&backlog, true, 850, 1010));
    CU_ASSERT_TRUE(gv_kv_backlog_note(&backlog, false, 1010, 1170));
    CU_ASSERT_FALSE(gv_kv_backlog_note(&backlog, true, 1011, 1171));
}

GV_SUITE("kvevents/kv_blocks", GV_CASE(dropped_blocks_tell_the_watermark),
         GV_CASE(a_successor_shows_that_a_block_was_used_again),
         GV_CASE(an_answer_is_as_old_as_its_prompt), GV_CASE(quick_turns_are_uses),
         GV_CASE(a_block_counts_in_its_nearest_medium),
         GV_CASE(removals_of_another_group_of_layers_are_ignored),
         GV_CASE(a_large_cache_is_sampled), GV_CASE(half_a_prompt_is_still_there),
         GV_CASE(a_prompt_that_is_used_again_is_not_old),
         GV_CASE(nothing_is_left_when_all_is_dropped),
         GV_CASE(blocks_that_are_only_hit_do_not_hold_the_watermark_back),
         GV_CASE(copies_that_are_told_one_by_one_do_not_thin_the_sample),
         GV_CASE(a_long_queue_suspends_the_watermark_until_it_has_passed))
