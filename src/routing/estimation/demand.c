/* demand.c - see demand.h. */
#include "grapevine/routing/estimation/demand.h"

#include "grapevine/base/map.h"
#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/worker_totals.h"
#include "grapevine/routing/workers/departed_models.h"
#include "routing/estimation/demand_parts.h"
#include <math.h>

#define BUCKETS 10u /* time buckets into which the averaging window is divided */
/* The time to a first token includes about this many iterations of the engine that are not
 * prefill. */
#define FIRST_TOKEN_ITERATIONS 2.0
/* A worker's load is divided among its models in proportion to the blocks that each was given
 * within this time. */
#define SHARE_MS 60000u
/* A model counts as active if the tries got a prompt for it within this time. That catches requests
 * that begin and end between two samples. */
#define RECENT_MS 2000u
/* A sample is weighted by the time since the previous one, but by no more than this. */
#define GAP_MAX_MS 10000u

struct bucket {
    uint64_t number; /* the wall clock, divided by the length of a bucket */
    double ms, session_ms;
    double engine_ms[GV_DEMAND_PART_COUNT];
};

struct row {
    struct gv_need need;
    char key[GV_KEY_MAX];
    bool is_known; /* the current sample has seen the model; otherwise the row is freed */
    struct sample sample;
    struct habits habits;
    /* Decaying sums of requests in flight: the model's at its fallbacks, and all at these. */
    double diverted_ms, fallback_ms;
    struct bucket buckets[BUCKETS];
};

struct gv_demand {
    struct gv_map rows; /* by key; owned */
    uint64_t sampled_at_ms;
};

const char *gv_demand_part_name(enum gv_demand_part part)
{
#define PART_NAME(name, label) label,
    static const char *const names[] = {GV_DEMAND_PART_LIST(PART_NAME)};
#undef PART_NAME
    GV_ASSERT(part < GV_DEMAND_PART_COUNT);
    return names[part];
}

/* ---- the table ---- */

struct gv_demand *gv_demand_new(void)
{
    struct gv_demand *demand = gv_mem_new(GV_MEM_GENERAL, sizeof *demand);
    if (demand != NULL) {
        gv_map_init(&demand->rows, GV_MEM_GENERAL, GV_DEMAND_MODELS_MAX, NULL);
    }
    return demand;
}

void gv_demand_free(struct gv_demand *demand)
{
    if (demand == NULL) {
        return;
    }
    size_t cursor = 0;
    for (struct row *row; (row = gv_map_next_value(&demand->rows, &cursor)) != NULL;) {
        gv_mem_free(GV_MEM_GENERAL, row);
    }
    gv_map_deinit(&demand->rows);
    gv_mem_free(GV_MEM_GENERAL, demand);
}

static struct row *find_row(const struct gv_demand *demand, enum gv_pool pool,
                            struct gv_slice model)
{
    char key[GV_KEY_MAX];
    return gv_key_compose(pool, model, key) == GV_OK
               ? gv_map_find(&demand->rows, gv_slice_text(key))
               : NULL;
}

/* Find or create the row of a model, and mark it as known. NULL: the table is full, or there is no
 * memory. */
static struct row *open_row(struct gv_demand *demand, enum gv_pool pool, const char *model)
{
    struct gv_slice name = gv_slice_text(model);
    struct row *row = find_row(demand, pool, name);
    if (row == NULL) {
        row = gv_mem_new(GV_MEM_GENERAL, sizeof *row);
        if (row == NULL || gv_key_compose(pool, name, row->key) != GV_OK ||
            gv_map_put(&demand->rows, gv_slice_text(row->key), row) != GV_OK) {
            gv_mem_free(GV_MEM_GENERAL, row);
            return NULL;
        }
        row->need.pool = pool;
        (void)gv_slice_copy_text(name, row->need.model, sizeof row->need.model);
    }
    row->is_known = true;
    return row;
}

const struct gv_need *gv_demand_find(const struct gv_demand *demand, enum gv_pool pool,
                                     struct gv_slice model)
{
    const struct row *row = demand != NULL ? find_row(demand, pool, model) : NULL;
    return row != NULL ? &row->need : NULL;
}

