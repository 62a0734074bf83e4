/* swap_accounting.c - see swap_accounting.h. */
#include "routing/admission/swap_accounting.h"

#include "grapevine/routing/fingerprint.h"
#include "routing/admission/window.h"

static void add_traffic(struct gv_swap_state *state, enum gv_traffic kind, uint64_t blocks)
{
    if (blocks > 0) {
        atomic_fetch_add_explicit(&state->own_traffic[kind], blocks, memory_order_relaxed);
    }
}

/* The shorter the pause, the more it pays to keep a history, and at the horizon nothing. The
 * weights average 1 between these ends. */
static void add_contested(const struct gv_swapper *swapper,
                          const struct gv_session_history *history, uint64_t blocks)
{
    if (blocks > 0) {
        double horizon_s = gv_window_of(swapper, history->worker, 0).horizon_s;
        double worth = fmax(1 - history->pause_s / (horizon_s + 1), 0);
        double weight = 3 * worth * worth;
        add_traffic(gv_load_swap_state(swapper->load, history->worker), GV_TRAFFIC_CONTESTED,
                    (uint64_t)(weight * (double)blocks));
    }
}

/* The blocks that a wait keeps cached. A document counts for less, so that hits on shared prefixes
 * do not keep a queue alive. */
static uint64_t kept_blocks(const struct gv_session_history *history)
{
    return history->is_document ? history->blocks / 3 : history->blocks;
}

void gv_swap_note_decision(const struct gv_placement *placement,
                           const struct gv_queue_status *queue_status,
                           const struct gv_decision *decision, uint64_t wall_ms)
{
    const struct gv_swapper swapper = gv_placement_swapper(placement);
    const struct gv_hold *hold = &decision->hold;
    const struct gv_session_history *history = &hold->history;
    if (hold->is_partitioned) {
        gv_window_split(&swapper, decision->worker);
    } else if (queue_status->position != GV_POSITION_EXEMPT && !queue_status->has_lost_node) {
        gv_window_heal(&swapper, decision->worker, wall_ms);
    }
    bool is_out = hold->reason == GV_HOLD_NONE ? decision->worker != history->worker
                                               : hold->reason != GV_HOLD_SLOTS;
    if (history->is_counted && is_out != queue_status->is_suspended) {
        int64_t blocks = history->blocks;
        gv_working_set_exclude(&swapper, history->worker, history->recall.stamp,
                               is_out ? blocks : -blocks);
        /* A session that is suspended did return in time, so it counts like a hit. Otherwise many
         * suspensions would end admission just when it is needed. */
        if (hold->reason != GV_HOLD_NONE) {
            struct gv_swap_state *state = gv_load_swap_state(placement->load, history->worker);
            add_traffic(state, GV_TRAFFIC_REUSED, history->blocks);
            add_contested(&swapper, history, kept_blocks(history));
        }
    }
}

static bool expects_history(const struct gv_decision *decision)
{
    return decision->hold.history.is_expected && decision->hold.history.worker == decision->worker;
}

/* A cautious estimate of the prompt blocks that the engine has cached. The rest is expected
 * prefill, with which miss_counters.c compares the engine's counters. */
static uint64_t surely_cached_blocks(const struct gv_plan *plan, const struct gv_decision *decision,
                                     uint32_t block_bytes)
{
    const struct gv_session_history *history = &decision->hold.history;
    if (plan->skips_cache || plan->ends_round) {
        return 0;
    }
    if (history->blocks == 0 || history->worker != decision->worker) {
        return decision->held_bytes / block_bytes;
    }
    return history->is_expected && history->is_counted ? history->recall.upto
                                                       : history->recall.from;
}

static _Atomic uint32_t *running_slot(struct gv_swap_state *state, uint32_t session)
{
    return &state->running_sessions[session % GV_RUNNING_SESSION_SLOTS];
}

