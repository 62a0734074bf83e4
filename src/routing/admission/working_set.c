/*
 * working_set.c - see working_set.h.
 *
 * A fixed longest wait would bring thrashing back, since sessions that never end never leave room.
 * So a request without room goes only on its credit, which is a share of the engines' time
 * (queues.h).
 *
 * Only streams count as prefill that is ahead, and not those of pairs: other answers do not show
 * when their prefill ends.
 */
#include "routing/admission/working_set.h"

#include <math.h>

/* A request is small if it adds at most this share to a cache. */
#define SMALL_SHARE (1.0 / 64)
/* It is warm if at most this share of it is new. That may be more at the worker that holds its
 * history; elsewhere what is held may be only a system prompt that all sessions share. */
#define WARM_SHARE         0.125
#define WARM_HISTORY_SHARE 0.5
/* The share of a cache that admission fills. The rest is left for the growth of its sessions. */
#define FILLED_SHARE 0.9
/* See limit_bytes(). */
#define PROBE_FACTOR        1.6
#define PROBE_RUNNING_SHARE 0.6
/* No wait is worth it at an engine that could compute all its prompts anew in this share of the
 * time. One that thrashes is near 1. So is one that just copes without its cache, which is why a
 * queue forms only above the second share, or when requests in flight fill the memory. The first
 * share applies once that queue lasts. */
#define EASY_SHARE   0.4
#define COPING_SHARE 1.5
/* A queue forms when every worker has so much prefill ahead. */
#define BACKLOG_MS 2000.0
/* A worker without requests counts as idle when it was given none for so long. */
#define IDLE_MS 2000u
/* An engine's own queue is kept this long, so that it never lacks work and shows its limit. */
#define SPARE_SLOTS 2u

/* A request that asks for admission, and what is known of its workers. */
struct applicant {
    const struct gv_policy *policy;
    const struct gv_policy_request *request;
    const struct gv_policy_facts *facts;
};

/* ---- what is known of the worker at a place ---- */

static double missing_bytes(const struct applicant *applicant, uint32_t place)
{
    return (double)(applicant->request->prompt_bytes - applicant->facts->held_bytes[place]);
}

static bool is_sized(const struct applicant *applicant, uint32_t place)
{
    return gv_load_is_sized(applicant->policy->load, applicant->facts->index[place]);
}

/* Of all tiers together: a history that has moved to the host's memory is not computed again. */
static double capacity_bytes(const struct applicant *applicant, uint32_t place)
{
    const struct gv_policy *policy = applicant->policy;
    return (double)gv_tries_worker_capacity(policy->tries, applicant->facts->index[place]) *
           policy->options.block_bytes;
}

/* A worker may stand for several data-parallel ranks. */
static uint32_t rank_count(const struct applicant *applicant, uint32_t place)
{
    struct gv_engine_cache *cache =
        gv_load_cache(applicant->policy->load, applicant->facts->index[place]);
    uint32_t count = gv_engine_cache_told(cache).rank_count;
    return count > 1 ? count : 1;
}

/* In bytes per ms. */
static double prefill_speed(const struct applicant *applicant, uint32_t place)
{
    return applicant->facts->service[place]->prefill_bytes_per_ms * rank_count(applicant, place);
}

/* What the working set may grow to. Within the believed size, no answer could ever show that an
 * engine holds more than it reports. So that is exceeded until a miss is seen, or the requests in
 * flight pile up. */
static double limit_bytes(const struct applicant *applicant, uint32_t place)
{
    double capacity = capacity_bytes(applicant, place);
    bool probes = gv_load_is_size_open(applicant->policy->load, applicant->facts->index[place]) &&
                  (double)applicant->facts->kv_bytes[place] < capacity * PROBE_RUNNING_SHARE;
    return probes ? capacity * PROBE_FACTOR : capacity;
}

static double given_bytes(const struct applicant *applicant, uint32_t place, double within_ms)
{
    const struct gv_policy *policy = applicant->policy;
    uint64_t blocks = gv_tries_blocks_within(
        policy->tries, applicant->request->key, applicant->facts->index[place],
        (uint32_t)fmin(within_ms, INT32_MAX), applicant->request->wall_ms);
    return (double)blocks * policy->options.block_bytes;
}

static uint32_t horizon_of(const struct applicant *applicant, uint32_t place)
{
    return gv_load_horizon_ms(applicant->policy->load, applicant->facts->index[place],
                              capacity_bytes(applicant, place),
                              applicant->request->standing.position != GV_POSITION_ALONE);
}

/* At an engine that thrashes, requests stay for longer than the horizon. They count all the same.
 */
