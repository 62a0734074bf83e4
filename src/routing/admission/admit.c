/* admit.c - see admit.h. */
#include "routing/admission/admit.h"

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/estimation/sampling.h"
#include "grapevine/routing/sessions/outline.h"
#include "routing/admission/admission_internal.h"
#include "routing/admission/partition.h"
#include <math.h>

/* A short request never waits for memory or for other prefills. It is short if what it adds to the
 * cache takes at most SHORT_MS to prefill, and is at most SHORT_SHARE of the limit. */
#define SHORT_MS    500.0
#define SHORT_SHARE (1.0 / 64)
/* While waits are short, throughput matters more than fairness. So half of --swap-share applies at
 * first, rising linearly to all of it when the longest wait reaches this time. Clients begin to
 * give up soon after. A mere wait for prefill saves no work, so there all of it applies at once. */
#define FULL_SHARE_MS 200000.0
/* A request is held for other prefills only if every worker has more than this much prefill time
 * queued, unless is_prefilling() finds a reason to be stricter. */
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
    bool is_contended;
    bool is_partitioned;
    bool is_member; /* the session is in the working set at `home`, and may stay there */
};

/* ---- the session ---- */

static struct gv_working_set working_set_at(const struct applicant *applicant, uint32_t place)
{
    return gv_working_set_of(&applicant->swapper, gv_policy_cache_key(applicant->request, place),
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

/* A client that asks single questions about a long document has no session, but thrashes like one.
 * So under contention, a prefix that is most of a prompt stands in for a history, although others
 * may share it. */
static bool is_document(const struct gv_policy_request *request,
                        const struct gv_tries_recall *recall)
{
    return recall->upto - recall->from >= request->count - recall->upto;
}

/* A prefix of the worker's latest prompt is probably one that all share, unless most of it lies
 * behind the system prompt and only a question follows. */
static bool is_system_prompt(const struct applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_tries_recall *recall = &applicant->history.recall;
    return recall->newer == 0 &&
           (2 * request->system_bytes >= (uint64_t)recall->upto * applicant->swapper.block_bytes ||
            request->count - recall->upto >= GV_OUTLINE_LONG_BLOCKS);
}

static uint32_t waited_s(const struct gv_policy_request *request)
{
    uint64_t since_ms = request->queue_status.since_ms;
    return since_ms > 0 ? gv_stamp_from_wall_ms(request->wall_ms) - gv_stamp_from_wall_ms(since_ms)
                        : 0;
}

/* The least time for which the recalled blocks were idle. The end of a short response renews no
 * stamp, so a stamp from the start of the last turn may be older than the pause. The legs of a
 * pair renew none at all, so their slack does not shrink with the horizon. */
static uint32_t pause_of(const struct applicant *applicant)
{
    const struct gv_session *session = &applicant->request->session;
    uint32_t now = applicant->home_set.oldest_stamp + applicant->home_set.horizon_s;
    uint32_t ended = applicant->history.recall.stamp;
    uint32_t slack_s = applicant->request->pool == GV_POOL_REGULAR
                           ? applicant->home_set.slack_s
                           : gv_tries_touch_interval_s(applicant->swapper.tries);
    ended += ended == session->stamp ? slack_s : 0;
    /* A session that waits only for prefills would otherwise have waited in the engine. */
    ended += applicant->is_contended ? 0 : waited_s(applicant->request);
    return now > ended ? now - ended : 0;
}

/* The seconds from the session's last turn to this one's arrival. Another node may have stamped
 * that turn, so they are read on the hybrid clock. */
static uint32_t cycle_of(const struct applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    if (request->session.turns == 0 || applicant->policy->tries == NULL) {
        return 0;
    }
    uint32_t cycle_s = gv_tries_now(applicant->policy->tries, request->wall_ms) -
                       waited_s(request) - request->session.stamp;
    return cycle_s <= GV_CYCLE_MAX_S ? cycle_s : 0;
}

static void find_history(struct applicant *applicant)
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
    history->pause_s = pause_of(applicant);
    if (!is_own &&
        (!history->is_document || !applicant->is_contended || is_system_prompt(applicant))) {
        return;
    }
    history->blocks = history->recall.upto - history->recall.from;
    history->is_counted = history->recall.stamp >= set->oldest_stamp;
    uint64_t distance =
        history->is_counted
            ? 0
            : gv_tries_blocks_since(applicant->swapper.tries,
                                    gv_policy_cache_key(applicant->request, applicant->home),
                                    history->worker, history->recall.stamp);
    history->pressure_blocks = distance > set->blocks ? distance : set->blocks;
    /* A session may send several requests at a time. If its history was used after this one began
     * to wait, another request has brought the session back into the working set. */
    const struct gv_queue_status *queue_status = &request->queue_status;
    bool is_back = queue_status->since_ms > 0 &&
                   history->recall.stamp > gv_stamp_from_wall_ms(queue_status->since_ms);
    history->is_expected = distance <= set->limit && (!queue_status->is_suspended || is_back);
}

/* Does the history of a suspended session lie beyond the limit? The tries may assume a larger cache
 * and still list it, but the engine has evicted it, so its prefill must count as load. */
static bool is_evicted(const struct applicant *applicant)
{
    const struct gv_session_history *history = &applicant->history;
    return applicant->request->queue_status.is_suspended && history->blocks > 0 &&
           !history->is_counted && history->pressure_blocks > applicant->home_set.limit;
}

/* Has the session just run at this worker, with a history that its client has since replaced, as by
 * a summary? Then it takes over the room of that history. */
static bool replaces_history(const struct applicant *applicant, uint32_t place)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_session *session = &request->session;
    if (session->turns == 0 || applicant->history.blocks > 0 ||
        session->worker != applicant->facts->index[place] || request->queue_status.is_suspended) {
        return false;
    }
    struct gv_working_set set = working_set_at(applicant, place);
    return set.blocks <= set.limit &&
           (session->stamp >= set.oldest_stamp ||
            gv_tries_blocks_since(applicant->swapper.tries, gv_policy_cache_key(request, place),
                                  session->worker, session->stamp) <= set.limit);
}

