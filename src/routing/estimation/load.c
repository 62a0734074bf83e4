/*
 * load.c - see load.h: requests in flight, the reports of engines, and the cluster's estimates.
 */
#include "routing/estimation/load_table.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/estimation/batch_limit.h"
#include <string.h>

#define USAGE_MASK   UINT64_C(1023)
#define USAGE_NONE   1023u /* the code for an unknown usage; 1000 means full */
#define MOMENT_SHIFT 10u

#define FETCH_AHEAD 12u /* lines that gv_load_survey() prefetches */

/* Whole pages, so that lines are aligned. */
static size_t table_bytes(void)
{
    return gv_mem_round_to_pages(sizeof(struct gv_load_table));
}

enum gv_err gv_load_new(struct gv_load_table **table)
{
    struct gv_load_table *made =
        gv_mem_new_pages(GV_MEM_REGISTRY, gv_mem_page_bytes(), table_bytes());
    if (made == NULL) {
        return GV_ENOMEM;
    }
    *table = made;
    return GV_OK;
}

void gv_load_free(struct gv_load_table *table)
{
    gv_mem_free_pages(GV_MEM_REGISTRY, table, table_bytes());
}

void gv_load_reset(struct gv_load_table *table, uint32_t worker)
{
    struct line *line = line_at(table, worker);
    /* This acquires what gv_load_give() has released. Otherwise the last request's subtractions
     * could land after the zeros, and leave the next worker a load that has wrapped around. */
    uint32_t own_count = atomic_load_explicit(&line->own_count, memory_order_acquire);
    GV_ASSERT(own_count == 0);
    memset((void *)line, 0, sizeof *line); /* nobody uses it now */
    memset((void *)cell_at(table, worker), 0, sizeof(struct cell));
    memset((void *)extra_at(table, worker), 0, sizeof(struct line_extra));
}

void gv_load_trim(struct gv_load_table *table, uint32_t end)
{
    GV_ASSERT(end <= GV_WORKERS_MAX);
    gv_mem_release_zeros(table->lines + end, (GV_WORKERS_MAX - end) * sizeof table->lines[0]);
    gv_mem_release_zeros(table->extras + end, (GV_WORKERS_MAX - end) * sizeof table->extras[0]);
    gv_mem_release_zeros(table->cells + end, (GV_WORKERS_MAX - end) * sizeof table->cells[0]);
}

void gv_load_take(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    struct line *line = line_at(table, worker);
    atomic_fetch_add_explicit(&line->own_count, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&line->own_bytes, bytes, memory_order_relaxed);
    atomic_fetch_add_explicit(&table->own_total, 1, memory_order_relaxed);
}

static void note_dequeued(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    if (bytes > 0) {
        atomic_fetch_add_explicit(&cell_at(table, worker)->dequeued_bytes, bytes,
                                  memory_order_relaxed);
    }
}

void gv_load_first_byte(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    uint64_t before =
        atomic_fetch_sub_explicit(&line_at(table, worker)->own_bytes, bytes, memory_order_relaxed);
    GV_ASSERT(before >= bytes);
    note_dequeued(table, worker, bytes);
}

uint64_t gv_load_dequeued_bytes(struct gv_load_table *table, uint32_t worker)
{
    return load_of(&cell_at(table, worker)->dequeued_bytes);
}

void gv_load_give(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    struct line *line = line_at(table, worker);
    gv_load_first_byte(table, worker, bytes);
    uint32_t before = atomic_fetch_sub_explicit(&line->own_count, 1, memory_order_release);
    GV_ASSERT(before >= 1); /* a request ends only once */
    atomic_fetch_sub_explicit(&table->own_total, 1, memory_order_relaxed);
}

void gv_load_watch_bytes(struct gv_load_table *table, uint32_t worker, int64_t bytes)
{
    atomic_fetch_add_explicit(&cell_at(table, worker)->own_watched_bytes, (uint64_t)bytes,
                              memory_order_relaxed);
}

void gv_load_add_kv_bytes(struct gv_load_table *table, uint32_t worker, int64_t bytes)
{
    atomic_fetch_add_explicit(&extra_at(table, worker)->own_kv_bytes, (uint64_t)bytes,
                              memory_order_relaxed);
}

void gv_load_add_sequences(struct gv_load_table *table, uint32_t worker, int32_t count, bool is_own)
{
    if (count != 0) {
        extra_at(table, worker)->extra_sequences += (uint32_t)count;
        extra_at(table, worker)->own_extra_sequences += is_own ? (uint32_t)count : 0;
    }
}