static double working_bytes(const struct applicant *applicant, uint32_t place, uint32_t horizon_ms)
{
    return fmax(given_bytes(applicant, place, horizon_ms),
                (double)applicant->facts->kv_bytes[place]);
}

/* Is the request neither warm nor small at this worker? What a decode worker lacks is sent to it,
 * and not computed, so only the prefill leg of a pair can be cold. */
static bool is_cold(const struct applicant *applicant, uint32_t place)
{
    const struct gv_policy_request *request = applicant->request;
    double missing = missing_bytes(applicant, place);
    bool has_history = request->answered_bytes > 0 &&
                       applicant->facts->held_bytes[place] >= request->answered_bytes;
    return request->pool != GV_POOL_DECODE &&
           missing >
               (double)request->prompt_bytes * (has_history ? WARM_HISTORY_SHARE : WARM_SHARE) &&
           missing > capacity_bytes(applicant, place) * SMALL_SHARE && is_sized(applicant, place);
}

/* ---- engines that are busy ---- */

/* Has every engine more requests than it runs at a time, or else is the last free slot meant for an
 * urgent request? An engine's queue is in the order of arrival, so that must not get into one. */
static bool lacks_slot(const struct applicant *applicant)
{
    bool leaves_slot = applicant->request->standing.leaves_slot;
    uint64_t slots = 0;
    uint64_t free = 0;
    for (uint32_t i = 0; i < applicant->request->eligible_count && free <= 1; i++) {
        uint64_t limit = applicant->facts->slots[i];
        uint64_t load = applicant->facts->load[i];
        if (limit == GV_LOAD_SLOTS_UNKNOWN || (!leaves_slot && load < limit + SPARE_SLOTS)) {
            return false;
        }
        slots += limit;
        free += limit > load ? limit - load : 0;
    }
    return free == 0 || (free == 1 && slots > 1);
}

/* Once there is a queue, engines get one long prompt at a time. So the order is the queue's, and a
 * warm request finds at most one prefill ahead of it. */
static bool is_prefilling(const struct applicant *applicant, uint32_t place)
{
    struct gv_load load = gv_load_get(applicant->policy->load, applicant->facts->index[place]);
    double backlog = (double)(load.own_watched_bytes + load.remote_watched_bytes);
    bool is_alone = applicant->request->standing.position == GV_POSITION_ALONE;
    return backlog > capacity_bytes(applicant, place) * SMALL_SHARE &&
           (!is_alone || backlog > BACKLOG_MS * prefill_speed(applicant, place)) &&
           rank_count(applicant, place) == 1 && is_sized(applicant, place);
}

/* The chosen worker is looked at first, since it rarely is busy. */
static bool are_all_prefilling(const struct applicant *applicant, uint32_t chosen)
{
    bool all = is_prefilling(applicant, chosen);
    for (uint32_t i = 0; all && i < applicant->request->eligible_count; i++) {
        all = is_prefilling(applicant, i);
    }
    return all;
}

/* ---- room ---- */

/* A worker that is idle, or that has time to compute everything anew, has no working set that is
 * worth a wait. */
static bool has_time(const struct applicant *applicant, uint32_t place)
{
    if (applicant->facts->load[place] == 0 && given_bytes(applicant, place, IDLE_MS) == 0) {
        return true;
    }
    double capacity = capacity_bytes(applicant, place);
    bool copes = !applicant->request->standing.is_lasting &&
                 (double)applicant->facts->kv_bytes[place] < capacity;
    double bytes = capacity / 2; /* enough for a steady rate */
    return given_bytes(applicant, place, bytes / prefill_speed(applicant, place)) <
           bytes * (copes ? COPING_SHARE : EASY_SHARE);
}

static bool has_room(const struct applicant *applicant, uint32_t place)
{
    uint32_t horizon_ms = is_cold(applicant, place) ? horizon_of(applicant, place) : 0;
    if (horizon_ms == 0) {
        return true;
    }
    bool fits = working_bytes(applicant, place, horizon_ms) + missing_bytes(applicant, place) <=
                limit_bytes(applicant, place) * FILLED_SHARE;
    /* A long prefill stops the turns of the others, so the working set looks smaller than it is. */
    return (fits && !is_prefilling(applicant, place)) || has_time(applicant, place);
}

static bool is_not_cold(const struct applicant *applicant, uint32_t place)
{
    return !is_cold(applicant, place);
}

