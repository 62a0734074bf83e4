/*
 * test_token_limit.c - token limits: the rules at one node, and three nodes with late reports in
 * virtual time.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/prng.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "support/suite.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define LIMIT   1000000
#define NODES   3
#define STEP_MS 25 /* a round of gossip */
#define DELAY   3  /* rounds that a report travels */
#define SECONDS 600
#define OPEN    1024

static struct gv_token_limiter *open_node(void)
{
    struct gv_token_limiter *node = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_token_limiter_new(NULL, &node), GV_OK);
    return node;
}

static struct gv_charge charge_of(uint64_t id, uint64_t prompt, uint32_t max_tokens)
{
    return (struct gv_charge){.parts = {{.limit = {id, LIMIT, 60000, true}}},
                              .count = 1,
                              .answer_count = 1,
                              .prompt_tokens = prompt,
                              .max_tokens = max_tokens};
}

/* A request that ends at once. Returns the wait; 0: admitted. */
static uint64_t spend(struct gv_token_limiter *node, uint64_t id, uint64_t tokens, uint64_t now_ms)
{
    struct gv_charge charge = charge_of(id, tokens - 1, 1);
    if (gv_token_limiter_ask(node, &charge, now_ms)) {
        gv_token_limiter_settle(node, &charge, tokens - 1, 1, now_ms);
    }
    return charge.wait_ms;
}

static void count_report(void *owner, const struct gv_token_limiter_report *report)
{
    *(int *)owner += report->spent > 0 ? 1 : -1;
}

static void the_limit_is_exact_and_the_wait_is_enough(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, LIMIT - 10, 0), 0);
    CU_ASSERT_EQUAL(spend(node, 1, 10, 10000), 0);
    uint64_t wait_ms = spend(node, 1, 2, 20000);
    GV_ASSERT_BETWEEN(wait_ms, 40000, 42000);
    CU_ASSERT_EQUAL(spend(node, 1, 2, 20000 + wait_ms - 1), 1);
    CU_ASSERT_EQUAL(spend(node, 1, 2, 20000 + wait_ms), 0);
    gv_token_limiter_free(node);
}

static void usage_corrects_the_estimate_and_nothing_is_a_refund(void)
{
    struct gv_token_limiter *node = open_node();
    const uint64_t real[] = {0, 100, 900000};
    for (uint64_t id = 0; id < 3; id++) {
        struct gv_charge charge = charge_of(id, 500000, 1000);
        CU_ASSERT_FATAL(gv_token_limiter_ask(node, &charge, 0));
        CU_ASSERT_DOUBLE_EQUAL(charge.parts[0].left, LIMIT - 501000, 0);
        gv_token_limiter_settle(node, &charge, real[id], 0, 5000);
        CU_ASSERT_EQUAL(spend(node, id, LIMIT - real[id], 5000), 0);
        GV_ASSERT_THAT(spend(node, id, 2, 5000), >, 0);
    }
    gv_token_limiter_free(node);
}

static void a_withdrawn_request_leaves_nothing_behind(void)
{
    const uint64_t delays_ms[] = {0, GV_TOKEN_LIMITER_REPORT_DELAY_MS, 5000};
    for (size_t i = 0; i < sizeof delays_ms / sizeof delays_ms[0]; i++) {
        struct gv_token_limiter *node = open_node();
        int reports = 0;
        gv_token_limiter_exchange(node, NODES, 0, count_report, &reports);
        struct gv_charge charge = charge_of(1, LIMIT - 1000, 1000);
        charge.parts[charge.count++].limit = (struct gv_token_limit){2, 1, 60000, false};
        CU_ASSERT_FATAL(gv_token_limiter_ask(node, &charge, 0));
        gv_token_limiter_withdraw(node, &charge, delays_ms[i]);
        CU_ASSERT_FATAL(gv_token_limiter_ask(node, &charge, delays_ms[i]));
        gv_token_limiter_settle(node, &charge, 0, 0, delays_ms[i]);
        CU_ASSERT_DOUBLE_EQUAL(gv_token_limiter_left(node, &charge.parts[0].limit), LIMIT, 0);
        CU_ASSERT_DOUBLE_EQUAL(gv_token_limiter_left(node, &charge.parts[1].limit), 0, 0);
        gv_token_limiter_free(node);
    }
}

