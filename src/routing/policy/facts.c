/* facts.c - collects what is known of the candidates, before a policy chooses among them. */
#include "routing/policy/policy_internal.h"
#include <math.h>

#define ROOM_STEP 64u /* arrays for a multiple of this begin at the same offset in a cache line */

/* clang-format off */
#define ARRAYS(X) \
    X(held_bytes) X(saved_bytes) X(queued_bytes) X(kv_bytes) X(memory_bytes) X(service) X(score) \
    X(index) X(depth) X(load) X(slots) X(usage_permille) X(is_full) X(is_open) \
    X(scratch[0]) X(scratch[1]) X(scratch[2]) X(speeds) X(subset) X(residency) \
    X(tier_depths[GV_TIER_DEVICE]) X(tier_depths[GV_TIER_HOST]) X(stored_bytes) X(source)
/* clang-format on */
#define MEASURE(array) bytes += room * sizeof *facts->array;
#define PLACE(array)                                                                               \
    facts->array = (void *)((uint8_t *)facts->block + bytes);                                      \
    MEASURE(array)

/* Put all arrays into one block of scratch memory. */
static bool allocate(struct gv_policy *policy, struct gv_policy_facts *facts, size_t count)
{
    size_t room = (count + ROOM_STEP - 1) / ROOM_STEP * ROOM_STEP;
    size_t bytes = 0;
    ARRAYS(MEASURE)
    *facts = (struct gv_policy_facts){.block = gv_scratch_take(&policy->scratch, bytes)};
    if (facts->block != NULL) {
        bytes = 0;
        ARRAYS(PLACE)
    }
    return facts->block != NULL;
}

static struct gv_tries_query query_of(const struct gv_policy_request *request,
                                      const struct gv_policy_facts *facts)
{
    return (struct gv_tries_query){request->key, request->chain, request->count, facts->index,
                                   request->eligible_count};
}

/*
 * Find how much of the prompt each worker should have in its KV cache.
 *
 * The tries only record prompts. But a worker that was given the prompt up to the last assistant
 * message in it (request->asked) has generated that message, so its KV cache holds the message too.
 * Blocks alone can not show this: a short turn after a long system prompt may not fill one.
 */
static void add_held(const struct gv_policy *policy, const struct gv_policy_request *request,
                     struct gv_policy_facts *facts)
{
    uint32_t count = request->eligible_count;
    uint32_t *asked_depths = facts->scratch[0];
    if (request->held != NULL) {
        memcpy(facts->depth, request->held, count * sizeof *facts->depth);
    } else {
        struct gv_tries_query query = query_of(request, facts);
        facts->ghost = gv_tries_match_tier(policy->tries, &query, GV_TIER_DISK, facts->depth);
    }
    for (uint32_t i = 0; i < count; i++) {
        uint64_t held = (uint64_t)facts->depth[i] * policy->options.block_bytes;
        facts->held_bytes[i] = held < request->prompt_bytes ? held : request->prompt_bytes;
    }
    if (request->asked_count == 0 || request->held != NULL) {
        return;
    }
    uint64_t answered_bytes = request->answered_bytes < request->prompt_bytes
                                  ? request->answered_bytes
                                  : request->prompt_bytes;
    gv_tries_match(policy->tries, request->key, request->asked, request->asked_count, facts->index,
                   count, asked_depths);
    for (uint32_t i = 0; i < count; i++) {
        if (asked_depths[i] == request->asked_count && facts->held_bytes[i] < answered_bytes) {
            facts->held_bytes[i] = answered_bytes;
        }
    }
}

void gv_facts_tier_bytes(const struct gv_policy *policy, const struct gv_policy_facts *facts,
                         uint32_t candidate, uint32_t depth, uint64_t held_bytes,
                         uint64_t bytes[GV_TIER_COUNT])
{
    uint64_t left = held_bytes;
    for (int tier = GV_TIER_DISK; tier > GV_TIER_DEVICE; tier--) {
        uint32_t nearer = facts->has_tiers ? facts->tier_depths[tier - 1][candidate] : UINT32_MAX;
        uint64_t nearer_bytes = (uint64_t)nearer * policy->options.block_bytes;
        /* What is held behind the last matched block, an answer, is in the tier of that block. */
        bool has_any = nearer < depth && nearer_bytes < left;
        bytes[tier] = has_any ? left - nearer_bytes : 0;
        left -= bytes[tier];
    }
    bytes[GV_TIER_DEVICE] = left;
}

/* Find what each worker would have to load, and subtract the cost of that from what it holds. */
static void add_saved(const struct gv_policy *policy, const struct gv_policy_request *request,
                      const struct gv_policy_facts *facts)
{
    struct gv_tries_query query = query_of(request, facts);
    for (enum gv_tier tier = GV_TIER_DEVICE; tier < GV_TIER_DISK; tier++) {
        (void)gv_tries_match_tier(policy->tries, &query, tier, facts->tier_depths[tier]);
    }
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        facts->saved_bytes[i] = facts->held_bytes[i];
        if (facts->tier_depths[GV_TIER_DEVICE][i] >= facts->depth[i]) {
            continue;
        }
        uint64_t bytes[GV_TIER_COUNT];
        struct gv_load_belief belief = gv_load_belief(policy->load, facts->index[i]);
        gv_facts_tier_bytes(policy, facts, i, facts->depth[i], facts->held_bytes[i], bytes);
        for (int tier = GV_TIER_HOST; tier < GV_TIER_COUNT; tier++) {
            facts->saved_bytes[i] -= (uint64_t)((double)bytes[tier] * belief.tier_costs[tier]);
        }
    }
}

