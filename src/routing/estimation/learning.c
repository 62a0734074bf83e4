/*
 * learning.c - turns an answer into samples of its engine's cache and speed; see placement.h and
 * estimator.h.
 *
 * The cached tokens of an answer are compared with the part of the prompt that the worker was given
 * longest ago (the recalled part, struct gv_tries_recall), because that is evicted first. A hit has
 * nearly all of that part, and a miss nearly nothing. A miss is a sample only if the engine would
 * have had the part but for eviction.
 */
#include "grapevine/routing/placement/placement.h"

#include "grapevine/routing/estimation/sampling.h"
#include "routing/admission/swap_accounting.h"
#include "routing/estimation/cache/outcomes.h"
#include "routing/estimation/cache/transfers.h"

/* The page size in tokens that is assumed if an engine reports none, and the smallest assumed for
 * one without full attention. It is also the tolerance for positions in a prompt. */
#define PAGE_TOKENS_USUAL 64.0

uint64_t gv_placement_predicted(const struct gv_placement *placement, const struct gv_plan *plan,
                                const struct gv_reservation *reservation, uint64_t prompt_tokens)
{
    const struct gv_decision *decision = &reservation->decision;
    double bytes = (double)(decision->held_bytes + gv_transfer_loaded_bytes(&decision->transfer));
    if (prompt_tokens == 0 || plan->text_bytes == 0) {
        return (uint64_t)(bytes /
                          gv_load_belief(placement->load, decision->worker).bytes_per_token);
    }
    uint64_t tokens = (uint64_t)(bytes * (double)prompt_tokens / (double)plan->text_bytes);
    /* Engines cache whole blocks. A match in larger blocks of the trie is rounded already. */
    uint32_t block_tokens =
        gv_engine_cache_told(gv_load_cache(placement->load, decision->worker)).block_tokens;
    bool is_rounded = (uint64_t)bytes % placement->block_bytes == 0 &&
                      block_tokens * GV_LOAD_BYTES_PER_TOKEN <= placement->block_bytes;
    return is_rounded || block_tokens == 0 ? tokens : tokens - tokens % block_tokens;
}

/* ---- the cache ---- */

/* One answer with its context. The members of type double are in tokens. `from` and `upto` bound
 * the recalled part, and are estimated from bytes. */
struct observation {
    const struct gv_placement *placement; /* all pointers are borrowed */
    const struct gv_plan *plan;
    const struct gv_reservation *reservation;
    const struct gv_plan_leg *leg;
    struct gv_engine_cache *cache;
    struct gv_cache_told engine;
    struct gv_load_belief estimate;
    uint64_t capacity;  /* blocks */
    uint64_t queued;    /* blocks that waited for prefill when the request was sent */
    uint64_t in_flight; /* blocks that other requests held then */
    uint32_t emptied_at;
    double prompt, cached;
    double block; /* tokens in one block of the tries */
    double from, upto;
};

static enum gv_cache_finding classify(const struct observation *seen)
{
    double page = seen->engine.block_tokens;
    page = page > 0 && seen->engine.has_full_attention ? page : fmax(page, PAGE_TOKENS_USUAL);
    /* Leave out both ends of the recalled part: other prompts may share most of its first block,
     * and engines do not cache an incomplete last page. */
    double begin = seen->from + seen->block;
    double end = seen->upto - page;
    /* An engine may also compute the last whole page again, as vLLM 0.32 does with EAGLE or MTP. A
     * hybrid model's page can be most of a prompt, so a miss must lack more than that. */
    double sure_end = end - seen->engine.block_tokens;
    if (seen->cached <= 0 && sure_end >= PAGE_TOKENS_USUAL) {
        return GV_FOUND_MISS;
    }
    if (end - begin < PAGE_TOKENS_USUAL) {
        return GV_FOUND_UNCLEAR;
    }
    double share = (seen->cached - begin) / (end - begin);
    if (share < NEARLY_ALL) {
        bool is_miss = sure_end - begin >= PAGE_TOKENS_USUAL &&
                       seen->cached - begin <= (1 - NEARLY_ALL) * (sure_end - begin);
        return is_miss ? GV_FOUND_MISS : GV_FOUND_UNCLEAR;
    }
    /* If the chat template drops text, such as earlier reasoning, all estimated positions are too
     * low, and a cached system prompt alone could look like a hit. So a hit must also exceed the
     * shared prefix at the usual bytes per token. */
    double shared = (seen->reservation->recall.from + 1.0) * seen->placement->block_bytes;
    bool is_beyond = seen->cached >= shared / GV_LOAD_BYTES_PER_TOKEN + PAGE_TOKENS_USUAL;
    return seen->plan->answered_bytes == 0 || is_beyond ? GV_FOUND_HIT : GV_FOUND_UNCLEAR;
}

