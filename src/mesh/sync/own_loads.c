/*
 * own_loads.c - the loads of this node, to the engine.
 *
 * Requests begin and end on the data loops without a message to the mesh thread. So this file
 * compares the load table with what the engine was given last, and gives it what has changed: what
 * this node has in flight at each worker, what the worker's engine reported to this node, and what
 * was learned of prompts and their cost.
 */
#include "mesh/mesh_internal.h"

#include "grapevine/routing/admission/admission.h"
#include <string.h>

/* What the worker's engine reported to this node. A report that another node received is published
 * by that node. */
static struct gv_gossip_report own_report(const struct gv_mesh *mesh, uint32_t index)
{
    struct gv_load_report report;
    if (!gv_load_heard(mesh->options.load, index, &report) || !report.is_own) {
        return (struct gv_gossip_report){.usage_permille = GV_GOSSIP_USAGE_UNKNOWN};
    }
    return (struct gv_gossip_report){.at_ms = report.at_ms,
                                     .running = report.running,
                                     .waiting = report.waiting,
                                     .foreign = report.foreign,
                                     .usage_permille = report.usage_permille,
                                     .progress = report.progress,
                                     .prefilled_tokens = report.prefilled_tokens,
                                     .generated_tokens = report.generated_tokens,
                                     .used_tokens = report.used_tokens};
}

/* What nodes of earlier versions evict by, if this node decides for them: a share of at most all.
 * 0: not to be sent. Full trust is what they assume, so it is only sent to replace a lower one. */
static uint32_t trust_to_publish(const struct gv_mesh *mesh, uint32_t index)
{
    uint32_t permille = gv_load_belief(mesh->options.load, index).trust_permille;
    permille = permille < GV_TRUST_FULL ? permille : GV_TRUST_FULL;
    bool is_lowered = permille < GV_TRUST_FULL || mesh->own_loads.published[index].trust > 0;
    return is_lowered ? permille : 0;
}

_Static_assert(GV_GOSSIP_SERVICE_COUNT == GV_SERVICE_SUM_COUNT, "the same sums, in order");
_Static_assert(GV_GOSSIP_TRAFFIC_COUNT == GV_TRAFFIC_COUNT, "the same sums, in order");
_Static_assert(GV_GOSSIP_TIERS_COUNT == 3 * GV_TIER_COUNT, "three sums for each tier");

/* Measurements also change while the load seems not to: a request may begin and end between two
 * comparisons, and the estimator drops old samples of a slow worker. */
static bool has_measured(const struct gv_published_load *since, const struct gv_load_prompts *now)
{
    return now->bytes != since->prompt_bytes || now->prefill_bytes != since->prefill_bytes ||
           now->service.of[GV_SERVICE_US] != since->service_us;
}

/* Publish one worker's load when it has changed. true: this node has requests in flight there. */
static bool publish_load(struct gv_mesh *mesh, uint32_t index, struct gv_now now)
{
    struct gv_load load = gv_load_get(mesh->options.load, index);
    struct gv_load_prompts prompts = gv_load_own_prompts(mesh->options.load, index);
    struct gv_gossip_report report = own_report(mesh, index);
    struct gv_published_load *published = &mesh->own_loads.published[index];
    uint32_t trust = trust_to_publish(mesh, index);
    struct gv_cache_size size = mesh->estimator.sizes[index];
    uint64_t cache_level = size.weight > 0 ? size.level / size.weight : 0;
    uint32_t cache_digest = mesh->estimator.digests[index];
    char url[GV_WORKER_URL_MAX];
    const struct gv_swapper swapper = gv_mesh_swapper(mesh);
    struct gv_swap_record swap = published->swap;
    bool is_same = !gv_swap_review(&swapper, index, now.wall_ms, &swap) &&
                   load.own_count == published->count && load.own_bytes == published->bytes &&
                   load.own_watched_bytes == published->watched_bytes &&
                   load.own_kv_bytes == published->kv_bytes &&
                   report.at_ms == published->report_ms && trust == published->trust &&
                   cache_digest == published->cache_digest && !has_measured(published, &prompts);
    if (is_same || !gv_registry_url(mesh->options.registry, index, url)) {
        return load.own_count > 0;
    }
    *published = (struct gv_published_load){load.own_count,
                                            load.own_bytes,
                                            load.own_watched_bytes,
                                            load.own_kv_bytes,
                                            report.at_ms,
                                            trust,
                                            cache_digest,
                                            prompts.bytes,
                                            prompts.prefill_bytes,
                                            prompts.service.of[GV_SERVICE_US],
                                            swap};
    struct gv_gossip_load record = {
        .worker = gv_slice_text(url),
        .count = load.own_count,
        .bytes = load.own_bytes,
        .watched_bytes = load.own_watched_bytes,
        .kv_bytes = load.own_kv_bytes,
        .report = report,
        .admission = {.window = swap.window, .correction = swap.correction},
        .prompt_bytes = prompts.bytes,
        .prompt_tokens = prompts.tokens,
        .learned = {.prefill_bytes = prompts.prefill_bytes,
                    .prefill_us = prompts.prefill_us,
                    .forecasts = prompts.cache_accuracy.count,
                    .predicted = prompts.cache_accuracy.predicted,
                    .reported = prompts.cache_accuracy.reported,
                    .trust = trust,
                    .cache_is_open = size.open_count > 0,
                    .fill_bytes = prompts.cache_fill.bytes,
                    .fill_tokens = prompts.cache_fill.tokens,
                    .cache_weight = (uint32_t)(size.weight + size.off_weight),
                    .cache_level = (uint32_t)cache_level,
                    .cache_digest = cache_digest}};
    record.learned.events = gv_engine_cache_events(gv_load_cache(mesh->options.load, index)).state;
    for (size_t i = 0; i < GV_TIER_COUNT; i++) {
        record.learned.tiers[3 * i] = prompts.tiers[i].loaded_bytes;
        record.learned.tiers[3 * i + 1] = prompts.tiers[i].loaded_us;
        record.learned.tiers[3 * i + 2] = prompts.tiers[i].held_tokens;
    }
    memcpy(record.learned.service, prompts.service.of, sizeof record.learned.service);
    memcpy(record.admission.traffic, swap.traffic, sizeof swap.traffic);
    gv_gossip_set_load(mesh->gossip, &record, now);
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
        own->is_busy = publish_load(mesh, i, now) || own->is_busy;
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
