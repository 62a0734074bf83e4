/*
 * prefix_cost - minimise the total completion time of all requests. The default policy.
 *
 * The score of a worker is a marginal cost in milliseconds: by how much the completion times of all
 * requests together, this one and those already there, grow if this one is sent to the worker. The
 * lowest score wins. These terms add up:
 *
 *   wait     Time until the engine admits the request, if it lacks a slot or KV memory for it: the
 *            requests that must end first, divided by the rate at which requests end.
 *   queue    Time until the prefill of this prompt can start: uncached prompt bytes that are
 *            queued at the worker, divided by its prefill speed.
 *   decode   Time to generate the answer in a batch that is larger by one, plus the time by which
 *            the larger batch delays the answers that are being generated already.
 *   compute  Prefill time for the part of the prompt that is not in the worker's KV cache, times
 *            the number of requests that it delays: this one, those that run there, and as many
 *            future ones as an average worker has. What must be loaded from the host's memory or
 *            from disk counts with the measured share of its prefill time (cache_tiers.h).
 *   evict    Expected time to compute again the cache entries that this prompt evicts.
 *
 * To compute a prefix that another worker holds is mostly a waste, and has a surcharge. The
 * exception is a prefix that many requests share and too few workers hold. Its copy is paid once
 * and serves all later requests, so its cost is divided by the number of requests by which its
 * present holders are overloaded.
 *
 * The score prices this request alone. rebalance.c then asks whether its session should move.
 *
 * The speeds of each engine are measured on the responses that pass through the router
 * (service_time.h). Workers with nearly equal scores are chosen among by hashing, not at random:
 * nodes with the same tries and loads send the same prompt to the same worker.
 *
 * tools/replay/README.md describes the workloads on which the constants were chosen.
 */
#include "grapevine/base/assert.h"
#include "routing/policy/policy_internal.h"
#include <math.h>

/* The surcharge on computing a prefix that another worker holds: the prefill counts as if it
 * delayed this many more requests. A history that moves takes memory at two workers, and is
 * computed once more if it ever moves back. */
#define RECOMPUTE_WEIGHT 24.0

/* The assumed probability that an evicted entry must be computed again, at the worker that would
 * evict the youngest entries. At other workers it falls in inverse proportion to the age. */
#define EVICTION_WEIGHT 0.2

/* The factor on the queue term. A client sees nothing while its prompt is queued, so that time
 * counts more than a slower stream. */
#define QUEUE_WEIGHT 6.0

/* Blocks beyond a worker's assumed capacity count with this share. They may still be cached, and
 * only a request that goes there can show that the capacity is larger. */
#define GHOST_WEIGHT 0.5

/* Decode workers count as equal while their scores differ by at most the cost of this many requests
 * in the batch; see near_ms(). */
#define NEAR_REQUESTS_DECODE 5.0

#define TERMS_KEPT 16u /* entries of the cache choice.known; it changes no decision */

/* The terms of a worker's score that follow from the first four fields alone. */
struct terms {
    const struct gv_service_time *service; /* NULL: not computed yet */
    uint32_t load;
    uint32_t slots;
    uint64_t saved_bytes;
    double sum_ms;       /* the wait for a slot, decode and compute */
    double wait_ms;      /* the wait for a slot alone */
    double turnover_ms;  /* mean time between the ends of two running requests */
    double recompute_ms; /* the cost if all that this prompt evicts is computed again */
    double queue_ms_per_byte;
    uint64_t needed_bytes; /* KV memory for the uncached part of the prompt and for the answer */
};

/* One decision. */
struct choice {
    const struct gv_policy *policy;
    const struct gv_policy_request *request;
    const struct gv_policy_facts *facts;
    uint64_t seed;
    bool only_decodes; /* see only_decodes() */
    double mean_load;
    uint64_t known_bytes; /* the longest prefix of the prompt that any worker holds */
    uint32_t home; /* the place of the session's last worker if that has its history; else NONE */
    /* The requests that a new copy of that prefix would relieve its holders of; 0 unless it is
     * shared. A copy at an idle worker counts all their requests, and one at a busy worker only
     * those above the load bound. */
    double surplus_over_idle;
    double surplus_over_bound;
    /* The workers that may still be chosen. The array is the policy's first scratch array. */
    uint32_t *places;
    uint32_t count;
    /* Most workers are equally fast, hold nothing of the prompt and have few requests. So the terms
     * of one are often those of another. They are kept by load. */
    struct terms known[TERMS_KEPT];
};

