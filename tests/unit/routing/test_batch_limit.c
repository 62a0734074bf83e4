/* test_batch_limit.c - an engine's batch limit, from its prior and its reports. */
#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/estimation/load.h"
#include "support/suite.h"

static struct gv_load_table *table;

static void hear(uint32_t running, uint32_t waiting, uint32_t usage_permille)
{
    static uint64_t at_ms;
    struct gv_load_report report = {
        .at_ms = ++at_ms, .running = running, .waiting = waiting, .usage_permille = usage_permille};
    gv_load_hear(table, 0, &report);
}

static bool is_limit(uint32_t requests, enum gv_source source)
{
    return gv_batch_limit_of(table, 0).requests == requests &&
           gv_load_belief(table, 0).batch_source == source;
}

static void a_limit_needs_two_reports_and_survives_an_error_of_one(void)
{
    static const struct {
        uint32_t running, waiting, limit;
    } reports[] = {{3, 1, GV_LOAD_SLOTS_UNKNOWN}, {3, 2, 3}, {4, 0, 4}, {1, 0, 4}, {3, 1, 4},
                   {6, 0, GV_LOAD_SLOTS_UNKNOWN}};
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    for (size_t i = 0; i < sizeof reports / sizeof reports[0]; i++) {
        hear(reports[i].running, reports[i].waiting, 0);
        CU_ASSERT_EQUAL(gv_batch_limit_of(table, 0).requests, reports[i].limit);
    }
    gv_load_free(table);
}

/* Requests arrive between the polls, so the queues differ. */
static void the_reports_of_several_nodes_during_one_step_prove_no_limit(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    for (uint32_t i = 0; i < 16; i++) {
        struct gv_load_report report = {.running = 1 + i / 4, .progress = 1};
        gv_load_reset(table, 0);
        for (uint32_t poller = 0; poller < 3; poller++) {
            report.at_ms = 1 + poller;
            report.waiting = 1 + poller;
            report.is_own = poller == i % 4;
            gv_load_hear(table, 0, &report);
        }
        CU_ASSERT_EQUAL(gv_batch_limit_of(table, 0).requests, GV_LOAD_SLOTS_UNKNOWN);
        report.at_ms += 10000;
        report.progress += 2;
        gv_load_hear(table, 0, &report);
        CU_ASSERT_EQUAL(gv_batch_limit_of(table, 0).requests, report.running);
    }
    gv_load_free(table);
}

static void deferred_requests_prove_no_limit(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    for (uint32_t i = 0; i < 40; i++) {
        struct gv_load_report report = {.running = 1 + i / 10, .waiting = 8, .deferred = i % 10};
        gv_load_reset(table, 0);
        for (report.at_ms = 1; report.at_ms <= 4; report.at_ms++) {
            gv_load_hear(table, 0, &report);
        }
        CU_ASSERT_EQUAL(gv_batch_limit_of(table, 0).requests,
                        report.deferred < report.waiting ? report.running : GV_LOAD_SLOTS_UNKNOWN);
    }
    gv_load_free(table);
}

static void the_engine_outranks_the_operator_who_outranks_the_peers(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    CU_ASSERT(is_limit(GV_LOAD_SLOTS_UNKNOWN, GV_SOURCE_DEFAULT));
    for (enum gv_source source = GV_SOURCE_PEERS; source <= GV_SOURCE_ENGINE; source++) {
        gv_batch_limit_set_prior(table, 0, source, 10 + source);
        CU_ASSERT(is_limit(10 + source, source));
        CU_ASSERT_EQUAL(gv_batch_limit_of(table, 0).is_own, source != GV_SOURCE_PEERS);
    }
    gv_load_free(table);
}

