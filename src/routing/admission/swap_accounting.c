/* swap_accounting.c - see swap_accounting.h. */
#include "routing/admission/swap_accounting.h"

#include "routing/admission/admission_internal.h"
#include "routing/placement/counting.h"

static void add_traffic(struct gv_swap_state *state, enum gv_traffic kind, uint64_t blocks)
{
    if (blocks > 0) {
        atomic_fetch_add_explicit(&state->own_traffic[kind], blocks, memory_order_relaxed);
    }
}

/* Count a history as contested that is still cached only because requests wait. Without this,
 * the contention would end as soon as admission prevents the misses. */
static void add_protected_history(const struct gv_swapper *swapper,
                                  const struct gv_session_history *history)
{
    add_traffic(gv_load_swap_state(swapper->load, history->worker), GV_TRAFFIC_CONTESTED,
                history->blocks);
}

static void add_reused(struct gv_swap_state *state, const struct gv_session_history *history)
{
    add_traffic(state, GV_TRAFFIC_REUSED, history->blocks);
    add_traffic(state, GV_TRAFFIC_IDLE, (uint64_t)history->blocks * history->idle_s);
}

void gv_swap_note_decision(const struct gv_placement *placement,
                           const struct gv_queue_status *queue_status,
                           const struct gv_decision *decision)
{
    const struct gv_swapper swapper = gv_placement_swapper(placement);
    const struct gv_hold *hold = &decision->hold;
    const struct gv_session_history *history = &hold->history;
    struct gv_swap_state *state = gv_load_swap_state(placement->load, decision->worker);
    atomic_store_explicit(&state->is_partitioned, hold->is_partitioned, memory_order_relaxed);
    bool is_outside_set = hold->reason == GV_HOLD_NONE ? decision->worker != history->worker
                                                       : hold->reason != GV_HOLD_SLOTS;
    if (history->is_counted && is_outside_set != queue_status->is_suspended) {
        int64_t blocks = history->blocks;
        gv_working_set_exclude(&swapper, history->worker, history->recall.stamp,
                               is_outside_set ? blocks : -blocks);
        /* A session that is suspended for memory did return in time, so it counts like a hit.
         * Otherwise many suspensions would end admission just when it is needed. */
        if (hold->reason == GV_HOLD_MEMORY ||
            (hold->reason != GV_HOLD_NONE && history->is_protected)) {
            add_protected_history(&swapper, history);
        }
        if (hold->reason != GV_HOLD_NONE) {
            add_reused(gv_load_swap_state(placement->load, history->worker), history);
        }
    }
}

static bool expects_history(const struct gv_decision *decision)
{
    return decision->hold.history.is_expected && decision->hold.history.worker == decision->worker;
}

/* A cautious estimate of the prompt blocks that the engine has cached. The rest is expected
 * prefill, with which outcomes.c compares the engine's counters. */
static uint64_t surely_cached_blocks(const struct gv_plan *plan, const struct gv_decision *decision,
                                     uint32_t block_bytes)
{
    const struct gv_session_history *history = &decision->hold.history;
    if (plan->skips_cache || plan->ends_round) {
        return 0;
    }
    if (history->blocks == 0 || history->worker != decision->worker) {
        return (decision->held_bytes + gv_transfer_loaded_bytes(&decision->transfer)) / block_bytes;
    }
    return history->is_expected && history->is_counted ? history->recall.upto
                                                       : history->recall.from;
}

static _Atomic uint32_t *running_slot(struct gv_swap_state *state, uint32_t session)
{
    return &state->running_sessions[session % GV_RUNNING_SESSION_SLOTS];
}

/* Let the request count its session's history. Returns false if an overlapping turn does so. */
static bool claim_history(struct gv_swap_state *state, uint32_t session,
                          struct gv_reservation *reservation)
{
    uint32_t running = 0;
    if (session != 0 &&
        atomic_compare_exchange_strong_explicit(running_slot(state, session), &running, session,
                                                memory_order_relaxed, memory_order_relaxed)) {
        reservation->counted_session = session;
    }
    return session == 0 || running != session;
}

/* Update the moving average of gv_overlap_of(). First turns and single prompts count as not
 * overlapping. Where they are most of the load, a queue is still useful: few held requests are
 * overtaken by their own later turns, and short prompts can pass long ones. Threads may lose each
 * other's samples, which a mean tolerates. */
static void note_overlap(struct gv_swap_state *state, bool overlaps)
{
    double share = atomic_load_explicit(&state->overlap, memory_order_relaxed);
    atomic_store_explicit(&state->overlap, share + (overlaps - share) / GV_OVERLAP_TURNS,
                          memory_order_relaxed);
}

/* The bytes of KV memory that the request will hold: its prompt and its expected response, less the
 * prefix that it shares with running requests. At an idle worker it shares nothing. Otherwise all
 * that is cached counts as shared, except the session's history if this request counts that.
 *
 * A turn of 34,000 tokens with a shared system prompt of 2,000 and a response of 200 holds 32,200
 * tokens. An overlapping turn holds only its new tokens and its response. */
