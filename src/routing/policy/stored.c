/*
 * stored.c - finds what each candidate could load from the other members of its store (stores.h).
 *
 * A store has no entries in the tries: it holds what its members hold. What a member had before it
 * was drained, restarted or removed is found in the sightings.
 */
#include "grapevine/routing/trie_set/sightings.h"
#include "routing/estimation/cache/store_table.h"
#include "routing/policy/policy_internal.h"

struct holder {
    uint64_t bytes; /* 0: there is none */
    uint32_t worker;
};

static uint64_t bytes_of(const struct gv_policy *policy, const struct gv_policy_request *request,
                         uint64_t blocks)
{
    uint64_t bytes = blocks * policy->options.block_bytes;
    return bytes < request->prompt_bytes ? bytes : request->prompt_bytes;
}

/* Who has computed the prefix of `bytes` that ends with block `count` of `chain`? */
static struct holder find_sighting(const struct gv_policy *policy,
                                   const struct gv_policy_request *request, const uint64_t *chain,
                                   uint32_t count, uint64_t bytes)
{
    struct gv_tries *tries = policy->tries;
    struct gv_sighting seen;
    if (!gv_sightings_find_prefix(gv_tries_sightings(tries), chain[count - 1], &seen)) {
        return (struct holder){.bytes = 0};
    }
    uint32_t depth = 0;
    gv_tries_match(tries, request->key, chain, chain == request->chain ? request->count : count,
                   &seen.worker, 1, &depth);
    bool is_available = depth >= count || seen.stamp <= gv_tries_emptied_at(tries, seen.worker);
    if (is_available && gv_store_of(policy->load, seen.worker).kind == GV_STORE_PEERS) {
        is_available = gv_store_can_serve(policy->load, seen.worker) && request->is_live != NULL &&
                       request->is_live(request->owner, seen.worker, depth < count);
    }
    bytes = depth > count ? bytes_of(policy, request, depth) : bytes;
    return (struct holder){is_available ? bytes : 0, seen.worker};
}

/* A worker that has computed more than `least_bytes`, the most that a candidate holds. One that had
 * the previous turn has also stored its response. */
static struct holder find_former(const struct gv_policy *policy,
                                 const struct gv_policy_request *request, uint64_t least_bytes)
{
    struct holder found = {.bytes = 0};
    uint64_t answered =
        (uint64_t)fmin((double)request->answered_bytes, (double)request->prompt_bytes);
    if (request->asked_count > 0 && answered > least_bytes) {
        found = find_sighting(policy, request, request->asked, request->asked_count, answered);
    }
    for (uint32_t count = request->count;
         found.bytes == 0 && bytes_of(policy, request, count) > least_bytes;
         count = gv_sightings_sample_below(count)) {
        found =
            find_sighting(policy, request, request->chain, count, bytes_of(policy, request, count));
    }
    return found;
}

static bool is_better_source(const struct gv_policy_facts *facts, uint32_t one, uint32_t other)
{
    return facts->held_bytes[one] != facts->held_bytes[other]
               ? facts->held_bytes[one] > facts->held_bytes[other]
               : facts->queued_bytes[one] < facts->queued_bytes[other];
}

void gv_facts_add_stored(const struct gv_policy *policy, const struct gv_policy_request *request,
                         struct gv_policy_facts *facts)
{
    if (gv_stores_count(policy->load) == 0) {
        return;
    }
    uint32_t *numbers = facts->scratch[0];
    uint16_t best[GV_STORES_MAX + 1] = {0}; /* the best source in each store, plus 1 */
    uint64_t most_bytes = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        numbers[i] = gv_store_number(policy->load, facts->index[i]);
        facts->has_stores |= numbers[i] != 0;
        most_bytes = facts->held_bytes[i] > most_bytes ? facts->held_bytes[i] : most_bytes;
        if ((best[numbers[i]] == 0 || is_better_source(facts, i, best[numbers[i]] - 1U)) &&
            gv_store_can_serve(policy->load, facts->index[i])) {
            best[numbers[i]] = (uint16_t)(i + 1);
        }
    }
    if (!facts->has_stores) {
        return;
    }
    struct holder former = find_former(policy, request, most_bytes);
    uint32_t former_store = former.bytes > 0 ? gv_store_number(policy->load, former.worker) : 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint32_t at = best[numbers[i]] > 0 ? best[numbers[i]] - 1U : i;
        struct holder holder = numbers[i] == former_store
                                   ? former
                                   : (struct holder){facts->held_bytes[at], facts->index[at]};
        facts->stored_bytes[i] = numbers[i] != 0 ? holder.bytes : 0;
        facts->source[i] = holder.worker;
    }
}

/* Has the source finished the prefix, and is that well within its cache? That is not known once it
 * has lost its own cache. */
static bool is_stored(const struct gv_policy *policy, const struct gv_policy_request *request,
                      uint32_t source, uint64_t bytes)
{
    struct gv_tries_recall recall;
    bool is_answered = request->answered_bytes == bytes;
    if (!gv_tries_recall(policy->tries, request->key, request->chain, request->count, source,
                         &recall) ||
        recall.stamp <= gv_tries_emptied_at(policy->tries, source)) {
        return false;
    }
    struct gv_load load = gv_load_get(policy->load, source);
    return (is_answered ||
            recall.newer >= (load.own_bytes + load.remote_bytes) / policy->options.block_bytes) &&
           GV_NOISE_FACTOR * (double)recall.newer <=
               (double)gv_tries_worker_capacity(policy->tries, source);
}

struct gv_transfer gv_facts_transfer(const struct gv_policy *policy,
                                     const struct gv_policy_request *request,
                                     const struct gv_policy_facts *facts, uint32_t candidate)
{
    if (!facts->has_stores || facts->stored_bytes[candidate] <= facts->held_bytes[candidate]) {
        return (struct gv_transfer){.bytes = 0};
    }
    return (struct gv_transfer){
        .store = gv_store_of(policy->load, facts->index[candidate]),
        .source = facts->source[candidate],
        .bytes = facts->stored_bytes[candidate] - facts->held_bytes[candidate],
        .is_stored =
            is_stored(policy, request, facts->source[candidate], facts->stored_bytes[candidate])};
}