void gv_load_set_remote_parts(struct gv_load_table *table, uint32_t worker, uint64_t watched_bytes,
                              uint64_t kv_bytes)
{
    atomic_store_explicit(&cell_at(table, worker)->remote_watched_bytes, watched_bytes,
                          memory_order_relaxed);
    atomic_store_explicit(&extra_at(table, worker)->remote_kv_bytes, kv_bytes,
                          memory_order_relaxed);
}

void gv_load_set_remote(struct gv_load_table *table, uint32_t worker, uint32_t count,
                        uint64_t bytes)
{
    struct line *line = line_at(table, worker);
    atomic_store_explicit(&line->remote_count, count, memory_order_relaxed);
    uint64_t before = atomic_exchange_explicit(&line->remote_bytes, bytes, memory_order_relaxed);
    note_dequeued(table, worker, before > bytes ? before - bytes : 0);
}

/* Would the reported requests wait even if the batch had no limit? They would if two more like the
 * running ones do not fit into memory, or if one prefill takes longer than a slot takes to free up.
 */
static bool waits_for_prompts(const struct gv_load_table *table, uint32_t worker,
                              const struct gv_load_report *report)
{
    struct gv_load load = gv_load_get(table, worker);
    struct gv_service_time service = gv_load_belief(table, worker).service;
    double running = report->running;
    double prefill_ms = (double)(load.own_bytes + load.remote_bytes) / (report->waiting + 1.0) /
                        service.prefill_bytes_per_ms;
    double response_ms = service.answer_tokens * (service.token_ms + service.crowd_ms * running);
    return prefill_ms * running > response_ms ||
           (report->usage_permille <= 1000 &&
            report->usage_permille * (running + 2) > 1000 * running);
}

/* Each load record of the polling node has its last report again. The time travels as an age, so
 * a copy may seem newer, and would confirm itself. */
static bool is_copy(const struct gv_load_table *table, uint32_t worker,
                    const struct gv_load_report *report)
{
    struct gv_load_report last;
    return !report->is_own && report->progress != 0 && gv_load_heard(table, worker, &last) &&
           report->progress == last.progress && report->waiting == last.waiting;
}

/* The mesh thread and the health check may both store a report. If two have the same time, their
 * fields may be mixed, which does no harm. */
void gv_load_hear(struct gv_load_table *table, uint32_t worker, const struct gv_load_report *report)
{
    struct line *line = line_at(table, worker);
    struct cell *cell = cell_at(table, worker);
    uint32_t usage = report->usage_permille <= 1000 ? report->usage_permille : USAGE_NONE;
    uint64_t now = report->at_ms << MOMENT_SHIFT | usage;
    uint64_t before = atomic_load_explicit(&line->heard_at, memory_order_relaxed);
    do {
        if (before >> MOMENT_SHIFT >= report->at_ms) {
            return;
        }
    } while (!atomic_compare_exchange_weak_explicit(&line->heard_at, &before, now,
                                                    memory_order_relaxed, memory_order_relaxed));
    if (!is_copy(table, worker, report)) {
        gv_batch_limit_observe(table, worker, report->running, report->waiting,
                               waits_for_prompts(table, worker, report));
    }
    GV_PUBLISH(cell->report, report);
    atomic_store_explicit(&table->extras[worker].heard_running, report->running,
                          memory_order_relaxed);
    atomic_store_explicit(&line->heard_foreign, report->foreign, memory_order_relaxed);
    uint64_t lookups = (uint64_t)report->queried_tokens << 32 | report->prefilled_tokens;
    atomic_store_explicit(&cell->heard_lookups, report->queried_tokens > 0 ? lookups : 0,
                          memory_order_relaxed);
    atomic_store_explicit(&cell->swap.reviewed_at, 0, memory_order_relaxed);
}

bool gv_load_heard(const struct gv_load_table *table, uint32_t worker,
                   struct gv_load_report *report)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    struct gv_load_report last;
    GV_READ_PUBLISHED(table->cells[worker].report, &last);
    last.usage_permille = last.usage_permille <= 1000 ? last.usage_permille : GV_LOAD_USAGE_UNKNOWN;
    if (last.at_ms > 0) {
        *report = last;
    }
    return last.at_ms > 0;
}