const struct gv_need *gv_demand_next(const struct gv_demand *demand, size_t *cursor)
{
    const struct row *row = gv_map_next_value(&demand->rows, cursor);
    return row != NULL ? &row->need : NULL;
}

/* ---- workers ---- */

static void add_limit(struct limit *limit, double value)
{
    limit->sum += value;
    limit->count += value > 0;
}

static void add_slots(struct sample *sample, const struct gv_worker *worker, uint32_t slots,
                      uint32_t running)
{
    sample->engines += sample->workers == 0 || sample->last_engine != worker->engine;
    sample->last_engine = worker->engine;
    sample->workers += 1;
    if (worker->state == GV_WORKER_READY) {
        sample->ready_engines +=
            sample->ready_engines == 0 || sample->last_ready_engine != worker->engine;
        sample->last_ready_engine = worker->engine;
    }
    if (slots != GV_LOAD_SLOTS_UNKNOWN) {
        add_limit(&sample->slots, slots);
    } else {
        sample->unlimited_running = fmax(sample->unlimited_running, running);
    }
}

/* Add a worker's load to the sample of one model, to which `share` of it belongs (0 to 1). */
static void add_load(struct sample *sample, const struct gv_demand_sources *sources,
                     const struct gv_demand_options *options, const struct gv_worker *worker,
                     double share)
{
    uint32_t requests, slots, usage_permille;
    uint64_t queued_bytes, kv_bytes, memory_bytes;
    struct gv_service_time speed;
    const struct gv_service_time *service;
    const struct gv_load_survey survey = {.load = &requests,
                                          .slots = &slots,
                                          .usage_permille = &usage_permille,
                                          .queued_bytes = &queued_bytes,
                                          .kv_bytes = &kv_bytes,
                                          .memory_bytes = &memory_bytes,
                                          .service = &service,
                                          .speeds = &speed};
    uint64_t stale_ms = options->report_stale_ms;
    uint64_t oldest_ms = sources->now_ms > stale_ms ? sources->now_ms - stale_ms : 0;
    gv_load_survey(sources->load, &worker->index, 1, oldest_ms, &survey);
    struct gv_load_report report;
    if (!gv_load_heard(sources->load, worker->index, &report) || report.at_ms < oldest_ms) {
        report = (struct gv_load_report){.at_ms = 0};
    }
    double ranks =
        fmax(gv_engine_cache_told(gv_load_cache(sources->load, worker->index)).rank_count, 1);
    /* At a prefill worker, prompts always wait for other prompts. SGLang states thousands of slots
     * by default, which is no size to scale by. */
    struct gv_batch_limit limit = gv_worker_total_batch_limit(sources->load, worker);
    bool is_real_limit = limit.is_firm || (limit.source == GV_SOURCE_ENGINE &&
                                           limit.requests < GV_DEMAND_USUAL_SLOTS);
    slots =
        is_real_limit && worker->pool != GV_POOL_PREFILL ? limit.requests : GV_LOAD_SLOTS_UNKNOWN;
    add_slots(sample, worker, slots, report.running);
    add_limit(&sample->memory_bytes, (double)memory_bytes);
    add_limit(&sample->prefill_speed, speed.prefill_bytes_per_ms * ranks);
    /* At a regular worker, only streams show when their prefill ends. */
    struct gv_load load = gv_load_get(sources->load, worker->index);
    uint64_t backlog_bytes = worker->pool == GV_POOL_PREFILL ? queued_bytes
                             : worker->pool == GV_POOL_DECODE
                                 ? 0
                                 : load.own_watched_bytes + load.remote_watched_bytes;
    sample->requests += share * requests;
    sample->engine_waiting += share * fmin(report.waiting, requests);
    sample->kv_bytes += share * (double)kv_bytes;
    sample->backlog_bytes += share * (double)backlog_bytes;
    if (usage_permille != GV_LOAD_USAGE_UNKNOWN && requests > 0) {
        sample->usage += share * usage_permille / 1000;
    }
    /* Estimate whether the worker is prefilling now, from 0 to 1. Averaged over the samples, that
     * is the share of its time that it spends on prefill. A backlog of 120 ms at a TPOT of 20 ms
     * gives 120 / (120 + 2 x 20) = 0.75. */
    double work_ms = (double)backlog_bytes / speed.prefill_bytes_per_ms;
    double prefilling = 0;
    if (work_ms > 0) {
        prefilling = work_ms / (work_ms + FIRST_TOKEN_ITERATIONS * speed.token_ms) *
                     fmin(requests / ranks, 1);
    }
    sample->prefilling += share * prefilling;
    /* Crowding is the share of the time in which requests delay each other: all of the prefill, and
     * the part of a decode step that is due to the rest of the batch. If the worker prefills 0.2 of
     * the time, and the batch adds 20 ms to a step of 20 ms, it is 0.2 + 0.8 x 0.5 = 0.6. */
    if (worker->pool != GV_POOL_PREFILL && requests > 0) {
        double each = kv_bytes > 0 ? (double)kv_bytes / requests : speed.mean_context_bytes;
        double others_ms =
            gv_service_crowd_ms(&speed, each) * fmax(fmin(requests, slots) / ranks - 1, 0);
        double decoding =
            others_ms > 0 ? others_ms / (others_ms + gv_service_token_ms(&speed, 0, each)) : 0;
        double crowding = share * (prefilling + (1 - prefilling) * decoding);
        sample->crowding += crowding;
        sample->crowded_requests += crowding * requests;
    }
}

