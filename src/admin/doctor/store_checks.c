/*
 * store_checks.c - has another member of the engine's KV store compute a new prompt, and sees
 * whether the engine loads it. If there are tenants, it must not do so for another one.
 *
 * Each engine's source is the next member. These pairs form a ring, which fails somewhere however
 * the store is divided.
 */
#include "admin/doctor/exam.h"

#include "grapevine/config/tenant.h"
#include "grapevine/routing/estimation/worker_totals.h"
#include <stdio.h>

#define PROMPT_TOKENS 544u /* beyond one block; LMCache and HiCache load no fewer than 256 */
#define ROUNDS_MAX    3u
#define WRITE_MS      500u /* engines write in the background; each round waits twice as long */

enum outcome {
    UNCLEAR = 0,
    LOADED,
    RECOMPUTED
};

static void begin_round(struct gv_exam *exam);

static const struct gv_worker *find_source(const struct gv_exam *exam)
{
    const struct gv_registry_view *view = exam->shared->view;
    const struct gv_load_table *load = exam->shared->node->load;
    const struct gv_worker *own = exam->own.worker;
    for (uint32_t i = 1; i < view->count; i++) {
        const struct gv_worker *other =
            &view->workers[((size_t)(own - view->workers) + i) % view->count];
        if (other->state == GV_WORKER_READY && other->engine != own->engine &&
            gv_store_number(load, gv_worker_store_index(other)) ==
                gv_store_number(load, gv_worker_store_index(own))) {
            return other;
        }
    }
    return NULL;
}

static enum gv_store_writes writes_of_source(const struct gv_exam *exam)
{
    struct gv_load_table *load = exam->shared->node->load;
    return gv_engine_cache_told(gv_load_cache(load, exam->store.source->index)).store_writes;
}

/* ---- results ---- */

static void report_sharing(struct gv_exam *exam, enum outcome outcome, uint64_t loaded,
                           uint64_t prompt)
{
    const struct gv_exam_store *store = &exam->store;
    GV_EXAM_RECORD(exam, store, outcome == LOADED);
    const struct gv_report_store_check check = {
        .source = store->source->url, .loaded_tokens = loaded, .computed_tokens = prompt - loaded};
    exam->result->store = GV_REPORT_COPY(exam->shared->memory, &check);
    /* Without the label, the connector may well be meant for one engine alone. */
    if (outcome == RECOMPUTED && store->is_named) {
        char detail[GV_EXAM_DETAIL_BYTES];
        (void)snprintf(
            detail, sizeof detail, "it recomputed %llu of %llu tokens that %s had computed",
            (unsigned long long)(prompt - loaded), (unsigned long long)prompt, store->source->url);
        gv_exam_report(exam, GV_FINDING_UNSHARED_STORE, NULL, detail);
    }
}

static void end_round(struct gv_exam *exam, enum outcome outcome, uint64_t hits)
{
    struct gv_exam_store *store = &exam->store;
    uint64_t prompt = exam->generation.usage.tokens[GV_USAGE_PROMPT];
    bool is_salted = exam->tenant != 0;
    bool may_be_early = outcome == RECOMPUTED && !is_salted;
    if ((outcome == UNCLEAR || may_be_early) && ++exam->count < ROUNDS_MAX) {
        exam->on_tick = begin_round;
        return;
    }
    if (outcome == UNCLEAR) {
        if (store->is_named || is_salted) {
            gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, GV_DETAIL_STORE_LOAD_UNSEEN);
        }
    } else if (is_salted) {
        GV_EXAM_RECORD(exam, store_isolation, outcome == RECOMPUTED);
        if (outcome == LOADED) {
            gv_exam_report(exam, GV_FINDING_UNSALTED_STORE, NULL, "");
        }
    } else {
        report_sharing(exam, outcome, hits < prompt ? hits : prompt, prompt);
        const struct gv_config *config = exam->shared->node->config;
        bool has_tenants = config->tenant_api_keys.count > 0 || gv_tenant_can_be_named(config);
        if (outcome == LOADED && has_tenants && config->tenant_cache_salt) {
            exam->tenant = 1;
            exam->on_tick = begin_round;
            return;
        }
    }
    gv_exam_next(exam);
}

/* ---- an engine whose responses have no cached tokens ---- */

/* The sums of all ranks, or zeros if the engine does not count every request. */
static struct gv_exam_lookups read_lookups(const struct gv_exam *exam,
                                           const struct gv_http_call_response *response)
{
    struct gv_engine_load loads[GV_ENGINE_RANKS_MAX];
    struct gv_exam_lookups sums = {0};
    uint32_t count =
        response->status == 200 ? exam->engine->loads[0].read(response->body, loads) : 0;
    for (uint32_t i = 0; i < count && !loads[i].counts_only_named; i++) {
        sums.hits += (double)loads[i].cached_tokens;
        sums.misses += (double)loads[i].queried_tokens - (double)loads[i].cached_tokens;
    }
    return sums;
}