/* Mark the workers for which `admits` is false as full, unless that leaves none. */
static bool keep_only(const struct applicant *applicant, struct gv_policy_facts *facts,
                      bool (*admits)(const struct applicant *applicant, uint32_t place))
{
    uint32_t count = applicant->request->eligible_count;
    uint32_t *is_kept = facts->scratch[0];
    bool any = false;
    for (uint32_t i = 0; i < count; i++) {
        is_kept[i] = !facts->is_full[i] && admits(applicant, i);
        any = any || is_kept[i];
    }
    for (uint32_t i = 0; any && i < count; i++) {
        facts->is_full[i] = !is_kept[i];
    }
    facts->any_full = facts->any_full || any;
    return any;
}

/* ---- histories that are lost ---- */

bool gv_working_set_discount(const struct gv_policy *policy,
                             const struct gv_policy_request *request, struct gv_policy_facts *facts,
                             uint32_t place)
{
    const struct applicant applicant = {policy, request, facts};
    uint32_t worker = facts->index[place];
    double block_bytes = policy->options.block_bytes;
    double capacity = capacity_bytes(&applicant, place);
    if (request->pool == GV_POOL_DECODE ||
        (double)facts->held_bytes[place] <= capacity * SMALL_SHARE ||
        !is_sized(&applicant, place)) {
        return false;
    }
    uint32_t horizon_ms = horizon_of(&applicant, place);
    struct gv_tries_recall recall;
    if (horizon_ms == 0 || working_bytes(&applicant, place, horizon_ms) <= capacity / 2 ||
        has_time(&applicant, place) ||
        !gv_tries_recall(policy->tries, request->key, request->chain, request->count, worker,
                         &recall)) {
        return false;
    }
    uint64_t kept_bytes = (uint64_t)recall.from * policy->options.block_bytes;
    if ((double)(recall.newer + recall.upto - recall.from) * block_bytes <=
            limit_bytes(&applicant, place) ||
        kept_bytes >= facts->held_bytes[place]) {
        return false;
    }
    facts->depth[place] = recall.from;
    facts->held_bytes[place] = kept_bytes;
    if (facts->saved_bytes[place] > kept_bytes) {
        facts->saved_bytes[place] = kept_bytes;
    }
    return true;
}

/* ---- the decision ---- */

static enum gv_hold_reason find_reason(const struct applicant *applicant,
                                       struct gv_policy_facts *facts, uint32_t place, bool may_move,
                                       bool *must_move)
{
    const struct gv_standing *standing = &applicant->request->standing;
    bool is_behind = standing->position == GV_POSITION_BEHIND;
    if (standing->yields_slots &&
        ((is_behind && standing->first_reason == GV_HOLD_SLOTS) || lacks_slot(applicant))) {
        return GV_HOLD_SLOTS;
    }
    if (!is_cold(applicant, place)) {
        return GV_HOLD_NONE;
    }
    bool is_stuck = is_behind || are_all_prefilling(applicant, place);
    if (!is_stuck && has_room(applicant, place)) {
        return GV_HOLD_NONE;
    }
    *must_move = may_move && keep_only(applicant, facts, is_stuck ? is_not_cold : has_room);
    return *must_move  ? GV_HOLD_NONE
           : is_behind ? GV_HOLD_TURN
           : is_stuck  ? GV_HOLD_PREFILL
                       : GV_HOLD_MEMORY;
}

/* What the request takes of the time of all workers: its prefill if it is cold, or else its slot.
 */
static double cost_ms(const struct applicant *applicant, uint32_t place)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_policy_facts *facts = applicant->facts;
    if (is_cold(applicant, place)) {
        return missing_bytes(applicant, place) / prefill_speed(applicant, place) /
               request->eligible_count;
    }
    const struct gv_service_time *service = facts->service[place];
    double answer_ms = gv_policy_answer_tokens(request, service) * service->token_ms;
    return answer_ms / facts->slots[place] / request->eligible_count;
}

bool gv_working_set_judge(const struct gv_policy *policy, const struct gv_policy_request *request,
                          struct gv_policy_facts *facts, uint32_t place, bool may_move,
                          struct gv_hold *hold)
{
    const struct applicant applicant = {policy, request, facts};
    const struct gv_standing *standing = &request->standing;
    bool must_move = false;
    *hold = (struct gv_hold){.reason = find_reason(&applicant, facts, place, may_move, &must_move)};
    if (standing->position == GV_POSITION_FIRST &&
        (standing->yields_slots || is_cold(&applicant, place))) {
        hold->cost_ms = (uint32_t)fmin(cost_ms(&applicant, place) + 1, UINT32_MAX);
        hold->is_forced = hold->reason != GV_HOLD_NONE && standing->credit_ms >= hold->cost_ms;
        hold->reason = hold->is_forced ? GV_HOLD_NONE : hold->reason;
    }
    return must_move;
}