static double given_blocks(const struct gv_demand_sources *sources, const struct row *row,
                           const struct gv_worker *worker, uint32_t span_ms)
{
    return row != NULL && span_ms > 0
               ? (double)gv_worker_total_blocks_within(sources->tries, row->key, worker, span_ms,
                                                       sources->wall_ms)
               : 0;
}

/* Add the working set at the index of a worker or a rank. Each has its own
 * horizon. That of a worker with ranks means nothing unless requests are placed there. */
static void add_working_set(struct row *row, const struct gv_demand_sources *sources,
                            const struct gv_demand_options *options, const struct gv_worker *at)
{
    struct gv_load_table *load = sources->load;
    if (!gv_swap_is_size_binding(load, at->index) ||
        (gv_contention_of(load, at->index) <= 1 && !gv_swap_has_reuse(load, at->index))) {
        return;
    }
    const struct gv_swapper swapper = {sources->tries, load, options->block_bytes};
    uint32_t span_ms =
        1000 * gv_working_set_bounds(&swapper, at->index, sources->wall_ms).horizon_s;
    uint64_t blocks = span_ms > 0 ? gv_tries_blocks_within(sources->tries, row->key, at->index,
                                                           span_ms, sources->wall_ms)
                                  : 0;
    if (at->rank_count == 0 || blocks > 0) {
        row->sample.horizon_ms = (uint32_t)fmax(row->sample.horizon_ms, span_ms);
        row->sample.working_bytes += (double)blocks * options->block_bytes;
    }
}

/* Add a worker's sessions and its prefix cache; `share` is as in add_load(). */
static void add_cache(struct row *row, const struct gv_demand_sources *sources,
                      const struct gv_demand_options *options, const struct gv_worker *worker,
                      double share)
{
    struct sample *sample = &row->sample;
    struct gv_load_table *load = sources->load;
    uint32_t index = worker->index;
    struct gv_load_belief estimate = gv_load_belief(load, index);
    double sessions = 0;
    bool is_size_binding = false;
    GV_EACH_WITH_RANKS(worker, at)
    {
        sessions += gv_mean_sessions_of(load, at->index);
        /* A worker with ranks has their mean contention. */
        sample->contention +=
            gv_contention_of(load, at->index) / (at == worker ? 1 : worker->rank_count);
        is_size_binding |= at->rank_count == 0 && gv_swap_is_size_binding(load, at->index);
    }
    sample->mean_sessions += share * sessions;
    /* A decode worker receives KV caches, and needs its prefix cache only if most turns skip
     * prefill. */
    if (!estimate.is_sized || !is_size_binding ||
        (worker->pool == GV_POOL_DECODE && sessions <= gv_mean_load_of(load, index) / 2)) {
        return;
    }
    double bytes = (double)gv_tries_worker_capacity(sources->tries, index) * options->block_bytes;
    struct gv_store store = gv_store_of(load, gv_worker_store_index(worker));
    double own_bytes = estimate.bytes_per_token *
                       fmax((double)worker->capacity_tokens,
                            (double)gv_engine_cache_told(gv_load_cache(load, index)).host_tokens);
    /* The measured size is then the worker's part of the store, which another engine would not
     * enlarge. */
    if (gv_store_works(store) && store.kind != GV_STORE_PEERS && own_bytes > 0 &&
        bytes > own_bytes && estimate.cache_source >= GV_SOURCE_MEASURED) {
        sample->store_bytes += bytes;
        bytes = own_bytes;
    }
    add_limit(&sample->cache_bytes, bytes);
    if (gv_engine_cache_told(gv_load_cache(load, index)).farthest == GV_TIER_DEVICE) {
        add_limit(&sample->cache_tokens, bytes / estimate.bytes_per_token);
    }
    GV_EACH_WITH_RANKS(worker, at)
    {
        add_working_set(row, sources, options, at);
    }
}

