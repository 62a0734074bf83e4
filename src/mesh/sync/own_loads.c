/*
 * own_loads.c - the loads of this node, to the engine.
 *
 * Requests begin and end on the data loops without a message to the mesh thread. So this file
 * compares the load table with what the engine was given last, and gives it what has changed: what
 * this node has in flight at each worker, what the worker's engine reported to this node, and what
 * was learned of prompts and their cost.
 */
#include "grapevine/routing/estimation/batch_limit.h"
#include "mesh/mesh_internal.h"

#include "mesh/sync/admission_sync.h"
#include "mesh/sync/residency_sync.h"

static_assert((int)MESH__CACHE_EVENTS__EVENTS_DECISIVE == (int)GV_EVENTS_DECISIVE &&
                  (int)MESH__WORKER_STATE__REFUSED == (int)GV_WORKER_REFUSED,
              "the numbers travel as they are");

/* A load, with the memory that it points to. */
struct load_record {
    Mesh__Load load;
    Mesh__EngineReport report;
    Mesh__Admission admission;
    Mesh__DecodeTimes decode;
    Mesh__ContextSums contexts;
    Mesh__CacheEstimate cache;
    Mesh__CacheEstimate__Tier tiers[GV_TIER_COUNT];
    struct gv_residency_part residency;
};

static void write_report(const struct gv_load_report *from, uint64_t now_ms,
                         Mesh__EngineReport *report)
{
    uint64_t age_ms = now_ms > from->at_ms ? now_ms - from->at_ms : 0;
    mesh__engine_report__init(report);
    report->age_ms = age_ms < UINT32_MAX ? (uint32_t)age_ms : UINT32_MAX;
    report->running = from->running;
    report->waiting = from->waiting;
    report->deferred = from->deferred;
    report->has_store = from->has_store;
    report->foreign = from->foreign;
    report->has_usage = from->usage_permille <= 1000;
    report->usage_permille = report->has_usage ? from->usage_permille : 0;
    report->used_tokens = from->used_tokens;
    report->progress = from->progress;
    report->queried_tokens = from->queried_tokens;
    report->prefilled_tokens = from->prefilled_tokens;
    report->generated_tokens = from->generated_tokens;
}

static void write_cache(const struct gv_mesh *mesh, uint32_t index,
                        const struct gv_load_prompts *prompts, struct load_record *to)
{
    struct gv_cache_size size = prompts->cache_size;
    Mesh__CacheEstimate *cache = &to->cache;
    for (size_t i = 0; i < GV_TIER_COUNT; i++) {
        mesh__cache_estimate__tier__init(&to->tiers[i]);
        to->tiers[i].loaded_bytes = prompts->tiers[i].loaded_bytes;
        to->tiers[i].loaded_us = prompts->tiers[i].loaded_us;
        to->tiers[i].held_tokens = prompts->tiers[i].held_tokens;
    }
    mesh__cache_estimate__init(cache);
    cache->weight = (uint32_t)(size.weight + size.off_weight);
    cache->level = size.weight > 0 ? (uint32_t)(size.level / size.weight) : 0;
    cache->fill_bytes = prompts->cache_fill.bytes;
    cache->fill_tokens = prompts->cache_fill.tokens;
    cache->events =
        (Mesh__CacheEvents)gv_engine_cache_events(gv_load_cache(mesh->options.load, index)).state;
    cache->device = gv_record_part(&to->tiers[GV_TIER_DEVICE]);
    cache->host = gv_record_part(&to->tiers[GV_TIER_HOST]);
    cache->disk = gv_record_part(&to->tiers[GV_TIER_DISK]);
    to->load.cache = gv_record_part(cache);
}

static void write_measurements(const struct gv_load_prompts *prompts, struct load_record *to)
{
    to->load.prompt_bytes = prompts->bytes;
    to->load.prompt_tokens = prompts->tokens;
    to->load.prefill_bytes = prompts->prefill_bytes;
    to->load.prefill_us = prompts->prefill_us;
    mesh__decode_times__init(&to->decode);
    to->decode.responses = prompts->service.of[GV_SERVICE_ANSWERS];
    to->decode.tokens = prompts->service.of[GV_SERVICE_TOKENS];
    to->decode.us = prompts->service.of[GV_SERVICE_US];
    to->decode.beside = prompts->service.of[GV_SERVICE_BESIDE];
    to->decode.beside_squared = prompts->service.of[GV_SERVICE_BESIDE_SQUARED];
    to->decode.beside_us = prompts->service.of[GV_SERVICE_BESIDE_US];
    to->load.decode = to->decode.responses > 0 ? &to->decode : NULL;
    mesh__context_sums__init(&to->contexts);
#define WRITE_SUM(name, field) to->contexts.field = prompts->contexts.of[GV_CONTEXT_##name];
    GV_CONTEXT_SUM_LIST(WRITE_SUM)
#undef WRITE_SUM
    to->load.contexts = gv_record_part(&to->contexts);
}

/* Measurements also change while the load seems not to: a request may begin and end between two
 * comparisons, and the estimator drops old samples of a slow worker. */
static bool has_measured(const struct gv_published_load *since, const struct gv_load_prompts *now)
{
    return now->bytes != since->prompt_bytes || now->prefill_bytes != since->prefill_bytes ||
           now->service.of[GV_SERVICE_US] != since->service_us;
}

