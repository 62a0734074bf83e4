/* cache_state.c - see cache_state.h. */
#include "admin/api/cache_state.h"

#include "grapevine/routing/estimation/worker_totals.h"
#include "grapevine/routing/workers/labels.h"

#define EMPTIED_SHOWN_S 600u /* so long an emptied cache is a part of the reason */

static const struct {
    const char *name;
    const char *remark; /* why they do not decide */
} event_states[GV_EVENTS_STATE_COUNT] = {
    [GV_EVENTS_NONE] = {"none", ""},
    [GV_EVENTS_SILENT] = {"silent", "; no KV cache events arrive"},
    [GV_EVENTS_INCOMPLETE] = {"incomplete", "; earlier KV cache events are missing"},
    [GV_EVENTS_PARTIAL] = {"partial", "; its KV cache events leave out what it offloads"},
    [GV_EVENTS_DECISIVE] = {"decisive", ""},
};

static uint32_t age_s(uint32_t stamp)
{
    uint32_t now_s = gv_stamp_from_wall_ms(gv_clock_wall_ms());
    return now_s > stamp ? now_s - stamp : 0;
}

/* What the worker's KV cache events say. Only the node that listens to it knows that. */
static const struct gv_report_kv_events *describe_events(struct gv_report_memory *memory,
                                                         const struct gv_cache_events *events)
{
    uint64_t now_ms = gv_clock_us() / 1000;
    struct gv_report_kv_events report = {
        .age_ms = now_ms > events->heard_at_ms ? now_ms - events->heard_at_ms : 0,
        .device_tokens = events->tokens[GV_TIER_DEVICE],
        .host_tokens = events->tokens[GV_TIER_HOST],
        .disk_tokens = events->tokens[GV_TIER_DISK],
        .backlogged = events->is_backlogged};
    if (events->watermark != 0) {
        report.forgets_after_s = gv_known_count(age_s(events->watermark));
    }
    return GV_REPORT_COPY(memory, &report);
}

/* The events of all ranks together. The age is that of the latest, and the rank that drops prefixes
 * soonest gives the watermark. */
static struct gv_cache_events sum_events(struct gv_load_table *load, const struct gv_worker *worker)
{
    struct gv_cache_events sum = {.heard_at_ms = 0};
    GV_EACH_TARGET(worker, target)
    {
        struct gv_cache_events its = gv_engine_cache_events(gv_load_cache(load, target->index));
        sum.heard_at_ms = its.heard_at_ms > sum.heard_at_ms ? its.heard_at_ms : sum.heard_at_ms;
        sum.watermark = its.watermark > sum.watermark ? its.watermark : sum.watermark;
        sum.is_backlogged |= its.is_backlogged;
        for (enum gv_tier tier = GV_TIER_DEVICE; tier < GV_TIER_COUNT; tier++) {
            sum.tokens[tier] += its.tokens[tier];
        }
    }
    return sum;
}

static uint32_t last_emptied_at(struct gv_tries *tries, const struct gv_worker *worker)
{
    uint32_t last = 0;
    GV_EACH_WITH_RANKS(worker, at)
    {
        uint32_t stamp = gv_tries_emptied_at(tries, at->index);
        last = stamp > last ? stamp : last;
    }
    return last;
}

/* Where the size of a cache is known from, and in words, what follows from that. */
static void set_reason(struct gv_report_memory *memory, const struct gv_load_belief *belief,
                       bool is_off, uint32_t emptied_at, struct gv_report_worker_cache *cache)
{
    const char *source = "answers";
    const char *reason;
    const char *emptied = "";
    if (is_off) {
        source = "told";
        reason = "the engine says that its prefix cache is off";
    } else if (belief->events == GV_EVENTS_DECISIVE) {
        source = "events";
        reason = "the engine's KV cache events say what it holds";
    } else if (belief->is_uncached) {
        reason = "no response has cached tokens, though prompts were sent again";
    } else if (belief->cache_source == GV_SOURCE_PEERS) {
        source = "told";
        reason = "the engine reports no capacity; that of its model's other workers applies";
    } else if (belief->is_unsized && belief->trust_permille != GV_TRUST_FULL) {
        reason = "the engine reports no capacity; responses show how much it holds";
    } else if (belief->is_unsized) {
        source = "told";
        reason =
            "the engine reports no capacity, and responses show none yet; --max-tree-size applies";
    } else if (belief->trust_permille < GV_TRUST_FULL) {
        reason = "the engine keeps fewer tokens than the reported capacity has room for";
    } else if (belief->trust_permille > GV_TRUST_FULL) {
        reason = "the engine keeps more tokens than the reported capacity has room for";
    } else {
        source = "told";
        reason = "nothing contradicts what the engine reports";
    }
    if (emptied_at != 0 && age_s(emptied_at) < EMPTIED_SHOWN_S) {
        emptied = gv_report_print(memory, "; emptied %u s ago by a flush, restart or removal",
                                  (unsigned)age_s(emptied_at));
    }
    cache->capacity_source = source;
    cache->capacity_reason =
        gv_report_print(memory, "%s%s%s", reason, event_states[belief->events].remark, emptied);
}

