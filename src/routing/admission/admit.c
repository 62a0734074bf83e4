/* admit.c - see admit.h. */
#include "routing/admission/admit.h"

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/admission/queues.h"
#include <math.h>

/* New sessions are admitted until the working set reaches this share of its limit. The rest is room
 * for growth. Without it, each session that grows would get another one suspended. */
#define FILLED_SHARE 0.9
/* A session that has paused for longer than the horizon still counts as cached while its LRU stack
 * distance is at most this many times the limit. Part of its history may be left, and a wait would
 * lose that for certain. */
#define REACH 1.25
/* A short request never waits for memory or for other prefills. It is short if what it adds to the
 * cache takes at most SHORT_MS to prefill, and is at most SHORT_SHARE of the limit. */
#define SHORT_MS    500.0
#define SHORT_SHARE (1.0 / 64)
/* While waits are short, throughput matters more than fairness. So half of --swap-share applies at
 * first, rising linearly to all of it when the longest wait reaches this time. Clients begin to
 * give up soon after. */
#define FULL_SHARE_MS 200000.0
/* While the queue is empty, a request is held for other prefills only if every worker has more than
 * this much prefill time queued. */
#define BACKLOG_MS 2000.0
/* An engine gets this many requests more than it runs at a time. So it never idles between two
 * requests, and its reports keep showing its batch limit. */
#define SPARE_SLOTS 2u

/* One request under decision. In this file, a `place` is a position in request->eligible. */
struct applicant {
    const struct gv_policy *policy;
    const struct gv_policy_request *request;
    const struct gv_policy_facts *facts;
    struct gv_swapper swapper;
    uint32_t home; /* the place of the worker that was given most of the prompt */
    struct gv_working_set home_set;
    struct gv_session_history history;
    bool is_member; /* the session is in the working set at `home`, and may stay there */
};

/* ---- the session ---- */

/* The key under which to count a worker's blocks; NULL for all keys. LoRA adapters have keys of
 * their own, but share the cache of their engine. */
static const char *key_at(const struct applicant *applicant, uint32_t place)
{
    return applicant->request->eligible[place]->model_count == 1 ? applicant->request->key : NULL;
}

static struct gv_working_set working_set_at(const struct applicant *applicant, uint32_t place)
{
    return gv_working_set_of(&applicant->swapper, key_at(applicant, place),
                             applicant->facts->index[place], applicant->request->wall_ms);
}

/* The place of the worker that was given most of the prompt, including ghosts. It is the `chosen`
 * one if the policy does not seek cache hits. */
static uint32_t find_home(const struct applicant *applicant, uint32_t chosen)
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

/*
 * Is the known part of the prompt the history of this session, or a system prompt that all share?
 * It is a history if it reaches the first answer, however much the client has changed behind that.
 * If the prompt contains no answer, the known part must not belong to the worker's latest prompt,
 * and must be at least as long as the new part.
 */
static bool is_history(const struct applicant *applicant, const struct gv_tries_recall *recall)
{
    const struct gv_policy_request *request = applicant->request;
    if (request->answered_bytes > 0) {
        return (recall->upto + UINT64_C(1)) * applicant->swapper.block_bytes >
               request->opening_bytes;
    }
    return recall->newer > 0 && recall->upto - recall->from >= request->count - recall->upto;
}

static void find_history(struct applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_working_set *set = &applicant->home_set;
    struct gv_session_history *history = &applicant->history;
    *history = (struct gv_session_history){.worker = applicant->facts->index[applicant->home],
                                           .pressure_blocks = set->blocks};
    if (!gv_tries_recall(applicant->swapper.tries, request->key, request->chain, request->count,
                         history->worker, &history->recall) ||
        !is_history(applicant, &history->recall)) {
        return;
    }
    history->blocks = history->recall.upto - history->recall.from;
    history->is_counted = history->recall.stamp >= set->oldest_stamp;
    uint64_t distance =
        history->is_counted
            ? 0
            : gv_tries_blocks_since(applicant->swapper.tries, key_at(applicant, applicant->home),
                                    history->worker, history->recall.stamp);
    history->pressure_blocks = distance > set->blocks ? distance : set->blocks;
    /* A session may send several requests at a time. If its history was used after this one began
     * to wait, another request has brought the session back into the working set. */
    const struct gv_queue_status *queue_status = &request->queue_status;
    bool is_back = queue_status->since_ms > 0 &&
                   history->recall.stamp > gv_stamp_from_wall_ms(queue_status->since_ms);
    history->is_expected =
        (double)distance <= (double)set->limit * REACH && (!queue_status->is_suspended || is_back);
}