void gv_load_believe(struct gv_load_table *table, uint32_t worker, struct gv_load_belief estimate)
{
    GV_ASSERT(estimate.trust_permille <= GV_TRUST_MOST);
    struct line *line = line_at(table, worker);
    const struct gv_service_time *service = &estimate.service;
    atomic_store_explicit(&line->token_ms, service->token_ms, memory_order_relaxed);
    atomic_store_explicit(&line->crowd_ms, service->crowd_ms, memory_order_relaxed);
    atomic_store_explicit(&table->extras[worker].answer_tokens, service->answer_tokens,
                          memory_order_relaxed);
    /* A prefill speed above 0 tells readers that the three values above are set. */
    atomic_store_explicit(&line->prefill_speed, service->prefill_bytes_per_ms,
                          memory_order_release);
    atomic_store_explicit(&table->extras[worker].memory_bytes, estimate.memory_bytes,
                          memory_order_relaxed);
    estimate.trust_permille ^= GV_TRUST_FULL; /* so that zeroed memory reads as full trust */
    GV_PUBLISH(cell_at(table, worker)->estimate, &estimate);
}

/* The speeds of a worker of which nothing is known yet. */
static struct gv_service_time usual_service(void)
{
    return gv_service_time_of(&(struct gv_service_sums){.of = {0}}, GV_PREFILL_USUAL);
}

static struct gv_service_time service_of(const struct gv_load_table *table, uint32_t worker)
{
    const struct line *line = &table->lines[worker];
    double prefill_speed = atomic_load_explicit(&line->prefill_speed, memory_order_acquire);
    return (struct gv_service_time){
        .prefill_bytes_per_ms = prefill_speed,
        .token_ms = atomic_load_explicit(&line->token_ms, memory_order_relaxed),
        .crowd_ms = atomic_load_explicit(&line->crowd_ms, memory_order_relaxed),
        .answer_tokens =
            atomic_load_explicit(&table->extras[worker].answer_tokens, memory_order_relaxed),
    };
}

double gv_load_prefill_speed(struct gv_load_table *table, uint32_t worker)
{
    double speed =
        atomic_load_explicit(&line_at(table, worker)->prefill_speed, memory_order_relaxed);
    uint32_t ranks = gv_engine_cache_told(gv_load_cache(table, worker)).rank_count;
    return (speed > 0 ? speed : GV_PREFILL_USUAL) * (ranks > 1 ? ranks : 1);
}

struct gv_swap_state *gv_load_swap_state(struct gv_load_table *table, uint32_t worker)
{
    return &cell_at(table, worker)->swap;
}

struct gv_load_belief gv_load_belief(const struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    struct gv_load_belief known;
    GV_READ_PUBLISHED(table->cells[worker].estimate, &known);
    known.service = known.service.prefill_bytes_per_ms > 0 ? known.service : usual_service();
    known.slowness = known.slowness > 0 ? known.slowness : 1;
    known.bytes_per_token =
        known.bytes_per_token > 0 ? known.bytes_per_token : GV_LOAD_BYTES_PER_TOKEN;
    known.trust_permille ^= GV_TRUST_FULL;
    known.batch_source = gv_batch_limit_of(table, worker).source;
    return known;
}

/* ---- the survey ---- */

static uint32_t capped(uint64_t count)
{
    return count < UINT32_MAX ? (uint32_t)count : UINT32_MAX;
}

static bool is_equal(const struct gv_service_time *a, const struct gv_service_time *b)
{
    return a->prefill_bytes_per_ms == b->prefill_bytes_per_ms && a->token_ms == b->token_ms &&
           a->crowd_ms == b->crowd_ms && a->answer_tokens == b->answer_tokens;
}

static void survey_load(const struct line *line, const struct line_extra *extra, uint64_t oldest_ms,
                        uint32_t i, const struct gv_load_survey *survey)
{
    uint64_t count = (uint64_t)atomic_load_explicit(&line->own_count, memory_order_relaxed) +
                     atomic_load_explicit(&line->remote_count, memory_order_relaxed);
    uint64_t heard_at = atomic_load_explicit(&line->heard_at, memory_order_relaxed);
    uint32_t slots = atomic_load_explicit(&line->batch_limit, memory_order_relaxed);
    uint32_t usage = USAGE_NONE;
    count += atomic_load_explicit(&extra->extra_sequences, memory_order_relaxed);
    if (heard_at != 0 && heard_at >> MOMENT_SHIFT >= oldest_ms) {
        count += atomic_load_explicit(&line->heard_foreign, memory_order_relaxed);
        usage = (uint32_t)(heard_at & USAGE_MASK);
    }
    survey->load[i] = capped(count);
    survey->slots[i] = slots > 0 ? slots : GV_LOAD_SLOTS_UNKNOWN;
    survey->usage_permille[i] = usage != USAGE_NONE ? usage : GV_LOAD_USAGE_UNKNOWN;
    survey->queued_bytes[i] = atomic_load_explicit(&line->own_bytes, memory_order_relaxed) +
                              atomic_load_explicit(&line->remote_bytes, memory_order_relaxed);
}