static struct gv_report_cache_tier_list describe_tiers(struct gv_report_memory *memory,
                                                       struct gv_tier_ends ends, uint64_t capacity,
                                                       const struct gv_load_belief *belief)
{
    struct gv_report_cache_tier_list tiers = {};
    uint64_t begin = 0;
    for (enum gv_tier tier = GV_TIER_DEVICE; tier < GV_TIER_COUNT; tier++) {
        uint64_t end = tier < GV_TIER_DISK ? ends.blocks[tier] : 0;
        end = end > 0 && end < capacity ? end : capacity;
        if (end > begin) {
            struct gv_report_cache_tier one = {.tier = gv_tier_name(tier),
                                               .load_cost = belief->tier_costs[tier],
                                               .size_blocks = end - begin};
            GV_REPORT_APPEND(memory, &tiers, &one);
            begin = end;
        }
    }
    return tiers;
}

/* The size is a multiple of the largest tier that the engine reports. Converting the blocks of the
 * tries instead would not give the reported number back. */
static double cache_tokens_of(const struct gv_proxy_shared *shared, const struct gv_worker *worker,
                              const struct gv_load_belief *belief, uint64_t host_tokens)
{
    if (worker->capacity_tokens == 0) {
        return (double)gv_tries_worker_capacity(shared->tries, worker->index) *
               shared->config->block_bytes / belief->bytes_per_token;
    }
    return fmax((double)worker->capacity_tokens, (double)host_tokens) * belief->trust_permille /
           GV_TRUST_FULL;
}

static struct gv_report_engine_estimates describe_estimates(const struct gv_proxy_shared *shared,
                                                            const struct gv_worker *worker,
                                                            const struct gv_load_belief *belief,
                                                            bool has_cache)
{
    struct gv_cache_told engine = gv_engine_cache_told(gv_load_cache(shared->load, worker->index));
    double tokens = has_cache ? cache_tokens_of(shared, worker, belief, engine.host_tokens) : 0;
    double prefill = 1000 * belief->service.prefill_bytes_per_ms / belief->bytes_per_token;
    struct gv_batch_limit total = gv_worker_total_batch_limit(shared->load, worker);
    uint32_t limit = total.requests != GV_LOAD_SLOTS_UNKNOWN ? total.requests : 0;
    enum gv_source source = belief->is_uncached ? GV_SOURCE_MEASURED : belief->cache_source;
    return (struct gv_report_engine_estimates){
        .cache_size = {.tokens = (uint64_t)llround(tokens),
                       .block_tokens = {engine.block_tokens, engine.block_tokens > 0},
                       .source = gv_source_name(source)},
        .batch_limit = {.requests = {limit, limit > 0},
                        .source = total.is_by_memory ? "memory" : gv_source_name(total.source)},
        .speed = {.prefill_tokens_per_s = (uint64_t)llround(prefill),
                  .output_token_ms = belief->service.token_ms,
                  .source = gv_source_name(belief->speed_source)}};
}

static const struct gv_report_kv_store *describe_store(struct gv_report_memory *memory,
                                                       struct gv_store store, struct gv_slice label)
{
    if (store.kind == GV_STORE_NONE) {
        return nullptr;
    }
    struct gv_report_kv_store report = {.kind = gv_store_kind_name(store.kind),
                                        .cost = store.cost,
                                        .measured = store.is_measured,
                                        .works = gv_store_works(store)};
    if (store.kind == GV_STORE_NAMED && label.data != nullptr) {
        report.name = gv_report_print(memory, "%.*s", (int)label.len, (const char *)label.data);
    }
    return GV_REPORT_COPY(memory, &report);
}

struct gv_report_cache_evidence gv_cache_state_evidence(struct gv_report_memory *memory,
                                                        const struct gv_proxy_shared *shared,
                                                        const struct gv_worker *worker)
{
    struct gv_load_belief belief = gv_load_belief(shared->load, worker->index);
    struct gv_cache_events events = sum_events(shared->load, worker);
    return (struct gv_report_cache_evidence){
        .trust = (double)belief.trust_permille / GV_TRUST_FULL,
        .kv_events_state = event_states[belief.events].name,
        .kv_events = events.heard_at_ms > 0 ? describe_events(memory, &events) : nullptr};
}

struct gv_report_worker_cache gv_cache_state_describe(struct gv_report_memory *memory,
                                                      const struct gv_proxy_shared *shared,
                                                      const struct gv_worker *worker)
{
    uint32_t index = worker->index;
    struct gv_load_belief belief = gv_load_belief(shared->load, index);
    bool is_off = gv_load_is_cache_off(shared->load, index);
    bool has_cache = !belief.is_uncached && !is_off;
    struct gv_report_worker_cache cache = {
        .evidence = gv_cache_state_evidence(memory, shared, worker),
        .prefix_caching = has_cache,
        .prefill_bytes_per_s = (uint64_t)(belief.service.prefill_bytes_per_ms * 1000),
        .prefill_speed_assumed = !belief.has_prefill_speed,
        .capacity_assumed = belief.is_unsized && !belief.is_sized,
        .cache_tiers = describe_tiers(memory, gv_tries_tiers(shared->tries, index),
                                      gv_tries_worker_capacity(shared->tries, index), &belief),
        .kv_store = describe_store(memory, gv_store_of(shared->load, gv_worker_store_index(worker)),
                                   gv_worker_label(worker, GV_LABEL_KV_STORE)),
        .estimates = describe_estimates(shared, worker, &belief, has_cache)};
    set_reason(memory, &belief, is_off, last_emptied_at(shared->tries, worker), &cache);
    return cache;
}