static void add_worker(struct gv_demand *demand, const struct gv_demand_sources *sources,
                       const struct gv_demand_options *options, const struct gv_worker *worker)
{
    static const char *const unknown[] = {GV_MODEL_UNKNOWN};
    const char *const *models = worker->model_count > 0 ? worker->models : unknown;
    uint32_t count = worker->model_count > 0 ? worker->model_count : 1;
    bool serves = worker->state == GV_WORKER_READY || worker->state == GV_WORKER_DRAINING;
    bool is_busy = gv_load_sequences(gv_load_get(sources->load, worker->index)) > 0;
    double all_blocks = 0;
    for (uint32_t i = 0; count > 1 && is_busy && i < count; i++) {
        all_blocks +=
            given_blocks(sources, open_row(demand, worker->pool, models[i]), worker, SHARE_MS);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct row *row = open_row(demand, worker->pool, models[i]);
        if (row == NULL || !serves) {
            continue;
        }
        double share = all_blocks > 0 ? given_blocks(sources, row, worker, SHARE_MS) / all_blocks
                                      : 1.0 / count;
        add_load(&row->sample, sources, options, worker, share);
        add_cache(row, sources, options, worker, share);
        row->sample.is_active =
            row->sample.is_active || given_blocks(sources, row, worker, RECENT_MS) > 0;
    }
}

/* ---- from a sample to engines ---- */

static double count_queue(const struct gv_demand_sources *sources, const char *key,
                          enum gv_hold_reason *reason)
{
    struct gv_queue_view view = {.reason = GV_HOLD_NONE};
    double count = 0;
    if (sources->queues != NULL && gv_queues_view(sources->queues, key, sources->wall_ms, &view)) {
        for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
            count += view.all[i];
        }
    }
    *reason = view.reason;
    return count;
}

/* The requests that wait in routers. A pair waits under the key of its prefill leg, and needs
 * decode engines unless it waits for room at a prefill worker. */
static double count_waiting(const struct gv_demand_sources *sources, const struct row *row)
{
    char key[GV_KEY_MAX];
    char parked[GV_KEY_MAX];
    enum gv_hold_reason reason;
    gv_queues_parked_key(row->key, parked);
    double count = count_queue(sources, parked, &reason) + count_queue(sources, row->key, &reason);
    if (row->need.pool == GV_POOL_DECODE &&
        gv_key_compose(GV_POOL_PREFILL, gv_slice_text(row->need.model), key) == GV_OK) {
        gv_queues_parked_key(key, parked);
        count += count_queue(sources, parked, &reason);
        double queued = count_queue(sources, key, &reason);
        count +=
            reason == GV_HOLD_SLOTS || row->sample.contention > row->sample.workers ? queued : 0;
    }
    return count;
}

/* The requests that fallbacks serve in the model's place. As in count_waiting(), a pair has the key
 * of its prefill leg. */