/* Call gv_swap_review(), and log a backoff that it shows. */
static bool review_admission(struct gv_mesh *mesh, uint32_t index, uint64_t wall_ms,
                             struct gv_swap_record *record)
{
    const struct gv_swapper swapper = gv_mesh_swapper(mesh);
    bool was_backing_off = record->backoff_until != 0;
    bool has_changed = gv_swap_review(&swapper, index, wall_ms, record);
    char url[GV_WORKER_URL_MAX];
    if (record->backoff_until != 0 && !was_backing_off &&
        gv_registry_url(mesh->options.registry, index, url)) {
        const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
        const struct gv_worker *rank = gv_registry_find_rank(view, index);
        /* Event: Admission control queues nothing for this worker's memory for `seconds`, because
         * that has not helped. `rank` is its data-parallel rank, or -1. */
        gv_log(GV_LOG_WARN, "admission.backoff",
               GV_BYTES("worker", rank != NULL ? gv_target_url(rank) : gv_slice_text(url)),
               GV_INT("rank", rank != NULL ? gv_target_rank(rank) : -1),
               GV_UINT("seconds", record->backoff_until - gv_tries_now(swapper.tries, wall_ms)),
               GV_STR("reason", "queueing did not reduce the cache misses, so their cause is not "
                                "the size of the cache; see vinectl cache"));
        gv_registry_release(mesh->options.registry, view);
    }
    return has_changed;
}

/* Publish one worker's load when it has changed. true: this node has requests in flight there. */
static bool publish_load(struct gv_mesh *mesh, uint32_t index, struct gv_now now)
{
    struct gv_load load = gv_load_get(mesh->options.load, index);
    struct gv_load_prompts prompts = gv_load_own_prompts(mesh->options.load, index);
    struct gv_load_report report; /* one that another node has received is published by that node */
    if (!gv_load_heard(mesh->options.load, index, &report) || !report.is_own) {
        report.at_ms = 0;
    }
    struct gv_published_load *published = &mesh->own_loads.published[index];
    uint32_t cache_digest = gv_load_cache(mesh->options.load, index)->digest;
    uint32_t residency = gv_residency_version(mesh->options.load, index);
    char url[GV_WORKER_URL_MAX];
    struct gv_swap_record swap = published->swap;
    bool is_major =
        cache_digest != published->cache_digest || residency != published->residency_version;
    bool is_same =
        !review_admission(mesh, index, now.wall_ms, &swap) && load.own_count == published->count &&
        load.own_bytes == published->bytes && load.own_watched_bytes == published->watched_bytes &&
        load.own_kv_bytes == published->kv_bytes &&
        load.own_extra_sequences == published->extra_sequences &&
        report.at_ms == published->report_ms && !is_major && !has_measured(published, &prompts);
    if (is_same || !gv_registry_url(mesh->options.registry, index, url)) {
        return load.own_count > 0;
    }
    struct load_record made;
    struct gv_node_record record = {
        .kind = GV_KIND_LOAD, .key = gv_slice_text(url), .load = &made.load, .is_major = is_major};
    /* The serial is kept to one byte on the wire. */
    uint32_t serial = (published->report_serial + (report.at_ms != published->report_ms)) % 128;
    *published = (struct gv_published_load){load.own_count,
                                            load.own_extra_sequences,
                                            load.own_bytes,
                                            load.own_watched_bytes,
                                            load.own_kv_bytes,
                                            report.at_ms,
                                            serial,
                                            cache_digest,
                                            prompts.bytes,
                                            prompts.prefill_bytes,
                                            prompts.service.of[GV_SERVICE_US],
                                            swap,
                                            residency};
    mesh__load__init(&made.load);
    made.load.requests = load.own_count;
    made.load.extra_sequences = load.own_extra_sequences;
    made.load.queued_bytes = load.own_bytes;
    made.load.streamed_bytes = load.own_watched_bytes;
    made.load.kv_bytes = load.own_kv_bytes;
    made.load.admission = gv_admission_sync_write(&swap, &made.admission);
    made.load.residency =
        gv_residency_sync_write(mesh->options.load, index, now.now_ms, &made.residency);
    if (report.at_ms > 0) {
        write_report(&report, now.now_ms, &made.report);
        made.report.serial = serial;
        made.load.report = &made.report;
    }
    write_measurements(&prompts, &made);
    write_cache(mesh, index, &prompts, &made);
    struct gv_batch_limit limit = gv_batch_limit_of(mesh->options.load, index);
    made.load.batch_limit = limit.is_firm ? limit.requests : 0;
    gv_gossip_put_own(mesh->gossip, &record, now);
    return load.own_count > 0;
}

void gv_own_loads_publish(struct gv_mesh *mesh)
{
    struct gv_own_loads *own = &mesh->own_loads;
    uint32_t end = gv_registry_index_end(mesh->options.registry);
    struct gv_now now = gv_mesh_now();
    own->compared_at_ms = now.now_ms;
    own->is_busy = false;
    for (uint32_t i = 0; i < end; i++) {
        if (mesh->enabled) {
            own->is_busy = publish_load(mesh, i, now) || own->is_busy;
        } else { /* Nobody reads the loads, so the rounds keep their idle pace. */
            (void)review_admission(mesh, i, now.wall_ms, &own->published[i].swap);
        }
    }
}

enum gv_err gv_own_loads_open(struct gv_mesh *mesh)
{
    struct gv_own_loads *own = &mesh->own_loads;
    own->published = gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof own->published[0]);
    return own->published == NULL ? GV_ENOMEM : GV_OK;
}

void gv_own_loads_free(struct gv_mesh *mesh)
{
    gv_mem_free(GV_MEM_GOSSIP, mesh->own_loads.published);
    mesh->own_loads.published = NULL;
}
