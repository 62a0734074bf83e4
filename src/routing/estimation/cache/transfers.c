/*
 * transfers.c - see transfers.h.
 *
 * A sample is the TTFT, less what the request would have waited anyway, over the time to compute
 * the transferred part. It weighs less the more of it is such other waiting. A count of cached
 * tokens adds a lower bound: the share that has missed.
 */
#include "routing/estimation/cache/transfers.h"

#include "grapevine/routing/estimation/batch_limit.h"
#include "routing/estimation/cache/store_table.h"

struct sample {
    double cost, weight;
};

/* Could a working store have had the part? See also is_expected() in learning.c. */
static bool is_loadable(const struct gv_plan *plan, const struct gv_decision *decision,
                        struct gv_cache_told engine)
{
    uint64_t end = decision->held_bytes + decision->transfer.bytes;
    return decision->transfer.is_stored && !plan->skips_cache && !plan->ends_round &&
           (end == plan->answered_bytes || end == plan->text_bytes ||
            (engine.has_full_attention && plan->answered_bytes == 0));
}

/* A wait for a slot or for memory is too uncertain to be subtracted. */
static bool may_have_waited(struct gv_load_table *load, const struct gv_reservation *reservation,
                            struct gv_load_belief estimate)
{
    const struct gv_decision *decision = &reservation->decision;
    return decision->sequences >= gv_batch_limit_of(load, decision->worker).requests ||
           (estimate.memory_bytes > 0 &&
            reservation->beside_kv_bytes + reservation->kv_bytes > estimate.memory_bytes);
}

static struct sample by_time(const struct gv_plan *plan, const struct gv_reservation *reservation,
                             const struct gv_placement_answer *answer,
                             struct gv_service_time service, double bytes)
{
    const struct gv_decision *decision = &reservation->decision;
    bool shows_ttft = plan->stream || plan->leg_count > 1;
    double steps = shows_ttft ? 1 : (double)answer->output_tokens;
    double own_ms =
        ((double)(plan->text_bytes - decision->held_bytes) - bytes) / service.prefill_bytes_per_ms +
        steps * (service.token_ms + service.crowd_ms * decision->sequences);
    double queue_ms = (double)(decision->queued_bytes - reservation->overtaken_bytes) /
                      service.prefill_bytes_per_ms;
    double compute_ms = bytes / service.prefill_bytes_per_ms;
    double ms = (double)(shows_ttft ? answer->first_us : answer->total_us) / 1000;
    /* The prompts ahead were half computed on average. */
    double error = (fmin(queue_ms, ms) + own_ms) / compute_ms;
    return (struct sample){.cost = fmin(fmax((ms - own_ms - queue_ms / 2) / compute_ms, 0), 1),
                           .weight = ms > 0 && steps > 0 ? fmax(1 - error, 0) : 0};
}

void gv_transfers_learn(const struct gv_placement *placement, const struct gv_plan *plan,
                        const struct gv_reservation *reservation,
                        const struct gv_placement_answer *answer, bool is_reported)
{
    const struct gv_decision *decision = &reservation->decision;
    uint64_t end = decision->held_bytes + decision->transfer.bytes;
    /* What the worker was once given itself may come from its own cache. */
    if (decision->transfer.bytes == 0 ||
        (uint64_t)reservation->recall.upto * placement->block_bytes >
            decision->held_bytes + placement->block_bytes ||
        decision->transfer.source == decision->worker) {
        return;
    }
    struct gv_load_belief estimate = gv_load_belief(placement->load, decision->worker);
    struct gv_cache_told engine =
        gv_engine_cache_told(gv_load_cache(placement->load, decision->worker));
    struct gv_store store = gv_store_of(placement->load, decision->worker);
    /* Engines store only whole blocks, and positions in a prompt are estimates. */
    double bytes =
        (double)decision->transfer.bytes - engine.block_tokens * estimate.bytes_per_token / 2;
    if (bytes < fmax((double)end / 4, 4.0 * placement->block_bytes)) {
        return;
    }
    struct sample sample = {.weight = 0};
    if (answer->is_timed && estimate.has_prefill_speed) {
        sample = by_time(plan, reservation, answer, estimate.service, bytes);
    }
    if (sample.cost > store.cost && may_have_waited(placement->load, reservation, estimate)) {
        sample.weight = 0;
    }
    bool is_fair = is_loadable(plan, decision, engine); /* a bad sample is the store's fault */
    if (is_reported) {
        double cached = (double)plan->text_bytes * (double)answer->cached_tokens /
                        (double)answer->prompt_tokens;
        double missed = fmin(1 - (cached - (double)decision->held_bytes) / bytes, 1);
        is_fair |= missed <= 0.5;
        if (missed > 0.5) {
            sample = (struct sample){missed, 1};
        } else if (sample.weight <= 0 && !gv_store_works(store) &&
                   (!store.is_measured || sample.cost <= 0.5)) {
            /* The hit shows sharing. It cannot clear a store that was slow if it was late too. */
            sample = (struct sample){GV_TIER_COST_USUAL * GV_TIER_DISK, 1};
        }
    }
    if (sample.weight > 0 && (sample.cost < store.cost || is_fair)) {
        gv_store_add_sample(placement->load, decision->worker, sample.cost, sample.weight,
                            reservation->wall_ms + answer->total_us / 1000);
    }
}