static double count_diverted(const struct gv_demand_sources *sources, const struct row *row)
{
    char key[GV_KEY_MAX];
    char diverted[GV_KEY_MAX];
    enum gv_hold_reason reason;
    enum gv_pool pool = row->need.pool == GV_POOL_DECODE ? GV_POOL_PREFILL : row->need.pool;
    if (gv_key_compose(pool, gv_slice_text(row->need.model), key) != GV_OK) {
        return 0;
    }
    gv_queues_diverted_key(key, diverted);
    return count_queue(sources, diverted, &reason);
}

/* Add the demand that has overflowed to fallbacks. A fallback may have other clients too, so its
 * prompts count by the model's share of its requests. They would be in the working set if sessions
 * return, and otherwise each would need its prefill. */
static void add_diverted(struct row *row, const struct gv_demand_sources *sources,
                         const struct gv_demand_options *options, double span_ms)
{
    struct sample *sample = &row->sample;
    double count = count_diverted(sources, row);
    double kept = exp(-span_ms / SHARE_MS);
    row->diverted_ms = row->diverted_ms * kept + count * span_ms;
    row->fallback_ms *= kept;
    if (row->diverted_ms < 1) {
        return;
    }
    struct gv_fallback_load load = gv_fallback_load_of(
        sources, row->need.model, sample->horizon_ms > 0 ? sample->horizon_ms : SHARE_MS);
    load.requests = fmax(load.requests, count);
    row->fallback_ms += load.requests * span_ms;
    double bytes =
        load.blocks * options->block_bytes * fmin(row->diverted_ms / row->fallback_ms, 1);
    /* A request is at a prefill worker for only a small part of its time. */
    if (count > 0 && row->need.pool != GV_POOL_PREFILL) {
        sample->requests += count;
        sample->kv_bytes += load.kv_bytes * count / load.requests;
    }
    sample->is_active = sample->is_active || count > 0;
    if (sample->horizon_ms > 0) {
        sample->working_bytes += bytes;
    } else if (row->need.pool != GV_POOL_DECODE) {
        sample->diverted_prefilling = workers_for(bytes / SHARE_MS, sample->prefill_speed);
    }
}

/* Each part is averaged before the largest is taken: the mean of maxima would grow with noise. */
static void average_window(struct row *row, uint64_t number)
{
    struct gv_need *need = &row->need;
    struct bucket sum = {.ms = 0};
    for (const struct bucket *at = row->buckets; at < row->buckets + BUCKETS; at++) {
        if (at->number <= number && number - at->number < BUCKETS) {
            sum.ms += at->ms;
            sum.session_ms += at->session_ms;
            for (int i = 0; i < GV_DEMAND_PART_COUNT; i++) {
                sum.engine_ms[i] += at->engine_ms[i];
            }
        }
    }
    need->sessions = sum.session_ms / sum.ms;
    need->deciding = GV_DEMAND_REQUESTS;
    for (enum gv_demand_part part = 0; part < GV_DEMAND_PART_COUNT; part++) {
        /* Round up to thousandths, with a tolerance so that a floating-point error does not ask for
         * another engine. Adding 0.0 turns -0 into 0. */
        need->parts[part] = ceil(sum.engine_ms[part] / sum.ms * 1000 - 1e-6) / 1000 + 0.0;
        need->deciding = need->parts[part] > need->parts[need->deciding] ? part : need->deciding;
    }
    need->engines = (uint32_t)fmin(ceil(need->parts[need->deciding]), UINT32_MAX);
}

/* Find how many sessions the ready engines carry without a queue. If 100 sessions need 5 engines at
 * a utilisation of 0.8, they fill 4. So 2 ready engines carry 50, less the room for growth: 0.9 x
 * 50 = 45.
 *
 * A cache in host memory keeps the sessions that pause, so it helps only if the requests that run
 * at a time fit into the engines. */
static void find_fleet_capacity(struct row *row, const struct gv_demand_options *options)
{
    struct gv_need *need = &row->need;
    const struct sample *sample = &row->sample;
    double full = need->ready_engines / options->utilization;
    double cached = need->parts[GV_DEMAND_WORKING_SET];
    bool has_sessions =
        cached > 0 && full > 0 && sample->mean_sessions > row->habits.recent_requests / 2;
    need->sessions = has_sessions ? need->sessions : 0;
    need->carried_sessions =
        has_sessions ? GV_FILLED_SHARE * need->sessions * full / need->parts[need->deciding] : 0;
    bool lacks_only_cache =
        has_sessions && cached > full && need->parts[GV_DEMAND_MEMORY] <= full &&
        need->parts[GV_DEMAND_REQUESTS] <= full && sample->cache_tokens.count == sample->workers;
    need->host_cache_tokens =
        lacks_only_cache
            ? (uint64_t)(cached / need->ready_engines * sample->cache_tokens.sum / sample->engines)
            : 0;
}