/* The engine gets only two requests more than the limit, as under admission control. */
static void reports_correct_any_prior_in_both_directions(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    for (uint32_t i = 0; i < 27; i++) {
        for (uint32_t slots = 1; slots <= 256; slots += 17) {
            gv_load_reset(table, 0);
            gv_batch_limit_set_prior(table, 0, GV_SOURCE_PEERS + i % 3, 1u << i / 3);
            for (int poll = 0; poll < 9; poll++) {
                uint32_t sent = gv_batch_limit_of(table, 0).requests + 2;
                uint32_t running = sent < slots ? sent : slots;
                hear(running, sent - running, 0);
            }
            CU_ASSERT(is_limit(slots, GV_SOURCE_MEASURED) && gv_batch_limit_of(table, 0).is_firm);
        }
    }
    gv_load_free(table);
}

/* The nodes expect hits, so they count no queued bytes while the engine computes every prompt. */
static void a_queue_behind_unexpected_prefills_proves_no_limit(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    double tokens_per_ms = gv_load_prefill_speed(table, 0) / GV_LOAD_BYTES_PER_TOKEN;
    for (uint32_t i = 0; i < 60; i++) {
        uint32_t interval_ms = 100u << i % 6, percent = 5 + i / 6 * 10;
        struct gv_load_report report = {
            .running = 1 + i % 4, .waiting = 8, .prefilled_tokens = UINT32_MAX - 1000 * i};
        gv_load_reset(table, 0);
        for (int poll = 0; poll < 5; poll++) {
            report.at_ms += interval_ms;
            report.prefilled_tokens += (uint32_t)(tokens_per_ms * interval_ms * percent / 100);
            gv_load_hear(table, 0, &report);
        }
        report.at_ms += 1; /* another node's poll */
        gv_load_hear(table, 0, &report);
        CU_ASSERT_EQUAL(gv_batch_limit_of(table, 0).is_firm, percent < 50);
    }
    gv_load_free(table);
}

/* The engine counts a prompt once, however many polls its prefill outlasts. */
static void a_queue_behind_one_long_prefill_proves_no_limit(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    double tokens_per_ms = gv_load_prefill_speed(table, 0) / GV_LOAD_BYTES_PER_TOKEN;
    for (uint32_t interval_ms = 250; interval_ms <= 4000; interval_ms *= 2) {
        for (uint32_t polls = 1; polls <= 12; polls++) {
            struct gv_load_report report = {.at_ms = 1, .prefilled_tokens = 5};
            gv_load_reset(table, 0);
            gv_load_hear(table, 0, &report);
            report.running = 2;
            report.waiting = 13;
            report.prefilled_tokens += (uint32_t)(tokens_per_ms * interval_ms * polls);
            for (uint32_t poll = 0; poll <= polls + 1; poll++) {
                report.at_ms += interval_ms;
                gv_load_hear(table, 0, &report);
                CU_ASSERT_EQUAL(gv_batch_limit_of(table, 0).is_firm, poll > polls);
            }
        }
    }
    gv_load_free(table);
}

static void full_memory_limits_the_batch_only_until_a_larger_one_runs(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    gv_batch_limit_set_prior(table, 0, GV_SOURCE_ENGINE, 4096);
    hear(7, 1, 950);
    hear(7, 1, 950);
    CU_ASSERT(is_limit(7, GV_SOURCE_MEASURED) && !gv_batch_limit_of(table, 0).is_firm);
    hear(3, 0, 400);
    CU_ASSERT(gv_batch_limit_of(table, 0).is_by_memory);
    hear(12, 0, 500);
    CU_ASSERT(is_limit(4096, GV_SOURCE_ENGINE) && !gv_batch_limit_of(table, 0).is_by_memory);
    hear(12, 1, 500);
    hear(12, 1, 500);
    CU_ASSERT(is_limit(12, GV_SOURCE_MEASURED) && !gv_batch_limit_of(table, 0).is_by_memory);
    gv_load_free(table);
}

static void the_limit_of_another_node_is_adopted_once_unless_it_is_refuted(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    hear(8, 0, 0);
    for (uint32_t limit = 7; limit <= 9; limit++) {
        gv_batch_limit_adopt(table, 0, limit);
        CU_ASSERT_EQUAL(is_limit(8, GV_SOURCE_MEASURED), limit >= 8);
    }
    gv_load_free(table);
}