/* Is the mean of `measure` over a sample of the workers above `bound`? */
static bool is_mean_above(const struct applicant *applicant,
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

/* Would the workers thrash without admission? They count together: while only one does, its
 * sessions should move rather than wait. */
static bool is_contended(const struct applicant *applicant)
{
    return is_mean_above(applicant, gv_contention_of, 1);
}

/* Should requests wait to protect the histories at this worker? */
static bool is_worth_keeping(const struct applicant *applicant, uint32_t place)
{
    return applicant->is_contended &&
           gv_swap_backoff_until(applicant->swapper.load, applicant->facts->index[place]) == 0 &&
           !gv_load_belief(applicant->swapper.load, applicant->facts->index[place]).is_uncached;
}

/* A fallback keeps the queue short whatever the overload is, so its use counts as a long queue. */
static bool has_long_queue(const struct applicant *applicant)
{
    return applicant->request->queue_status.is_overflowing ||
           applicant->request->queue_status.longest_wait_ms >
               applicant->home_set.horizon_s * UINT64_C(1000);
}

/* The part of a working set for which others must wait. A session that has paused for long is the
 * least likely to return in time, so it gives way as long as that keeps the queue short. */
static struct gv_working_set protected_at(const struct applicant *applicant, uint32_t place)
{
    struct gv_working_set set =
        place == applicant->home ? applicant->home_set : working_set_at(applicant, place);
    if (!has_long_queue(applicant) && !applicant->is_partitioned) {
        set.blocks = gv_working_set_active(&applicant->swapper,
                                           gv_policy_cache_key(applicant->request, place),
                                           applicant->facts->index[place], set);
    }
    return set;
}

static bool is_within_limit(struct gv_working_set set)
{
    return set.blocks <= set.limit;
}

/* Does the history owe its place in the cache to requests that wait? */
static bool is_protected(const struct applicant *applicant)
{
    const struct gv_queue_status *queue_status = &applicant->request->queue_status;
    return applicant->history.is_counted &&
           (queue_status->position == GV_POSITION_BEHIND || queue_status->is_overflowing) &&
           (applicant->is_contended || queue_status->first_reason == GV_HOLD_MEMORY);
}

/* Has a burst queued more prefill at the session's home than the horizon, and than is_prefilling()
 * lets through? Then the session waits here at no cost, and not in the engine, from where it could
 * not be taken back once the first miss shows thrashing. */
static bool is_flooded(const struct applicant *applicant)
{
    double speed = gv_load_prefill_speed(applicant->swapper.load, applicant->history.worker);
    return (double)applicant->facts->queued_bytes[applicant->home] >
           fmax(applicant->home_set.horizon_s * 1000.0 * speed,
                BACKLOG_MS * speed + 2 * (double)applicant->request->prompt_bytes);
}

/* Find the session's home and history, and whether it may go there whoever waits. */
static void find_session(struct applicant *applicant, const struct gv_policy_facts *facts,
                         uint32_t place)
{
    applicant->home = find_home(applicant, place);
    applicant->home_set = working_set_at(applicant, applicant->home);
    if (applicant->policy->row->uses_trie) {
        applicant->is_contended =
            applicant->is_partitioned
                ? gv_partition_is_contended(applicant->policy, applicant->request, facts)
                : is_contended(applicant);
        find_history(applicant);
        applicant->history.is_evicted = is_evicted(applicant);
        applicant->history.is_protected = is_protected(applicant);
    }
    if (applicant->is_partitioned &&
        !gv_partition_turns_alternate(applicant->policy, applicant->request, facts)) {
        applicant->home_set.limit /= GV_PARTITION_SIDES;
    }
    applicant->is_member =
        applicant->history.is_expected &&
        (!(is_worth_keeping(applicant, applicant->home) || is_flooded(applicant)) ||
         is_within_limit(protected_at(applicant, applicant->home)));
}

/* Leave only the worker open that the other side of a partition would choose too, and make it the
 * session's home. */
static void pin_session(struct applicant *applicant, const struct gv_policy_facts *facts,
                        bool *is_open)
{
    const struct gv_policy_request *request = applicant->request;
    if (!applicant->history.is_expected) {
        bool ran_elsewhere = !request->queue_status.is_suspended &&
                             request->asked_count > facts->depth[applicant->home] + 1;
        uint32_t place = gv_policy_heaviest(request, facts, request->opening, INFINITY);
        applicant->history.blocks = place == applicant->home ? applicant->history.blocks : 0;
        applicant->home = place;
        applicant->home_set = working_set_at(applicant, place);
        applicant->is_member = ran_elsewhere && is_within_limit(applicant->home_set);
    }
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        is_open[i] = i == applicant->home;
    }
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

/* The prompt bytes that a worker has yet to compute. Only streams and the prefill legs of pairs
 * show when their prefill ends. Of other prompts, those count that do not fit into the memory of an
 * engine that reports a queue. */
static double backlog_at(const struct applicant *applicant, uint32_t place)
{
    const struct gv_policy_facts *facts = applicant->facts;
    struct gv_load load = gv_load_get(applicant->swapper.load, facts->index[place]);
    double watched = (double)(load.own_watched_bytes + load.remote_watched_bytes);
    double excess = (double)facts->queued_bytes[place] - (double)facts->memory_bytes[place];
    struct gv_load_report report;
    bool is_full = excess > watched && facts->memory_bytes[place] > 0 &&
                   gv_load_heard(applicant->swapper.load, facts->index[place], &report) &&
                   report.waiting > 0;
    return is_full ? excess : watched;
}

/* Is the worker too busy with prefills for another long prompt? Once a queue has formed beside
 * running sessions or urgent requests, an engine gets one long prompt at a time, so that these find
 * at most one prefill ahead of them. */
static bool is_prefilling(const struct applicant *applicant, uint32_t place, double short_blocks)
{
    const struct gv_queue_status *queue_status = &applicant->request->queue_status;
    uint32_t worker = applicant->facts->index[place];
    double backlog = backlog_at(applicant, place);
    bool takes_turns = (applicant->is_contended || queue_status->has_urgent) &&
                       queue_status->position != GV_POSITION_ALONE;
    return backlog > short_blocks * applicant->swapper.block_bytes &&
           (takes_turns ||
            backlog > BACKLOG_MS * gv_load_prefill_speed(applicant->swapper.load, worker)) &&
           gv_engine_cache_told(gv_load_cache(applicant->swapper.load, worker)).rank_count <= 1;
}

/* Would a wait for prefill only delay the request, because clients send their turns regardless? It
 * still has a use where a queue lets requests overtake each other, or overflow. */
static bool waits_in_vain(const struct applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    return !applicant->is_contended && !request->queue_status.has_urgent &&
           !request->queue_status.yields_slots && !request->has_fallback &&
           is_mean_above(applicant, gv_overlap_of, 1 / GV_OVERLAP_TURNS);
}

/* What the request would have to wait for at the worker at `place`. */
static enum gv_hold_reason reason_at(const struct applicant *applicant, uint32_t place)
{
    if (place == applicant->home && applicant->is_member) {
        return GV_HOLD_NONE;
    }
    uint64_t limit = gv_working_set_bounds(&applicant->swapper, applicant->facts->index[place],
                                           applicant->request->wall_ms)
                         .limit;
    double needed = needed_blocks(applicant, place);
    double speed = gv_load_prefill_speed(applicant->swapper.load, applicant->facts->index[place]);
    double short_blocks =
        fmin(SHORT_SHARE * (double)limit, SHORT_MS * speed / applicant->swapper.block_bytes);
    if (needed <= short_blocks || replaces_history(applicant, place)) {
        return GV_HOLD_NONE;
    }
    if (applicant->request->queue_status.position == GV_POSITION_BEHIND &&
        !applicant->is_partitioned) {
        return GV_HOLD_TURN;
    }
    if (is_worth_keeping(applicant, place)) {
        limit /= applicant->is_partitioned ? GV_PARTITION_SIDES : 1;
        uint64_t blocks = protected_at(applicant, place).blocks;
        if (blocks > 0 && (double)blocks + needed > GV_FILLED_SHARE * (double)limit) {
            return GV_HOLD_MEMORY;
        }
    }
    return is_prefilling(applicant, place, short_blocks) ? GV_HOLD_PREFILL : GV_HOLD_NONE;
}

/* Close the workers at which the request would wait, so that the policy chooses another. For
 * a session in a working set, only its home stays open. A worker is also closed if it would need
 * much more memory than the `chosen` one: copies of large system prompts would crowd the sessions
 * out. Returns false if no worker is open. */
static bool keep_open_workers(const struct applicant *applicant, bool *is_open, uint32_t chosen)
{
    double most_blocks = GV_NOISE_FACTOR * needed_blocks(applicant, chosen);
    uint32_t count = applicant->request->eligible_count;
    const struct gv_policy_facts *facts = applicant->facts;
    bool any = false;
    for (uint32_t i = 0; i < count; i++) {
        is_open[i] = applicant->is_member
                         ? i == applicant->home
                         : !facts->is_full[i] && needed_blocks(applicant, i) <= most_blocks &&
                               reason_at(applicant, i) == GV_HOLD_NONE;
        any = any || is_open[i];
    }
    return any;
}

/* May the request go to the busy worker at `place`, because another worker is open? Without
 * contention it may, since the policy has weighed that wait against what is cached. So may a
 * session whose history is still there. That saves a prefill, and the session that the engine
 * evicts in its stead can take the free room. */
static bool keeps_choice(const struct applicant *applicant, uint32_t place)
{
    const struct gv_session_history *history = &applicant->history;
    bool is_cached = place == applicant->home && history->blocks > 0 && !history->is_evicted &&
                     applicant->facts->held_bytes[place] >
                         (uint64_t)history->recall.from * applicant->swapper.block_bytes;
    if (applicant->is_contended && !is_cached) {
        return false;
    }
    for (uint32_t i = 0; i < applicant->request->eligible_count; i++) {
        if (reason_at(applicant, i) == GV_HOLD_NONE) {
            return true;
        }
    }
    return false;
}

/* Must the request wait for a slot in an engine's batch? Usually it must if every engine has
 * SPARE_SLOTS requests beyond its batch limit. Beside urgent requests, it must also leave one slot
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
        if (limit == GV_LOAD_SLOTS_UNKNOWN) {
            continue; /* it is about to get the limit of its peers, if they have one */
        }
        if (!queue_status->has_urgent && load < limit + SPARE_SLOTS) {
            return false;
        }
        slots += limit;
        free += limit > load ? limit - load : 0;
    }
    return free <= 1 && slots > free;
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
    share /= applicant->is_partitioned ? GV_PARTITION_SIDES : 1;
    if (applicant->is_contended || request->queue_status.yields_slots) {
        share *= (1 + fmin((double)request->queue_status.longest_wait_ms / FULL_SHARE_MS, 1)) / 2;
    }
    /* The adapters of an engine have a queue each. They divide its swap share in proportion to the
     * lengths of their queues. */
    if (gv_policy_cache_key(applicant->request, place) == NULL &&
        request->queue_status.queues != NULL) {
        share *=
            gv_queues_share(request->queue_status.queues, request->key, request->eligible[place]);
    }
    return (uint32_t)fmin(ms / share + 1, UINT32_MAX);
}