static uint64_t kv_bytes_of(const struct gv_plan *plan, const struct gv_decision *decision,
                            bool counts_history, uint32_t block_bytes)
{
    const struct gv_session_history *history = &decision->hold.history;
    uint64_t shared_bytes =
        counts_history && history->blocks > 0 && history->worker == decision->worker
            ? (uint64_t)history->recall.from * block_bytes
            : decision->held_bytes;
    return plan->text_bytes + decision->answer_bytes - (decision->load > 0 ? shared_bytes : 0);
}

/* Will the history of a request that is being sent miss for lack of room? An overloaded engine
 * confirms that only a minute later, when it has worked off its queue. The estimated size may be
 * wrong, so the engine must also report a queue and full memory, which leaves none for paused
 * sessions. An engine with a host tier or a store may still have the history there. The same report
 * tells of the store, since a health check may find it only a minute later. */
static bool will_miss(const struct gv_swapper *swapper, const struct gv_decision *decision,
                      struct gv_working_set set)
{
    const struct gv_session_history *history = &decision->hold.history;
    struct gv_load_report report;
    return !history->is_document && history->worker == decision->worker &&
           history->pressure_blocks > set.limit && history->recall.upto <= set.limit &&
           history->pause_s <= set.horizon_s &&
           gv_load_heard(swapper->load, history->worker, &report) && report.waiting > 0 &&
           report.usage_permille != GV_LOAD_USAGE_UNKNOWN &&
           report.usage_permille >= 1000 * GV_FILLED_SHARE && !report.has_store &&
           gv_engine_cache_told(gv_load_cache(swapper->load, history->worker)).farthest ==
               GV_TIER_DEVICE;
}

/* A foreseen miss counts as all the blocks beyond the limit, if these are more, since they will
 * miss too. A history of 500 blocks at a pressure of 7,000 and a limit of 5,000 counts 2,000. */
static void add_foreseen_miss(const struct gv_swapper *swapper,
                              const struct gv_reservation *reservation)
{
    const struct gv_session_history *history = &reservation->decision.hold.history;
    struct gv_working_set set =
        gv_working_set_bounds(swapper, history->worker, reservation->wall_ms);
    if (will_miss(swapper, &reservation->decision, set)) {
        add_traffic(
            gv_load_swap_state(swapper->load, history->worker), GV_TRAFFIC_CONTESTED,
            (uint64_t)fmax(history->blocks, (double)(history->pressure_blocks - set.limit)));
    }
}

void gv_swap_note_sent(const struct gv_placement *placement, const struct gv_plan *plan,
                       struct gv_reservation *reservation)
{
    const struct gv_swapper swapper = gv_placement_swapper(placement);
    const struct gv_decision *decision = &reservation->decision;
    const struct gv_session_history *history = &decision->hold.history;
    struct gv_swap_state *state = gv_load_swap_state(placement->load, decision->worker);
    uint64_t blocks = plan->text_bytes / placement->block_bytes;
    uint64_t cached = surely_cached_blocks(plan, decision, placement->block_bytes);
    bool counts_history = claim_history(state, plan->session.id, reservation);
    note_overlap(state, !counts_history);
    reservation->kv_bytes = kv_bytes_of(plan, decision, counts_history, placement->block_bytes);
    gv_counting_hold_memory(placement->load, reservation, 1);
    add_traffic(state, GV_TRAFFIC_SENT, blocks);
    add_traffic(state, GV_TRAFFIC_CYCLES, reservation->leg == 0 ? decision->hold.cycle_s : 0);
    add_traffic(state, GV_TRAFFIC_COMPUTED, blocks > cached ? blocks - cached : 0);
    add_traffic(state, GV_TRAFFIC_PASSED, decision->hold.passing_blocks);
    if (expects_history(decision)) {
        add_reused(state, history);
    }
    if (history->is_protected) {
        add_protected_history(&swapper, history);
    } else if (history->blocks > 0) {
        add_foreseen_miss(&swapper, reservation);
    }
    reservation->sent_stamp = gv_tries_now(placement->tries, reservation->wall_ms);
    gv_working_set_exclude(&swapper, decision->worker, reservation->sent_stamp,
                           (int64_t)(reservation->kv_bytes / placement->block_bytes));
}

void gv_swap_note_ended(const struct gv_placement *placement,
                        const struct gv_reservation *reservation)
{
    const struct gv_swapper swapper = gv_placement_swapper(placement);
    uint32_t worker = reservation->decision.worker;
    gv_counting_hold_memory(placement->load, reservation, -1);
    gv_working_set_exclude(&swapper, worker, reservation->sent_stamp,
                           -(int64_t)(reservation->kv_bytes / placement->block_bytes));
    if (reservation->counted_session != 0) {
        atomic_store_explicit(
            running_slot(gv_load_swap_state(placement->load, worker), reservation->counted_session),
            0, memory_order_relaxed);
    }
}

