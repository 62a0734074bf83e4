/* worker_totals.c - see worker_totals.h. */
#include "grapevine/routing/estimation/worker_totals.h"

#include "grapevine/routing/admission/admission.h"

uint64_t gv_worker_total_blocks(struct gv_tries *tries, const char *key,
                                const struct gv_worker *worker)
{
    uint64_t blocks = 0;
    GV_EACH_WITH_RANKS(worker, at)
    {
        blocks += gv_tries_worker_blocks(tries, key, at->index);
    }
    return blocks;
}

uint64_t gv_worker_total_blocks_within(struct gv_tries *tries, const char *key,
                                       const struct gv_worker *worker, uint32_t span_ms,
                                       uint64_t wall_ms)
{
    uint64_t blocks = 0;
    GV_EACH_WITH_RANKS(worker, at)
    {
        blocks += gv_tries_blocks_within(tries, key, at->index, span_ms, wall_ms);
    }
    return blocks;
}

static uint32_t certainty_of(struct gv_batch_limit limit)
{
    return 2 * (uint32_t)limit.source + limit.is_firm;
}

/* The engine's summed reports have a queue as soon as one rank is full, so a limit that they show
 * counts only if that of no rank is known. */
struct gv_batch_limit gv_worker_total_batch_limit(const struct gv_load_table *load,
                                                  const struct gv_worker *worker)
{
    struct gv_batch_limit best = gv_batch_limit_of(load, worker->index);
    uint64_t sum = 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < worker->rank_count; i++) {
        struct gv_batch_limit its = gv_batch_limit_of(load, worker->ranks[i].index);
        if (its.source == GV_SOURCE_DEFAULT) {
            continue;
        }
        if (count == 0 || certainty_of(its) > certainty_of(best)) {
            best = its;
            sum = count = 0;
        }
        if (certainty_of(its) == certainty_of(best)) {
            sum += its.requests;
            count += 1;
        }
    }
    if (count > 0) {
        sum = sum * worker->rank_count / count;
        best.requests = sum < INT32_MAX ? (uint32_t)sum : INT32_MAX;
    }
    return best;
}
