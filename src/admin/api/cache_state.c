/* cache_state.c - see cache_state.h. */
#include "admin/api/cache_state.h"

#include "grapevine/routing/estimation/worker_totals.h"
#include "grapevine/routing/workers/labels.h"
#include <stdio.h>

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

static void set_number(json_t *json, const char *name, uint64_t value)
{
    json_object_set_new(json, name,
                        json_integer(value < INT64_MAX ? (json_int_t)value : INT64_MAX));
}

static uint32_t age_s(uint32_t stamp)
{
    uint32_t now_s = gv_stamp_from_wall_ms(gv_clock_wall_ms());
    return now_s > stamp ? now_s - stamp : 0;
}

/* What the worker's KV cache events say. Only the node that listens to it knows that. */
static json_t *events_json(const struct gv_cache_events *events)
{
    uint64_t now_ms = gv_clock_us() / 1000;
    json_t *json = json_object();
    set_number(json, "age_ms", now_ms > events->heard_at_ms ? now_ms - events->heard_at_ms : 0);
    set_number(json, "device_tokens", events->tokens[GV_TIER_DEVICE]);
    set_number(json, "host_tokens", events->tokens[GV_TIER_HOST]);
    set_number(json, "disk_tokens", events->tokens[GV_TIER_DISK]);
    json_object_set_new(json, "backlogged", json_boolean(events->is_backlogged));
    if (events->watermark != 0) {
        set_number(json, "forgets_after_s", age_s(events->watermark));
    }
    return json;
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
static void set_reason(json_t *json, const struct gv_load_belief *belief, bool is_off,
                       uint32_t emptied_at)
{
    const char *source = "answers";
    const char *reason;
    char emptied[80] = "";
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
        (void)snprintf(emptied, sizeof emptied, "; emptied %u s ago by a flush, restart or removal",
                       (unsigned)age_s(emptied_at));
    }
    json_object_set_new(json, "capacity_source", json_string(source));
    json_object_set_new(
        json, "capacity_reason",
        json_sprintf("%s%s%s", reason, event_states[belief->events].remark, emptied));
}

static json_t *tiers_json(struct gv_tier_ends ends, uint64_t capacity,
                          const struct gv_load_belief *belief)
{
    json_t *json = json_array();
    uint64_t begin = 0;
    for (enum gv_tier tier = GV_TIER_DEVICE; tier < GV_TIER_COUNT; tier++) {
        uint64_t end = tier < GV_TIER_DISK ? ends.blocks[tier] : 0;
        end = end > 0 && end < capacity ? end : capacity;
        if (end > begin) {
            json_t *one = json_pack("{s:s, s:f}", "tier", gv_tier_name(tier), "load_cost",
                                    belief->tier_costs[tier]);
            set_number(one, "size_blocks", end - begin);
            json_array_append_new(json, one);
            begin = end;
        }
    }
    return json;
}

/* A count of 0 is not known. */
static json_t *count_json(double count)
{
    return count >= 1 ? json_integer(llround(count)) : json_null();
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

static json_t *estimates_json(const struct gv_proxy_shared *shared, const struct gv_worker *worker,
                              const struct gv_load_belief *belief, bool has_cache)
{
    struct gv_cache_told engine = gv_engine_cache_told(gv_load_cache(shared->load, worker->index));
    double tokens = has_cache ? cache_tokens_of(shared, worker, belief, engine.host_tokens) : 0;
    double prefill = 1000 * belief->service.prefill_bytes_per_ms / belief->bytes_per_token;
    struct gv_batch_limit total = gv_worker_total_batch_limit(shared->load, worker);
    uint32_t limit = total.requests;
    enum gv_source source = belief->is_uncached ? GV_SOURCE_MEASURED : belief->cache_source;
    json_t *cache =
        json_pack("{s:I, s:o, s:s}", "tokens", (json_int_t)llround(tokens), "block_tokens",
                  count_json(engine.block_tokens), "source", gv_source_name(source));
    json_t *batch =
        json_pack("{s:o, s:s}", "requests", count_json(limit != GV_LOAD_SLOTS_UNKNOWN ? limit : 0),
                  "source", total.is_by_memory ? "memory" : gv_source_name(total.source));
    json_t *speed = json_pack(
        "{s:I, s:f, s:s}", "prefill_tokens_per_s", (json_int_t)llround(prefill), "output_token_ms",
        belief->service.token_ms, "source", gv_source_name(belief->speed_source));
    return json_pack("{s:o, s:o, s:o}", "cache_size", cache, "batch_limit", batch, "speed", speed);
}

static json_t *store_json(struct gv_store store, struct gv_slice label)
{
    if (store.kind == GV_STORE_NONE) {
        return json_null();
    }
    json_t *name =
        store.kind == GV_STORE_NAMED ? json_stringn((const char *)label.data, label.len) : NULL;
    return json_pack("{s:o?, s:s, s:f, s:b, s:b}", "name", name, "kind",
                     gv_store_kind_name(store.kind), "cost", store.cost, "measured",
                     store.is_measured, "works", gv_store_works(store));
}

void gv_cache_state_add_rank(json_t *json, const struct gv_proxy_shared *shared,
                             const struct gv_worker *worker)
{
    struct gv_load_belief belief = gv_load_belief(shared->load, worker->index);
    struct gv_cache_events events = sum_events(shared->load, worker);
    json_object_set_new(json, "trust", json_real((double)belief.trust_permille / GV_TRUST_FULL));
    json_object_set_new(json, "kv_events_state", json_string(event_states[belief.events].name));
    if (events.heard_at_ms > 0) {
        json_object_set_new(json, "kv_events", events_json(&events));
    }
}

void gv_cache_state_add(json_t *json, const struct gv_proxy_shared *shared,
                        const struct gv_worker *worker)
{
    uint32_t index = worker->index;
    struct gv_load_belief belief = gv_load_belief(shared->load, index);
    gv_cache_state_add_rank(json, shared, worker);
    bool is_off = gv_load_is_cache_off(shared->load, index);
    set_reason(json, &belief, is_off, last_emptied_at(shared->tries, worker));
    json_object_set_new(json, "prefix_caching", json_boolean(!belief.is_uncached && !is_off));
    set_number(json, "prefill_bytes_per_s", (uint64_t)(belief.service.prefill_bytes_per_ms * 1000));
    json_object_set_new(json, "prefill_speed_assumed", json_boolean(!belief.has_prefill_speed));
    json_object_set_new(json, "capacity_assumed",
                        json_boolean(belief.is_unsized && !belief.is_sized));
    json_object_set_new(json, "cache_tiers",
                        tiers_json(gv_tries_tiers(shared->tries, index),
                                   gv_tries_worker_capacity(shared->tries, index), &belief));
    json_object_set_new(json, "kv_store",
                        store_json(gv_store_of(shared->load, gv_worker_store_index(worker)),
                                   gv_worker_label(worker, GV_LABEL_KV_STORE)));
    json_object_set_new(json, "estimates",
                        estimates_json(shared, worker, &belief, !belief.is_uncached && !is_off));
}
