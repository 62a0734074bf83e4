/* placement.c - the life of a reservation, from the pick to the finish; see placement.h. */
#include "grapevine/routing/placement/placement.h"

#include "grapevine/base/assert.h"
#include "grapevine/routing/estimation/residency.h"
#include "grapevine/routing/health/not_now.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/sessions/sessions.h"
#include "routing/admission/admit.h"
#include "routing/admission/swap_accounting.h"
#include "routing/filter/eligibility.h"
#include "routing/filter/targets.h"
#include "routing/placement/counting.h"
#include "routing/placement/recording.h"

#define PICKS_MAX 8u /* for one leg, when other loops take the trial requests of breakers */

/* A hash of `text` that is the same on every node of the cluster, and does not reveal it; 0: empty.
 */
static uint64_t hash_of(const struct gv_placement *placement, struct gv_slice text)
{
    uint64_t hash = 0;
    if (text.len > 0) {
        uint32_t block_bytes = text.len < 16 ? 16 : (uint32_t)text.len; /* one block for the text */
        (void)gv_fingerprint_chain(placement->secret, "", text, block_bytes, &hash, 1);
    }
    return hash;
}

static struct gv_policy *policy_of(const struct gv_placement *placement, enum gv_pool pool,
                                   struct gv_slice routing_key)
{
    struct gv_policy *keyed = routing_key.len > 0 ? placement->keyed[pool] : NULL;
    return keyed != NULL ? keyed : placement->policies[pool];
}

/* ---- pick ---- */

/* The tries forget a removed worker at once, though it keeps its cache while it drains. */
static bool is_live(const void *owner, uint32_t index, bool is_forgotten)
{
    const struct gv_eligibility *search = owner;
    const struct gv_worker *worker = gv_registry_find_index(search->view, index);
    return worker != NULL &&
           ((worker->state == GV_WORKER_READY && !is_forgotten) ||
            worker->state == GV_WORKER_DRAINING) &&
           !gv_worker_is_among(worker, search->query->excluded, search->query->excluded_count) &&
           gv_breakers_state(search->placement->breakers, worker->index) == GV_BREAKER_CLOSED;
}

/* What the policy needs to choose among the first `count` of placement->eligible. */
static struct gv_policy_request request_of(const struct gv_eligibility *search, uint32_t count)
{
    const struct gv_placement *placement = search->placement;
    const struct gv_placement_query *query = search->query;
    const struct gv_plan_leg *leg = &query->plan->legs[query->leg];
    struct gv_policy_request request = {
        .key = leg->key,
        .pool = leg->pool,
        .chain = leg->chain,
        .count = leg->count,
        .asked = leg->asked,
        .asked_count = leg->asked_count,
        .answered_bytes = query->plan->answered_bytes,
        .opening_bytes = query->plan->opening_bytes,
        .prompt_bytes = query->plan->text_bytes,
        .extra_bytes = query->plan->extra_bytes,
        .extra_sequences = query->plan->extra_sequences,
        .loaded_model = query->plan->loaded_model,
        .opening = leg->outline.position / GV_OUTLINE_POSITIONS,
        .system_bytes = leg->outline.ends[GV_SECTION_SYSTEM],
        .session = query->plan->session,
        .held = query->find_held != NULL
                    ? query->find_held(query->owner, placement->eligible, count)
                    : NULL,
        .max_tokens = query->plan->max_tokens,
        .eligible = placement->eligible,
        .eligible_count = count,
        .is_live = is_live,
        .owner = search,
        .target = gv_eligibility_is_targeted(search) ? query->target : gv_slice_of(NULL, 0),
        .routing_key = hash_of(placement, query->routing_key),
        .client = hash_of(placement, query->client),
        .random = query->random,
        .now_ms = query->now_ms,
        .wall_ms = query->wall_ms,
        .admit = gv_admission_decide,
        .has_fallback = query->plan->has_fallback,
        .dry = query->dry,
    };
    /* A request that only one worker can serve is exempt from admission: at the head of the queue
     * it would block requests that could go elsewhere. So is a request in panic mode, and one for a
     * provider, whose room is not known. */
    if (search->reach != GV_REACH_UNHEALTHY && request.target.len == 0 &&
        !query->plan->has_holder && query->plan->provider == NULL) {
        request.queue_status = query->queue_status;
    }
    return request;
}