/* ---- who holds the prompt ---- */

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

/* The workers that hold the longest prefix of the prompt, which has `bytes`. */
struct holders {
    uint64_t bytes;
    uint64_t load_sum;
    uint32_t count;
    uint32_t least_busy; /* the place of the holder with the lowest load */
};

/*
 * A decode worker computes no prefill, so its load alone decides. If a system prompt counted, the
 * first worker that got it would get every new conversation, and the others would be idle until a
 * burst.
 *
 * But if one has the session's history, or most of the prompt, any other must receive and store all
 * of that, and the prefill pool lacks it if requests have skipped prefill. Then decode workers are
 * priced like regular ones.
 */
static bool only_decodes(const struct gv_policy *policy, const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts)
{
    bool result = request->pool == GV_POOL_DECODE;
    for (uint32_t i = 0; result && i < request->eligible_count; i++) {
        uint64_t held_bytes = facts->held_bytes[i];
        bool holds_history =
            (request->answered_bytes > 0 && held_bytes >= request->answered_bytes) ||
            (held_bytes > 0 && gv_policy_is_history(policy, request, facts->depth[i]));
        result = !holds_history && held_bytes <= request->prompt_bytes / 2;
    }
    return result;
}

static bool is_home(const struct choice *choice, uint32_t place)
{
    const struct gv_policy_request *request = choice->request;
    return request->session.turns > 0 &&
           gv_policy_is_history(choice->policy, request, choice->facts->depth[place]);
}

/* Does the worker at `place` hold a shared prefix that its latest prompt has used too? That samples
 * its traffic, so a rare prefix is seldom copied. */
static bool is_popular(const struct choice *choice, uint32_t place)
{
    const struct gv_policy_request *request = choice->request;
    uint32_t depth = choice->facts->depth[place];
    struct gv_tries_recall recall;
    /* What a worker holds beyond the prompts that it was sent is its response to this client. */
    return choice->facts->held_bytes[place] <=
               (uint64_t)depth * choice->policy->options.block_bytes &&
           !gv_policy_is_history(choice->policy, request, depth) &&
           gv_tries_recall(choice->policy->tries, request->key, request->chain, depth,
                           choice->facts->index[place], &recall) &&
           recall.newer == 0;
}

/*
 * Find the mean load, the longest prefix that is held, and whether that needs another copy. It does
 * if it is shared, and even the least busy of its holders is above the load bound, or has requests
 * while another worker has none. So each prefix gets copies in proportion to its traffic.
 *
 * A single request at the holders never justifies a copy. It may be this client's previous one,
 * whose end at another node is not yet known here.
 */
static void survey_holders(struct choice *choice)
{
    const struct gv_policy_facts *facts = choice->facts;
    uint32_t count = choice->request->eligible_count;
    struct holders holders = {.bytes = 0};
    uint32_t holder_load = UINT32_MAX;
    uint32_t lowest_load = UINT32_MAX;
    uint64_t load_sum = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (facts->index[i] == choice->request->session.worker && is_home(choice, i)) {
            choice->home = i;
        }
        load_sum += facts->load[i];
        lowest_load = facts->load[i] < lowest_load ? facts->load[i] : lowest_load;
        if (facts->held_bytes[i] > holders.bytes) {
            holders = (struct holders){facts->held_bytes[i], facts->load[i], 1, i};
            holder_load = facts->load[i];
        } else if (facts->held_bytes[i] == holders.bytes && holders.bytes > 0) {
            holders.count += 1;
            holders.load_sum += facts->load[i];
            holders.least_busy = facts->load[i] < holder_load ? i : holders.least_busy;
            holder_load = facts->load[holders.least_busy];
        }
    }
    choice->mean_load = (double)load_sum / count;
    uint64_t ghost_bytes = facts->ghost.depth > 0 ? saved_at(choice, facts->ghost.place) : 0;
    choice->known_bytes = ghost_bytes > holders.bytes ? ghost_bytes : holders.bytes;
    if (holders.load_sum <= 1 || choice->known_bytes > holders.bytes) {
        return;
    }
    double over_idle = lowest_load == 0 && holder_load > 0 ? (double)holders.load_sum : 0;
    double over_bound =
        holder_load - fmax(choice->policy->options.load_bound, 1) * choice->mean_load;
    if ((over_idle > 0 || over_bound > 0) && is_popular(choice, holders.least_busy)) {
        choice->surplus_over_idle = over_idle;
        choice->surplus_over_bound = over_bound > 0 ? holders.count * over_bound : 0;
    }
}