/* Estimate the KV memory in use as the larger of two figures. The nodes' own count is current, but
 * lacks other clients' requests, those of nodes up to version 0.2.0, and unusually long answers.
 * The engine's report includes these but is seconds old, so it is scaled down if fewer requests run
 * now. */
static void survey_memory(const struct line_extra *extra, uint32_t i,
                          const struct gv_load_survey *survey)
{
    uint64_t used = load_of(&extra->own_kv_bytes) + load_of(&extra->remote_kv_bytes);
    uint64_t memory = load_of(&extra->memory_bytes);
    if (survey->usage_permille[i] != GV_LOAD_USAGE_UNKNOWN) {
        uint64_t reported = memory * survey->usage_permille[i] / 1000;
        uint64_t running = load_of(&extra->heard_running);
        if (reported > used && survey->load[i] < running) {
            reported = reported / running * survey->load[i];
        }
        used = reported > used ? reported : used;
    }
    survey->kv_bytes[i] = used;
    survey->memory_bytes[i] = memory;
}

void gv_load_survey(const struct gv_load_table *table, const uint32_t *workers, uint32_t count,
                    uint64_t oldest_ms, const struct gv_load_survey *survey)
{
    const struct gv_service_time usual = usual_service();
    struct gv_service_time *speeds = survey->speeds;
    for (uint32_t i = 0; i < count; i++) {
        GV_ASSERT(workers[i] < GV_WORKERS_MAX);
        __builtin_prefetch(&table->lines[workers[i + FETCH_AHEAD < count ? i + FETCH_AHEAD : i]]);
        survey_load(&table->lines[workers[i]], &table->extras[workers[i]], oldest_ms, i, survey);
        survey_memory(&table->extras[workers[i]], i, survey);
        /* Engines of one kind are equally fast: most workers share the speeds of the one before. */
        struct gv_service_time own = service_of(table, workers[i]);
        own = own.prefill_bytes_per_ms > 0 ? own : usual;
        if (i == 0 || !is_equal(speeds, &own)) {
            speeds += i == 0 ? 0 : 1;
            *speeds = own;
        }
        survey->service[i] = speeds;
    }
}

struct gv_engine_cache *gv_load_cache(struct gv_load_table *table, uint32_t worker)
{
    return &cell_at(table, worker)->cache;
}

bool gv_load_is_cache_off(struct gv_load_table *table, uint32_t worker)
{
    return gv_engine_cache_told(gv_load_cache(table, worker)).is_off;
}

bool gv_load_reports(struct gv_load_table *table, uint32_t worker, uint32_t kind, bool has_reported)
{
    GV_ASSERT(kind < GV_LOAD_KINDS_MAX);
    struct cell *cell = cell_at(table, worker);
    uint32_t bit = 1u << kind;
    uint32_t known = atomic_load_explicit(&cell->reporting, memory_order_relaxed);
    if (has_reported && (known & bit) == 0) {
        known = atomic_fetch_or_explicit(&cell->reporting, bit, memory_order_relaxed) | bit;
    }
    return (known & bit) != 0;
}

void gv_load_suspect(struct gv_load_table *table, uint32_t worker)
{
    atomic_store_explicit(&cell_at(table, worker)->is_suspect, true, memory_order_relaxed);
}

bool gv_load_take_suspicion(struct gv_load_table *table, uint32_t worker)
{
    struct cell *cell = cell_at(table, worker);
    return atomic_load_explicit(&cell->is_suspect, memory_order_relaxed) &&
           atomic_exchange_explicit(&cell->is_suspect, false, memory_order_relaxed);
}

struct gv_load gv_load_get(const struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    const struct line *line = &table->lines[worker];
    return (struct gv_load){
        .own_count = atomic_load_explicit(&line->own_count, memory_order_relaxed),
        .own_bytes = atomic_load_explicit(&line->own_bytes, memory_order_relaxed),
        .remote_count = atomic_load_explicit(&line->remote_count, memory_order_relaxed),
        .remote_bytes = atomic_load_explicit(&line->remote_bytes, memory_order_relaxed),
        .own_watched_bytes = load_of(&table->cells[worker].own_watched_bytes),
        .remote_watched_bytes = load_of(&table->cells[worker].remote_watched_bytes),
        .own_kv_bytes = load_of(&table->extras[worker].own_kv_bytes),
        .remote_kv_bytes = load_of(&table->extras[worker].remote_kv_bytes),
        .extra_sequences = table->extras[worker].extra_sequences,
        .own_extra_sequences = table->extras[worker].own_extra_sequences,
    };
}

uint64_t gv_load_own_total(const struct gv_load_table *table)
{
    return atomic_load_explicit(&table->own_total, memory_order_relaxed);
}
