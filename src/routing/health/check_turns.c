/*
 * check_turns.c - see check_turns.h.
 */
#include "grapevine/routing/health/check_turns.h"

/* The hash spreads the beginnings of the periods over time, and the engines over the nodes. */
bool gv_turns_is_own(struct gv_turns turns, const char *url, uint64_t period_ms, uint64_t wall_ms)
{
    if (!gv_turns_are_taken(turns) || period_ms == 0) {
        return true;
    }
    uint64_t hash = gv_model_hash(gv_worker_engine_url(url));
    uint64_t period = (wall_ms + hash) / period_ms;
    uint64_t first = (period * GV_TURNS_NODES + hash) % turns.count;
    return (turns.place + turns.count - first) % turns.count < GV_TURNS_NODES;
}

/* It is a sum, so the order in which an engine lists its adapters does not count. */
uint32_t gv_turns_digest(const struct gv_worker *worker)
{
    uint32_t sum = (uint32_t)worker->capacity_tokens * 31 + worker->context_tokens;
    for (uint32_t i = 0; i < worker->model_count; i++) {
        sum += gv_model_hash(gv_slice_text(worker->models[i]));
    }
    return sum != 0 ? sum : 1;
}
