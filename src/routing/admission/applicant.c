/* applicant.c - see applicant.h. */
#include "routing/admission/applicant.h"

#include "grapevine/routing/sessions/outline.h"
#include <math.h>

/* Bulk sessions are suspended from this share of the limit on, so that they have left before the
 * engine evicts a history of a higher class. */
#define OUTRANKED_SHARE 0.9
/* See needs_caution(). With caution, the limit still probes whether the cache is larger than
 * stated, but stays below the usual probe by CAUTION_FACTOR. */
#define LONG_SESSION_BYTES 262144.0
#define FEW_SESSIONS       4
#define CAUTION_FACTOR     1.2

struct gv_working_set gv_applicant_working_set(const struct gv_applicant *applicant,
                                               uint32_t candidate)
{
    return gv_working_set_of(&applicant->swapper,
                             gv_policy_cache_key(applicant->request, candidate),
                             applicant->facts->index[candidate], applicant->request->wall_ms);
}

/* The smallest working set, in blocks, that keeps an engine with a host tier busy. A larger one
 * would only queue in the engine. `device` is the blocks of its device memory.
 *
 * If a response and its pause take less time than loading the device memory once from the host,
 * swapping to the host only costs time, and the result is `device`. Otherwise running requests may
 * fill the device, and the paused sessions come on top, with a margin because their number varies:
 * 5,000 blocks on the device and a mean of 2,000 paused ones give 5,000 + 1.5 x 2,000 = 8,000. */
static double saturating_blocks(const struct gv_applicant *applicant, uint32_t candidate,
                                double device)
{
    const struct gv_service_time *service = applicant->facts->service[candidate];
    uint32_t worker = applicant->facts->index[candidate];
    const struct gv_swap_state *state = gv_load_swap_state(applicant->swapper.load, worker);
    double cycle_ms = 1000 * state->mean_pause_s + service->answer_tokens * service->token_ms;
    /* The load time of a store of unknown size is too uncertain to give up its hits. */
    bool is_stated =
        gv_engine_cache_told(gv_load_cache(applicant->swapper.load, worker)).host_tokens > 0;
    return is_stated && cycle_ms < gv_working_set_load_ms(&applicant->swapper, worker)
               ? device
               : device + GV_NOISE_FACTOR * state->mean_idle;
}

/* The limit, in blocks, of an engine with a host tier while requests are queued; INFINITY: none
 * applies. If the sessions exceed even the host tier, some must wait in any case, and the admitted
 * ones should not queue in the engine as well. So
 *
 *      limit = limit of the whole cache x admitted sessions / (admitted + queued sessions)
 *
 * With 30 admitted sessions and 10 queued ones for each worker, that is 0.75 of the cache. The
 * admitted sessions exceed this exactly if all 40 would exceed the whole cache. So the set shrinks
 * while that is so, down to saturating_blocks(), and grows again once all would fit. */
static double tier_limit(const struct gv_applicant *applicant, uint32_t candidate,
                         struct gv_working_set set)
{
    const struct gv_policy_request *request = applicant->request;
    struct gv_load_table *load = applicant->swapper.load;
    uint32_t worker = applicant->facts->index[candidate];
    double device = (double)gv_tries_tiers(applicant->swapper.tries, worker).blocks[GV_TIER_DEVICE];
    bool is_sized = device > 0 && gv_swap_is_size_binding(load, worker);
    if (applicant->queue->length == 0 || set.retention_s == set.horizon_s || !is_sized) {
        return INFINITY;
    }
    double sessions = gv_mean_sessions_of(load, worker) + 1;
    double admitted_share =
        sessions / (sessions + (double)applicant->queue->length / request->eligible_count);
    return fmax(admitted_share * (double)set.limit,
                saturating_blocks(applicant, candidate, device));
}

/* The prompt of a usual session there. In a burst, no long one may have ended yet, so the running
 * ones count too. */
static double session_bytes(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_facts *facts = applicant->facts;
    return fmax(facts->service[candidate]->usual_bytes,
                (double)facts->kv_bytes[candidate] / (facts->load[candidate] + 1.0));
}

/* Would misses be too dear a way to find out that a cache of known size is full? They are for long
 * sessions, and for the classes above bulk. */
static bool needs_caution(const struct gv_applicant *applicant, uint32_t candidate)
{
    bool is_long = session_bytes(applicant, candidate) >= LONG_SESSION_BYTES &&
                   !gv_applicant_rotates(applicant);
    return (applicant->is_outranked || is_long) && applicant->policy->row->seeks_cache &&
           applicant->request->pool != GV_POOL_DECODE && !applicant->is_partitioned &&
           gv_swap_keeps_sessions(applicant->swapper.load, applicant->facts->index[candidate]);
}

