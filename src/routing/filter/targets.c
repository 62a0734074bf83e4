/* targets.c - see targets.h. */
#include "routing/filter/targets.h"

#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/health/outlier.h"

static bool is_open(const struct gv_eligibility *search, const struct gv_worker *rank)
{
    const struct gv_placement_query *query = search->query;
    if (query->ranks.is_named) {
        return rank->rank == query->ranks.named;
    }
    for (uint32_t i = 0; i < query->excluded_count; i++) {
        if (query->excluded[i] == rank->index) {
            return false;
        }
    }
    return !gv_outlier_get(search->placement->load, rank->index).is_ejected;
}

/* A request that continues a stored response lacks the history, so no prefix leads it to the rank
 * that has that cached. NULL: the rank is not known, or may not get the request. */
static const struct gv_worker *find_holder(const struct gv_eligibility *search,
                                           const struct gv_worker *worker)
{
    const struct gv_plan *plan = search->query->plan;
    const struct gv_worker *rank =
        plan->has_holder ? gv_worker_find_rank(worker, plan->holder_rank) : NULL;
    return rank != NULL && is_open(search, rank) ? rank : NULL;
}

/* An engine spreads the prompts of a batch over its ranks, while a node can name only one rank for
 * all. The samples of one prompt share its KV cache, so they stay together if a rank can run them
 * at once. */
static bool fits_one_rank(const struct gv_eligibility *search, const struct gv_worker *worker)
{
    const struct gv_plan *plan = search->query->plan;
    if (search->query->ranks.is_named || plan->extra_sequences == 0) {
        return true;
    }
    return !plan->has_several_prompts &&
           plan->extra_sequences <
               gv_batch_limit_of(search->placement->load, gv_worker_first_target(worker)->index)
                   .requests;
}

/* The workers move to the end of the array first, from where their targets cannot overwrite them:
 * a worker is only expanded if there is room. Ranks have indexes, so there nearly always is. */
uint32_t gv_targets_expand(const struct gv_eligibility *search, uint32_t count)
{
    uint32_t api = search->query->ranks.api;
    if (!search->view->has_ranks || api == 0) {
        return count;
    }
    const struct gv_worker **eligible = search->placement->eligible;
    uint64_t most = count;
    for (uint32_t i = 0; i < count; i++) {
        most += eligible[i]->rank_count;
    }
    uint32_t end = most < GV_WORKERS_MAX ? (uint32_t)most : GV_WORKERS_MAX;
    memmove(eligible + end - count, eligible, count * sizeof *eligible);
    uint32_t kept = 0;
    for (uint32_t i = end - count; i < end; i++) {
        const struct gv_worker *worker = eligible[i];
        bool expands = (worker->rank_apis & api) != 0 && kept + worker->rank_count <= i + 1 &&
                       fits_one_rank(search, worker);
        const struct gv_worker *holder = find_holder(search, worker);
        uint32_t first = kept;
        for (uint32_t rank = 0; expands && rank < worker->rank_count; rank++) {
            if (holder != NULL ? holder == &worker->ranks[rank]
                               : is_open(search, &worker->ranks[rank])) {
                eligible[kept++] = &worker->ranks[rank];
            }
        }
        if (kept == first) {
            eligible[kept++] = worker;
        }
    }
    return kept;
}
