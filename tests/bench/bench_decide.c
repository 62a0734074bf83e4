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
#include "grapevine/base/prng.h"
#include "node.h"

#define ROUNDS_MAX   100000u
#define BLOCKS       24u
#define SHARED       12u
#define SESSIONS     4096u
#define PROMPT_BYTES ((uint64_t)BLOCKS * BLOCK_BYTES)
#define OTHER_BYTES  (512u << 10)

/* A request in flight. */
struct sent {
    uint32_t worker;
    uint64_t bytes;
};

static struct gv_prng prng;
static uint64_t samples[ROUNDS_MAX];
static struct sent in_flight[2 * GV_WORKERS_MAX];
static uint8_t other_memory[OTHER_BYTES];
static volatile uint64_t other_sum; /* so that the reads are not left out */

static void open_with(struct node *node, const char *policy, uint32_t workers, bool is_full)
{
    struct gv_policy_options options = gv_usual_policy(BLOCK_BYTES);
    options.usage_spread = 1;
    options.usage_most = 1;
    options.report_stale_ms = 3000;
    options.hash_blocks = 4;
    options.manual_idle_ms = 1000;
    options.manual_key_max = 1000;
    open_node(node, policy, options, gv_usual_tries(1u << 30, 8, is_full ? 64 : 1u << 20));
    add_workers(node, workers, "m");
    gv_prng_init(&prng, 7);
}

/* A prompt: the start of one of many sessions, then blocks that are new. */
static void make_chain(uint64_t chain[BLOCKS])
{
    uint64_t session = gv_prng_next(&prng) % SESSIONS;
    for (uint32_t i = 0; i < BLOCKS; i++) {
        chain[i] = i < SHARED ? (session + 1) << 32 | (i + 1) : gv_prng_next(&prng) | 1;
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

/* Decide about one request. Returns the nanoseconds that took. */
static uint64_t decide(struct node *node, uint64_t chain[BLOCKS], struct gv_decision *decision)
{
    static const struct gv_worker *eligible[GV_WORKERS_MAX];
    struct gv_plan plan = {.model = gv_slice_text("m"), .text_bytes = PROMPT_BYTES, .leg_count = 1};
    plan.legs[0] =
        (struct gv_plan_leg){.key = "regular::m", .chain = chain, .count = BLOCKS, .asked = NULL};
    struct gv_placement placement = gv_proxy_placement(&node->shared, eligible);
    struct gv_placement_query query = {
        .plan = &plan, .random = gv_prng_next(&prng), .now_ms = 1000, .wall_ms = WALL_MS};
    struct gv_reservation reservation = {.has_load = false};
    do_other_work();
    uint64_t began = clock_ns();
    struct gv_pick pick = gv_placement_pick(&placement, node->view, &query, &reservation);
    uint64_t ended = clock_ns();
    demand(pick.result == GV_PICK_PLACED, "no decision");
    *decision = reservation.decision;
    return ended - began;
}

static void measure(const char *policy, uint32_t workers, uint32_t rounds, bool is_full,
                    bool is_idle)
{
    struct node node;
    uint64_t hash = 0;
    uint32_t flying = is_idle ? (workers + 15) / 16 : 2 * workers;
    uint32_t warm_up = flying + 2 * SESSIONS;
    open_with(&node, policy, workers, is_full);
    for (uint32_t i = 0; i < warm_up + rounds; i++) {
        uint64_t chain[BLOCKS];
        struct gv_decision decision;
        struct gv_operation operation;
        struct sent *sent = &in_flight[i % flying];
        make_chain(chain);
        if (i >= flying) {
            gv_load_give(node.shared.load, sent->worker, sent->bytes);
        }
        samples[i < warm_up ? 0 : i - warm_up] = decide(&node, chain, &decision);
        hash = (hash ^ decision.worker) * UINT64_C(0x9E3779B97F4A7C15);
        hash ^= hash >> 29;
        *sent = (struct sent){decision.worker, PROMPT_BYTES - decision.held_bytes};
        (void)gv_tries_record(node.shared.tries, "regular::m", chain, BLOCKS, sent->worker,
                              WALL_MS + i, &operation);
    }
    struct quantiles ns = quantiles_of(samples, rounds);
    printf("policy=%s workers=%u full=%d idle=%d p01_us=%.1f p50_us=%.1f p99_us=%.1f "
           "decisions=%016llx\n",
           policy, workers, is_full, is_idle, thousands(ns.p01), thousands(ns.p50),
           thousands(ns.p99), (unsigned long long)hash);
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