/* Returns the engines that would meet the TTFT target, and notes that in row->need. */
static double engines_for_target(struct row *row, const struct gv_demand_sources *sources)
{
    struct gv_queue_view view = {.reason = GV_HOLD_NONE};
    if (sources->queues != NULL) {
        (void)gv_queues_view(sources->queues, row->key, sources->wall_ms, &view);
    }
    double engines = gv_demand_engines_for_target(&row->sample, view.outlook);
    row->need.target_ms = view.outlook.target_ms;
    row->need.attainable_ms = view.outlook.attainable_ms;
    row->need.target_engines = (uint32_t)fmin(ceil(engines), UINT32_MAX);
    return engines;
}

/* Add the current sample, which stands for `span_ms`, to the window, and update row->need. */
static void update_need(struct row *row, const struct gv_demand_sources *sources,
                        const struct gv_demand_options *options, double span_ms)
{
    double parts[GV_DEMAND_PART_COUNT] = {0};
    double waiting = count_waiting(sources, row);
    row->sample.waiting = waiting;
    gv_demand_learn_habits(&row->habits, &row->sample, span_ms);
    add_diverted(row, sources, options, span_ms);
    gv_demand_find_parts(&row->sample, &row->habits, options, parts);
    parts[GV_DEMAND_TTFT] = engines_for_target(row, sources);
    uint64_t number = sources->wall_ms / (options->window_ms / BUCKETS + 1);
    struct bucket *bucket = &row->buckets[number % BUCKETS];
    if (bucket->number != number) {
        *bucket = (struct bucket){.number = number};
    }
    bucket->ms += span_ms;
    bucket->session_ms +=
        (fmax(row->sample.mean_sessions, row->sample.requests) + waiting) * span_ms;
    for (int i = 0; i < GV_DEMAND_PART_COUNT; i++) {
        bucket->engine_ms[i] += parts[i] * span_ms;
    }
    average_window(row, number);
    row->need.engine_seconds += row->need.parts[row->need.deciding] * span_ms / 1000;
    row->need.ready_engines = row->sample.ready_engines;
    row->need.waiting = (uint32_t)fmin(waiting + row->sample.engine_waiting, UINT32_MAX);
    find_fleet_capacity(row, options);
}

void gv_demand_sample(struct gv_demand *demand, const struct gv_demand_sources *sources,
                      const struct gv_demand_options *options)
{
    GV_ASSERT(options->utilization > 0);
    double span_ms = demand->sampled_at_ms > 0
                         ? fmin((double)(sources->now_ms - demand->sampled_at_ms), GAP_MAX_MS)
                         : 0;
    demand->sampled_at_ms = sources->now_ms;
    const struct gv_registry_view *view = gv_registry_acquire(sources->registry);
    for (uint32_t i = 0; i < view->count; i++) {
        add_worker(demand, sources, options, &view->workers[i]);
    }
    gv_registry_release(sources->registry, view);
    struct gv_departed_models *departed = gv_registry_departed_models(sources->registry);
    enum gv_pool pool;
    char model[GV_WORKER_MODEL_MAX];
    for (size_t at = 0; gv_departed_models_next(departed, &at, &pool, model);) {
        (void)open_row(demand, pool, model);
    }
    size_t cursor = 0;
    for (struct row *row; (row = gv_map_next_value(&demand->rows, &cursor)) != NULL;) {
        if (!row->is_known) {
            gv_mem_free(GV_MEM_GENERAL, gv_map_take(&demand->rows, gv_slice_text(row->key)));
            continue;
        }
        update_need(row, sources, options, fmax(span_ms, 1));
        row->is_known = false;
        row->sample = (struct sample){.workers = 0};
    }
}