static const struct gv_worker *find_chosen(const struct gv_policy_request *request,
                                           const struct gv_decision *decision)
{
    uint32_t i = 0;
    while (request->eligible[i]->index != decision->worker) {
        i += 1;
        GV_ASSERT(i < request->eligible_count);
    }
    return request->eligible[i];
}

/* A request names a worker, and no rank. So the policy chooses again among the ranks of that one.
 */
static const struct gv_worker *choose_rank(const struct gv_eligibility *search,
                                           struct gv_policy *policy, const struct gv_worker *named,
                                           struct gv_decision *decision)
{
    search->placement->eligible[0] = named;
    struct gv_policy_request request = request_of(search, gv_targets_expand(search, 1));
    request.target = gv_slice_of(NULL, 0);
    gv_policy_decide(policy, &request, decision);
    decision->rule = GV_RULE_TARGET;
    return find_chosen(&request, decision);
}

static uint32_t sibling_load(const struct gv_placement *placement, const struct gv_worker *rank)
{
    struct gv_load all = gv_load_get(placement->load, rank->engine);
    struct gv_load own = gv_load_get(placement->load, rank->index);
    int64_t others = (int64_t)all.own_count + all.remote_count - own.own_count - own.remote_count;
    return others > 0 ? (uint32_t)others : 0;
}

bool gv_placement_needs_rank(enum gv_pool pool, const char *protocol)
{
    return pool == GV_POOL_PREFILL && protocol != nullptr && strcmp(protocol, "vllm-mooncake") == 0;
}

/* Keep those of the first `count` of placement->eligible that are below their queue limit, and
 * return their number. If there is none that computes, all stay, and admission holds the request.
 */
static uint32_t keep_with_room(const struct gv_eligibility *search, uint32_t count)
{
    const struct gv_placement_query *query = search->query;
    const struct gv_worker **eligible = search->placement->eligible;
    struct gv_load_table *load = search->placement->load;
    uint32_t sequences = 1 + query->plan->extra_sequences;
    if (!gv_not_now_has_limits(load, query->now_ms) || gv_eligibility_is_targeted(search)) {
        return count;
    }
    uint32_t kept = 0;
    bool has_choice = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct gv_worker *target = eligible[i];
        if (gv_not_now_has_room(load, target, sequences, query->now_ms)) {
            has_choice = has_choice || !gv_outlier_get(load, target->index).is_frozen;
            eligible[i] = eligible[kept];
            eligible[kept++] = target;
        } else if (!query->dry) {
            gv_not_now_note_hold(load, target, sequences, query->now_ms);
        }
    }
    return has_choice ? kept : count;
}

/* Let the policy choose among the targets of the eligible workers. */
static enum gv_pick_result decide(const struct gv_eligibility *search,
                                  struct gv_reservation *reservation)
{
    struct gv_decision *decision = &reservation->decision;
    struct gv_policy *policy =
        policy_of(search->placement, gv_eligibility_pool(search), search->query->routing_key);
    bool needs_rank =
        gv_placement_needs_rank(gv_eligibility_pool(search), search->query->plan->pd_protocol);
    uint32_t count = gv_eligibility_candidates(search, gv_policy_uses_prefix(policy) || needs_rank);
    count = keep_with_room(search, count);
    struct gv_policy_request request = request_of(search, count);
    gv_policy_decide(policy, &request, decision);
    if (decision->rule == GV_RULE_NONE) {
        return count > 0 ? GV_PICK_NO_TARGET : gv_eligibility_why_none(search);
    }
    if (search->view->has_ranks) {
        const struct gv_worker *target = find_chosen(&request, decision);
        if (request.target.len > 0 && target->rank_count > 0) {
            target = choose_rank(search, policy, target, decision);
        }
        reservation->has_rank = target->is_rank;
        reservation->rank = target->rank;
        reservation->engine = target->engine;
        decision->sibling_load = target->is_rank ? sibling_load(search->placement, target) : 0;
    }
    return decision->hold.reason != GV_HOLD_NONE ? GV_PICK_HELD : GV_PICK_PLACED;
}

