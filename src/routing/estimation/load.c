/*
 * load.c - see load.h: requests in flight, the reports of engines, and the cluster's estimates.
 */
#include "routing/estimation/load_table.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/estimation/batch_limit.h"
#include <string.h>

#define FETCH_AHEAD 12u /* lines that gv_load_survey() prefetches */
/* The counter of a restarted engine wraps around, which would pass for days of prefill. */
#define PREFILL_MS_MAX 60000.0

/* Whole pages, so that gv_load_trim() can give them back. */
static size_t table_bytes(void)
{
    return gv_mem_round_to_pages(sizeof(struct gv_load_table));
}

enum gv_err gv_load_new(struct gv_load_table **table)
{
    *table = gv_mem_new_pages(GV_MEM_REGISTRY, gv_mem_page_bytes(), table_bytes());
    return *table != NULL ? GV_OK : GV_ENOMEM;
}

void gv_load_free(struct gv_load_table *table)
{
    gv_residency_free(table);
    gv_mem_free_pages(GV_MEM_REGISTRY, table, table_bytes());
}

void gv_load_reset(struct gv_load_table *table, uint32_t worker)
{
    struct line *line = line_at(table, worker);
    /* This acquires what gv_load_give() has released. Otherwise the last request's subtractions
     * could land after the zeros, and leave the next worker a load that has wrapped around. */
    GV_ASSERT(line->own_count == 0);
    memset((void *)line, 0, sizeof *line); /* nobody uses it now */
    memset((void *)cell_at(table, worker), 0, sizeof(struct cell));
    gv_residency_reset(table, worker);
}

void gv_load_trim(struct gv_load_table *table, uint32_t end)
{
    GV_ASSERT(end <= GV_WORKERS_MAX);
    gv_mem_release_zeros(table->lines + end, (GV_WORKERS_MAX - end) * sizeof table->lines[0]);
    gv_mem_release_zeros(table->cells + end, (GV_WORKERS_MAX - end) * sizeof table->cells[0]);
}

void gv_load_take_for_rank(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    struct line *line = line_at(table, worker);
    line->own_count += 1;
    line->own_bytes += bytes;
}

void gv_load_take(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    gv_load_take_for_rank(table, worker, bytes);
    table->own_total += 1;
}

static void note_dequeued(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    if (bytes > 0) {
        cell_at(table, worker)->dequeued_bytes += bytes;
        gv_batch_limit_note_output(table, worker);
    }
}

void gv_load_first_byte(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    uint64_t before = atomic_fetch_sub(&line_at(table, worker)->own_bytes, bytes);
    GV_ASSERT(before >= bytes);
    note_dequeued(table, worker, bytes);
}

uint64_t gv_load_dequeued_bytes(struct gv_load_table *table, uint32_t worker)
{
    return cell_at(table, worker)->dequeued_bytes;
}

void gv_load_give_for_rank(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    struct line *line = line_at(table, worker);
    gv_load_first_byte(table, worker, bytes);
    uint32_t before = atomic_fetch_sub(&line->own_count, 1);
    GV_ASSERT(before >= 1); /* a request ends only once */
}

void gv_load_give(struct gv_load_table *table, uint32_t worker, uint64_t bytes)
{
    gv_load_give_for_rank(table, worker, bytes);
    table->own_total -= 1;
}

void gv_load_watch_bytes(struct gv_load_table *table, uint32_t worker, int64_t bytes)
{
    cell_at(table, worker)->own_watched_bytes += (uint64_t)bytes;
}

void gv_load_add_kv_bytes(struct gv_load_table *table, uint32_t worker, int64_t bytes)
{
    line_at(table, worker)->own_kv_bytes += (uint64_t)bytes;
}

void gv_load_add_sequences(struct gv_load_table *table, uint32_t worker, int32_t count, bool is_own)
{
    if (count != 0) {
        line_at(table, worker)->extra_sequences += (uint32_t)count;
        line_at(table, worker)->own_extra_sequences += is_own ? (uint32_t)count : 0;
    }
}

void gv_load_set_remote_parts(struct gv_load_table *table, uint32_t worker, uint64_t watched_bytes,
                              uint64_t kv_bytes)
{
    cell_at(table, worker)->remote_watched_bytes = watched_bytes;
    line_at(table, worker)->remote_kv_bytes = kv_bytes;
}

void gv_load_set_remote(struct gv_load_table *table, uint32_t worker, uint32_t count,
                        uint64_t bytes)
{
    struct line *line = line_at(table, worker);
    line->remote_count = count;
    uint64_t before = atomic_exchange(&line->remote_bytes, bytes);
    note_dequeued(table, worker, before > bytes ? before - bytes : 0);
}