/* Correct the facts for a suspended session whose history lies beyond the window's limit. The tries
 * may assume a larger cache and still list the history, but the engine has evicted it, so its
 * prefill must count as load. */
static void discount_history(const struct applicant *applicant, struct gv_policy_facts *facts)
{
    const struct gv_session_history *history = &applicant->history;
    uint32_t home = applicant->home;
    uint64_t kept = (uint64_t)history->recall.from * applicant->swapper.block_bytes;
    if (applicant->request->queue_status.is_suspended && history->blocks > 0 &&
        !history->is_counted && history->pressure_blocks > applicant->home_set.limit &&
        kept < facts->held_bytes[home]) {
        facts->depth[home] = history->recall.from;
        facts->held_bytes[home] = kept;
        facts->saved_bytes[home] =
            kept < facts->saved_bytes[home] ? kept : facts->saved_bytes[home];
    }
}

/* Was the request's routing key used at this worker within the horizon? That identifies a running
 * session even if the client has rewritten its whole prompt. */
static bool has_active_routing_key(const struct applicant *applicant, uint32_t place)
{
    const struct gv_policy_request *request = applicant->request;
    uint64_t name = gv_swap_session_fingerprint(request->routing_key);
    struct gv_tries_recall recall;
    return request->routing_key != 0 && request->answered_bytes > 0 &&
           !request->queue_status.is_suspended &&
           gv_tries_recall(applicant->swapper.tries, request->key, &name, 1,
                           applicant->facts->index[place], &recall) &&
           recall.stamp >=
               gv_window_of(&applicant->swapper, applicant->facts->index[place], request->wall_ms)
                   .oldest_stamp;
}

/* Should requests wait to protect the histories at this worker? Not if few sessions return, or if
 * the engine caches nothing. */
static bool is_worth_keeping(const struct applicant *applicant, uint32_t place)
{
    uint32_t worker = applicant->facts->index[place];
    return applicant->policy->row->uses_trie &&
           gv_swap_has_reuse(applicant->swapper.load, worker) &&
           !gv_load_is_uncached(applicant->swapper.load, worker);
}

static bool is_within_limit(struct gv_working_set set)
{
    return set.blocks <= set.limit;
}

/* ---- room ---- */

/* The blocks that the request adds to a worker's working set: its prompt without the prefix that
 * other sessions share. */
static double needed_blocks(const struct applicant *applicant, uint32_t place)
{
    double block_bytes = applicant->swapper.block_bytes;
    double shared_bytes = place == applicant->home && applicant->history.blocks > 0
                              ? applicant->history.recall.from * block_bytes
                              : (double)applicant->facts->held_bytes[place];
    return fmax((double)applicant->request->prompt_bytes - shared_bytes, 0) / block_bytes;
}

/* Is the worker too busy with prefills for another long prompt? Once there is a queue, an engine
 * gets one long prompt at a time. So the router's order holds, and the next turn of a running
 * session finds at most one prefill ahead of it. Only streams at regular workers count, because no
 * other request shows when its prefill ends. */
static bool is_prefilling(const struct applicant *applicant, uint32_t place, double short_blocks)
{
    uint32_t worker = applicant->facts->index[place];
    struct gv_load load = gv_load_get(applicant->swapper.load, worker);
    double backlog = (double)(load.own_watched_bytes + load.remote_watched_bytes);
    bool is_alone = applicant->request->queue_status.position == GV_POSITION_ALONE;
    return backlog > short_blocks * applicant->swapper.block_bytes &&
           (!is_alone ||
            backlog > BACKLOG_MS * gv_load_prefill_speed(applicant->swapper.load, worker)) &&
           gv_engine_cache_told(gv_load_cache(applicant->swapper.load, worker)).rank_count <= 1;
}