/* Routing keeps a worker within its limit, so no larger batch would refute a false one. */
static void a_queue_that_two_reports_show_by_chance_leaves_no_limit(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    for (uint32_t batch = 1; batch < 200; batch += 1 + batch / 2) {
        for (uint32_t waiting = 1; waiting <= 3; waiting++) {
            for (uint32_t earlier = batch; earlier <= 2 * batch; earlier += batch) {
                gv_load_reset(table, 0);
                gv_batch_limit_set_prior(table, 0, GV_SOURCE_ENGINE, 512);
                hear(earlier, 0, 0);
                hear(batch, 1, 0);
                hear(batch, waiting, 0);
                CU_ASSERT_EQUAL(is_limit(batch, GV_SOURCE_MEASURED), earlier == batch);
                hear(batch, 0, 0);
                if (earlier == batch && waiting == 3) {
                    CU_ASSERT(is_limit(batch, GV_SOURCE_MEASURED));
                } else {
                    CU_ASSERT(is_limit(512, GV_SOURCE_ENGINE));
                }
            }
        }
    }
    gv_load_free(table);
}

/* Every poll finds `waiting` requests just sent, of this node or another. They get their first
 * tokens beside the running ones, or only after as many of those have ended if `is_full`. */
static void poll_in_lockstep(uint32_t running, uint32_t waiting, bool is_remote, bool is_full)
{
    uint32_t streams = running + (is_full ? 0 : waiting);
    for (uint32_t i = 0; i < streams && !is_remote; i++) {
        gv_load_take(table, 0, i == 0 ? 100 : 0);
    }
    gv_load_set_remote(table, 0, is_remote ? running + waiting : 0, is_remote ? 100 : 0);
    hear(running, waiting, 0);
    if (is_remote) { /* The end of one request may not be known yet. */
        gv_load_set_remote(table, 0, streams + is_full, 0);
        return;
    }
    gv_load_first_byte(table, 0, 100);
    for (uint32_t i = 0; i < streams; i++) {
        gv_load_give(table, 0, 0);
    }
}

static void streams_refute_a_queue_that_every_poll_finds_in_lockstep(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    for (uint32_t running = 1; running < 200; running += 1 + running / 2) {
        for (uint32_t i = 0; i < 16; i++) {
            bool is_remote = i & 1, is_full = i & 2;
            gv_load_reset(table, 0);
            for (int poll = 0; poll < 6; poll++) {
                poll_in_lockstep(running, 1 + is_remote + i / 4, is_remote, is_full);
            }
            struct gv_batch_limit limit = gv_batch_limit_of(table, 0);
            CU_ASSERT_EQUAL(limit.requests, is_full ? running : GV_LOAD_SLOTS_UNKNOWN);
            CU_ASSERT_EQUAL(limit.is_firm, is_full);
        }
    }
    gv_load_free(table);
}

GV_SUITE("routing/batch_limit", GV_CASE(streams_refute_a_queue_that_every_poll_finds_in_lockstep),
         GV_CASE(a_limit_needs_two_reports_and_survives_an_error_of_one),
         GV_CASE(a_queue_that_two_reports_show_by_chance_leaves_no_limit),
         GV_CASE(the_reports_of_several_nodes_during_one_step_prove_no_limit),
         GV_CASE(deferred_requests_prove_no_limit),
         GV_CASE(the_engine_outranks_the_operator_who_outranks_the_peers),
         GV_CASE(reports_correct_any_prior_in_both_directions),
         GV_CASE(a_queue_behind_unexpected_prefills_proves_no_limit),
         GV_CASE(a_queue_behind_one_long_prefill_proves_no_limit),
         GV_CASE(full_memory_limits_the_batch_only_until_a_larger_one_runs),
         GV_CASE(the_limit_of_another_node_is_adopted_once_unless_it_is_refuted))