/* ---- scores ---- */

/* Set the terms that depend on the prompt. Returns the compute term. */
static double weigh_prompt(const struct choice *choice, struct terms *terms, double running)
{
    const struct gv_policy_request *request = choice->request;
    double ms_per_byte = 1 / terms->service->prefill_bytes_per_ms;
    double surplus = terms->load == 0 ? choice->surplus_over_idle : choice->surplus_over_bound;
    double new_ms = (double)(request->prompt_bytes - choice->known_bytes) * ms_per_byte;
    double copy_ms =
        (double)(choice->known_bytes - terms->saved_bytes) * ms_per_byte / (1 + surplus);
    double delayed = 1 + running + choice->mean_load;
    terms->queue_ms_per_byte = QUEUE_WEIGHT * ms_per_byte;
    if (choice->only_decodes) {
        terms->recompute_ms = 0;
        return 0;
    }
    terms->recompute_ms = (new_ms + copy_ms) * (delayed + RECOMPUTE_WEIGHT);
    return (new_ms + copy_ms) * delayed + (surplus > 0 ? 0 : copy_ms * RECOMPUTE_WEIGHT);
}

/* Compute the terms for a worker of which the first part of `terms` is set. */
static void compute_terms(const struct choice *choice, struct terms *terms)
{
    const struct gv_policy_request *request = choice->request;
    const struct gv_service_time *service = terms->service;
    double load = terms->load;
    double slots = terms->slots;
    double running = load < slots ? load : slots; /* the others wait for a slot */
    double usual_tokens = request->pool == GV_POOL_PREFILL ? 1 : service->answer_tokens;
    double tokens = gv_policy_answer_tokens(request, service);
    double token_ms = service->token_ms + service->crowd_ms * running;

    /* All running requests end within the time of one answer, at even intervals on average. */
    terms->turnover_ms = running > 0 ? usual_tokens * token_ms / running : 0;
    terms->wait_ms = load + 1 > slots ? (load + 1 - slots) * terms->turnover_ms : 0;
    /* Each running request has half of its answer left on average, and each token of it takes
     * crowd_ms longer in the larger batch. */
    double decode_ms = tokens * token_ms + running * service->crowd_ms * usual_tokens / 2;
    terms->sum_ms = terms->wait_ms + decode_ms + weigh_prompt(choice, terms, running);
    terms->needed_bytes =
        request->prompt_bytes - terms->saved_bytes + (uint64_t)(tokens * GV_LOAD_BYTES_PER_TOKEN);
}

static inline const struct terms *terms_of(struct choice *choice, uint32_t place)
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

/* The cost if the request does not fit into the worker's free KV memory; otherwise 0. It must wait
 * until enough requests have ended, which counts as far as it exceeds the wait for a slot. What it
 * then evicts was in use a moment ago, so all of that is expected to be computed again. */
static double overflow_ms(const struct terms *terms, uint64_t kv_bytes, uint64_t memory_bytes)
{
    if (kv_bytes + terms->needed_bytes <= memory_bytes || memory_bytes == 0 || kv_bytes == 0 ||
        terms->load == 0) {
        return 0;
    }
    double share = (double)(kv_bytes + terms->needed_bytes - memory_bytes) / (double)kv_bytes;
    double wait_ms = ceil(fmin(share, 1) * terms->load) * terms->turnover_ms;
    return fmax(wait_ms - terms->wait_ms, 0) + terms->recompute_ms;
}