/* Let the request count its session's history. Returns false if an overlapping turn does so. */
static bool take_history(struct gv_swap_state *state, uint32_t session,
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

/* First turns and single prompts count too. Where they are most of the load, few held requests are
 * overtaken by their own later turns, and the wait lets short prompts pass long ones. Threads may
 * lose each other's samples, which a mean tolerates. */
static void note_overlap(struct gv_swap_state *state, bool overlaps)
{
    double share = atomic_load_explicit(&state->overlap, memory_order_relaxed);
    atomic_store_explicit(&state->overlap, share + (overlaps - share) / GV_OVERLAP_TURNS,
                          memory_order_relaxed);
}

/* The KV memory that the request will hold: its prompt and the answer to come, less the prefix that
 * it shares with requests that run already. All that is cached counts as such a prefix, except a
 * history that the request has taken. */
static uint64_t kv_bytes_of(const struct gv_plan *plan, const struct gv_decision *decision,
                            bool has_taken, uint32_t block_bytes)
{
    const struct gv_session_history *history = &decision->hold.history;
    uint64_t shared_bytes = has_taken && history->blocks > 0 && history->worker == decision->worker
                                ? (uint64_t)history->recall.from * block_bytes
                                : decision->held_bytes;
    return plan->text_bytes + decision->answer_bytes - (decision->load > 0 ? shared_bytes : 0);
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
    bool has_taken = take_history(state, plan->session.id, reservation);
    note_overlap(state, !has_taken);
    reservation->kv_bytes = kv_bytes_of(plan, decision, has_taken, placement->block_bytes);
    gv_load_add_kv_bytes(placement->load, decision->worker, (int64_t)reservation->kv_bytes);
    add_traffic(state, GV_TRAFFIC_SENT, blocks);
    add_traffic(state, GV_TRAFFIC_CYCLES, reservation->leg == 0 ? decision->hold.cycle_s : 0);
    add_traffic(state, GV_TRAFFIC_COMPUTED, blocks > cached ? blocks - cached : 0);
    add_traffic(state, GV_TRAFFIC_REUSED, expects_history(decision) ? history->blocks : 0);
    add_contested(&swapper, history, history->is_protected ? kept_blocks(history) : 0);
    reservation->sent_stamp = gv_tries_now(placement->tries, reservation->wall_ms);
    gv_working_set_exclude(&swapper, decision->worker, reservation->sent_stamp,
                           (int64_t)(reservation->kv_bytes / placement->block_bytes));
}

void gv_swap_note_ended(const struct gv_placement *placement,
                        const struct gv_reservation *reservation)
{
    const struct gv_swapper swapper = gv_placement_swapper(placement);
    uint32_t worker = reservation->decision.worker;
    gv_load_add_kv_bytes(placement->load, worker, -(int64_t)reservation->kv_bytes);
    gv_working_set_exclude(&swapper, worker, reservation->sent_stamp,
                           -(int64_t)(reservation->kv_bytes / placement->block_bytes));
    if (reservation->counted_session != 0) {
        atomic_store_explicit(
            running_slot(gv_load_swap_state(placement->load, worker), reservation->counted_session),
            0, memory_order_relaxed);
    }
}

/* Was the worker given this prompt a short while ago, but for its last block? That continues no
 * session, but shows as well what the cache holds. The latest prompt may not be computed yet. */
static bool is_repeated(const struct gv_plan *plan, const struct gv_decision *decision)
{
    const struct gv_session_history *history = &decision->hold.history;
    return history->blocks == 0 && history->worker == decision->worker &&
           history->recall.upto + 1 >= plan->legs[0].count && history->recall.newer > 0 &&
           history->recall.newer < history->pressure_blocks;
}

/* Is eviction the only explanation for a miss? It is not if the request bypasses the cache, if the
 * chat template may render the history differently now, or if another rank may have got the
 * request. Also, only an engine with full attention can resume in the middle of an earlier prompt,
 * and a short history can be lost in the rounding to the engine's pages. */
static bool could_hit(const struct gv_placement *placement, const struct gv_plan *plan,
                      const struct gv_reservation *reservation, double tokens_per_block)
{
    const struct gv_session_history *history = &reservation->decision.hold.history;
    struct gv_cache_told engine =
        gv_engine_cache_told(gv_load_cache(placement->load, history->worker));
    const struct gv_plan_leg *leg = &plan->legs[0];
    bool is_whole =
        history->recall.upto + 1 >= (leg->asked_count > 0 ? leg->asked_count : leg->count);
    return !plan->skips_cache && !plan->ends_round && engine.rank_count <= 1 &&
           (is_whole || engine.has_full_attention) &&
           (1 - GV_HIT_SHARE) * (history->recall.upto - history->recall.from) * tokens_per_block >
               engine.block_tokens + tokens_per_block;
}

/* Has another request used the recalled prefix since this one was sent? */
static bool was_shared(const struct gv_swapper *swapper, const struct gv_plan_leg *leg,
                       const struct gv_reservation *reservation)
{
    const struct gv_session_history *history = &reservation->decision.hold.history;
    struct gv_tries_recall now;
    return gv_tries_recall(swapper->tries, leg->key, leg->chain, history->recall.upto,
                           history->worker, &now) &&
           now.upto == history->recall.upto && now.stamp > reservation->sent_stamp;
}

/* The blocks of a history that were computed again because its worker was overfull. If the response
 * does not report cached tokens, the history's stack distance decides. For a document it replaces
 * the pressure, which lacks the documents of running requests. Such a prefix must also have had no
 * other reader. */
static uint64_t evicted_blocks(const struct gv_swapper *swapper, const struct gv_plan *plan,
                               const struct gv_reservation *reservation,
                               const struct gv_placement_answer *reported)
{
    const struct gv_session_history *history = &reservation->decision.hold.history;
    const struct gv_tries_recall *recall = &history->recall;
    if (history->is_document ? history->worker != reservation->decision.worker
                             : !history->is_counted) {
        return 0;
    }
    double lost = recall->upto - recall->from;
    if (reported != NULL) {
        double share = (double)reported->cached_tokens / (double)reported->prompt_tokens;
        lost = fmin(lost, recall->upto - share * plan->legs[0].count);
    }
    uint64_t limit = gv_window_of(swapper, history->worker, 0).limit;
    if (lost < 1 || (!history->is_document && history->pressure_blocks <= limit)) {
        return 0;
    }
    if (reported == NULL || history->is_document) {
        const char *key = history->shares_cache ? NULL : plan->legs[reservation->leg].key;
        uint64_t distance =
            gv_tries_blocks_since(swapper->tries, key, history->worker, recall->stamp);
        lost = fmin(lost, (double)distance - (double)limit);
    }
    return lost < 1 || (history->is_document && was_shared(swapper, &plan->legs[0], reservation))
               ? 0
               : (uint64_t)lost;
}

void gv_swap_note_answer(const struct gv_placement *placement, const struct gv_plan *plan,
                         const struct gv_reservation *reservation,
                         const struct gv_placement_answer *answer)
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
    struct gv_slice key = gv_slice_text(plan->legs[reservation->leg].key);
    atomic_store_explicit(&gv_load_swap_state(placement->load, worker)->key_hash,
                          (uint32_t)gv_fingerprint_rendezvous(0, key), memory_order_relaxed);
    bool is_reported = answer->prompt_tokens > 0 &&
                       gv_load_reports(placement->load, worker, plan->kind, answer->has_cached);
    add_contested(&swapper, history,
                  evicted_blocks(&swapper, plan, reservation, is_reported ? answer : NULL));
    struct gv_operation operation;
    uint32_t slack_s = gv_window_of(&swapper, worker, wall_ms).slack_s;
    if (plan->leg_count == 1 &&
        gv_tries_now(placement->tries, wall_ms) > reservation->sent_stamp + slack_s &&
        gv_tries_renew(placement->tries, leg->key, leg->chain, leg->count, worker, wall_ms, slack_s,
                       &operation)) {
        placement->publish(placement->owner, &operation);
    }
    bool is_expected =
        expects_history(&reservation->decision) || is_repeated(plan, &reservation->decision);
    bool is_beyond_horizon =
        history->blocks > 0 && history->worker == worker && !history->is_counted;
    if (!is_reported || !(is_expected || is_beyond_horizon)) {
        return;
    }
    double tokens_per_block =
        (double)answer->prompt_tokens * placement->block_bytes / (double)plan->text_bytes;
    double least =
        (history->recall.from + GV_HIT_SHARE * (history->recall.upto - history->recall.from)) *
        tokens_per_block;
    struct gv_window_sample sample = {.worker = worker,
                                      .pressure_blocks = history->pressure_blocks,
                                      .since_stamp = history->recall.stamp,
                                      .is_hit = (double)answer->cached_tokens >= least,
                                      .is_beyond_horizon = is_beyond_horizon};
    /* A history beyond the limit was likely to be evicted, so its miss says nothing about the
     * limit. */
    bool was_beyond_limit =
        history->pressure_blocks > gv_window_of(&swapper, worker, wall_ms).limit;
    if (sample.is_hit || (is_expected && !was_beyond_limit &&
                          could_hit(placement, plan, reservation, tokens_per_block))) {
        gv_window_note(&swapper, &sample, wall_ms);
    }
}
