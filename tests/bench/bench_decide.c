/*
 * bench_decide - how long does it take to choose a worker, as their number grows?
 *
 *     bench_decide [--policy NAME] [--rounds N] [--workers N] [--full] [--idle]
 *
 * Chat prompts of 24 blocks, the first half of which is known to some of the workers. After each
 * decision the request is counted and recorded, and an older one ends, so that loads and tries
 * change as they do at a node. The requests in flight are twice as many as the workers; with --idle
 * one in sixteen workers has a request, so that nearly all are equally good. With --full
 * the KV cache of every worker is full, so each prompt evicts another. Between two decisions half a
 * megabyte of other memory is read, as other work of the loop does it.
 *
 * One line of key=value for 16, 160 and 1,600 workers, or for --workers: quantiles of the time of
 * gv_placement_pick(), of which p01_us depends least on what else the machine does, and a hash of
 * all decisions, which shows whether two versions decide alike.
 */
#define _GNU_SOURCE
#include "common/flags.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/proxy/plan.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define ROUNDS_MAX   100000u
#define BLOCKS       24u
#define SHARED       12u
#define SESSIONS     4096u
#define BLOCK_BYTES  256u
#define PROMPT_BYTES ((uint64_t)BLOCKS * BLOCK_BYTES)
#define OTHER_BYTES  (512u << 10)
#define WALL_MS      ((GV_STAMP_EPOCH_S + 1000) * 1000)

struct node {
    struct gv_config config;
    struct gv_fingerprint_secret secret;
    struct gv_proxy_shared shared;
    const struct gv_registry_view *view;
    struct gv_prng prng;
};

/* A request in flight. */
struct sent {
    uint32_t worker;
    uint64_t bytes;
};

static double samples[ROUNDS_MAX];
static struct sent in_flight[2 * GV_WORKERS_MAX];
static uint8_t other_memory[OTHER_BYTES];
static volatile uint64_t other_sum; /* so that the reads are not left out */

static double now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

static void demand(bool holds, const char *what)
{
    if (!holds) {
        fprintf(stderr, "bench_decide: %s\n", what);
        exit(1);
    }
}

static void add_workers(struct node *node, uint32_t count)
{
    static const char *const model = "m";
    for (uint32_t i = 0; i < count; i++) {
        struct gv_worker worker = {.pool = GV_POOL_REGULAR,
                                   .state = GV_WORKER_READY,
                                   .bootstrap_port = -1,
                                   .model_count = 1,
                                   .models = &model};
        snprintf(worker.url, sizeof worker.url, "http://10.0.%u.%u:8000", i / 250, i % 250 + 1);
        demand(gv_registry_put(node->shared.registry, &worker) == GV_OK, "no worker");
    }
    node->view = gv_registry_acquire(node->shared.registry);
}

static void open_node(struct node *node, const char *policy, uint32_t workers, bool is_full)
{
    static const uint8_t key[32] = {1};
    struct gv_tries_limits limits = {.max_bytes = 1u << 30,
                                     .touch_interval_s = 5,
                                     .max_keys = 8,
                                     .worker_blocks = is_full ? 64 : 1u << 20,
                                     .min_age_s = 10,
                                     .max_ahead_s = 60};
    struct gv_policy_options options = {.cache_threshold = 0.3,
                                        .balance_abs_threshold = 64,
                                        .balance_rel_threshold = 1.5,
                                        .usage_spread = 1,
                                        .usage_most = 1,
                                        .report_stale_ms = 3000,
                                        .load_bound = 1.25,
                                        .block_bytes = BLOCK_BYTES,
                                        .hash_blocks = 4,
                                        .manual_idle_ms = 1000,
                                        .manual_key_max = 1000};
    struct gv_breaker_limits breaker = {
        .trip_count = 5, .window_ms = 10000, .cooldown_ms = 1000, .close_count = 1};
    struct gv_proxy_shared *shared = &node->shared;
    memset(node, 0, sizeof *node);
    node->config.block_bytes = BLOCK_BYTES;
    gv_fingerprint_secret_init(&node->secret, key);
    gv_prng_init(&node->prng, 7);
    shared->config = &node->config;
    shared->secret = &node->secret;
    demand(gv_registry_new(&shared->registry) == GV_OK && gv_load_new(&shared->load) == GV_OK &&
               gv_tries_new(limits, &shared->tries) == GV_OK &&
               gv_breakers_new(breaker, &shared->breakers) == GV_OK,
           "no memory");
    demand(gv_policy_new(policy, options, shared->tries, shared->load,
                         &shared->policies[GV_POOL_REGULAR]) == GV_OK,
           "no such policy");
    add_workers(node, workers);
}