/* Score all workers, without the cost of evictions, and put those that are not full into
 * choice->places. Returns the mean score of the latter. */
static double score_all(struct choice *choice)
{
    const struct gv_policy_facts *facts = choice->facts;
    uint32_t count = 0;
    double sum = 0;
    for (uint32_t i = 0; i < choice->request->eligible_count; i++) {
        const struct terms *terms = terms_of(choice, i);
        double score = terms->sum_ms + (double)facts->queued_bytes[i] * terms->queue_ms_per_byte +
                       overflow_ms(terms, facts->kv_bytes[i], facts->memory_bytes[i]);
        /* The copy that a session has left behind must not draw it back. */
        if (choice->home != GV_POLICY_NONE && i != choice->home) {
            score += RECOMPUTE_WEIGHT * (double)terms->saved_bytes /
                     terms->service->prefill_bytes_per_ms;
        }
        facts->score[i] = score;
        if (!facts->is_full[i]) {
            choice->places[count++] = i;
            sum += score;
        }
    }
    GV_ASSERT(count > 0);
    choice->count = count;
    return sum / count;
}

/* ---- narrowing the choice ---- */

/*
 * The difference up to which scores count as equal: what one more request in the batch adds to the
 * time of an answer.
 *
 * Workers that only decode need a wider range: only their loads differ, and loads from other nodes
 * arrive late. With a narrow range, nodes would disagree whenever the end of some request is
 * reported a moment later than usual.
 */
static double near_ms(const struct choice *choice, uint32_t place)
{
    const struct gv_service_time *service = choice->facts->service[place];
    double requests = choice->only_decodes ? NEAR_REQUESTS_DECODE : 1;
    return requests * service->crowd_ms * service->answer_tokens;
}

/* The place with the lowest score among choice->places[first], [first + step], and so on. */
static uint32_t find_lowest(const struct choice *choice, uint32_t first, uint32_t step)
{
    const double *scores = choice->facts->score;
    uint32_t lowest = choice->places[first];
    for (uint32_t i = first; i < choice->count; i += step) {
        lowest = scores[choice->places[i]] < scores[lowest] ? choice->places[i] : lowest;
    }
    return lowest;
}

/*
 * The loads of other nodes arrive late, and a large fleet gets many requests in that time. If all
 * nodes took the best worker, they would queue there. So a prompt chooses from a sample that its
 * hash selects (Mitzenmacher, "How useful is old information?", 2000), and from the workers that
 * hold more of it than the best of the sample. If even the best of the sample is clearly worse than
 * the mean, all workers stay in the choice.
 */
static void keep_sample(struct choice *choice, double mean_score)
{
    const struct gv_policy_facts *facts = choice->facts;
    uint32_t step = choice->count / GV_SAMPLE_WORKERS;
    if (step < 2) {
        return;
    }
    uint32_t next = (uint32_t)((choice->seed >> 1) % step);
    uint32_t best = find_lowest(choice, next, step);
    if (facts->score[best] > mean_score + near_ms(choice, best)) {
        return;
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < choice->count; i++) {
        uint32_t place = choice->places[i];
        if (i == next || facts->held_bytes[place] > facts->held_bytes[best] ||
            (place == facts->ghost.place && facts->ghost.depth > 0)) {
            choice->places[kept++] = place;
        }
        next += i == next ? step : 0;
    }
    choice->count = kept;
}

/* Keep the workers that may still be near the lowest score after the cost of evictions is added. */
static void keep_contenders(struct choice *choice)
{
    const double *scores = choice->facts->score;
    uint32_t lowest = find_lowest(choice, 0, 1);
    double limit = scores[lowest] + EVICTION_WEIGHT * terms_of(choice, lowest)->recompute_ms +
                   near_ms(choice, lowest);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < choice->count; i++) {
        if (scores[choice->places[i]] <= limit) {
            choice->places[kept++] = choice->places[i];
        }
    }
    choice->count = kept;
}

