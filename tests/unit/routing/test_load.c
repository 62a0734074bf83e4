/* test_load.c - reports of engines, measurements of responses, and failed connections. */
#include "grapevine/routing/estimation/load.h"
#include "support/suite.h"

static struct gv_load_table *new_table(void)
{
    struct gv_load_table *table;
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    return table;
}

static void the_newest_report_of_an_engine_is_kept(void)
{
    struct gv_load_table *table = new_table();
    struct gv_load_report report;
    CU_ASSERT_FALSE(gv_load_heard(table, 3, &report));
    struct gv_load_report first = {.at_ms = 1000,
                                   .running = 5,
                                   .waiting = 6,
                                   .foreign = 7,
                                   .usage_permille = 1000,
                                   .used_tokens = 9,
                                   .is_own = true};
    gv_load_hear(table, 3, &first);
    CU_ASSERT_TRUE(gv_load_heard(table, 3, &report));
    CU_ASSERT_EQUAL(report.at_ms, 1000);
    CU_ASSERT_EQUAL(report.running, 5);
    CU_ASSERT_EQUAL(report.waiting, 6);
    CU_ASSERT_EQUAL(report.foreign, 7);
    CU_ASSERT_EQUAL(report.usage_permille, 1000);
    CU_ASSERT_EQUAL(report.used_tokens, 9);
    CU_ASSERT_TRUE(report.is_own);
    struct gv_load_report same = {.at_ms = 1000, .running = 1};
    gv_load_hear(table, 3, &same);
    CU_ASSERT_TRUE(gv_load_heard(table, 3, &report));
    CU_ASSERT_EQUAL(report.running, 5);
    struct gv_load_report newer = {.at_ms = 1001, .usage_permille = GV_LOAD_USAGE_UNKNOWN};
    gv_load_hear(table, 3, &newer);
    CU_ASSERT_TRUE(gv_load_heard(table, 3, &report));
    CU_ASSERT_EQUAL(report.running, 0);
    CU_ASSERT_EQUAL(report.usage_permille, GV_LOAD_USAGE_UNKNOWN);
    CU_ASSERT_FALSE(report.is_own);
    CU_ASSERT_FALSE(gv_load_heard(table, 4, &report));
    gv_load_free(table);
}

static void sums_over_prompts_are_halved_beyond_their_limit(void)
{
    struct gv_load_table *table = new_table();
    gv_load_note_prompt(table, 1, 400, 100);
    gv_load_note_prompt(table, 1, 0, 100);                 /* no bytes */
    gv_load_note_prompt(table, 1, 100, 0);                 /* no tokens */
    gv_load_note_prompt(table, 1, 100, UINT64_C(1) << 40); /* too many tokens */
    struct gv_load_prompts prompts = gv_load_own_prompts(table, 1);
    CU_ASSERT_EQUAL(prompts.bytes, 400);
    CU_ASSERT_EQUAL(prompts.tokens, 100);
    const struct gv_load_served served = {.tokens = 0};
    for (uint32_t i = 1; i < GV_HALF_LIFE_ANSWERS; i++) {
        gv_load_note_served(table, 1, &served);
    }
    CU_ASSERT_EQUAL(gv_load_own_prompts(table, 1).tokens, 100);
    gv_load_note_served(table, 1, &served);
    prompts = gv_load_own_prompts(table, 1);
    CU_ASSERT_EQUAL(prompts.tokens, 50);
    CU_ASSERT_EQUAL(prompts.bytes, 200);
    gv_load_free(table);
}

static double prefill_after(struct gv_load_table *table, struct gv_load_served served)
{
    gv_load_note_served(table, 1, &served);
    struct gv_load_prompts sums = gv_load_own_prompts(table, 1);
    return gv_prefill_speed(sums.prefill_bytes, sums.prefill_us);
}

static void a_sample_of_prefill_is_a_lower_bound_of_the_speed(void)
{
    static const struct {
        struct gv_load_served served;
        double speed;
    } rows[] = {
        {{.missing_bytes = 1279, .is_stream = true}, 0},
        {{.missing_bytes = 1280, .is_stream = true}, 1.25},
        {{.missing_bytes = 8000, .tokens = 11}, 8},
        {{.missing_bytes = 8000, .tokens = 12}, 0},
        {{.missing_bytes = 8000}, 0}, /* the length of the answer is not known */
        {{.missing_bytes = 8000, .is_stream = true, .load = 3, .queued_bytes = 24000}, 32},
        {{.missing_bytes = 8000, .is_stream = true, .load = 1, .queued_bytes = 24000}, 16},
        {{.missing_bytes = 8000, .load = 3, .queued_bytes = 24000, .tokens = 1, .backlog_ms = 1000},
         16},
        {{.missing_bytes = 8000, .load = 3, .queued_bytes = 24000, .tokens = 1, .backlog_ms = 9000},
         8}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_load_table *table = new_table();
        struct gv_load_served served = rows[i].served;
        served.first_us = served.total_us = 1000000;
        CU_ASSERT_EQUAL(prefill_after(table, served), rows[i].speed);
        gv_load_free(table);
    }
}