/* Has another request used the recalled prefix since this one was sent? */
static bool was_used_since_sent(const struct gv_swapper *swapper, const struct gv_plan_leg *leg,
                                const struct gv_reservation *reservation)
{
    const struct gv_session_history *history = &reservation->decision.hold.history;
    struct gv_tries_recall now;
    return gv_tries_recall(swapper->tries, leg->key, leg->chain, history->recall.upto,
                           history->worker, &now) &&
           now.upto == history->recall.upto && now.stamp > reservation->sent_stamp;
}

/* Would a miss be due to other sessions that have filled the cache? For a document, its stack
 * distance decides, because the pressure lacks the documents of running requests. No other request
 * may have used the document meanwhile. */
static bool is_contested(const struct gv_swapper *swapper, const struct gv_plan *plan,
                         const struct gv_reservation *reservation, uint64_t limit)
{
    const struct gv_session_history *history = &reservation->decision.hold.history;
    if (!history->is_document) {
        return history->blocks > 0 && history->recall.upto <= limit &&
               history->pressure_blocks > limit;
    }
    const char *key = history->shares_cache ? NULL : plan->legs[0].key;
    return gv_tries_blocks_since(swapper->tries, key, history->worker, history->recall.stamp) >
               limit &&
           !was_used_since_sent(swapper, &plan->legs[0], reservation);
}

/* Set what a miss would add to the contention, and whether the outcome counts for the trial. */
static void weigh_outcome(const struct gv_swapper *swapper, const struct gv_plan *plan,
                          const struct gv_reservation *reservation,
                          const struct gv_placement_answer *answer, struct gv_working_set set,
                          struct gv_cache_outcome *outcome)
{
    const struct gv_decision *decision = &reservation->decision;
    const struct gv_session_history *history = &decision->hold.history;
    double cached = (double)answer->cached_tokens / fmax((double)answer->prompt_tokens, 1) *
                    plan->legs[0].count;
    double lost = outcome->blocks - fmax(cached - outcome->shared, 0);
    bool is_overfull = history->pressure_blocks > set.limit;
    if (lost >= 1 && history->pause_s <= set.horizon_s &&
        is_contested(swapper, plan, reservation, set.limit)) {
        /* If even a session that returns within a quarter of the horizon misses, all blocks beyond
         * the limit will, and their responses are still queued in the engine. So it counts as that
         * excess, unless overlapping turns inflate the excess. */
        bool stands_for_excess =
            !history->is_document && 4 * history->pause_s < set.horizon_s &&
            gv_overlap_of(swapper->load, history->worker) < 1 / GV_OVERLAP_TURNS;
        double excess = stands_for_excess ? (double)(history->pressure_blocks - set.limit) : 0;
        outcome->contested = (uint32_t)fmax(lost, lost / outcome->blocks * excess);
    }
    bool has_returned = history->is_counted && !decision->hold.is_partitioned;
    /* A miss during a probe beyond the estimated size shows that the probe went too far, and not
     * that queueing is useless. So it counts for the size, and not for the trial. */
    outcome->exceeds_size =
        is_overfull ||
        history->pressure_blocks > gv_tries_worker_capacity(swapper->tries, history->worker);
    outcome->is_within = has_returned && !outcome->exceeds_size;
    outcome->is_beyond = has_returned && is_overfull && !history->is_protected;
    outcome->is_predicted =
        surely_cached_blocks(plan, decision, swapper->block_bytes) > outcome->shared;
}

void gv_swap_note_answer(const struct gv_placement *placement, const struct gv_plan *plan,
                         const struct gv_reservation *reservation,
                         const struct gv_placement_answer *answer, struct gv_cache_outcome *outcome)
{
    const struct gv_swapper swapper = gv_placement_swapper(placement);
    const struct gv_session_history *history = &reservation->decision.hold.history;
    const struct gv_plan_leg *leg = &plan->legs[0];
    uint32_t worker = reservation->decision.worker;
    uint64_t wall_ms = reservation->wall_ms + (answer->is_timed ? answer->total_us / 1000 : 0);
    uint32_t emptied_at = gv_tries_emptied_at(placement->tries, worker);
    if (!reservation->recorded.is_in_trie || reservation->recorded.emptied_at != emptied_at) {
        return;
    }
    struct gv_working_set set = gv_working_set_bounds(&swapper, worker, wall_ms);
    if (history->worker == worker) {
        weigh_outcome(&swapper, plan, reservation, answer, set, outcome);
    }
    struct gv_operation operation;
    if (plan->leg_count == 1 &&
        gv_tries_now(placement->tries, wall_ms) > reservation->sent_stamp + set.slack_s &&
        gv_tries_renew(placement->tries, leg->key, leg->chain, leg->count, worker, wall_ms,
                       set.slack_s, &operation)) {
        placement->publish(placement->owner, &operation);
    }
}