/* Can a miss show where the cache ends? With several ranks behind one worker, the prompt may have
 * gone to another rank. There it counts only beyond the estimated size, so that it still ends a
 * probe. In a partition, the tries lack prompts, so the cache would seem smaller than it is. */
static bool can_bound_cache(const struct observation *seen)
{
    const struct gv_tries_recall *recall = &seen->reservation->recall;
    return (seen->engine.rank_count <= 1 || recall->newer + recall->upto > seen->capacity) &&
           !seen->plan->skips_cache && !seen->reservation->decision.hold.is_partitioned &&
           recall->stamp > seen->emptied_at;
}

/* Is eviction the only explanation if the engine lacks the recalled part? Every engine can reuse
 * the whole of an earlier prompt, if the chat template renders it as before. To reuse only its
 * beginning takes full attention, and a prompt without answers, which a template may render in two
 * ways. If no answer to the earlier prompt is known, it may still have been queued at the engine.
 */
static bool is_expected(const struct observation *seen)
{
    const struct gv_plan_leg *leg = seen->leg;
    const struct gv_tries_recall *recall = &seen->reservation->recall;
    if (seen->plan->answered_bytes == 0 || recall->upto == leg->count) {
        return (recall->upto == leg->count || seen->engine.has_full_attention) &&
               recall->newer >= seen->queued;
    }
    /* In a conversation, the recalled part must end where the previous turn's prompt ended. */
    return !seen->plan->ends_round && leg->asked_count > 0 &&
           (recall->upto == leg->asked_count || recall->upto + 1 == leg->asked_count);
}

/* Was the worker given this prompt before, but for its last block, while others wait there? That is
 * all that an overload of single prompts shows. Eviction is then the likely cause of a miss, unless
 * hits have reached as far, but it is too uncertain to prove a flush. */
static bool is_repeated(const struct observation *seen)
{
    const struct gv_tries_recall *recall = &seen->reservation->recall;
    return seen->plan->answered_bytes == 0 && recall->upto + 1 >= seen->leg->count &&
           recall->newer < seen->queued && recall->newer > gv_engine_cache_proven(seen->cache);
}

/* Record what the request has added to the tries and to the engine's cache (struct gv_cache_fill).
 * A reused part moves back to the front of the LRU order, so it counts by the share of the cache
 * that it had moved through. A recalled part that the engine missed counts as reused too: the ratio
 * must not depend on the cache's size, and some engines store no second copy. */
static void note_fill(const struct observation *seen, enum gv_cache_finding finding,
                      uint64_t output_tokens)
{
    const struct gv_tries_recall *recall = &seen->reservation->recall;
    const struct gv_plan *plan = seen->plan;
    /* In a later turn the engine's count is better than the tries': the engine has also cached its
     * last answer, and lacks what the template has changed. */
    bool is_turn = plan->answered_bytes > 0 && recall->upto > 0 &&
                   (finding != GV_FOUND_MISS || plan->ends_round);
    double page = fmax(seen->engine.block_tokens, 1);
    double known = floor((is_turn ? seen->cached : seen->upto) / page) * page;
    double stored = floor((seen->prompt + (double)output_tokens) / page) * page;
    double passed = fmin((double)recall->newer / (double)(seen->capacity + 1), 1);
    double blocks = seen->leg->count - recall->upto + passed * (recall->upto - recall->from);
    double tokens = stored - known + passed * fmax(known - seen->from, 0);
    gv_load_note_fill(
        seen->placement->load, seen->reservation->decision.worker,
        (struct gv_cache_fill){.bytes = (uint64_t)(blocks * seen->placement->block_bytes),
                               .tokens = (uint64_t)tokens + 1});
}

