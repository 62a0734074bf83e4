/*
 * prefix_cost - minimise the total completion time of all requests. The default policy.
 *
 * The score of a worker is a marginal cost in milliseconds: by how much the completion times of all
 * requests together, this one and those already there, grow if this one is sent to the worker. The
 * lowest score wins. Four terms add up:
 *
 *   wait     Time until the engine admits the request, if it has more requests than it runs at a
 *            time (its batch size): those ahead, divided by the rate at which requests finish.
 *   queue    Time until the prefill of this prompt can start: uncached prompt bytes that are
 *            queued at the worker, divided by its prefill speed.
 *   decode   Time to generate the answer in a batch that is larger by one, plus the time by which
 *            the larger batch delays the answers that are being generated already.
 *   compute  Prefill time for the part of the prompt that is not in the worker's KV cache, times
 *            the number of requests that it delays: prefill interrupts all running requests and
 *            holds up those behind. What must be loaded from the host's memory or from disk counts
 *            with the measured share of its prefill time (grapevine/routing/cache_tiers.h).
 *
 * The KV cache entries of the prompt may also evict others, which costs a recomputation later
 * (add_eviction_cost()).
 *
 * So a popular prefix is replicated without any threshold: as soon as queueing for its holders
 * costs more than computing the prefix once more elsewhere, another worker gets a copy.
 *
 * The speeds of each engine are measured on the responses that pass through the router
 * (grapevine/routing/service_time.h). Workers with nearly equal scores are told apart by rendezvous
 * hashing (choose_among_near()), not at random: nodes with the same tries and loads send the same
 * prompt to the same worker.
 *
 * docs/benchmarks.md describes the workloads on which the constants were chosen.
 */
#include "grapevine/base/assert.h"
#include "routing/policy/policy_internal.h"

/*
 * How many future requests a prefill delays, besides those that run at the worker now. For a new
 * conversation that is an estimate of the queue behind it. The next turn of a conversation has a
 * higher weight: if it leaves the worker that holds its history, the whole history is computed
 * again, and once more if it ever comes back. Half or double these values change cache hit rates by
 * about 1 %.
 */
#define DELAYED_BY_NEW_CONVERSATION 8.0
#define DELAYED_BY_NEXT_TURN        32.0

/* A queued request has 1/32 of its prompt left to compute on average; the rest is cached. */
#define QUEUED_PROMPT_SHARE 32.0

/* The cost of evicting the youngest evictable entries, as a share of the compute term that evicts
 * them. Older entries are less likely to be used again and cost less, in inverse proportion. */
#define EVICTION_WEIGHT 0.2

/* Scores are nearly equal if they differ by less than what this many more requests in the batch
 * would add to the time of one answer. */
#define NEAR_REQUESTS        1.0
#define NEAR_REQUESTS_DECODE 5.0

/* Blocks beyond a worker's assumed capacity count with this share. They may still be cached, and
 * only a request that goes there can show that the capacity is larger. */
#define GHOST_WEIGHT 0.5

#define TERMS_KEPT 16u

/* The terms of a worker's score except for the queue, and what they follow from. */
struct terms {
    const struct gv_service_time *service; /* NULL: not computed yet */
    uint32_t load;
    uint32_t slots;
    uint64_t saved_bytes;
    double wait_ms;
    double decode_ms;
    double compute_ms;
};

/* One decision. */
struct choice {
    const struct gv_policy *policy;
    const struct gv_policy_request *request;
    const struct gv_policy_facts *facts;
    double delayed_later; /* future requests that a prefill delays */
    /* Most workers are equally fast, hold nothing of the prompt and have few requests. So the terms
     * of one are often those of another. They are kept by load. */
    struct terms known[TERMS_KEPT];
};

/* Compute the terms for a worker of which the first part of `terms` is set. */
static void compute_terms(const struct choice *choice, struct terms *terms)
{
    const struct gv_policy_request *request = choice->request;
    const struct gv_service_time *service = terms->service;
    double load = terms->load;
    double slots = terms->slots;
    double running = load < slots ? load : slots; /* the others wait for a slot */
    /* A prefill worker generates one token; the decode worker of the pair generates the others. */
    double usual_tokens = request->pool == GV_POOL_PREFILL ? 1 : service->answer_tokens;
    double max_tokens = request->max_tokens;
    double tokens = max_tokens > 0 && max_tokens < usual_tokens ? max_tokens : usual_tokens;
    double token_ms = service->token_ms + service->crowd_ms * running;

    /* `slots` requests finish in the time of one answer. */
    double ahead = load + 1 > slots ? load + 1 - slots : 0;
    terms->wait_ms = ahead * usual_tokens * token_ms / slots;
    /* Each running request has half of its answer left on average, and each token of it takes
     * crowd_ms longer in the larger batch. */
    terms->decode_ms = tokens * token_ms + running * service->crowd_ms * usual_tokens / 2;
    /* The decode worker of a pair does not compute the prompt. */
    double uncached_bytes = (double)(request->prompt_bytes - terms->saved_bytes);
    double prefill_ms = uncached_bytes / service->prefill_bytes_per_ms;
    terms->compute_ms =
        request->pool == GV_POOL_DECODE ? 0 : prefill_ms * (running + choice->delayed_later);
}

