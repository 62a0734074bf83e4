/*
 * learning.c - what an answer tells of its worker; see placement.h.
 *
 * The number of cached tokens that engines report is compared with the prediction of the trie
 * (cache_accuracy.h). Blocks that are still being computed are predicted, but not cached yet. So
 * conclusions about a worker's cache are drawn only from entries that are older than the prompts
 * that were queued there.
 */
#include "grapevine/routing/placement.h"

/* Engines cache whole blocks, and always compute the last one. */
#define UNCACHED_TOKENS 32

uint64_t gv_placement_predicted(const struct gv_placement *placement, const struct gv_plan *plan,
                                const struct gv_reservation *reservation, uint64_t prompt_tokens)
{
    const struct gv_decision *decision = &reservation->decision;
    double bytes = (double)decision->held_bytes;
    if (prompt_tokens == 0 || plan->text_bytes == 0) {
        return (uint64_t)(bytes /
                          gv_load_belief(placement->load, decision->worker).bytes_per_token);
    }
    uint64_t tokens = (uint64_t)(bytes * (double)prompt_tokens / (double)plan->text_bytes);
    /* Engines cache whole blocks. A match that ends with a block of the trie is rounded already. */
    uint32_t block_tokens =
        gv_engine_cache_told(gv_load_cache(placement->load, decision->worker)).block_tokens;
    bool is_rounded = decision->held_bytes % placement->block_bytes == 0;
    return is_rounded || block_tokens == 0 ? tokens : tokens - tokens % block_tokens;
}

/* ---- the cache ---- */

/* Record how much the engine still had of the part that it was given longest ago. */
static void note_recall(const struct gv_placement *placement, const struct gv_plan *plan,
                        const struct gv_reservation *reservation,
                        const struct gv_placement_answer *answer)
{
    const struct gv_tries_recall *recall = &reservation->recall;
    double prompt_tokens = (double)answer->prompt_tokens;
    double block_tokens = (double)placement->block_bytes * prompt_tokens / (double)plan->text_bytes;
    double from = recall->from * block_tokens;
    double upto = recall->upto * block_tokens;
    upto = upto < prompt_tokens ? upto : prompt_tokens;
    double cached = answer->cached_tokens > 0 ? (double)answer->cached_tokens + UNCACHED_TOKENS : 0;
    double found = cached >= upto ? 1 : cached > from ? (cached - from) / (upto - from) : 0;
    gv_engine_cache_note(gv_load_cache(placement->load, reservation->decision.worker),
                         recall->newer, recall->upto - recall->from, found);
}

/* An engine that reports no cached tokens for prompts that it had a moment ago has lost its cache.
 * true: what the tries hold of it is removed, on all nodes. */
static bool check_prediction(const struct gv_placement *placement, const struct gv_plan *plan,
                             const struct gv_reservation *reservation,
                             const struct gv_placement_answer *answer)
{
    const struct gv_plan_leg *leg = &plan->legs[reservation->leg];
    uint32_t worker = reservation->decision.worker;
    struct gv_watch_seen seen = {
        .prompt = leg->count > 0 ? leg->chain[leg->count - 1] : 0,
        .prompt_tokens = answer->prompt_tokens,
        .predicted = gv_placement_predicted(placement, plan, reservation, answer->prompt_tokens),
        .reported = answer->cached_tokens,
        .now_ms = answer->now_ms,
        .sent_wall_ms = reservation->wall_ms,
    };
    uint64_t since_ms;
    if (seen.predicted == 0) {
        return false;
    }
    gv_load_note_prediction(placement->load, worker, seen.predicted, seen.reported);
    if (!gv_watch_note(gv_load_watch(placement->load, worker), &seen, &since_ms)) {
        return false;
    }
    struct gv_operation operation;
    gv_tries_forget(placement->tries, "*", worker, GV_WATERMARK_RESTARTED, since_ms, &operation);
    placement->publish(placement->owner, &operation);
    return true;
}

static bool learn_cache(const struct gv_placement *placement, const struct gv_plan *plan,
                        const struct gv_reservation *reservation,
                        const struct gv_placement_answer *answer)
{
    uint32_t worker = reservation->decision.worker;
    if (answer->prompt_tokens == 0 || plan->text_bytes == 0) {
        return false;
    }
    gv_load_note_prompt(placement->load, worker, plan->text_bytes, answer->prompt_tokens);
    if (!gv_load_reports(placement->load, worker, plan->kind, answer->has_cached)) {
        return false;
    }
    if (reservation->has_recall) {
        note_recall(placement, plan, reservation, answer);
    }
    return reservation->is_checkable && check_prediction(placement, plan, reservation, answer);
}

/* ---- the speed ---- */

/* Bytes of the prompt that were cached: as the engine reported, or else as the trie predicted. */
static uint64_t cached_bytes(const struct gv_plan *plan, const struct gv_decision *decision,
                             const struct gv_placement_answer *answer)
{
    bool is_told = answer->has_cached && answer->prompt_tokens > 0 &&
                   answer->cached_tokens <= answer->prompt_tokens;
    return is_told ? plan->text_bytes * answer->cached_tokens / answer->prompt_tokens
                   : decision->held_bytes;
}

/* A prompt begins in the nearest tier, so what was not cached is missing from the farthest. */
static void divide_by_tier(struct gv_load_served *served, const struct gv_decision *decision,
                           uint64_t cached)
{
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        served->tier_bytes[i] = decision->tier_bytes[i] < cached ? decision->tier_bytes[i] : cached;
        cached -= served->tier_bytes[i];
    }
}

/* Prefill shows how fast an engine computes a prompt, decode (if it streams) how fast it generates
 * tokens. */
static void learn_speed(const struct gv_placement *placement, const struct gv_plan *plan,
                        const struct gv_reservation *reservation,
                        const struct gv_placement_answer *answer)
{
    const struct gv_decision *decision = &reservation->decision;
    bool computes = reservation->leg == 0;
    bool generates = reservation->leg + 1 == plan->leg_count;
    if (!answer->is_timed || (!computes && !plan->stream)) {
        return;
    }
    struct gv_load_served served = {
        .load = decision->load,
        .queued_bytes = decision->queued_bytes,
        .is_stream = plan->leg_count == 2 || plan->stream,
        .first_us = answer->first_us,
        .total_us = answer->total_us,
        .tokens = generates ? answer->output_tokens : 0,
    };
    if (computes) {
        uint64_t cached = cached_bytes(plan, decision, answer);
        served.missing_bytes = plan->text_bytes - cached;
        divide_by_tier(&served, decision, cached);
    }
    gv_load_note_served(placement->load, decision->worker, &served);
}

bool gv_placement_learn(const struct gv_placement *placement, const struct gv_plan *plan,
                        const struct gv_reservation *reservation,
                        const struct gv_placement_answer *answer)
{
    if (!plan->records || plan->batch_size > 0) {
        return false;
    }
    bool is_lost = reservation->leg == 0 && learn_cache(placement, plan, reservation, answer);
    learn_speed(placement, plan, reservation, answer);
    return is_lost;
}