/*
 * Add the cost of the KV cache entries that the prompt would evict. The younger they are, the
 * higher the cost, so the caches of all workers together evict in nearly the order of one large LRU
 * cache. While one of the contenders has a half-empty cache, every eviction elsewhere has the full
 * cost, because it can be avoided.
 */
static void add_eviction_cost(struct choice *choice)
{
    const struct gv_policy_facts *facts = choice->facts;
    uint32_t *indexes = facts->scratch[1];
    uint32_t *ages_s = facts->scratch[2];
    uint32_t depth = 0;
    for (uint32_t i = 0; i < choice->count; i++) {
        uint32_t place = choice->places[i];
        depth = facts->depth[place] > depth ? facts->depth[place] : depth;
        indexes[i] = facts->index[place];
    }
    bool any_half_empty =
        gv_tries_eviction_ages(choice->policy->tries, choice->request->key,
                               choice->request->count - depth, indexes, choice->count, ages_s);
    uint32_t youngest_s = GV_TRIES_NO_EVICTION;
    for (uint32_t i = 0; i < choice->count; i++) {
        youngest_s = ages_s[i] < youngest_s ? ages_s[i] : youngest_s;
    }
    for (uint32_t i = 0; i < choice->count; i++) {
        if (ages_s[i] != GV_TRIES_NO_EVICTION) {
            uint32_t place = choice->places[i];
            double youth = ((double)youngest_s + 1) / ((double)ages_s[i] + 1); /* 0 to 1 */
            facts->score[place] += EVICTION_WEIGHT * (any_half_empty ? 1 : youth) *
                                   terms_of(choice, place)->recompute_ms;
        }
    }
}

/* ---- the choice ---- */

/*
 * Choose among the best worker and those with nearly the same score, by rendezvous hashing. Loads
 * are estimates but cached prefixes are known exactly, so a worker that holds less of the prompt is
 * never an equal, unless it only decodes.
 */
static uint32_t choose_among_near(const struct choice *choice)
{
    const struct gv_policy_request *request = choice->request;
    const struct gv_policy_facts *facts = choice->facts;
    uint32_t best = find_lowest(choice, 0, 1);
    double limit = facts->score[best] + near_ms(choice, best);
    uint64_t best_bytes = choice->only_decodes ? 0 : facts->held_bytes[best];
    uint64_t best_weight = 0;
    for (uint32_t i = 0; i < choice->count; i++) {
        uint32_t place = choice->places[i];
        if (facts->score[place] > limit || facts->held_bytes[place] < best_bytes) {
            continue;
        }
        uint64_t weight = gv_policy_weight(request, place, choice->seed);
        if (best_weight == 0 || weight > best_weight) {
            best = place;
            best_weight = weight;
        }
    }
    return best;
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    *rule = facts->any_full ? GV_RULE_BALANCE : GV_RULE_COST;
    struct choice choice = {.policy = policy,
                            .request = request,
                            .facts = facts,
                            .only_decodes = only_decodes(policy, request, facts),
                            .home = GV_POLICY_NONE,
                            .seed = gv_policy_seed(request, facts),
                            .places = facts->scratch[0]};
    survey_holders(&choice);
    double mean_score = score_all(&choice);
    if (choice.only_decodes) {
        return choose_among_near(&choice);
    }
    keep_sample(&choice, mean_score);
    keep_contenders(&choice);
    uint32_t best = choice.places[0];
    if (choice.count > 1) {
        add_eviction_cost(&choice);
        best = choose_among_near(&choice);
    }
    uint32_t target = gv_policy_rebalance(policy, request, facts, best);
    *rule = target != best ? GV_RULE_MOVE : *rule;
    return target;
}

const struct gv_policy_row gv_policy_prefix_cost = {
    .name = "prefix_cost",
    .uses_prefix = true,
    .seeks_cache = true,
    .uses_trie = true,
    .sees_overloaded = true, /* load is part of the score; only full workers are left out */
    .choose = choose,
};
