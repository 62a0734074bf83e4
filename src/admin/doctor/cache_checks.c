/*
 * cache_checks.c - sends a prompt twice to see a cache hit in the usage, and waits for the KV cache
 * events that a new prompt must cause.
 */
#include "admin/doctor/exam.h"

#include <stdio.h>

#define ASSUMED_BLOCK_TOKENS 128u /* if the engine reports none */
/* Shared stores, and caches of recurrent states, keep pieces of this size whatever the blocks are.
 */
#define CHUNK_TOKENS 256u
#define SPARE_TOKENS                                                                               \
    16u /* beyond the first block, since the last token is never taken from a cache */
#define REPEATS_MAX 3u /* a full engine may evict a prompt at once */
/* The node that listens concludes once a second, and its next estimate tells the others. It may
 * also have subscribed after the first prompt, so each round begins with a new one. */
#define EVENT_ROUND_MS 2500u
#define EVENT_ROUNDS   3u

static bool has_partial_attention(const struct gv_engine_info *info)
{
    return info->block_tokens > 0 && !info->has_full_attention;
}

/* The shortest prompt of which the engine caches something. */
static uint32_t prompt_words(const struct gv_exam *exam)
{
    uint32_t count = exam->info.block_tokens > 0 ? exam->info.block_tokens : ASSUMED_BLOCK_TOKENS;
    uint32_t half_context = gv_engine_info_context(&exam->info) / 2;
    bool has_chunks =
        exam->own.worker->pool != GV_POOL_REGULAR || has_partial_attention(&exam->info);
    count += SPARE_TOKENS + (has_chunks ? CHUNK_TOKENS : 0);
    return half_context > 0 && half_context < count ? half_context : count;
}

void gv_exam_check_answer(struct gv_exam *exam)
{
    exam->generation.word_count = prompt_words(exam);
    gv_exam_generate(exam, gv_exam_next);
}

/* ---- prefix caching, and cached tokens in the usage ---- */

static void report_no_cache(struct gv_exam *exam, const char *detail)
{
    exam->info.is_cache_off = true;
    GV_EXAM_RECORD(exam, prefix_cache, false);
    gv_exam_report(exam, GV_FINDING_NO_CACHE, &exam->engine->flags.prefix_cache, detail);
}

/* No repetition had a cached token. Engines report their blocks together with whether they cache.
 */
static void judge_misses(struct gv_exam *exam)
{
    bool says_it_caches = exam->info.block_tokens > 0;
    /* SGLang leaves a count of 0 out. */
    bool is_counted = exam->generation.usage.found[GV_USAGE_CACHED] || exam->info.reports_cached;
    GV_EXAM_RECORD(exam, cached_tokens, is_counted);
    if (!is_counted) {
        if (says_it_caches) {
            GV_EXAM_RECORD(exam, prefix_cache, true);
        }
        gv_exam_report(exam, GV_FINDING_NO_CACHED_TOKENS, &exam->engine->flags.cached_tokens, "");
    } else if (exam->is_full) {
        gv_exam_report(exam, GV_FINDING_UNTRIED, NULL, GV_DETAIL_NO_HIT_WHILE_FULL);
    } else if (says_it_caches) {
        gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, GV_DETAIL_NO_HIT_WHILE_CACHING);
    } else if (exam->info.capacity_tokens == 0) {
        gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, GV_DETAIL_NO_HIT_WITHOUT_SIZE);
    } else {
        report_no_cache(exam, GV_DETAIL_NO_HIT);
    }
}

static void on_repeated(struct gv_exam *exam)
{
    if (exam->generation.usage.tokens[GV_USAGE_CACHED] > 0) {
        GV_EXAM_RECORD(exam, prefix_cache, true);
        GV_EXAM_RECORD(exam, cached_tokens, true);
    } else if (exam->info.is_cache_off) {
        report_no_cache(exam, "");
    } else if (++exam->count < REPEATS_MAX) {
        gv_exam_generate(exam, on_repeated);
        return;
    } else {
        judge_misses(exam);
    }
    gv_exam_next(exam);
}

/* An engine that calls its cache off is tried too, since it may cache through a KV connector. A
 * decode worker needs no cache, and clients get the cached tokens of prefill. */
void gv_exam_check_cache(struct gv_exam *exam)
{
    if (exam->own.worker->pool == GV_POOL_DECODE) {
        gv_exam_next(exam);
    } else {
        gv_exam_generate(exam, on_repeated);
    }
}