/* No healthy worker is left. May this request go to an unhealthy one? */
static bool may_panic(const struct gv_eligibility *unhealthy, bool *is_new)
{
    struct gv_panic *panic = unhealthy->placement->panic;
    const struct gv_placement_query *query = unhealthy->query;
    if (panic == NULL || !gv_eligibility_has_another(unhealthy)) {
        return false;
    }
    return query->dry ? gv_panic_can_admit(panic, query->now_ms)
                      : gv_panic_admit(panic, query->now_ms, is_new);
}

/* Pass the worker's breaker, and count the request as load. Returns false if the breaker refuses,
 * although the worker was eligible a moment ago. In panic mode the request goes anyway, and its
 * outcome is not reported. The breaker is skipped for a worker that is out of service and only
 * asked for a stored response, because its engine may have been stopped on purpose. */
static bool reserve(const struct gv_placement *placement, const struct gv_placement_query *query,
                    struct gv_reservation *reservation, struct gv_pick *pick)
{
    uint32_t worker = reservation->decision.worker;
    if (reservation->panics || pick->worker->state == GV_WORKER_READY) {
        enum gv_err err = (reservation->panics ? gv_breakers_admit_early : gv_breakers_admit)(
            placement->breakers, pick->worker->index, query->now_ms, &reservation->epoch,
            &pick->turn);
        reservation->is_admitted = err == GV_OK;
        if (!reservation->is_admitted && !reservation->panics) {
            return false;
        }
    }
    struct gv_load load = gv_load_get(placement->load, worker);
    reservation->beside_kv_bytes = load.own_kv_bytes + load.remote_kv_bytes;
    reservation->backlog_ms = gv_load_backlog_ms(placement->load, worker, query->now_ms);
    reservation->dequeued_at_pick = gv_load_dequeued_bytes(placement->load, worker);
    reservation->uncached_bytes =
        gv_placement_uncached_bytes(query->plan, query->leg, &reservation->decision);
    reservation->has_load = true;
    gv_swap_note_decision(placement, &query->queue_status, &reservation->decision);
    reservation->extra_sequences = query->plan->extra_sequences;
    gv_counting_take(placement->load, reservation);
    bool shows_prefill = query->plan->stream || query->plan->leg_count > 1;
    gv_counting_watch(placement->load, reservation,
                      shows_prefill ? reservation->uncached_bytes : 0);
    return true;
}

struct gv_pick gv_placement_pick(const struct gv_placement *placement,
                                 const struct gv_registry_view *view,
                                 const struct gv_placement_query *query,
                                 struct gv_reservation *reservation)
{
    GV_ASSERT(!reservation->has_load && query->leg < query->plan->leg_count);
    struct gv_eligibility healthy = {placement, view, query, GV_REACH_HEALTHY};
    struct gv_eligibility stalled = {placement, view, query, GV_REACH_STALLED};
    struct gv_eligibility unhealthy = {placement, view, query, GV_REACH_UNHEALTHY};
    struct gv_decision *decision = &reservation->decision;
    struct gv_pick pick = {.worker = NULL};
    for (uint32_t i = 0; i < PICKS_MAX; i++) {
        *reservation =
            (struct gv_reservation){.decision = {.policy = "",
                                                 .candidates = decision->candidates,
                                                 .candidate_room = decision->candidate_room},
                                    .wall_ms = query->wall_ms,
                                    .leg = query->leg};
        pick.result = decide(&healthy, reservation);
        if ((pick.result == GV_PICK_NO_WORKER || pick.result == GV_PICK_NO_TARGET) &&
            gv_eligibility_needs_stalled(&healthy)) {
            pick.result = decide(&stalled, reservation);
        }
        if (pick.result == GV_PICK_NO_WORKER && may_panic(&unhealthy, &pick.begins_panic)) {
            reservation->panics = true;
            pick.result = decide(&unhealthy, reservation);
        }
        if (!query->dry && pick.result == GV_PICK_HELD) {
            gv_swap_note_decision(placement, &query->queue_status, decision);
        }
        if (pick.result != GV_PICK_PLACED) {
            return pick;
        }
        pick.worker = gv_registry_find_index(view, gv_reservation_worker(reservation));
        if (query->dry || reserve(placement, query, reservation, &pick)) {
            return pick;
        }
        pick.worker = NULL;
    }
    pick.result = GV_PICK_NO_WORKER;
    return pick;
}

