/* outcomes.c - see outcomes.h. */
#include "routing/estimation/cache/outcomes.h"

#include "routing/estimation/load_table.h"
#include <stdlib.h>

/* A false hit misleads the size estimate more than a false miss. So an open outcome counts as a hit
 * only if the outcomes with longer stack distances cover twice the lost blocks, and this many
 * further ones lie between. */
#define HIT_MARGIN_OUTCOMES 2u

static void count_traffic(struct cell *cell, const struct gv_cache_outcome *outcome, bool is_miss)
{
    _Atomic uint64_t *traffic = cell->swap.own_traffic;
    uint32_t blocks = outcome->is_within || outcome->is_beyond ? outcome->blocks : 0;
    atomic_fetch_add(&traffic[outcome->is_within ? GV_TRAFFIC_WITHIN : GV_TRAFFIC_BEYOND], blocks);
    if (is_miss) {
        atomic_fetch_add(
            &traffic[outcome->is_within ? GV_TRAFFIC_WITHIN_MISSED : GV_TRAFFIC_BEYOND_MISSED],
            blocks);
        atomic_fetch_add(&traffic[GV_TRAFFIC_CONTESTED], outcome->contested);
    }
}

void gv_outcomes_add(struct gv_load_table *load, uint32_t worker, uint32_t prompt_blocks,
                     const struct gv_cache_outcome *outcome, enum gv_cache_finding finding)
{
    struct cell *cell = cell_at(load, worker);
    struct gv_outcome_batch *batch = &cell->outcomes.batch;
    bool is_computed = finding == GV_FOUND_MISS || finding == GV_FOUND_UNCLEAR;
    if (finding != GV_FOUND_OPEN) {
        count_traffic(cell, outcome, is_computed);
    }
    if (atomic_flag_test_and_set(&cell->outcomes.is_busy)) {
        return;
    }
    batch->prompt_blocks += prompt_blocks;
    batch->new_blocks +=
        (double)prompt_blocks - outcome->shared - (is_computed ? 0 : outcome->blocks);
    if (finding == GV_FOUND_OPEN) {
        batch->open_blocks += outcome->blocks;
        batch->open[batch->count++ % GV_CACHE_NEWS_SLOTS] = *outcome;
    }
    atomic_flag_clear(&cell->outcomes.is_busy);
}

static int longest_first(const void *a, const void *b)
{
    uint32_t left = ((const struct gv_cache_outcome *)a)->miss_distance;
    uint32_t right = ((const struct gv_cache_outcome *)b)->miss_distance;
    return (left < right) - (left > right);
}

/* A loss says something about the size if nearly all was lost, since the engine then thrashes. A
 * smaller loss may have any cause. But if the working set exceeds a size that misses have not
 * confirmed yet, a quarter more than the usual loss within the size is enough: 35 % at an engine
 * that always loses 10 %. Otherwise the limit would probe upward just when thrashing begins, and a
 * probe that fails would last until nearly all is lost. */
static bool is_loss_by_eviction(const struct cell *cell, const struct gv_cache_outcome *outcome,
                                double lost_share)
{
    const uint64_t *traffic = cell->swap.reviewed_traffic;
    double usual_share =
        (double)traffic[GV_TRAFFIC_WITHIN_MISSED] / fmax((double)traffic[GV_TRAFFIC_WITHIN], 1);
    bool thrashed = lost_share > NEARLY_ALL && outcome->first_at > cell->outcomes.no_loss_at;
    return thrashed || (outcome->exceeds_size && !gv_engine_cache_is_confirmed(&cell->cache) &&
                        lost_share > usual_share + 1 - NEARLY_ALL);
}

/* Decide the open outcomes, of whose blocks the counters show `lost_share` to be lost. An LRU cache
 * loses the longest stack distances first, so the loss is assigned in that order. An outcome is a
 * miss if the loss covers more than half of it. Of 4 outcomes with 200 blocks each and a
 * `lost_share` of 0.5, the first 2 are misses. The others are too close to count as hits for the
 * size.
 *
 * `surplus` is the blocks that the engine has computed beyond what all nodes expected. An outcome
 * that was predicted to hit is a miss only if the surplus covers more than half of it too. */