/* The bytes of the prompt that a worker is expected not to spend time on. */
static uint64_t saved_at(const struct choice *choice, uint32_t place)
{
    const struct gv_policy_facts *facts = choice->facts;
    if (place != facts->ghost.place) {
        return facts->saved_bytes[place];
    }
    uint64_t bytes = (uint64_t)facts->ghost.depth * choice->policy->options.block_bytes;
    bytes = bytes < choice->request->prompt_bytes ? bytes : choice->request->prompt_bytes;
    uint64_t ghost_bytes = bytes > facts->held_bytes[place] ? bytes - facts->held_bytes[place] : 0;
    return facts->saved_bytes[place] + (uint64_t)((double)ghost_bytes * GHOST_WEIGHT);
}

static const struct terms *terms_of(struct choice *choice, uint32_t place)
{
    const struct gv_policy_facts *facts = choice->facts;
    struct terms *known = &choice->known[facts->load[place] % TERMS_KEPT];
    uint64_t saved_bytes = saved_at(choice, place);
    if (known->service != facts->service[place] || known->load != facts->load[place] ||
        known->slots != facts->slots[place] || known->saved_bytes != saved_bytes) {
        known->service = facts->service[place];
        known->load = facts->load[place];
        known->slots = facts->slots[place];
        known->saved_bytes = saved_bytes;
        compute_terms(choice, known);
    }
    return known;
}

/* The sum of the four terms, without the cost of evictions. */
static double score_of(struct choice *choice, uint32_t place)
{
    const struct terms *terms = terms_of(choice, place);
    double queue_ms =
        (double)choice->facts->queued_bytes[place] / terms->service->prefill_bytes_per_ms;
    return terms->wait_ms + queue_ms + terms->decode_ms + terms->compute_ms;
}

/* Do `held_bytes` of the prompt include the last answer in it? */
static bool holds_history(const struct gv_policy_request *request, uint64_t held_bytes)
{
    return request->answered_bytes > 0 && held_bytes >= request->answered_bytes;
}

/* Is the request the next turn of a conversation that an eligible worker holds? */
static bool is_next_turn(const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts)
{
    for (uint32_t i = 0; i < request->eligible_count && request->answered_bytes > 0; i++) {
        if (holds_history(request, facts->held_bytes[i])) {
            return true;
        }
    }
    return false;
}

/*
 * Estimate how many requests are queued at the least busy worker.
 *
 * No choice avoids that queue, and every prefill makes it longer for all who are in it. So the
 * higher the load of the whole cluster, the more a cached prefix is worth; under overload requests
 * nearly always follow their prefix, because recomputation lowers the throughput of all.
 */
static double shortest_queue(const struct gv_policy_request *request,
                             const struct gv_policy_facts *facts)
{
    uint64_t lowest_bytes = UINT64_MAX;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint64_t queued_bytes = facts->queued_bytes[i];
        lowest_bytes = queued_bytes < lowest_bytes ? queued_bytes : lowest_bytes;
    }
    return (double)lowest_bytes * QUEUED_PROMPT_SHARE / ((double)request->prompt_bytes + 1);
}

/* The place with the lowest score among the workers that are not full. */
static uint32_t find_lowest(const struct choice *choice)
{
    const struct gv_policy_facts *facts = choice->facts;
    uint32_t lowest = GV_POLICY_NONE;
    for (uint32_t i = 0; i < choice->request->eligible_count; i++) {
        if (!facts->is_full[i] &&
            (lowest == GV_POLICY_NONE || facts->score[i] < facts->score[lowest])) {
            lowest = i;
        }
    }
    GV_ASSERT(lowest < choice->request->eligible_count);
    return lowest;
}

/*
 * The difference up to which scores count as equal.
 *
 * Decode workers need a wider range: only their loads differ, and loads from other nodes arrive
 * late. With a narrow range a conversation would change its worker whenever the end of some request
 * is reported a moment later than usual.
 */
static double near_ms(const struct choice *choice, uint32_t place)
{
    const struct gv_service_time *service = choice->facts->service[place];
    bool is_decode = choice->request->pool == GV_POOL_DECODE;
    return (is_decode ? NEAR_REQUESTS_DECODE : NEAR_REQUESTS) * service->crowd_ms *
           service->answer_tokens;
}

/* ---- evictions ---- */

/* The workers that may still have the lowest score after the cost of evictions is added. The arrays
 * are the policy's scratch arrays. */
struct contenders {
    uint32_t count;
    uint32_t *places;
    uint32_t *indexes;
    uint32_t *ages_s;        /* of the entries that each would evict; GV_TRIES_NO_EVICTION: none */
    uint32_t missing_blocks; /* that each of them has to make room for, at least */
};