/* What the request would have to wait for at the worker at `place`. */
static enum gv_hold_reason reason_at(const struct applicant *applicant, uint32_t place)
{
    if (place == applicant->home && applicant->is_member) {
        return GV_HOLD_NONE;
    }
    uint64_t limit = gv_window_of(&applicant->swapper, applicant->facts->index[place],
                                  applicant->request->wall_ms)
                         .limit;
    double needed = needed_blocks(applicant, place);
    double speed = gv_load_prefill_speed(applicant->swapper.load, applicant->facts->index[place]);
    double short_blocks =
        fmin(SHORT_SHARE * (double)limit, SHORT_MS * speed / applicant->swapper.block_bytes);
    if (needed <= short_blocks) {
        return GV_HOLD_NONE;
    }
    if (applicant->history.blocks == 0 && has_active_routing_key(applicant, place) &&
        is_within_limit(working_set_at(applicant, place))) {
        return GV_HOLD_NONE;
    }
    if (applicant->request->queue_status.position == GV_POSITION_BEHIND) {
        return GV_HOLD_TURN;
    }
    if (is_worth_keeping(applicant, place)) {
        uint64_t blocks = place == applicant->home ? applicant->home_set.blocks
                                                   : working_set_at(applicant, place).blocks;
        if (blocks > 0 && (double)blocks + needed > FILLED_SHARE * (double)limit) {
            return GV_HOLD_MEMORY;
        }
    }
    return is_prefilling(applicant, place, short_blocks) ? GV_HOLD_PREFILL : GV_HOLD_NONE;
}

/* Mark the workers at which the request would wait as full, so that the policy chooses another. For
 * a session in a working set, only its home stays open. Returns false, and marks nothing, if no
 * worker is open. */
static bool keep_open_workers(const struct applicant *applicant, struct gv_policy_facts *facts)
{
    uint32_t count = applicant->request->eligible_count;
    uint32_t *is_open = facts->scratch[0];
    bool any = false;
    for (uint32_t i = 0; i < count; i++) {
        is_open[i] = applicant->is_member
                         ? i == applicant->home
                         : !facts->is_full[i] && reason_at(applicant, i) == GV_HOLD_NONE;
        any = any || is_open[i];
    }
    for (uint32_t i = 0; any && i < count; i++) {
        facts->is_full[i] = !is_open[i];
    }
    facts->any_full = facts->any_full || any;
    return any;
}

/* May a suspended session go to the full worker at `place`? It may if its history is still cached
 * there and any other worker has room. That saves a prefill now, and the session that is suspended
 * in its stead can take the free room. */
static bool may_return(const struct applicant *applicant, uint32_t place)
{
    const struct gv_session_history *history = &applicant->history;
    bool is_cached = place == applicant->home && history->blocks > 0 &&
                     applicant->facts->held_bytes[place] >
                         (uint64_t)history->recall.from * applicant->swapper.block_bytes;
    bool may = false;
    for (uint32_t i = 0; is_cached && !may && i < applicant->request->eligible_count; i++) {
        may = reason_at(applicant, i) == GV_HOLD_NONE;
    }
    return may;
}

/* Must the request wait for a slot in an engine's batch? Usually it must if every engine has
 * SPARE_SLOTS requests beyond its batch limit. With `leaves_last_slot`, it must also leave one slot
 * free: engines serve their own queues in the order of arrival, so an urgent request cannot
 * overtake there. */
static bool lacks_slot(const struct applicant *applicant)
{
    const struct gv_queue_status *queue_status = &applicant->request->queue_status;
    if (queue_status->position == GV_POSITION_BEHIND &&
        queue_status->first_reason == GV_HOLD_SLOTS) {
        return true;
    }
    uint64_t slots = 0;
    uint64_t free = 0;
    for (uint32_t i = 0; i < applicant->request->eligible_count && free <= 1; i++) {
        uint64_t limit = applicant->facts->slots[i];
        uint64_t load = applicant->facts->load[i];
        if (limit == GV_LOAD_SLOTS_UNKNOWN ||
            (!queue_status->leaves_last_slot && load < limit + SPARE_SLOTS)) {
            return false;
        }
        slots += limit;
        free += limit > load ? limit - load : 0;
    }
    return free == 0 || (free == 1 && slots > 1);
}