static void a_prompt_above_the_limit_passes_and_is_paid_for(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, 3 * LIMIT, 0), 0);
    GV_ASSERT_THAT(spend(node, 1, 1000, 179000), >, 0);
    CU_ASSERT_EQUAL(spend(node, 1, 1000, 187000), 0);
    gv_token_limiter_free(node);
}

static void a_lowered_limit_makes_no_debt_of_what_was_allowed(void)
{
    struct gv_token_limiter *node = open_node();
    CU_ASSERT_EQUAL(spend(node, 1, LIMIT, 0), 0);
    struct gv_charge charge = charge_of(1, 100, 1);
    charge.parts[0].limit.most = 1000;
    CU_ASSERT(!gv_token_limiter_ask(node, &charge, 1000));
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 62000));
    gv_token_limiter_free(node);
}

static void small_requests_do_not_starve_a_large_one(void)
{
    struct gv_token_limiter *node = open_node();
    uint64_t retry_ms = 90000;
    uint64_t admitted_ms = 0;
    for (uint64_t now_ms = 0; now_ms < 300000 && admitted_ms == 0; now_ms += 100) {
        (void)spend(node, 1, 2000, now_ms);
        if (now_ms >= retry_ms) {
            retry_ms = now_ms + spend(node, 1, LIMIT / 2, now_ms);
            admitted_ms = retry_ms == now_ms ? now_ms : 0;
        }
    }
    GV_ASSERT_THAT(admitted_ms, >, 90000);
    GV_ASSERT_THAT(admitted_ms, <=, 152000);
    gv_token_limiter_free(node);
}

static void a_few_large_prompts_at_once_pass_at_one_of_three_nodes(void)
{
    struct gv_token_limiter *node = open_node();
    int rows = 0;
    gv_token_limiter_exchange(node, NODES, 0, count_report, &rows);
    for (int i = 0; i < 4; i++) {
        CU_ASSERT_EQUAL(spend(node, 1, 100000, 0), 0);
    }
    CU_ASSERT_EQUAL(spend(node, 1, 100000, 0), 2 * GV_TOKEN_LIMITER_REPORT_DELAY_MS);
    CU_ASSERT_EQUAL(spend(node, 1, 100000, 2 * GV_TOKEN_LIMITER_REPORT_DELAY_MS), 0);
    gv_token_limiter_free(node);
}

static void accounts_and_reports_are_bounded_and_idle_ones_forgotten(void)
{
    struct gv_token_limiter *node = open_node();
    uint64_t waits = 0;
    for (uint64_t id = 1; id <= GV_TOKEN_LIMITER_ACCOUNTS_MAX; id++) {
        waits += spend(node, id, LIMIT / 2, 0);
    }
    CU_ASSERT_EQUAL(waits, 0);
    GV_ASSERT_THAT(spend(node, 0, 10, 0), >, 0);
    int rows = 0;
    gv_token_limiter_exchange(node, NODES, 0, count_report, &rows);
    CU_ASSERT_EQUAL(rows, GV_TOKEN_LIMITER_REPORTS_MAX);
    gv_token_limiter_exchange(node, NODES, 62000, count_report, &rows);
    CU_ASSERT_EQUAL(rows, 0);
    CU_ASSERT_EQUAL(spend(node, 0, 10, 62000), 0);
    gv_token_limiter_free(node);
}

/* ---- three nodes ---- */

struct flight {
    struct gv_charge charge;
    uint32_t node;
    uint64_t prompt, output, end_ms; /* end_ms 0: the place is free */
};

struct cluster {
    struct gv_token_limiter *nodes[NODES];
    struct gv_token_limiter_report told[NODES];
    struct gv_token_limiter_report wire[DELAY][NODES];
    struct flight flights[OPEN];
    double tokens[2 * SECONDS]; /* by the second in which an engine worked on them */
    struct gv_prng prng;
};

static void keep_report(void *owner, const struct gv_token_limiter_report *report)
{
    if (report->id == 1) {
        *(struct gv_token_limiter_report *)owner = *report;
    }
}