static void close_node(struct node *node)
{
    gv_registry_release(node->shared.registry, node->view);
    gv_policy_free(node->shared.policies[GV_POOL_REGULAR]);
    gv_breakers_free(node->shared.breakers);
    gv_tries_free(node->shared.tries);
    gv_load_free(node->shared.load);
    gv_registry_free(node->shared.registry);
}

/* A prompt: the start of one of many sessions, then blocks that are new. */
static void make_chain(struct node *node, uint64_t chain[BLOCKS])
{
    uint64_t session = gv_prng_next(&node->prng) % SESSIONS;
    for (uint32_t i = 0; i < BLOCKS; i++) {
        chain[i] = i < SHARED ? (session + 1) << 32 | (i + 1) : gv_prng_next(&node->prng) | 1;
    }
}

static void do_other_work(void)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < OTHER_BYTES; i += 64) {
        sum += other_memory[i];
    }
    other_sum = sum;
}

/* Decide about one request. Returns the time that took. */
static double decide(struct node *node, uint64_t chain[BLOCKS], struct gv_decision *decision)
{
    static const struct gv_worker *eligible[GV_WORKERS_MAX];
    struct gv_plan plan = {.model = gv_slice_text("m"), .text_bytes = PROMPT_BYTES, .leg_count = 1};
    plan.legs[0] =
        (struct gv_plan_leg){.key = "regular::m", .chain = chain, .count = BLOCKS, .asked = NULL};
    struct gv_placement placement = gv_proxy_placement(&node->shared, eligible);
    struct gv_placement_query query = {
        .plan = &plan, .random = gv_prng_next(&node->prng), .now_ms = 1000, .wall_ms = WALL_MS};
    struct gv_reservation reservation = {.has_load = false};
    do_other_work();
    double began = now_us();
    struct gv_pick pick = gv_placement_pick(&placement, node->view, &query, &reservation);
    double ended = now_us();
    demand(pick.result == GV_PICK_PLACED, "no decision");
    *decision = reservation.decision;
    return ended - began;
}

static int by_value(const void *a, const void *b)
{
    double x = *(const double *)a;
    double y = *(const double *)b;
    return (x > y) - (x < y);
}

static void measure(const char *policy, uint32_t workers, uint32_t rounds, bool is_full,
                    bool is_idle)
{
    struct node node;
    uint64_t hash = 0;
    uint32_t flying = is_idle ? (workers + 15) / 16 : 2 * workers;
    uint32_t warm_up = flying + 2 * SESSIONS;
    open_node(&node, policy, workers, is_full);
    for (uint32_t i = 0; i < warm_up + rounds; i++) {
        uint64_t chain[BLOCKS];
        struct gv_decision decision;
        struct gv_operation operation;
        struct sent *sent = &in_flight[i % flying];
        make_chain(&node, chain);
        if (i >= flying) {
            gv_load_give(node.shared.load, sent->worker, sent->bytes);
        }
        double took_us = decide(&node, chain, &decision);
        samples[i < warm_up ? 0 : i - warm_up] = took_us;
        hash = (hash ^ decision.worker) * UINT64_C(0x9E3779B97F4A7C15);
        hash ^= hash >> 29;
        *sent = (struct sent){decision.worker, PROMPT_BYTES - decision.held_bytes};
        (void)gv_tries_record(node.shared.tries, "regular::m", chain, BLOCKS, sent->worker,
                              WALL_MS + i, &operation);
    }
    qsort(samples, rounds, sizeof samples[0], by_value);
    printf("policy=%s workers=%u full=%d idle=%d p01_us=%.1f p50_us=%.1f p99_us=%.1f "
           "decisions=%016llx\n",
           policy, workers, is_full, is_idle, samples[rounds / 100], samples[rounds / 2],
           samples[rounds - 1 - rounds / 100], (unsigned long long)hash);
    close_node(&node);
}

int main(int argc, char **argv)
{
    const char *policy = "prefix_cost";
    uint32_t rounds = 5000, workers = 0;
    bool is_full = false, is_idle = false;
    const struct flag flags[] = {
        {"--policy NAME", "(prefix_cost)", .text = &policy},
        {"--rounds N", "decisions (5000)", .u32 = &rounds, .min = 100, .max = ROUNDS_MAX},
        {"--workers N", "(16, 160 and 1600)", .u32 = &workers, .max = GV_WORKERS_MAX},
        {"--full", "the KV cache of every worker is full", .on = &is_full},
        {"--idle", "one in sixteen workers has a request", .on = &is_idle},
        {.name = NULL}};
    (void)argc;
    flags_read("bench_decide", "the time to choose a worker", flags, argv);
    for (uint32_t count = 16; workers == 0 && count <= 1600; count *= 10) {
        measure(policy, count, rounds, is_full, is_idle);
    }
    if (workers > 0) {
        measure(policy, workers, rounds, is_full, is_idle);
    }
    return 0;
}