/* Other requests add to both counters, so only one that has hardly grown proves something. */
static void on_counted_after(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_exam_lookups after = read_lookups(exam, response);
    double hits = after.hits - exam->store.before.hits;
    double misses = after.misses - exam->store.before.misses;
    double words = exam->generation.word_count;
    if (hits < 0 || misses < 0 || hits + misses < words || fmin(hits, misses) >= words / 2) {
        end_round(exam, UNCLEAR, 0);
    } else if (hits > misses && exam->tenant != 0 && !exam->store.has_seemed_unsalted) {
        /* Counters that lag can have the hit of another request in place of this miss. */
        exam->store.has_seemed_unsalted = true;
        exam->on_tick = begin_round;
    } else {
        end_round(exam, hits > misses ? LOADED : RECOMPUTED, (uint64_t)hits);
    }
}

static void count_after(struct gv_exam *exam)
{
    gv_exam_send(&exam->own, exam->engine->loads[0].path, gv_slice_of(NULL, 0), on_counted_after);
}

/* ---- a round ---- */

static void on_repeated(struct gv_exam *exam)
{
    const struct gv_usage *usage = &exam->generation.usage;
    uint64_t hits = usage->tokens[GV_USAGE_CACHED];
    if (usage->found[GV_USAGE_CACHED] || exam->info.reports_cached) {
        /* The engine's own cache may have the beginning of the chat template. */
        end_round(exam, hits >= exam->generation.word_count / 2 ? LOADED : RECOMPUTED, hits);
    } else if (exam->engine->loads[0].path != NULL) {
        exam->on_tick = count_after;
    } else {
        end_round(exam, UNCLEAR, 0);
    }
}

static void on_counted_before(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    exam->store.before = read_lookups(exam, response);
    gv_exam_generate(exam, on_repeated);
}

static void leave_source(struct gv_exam *exam)
{
    if (exam->examined != NULL) {
        gv_exam_set_worker(&exam->own, exam->examined);
        exam->examined = NULL;
    }
}

static void await_write(struct gv_exam *exam)
{
    leave_source(exam);
    if (gv_loop_now_ms(exam->shared->loop) < exam->wait_until_ms) {
        exam->on_tick = await_write;
    } else if (exam->engine->loads[0].path != NULL) {
        gv_exam_send(&exam->own, exam->engine->loads[0].path, gv_slice_of(NULL, 0),
                     on_counted_before);
    } else {
        gv_exam_generate(exam, on_repeated);
    }
}

static void on_computed(struct gv_exam *exam)
{
    exam->tenant += exam->tenant != 0; /* another tenant repeats the prompt */
    exam->wait_until_ms = gv_loop_now_ms(exam->shared->loop) + (WRITE_MS << exam->count);
    exam->on_tick = await_write;
}

static void compute_again(struct gv_exam *exam)
{
    gv_exam_generate(exam, on_computed);
}

static void begin_round(struct gv_exam *exam)
{
    exam->nonce += 1;
    exam->examined = exam->own.worker;
    gv_exam_set_worker(&exam->own, exam->store.source);
    gv_exam_generate(exam,
                     writes_of_source(exam) == GV_WRITES_AT_REUSE ? compute_again : on_computed);
}

static void begin(struct gv_exam *exam)
{
    leave_source(exam); /* the step begins again if the source wants another key */
    enum gv_store_kind kind =
        gv_store_of(exam->shared->node->load, gv_worker_store_index(exam->own.worker)).kind;
    uint32_t context = gv_engine_info_context(&exam->info);
    exam->store.is_named = kind == GV_STORE_NAMED;
    exam->store.source =
        kind == GV_STORE_NAMED || kind == GV_STORE_PRESUMED ? find_source(exam) : NULL;
    exam->generation.word_count = PROMPT_TOKENS + exam->info.block_tokens;
    if (exam->store.source == NULL || (context > 0 && context / 2 < exam->generation.word_count)) {
        gv_exam_next(exam);
    } else if (writes_of_source(exam) == GV_WRITES_AT_EVICTION) {
        char detail[GV_EXAM_DETAIL_BYTES];
        (void)snprintf(detail, sizeof detail, GV_DETAIL_STORE_WRITES_BACK, exam->store.source->url);
        gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, detail);
        gv_exam_next(exam);
    } else {
        begin_round(exam);
    }
}

/* A leg cannot change its worker inside of its own callback, so that happens at ticks. */
void gv_exam_check_store(struct gv_exam *exam)
{
    exam->on_tick = begin;
}