/* ---- the decision ---- */

/* The credit in ms that the request needs to go without room: the engine time that it takes,
 * divided by the swap share of all eligible workers. That engine time is its prefill or its share
 * of a batch, whichever is longer of those it can be held for. A suspended history counts as
 * prefill even while it is cached, because another one is evicted in its stead. */
static uint32_t cost_ms(const struct applicant *applicant, uint32_t place)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_policy_facts *facts = applicant->facts;
    const struct gv_service_time *service = facts->service[place];
    double slot_ms =
        gv_policy_answer_tokens(request, service) * service->token_ms / facts->slots[place];
    double prefill_ms = needed_blocks(applicant, place) * applicant->swapper.block_bytes /
                        gv_load_prefill_speed(applicant->swapper.load, facts->index[place]);
    double ms = fmax(request->queue_status.yields_slots ? slot_ms : 0,
                     applicant->is_member ? 0 : prefill_ms);
    double share = applicant->policy->options.swap_share * request->eligible_count;
    share *= (1 + fmin((double)request->queue_status.longest_wait_ms / FULL_SHARE_MS, 1)) / 2;
    /* The adapters of an engine have a queue each. They divide its swap share in proportion to the
     * lengths of their queues. */
    if (key_at(applicant, place) == NULL && request->queue_status.queues != NULL) {
        share *=
            gv_queues_share(request->queue_status.queues, request->key, request->eligible[place]);
    }
    return (uint32_t)fmin(ms / share + 1, UINT32_MAX);
}

bool gv_admission_decide(const struct gv_policy *policy, const struct gv_policy_request *request,
                         struct gv_policy_facts *facts, uint32_t place, struct gv_hold *hold)
{
    const struct gv_queue_status *queue_status = &request->queue_status;
    /* A decode worker receives the KV cache and computes no prefill, so it cannot thrash. There,
     * every request counts as a member of the working set. */
    struct applicant applicant = {
        .policy = policy,
        .request = request,
        .facts = facts,
        .swapper = {policy->tries, policy->load, policy->options.block_bytes},
        .home = place,
        .is_member = true};
    if (request->pool != GV_POOL_DECODE) {
        applicant.home = find_home(&applicant, place);
        applicant.home_set = working_set_at(&applicant, applicant.home);
        if (policy->row->uses_trie) {
            find_history(&applicant);
            discount_history(&applicant, facts);
        }
        applicant.is_member =
            applicant.history.is_expected &&
            (is_within_limit(applicant.home_set) || !is_worth_keeping(&applicant, applicant.home));
    }
    *hold = (struct gv_hold){.history = applicant.history};
    if (queue_status->position == GV_POSITION_EXEMPT) {
        return false;
    }
    hold->reason = queue_status->yields_slots && lacks_slot(&applicant)
                       ? GV_HOLD_SLOTS
                       : reason_at(&applicant, place);
    bool lacks_room = hold->reason != GV_HOLD_NONE && hold->reason != GV_HOLD_SLOTS;
    bool returns = lacks_room && queue_status->is_suspended && may_return(&applicant, place);
    bool must_move =
        lacks_room && !returns && policy->row->seeks_cache && keep_open_workers(&applicant, facts);
    hold->reason = returns || must_move ? GV_HOLD_NONE : hold->reason;
    if (queue_status->position == GV_POSITION_FIRST &&
        (queue_status->yields_slots || !applicant.is_member)) {
        hold->cost_ms = cost_ms(&applicant, place);
        hold->is_forced = hold->reason != GV_HOLD_NONE && queue_status->credit_ms >= hold->cost_ms;
        hold->reason = hold->is_forced ? GV_HOLD_NONE : hold->reason;
    }
    return must_move;
}