double gv_applicant_limit(const struct gv_applicant *applicant, uint32_t candidate,
                          struct gv_working_set set)
{
    uint32_t worker = applicant->facts->index[candidate];
    struct gv_load_table *load = applicant->swapper.load;
    bool would_thrash = applicant->is_contended;
    double limit = (double)set.limit;
    if (needs_caution(applicant, candidate)) {
        const struct gv_engine_cache *cache = gv_load_cache(load, worker);
        uint64_t capacity = gv_tries_worker_capacity(applicant->swapper.tries, worker);
        limit = fmax((double)gv_engine_cache_usable(cache, capacity, false),
                     (double)gv_engine_cache_usable(cache, capacity, true) / CAUTION_FACTOR);
        /* A start that was let in cannot be taken back. So it does not wait for contention, once
         * there is a queue, or if so few sessions fit that one too many makes the engine thrash. */
        would_thrash |=
            !applicant->is_begun && (applicant->queue->position != GV_POSITION_ALONE ||
                                     FEW_SESSIONS * session_bytes(applicant, candidate) >
                                         limit * applicant->swapper.block_bytes);
    }
    would_thrash = would_thrash && gv_swap_backoff_until(load, worker) == 0 &&
                   !gv_load_belief(load, worker).is_uncached;
    limit *= applicant->is_outranked ? OUTRANKED_SHARE : 1;
    return fmin(would_thrash ? limit : (double)INFINITY, tier_limit(applicant, candidate, set));
}

double gv_applicant_bytes(const struct gv_applicant *applicant, uint32_t candidate)
{
    double shared = candidate == applicant->home && applicant->history.blocks > 0
                        ? (double)applicant->history.recall.from * applicant->swapper.block_bytes
                        : (double)applicant->facts->held_bytes[candidate];
    return fmax((double)applicant->request->prompt_bytes - shared, 0) +
           (double)applicant->request->extra_bytes;
}

double gv_applicant_prefill_ms(const struct gv_applicant *applicant, uint32_t candidate)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_service_time *service = applicant->facts->service[candidate];
    double shared = (double)(request->prompt_bytes + request->extra_bytes) -
                    gv_applicant_bytes(applicant, candidate);
    /* If the engine chooses among ranks, each of them computes a prompt at a time. */
    return gv_policy_prefill_ms(request, service, shared) * service->prefill_bytes_per_ms /
           gv_applicant_speed(applicant, candidate);
}

bool gv_applicant_mean_exceeds(const struct gv_applicant *applicant,
                               double (*measure)(struct gv_load_table *, uint32_t), double bound)
{
    uint32_t count = applicant->request->eligible_count;
    uint32_t step = count > GV_SAMPLE_WORKERS ? count / GV_SAMPLE_WORKERS : 1;
    double excess = 0;
    for (uint32_t i = 0; i < count; i += step) {
        excess += measure(applicant->swapper.load, applicant->facts->index[i]) - bound;
    }
    return excess > 0;
}

/* ---- times ---- */

static uint32_t waited_s(const struct gv_policy_request *request)
{
    uint64_t since_ms = request->queue_status.since_ms;
    return since_ms > 0 ? gv_stamp_from_wall_ms(request->wall_ms) - gv_stamp_from_wall_ms(since_ms)
                        : 0;
}

/* A lower bound of the client's pause, in seconds. A short response does not renew the history's
 * stamp when it ends, so a stamp from the start of the last turn may precede the pause by up to
 * `slack_s`. With that turn stamped at 100, a slack of 3 s and the next turn at 108, the pause is
 * at least 5 s. The legs of a pair never renew a stamp, so their slack does not depend on the
 * horizon. */
static uint32_t least_pause_s(const struct gv_applicant *applicant)
{
    const struct gv_session *session = &applicant->request->session;
    uint32_t now = gv_tries_now(applicant->swapper.tries, applicant->request->wall_ms);
    uint32_t ended = applicant->history.recall.stamp;
    uint32_t slack_s = applicant->request->pool == GV_POOL_REGULAR
                           ? applicant->home_set.slack_s
                           : gv_tries_touch_interval_s(applicant->swapper.tries);
    ended += ended == session->stamp ? slack_s : 0;
    /* Without contention, the request would have waited as long in the engine, so its queue time is
     * no part of the pause. */
    ended += applicant->is_contended ? 0 : waited_s(applicant->request);
    return now > ended ? now - ended : 0;
}