/* While node 0 is cut off, its reports and those of the others are withdrawn, as gossip does. */
static void gossip(struct cluster *cluster, uint64_t now_ms, bool is_cut)
{
    static const struct gv_token_limiter_report none = {.id = 1};
    struct gv_token_limiter_report *wire = cluster->wire[now_ms / STEP_MS % DELAY];
    for (uint32_t from = 0; from < NODES; from++) {
        for (uint32_t to = 0; to < NODES; to++) {
            const struct gv_token_limiter_report *news =
                is_cut && (from == 0 || to == 0) ? &none : &wire[from];
            if (to != from &&
                gv_token_limiter_apply_report(cluster->nodes[to], from, news, now_ms) != GV_OK) {
                CU_FAIL("a report was dropped");
            }
        }
        uint32_t nodes = !is_cut ? NODES : from == 0 ? 1 : NODES - 1;
        gv_token_limiter_exchange(cluster->nodes[from], nodes, now_ms, keep_report,
                                  &cluster->told[from]);
        wire[from] = cluster->told[from];
    }
}

static double draw(struct cluster *cluster)
{
    return gv_prng_unit(&cluster->prng);
}

/* Prompts of 100 to 100,000 tokens that are estimated up to 20 % wrong, and answers of up to 2,000
 * at 50 a second. */
static void send_one(struct cluster *cluster, uint32_t node, uint64_t now_ms)
{
    struct flight *flight = cluster->flights;
    while (flight->end_ms != 0) {
        flight++;
        GV_ASSERT_THAT_FATAL(flight, <, cluster->flights + OPEN);
    }
    flight->node = node;
    flight->prompt = (uint64_t)(100 * pow(1000, draw(cluster)));
    flight->output = 1 + (uint64_t)(2000 * draw(cluster));
    flight->charge =
        charge_of(1, (uint64_t)((double)flight->prompt * (0.8 + 0.4 * draw(cluster))), 2000);
    if (gv_token_limiter_ask(cluster->nodes[node], &flight->charge, now_ms)) {
        flight->end_ms = now_ms + flight->output * 20;
        cluster->tokens[now_ms / 1000] += (double)flight->prompt;
        for (uint64_t i = 0; i < flight->output; i++) {
            cluster->tokens[(now_ms + i * 20) / 1000] += 1;
        }
    }
}

/* The tenant asks for some four times its limit, at one node or at all, and moves every 20 s. */
static struct cluster *simulate(uint64_t seed, uint64_t cut_s, uint64_t healed_s)
{
    struct cluster *cluster = calloc(1, sizeof *cluster);
    GV_ASSERT(cluster != NULL);
    gv_prng_init(&cluster->prng, seed);
    for (uint32_t i = 0; i < NODES; i++) {
        cluster->nodes[i] = open_node();
    }
    uint32_t home = 0;
    for (uint64_t now_ms = 0; now_ms < SECONDS * UINT64_C(1000); now_ms += STEP_MS) {
        bool is_cut = now_ms >= cut_s * 1000 && now_ms < healed_s * 1000;
        gossip(cluster, now_ms, is_cut);
        home = now_ms % 20000 == 0 ? (uint32_t)(draw(cluster) * (NODES + 1)) : home;
        uint32_t any = (uint32_t)(draw(cluster) * NODES);
        if (draw(cluster) < (is_cut ? 0.3 : 0.1)) {
            send_one(cluster, home == NODES || is_cut ? any : home, now_ms);
        }
        if (now_ms % 500 != 0) {
            continue;
        }
        CU_ASSERT_EQUAL(spend(cluster->nodes[any], 2, 5000, now_ms), 0); /* another tenant */
        for (struct flight *at = cluster->flights; at < cluster->flights + OPEN; at++) {
            if (at->end_ms != 0 && at->end_ms <= now_ms) {
                gv_token_limiter_settle(cluster->nodes[at->node], &at->charge, at->prompt,
                                        at->output, now_ms);
                at->end_ms = 0;
            }
        }
    }
    for (uint32_t i = 0; i < NODES; i++) {
        gv_token_limiter_free(cluster->nodes[i]);
    }
    return cluster;
}

struct minutes {
    double most, mean; /* in limits */
};