/* ---- KV cache events ---- */

/* Find the ports from the worker's label, --kv-events or the engine. false: events are turned off.
 */
static bool find_ports(const struct gv_exam *exam, struct gv_kv_ports *ports)
{
    const struct gv_worker *worker = exam->own.worker;
    bool has_option =
        gv_kv_ports_parse(gv_slice_text(exam->shared->node->config->kv_events), ports);
    if (has_option && ports->events == 0) {
        return false;
    }
    if (gv_kv_ports_of(worker, ports) || has_option) {
        return ports->events != 0;
    }
    *ports = gv_engine_info_cache(&exam->info, exam->own.uri.dp_rank, worker->pool).ports;
    return true;
}

/* The first of the worker's targets from number `from` on whose events do not arrive; NULL: none.
 */
static const struct gv_worker *find_silent(const struct gv_exam *exam, uint32_t from)
{
    struct gv_load_table *load = exam->shared->node->load;
    GV_EACH_TARGET(exam->own.worker, target)
    {
        if (target->rank >= from &&
            gv_engine_cache_events(gv_load_cache(load, target->index)).state <= GV_EVENTS_SILENT &&
            gv_load_belief(load, target->index).events <= GV_EVENTS_SILENT) {
            return target;
        }
    }
    return NULL;
}

static void report_silence(struct gv_exam *exam, const struct gv_worker *target)
{
    struct gv_kv_ports ports = {0};
    char rank[32] = "";
    char detail[112];
    /* Nodes learn the ports of a restarted engine only with their next health check. */
    if (gv_load_belief(exam->shared->node->load, target->index).events == GV_EVENTS_NONE) {
        gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, GV_DETAIL_NO_LISTENER);
        return;
    }
    (void)find_ports(exam, &ports);
    if (target->is_rank) {
        ports = gv_findings_event_ports(exam->shared->node, target);
        (void)snprintf(rank, sizeof rank, " at rank %u", (unsigned)target->rank);
    }
    (void)snprintf(detail, sizeof detail, "new prompts%s caused no event on port %u", rank,
                   (unsigned)(ports.replay != 0 ? ports.replay : ports.events));
    GV_EXAM_RECORD(exam, events, false);
    gv_exam_report(exam, GV_FINDING_SILENT_EVENTS, NULL, detail);
}

static void begin_round(struct gv_exam *exam);

/* Each rank has its own ports, so the prompt goes to every further one that is still silent. */
static void prompt_next_rank(struct gv_exam *exam)
{
    const struct gv_worker *next = find_silent(exam, exam->rank + 1);
    exam->rank = next != NULL ? next->rank : 0;
    if (next != NULL) {
        gv_exam_generate(exam, prompt_next_rank);
    } else {
        begin_round(exam);
    }
}

static void await_events(struct gv_exam *exam)
{
    const struct gv_worker *silent = find_silent(exam, 0);
    if (silent == NULL) {
        GV_EXAM_RECORD(exam, events, true);
        gv_exam_next(exam);
    } else if (gv_loop_now_ms(exam->shared->loop) < exam->wait_until_ms) {
        exam->on_tick = await_events;
    } else if (++exam->count < EVENT_ROUNDS) {
        exam->nonce += 1;
        gv_exam_generate(exam, prompt_next_rank);
    } else {
        report_silence(exam, silent);
        gv_exam_next(exam);
    }
}

static void begin_round(struct gv_exam *exam)
{
    exam->wait_until_ms = gv_loop_now_ms(exam->shared->loop) + EVENT_ROUND_MS;
    exam->on_tick = await_events;
}

void gv_exam_check_events(struct gv_exam *exam)
{
    const struct gv_engine_flag *flag = &exam->engine->flags.events;
    struct gv_kv_ports ports = {0};
    if (flag->name == NULL || exam->info.is_cache_off || !find_ports(exam, &ports)) {
        gv_exam_next(exam);
    } else if (ports.events != 0) {
        prompt_next_rank(exam);
    } else {
        GV_EXAM_RECORD(exam, events, false);
        gv_exam_report(exam, GV_FINDING_NO_EVENTS, flag,
                       exam->info.sends_events_away ? GV_DETAIL_EVENTS_SENT_AWAY : "");
        gv_exam_next(exam);
    }
}