static void only_requests_that_found_no_queue_lower_the_prefill_speed(void)
{
    struct gv_load_table *table = new_table();
    struct gv_load_served served = {.missing_bytes = 64000, .is_stream = true, .first_us = 1000000};
    CU_ASSERT_EQUAL(prefill_after(table, served), 64);
    served.first_us *= 4;
    for (served.queued_bytes = 100; served.queued_bytes > 0; served.queued_bytes--) {
        CU_ASSERT_EQUAL(prefill_after(table, served), 64);
    }
    GV_ASSERT_THAT(prefill_after(table, served), >, 60);
    for (int i = 0; i < 2 * (int)GV_HALF_LIFE_ANSWERS; i++) {
        gv_load_note_served(table, 1, &served);
    }
    CU_ASSERT_EQUAL(prefill_after(table, served), 16);
    gv_load_free(table);
}

static void token_times_are_recorded_with_the_batch_size(void)
{
    struct gv_load_table *table = new_table();
    struct gv_load_served served = {
        .load = 6, .is_stream = true, .first_us = 1000, .total_us = 11000, .tokens = 11};
    gv_load_set_remote(table, 2, 2, 0);
    gv_load_note_served(table, 2, &served); /* 6 requests at the start, 2 now */
    struct gv_service_sums sums = gv_load_own_prompts(table, 2).service;
    CU_ASSERT_EQUAL(sums.of[GV_SERVICE_ANSWERS], 1);
    CU_ASSERT_EQUAL(sums.of[GV_SERVICE_TOKENS], 10);
    CU_ASSERT_EQUAL(sums.of[GV_SERVICE_US], 10000);
    CU_ASSERT_EQUAL(sums.of[GV_SERVICE_BESIDE], 40);
    /* A response in one piece: 32,000 bytes at the default of 32 per ms take one second of prefill.
     */
    served = (struct gv_load_served){.missing_bytes = 32000, .total_us = 1500000, .tokens = 11};
    gv_load_note_served(table, 3, &served);
    CU_ASSERT_EQUAL(gv_load_own_prompts(table, 3).service.of[GV_SERVICE_US], 500000);
    served.total_us = 900000; /* less time than the prefill alone should take */
    gv_load_note_served(table, 3, &served);
    CU_ASSERT_EQUAL(gv_load_own_prompts(table, 3).service.of[GV_SERVICE_ANSWERS], 1);
    gv_load_free(table);
}

static void a_failed_connection_is_reported_once(void)
{
    struct gv_load_table *table = new_table();
    CU_ASSERT_FALSE(gv_load_take_suspicion(table, 2));
    gv_load_suspect(table, 2);
    gv_load_suspect(table, 2);
    CU_ASSERT_FALSE(gv_load_take_suspicion(table, 1));
    CU_ASSERT_TRUE(gv_load_take_suspicion(table, 2));
    CU_ASSERT_FALSE(gv_load_take_suspicion(table, 2));
    gv_load_free(table);
}

/* Each end lies elsewhere in a page. */
static void trimming_keeps_the_workers_below_the_end_and_the_table_usable(void)
{
    struct gv_load_table *table = new_table();
    for (uint32_t end = 1; end <= 130; end++) {
        gv_load_take(table, end - 1, 7);
        gv_load_note_prompt(table, end - 1, 40, 10);
        gv_load_trim(table, end);
        for (uint32_t i = 0; i < end; i++) {
            CU_ASSERT_EQUAL(gv_load_get(table, i).own_bytes, 7);
            CU_ASSERT_EQUAL(gv_load_own_prompts(table, i).tokens, 10);
        }
    }
    gv_load_trim(table, GV_WORKERS_MAX);
    gv_load_free(table);
}

GV_SUITE("routing/load", GV_CASE(the_newest_report_of_an_engine_is_kept),
         GV_CASE(sums_over_prompts_are_halved_beyond_their_limit),
         GV_CASE(a_sample_of_prefill_is_a_lower_bound_of_the_speed),
         GV_CASE(only_requests_that_found_no_queue_lower_the_prefill_speed),
         GV_CASE(token_times_are_recorded_with_the_batch_size),
         GV_CASE(a_failed_connection_is_reported_once),
         GV_CASE(trimming_keeps_the_workers_below_the_end_and_the_table_usable))