static struct minutes minutes_of(const struct cluster *cluster, uint32_t from_s, uint32_t to_s)
{
    struct minutes minutes = {0};
    for (uint32_t start = from_s; start + 60 <= to_s; start++) {
        double sum = 0;
        for (uint32_t i = start; i < start + 60; i++) {
            sum += cluster->tokens[i] / LIMIT;
        }
        minutes.most = fmax(minutes.most, sum);
        minutes.mean += sum / (to_s - from_s - 59);
    }
    printf("\n    %u to %u s: most %.3f, mean %.3f ", from_s, to_s, minutes.most, minutes.mean);
    return minutes;
}

static void three_nodes_keep_the_limit_in_every_minute(void)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct cluster *cluster = simulate(seed, 0, 0);
        struct minutes minutes = minutes_of(cluster, 0, SECONDS);
        GV_ASSERT_THAT(minutes.most, <=, 1.1);
        GV_ASSERT_THAT(minutes.mean, >=, 0.85);
        free(cluster);
    }
}

static void each_side_of_a_partition_admits_the_limit_until_it_heals(void)
{
    struct cluster *cluster = simulate(1, 60, 300);
    struct minutes cut = minutes_of(cluster, 60, 300);
    GV_ASSERT_THAT(cut.mean, >=, 1.7);
    GV_ASSERT_THAT(cut.most, <=, 2.2);
    GV_ASSERT_THAT(minutes_of(cluster, 300, SECONDS).most, <=, 1.1);
    GV_ASSERT_THAT(minutes_of(cluster, 420, SECONDS).mean, >=, 0.85);
    free(cluster);
}

/* Each node has seen only short answers, and then all get a burst of long ones. Returns the tokens
 * of the burst in its first minute, in limits. */
static double burst(uint64_t seed, double limit, uint32_t max_tokens, uint32_t answer_count)
{
    struct cluster *cluster = calloc(1, sizeof *cluster);
    GV_ASSERT(cluster != NULL);
    gv_prng_init(&cluster->prng, seed);
    for (uint32_t i = 0; i < NODES * 20; i++) {
        struct gv_charge charge = charge_of(1, 1, i < NODES ? 1 : max_tokens);
        cluster->nodes[i % NODES] = i < NODES ? open_node() : cluster->nodes[i % NODES];
        CU_ASSERT_FATAL(gv_token_limiter_ask(cluster->nodes[i % NODES], &charge, 0));
        gv_token_limiter_settle(cluster->nodes[i % NODES], &charge, 1, 1, 0);
    }
    double tokens = 0;
    double rate = seed % 2 == 0 ? 60 : 1; /* requests in a round */
    for (uint64_t now_ms = 1000; now_ms < 6000; now_ms += STEP_MS) {
        gossip(cluster, now_ms, false);
        for (int i = 0; i < rate; i++) {
            struct gv_charge charge = charge_of(1, 20, max_tokens);
            charge.parts[0].limit.most = limit;
            charge.answer_count = answer_count;
            bool is_admitted =
                gv_token_limiter_ask(cluster->nodes[(int)(draw(cluster) * NODES)], &charge, now_ms);
            tokens += is_admitted
                          ? 20 + answer_count *
                                     (max_tokens > 0 ? max_tokens : GV_TOKEN_LIMITER_ANSWER_MAX)
                          : 0;
        }
    }
    for (uint32_t i = 0; i < NODES; i++) {
        gv_token_limiter_free(cluster->nodes[i]);
    }
    free(cluster);
    return tokens / limit;
}

static void a_burst_of_unusually_long_answers_gets_less_than_twice_the_limit(void)
{
    static const struct {
        double limit;
        uint32_t max_tokens, answer_count;
    } rows[] = {{20000, 4000, 1}, {20000, 300, 1},   {50000, 0, 1},
                {500000, 0, 1},   {100000, 500, 20}, {LIMIT, 8000, 8}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (uint64_t seed = 1; seed <= 10; seed++) {
            double limits = burst(seed, rows[i].limit, rows[i].max_tokens, rows[i].answer_count);
            GV_ASSERT_THAT(limits, >=, 1);
            GV_ASSERT_THAT(limits, <, 2);
        }
    }
}