/* The tokens that a hit would reuse. Engines cache only whole pages, which have thousands of tokens
 * for a hybrid model. */
static double reusable(const struct observation *seen)
{
    double page = fmax(seen->engine.block_tokens, 1);
    return fmax(floor(seen->upto / page) - seen->engine.may_drop_block, 0) * page;
}

/* Without a count of cached tokens, only an early first token decides; see outcomes.h. */
static enum gv_cache_finding classify_by_time(const struct observation *seen,
                                              const struct gv_placement_answer *answer)
{
    double saved = reusable(seen) - seen->from;
    if (saved <= (1 - NEARLY_ALL) * (seen->prompt - seen->from)) {
        return GV_FOUND_UNCLEAR; /* A hit would be lost in the prefill of the rest. */
    }
    double token_bytes = seen->placement->block_bytes / seen->block;
    double miss_ms = gv_service_prefill_ms(&seen->estimate.service, saved * token_bytes,
                                           seen->from * token_bytes);
    bool is_early = answer->is_timed && answer->first_us > 0 && seen->estimate.has_prefill_speed &&
                    (double)answer->first_us / 1000 < (1 - NEARLY_ALL) * miss_ms;
    return is_early ? GV_FOUND_HIT : GV_FOUND_OPEN;
}

/* Does another member of the worker's store provide all of the recalled part? Then the response
 * says nothing about the worker's own cache. */
static bool is_loaded(const struct observation *seen)
{
    const struct gv_decision *decision = &seen->reservation->decision;
    uint64_t bytes = gv_transfer_loaded_bytes(&decision->transfer);
    return bytes > 0 && (decision->held_bytes + bytes) / seen->placement->block_bytes + 1 >=
                            seen->reservation->recall.upto;
}

/* The lower bound of the stack distance leaves out prompts with the same stamp, which may be older,
 * and queued ones, which the engine may not have computed. The upper bound includes running
 * requests, which take room in the cache even if their stamps are older. The working set shows how
 * far they add to the newer prompts. */
static struct gv_cache_outcome outcome_of(const struct observation *seen,
                                          enum gv_cache_finding finding)
{
    const struct gv_reservation *reservation = seen->reservation;
    const struct gv_tries_recall *recall = &reservation->recall;
    if (is_loaded(seen)) {
        uint64_t bytes = reservation->decision.held_bytes + reservation->decision.transfer.bytes;
        return (struct gv_cache_outcome){.shared =
                                             (uint32_t)(bytes / seen->placement->block_bytes)};
    }
    double own = recall->upto - recall->from;
    const struct gv_session_history *history = &reservation->decision.hold.history;
    double newer = (double)(recall->newer + recall->beside), running = (double)seen->in_flight;
    double others = fmax(newer, running);
    if (history->worker == reservation->decision.worker) {
        others = fmax(others, fmin((double)history->pressure_blocks - own, newer + running));
    }
    double hit_share = finding == GV_FOUND_HIT && seen->cached > 0
                           ? fmin((seen->cached - seen->from) / (seen->upto - seen->from), 1)
                           : NEARLY_ALL;
    double blocks = round(reusable(seen) / seen->block);
    /* Of an unclear outcome, only a reported count says that anything was lost. */
    double shared =
        fmin(finding == GV_FOUND_UNCLEAR && seen->cached <= 0 ? blocks : recall->from, blocks);
    return (struct gv_cache_outcome){
        .blocks = (uint32_t)(blocks - shared),
        .shared = (uint32_t)shared,
        .hit_distance = (uint32_t)(fmax((double)recall->newer - (double)seen->queued, 0) +
                                   ceil(own * hit_share)),
        .miss_distance = (uint32_t)(others + ceil(own * (1 - NEARLY_ALL))),
        .is_expected = can_bound_cache(seen) && (is_expected(seen) || is_repeated(seen))};
}

