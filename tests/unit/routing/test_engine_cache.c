/* test_engine_cache.c - how much an engine caches, estimated from its answers. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/estimation/engine_cache.h"
#include "support/suite.h"

#include <string.h>

#define TOLD 10000u

static struct gv_engine_cache cache;

static void begin(void)
{
    memset((void *)&cache, 0, sizeof cache);
}

static void note(uint32_t count, uint64_t depth, bool is_hit)
{
    const struct gv_cache_sample sample = {.distance = depth, .has_events = true};
    for (uint32_t i = 0; i < count; i++) {
        if (is_hit) {
            gv_engine_cache_note_hit(&cache, &sample);
        } else {
            CU_ASSERT_EQUAL(gv_engine_cache_note_miss(&cache, &sample), 0);
        }
    }
}

/* `count` prompts, given up to `spread` blocks ago, to an engine that holds `size` blocks and
 * misses the share `stray` of these, too. */
static void ask_straying(uint32_t count, uint64_t spread, uint64_t size, double stray)
{
    struct gv_prng prng;
    gv_prng_init(&prng, size);
    for (uint32_t i = 0; i < count; i++) {
        uint64_t depth = gv_prng_below(&prng, spread) + 100;
        note(1, depth, depth <= size && gv_prng_unit(&prng) >= stray);
    }
}

static void ask(uint32_t count, uint64_t spread, uint64_t size)
{
    ask_straying(count, spread, size, 0);
}

static struct gv_cache_size size_now(void)
{
    return gv_engine_cache_size(&cache, TOLD, true);
}

static uint64_t estimate(void)
{
    return gv_cache_size_blocks(size_now(), TOLD);
}

static bool is_near(uint64_t value, uint64_t expected)
{
    return value >= expected * 8 / 10 && value <= expected * 12 / 10;
}

static void an_engine_that_holds_what_it_reports_keeps_its_capacity(void)
{
    begin();
    CU_ASSERT_EQUAL(estimate(), TOLD);
    ask(400, 2 * TOLD, TOLD);
    CU_ASSERT_EQUAL(estimate(), TOLD);
}

static void an_engine_that_holds_less_is_found_out(void)
{
    static const uint64_t parts[] = {2, 4, 20};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        begin();
        ask(400, TOLD, TOLD / parts[i]);
        CU_ASSERT_TRUE(is_near(estimate(), TOLD / parts[i]));
    }
}

/* Only prompts up to twice the assumed size are remembered, so it takes steps. */
static void an_engine_that_holds_four_times_as_much_is_found_out(void)
{
    uint64_t assumed = TOLD;
    begin();
    for (int i = 0; i < 6; i++) {
        ask(200, 2 * assumed, 4 * TOLD);
        assumed = estimate();
    }
    CU_ASSERT_TRUE(is_near(assumed, 4 * TOLD));
}

static void a_single_miss_or_hit_changes_nothing(void)
{
    begin();
    note(100, TOLD / 8, true);
    note(1, TOLD / 4, false);
    CU_ASSERT_EQUAL(estimate(), TOLD);
    begin();
    note(1, 2 * TOLD, true);
    CU_ASSERT_EQUAL(estimate(), TOLD);
}

static void misses_at_all_depths_are_no_sign_of_eviction(void)
{
    for (int percent = 10; percent <= 70; percent += 20) {
        begin();
        ask_straying(400, TOLD - 200, TOLD, percent / 100.0);
        CU_ASSERT_EQUAL(estimate(), TOLD);
        begin();
        ask_straying(400, TOLD, TOLD / 2, percent / 100.0);
        CU_ASSERT_TRUE(is_near(estimate(), TOLD / 2));
    }
}

/* It has a prompt that alone is longer than what it reports. */
static void cache_is_open_ended_until_misses_show_where_it_ends(void)
{
    begin();
    note(5, 2 * TOLD, true);
    CU_ASSERT_TRUE(is_near(estimate(), 2 * TOLD));
    CU_ASSERT_FALSE(gv_engine_cache_evicts(&cache));
    note(4, 3 * TOLD, false);
    CU_ASSERT_TRUE(is_near(estimate(), 2 * TOLD));
    CU_ASSERT_TRUE(gv_engine_cache_evicts(&cache));
}

static void without_a_report_only_a_found_end_is_an_estimate(void)
{
    begin();
    ask(100, TOLD / 200, TOLD / 100 + 100);
    CU_ASSERT_EQUAL(gv_engine_cache_size(&cache, TOLD, false).weight, 0);
    ask(100, TOLD / 20, TOLD / 100 + 100);
    CU_ASSERT_TRUE(is_near(gv_cache_size_blocks(gv_engine_cache_size(&cache, TOLD, false), TOLD),
                           TOLD / 100 + 100));
}

static void the_estimate_follows_an_engine_that_changes(void)
{
    begin();
    for (int i = 0; i < 20; i++) {
        ask(200, 2 * TOLD, TOLD / 4);
        (void)estimate();
    }
    CU_ASSERT_TRUE(is_near(estimate(), TOLD / 4));
    for (int i = 0; i < 20; i++) {
        ask(200, 2 * TOLD, TOLD);
        (void)estimate();
    }
    CU_ASSERT_TRUE(is_near(estimate(), TOLD));
}

static void note_uncached(uint64_t depth)
{
    const struct gv_cache_sample sample = {
        .distance = depth, .capacity = TOLD, .is_reported = true, .is_uncached = true};
    CU_ASSERT_EQUAL(gv_engine_cache_note_miss(&cache, &sample), 0);
}