static void few_long_answers_at_one_node_get_less_than_twice_a_small_limit(void)
{
    const uint32_t limit = 10000;
    for (uint32_t max_tokens = 1000; max_tokens <= 8000; max_tokens += 100) {
        struct gv_token_limiter *node = open_node();
        CU_ASSERT_EQUAL(spend(node, 1, 2, 0), 0); /* Answers are now expected to be short. */
        struct gv_charge charge = charge_of(1, 10, max_tokens);
        charge.parts[0].limit.most = limit;
        uint32_t tokens = 2;
        while (gv_token_limiter_ask(node, &charge, 0)) {
            tokens += 10 + max_tokens;
        }
        GV_ASSERT_THAT(tokens, >=, limit);
        GV_ASSERT_THAT(tokens, <, 2 * limit);
        gv_token_limiter_free(node);
    }
}

static void risk_does_not_slow_a_client_that_waits_for_its_answers(void)
{
    struct gv_token_limiter *node = open_node();
    uint64_t count = 0;
    for (bool is_admitted = true; is_admitted; count += is_admitted) {
        struct gv_charge charge = charge_of(1, 90, count == 0 ? 10 : 0);
        charge.parts[0].limit.most = 3000;
        is_admitted = gv_token_limiter_ask(node, &charge, count);
        if (is_admitted) {
            gv_token_limiter_settle(node, &charge, 90, 10, count);
        }
    }
    CU_ASSERT_EQUAL(count, 30);
    gv_token_limiter_free(node);
}

static void a_request_without_tokens_passes_a_tenant_in_debt(void)
{
    struct gv_token_limiter *node = open_node();
    struct gv_charge charge = charge_of(1, 0, 0);
    charge.answer_count = 0;
    CU_ASSERT_EQUAL(spend(node, 1, 3 * LIMIT, 0), 0);
    CU_ASSERT(gv_token_limiter_ask(node, &charge, 1000));
    gv_token_limiter_free(node);
}

/* ---- nodes that are gone ---- */

static struct gv_token_limiter *open_run(uint64_t number, uint64_t start_wall_ms)
{
    struct gv_token_limiter *node = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_token_limiter_new((const uint64_t[]){number, 1}, &node), GV_OK);
    gv_token_limiter_set_time(node, 0, start_wall_ms);
    return node;
}

static double used_at(struct gv_token_limiter *node, uint64_t now_ms,
                      struct gv_token_limiter_report *told)
{
    gv_token_limiter_exchange(node, 1, now_ms, keep_report, told);
    return LIMIT - gv_token_limiter_left(node, &(struct gv_token_limit){1, LIMIT, 60000, true});
}

/* The first node runs on as the reference. Its heir is replaced every two seconds. */
static void spending_outlives_its_node_and_expires_on_time_however_often_it_is_passed_on(void)
{
    for (uint64_t seed = 1; seed <= 50; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        uint64_t wall_ms = UINT64_C(1800000000000) + gv_prng_below(&prng, 256000);
        struct gv_token_limiter *first = open_run(0, wall_ms);
        struct gv_token_limiter *heir = open_run(1, wall_ms);
        struct gv_token_limiter_report told;
        struct gv_token_limiter_report unheard;
        for (uint64_t at_ms = 0; at_ms < 60000; at_ms += 2000 + gv_prng_below(&prng, seed * 500)) {
            CU_ASSERT_EQUAL(spend(first, 1, LIMIT / 50, at_ms), 0);
        }
        double all = used_at(first, 60000, &told);
        CU_ASSERT_EQUAL(gv_token_limiter_apply_report(heir, 7, &told, 60000), GV_OK);
        gv_token_limiter_depart(heir, 7, 1, 60000);
        for (uint64_t now_ms = 61000; now_ms < 130000; now_ms += 2000) {
            double truth = used_at(first, now_ms, &unheard);
            double counted = used_at(heir, now_ms, &told);
            GV_ASSERT_THAT(counted, >=, truth);
            GV_ASSERT_THAT(counted, <, truth + all / 8);
            gv_token_limiter_free(heir);
            heir = open_run(now_ms, wall_ms);
            gv_token_limiter_inherit(heir, &told, now_ms);
            gv_token_limiter_inherit(heir, &told, now_ms);
        }
        gv_token_limiter_free(heir);
        gv_token_limiter_free(first);
    }
}