/* Is there no KV memory for two more requests like the running ones? */
static bool lacks_memory(const struct gv_load_report *report)
{
    return report->usage_permille <= 1000 &&
           report->usage_permille * (report->running + 2.0) > 1000.0 * report->running;
}

/* Would the reported requests wait even if the batch had no limit? They would for lack of memory,
 * or if one prefill takes longer than a slot takes to free up. */
static bool waits_for_prompts(const struct gv_load_table *table, uint32_t worker,
                              const struct gv_load_report *report)
{
    struct gv_load load = gv_load_get(table, worker);
    struct gv_service_time service = gv_load_belief(table, worker).service;
    double running = report->running;
    double prefill_ms = (double)(load.own_bytes + load.remote_bytes) / (report->waiting + 1.0) /
                        service.prefill_bytes_per_ms;
    double response_ms = service.answer_tokens * (service.token_ms + service.crowd_ms * running);
    return prefill_ms * running > response_ms || lacks_memory(report);
}

/* Has the engine spent most of the time between two reports on prefill? Its own counter also shows
 * the prompts that were expected to be cached, and so were never counted as queued. It counts a
 * prompt when the prefill begins, so 10,000 tokens at 4,000 a second explain the queue of all
 * reports in the next 2.5 s as well. */
static bool was_prefilling(struct gv_load_table *table, uint32_t worker,
                           const struct gv_load_report *last, const struct gv_load_report *next)
{
    if (last->at_ms == 0) {
        return false;
    }
    uint32_t tokens = next->prefilled_tokens - last->prefilled_tokens;
    double prefill_ms = tokens * gv_load_belief(table, worker).bytes_per_token /
                        gv_load_prefill_speed(table, worker);
    _Atomic uint64_t *end_ms = &cell_at(table, worker)->batch.prefill_end_ms;
    double earlier_ms = (double)*end_ms - (double)last->at_ms;
    *end_ms =
        (uint64_t)fmax((double)*end_ms, (double)next->at_ms + fmin(prefill_ms, PREFILL_MS_MAX));
    return 2 * fmax(prefill_ms, earlier_ms) > (double)(next->at_ms - last->at_ms);
}

/* The mesh thread and the health check may both store a report. If they do so at the same time,
 * the members may be mixed until the next poll, which does no harm. */
void gv_load_hear(struct gv_load_table *table, uint32_t worker, const struct gv_load_report *report)
{
    struct gv_load_report last = {.at_ms = 0}, next = *report;
    (void)gv_load_heard(table, worker, &last);
    if (next.at_ms <= last.at_ms) {
        return;
    }
    /* A report must not confirm another of the same engine step. That happens when all nodes poll
     * an engine that has just started, and when a load record repeats a report: its time travels as
     * an age, so the copy may seem newer. Two polls of this node are an interval apart. */
    bool is_same_step =
        next.progress != 0 && next.progress == last.progress && !(next.is_own && last.is_own);
    if (!is_same_step) {
        /* Deferred requests would wait in an empty batch too. */
        uint32_t queued = next.waiting > next.deferred ? next.waiting - next.deferred : 0;
        if (queued > 0) {
            cell_at(table, worker)->batch.lacked_memory = lacks_memory(report);
        }
        gv_batch_limit_observe(table, worker, next.running, queued,
                               was_prefilling(table, worker, &last, report) ||
                                   waits_for_prompts(table, worker, report));
    }
    next.usage_permille = next.usage_permille <= 1000 ? next.usage_permille : GV_LOAD_USAGE_UNKNOWN;
    GV_PUBLISH(line_at(table, worker)->report, &next);
    cell_at(table, worker)->swap.reviewed_at = 0;
}

bool gv_load_heard(const struct gv_load_table *table, uint32_t worker,
                   struct gv_load_report *report)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    struct gv_load_report last;
    GV_READ_PUBLISHED(table->lines[worker].report, &last);
    if (last.at_ms > 0) {
        *report = last;
    }
    return last.at_ms > 0;
}

void gv_load_believe(struct gv_load_table *table, uint32_t worker, struct gv_load_belief estimate)
{
    GV_ASSERT(estimate.trust_permille <= GV_TRUST_MOST);
    estimate.trust_permille ^= GV_TRUST_FULL; /* so that zeroed memory reads as full trust */
    GV_PUBLISH(line_at(table, worker)->estimate, &estimate);
}

double gv_load_prefill_speed(struct gv_load_table *table, uint32_t worker)
{
    struct gv_load_belief estimate;
    GV_READ_PUBLISHED_UNTIL(line_at(table, worker)->estimate, &estimate, service.token_ms);
    double speed = estimate.service.prefill_bytes_per_ms;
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
    GV_READ_PUBLISHED(table->lines[worker].estimate, &known);
    known.service = known.service.prefill_bytes_per_ms > 0 ? known.service : gv_service_usual;
    known.slowness = known.slowness > 0 ? known.slowness : 1;
    known.bytes_per_token =
        known.bytes_per_token > 0 ? known.bytes_per_token : GV_LOAD_BYTES_PER_TOKEN;
    known.trust_permille ^= GV_TRUST_FULL;
    known.batch_source = gv_batch_limit_of(table, worker).source;
    return known;
}

