/* applicant.c - see applicant.h. */
#include "routing/admission/applicant.h"

#include "grapevine/routing/sessions/outline.h"
#include <math.h>

struct gv_working_set gv_applicant_working_set(const struct gv_applicant *applicant,
                                               uint32_t candidate)
{
    return gv_working_set_of(&applicant->swapper,
                             gv_policy_cache_key(applicant->request, candidate),
                             applicant->facts->index[candidate], applicant->request->wall_ms);
}

/* The working set that saturates an engine with a host tier. If a turn and its pause are over
 * before the engine could load its device memory once, that is the device memory, and loads only
 * cost time. Otherwise running requests may fill it, and the sessions that pause come on top, with
 * a margin since their number varies. More would only queue in the engine. */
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

/* Once the sessions exceed even the host tier, some must wait in any case, and the others
 * should not queue in the engine. A limit in proportion to the share of sessions that are admitted
 * shrinks while that is so, and grows again when all would fit. */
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
    double share =
        sessions / (sessions + (double)applicant->queue->length / request->eligible_count);
    return fmax(share * (double)set.limit, saturating_blocks(applicant, candidate, device));
}

double gv_applicant_limit(const struct gv_applicant *applicant, uint32_t candidate,
                          struct gv_working_set set)
{
    uint32_t worker = applicant->facts->index[candidate];
    bool would_thrash = applicant->is_contended &&
                        gv_swap_backoff_until(applicant->swapper.load, worker) == 0 &&
                        !gv_load_belief(applicant->swapper.load, worker).is_uncached;
    return fmin(would_thrash ? (double)set.limit : (double)INFINITY,
                tier_limit(applicant, candidate, set));
}

double gv_applicant_bytes(const struct gv_applicant *applicant, uint32_t candidate)
{
    double shared = candidate == applicant->home && applicant->history.blocks > 0
                        ? (double)applicant->history.recall.from * applicant->swapper.block_bytes
                        : (double)applicant->facts->held_bytes[candidate];
    return fmax((double)applicant->request->prompt_bytes - shared, 0) +
           (double)applicant->request->extra_bytes;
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

/* The least time for which the recalled blocks were idle. The end of a short response renews no
 * stamp, so a stamp from the start of the last turn may be older than the pause. The legs of a
 * pair renew none at all, so their slack does not shrink with the horizon. */
static uint32_t pause_of(const struct gv_applicant *applicant)
{
    const struct gv_session *session = &applicant->request->session;
    uint32_t now = gv_tries_now(applicant->swapper.tries, applicant->request->wall_ms);
    uint32_t ended = applicant->history.recall.stamp;
    uint32_t slack_s = applicant->request->pool == GV_POOL_REGULAR
                           ? applicant->home_set.slack_s
                           : gv_tries_touch_interval_s(applicant->swapper.tries);
    ended += ended == session->stamp ? slack_s : 0;
    /* A session that waits only for prefills would otherwise have waited in the engine. */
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
 * So under contention, a prefix that is most of a prompt stands in for a history, although others
 * may share it. */
static bool is_document(const struct gv_policy_request *request,
                        const struct gv_tries_recall *recall)
{
    return recall->upto - recall->from >= request->count - recall->upto;
}

/* A prefix of the worker's latest prompt is probably one that all share, unless most of it lies
 * behind the system prompt and only a question follows. */
static bool is_system_prompt(const struct gv_applicant *applicant)
{
    const struct gv_policy_request *request = applicant->request;
    const struct gv_tries_recall *recall = &applicant->history.recall;
    return recall->newer == 0 &&
           (2 * request->system_bytes >= (uint64_t)recall->upto * applicant->swapper.block_bytes ||
            request->count - recall->upto >= GV_OUTLINE_LONG_BLOCKS);
}

/* The blocks that a candidate was given since `stamp`. Running requests are stamped when they
 * begin, so within the working set the size of that set is the better measure, and this is 0. */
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
    history->pause_s = pause_of(applicant);
    double idle_s = (double)gv_tries_now(applicant->swapper.tries, request->wall_ms) -
                    history->recall.stamp - waited_s(request);
    history->idle_s = (uint32_t)fmin(fmax(idle_s, 0), 2.0 * set->horizon_s);
    if (!is_own &&
        (!history->is_document || !applicant->is_contended || is_system_prompt(applicant))) {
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
     * store. Only a session that is let in can prove that, and not during a partition. */
    const struct gv_engine_cache *cache = gv_load_cache(applicant->swapper.load, history->worker);
    bool may_be_cached =
        distance <= set->limit || (!gv_engine_cache_evicts(cache) && !applicant->is_partitioned);
    history->is_expected = may_be_cached && (!queue->is_suspended || is_back);
    /* The tries may assume a larger cache, as they do for each adapter. */
    history->is_evicted =
        queue->is_suspended && !history->is_counted && history->pressure_blocks > set->limit;
    history->is_protected = history->is_counted &&
                            (queue->position == GV_POSITION_BEHIND || queue->is_overflowing) &&
                            (applicant->is_contended || queue->first_reason == GV_HOLD_MEMORY);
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

/* Has a burst queued more prefill at the session's home than the horizon, and than the prefill
 * budget lets through? Then the session waits here at no cost, and not in the engine, from where it
 * could not be taken back once the first miss shows thrashing. */
static bool is_flooded(const struct gv_applicant *applicant)
{
    double speed = gv_applicant_speed(applicant, applicant->home);
    return (double)applicant->facts->queued_bytes[applicant->home] >
           fmax(applicant->home_set.horizon_s * 1000.0 * speed,
                GV_SOON_MS * speed + 2 * (double)applicant->request->prompt_bytes);
}

void gv_applicant_find_session(struct gv_applicant *applicant, uint32_t chosen, uint32_t sides)
{
    applicant->home = find_home(applicant, chosen);
    applicant->home_set = gv_applicant_working_set(applicant, applicant->home);
    if (applicant->policy->row->uses_trie) {
        find_history(applicant);
    }
    double limit =
        fmin(gv_applicant_limit(applicant, applicant->home, applicant->home_set),
             is_flooded(applicant) ? (double)applicant->home_set.limit : (double)INFINITY);
    applicant->is_member =
        applicant->history.is_expected && (double)applicant->home_set.blocks <= limit / sides;
    if (applicant->history.blocks == 0 && applicant->request->session.turns > 0 &&
        !applicant->queue->is_suspended) {
        inherit_room(applicant);
    }
}