static void an_old_node_counts_once_if_it_returns_and_expires_evenly_if_not(void)
{
    struct gv_token_limiter *node = open_run(0, 1000000);
    const struct gv_token_limiter_report old = {.id = 1, .spent = 800};
    struct gv_token_limiter_report told = {.id = 1};
    for (uint64_t now_ms = 0; now_ms <= 1000; now_ms += 1000) {
        CU_ASSERT_EQUAL(gv_token_limiter_apply_report(node, 7, &old, now_ms), GV_OK);
        gv_token_limiter_inherit(node, &told, now_ms);
        CU_ASSERT_DOUBLE_EQUAL(used_at(node, now_ms, &told), 800, 0);
        gv_token_limiter_depart(node, 7, 1, now_ms);
        CU_ASSERT_DOUBLE_EQUAL(used_at(node, now_ms, &told), 800, 0);
    }
    CU_ASSERT_DOUBLE_EQUAL(used_at(node, 32000, &told), 400, 0);
    CU_ASSERT_DOUBLE_EQUAL(used_at(node, 62000, &told), 0, 0);
    CU_ASSERT(told.is_departed);
    CU_ASSERT_EQUAL(told.spent, 0);
    gv_token_limiter_free(node);
}

static void departed_spending_is_bounded_in_nodes_and_in_time(void)
{
    struct gv_token_limiter *first = open_run(0, 1000000);
    struct gv_token_limiter *heir = open_run(1, 1000000);
    struct gv_charge hourly = {.parts = {{.limit = {1, 1, 3600000, false}}}, .count = 1};
    struct gv_token_limiter_report told;
    CU_ASSERT(gv_token_limiter_ask(first, &hourly, 0));
    gv_token_limiter_export(first, 0, keep_report, &told);
    for (told.origin = 0; told.origin <= GV_TOKEN_LIMITER_DEPARTED_MAX; told.origin++) {
        gv_token_limiter_inherit(heir, &told, 0);
    }
    uint64_t last_ms = GV_TOKEN_LIMITER_DEPARTED_MAX_S * 1000;
    CU_ASSERT_DOUBLE_EQUAL(used_at(heir, last_ms, &told), GV_TOKEN_LIMITER_DEPARTED_MAX, 0);
    CU_ASSERT_DOUBLE_EQUAL(used_at(heir, last_ms + 1000, &told), 0, 0);
    gv_token_limiter_free(heir);
    gv_token_limiter_free(first);
}

GV_SUITE("routing/allowance", GV_CASE(the_limit_is_exact_and_the_wait_is_enough),
         GV_CASE(usage_corrects_the_estimate_and_nothing_is_a_refund),
         GV_CASE(a_withdrawn_request_leaves_nothing_behind),
         GV_CASE(a_prompt_above_the_limit_passes_and_is_paid_for),
         GV_CASE(a_lowered_limit_makes_no_debt_of_what_was_allowed),
         GV_CASE(small_requests_do_not_starve_a_large_one),
         GV_CASE(a_few_large_prompts_at_once_pass_at_one_of_three_nodes),
         GV_CASE(accounts_and_reports_are_bounded_and_idle_ones_forgotten),
         GV_CASE(a_burst_of_unusually_long_answers_gets_less_than_twice_the_limit),
         GV_CASE(few_long_answers_at_one_node_get_less_than_twice_a_small_limit),
         GV_CASE(risk_does_not_slow_a_client_that_waits_for_its_answers),
         GV_CASE(a_request_without_tokens_passes_a_tenant_in_debt),
         GV_CASE(spending_outlives_its_node_and_expires_on_time_however_often_it_is_passed_on),
         GV_CASE(an_old_node_counts_once_if_it_returns_and_expires_evenly_if_not),
         GV_CASE(departed_spending_is_bounded_in_nodes_and_in_time),
         GV_CASE(three_nodes_keep_the_limit_in_every_minute),
         GV_CASE(each_side_of_a_partition_admits_the_limit_until_it_heals))