/* Record a hit or a miss with its stack distance. Returns 0, or the number of misses that together
 * prove a flush of the cache. */
static uint32_t note_sample(const struct observation *seen, const struct gv_cache_outcome *outcome,
                            enum gv_cache_finding finding)
{
    const struct gv_tries_recall *recall = &seen->reservation->recall;
    const struct gv_cache_sample sample = {
        .distance = finding == GV_FOUND_HIT ? outcome->hit_distance : outcome->miss_distance,
        .capacity = seen->capacity,
        .given_at = recall->stamp,
        .sent_at = gv_stamp_from_wall_ms(seen->reservation->wall_ms),
        .emptied_at = seen->emptied_at,
        .is_reported = !seen->estimate.is_unsized,
        .has_events = seen->estimate.events == GV_EVENTS_DECISIVE,
        .is_latest = outcome->miss_distance <= recall->upto,
        .is_uncached = seen->cached <= 0};
    if (finding == GV_FOUND_HIT) {
        gv_engine_cache_note_hit(seen->cache, &sample);
    } else if (finding == GV_FOUND_MISS && outcome->is_expected) {
        if (is_expected(seen)) {
            return gv_engine_cache_note_miss(seen->cache, &sample);
        }
        gv_engine_cache_note_doubtful_miss(seen->cache, &sample);
    }
    return 0;
}

static struct observation observe(const struct gv_placement *placement, const struct gv_plan *plan,
                                  const struct gv_reservation *reservation,
                                  const struct gv_placement_answer *answer)
{
    uint32_t worker = reservation->decision.worker;
    struct gv_load_belief estimate = gv_load_belief(placement->load, worker);
    double prompt = answer->prompt_tokens > 0 ? (double)answer->prompt_tokens
                                              : (double)plan->text_bytes / estimate.bytes_per_token;
    double block = placement->block_bytes * prompt / (double)plan->text_bytes;
    return (struct observation){
        .placement = placement,
        .plan = plan,
        .reservation = reservation,
        .leg = &plan->legs[reservation->leg],
        .cache = gv_load_cache(placement->load, worker),
        .estimate = estimate,
        .engine = gv_engine_cache_told(gv_load_cache(placement->load, worker)),
        .capacity = gv_tries_worker_capacity(placement->tries, worker),
        .queued = reservation->decision.queued_bytes / placement->block_bytes,
        .in_flight = reservation->beside_kv_bytes / placement->block_bytes,
        .emptied_at = gv_tries_emptied_at(placement->tries, worker),
        .prompt = prompt,
        .cached = (double)answer->cached_tokens,
        .block = block,
        .from = fmin(reservation->recall.from * block, prompt),
        .upto = fmin(reservation->recall.upto * block, prompt)};
}

/* Are the engine's token counts consistent, and small enough to be summed without overflow? */
static bool is_plausible(const struct gv_placement_answer *answer)
{
    return answer->cached_tokens <= answer->prompt_tokens && answer->prompt_tokens <= UINT32_MAX &&
           answer->output_tokens <= UINT32_MAX;
}

