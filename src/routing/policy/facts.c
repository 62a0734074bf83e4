/* facts.c - see facts.h. */
#include "routing/policy/facts.h"

#include "grapevine/base/assert.h"
#include <string.h>

/* ---- memory ---- */

#define NUMBER_ARRAYS 5 /* of uint32_t in a set of facts, without the scratch arrays */
#define WIDE_ARRAYS   7 /* of 8 bytes */
#define BYTES_PER_WORKER                                                                           \
    (2 * (NUMBER_ARRAYS * sizeof(uint32_t) + WIDE_ARRAYS * sizeof(uint64_t) + sizeof(bool)) +      \
     sizeof(const struct gv_worker *) + (1 + GV_POLICY_SCRATCH_COUNT) * sizeof(uint32_t) +         \
     sizeof(struct gv_service_time) + GV_TIER_DISK * sizeof(uint32_t))
#define ROOM_STEP 64u /* arrays for a multiple of this begin at the same offset in a cache line */

static uint32_t room_for(uint32_t count)
{
    return (count + ROOM_STEP - 1) / ROOM_STEP * ROOM_STEP;
}

size_t gv_facts_bytes(uint32_t count)
{
    return room_for(count) * BYTES_PER_WORKER;
}

static void *take(uint8_t **at, size_t bytes)
{
    void *array = *at;
    *at += bytes;
    return array;
}

static void lay_out_set(struct gv_policy_facts *facts, uint8_t **at, size_t room)
{
    facts->held_bytes = take(at, room * sizeof *facts->held_bytes);
    facts->saved_bytes = take(at, room * sizeof *facts->saved_bytes);
    facts->queued_bytes = take(at, room * sizeof *facts->queued_bytes);
    facts->kv_bytes = take(at, room * sizeof *facts->kv_bytes);
    facts->memory_bytes = take(at, room * sizeof *facts->memory_bytes);
    facts->service = take(at, room * sizeof *facts->service);
    facts->score = take(at, room * sizeof *facts->score);
    facts->index = take(at, room * sizeof *facts->index);
    facts->depth = take(at, room * sizeof *facts->depth);
    facts->load = take(at, room * sizeof *facts->load);
    facts->slots = take(at, room * sizeof *facts->slots);
    facts->usage_permille = take(at, room * sizeof *facts->usage_permille);
    facts->is_full = take(at, room * sizeof *facts->is_full);
}

void gv_facts_lay_out(struct gv_facts_memory *memory, void *block, uint32_t count)
{
    size_t room = room_for(count);
    uint8_t *at = block;
    *memory = (struct gv_facts_memory){.kept_count = 0};
    lay_out_set(&memory->all, &at, room);
    for (uint32_t i = 0; i < GV_POLICY_SCRATCH_COUNT; i++) {
        memory->all.scratch[i] = take(&at, room * sizeof(uint32_t));
        memory->kept.scratch[i] = memory->all.scratch[i];
    }
    lay_out_set(&memory->kept, &at, room);
    memory->kept_workers = take(&at, room * sizeof *memory->kept_workers);
    memory->kept_places = take(&at, room * sizeof *memory->kept_places);
    memory->speeds = take(&at, room * sizeof *memory->speeds);
    for (int tier = 0; tier < GV_TIER_DISK; tier++) {
        memory->tier_depths[tier] = take(&at, room * sizeof(uint32_t));
    }
    GV_ASSERT(at == (uint8_t *)block + gv_facts_bytes(count));
}

/* ---- facts ---- */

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

void gv_facts_tier_bytes(const struct gv_facts_memory *memory, uint32_t place, uint32_t block_bytes,
                         uint64_t bytes[GV_TIER_COUNT])
{
    uint64_t left = memory->all.held_bytes[place];
    for (int tier = GV_TIER_DISK; tier > GV_TIER_DEVICE; tier--) {
        uint32_t nearer = memory->has_tiers ? memory->tier_depths[tier - 1][place] : UINT32_MAX;
        uint64_t nearer_bytes = (uint64_t)nearer * block_bytes;
        /* What is held behind the last matched block, an answer, is in the tier of that block. */
        bool has_any = nearer < memory->all.depth[place] && nearer_bytes < left;
        bytes[tier] = has_any ? left - nearer_bytes : 0;
        left -= bytes[tier];
    }
    bytes[GV_TIER_DEVICE] = left;
}

/* Find what each worker would have to load, and subtract the cost of that from what it holds. */
static void add_saved(const struct gv_policy *policy, const struct gv_policy_request *request,
                      const struct gv_facts_memory *memory)
{
    const struct gv_policy_facts *facts = &memory->all;
    struct gv_tries_query query = query_of(request, facts);
    for (enum gv_tier tier = GV_TIER_DEVICE; tier < GV_TIER_DISK; tier++) {
        (void)gv_tries_match_tier(policy->tries, &query, tier, memory->tier_depths[tier]);
    }
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        facts->saved_bytes[i] = facts->held_bytes[i];
        if (memory->tier_depths[GV_TIER_DEVICE][i] >= facts->depth[i]) {
            continue;
        }
        uint64_t bytes[GV_TIER_COUNT];
        struct gv_load_belief belief = gv_load_belief(policy->load, facts->index[i]);
        gv_facts_tier_bytes(memory, i, policy->options.block_bytes, bytes);
        for (int tier = GV_TIER_HOST; tier < GV_TIER_COUNT; tier++) {
            facts->saved_bytes[i] -= (uint64_t)((double)bytes[tier] * belief.tier_costs[tier]);
        }
    }
}

