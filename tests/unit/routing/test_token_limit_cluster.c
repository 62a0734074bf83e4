/*
 * test_token_limit_cluster.c - token limits at scale: as many accounts as a node can have, and
 * three nodes with late reports in virtual time.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/prng.h"
#include "unit/routing/token_limit_fixture.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define STEP_MS 25 /* a round of gossip */
#define DELAY   3  /* rounds that a report travels */
#define SECONDS 600
#define OPEN    1024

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

GV_SUITE("routing/token_limit_cluster",
         GV_CASE(accounts_and_reports_are_bounded_and_idle_ones_forgotten),
         GV_CASE(three_nodes_keep_the_limit_in_every_minute),
         GV_CASE(each_side_of_a_partition_admits_the_limit_until_it_heals),
         GV_CASE(a_burst_of_unusually_long_answers_gets_less_than_twice_the_limit))