static void settle_batch(struct cell *cell, double lost_share, double surplus)
{
    struct gv_cache_outcome *open = cell->outcomes.batch.open;
    uint32_t count = (uint32_t)fmin(cell->outcomes.batch.count, GV_CACHE_NEWS_SLOTS);
    double lost = 0;
    for (uint32_t i = 0; i < count; i++) {
        lost += lost_share * open[i].blocks;
    }
    qsort(open, count, sizeof open[0], longest_first);
    double deeper_blocks = 0;
    uint32_t margin_count = 0;
    for (const struct gv_cache_outcome *at = open; at < open + count; at++) {
        double half = at->blocks / 2.0;
        bool is_miss = deeper_blocks + half < lost && (!at->is_predicted || half < surplus);
        surplus -= is_miss && at->is_predicted ? at->blocks : 0;
        count_traffic(cell, at, is_miss);
        if (is_miss && at->is_expected && is_loss_by_eviction(cell, at, lost_share)) {
            gv_engine_cache_add(&cell->cache, at->miss_distance, true);
        } else if (deeper_blocks >= 2 * lost && ++margin_count > HIT_MARGIN_OUTCOMES) {
            gv_engine_cache_add(&cell->cache, at->hit_distance, false);
        }
        deeper_blocks += at->blocks;
    }
}

/* Compare the batch with the growth of the engine's counters. `lookups` has the queried tokens in
 * its upper half, and the prefilled ones in its lower half.
 *
 *      lost share = (prefilled / queried x prompt blocks - new blocks) / open blocks
 *
 * The batch's prompts have 1,000 blocks, of which 100 are new and 800 open. If the engine has
 * prefilled half of all queried tokens, (500 - 100) / 800 = 0.5 of the open blocks were lost. */
static void read_counters(const struct gv_swapper *swapper, uint32_t worker, uint64_t lookups,
                          uint32_t now)
{
    struct cell *cell = cell_at(swapper->load, worker);
    struct gv_outcomes *outcomes = &cell->outcomes;
    const struct gv_outcome_batch *batch = &outcomes->batch;
    uint64_t before = outcomes->lookups;
    uint32_t queried = (uint32_t)((lookups >> 32) - (before >> 32));
    uint32_t prefilled = (uint32_t)(lookups - before);
    uint64_t computed = cell->swap.reviewed_traffic[GV_TRAFFIC_COMPUTED];
    double surplus = -(double)INFINITY;
    /* Counters that fall belong to a restarted engine. */
    if (before != 0 && lookups != 0 && queried <= INT32_MAX && prefilled <= INT32_MAX) {
        double share = fmin(prefilled / fmax(queried, 1), 1);
        double lost_share =
            (share * batch->prompt_blocks - batch->new_blocks) / fmax(batch->open_blocks, 1);
        if (batch->count > 0 && batch->count <= HIT_MARGIN_OUTCOMES && lost_share < 0.5) {
            return; /* Only a larger batch can show a hit. */
        }
        surplus = outcomes->surplus_blocks - (double)(computed - outcomes->computed_blocks) +
                  prefilled * gv_load_belief(swapper->load, worker).bytes_per_token /
                      swapper->block_bytes;
        settle_batch(cell, lost_share, surplus);
        if (surplus <= 0 || (queried > 0 && batch->count > 0 && lost_share <= 1 - NEARLY_ALL)) {
            outcomes->no_loss_at = now;
        }
    }
    /* Carry the surplus over to the next batch. A positive one may belong to responses that are
     * still to come, and is halved each time. A negative one is work that the engine has yet to do,
     * which is at most its queue. */
    struct gv_load load = gv_load_get(swapper->load, worker);
    double queued = (double)(load.own_bytes + load.remote_bytes) / swapper->block_bytes;
    outcomes->surplus_blocks = fmax(fmin(surplus, surplus / 2), -queued);
    outcomes->computed_blocks = computed;
    outcomes->batch = (struct gv_outcome_batch){.count = 0};
    atomic_store(&outcomes->lookups, lookups);
}

void gv_outcomes_settle(const struct gv_swapper *swapper, uint32_t worker, uint32_t now)
{
    struct cell *cell = cell_at(swapper->load, worker);
    struct gv_load_report report;
    bool has_counters = gv_load_heard(swapper->load, worker, &report) && report.queried_tokens > 0;
    uint64_t lookups =
        has_counters ? (uint64_t)report.queried_tokens << 32 | report.prefilled_tokens : 0;
    if (lookups != cell->outcomes.seen_lookups &&
        !atomic_flag_test_and_set(&cell->outcomes.is_busy)) {
        cell->outcomes.seen_lookups = lookups;
        read_counters(swapper, worker, lookups, now);
        atomic_flag_clear(&cell->outcomes.is_busy);
    }
}