/* ---- the survey ---- */

static bool is_equal(const struct gv_service_time *a, const struct gv_service_time *b)
{
    return a->prefill_bytes_per_ms == b->prefill_bytes_per_ms && a->token_ms == b->token_ms &&
           a->crowd_ms == b->crowd_ms && a->answer_tokens == b->answer_tokens &&
           a->slowdown == b->slowdown && a->usual_bytes == b->usual_bytes &&
           a->context_ms == b->context_ms && a->mean_context_bytes == b->mean_context_bytes;
}

/* Estimate the KV memory in use as the larger of two figures. The nodes' own count is current, but
 * lacks other clients' requests and unusually long answers.
 * The engine's report includes these but is seconds old, so it is scaled down if fewer requests run
 * now. */
static uint64_t kv_bytes_of(const struct line *line, const struct gv_load_report *report,
                            uint64_t memory_bytes, uint64_t load)
{
    uint64_t counted = line->own_kv_bytes + line->remote_kv_bytes;
    uint64_t reported =
        report->usage_permille <= 1000 ? memory_bytes * report->usage_permille / 1000 : 0;
    if (reported > counted && load < report->running) {
        reported = reported / report->running * load;
    }
    return reported > counted ? reported : counted;
}

void gv_load_survey(const struct gv_load_table *table, const uint32_t *workers, uint32_t count,
                    uint64_t oldest_ms, const struct gv_load_survey *survey)
{
    struct gv_service_time *speeds = survey->speeds;
    for (uint32_t i = 0; i < count; i++) {
        GV_ASSERT(workers[i] < GV_WORKERS_MAX);
        __builtin_prefetch(&table->lines[workers[i + FETCH_AHEAD < count ? i + FETCH_AHEAD : i]]);
        const struct line *line = &table->lines[workers[i]];
        struct gv_load_report report;
        struct gv_load_belief estimate;
        GV_READ_PUBLISHED_UNTIL(line->report, &report, used_tokens);
        GV_READ_PUBLISHED_UNTIL(line->estimate, &estimate, slowness);
        if (report.at_ms == 0 || report.at_ms < oldest_ms) {
            report.foreign = 0;
            report.usage_permille = GV_LOAD_USAGE_UNKNOWN;
        }
        uint64_t load =
            (uint64_t)line->own_count + line->remote_count + line->extra_sequences + report.foreign;
        uint32_t slots = line->batch_limit;
        survey->load[i] = load < UINT32_MAX ? (uint32_t)load : UINT32_MAX;
        survey->slots[i] = slots > 0 ? slots : GV_LOAD_SLOTS_UNKNOWN;
        survey->usage_permille[i] = report.usage_permille;
        survey->queued_bytes[i] = line->own_bytes + line->remote_bytes;
        survey->kv_bytes[i] = kv_bytes_of(line, &report, estimate.memory_bytes, load);
        survey->memory_bytes[i] = estimate.memory_bytes;
        /* Engines of one kind are equally fast: most workers share the speeds of the one before. */
        struct gv_service_time own =
            estimate.service.prefill_bytes_per_ms > 0 ? estimate.service : gv_service_usual;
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
    if (has_reported && (cell->reporting & bit) == 0) {
        cell->reporting |= bit;
    }
    return (cell->reporting & bit) != 0;
}

void gv_load_suspect(struct gv_load_table *table, uint32_t worker)
{
    cell_at(table, worker)->is_suspect = true;
}

bool gv_load_take_suspicion(struct gv_load_table *table, uint32_t worker)
{
    struct cell *cell = cell_at(table, worker);
    return cell->is_suspect && atomic_exchange(&cell->is_suspect, false);
}

struct gv_load gv_load_get(const struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    const struct line *line = &table->lines[worker];
    return (struct gv_load){
        .own_count = line->own_count,
        .own_bytes = line->own_bytes,
        .remote_count = line->remote_count,
        .remote_bytes = line->remote_bytes,
        .own_watched_bytes = table->cells[worker].own_watched_bytes,
        .remote_watched_bytes = table->cells[worker].remote_watched_bytes,
        .own_kv_bytes = line->own_kv_bytes,
        .remote_kv_bytes = line->remote_kv_bytes,
        .extra_sequences = line->extra_sequences,
        .own_extra_sequences = line->own_extra_sequences,
    };
}

uint64_t gv_load_own_total(const struct gv_load_table *table)
{
    return table->own_total;
}