static struct contenders find_contenders(struct choice *choice, uint32_t lowest)
{
    const struct gv_policy_request *request = choice->request;
    const struct gv_policy_facts *facts = choice->facts;
    struct contenders contenders = {.places = facts->scratch[0],
                                    .indexes = facts->scratch[1],
                                    .ages_s = facts->scratch[2],
                                    .missing_blocks = request->count};
    /* An eviction costs less than the compute term, so workers above this score can not win. */
    double limit =
        facts->score[lowest] + terms_of(choice, lowest)->compute_ms + near_ms(choice, lowest);
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (facts->score[i] <= limit) {
            uint32_t missing = request->count - facts->depth[i];
            contenders.missing_blocks =
                missing < contenders.missing_blocks ? missing : contenders.missing_blocks;
            contenders.places[contenders.count] = i;
            contenders.indexes[contenders.count] = facts->index[i];
            contenders.count += 1;
        }
    }
    return contenders;
}

/*
 * Add the cost of the KV cache entries that the prompt would evict. The younger they are, the
 * higher the cost, so the caches of all workers together evict in nearly the order of one large LRU
 * cache. While one of the contenders has a half-empty cache, every eviction elsewhere has the full
 * cost, because it can be avoided.
 */
static void add_eviction_cost(struct choice *choice, uint32_t lowest)
{
    struct contenders contenders = find_contenders(choice, lowest);
    if (contenders.count < 2) {
        return;
    }
    const uint32_t *ages_s = contenders.ages_s;
    bool any_half_empty = gv_tries_eviction_ages(choice->policy->tries, choice->request->key,
                                                 contenders.missing_blocks, contenders.indexes,
                                                 contenders.count, contenders.ages_s);
    uint32_t youngest_s = GV_TRIES_NO_EVICTION;
    for (uint32_t i = 0; i < contenders.count; i++) {
        youngest_s = ages_s[i] < youngest_s ? ages_s[i] : youngest_s;
    }
    for (uint32_t i = 0; i < contenders.count; i++) {
        if (ages_s[i] != GV_TRIES_NO_EVICTION) {
            uint32_t place = contenders.places[i];
            double youth = ((double)youngest_s + 1) / ((double)ages_s[i] + 1); /* 0 to 1 */
            choice->facts->score[place] += EVICTION_WEIGHT * (any_half_empty ? 1 : youth) *
                                           terms_of(choice, place)->compute_ms;
        }
    }
}

/* ---- the choice ---- */

/*
 * The bytes of the prompt for which a worker is preferred to others with nearly the same score.
 *
 * The score of a decode worker has no term for a missing prefix, so nothing weighs a short one
 * against the wide range of near scores. If a system prompt counted, the first worker that got it
 * would get every new conversation, and the others would be idle until a burst. So there only the
 * history of this conversation counts, or most of the prompt.
 */
static uint64_t affinity_bytes(const struct choice *choice, uint32_t place)
{
    const struct gv_policy_request *request = choice->request;
    uint64_t held_bytes = choice->facts->held_bytes[place];
    bool counts = request->pool != GV_POOL_DECODE || holds_history(request, held_bytes) ||
                  held_bytes > request->prompt_bytes / 2;
    return counts ? held_bytes : 0;
}

/*
 * Choose among the best worker and those with nearly the same score, by rendezvous hashing. Loads
 * are estimates but cached prefixes are known exactly, so a worker that holds less of the prompt is
 * never an equal. A decode worker does not compute the prompt, so its score does not say what it
 * holds: there the worker that holds most is chosen, even if it has a few more requests.
 */
static uint32_t choose_among_near(const struct choice *choice, uint32_t best)
{
    const struct gv_policy_request *request = choice->request;
    const struct gv_policy_facts *facts = choice->facts;
    double limit = facts->score[best] + near_ms(choice, best);
    uint64_t seed = gv_policy_seed(request, facts);
    uint64_t best_bytes = affinity_bytes(choice, best);
    uint64_t best_weight = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint64_t bytes = affinity_bytes(choice, i);
        if (facts->is_full[i] || facts->score[i] > limit || bytes < best_bytes) {
            continue;
        }
        bool holds_more = bytes > best_bytes && request->pool == GV_POOL_DECODE;
        uint64_t weight = gv_policy_weight(request, i, seed);
        if (best_weight == 0 || weight > best_weight || holds_more) {
            best = i;
            best_weight = weight;
        }
        best_bytes = holds_more ? bytes : best_bytes;
    }
    return best;
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    *rule = facts->any_full ? GV_RULE_BALANCE : GV_RULE_COST;
    struct choice choice = {.policy = policy, .request = request, .facts = facts};
    choice.delayed_later =
        shortest_queue(request, facts) +
        (is_next_turn(request, facts) ? DELAYED_BY_NEXT_TURN : DELAYED_BY_NEW_CONVERSATION);
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        facts->score[i] = score_of(&choice, i);
    }
    uint32_t best = find_lowest(&choice);
    if (request->pool != GV_POOL_DECODE) {
        add_eviction_cost(&choice, best);
        best = find_lowest(&choice);
    }
    return choose_among_near(&choice, best);
}

const struct gv_policy_row gv_policy_prefix_cost = {
    .name = "prefix_cost",
    .uses_prefix = true,
    .seeks_cache = true,
    .uses_trie = true,
    .sees_overloaded = true, /* load is part of the score; only full workers are left out */
    .choose = choose,
};