/* Mark as full the candidates in facts->scratch[0], unless that would leave none. */
static void mark_full(struct gv_policy_facts *facts, uint32_t count)
{
    uint32_t full_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        full_count += facts->is_full[i] || facts->scratch[0][i];
    }
    for (uint32_t i = 0; full_count < count && i < count; i++) {
        facts->is_full[i] = facts->is_full[i] || facts->scratch[0][i];
        facts->any_full = full_count > 0;
    }
}

/* A KV cache is full above usage_most, or more than usage_spread above the emptiest one. A worker
 * without a fresh report is neither full nor the emptiest. */
static void mark_full_caches(const struct gv_policy_options *options, struct gv_policy_facts *facts,
                             uint32_t count)
{
    const uint32_t *usages = facts->usage_permille;
    uint32_t lowest = GV_LOAD_USAGE_UNKNOWN;
    for (uint32_t i = 0; i < count; i++) {
        lowest = usages[i] < lowest ? usages[i] : lowest;
    }
    double limit = fmin(lowest + options->usage_spread * 1000, options->usage_most * 1000);
    for (uint32_t i = 0; i < count; i++) {
        facts->scratch[0][i] = usages[i] != GV_LOAD_USAGE_UNKNOWN && usages[i] > limit;
    }
    mark_full(facts, count);
}

/* An engine that has reported a long queue counts as full too, so every policy avoids it. */
static void mark_long_queues(const struct gv_policy *policy, struct gv_policy_facts *facts,
                             uint32_t count, uint64_t oldest_ms)
{
    for (uint32_t i = 0; i < count; i++) {
        struct gv_load_report report;
        facts->scratch[0][i] = gv_load_heard(policy->load, facts->index[i], &report) &&
                               report.at_ms >= oldest_ms &&
                               report.waiting >= policy->options.waiting_most;
    }
    mark_full(facts, count);
}

static bool is_cacheless(const struct gv_policy *policy, const struct gv_policy_request *request)
{
    bool is_off = request->pool == GV_POOL_DECODE;
    for (uint32_t i = 0; i < request->eligible_count && is_off; i++) {
        is_off = gv_load_is_cache_off(policy->load, request->eligible[i]->index);
    }
    return is_off;
}

static void add_residency(const struct gv_policy *policy, const struct gv_policy_request *request,
                          struct gv_policy_facts *facts)
{
    bool is_used = policy->row->uses_residency && gv_residency_is_used(policy->load);
    bool is_swapped = false;
    for (uint32_t i = 0; is_used && i < request->eligible_count; i++) {
        facts->residency[i] =
            gv_residency_of(policy->load, facts->index[i], request->loaded_model, request->now_ms);
        is_swapped |= facts->residency[i].state != GV_RESIDENT_ALWAYS;
    }
    facts->residency = is_swapped ? facts->residency : NULL;
}

bool gv_facts_collect(struct gv_policy *policy, const struct gv_policy_request *request,
                      struct gv_policy_facts *facts)
{
    uint32_t count = request->eligible_count;
    if (!allocate(policy, facts, count)) {
        return false;
    }
    const struct gv_load_survey survey = {.load = facts->load,
                                          .slots = facts->slots,
                                          .usage_permille = facts->usage_permille,
                                          .queued_bytes = facts->queued_bytes,
                                          .kv_bytes = facts->kv_bytes,
                                          .memory_bytes = facts->memory_bytes,
                                          .service = facts->service,
                                          .speeds = facts->speeds};
    uint64_t stale_ms = policy->options.report_stale_ms;
    uint64_t oldest_ms = request->now_ms > stale_ms ? request->now_ms - stale_ms : 0;
    oldest_ms = stale_ms > 0 ? oldest_ms : UINT64_MAX;
    for (uint32_t i = 0; i < count; i++) {
        facts->index[i] = request->eligible[i]->index;
    }
    gv_load_survey(policy->load, facts->index, count, oldest_ms, &survey);
    add_residency(policy, request, facts);
    facts->is_cacheless = policy->row->seeks_cache && is_cacheless(policy, request);
    if (policy->row->uses_trie && request->count > 0 && !facts->is_cacheless) {
        add_held(policy, request, facts);
        gv_facts_add_stored(policy, request, facts);
        facts->has_tiers = request->held == NULL && gv_tries_have_tiers(policy->tries);
    } else {
        memset(facts->depth, 0, count * sizeof *facts->depth);
        memset(facts->held_bytes, 0, count * sizeof *facts->held_bytes);
    }
    if (facts->has_tiers) {
        add_saved(policy, request, facts);
    } else {
        facts->saved_bytes = facts->held_bytes;
    }
    memset(facts->score, 0, count * sizeof *facts->score);
    memset(facts->is_full, 0, count * sizeof *facts->is_full);
    if (policy->options.usage_spread < 1 || policy->options.usage_most < 1) {
        mark_full_caches(&policy->options, facts, count);
    }
    if (policy->options.waiting_most > 0) {
        mark_long_queues(policy, facts, count, oldest_ms);
    }
    return true;
}
