/*
 * bench_text - from a request's text to the decision.
 *
 *     bench_text [--body-bytes B] [--rounds N]
 *
 * Chat requests of B bytes (400,000), the first three quarters of which all share and 16 workers
 * hold; the rest is new. Each is read (JSON to canonical prompt), hashed, matched, decided and
 * recorded, as a data loop does it, on one core. One line of key=value with medians in
 * microseconds: scan, hash, decide, total (these three: text to decision) and record.
 */
#define _GNU_SOURCE
#include "common/flags.h"
#include "grapevine/api/prompt.h"
#include "grapevine/base/mem.h"
#include "node.h"
#include <string.h>

#define WORKERS     16
#define SAMPLES_MAX 10000
#define MARK_DIGITS 16
#define MAX_BYTES   (16u << 20)

static struct node node;
static struct gv_prompt_reader *reader;
static struct gv_buf text;

enum step {
    SCAN = 0,
    HASH,
    DECIDE,
    TOTAL,
    RECORD,
    STEP_COUNT
};
static uint64_t samples[STEP_COUNT][SAMPLES_MAX]; /* in ns */

/* Write a body with messages of 4 KB of random words. Returns the position of the mark, which makes
 * each request unique. */
static size_t write_body(struct gv_buf *body, size_t bytes)
{
    uint64_t seed = 1;
    demand(gv_buf_append_text(body, "{\"model\":\"m\",\"stream\":true,\"messages\":[") == GV_OK,
           "no memory");
    size_t mark_at = 0;
    while (body->len < bytes) {
        bool is_first = body->data[body->start + body->len - 1] == '[';
        char word[8192];
        size_t len =
            (size_t)snprintf(word, sizeof word, "%s{\"role\":\"%s\",\"content\":\"",
                             is_first ? "" : ",", body->len / 4096 % 2 == 0 ? "user" : "assistant");
        if (mark_at == 0 && body->len > bytes / 4 * 3) {
            mark_at = body->len + len;
            memset(word + len, '0', MARK_DIGITS);
            len += MARK_DIGITS;
        }
        for (size_t i = 0; i < 4000; i++) {
            seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
            uint32_t draw = (uint32_t)(seed >> 33);
            word[len++] = draw % 6 == 0 ? ' ' : (char)('a' + draw % 26);
            if (draw % 97 == 0) {
                word[len++] = '\\';
                word[len++] = 'n';
            }
        }
        len += (size_t)snprintf(word + len, sizeof word - len, "\"}");
        demand(gv_buf_append(body, gv_slice_of(word, len)) == GV_OK, "no memory");
    }
    demand(gv_buf_append_text(body, "]}") == GV_OK, "no memory");
    return mark_at;
}

/* Time the steps of making a plan separately. */
static void time_parts(struct gv_buf *body, uint32_t sample)
{
    struct gv_prompt prompt;
    enum gv_problem problem;
    static uint64_t chain[65536];
    uint64_t began = clock_ns();
    gv_prompt_reader_lend(reader, body);
    demand(gv_prompt_read(reader, GV_API_CHAT, gv_buf_slice(body), &text, &prompt, &problem) ==
               GV_OK,
           "not read");
    uint64_t read = clock_ns();
    uint32_t count = gv_fingerprint_chain(&node.secret, "regular::m", prompt.canonical, BLOCK_BYTES,
                                          chain, sizeof chain / sizeof chain[0]);
    uint64_t hashed = clock_ns();
    demand(count > 0, "no chain");
    samples[SCAN][sample] = read - began;
    samples[HASH][sample] = hashed - read;
}

static void time_whole(struct gv_buf *body, uint32_t sample, uint64_t now_ms)
{
    struct gv_prompt prompt;
    struct gv_plan plan;
    struct gv_operation operation;
    enum gv_problem problem;
    uint64_t began = clock_ns();
    gv_prompt_reader_lend(reader, body);
    demand(gv_prompt_read(reader, GV_API_CHAT, gv_buf_slice(body), &text, &prompt, &problem) ==
                   GV_OK &&
               gv_plan_make(&plan, &node.shared, node.view, GV_API_CHAT, &prompt,
                            gv_buf_slice(body), &problem) == GV_OK,
           "no plan");
    uint64_t planned = clock_ns();
    static const struct gv_worker *eligible[GV_WORKERS_MAX];
    struct gv_placement placement = gv_proxy_placement(&node.shared, eligible);
    struct gv_placement_query query = {.plan = &plan, .random = sample, .dry = true};
    struct gv_reservation none = {.has_load = false};
    demand(gv_placement_pick(&placement, node.view, &query, &none).result == GV_PICK_PLACED,
           "no decision");
    uint64_t decided = clock_ns();
    demand(sample < WORKERS || none.decision.depth >= plan.legs[0].count / 2,
           "nothing was matched");
    (void)gv_tries_record(
        node.shared.tries, plan.legs[0].key, plan.legs[0].chain, plan.legs[0].count,
        sample < WORKERS ? node.view->workers[sample].index : none.decision.worker, now_ms,
        &operation);
    uint64_t recorded = clock_ns();
    gv_plan_deinit(&plan);
    samples[DECIDE][sample] = decided - planned;
    samples[TOTAL][sample] = decided - began;
    samples[RECORD][sample] = recorded - decided;
}

int main(int argc, char **argv)
{
    static const char *const steps[STEP_COUNT] = {"scan", "hash", "decide", "total", "record"};
    size_t bytes = 400000;
    uint32_t rounds = 500;
    const struct flag flags[] = {
        {"--body-bytes B", "(400000)", .u64 = &bytes, .min = 10000, .max = MAX_BYTES / 2.0},
        {"--rounds N", "(500)", .u32 = &rounds, .min = WORKERS + 1, .max = SAMPLES_MAX},
        {.name = NULL}};
    (void)argc;
    flags_read("bench_text", "the time from a body to a decision", flags, argv);
    struct gv_buf body;
    open_node(&node, "cache_aware", gv_usual_policy(BLOCK_BYTES),
              gv_usual_tries(256u << 20, 8, 1u << 20));
    add_workers(&node, WORKERS, NULL);
    demand(gv_prompt_reader_new(&reader) == GV_OK, "no memory");
    gv_buf_init(&text, GV_MEM_REQUEST, MAX_BYTES);
    gv_buf_init(&body, GV_MEM_BUFFER, MAX_BYTES);
    size_t mark_at = write_body(&body, bytes);
    for (uint32_t i = 0; i < rounds; i++) {
        char mark[MARK_DIGITS + 1];
        snprintf(mark, sizeof mark, "%016x", i);
        memcpy(body.data + body.start + mark_at, mark, MARK_DIGITS);
        time_parts(&body, i);
        time_whole(&body, i, UINT64_C(1700000000000) + i);
    }
    printf("bytes=%zu", body.len);
    for (int step = 0; step < STEP_COUNT; step++) {
        printf(" %s_us=%.1f", steps[step], thousands(quantiles_of(samples[step], rounds).p50));
    }
    printf(" total_p99_us=%.1f\n", thousands(quantiles_of(samples[TOTAL], rounds).p99));
    return 0;
}
