/* admit.c - see admit.h. */
#include "routing/admission/admit.h"

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/admission/queues.h"
#include <math.h>

/* New sessions fill this share of the limit. Without the rest, every session that grows would
 * suspend another, whose room the next one in the queue would then take. */
#define FILLED_SHARE 0.9
/* A history from before the horizon is tried up to a stack distance of so many times the limit. A
 * part of it may be left, and a wait would lose that for certain. */
#define REACH 1.25
/* A request is short if it needs at most this share of the limit, and this time to compute. */
#define SHORT_MS    500.0
#define SHORT_SHARE (1.0 / 64)
/* While waits are short, turns count for more. So the swap share starts at half, and is whole when
 * the longest wait has reached this time, soon after which clients begin to give up. */
#define FULL_SHARE_MS 200000.0
/* A queue forms when every worker has so much prefill ahead. */
#define BACKLOG_MS 2000.0
/* An engine's own queue is kept this long, so that it never lacks work and shows its limit. */
#define SPARE_SLOTS 2u

/* A request that asks for admission, and what is known of its workers. */
struct applicant {
    const struct gv_policy *policy;
    const struct gv_policy_request *request;
    const struct gv_policy_facts *facts;
    struct gv_swapper swapper;
    uint32_t home; /* the place of the worker that was given most of the prompt */
    struct gv_working_set home_set;
    struct gv_session_history history;
    bool is_member; /* of the working set at `home`, and it stays one */
};

/* ---- the session ---- */

/* The adapters of a model have keys of their own, and share its cache. */
static const char *key_at(const struct applicant *applicant, uint32_t place)
{
    return applicant->request->eligible[place]->model_count == 1 ? applicant->request->key : NULL;
}

static struct gv_working_set working_set_at(const struct applicant *applicant, uint32_t place)
{
    return gv_working_set_of(&applicant->swapper, key_at(applicant, place),
                             applicant->facts->index[place], applicant->request->wall_ms);
}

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
 * A prompt without answers must mostly consist of a part that the worker's latest prompt lacked.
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
    /* A session may send several requests at a time, and another one may have brought it back. */
    const struct gv_queue_status *queue_status = &request->queue_status;
    bool is_back = queue_status->since_ms > 0 &&
                   history->recall.stamp > gv_stamp_from_wall_ms(queue_status->since_ms);
    history->is_expected =
        (double)distance <= (double)set->limit * REACH && (!queue_status->is_suspended || is_back);
}

/* The tries may take a cache for larger than the window has found it. A suspended history beyond
 * the limit is gone all the same, and its prefill has to count as load. */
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

/* A client that names its session shows that it is a running one, even if its whole prompt is new.
 */
static bool has_running_name(const struct applicant *applicant, uint32_t place)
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

/* Where few prompts return, or the engine caches nothing, no history is worth a wait. */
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

/* What the session adds to the working set of a worker: all but a prefix that others use. */
static double needed_blocks(const struct applicant *applicant, uint32_t place)
{
    double block_bytes = applicant->swapper.block_bytes;
    double shared_bytes = place == applicant->home && applicant->history.blocks > 0
                              ? applicant->history.recall.from * block_bytes
                              : (double)applicant->facts->held_bytes[place];
    return fmax((double)applicant->request->prompt_bytes - shared_bytes, 0) / block_bytes;
}

/* Once there is a queue, engines get one long prompt at a time. So the order is the queue's, and
 * the next turn of a session finds at most one prefill ahead of it. Only streams show when their
 * prefill ends, and not those of pairs. */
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
    if (applicant->history.blocks == 0 && has_running_name(applicant, place) &&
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

/* Mark the workers at which the request would wait as full, unless that leaves none. A member is
 * not kept from its own worker. */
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

/* When any worker has room for a suspended session, it goes back to its history if that is still
 * cached. Another session is then suspended there, and may take the room. */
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

/* Has every engine more requests than it runs at a time, or else is the last free slot meant for an
 * urgent request? An engine's queue is in the order of arrival, so that must not get into one. */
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
            (!queue_status->spares_last_slot && load < limit + SPARE_SLOTS)) {
            return false;
        }
        slots += limit;
        free += limit > load ? limit - load : 0;
    }
    return free == 0 || (free == 1 && slots > 1);
}

/* ---- the verdict ---- */

/* The time in which the queue earns what the request takes of all workers: its slot or its prefill,
 * whichever is more of those that it can wait for. A suspended history counts even while it is
 * still cached, because another one is evicted in its place. */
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
    /* Adapters have a queue each, and divide the share of their engines by its length. */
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
    /* What a decode worker lacks is sent to it and not computed, so it is a member everywhere. */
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