/* Another node may have stamped the last turn, so the time is read on the hybrid clock. */
uint32_t gv_applicant_cycle_s(const struct gv_applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    if (request->session.turns == 0 || applicant->policy->tries == NULL) {
        return 0;
    }
    uint32_t cycle_s = gv_tries_now(applicant->policy->tries, request->wall_ms) -
                       waited_s(request) - request->session.stamp;
    return cycle_s <= GV_CYCLE_MAX_S ? cycle_s : 0;
}

/* ---- the history ---- */

/* The candidate that was given most of the prompt, including ghosts. It is the `chosen`
 * one if the policy does not seek cache hits. */
static uint32_t find_home(const struct gv_applicant *applicant, uint32_t chosen)
{
    const struct gv_policy_facts *facts = applicant->facts;
    if (!applicant->policy->row->seeks_cache || facts->depth[chosen] == applicant->request->count) {
        return chosen;
    }
    uint32_t home = chosen;
    for (uint32_t i = 0; i < applicant->request->eligible_count; i++) {
        home = facts->depth[i] > facts->depth[home] ? i : home;
    }
    return facts->ghost.depth > facts->depth[home] ? facts->ghost.place : home;
}

/* A client that asks single questions about a long document has no session, but thrashes like one.
 * So under contention, a recalled prefix that is at least as long as the rest of the prompt counts
 * as a history, although other clients may share it. */
static bool is_document(const struct gv_policy_request *request,
                        const struct gv_tries_recall *recall)
{
    return recall->upto - recall->from >= request->count - recall->upto;
}

/* Is the recalled prefix one that all requests share, and so no document? That is likely if the
 * worker's latest prompt had it too, and either the system prompt is at least half of it, or more
 * than a short question follows it. */
static bool is_shared_prefix(const struct gv_applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_tries_recall *recall = &applicant->history.recall;
    return recall->newer == 0 &&
           (2 * request->system_bytes >= (uint64_t)recall->upto * applicant->swapper.block_bytes ||
            request->count - recall->upto >= GV_OUTLINE_LONG_BLOCKS);
}

/* The LRU stack distance of a history: the blocks that a candidate was given since `stamp`. Within
 * the retention this returns 0, and the size of the working set is used instead. That size also has
 * the requests that began before `stamp` and still run. */
static uint64_t stack_distance(const struct gv_applicant *applicant, uint32_t candidate,
                               struct gv_working_set set, uint32_t stamp)
{
    return stamp >= set.oldest_stamp
               ? 0
               : gv_tries_blocks_since(applicant->swapper.tries,
                                       gv_policy_cache_key(applicant->request, candidate),
                                       applicant->facts->index[candidate], stamp);
}

static void find_history(struct gv_applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_working_set *set = &applicant->home_set;
    struct gv_session_history *history = &applicant->history;
    *history = (struct gv_session_history){
        .worker = applicant->facts->index[applicant->home],
        .pressure_blocks = set->blocks,
        .shares_cache = gv_policy_cache_key(request, applicant->home) == NULL};
    if (!gv_tries_recall(applicant->swapper.tries, request->key, request->chain, request->count,
                         history->worker, &history->recall)) {
        return;
    }
    bool is_own = gv_policy_is_history(applicant->policy, request, history->recall.upto);
    history->is_document = !is_own && is_document(request, &history->recall);
    history->pause_s = least_pause_s(applicant);
    double idle_s = (double)gv_tries_now(applicant->swapper.tries, request->wall_ms) -
                    history->recall.stamp - waited_s(request);
    history->idle_s = (uint32_t)fmin(fmax(idle_s, 0), 2.0 * set->horizon_s);
    if (!is_own &&
        (!history->is_document || !applicant->is_contended || is_shared_prefix(applicant))) {
        return;
    }
    history->blocks = history->recall.upto - history->recall.from;
    history->is_counted = history->recall.stamp >= set->oldest_stamp;
    uint64_t distance = stack_distance(applicant, applicant->home, *set, history->recall.stamp);
    history->pressure_blocks = distance > set->blocks ? distance : set->blocks;
    /* A session may send several requests at a time. If its history was used after this one began
     * to wait, another request has brought the session back into the working set. */
    const struct gv_queue_status *queue = applicant->queue;
    bool is_back =
        queue->since_ms > 0 && history->recall.stamp > gv_stamp_from_wall_ms(queue->since_ms);
    /* Until misses show where the cache ends, it may be larger than stated, as with an external
     * store. Only admitting a session with an older history can prove that. A partition takes no
     * such samples, so there the limit holds. */
    const struct gv_engine_cache *cache = gv_load_cache(applicant->swapper.load, history->worker);
    bool may_be_cached =
        distance <= set->limit || (!gv_engine_cache_evicts(cache) && !applicant->is_partitioned);
    history->is_expected = may_be_cached && (!queue->is_suspended || is_back);
    /* The tries may still list an evicted history, because they can assume a larger cache: each
     * adapter's trie assumes all of it. */
    history->is_evicted =
        queue->is_suspended && !history->is_counted && history->pressure_blocks > set->limit;
    history->is_protected = history->is_counted &&
                            (queue->position == GV_POSITION_BEHIND || queue->is_overflowing) &&
                            applicant->is_memory_short;
}