bool gv_admission_decide(const struct gv_policy *policy, const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts, uint32_t place, bool *is_open,
                         struct gv_hold *hold)
{
    const struct gv_queue_status *queue_status = &request->queue_status;
    struct applicant applicant = {
        .policy = policy,
        .request = request,
        .facts = facts,
        .is_partitioned = gv_partition_applies(policy, request, facts),
        .swapper = {policy->tries, policy->load, policy->options.block_bytes}};
    if (!facts->is_cacheless) {
        find_session(&applicant, facts, place);
    }
    /* A decode worker receives the KV cache. It can thrash only by the turns that skip prefill, and
     * until it does, every request counts as a member of its working set. */
    if (request->pool == GV_POOL_DECODE && !applicant.is_contended) {
        applicant.home = place;
        applicant.is_member = true;
    }
    *hold = (struct gv_hold){.history = applicant.history,
                             .is_partitioned = applicant.is_partitioned,
                             .cycle_s = cycle_of(&applicant)};
    if (queue_status->position == GV_POSITION_EXEMPT) {
        return false;
    }
    if (applicant.is_partitioned) {
        pin_session(&applicant, facts, is_open);
        place = applicant.home;
    }
    hold->reason = queue_status->yields_slots && lacks_slot(&applicant)
                       ? GV_HOLD_SLOTS
                       : reason_at(&applicant, place);
    if (hold->reason != GV_HOLD_NONE && waits_in_vain(&applicant)) {
        hold->reason = GV_HOLD_NONE;
    }
    bool lacks_room =
        !applicant.is_partitioned && hold->reason != GV_HOLD_NONE && hold->reason != GV_HOLD_SLOTS;
    bool stays = lacks_room && keeps_choice(&applicant, place);
    bool must_move = lacks_room && !stays && policy->row->seeks_cache &&
                     keep_open_workers(&applicant, is_open, place);
    hold->reason = stays || must_move ? GV_HOLD_NONE : hold->reason;
    if (queue_status->position == GV_POSITION_FIRST &&
        (queue_status->yields_slots || !applicant.is_member)) {
        hold->cost_ms = cost_ms(&applicant, place);
        hold->is_forced = hold->reason != GV_HOLD_NONE && queue_status->credit_ms >= hold->cost_ms;
        hold->reason = hold->is_forced ? GV_HOLD_NONE : hold->reason;
    }
    return must_move || applicant.is_partitioned;
}