static uint32_t learn_cache(const struct gv_placement *placement, const struct gv_plan *plan,
                            const struct gv_reservation *reservation,
                            const struct gv_placement_answer *answer)
{
    uint32_t worker = reservation->decision.worker;
    gv_load_note_prompt(placement->load, worker, plan->text_bytes - plan->salt_bytes,
                        answer->prompt_tokens);
    bool is_reported = answer->prompt_tokens > 0 &&
                       gv_load_reports(placement->load, worker, plan->kind, answer->has_cached);
    if (!reservation->recorded.is_in_trie || !is_plausible(answer)) {
        return 0;
    }
    struct observation seen = observe(placement, plan, reservation, answer);
    enum gv_cache_finding finding = reservation->recall.upto == 0 || is_loaded(&seen)
                                        ? GV_FOUND_UNCLEAR
                                    : is_reported ? classify(&seen)
                                                  : classify_by_time(&seen, answer);
    gv_transfers_learn(placement, plan, reservation, answer, is_reported);
    if (answer->cached_tokens > 0) {
        gv_engine_cache_note_caching(seen.cache);
    }
    if (is_reported && !is_loaded(&seen) && !reservation->decision.hold.is_partitioned) {
        note_fill(&seen, finding, plan->leg_count == 1 ? answer->output_tokens : 0);
    }
    struct gv_cache_outcome outcome = outcome_of(&seen, finding);
    outcome.first_at = gv_stamp_from_wall_ms(reservation->wall_ms + answer->first_us / 1000);
    gv_swap_note_answer(placement, plan, reservation, answer, &outcome);
    gv_outcomes_add(placement->load, worker, seen.leg->count, &outcome, finding);
    uint32_t count = note_sample(&seen, &outcome, finding);
    if (count > 0) {
        struct gv_operation operation;
        gv_tries_forget(placement->tries, "*", worker, GV_WATERMARK_RESTARTED, reservation->wall_ms,
                        &operation);
        placement->publish(placement->owner, &operation);
    }
    return count;
}

/* ---- the speed ---- */

/* Divide the prompt into the bytes that were prefilled and those that came from each tier. If the
 * answer reports no cached tokens, all that may have been cached counts as cached, because a hit
 * that is taken for a prefill would make the engine seem far too fast. A prompt begins in the
 * nearest tier, so a shortfall is taken from the farthest. */
static void divide_prompt(struct gv_load_served *served, const struct gv_plan *plan,
                          const struct gv_decision *decision, uint64_t given_bytes,
                          const struct gv_placement_answer *answer)
{
    double cached =
        fmax((double)given_bytes, fmax((double)plan->answered_bytes,
                                       (double)(decision->held_bytes + decision->transfer.bytes)));
    /* The tries forget a prompt whose client has left, but the engine keeps its KV cache. */
    cached = plan->session.is_repeat ? (double)plan->text_bytes : cached;
    if (answer->has_cached && answer->prompt_tokens > 0 && is_plausible(answer)) {
        cached = (double)plan->text_bytes * (double)answer->cached_tokens /
                 (double)answer->prompt_tokens;
    }
    uint64_t left = (uint64_t)fmin(cached, (double)plan->text_bytes);
    served->missing_bytes = plan->text_bytes - left;
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        served->tier_bytes[i] = decision->tier_bytes[i] < left ? decision->tier_bytes[i] : left;
        left -= served->tier_bytes[i];
    }
}

/* Record the timing of a leg. In a pair, the prefill leg measures the prefill speed, and the decode
 * leg the time per token, but only if it streams. */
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
        .load = decision->sequences,
        .queued_bytes = decision->queued_bytes,
        .overtaken_bytes = reservation->overtaken_bytes,
        .dequeued_bytes = reservation->dequeued_bytes,
        .backlog_ms = reservation->backlog_ms,
        .prompt_bytes = plan->text_bytes,
        .kv_bytes = reservation->beside_kv_bytes,
        .is_stream = plan->leg_count == 2 || plan->stream,
        .first_us = answer->first_us,
        .total_us = answer->total_us,
        .tokens = generates ? answer->output_tokens : 0,
    };
    uint64_t given_bytes = (uint64_t)reservation->recall.upto * placement->block_bytes;
    if (computes) {
        divide_prompt(&served, plan, decision, given_bytes, answer);
        served.has_transfer = gv_transfer_loaded_bytes(&decision->transfer) > 0;
    }
    gv_load_note_served(placement->load, decision->worker, &served);
}

uint32_t gv_placement_learn(const struct gv_placement *placement, const struct gv_plan *plan,
                            const struct gv_reservation *reservation,
                            const struct gv_placement_answer *answer)
{
    if (!plan->records || plan->batch_size > 0 || plan->provider != NULL) {
        return 0;
    }
    uint32_t lost_count = reservation->leg == 0 && plan->text_bytes > 0
                              ? learn_cache(placement, plan, reservation, answer)
                              : 0;
    learn_speed(placement, plan, reservation, answer);
    return lost_count;
}
