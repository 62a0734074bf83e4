/*
 * transfers.c - see transfers.h.
 *
 * The cost of a store is the time to load a prefix from it, as a fraction of the time to compute
 * that prefix. One response gives the sample
 *
 *      cost = (TTFT - the request's own work - half of the prefill ahead) / time to compute
 *      weight = 1 - (own work + prefill ahead) / time to compute
 *
 * with all times in ms. A prefix that would take 2,000 ms, with a TTFT of 700, own work of 100 and
 * 400 ahead, costs (700 - 100 - 200) / 2,000 = 0.2, at a weight of 0.75. If the engine reports
 * cached tokens, and more than half of the prefix has missed, the cost is the share that missed.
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

static struct sample sample_from_ttft(const struct gv_plan *plan,
                                      const struct gv_reservation *reservation,
                                      const struct gv_placement_answer *answer,
                                      struct gv_service_time service, double bytes)
{
    const struct gv_decision *decision = &reservation->decision;
    bool shows_ttft = plan->stream || plan->leg_count > 1;
    double steps = shows_ttft ? 1 : (double)answer->output_tokens;
    double held = (double)decision->held_bytes, all = (double)plan->text_bytes;
    double own_ms = gv_service_prefill_ms(&service, all - held - bytes, held + bytes) +
                    steps * gv_service_token_ms(&service, decision->sequences,
                                                all + (double)reservation->beside_kv_bytes);
    double queue_ms = (double)(decision->queued_bytes - reservation->overtaken_bytes) /
                      service.prefill_bytes_per_ms;
    double compute_ms = gv_service_prefill_ms(&service, bytes, held);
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
    if (decision->transfer.bytes == 0) {
        return;
    }
    if (decision->rule == GV_RULE_MOVE) {
        gv_store_note_use(placement->load, decision->worker, reservation->wall_ms);
    }
    /* What the worker was once given itself may come from its own cache. */
    if ((uint64_t)reservation->recall.upto * placement->block_bytes >
            decision->held_bytes + placement->block_bytes ||
        decision->transfer.source == decision->worker) {
        return;
    }
    struct gv_load_belief estimate = gv_load_belief(placement->load, decision->worker);
    struct gv_cache_told engine =
        gv_engine_cache_told(gv_load_cache(placement->load, decision->worker));
    struct gv_store store = gv_store_of(placement->load, decision->worker);
    /* Engines store only whole blocks, and positions in a prompt are estimates. */
    double lost_blocks = engine.may_drop_block ? 1.5 : 0.5;
    double bytes = (double)decision->transfer.bytes -
                   lost_blocks * engine.block_tokens * estimate.bytes_per_token;
    if (bytes < fmax((double)end / 4, 4.0 * placement->block_bytes)) {
        return;
    }
    struct sample sample = {.weight = 0};
    if (answer->is_timed && estimate.has_prefill_speed) {
        sample = sample_from_ttft(plan, reservation, answer, estimate.service, bytes);
    }
    /* A wait for a slot or for memory is too uncertain to be subtracted. */
    if (sample.cost > store.cost &&
        gv_batch_lacks_room(placement->load, decision->worker, decision->sequences,
                            reservation->beside_kv_bytes + reservation->kv_bytes)) {
        sample.weight = 0;
    }
    bool may_raise_cost = is_loadable(plan, decision, engine);
    if (is_reported) {
        double cached = (double)plan->text_bytes * (double)answer->cached_tokens /
                        (double)answer->prompt_tokens;
        double missed = fmin(1 - (cached - (double)decision->held_bytes) / bytes, 1);
        may_raise_cost |= missed <= 0.5;
        if (missed > 0.5) {
            sample = (struct sample){missed, 1};
        } else if (!gv_store_works(store) && (!store.is_measured || sample.cost <= 0.5)) {
            /* The hit shows that the store is shared, so it gets the usual cost as far as the
             * timing is uncertain. A store that was measured as slow keeps its cost if this
             * response was late too. */
            double usual = GV_TIER_COST_USUAL * GV_TIER_DISK;
            sample = (struct sample){usual + sample.weight * (sample.cost - usual), 1};
        }
    }
    if (sample.weight > 0 && (sample.cost < store.cost || may_raise_cost)) {
        gv_store_add_sample(placement->load, decision->worker, sample.cost, sample.weight,
                            reservation->wall_ms + answer->total_us / 1000);
    }
}