/*
 * Mark the workers whose KV cache is full: above usage_most, or more than usage_spread above the
 * emptiest one. A worker without a fresh report is neither full nor the emptiest. If all are full
 * the mark would exclude every worker, so none gets it. Returns whether any has it.
 */
static bool mark_full(const struct gv_policy_options *options, const struct gv_policy_facts *facts,
                      uint32_t count)
{
    const uint32_t *usages = facts->usage_permille;
    uint32_t lowest = GV_LOAD_USAGE_UNKNOWN;
    memset(facts->is_full, 0, count * sizeof *facts->is_full);
    if (options->usage_spread >= 1 && options->usage_most >= 1) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        lowest = usages[i] < lowest ? usages[i] : lowest;
    }
    if (lowest == GV_LOAD_USAGE_UNKNOWN) {
        return false;
    }
    double spread_limit =
        options->usage_spread < 1 ? lowest + options->usage_spread * 1000 : (double)UINT32_MAX;
    double most_limit = options->usage_most < 1 ? options->usage_most * 1000 : (double)UINT32_MAX;
    uint32_t full_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        facts->is_full[i] = usages[i] != GV_LOAD_USAGE_UNKNOWN &&
                            (usages[i] > spread_limit || usages[i] > most_limit);
        full_count += facts->is_full[i] ? 1 : 0;
    }
    if (full_count == count) {
        memset(facts->is_full, 0, count * sizeof *facts->is_full);
    }
    return full_count > 0 && full_count < count;
}

static bool is_cacheless(const struct gv_policy *policy, const struct gv_policy_request *request)
{
    bool is_off = request->pool == GV_POOL_DECODE;
    for (uint32_t i = 0; i < request->eligible_count && is_off; i++) {
        is_off = gv_load_is_cache_off(policy->load, request->eligible[i]->index);
    }
    return is_off;
}

void gv_facts_collect(const struct gv_policy *policy, const struct gv_policy_request *request,
                      struct gv_facts_memory *memory)
{
    struct gv_policy_facts *facts = &memory->all;
    uint32_t count = request->eligible_count;
    const struct gv_load_survey survey = {.load = facts->load,
                                          .slots = facts->slots,
                                          .usage_permille = facts->usage_permille,
                                          .queued_bytes = facts->queued_bytes,
                                          .kv_bytes = facts->kv_bytes,
                                          .memory_bytes = facts->memory_bytes,
                                          .service = facts->service,
                                          .speeds = memory->speeds};
    uint64_t stale_ms = policy->options.report_stale_ms;
    uint64_t oldest_ms = request->now_ms > stale_ms ? request->now_ms - stale_ms : 0;
    oldest_ms = stale_ms > 0 ? oldest_ms : UINT64_MAX;
    for (uint32_t i = 0; i < count; i++) {
        facts->index[i] = request->eligible[i]->index;
    }
    gv_load_survey(policy->load, facts->index, count, oldest_ms, &survey);
    facts->is_cacheless = policy->row->seeks_cache && is_cacheless(policy, request);
    if (policy->row->uses_trie && request->count > 0 && !facts->is_cacheless) {
        add_held(policy, request, facts);
        memory->has_tiers = request->held == NULL && gv_tries_have_tiers(policy->tries);
    } else {
        memset(facts->depth, 0, count * sizeof *facts->depth);
        memset(facts->held_bytes, 0, count * sizeof *facts->held_bytes);
    }
    if (memory->has_tiers) {
        add_saved(policy, request, memory);
    } else {
        facts->saved_bytes = facts->held_bytes;
    }
    memset(facts->score, 0, count * sizeof *facts->score);
    facts->any_full = mark_full(&policy->options, facts, count);
    facts->any_full = gv_policy_mark_waiting(policy, request, facts);
}

void gv_facts_keep(struct gv_facts_memory *memory, const struct gv_policy_request *request,
                   uint64_t load_limit)
{
    const struct gv_policy_facts *all = &memory->all;
    const struct gv_policy_facts *kept = &memory->kept;
    uint32_t count = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (!gv_policy_has_room(all, i, load_limit)) {
            continue;
        }
        memory->kept_workers[count] = request->eligible[i];
        memory->kept_places[count] = i;
        kept->index[count] = all->index[i];
        kept->depth[count] = all->depth[i];
        kept->load[count] = all->load[i];
        kept->slots[count] = all->slots[i];
        kept->usage_permille[count] = all->usage_permille[i];
        kept->held_bytes[count] = all->held_bytes[i];
        kept->saved_bytes[count] = all->saved_bytes[i];
        kept->queued_bytes[count] = all->queued_bytes[i];
        kept->kv_bytes[count] = all->kv_bytes[i];
        kept->memory_bytes[count] = all->memory_bytes[i];
        kept->service[count] = all->service[i];
        kept->score[count] = all->score[i];
        kept->is_full[count] = false;
        count += 1;
    }
    memory->kept_count = count;
    memory->kept.any_full = false;
}