/* ---- membership ---- */

/* A session whose client has replaced the history, as by a summary, keeps the room that it had. */
static void inherit_room(struct gv_applicant *applicant)
{
    const struct gv_session *session = &applicant->request->session;
    for (uint32_t i = 0; i < applicant->request->eligible_count; i++) {
        if (applicant->facts->index[i] == session->worker) {
            struct gv_working_set set = gv_applicant_working_set(applicant, i);
            applicant->home = i;
            applicant->is_member = set.blocks <= set.limit &&
                                   stack_distance(applicant, i, set, session->stamp) <= set.limit;
        }
    }
}

/* Has a burst queued so much prefill at the session's home that the limit should apply before any
 * miss has shown contention? The session then loses nothing by waiting in the node, whereas a
 * request in the engine's queue cannot be taken back once thrashing shows.
 *
 * The backlog must exceed both the horizon and what the prefill budget itself lets through. At the
 * example engine (admission.h), for a prompt of 32,000 tokens, these are 160,000 tokens and 32,000
 * + 2 x 32,000 = 96,000 tokens. */
static bool has_long_backlog(const struct gv_applicant *applicant)
{
    double speed = gv_applicant_speed(applicant, applicant->home);
    return (double)applicant->facts->queued_bytes[applicant->home] >
           fmax(applicant->home_set.horizon_s * 1000.0 * speed,
                GV_ENGINE_QUEUE_MS * speed + 2 * (double)applicant->request->prompt_bytes);
}

/* A history that its client has compacted or edited may belong to no known session, but it has
 * responses. A first prompt that is sent again has its own history. */
static bool is_begun(const struct gv_applicant *applicant)
{
    const struct gv_session_history *history = &applicant->history;
    return applicant->request->session.is_begun || applicant->queue->is_begun ||
           (history->blocks > 0 && !history->is_document) || applicant->request->answered_bytes > 0;
}

/* A session whose prompts were short may have passed the queue. It has not been admitted for good,
 * so it counts as a start when it outgrows them while other starts wait for memory. */
static bool outgrows_question(const struct gv_applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    return applicant->is_memory_short && !gv_applicant_rotates(applicant) &&
           request->session.turns > 0 &&
           (double)request->session.blocks * applicant->swapper.block_bytes <= GV_QUESTION_BYTES &&
           (double)request->count * applicant->swapper.block_bytes > GV_QUESTION_BYTES;
}

void gv_applicant_find_session(struct gv_applicant *applicant, uint32_t chosen, uint32_t sides)
{
    applicant->home = find_home(applicant, chosen);
    applicant->home_set = gv_applicant_working_set(applicant, applicant->home);
    if (applicant->policy->row->uses_trie) {
        find_history(applicant);
    }
    applicant->is_begun = is_begun(applicant);
    double limit =
        fmin(gv_applicant_limit(applicant, applicant->home, applicant->home_set),
             has_long_backlog(applicant) ? (double)applicant->home_set.limit : (double)INFINITY);
    applicant->is_below_share =
        gv_applicant_bytes(applicant, applicant->home) <= applicant->queue->spare_bytes;
    /* A member's history should still be cached, and its working set is within the limit. The
     * request's new tokens are not counted; GV_FILLED_SHARE leaves room for them. */
    applicant->is_member =
        applicant->history.is_expected &&
        ((double)applicant->home_set.blocks <= limit / sides || applicant->is_below_share);
    if (outgrows_question(applicant)) {
        applicant->is_begun = applicant->is_member = false;
    } else if (applicant->history.blocks == 0 && applicant->request->session.turns > 0 &&
               !applicant->queue->is_suspended) {
        inherit_room(applicant);
    }
}