bool gv_placement_keeps_waiting(const struct gv_placement *placement, struct gv_plan *plan,
                                const struct gv_queue_status *queue_status)
{
    if (!queue_status->keeps_waiting) {
        return false;
    }
    struct gv_turn_table *sessions = gv_tries_sessions(placement->tries);
    gv_sessions_catch_up(sessions, plan);
    return gv_sessions_latest(sessions, plan->session.id).stamp <=
           gv_stamp_from_wall_ms(queue_status->since_ms);
}

uint64_t gv_placement_uncached_bytes(const struct gv_plan *plan, uint32_t leg,
                                     const struct gv_decision *decision)
{
    const struct gv_transfer *transfer = &decision->transfer;
    double saved = (double)gv_transfer_loaded_bytes(transfer) * (1 - transfer->store.cost);
    return plan->legs[leg].pool == GV_POOL_DECODE
               ? 0
               : plan->text_bytes + plan->extra_bytes - decision->held_bytes - (uint64_t)saved;
}

/* ---- record ---- */

static void record(const struct gv_placement *placement, const struct gv_plan *plan,
                   struct gv_slice routing_key, struct gv_reservation *reservation)
{
    const struct gv_plan_leg *leg = &plan->legs[reservation->leg];
    uint64_t entry = 0;
    if (routing_key.len > 0 &&
        gv_policy_key_entry(policy_of(placement, leg->pool, routing_key),
                            hash_of(placement, routing_key), reservation->wall_ms, &entry)) {
        (void)gv_recording_add(placement, reservation, leg->key, &entry, 1);
    }
    if (plan->records && leg->count > 0 &&
        (plan->provider != NULL || gv_policy_uses_trie(placement->policies[leg->pool])) &&
        !gv_load_is_cache_off(placement->load, reservation->decision.worker)) {
        gv_recording_begin(placement, plan, reservation);
    } else {
        gv_recording_add_turn(placement, plan, reservation);
    }
}

/* A decode worker without a prefill leg computes whatever it misses. One watched byte shows outlier
 * detection that its steps may contain a prefill, and is too little to affect admission. */
static void watch_skipped_prefill(const struct gv_placement *placement, const struct gv_plan *plan,
                                  struct gv_reservation *reservation)
{
    if (plan->skip == GV_SKIP_HELD && plan->stream && reservation->watched_bytes == 0) {
        gv_counting_watch(placement->load, reservation, 1);
    }
}

bool gv_placement_forget_key(const struct gv_placement *placement, struct gv_slice routing_key)
{
    bool stores_keys = false;
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        struct gv_policy *policy = policy_of(placement, (enum gv_pool)pool, routing_key);
        gv_policy_forget_key(policy, hash_of(placement, routing_key));
        stores_keys = stores_keys || gv_policy_stores_keys(policy);
    }
    return stores_keys;
}