static void an_engine_that_never_has_anything_caches_nothing(void)
{
    begin();
    for (uint32_t i = 0; i < GV_ENOUGH_ANSWERS; i++) {
        CU_ASSERT_FALSE(gv_cache_size_is_off(size_now()));
        note_uncached(TOLD / 8);
        CU_ASSERT_EQUAL(estimate(), TOLD); /* it keeps its share, for when caching is enabled */
    }
    CU_ASSERT_TRUE(gv_cache_size_is_off(size_now()));
    gv_engine_cache_note_caching(&cache);
    CU_ASSERT_FALSE(gv_cache_size_is_off(size_now()));
    CU_ASSERT_EQUAL(estimate(), TOLD);
}

/* Prompts that come again after more than the engine can hold prove nothing. */
static void a_cache_that_is_too_small_is_not_disabled(void)
{
    begin();
    for (int i = 0; i < 100; i++) {
        note_uncached(TOLD + 100);
    }
    CU_ASSERT_FALSE(gv_cache_size_is_off(size_now()));
    CU_ASSERT_EQUAL(estimate(), TOLD);
}

/* It thrashes, so there is no hit. */
static void misses_alone_bound_the_size_of_an_engine_that_reports_too_much(void)
{
    begin();
    for (int i = 0; i < 100; i++) {
        note_uncached(TOLD / 8 + 1);
    }
    CU_ASSERT_FALSE(gv_cache_size_is_off(size_now()));
    CU_ASSERT_TRUE(is_near(estimate(), TOLD / 8));
}

static void events_outweigh_the_estimates_of_all_nodes(void)
{
    struct gv_cache_size sum = gv_cache_size_of(500, GV_CACHE_SURE);
    for (int i = 0; i < 8; i++) {
        struct gv_cache_size other = gv_cache_size_of(TOLD, 512);
        sum.weight += other.weight;
        sum.level += other.level;
    }
    uint64_t blocks = gv_cache_size_blocks(sum, TOLD);
    CU_ASSERT_TRUE(is_near(blocks, 500));
}

static void ports_are_read_from_text_and_labels(void)
{
    static const struct {
        const char *text;
        bool is_good;
        struct gv_kv_ports ports;
    } rows[] = {{"5557", true, {5557, 0}},      {"5557/5558", true, {5557, 5558}},
                {"65535/1", true, {65535, 1}},  {"65536", false, {0, 0}},
                {"0", false, {0, 0}},           {"", false, {0, 0}},
                {"5557/", false, {0, 0}},       {"/5557", false, {0, 0}},
                {"5557/5558/1", false, {0, 0}}, {"tcp://x:5557", false, {0, 0}}};
    struct gv_kv_ports ports;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        ports = (struct gv_kv_ports){0, 0};
        CU_ASSERT_EQUAL(gv_kv_ports_parse(gv_slice_text(rows[i].text), &ports), rows[i].is_good);
        CU_ASSERT_EQUAL(ports.events, rows[i].ports.events);
        CU_ASSERT_EQUAL(ports.replay, rows[i].ports.replay);
    }
    static struct gv_worker worker;
    gv_worker_blank(&worker);
    CU_ASSERT_FALSE(gv_kv_ports_of(&worker, &ports));
    strcpy(worker.labels, "{\"a\":\"x\\\"kv_events\\\":\\\"1\",\"kv_events\":\"7001/7002\"}");
    CU_ASSERT_TRUE(gv_kv_ports_of(&worker, &ports));
    CU_ASSERT_EQUAL(ports.events, 7001);
    CU_ASSERT_EQUAL(ports.replay, 7002);
    strcpy(worker.labels, "{\"a\":\"x\\\"kv_events\\\":\\\"1\"}");
    CU_ASSERT_FALSE(gv_kv_ports_of(&worker, &ports));
}

static uint64_t heard(struct gv_cache_events events, uint64_t live)
{
    return gv_cache_size_blocks(gv_engine_cache_size_heard(&cache, &events, 1, TOLD, live), TOLD);
}

static void events_give_the_size_of_all_tiers_once_blocks_are_dropped(void)
{
    struct gv_cache_events events = {.tokens = {TOLD / 8, TOLD / 8}};
    begin();
    CU_ASSERT_EQUAL(heard(events, 0), TOLD);
    events.watermark = 1000;
    CU_ASSERT_TRUE(is_near(heard(events, 0), TOLD / 4));
    CU_ASSERT_TRUE(is_near(heard(events, TOLD / 2), TOLD / 2)); /* what the watermark left stays */
    CU_ASSERT_TRUE(is_near(heard(events, 9 * TOLD), 2 * TOLD));
    events.is_backlogged = true;
    CU_ASSERT_TRUE(is_near(heard(events, TOLD / 2), TOLD / 4));
}

GV_SUITE("routing/engine_cache", GV_CASE(an_engine_that_holds_what_it_reports_keeps_its_capacity),
         GV_CASE(an_engine_that_holds_less_is_found_out),
         GV_CASE(an_engine_that_holds_four_times_as_much_is_found_out),
         GV_CASE(a_single_miss_or_hit_changes_nothing),
         GV_CASE(misses_at_all_depths_are_no_sign_of_eviction),
         GV_CASE(cache_is_open_ended_until_misses_show_where_it_ends),
         GV_CASE(without_a_report_only_a_found_end_is_an_estimate),
         GV_CASE(the_estimate_follows_an_engine_that_changes),
         GV_CASE(an_engine_that_never_has_anything_caches_nothing),
         GV_CASE(a_cache_that_is_too_small_is_not_disabled),
         GV_CASE(misses_alone_bound_the_size_of_an_engine_that_reports_too_much),
         GV_CASE(events_outweigh_the_estimates_of_all_nodes),
         GV_CASE(ports_are_read_from_text_and_labels),
         GV_CASE(events_give_the_size_of_all_tiers_once_blocks_are_dropped))