void gv_placement_record(const struct gv_placement *placement, const struct gv_plan *plan,
                         const struct gv_worker *worker, struct gv_slice routing_key,
                         struct gv_reservation *reservation)
{
    GV_ASSERT(reservation->has_load && worker->index == gv_reservation_worker(reservation));
    uint32_t target = reservation->decision.worker;
    const struct gv_plan_leg *leg = &plan->legs[reservation->leg];
    const struct gv_session_history *history = &reservation->decision.hold.history;
    if (plan->records && history->recall.upto > 0 && history->worker == target) {
        reservation->recall = history->recall;
    } else if (plan->records && leg->count > 0) {
        (void)gv_tries_recall(placement->tries, leg->key, leg->chain, leg->count, target,
                              &reservation->recall);
    }
    if (reservation->recall.upto > 0 && worker->model_count > 1) {
        /* Adapters have a trie each, but push each other's prompts out of one cache. */
        uint32_t since = reservation->recall.stamp + 1;
        uint64_t own = gv_tries_blocks_since(placement->tries, leg->key, target, since);
        uint64_t all = gv_tries_blocks_since(placement->tries, NULL, target, since);
        reservation->recall.newer += all > own ? all - own : 0;
    }
    if (reservation->kv_bytes == 0) { /* the decode leg of a pair may be recorded twice */
        gv_swap_note_sent(placement, plan, reservation);
        watch_skipped_prefill(placement, plan, reservation);
    }
    if (reservation->loaded_model == 0) {
        reservation->loaded_model = gv_residency_take(placement->load, target, plan->loaded_model);
    }
    reservation->is_unrecorded =
        worker->model_count == 0 && !gv_tries_has_key(placement->tries, leg->key);
    if (!reservation->is_unrecorded) {
        record(placement, plan, routing_key, reservation);
    }
}

void gv_placement_accepted(const struct gv_placement *placement, const struct gv_plan *plan,
                           struct gv_slice routing_key, struct gv_reservation *reservation)
{
    if (reservation->is_unrecorded) {
        reservation->is_unrecorded = false;
        record(placement, plan, routing_key, reservation);
    }
}

/* ---- first output, finish ---- */

void gv_placement_first_event(const struct gv_placement *placement,
                              struct gv_reservation *reservation)
{
    gv_counting_watch(placement->load, reservation, 0);
}

/* Count the prompts that were ahead of this one and are still queued, when its output begins. */
static void note_overtaken(const struct gv_placement *placement, struct gv_reservation *reservation)
{
    if (reservation->has_load && !reservation->has_output) {
        uint64_t ahead = reservation->decision.queued_bytes;
        uint64_t done = gv_load_dequeued_bytes(placement->load, reservation->decision.worker) -
                        reservation->dequeued_at_pick;
        reservation->overtaken_bytes = ahead > done ? ahead - done : 0;
        reservation->dequeued_bytes = done;
        reservation->has_output = true;
    }
}

void gv_placement_first_output(const struct gv_placement *placement,
                               struct gv_reservation *reservation)
{
    gv_placement_first_event(placement, reservation);
    note_overtaken(placement, reservation);
    if (reservation->has_load && reservation->uncached_bytes > 0) {
        gv_counting_first_byte(placement->load, reservation);
    }
}

struct gv_breaker_turn gv_placement_report(const struct gv_placement *placement,
                                           struct gv_reservation *reservation,
                                           enum gv_breaker_outcome outcome, uint64_t now_ms)
{
    if (!reservation->is_admitted) {
        return (struct gv_breaker_turn){GV_BREAKER_CLOSED, GV_BREAKER_CLOSED};
    }
    reservation->is_admitted = false;
    struct gv_breaker_turn turn =
        gv_breakers_report(placement->breakers, gv_reservation_worker(reservation),
                           reservation->epoch, outcome, now_ms);
    bool was_only_one = turn.from == GV_BREAKER_TRIAL && turn.to != GV_BREAKER_OPEN;
    if (was_only_one && placement->on_release != NULL) {
        placement->on_release(placement->owner);
    }
    return turn;
}

struct gv_breaker_turn gv_placement_finish(const struct gv_placement *placement,
                                           struct gv_reservation *reservation,
                                           enum gv_breaker_outcome outcome, uint64_t now_ms)
{
    if (reservation->loaded_model != 0) {
        gv_residency_give(placement->load, reservation->decision.worker, reservation->loaded_model,
                          reservation->has_output ? now_ms : 0);
        reservation->loaded_model = 0;
    }
    if (reservation->has_load) {
        gv_placement_first_event(placement, reservation);
        note_overtaken(placement, reservation);
        reservation->has_load = false;
        gv_swap_note_ended(placement, reservation);
        gv_counting_give(placement->load, reservation);
    }
    return gv_placement_report(placement, reservation, outcome, now_ms);
}
