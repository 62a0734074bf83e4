/* session_trace.c - see session_trace.h. */
#include "routing/names/session_trace.h"

#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/providers.h"
#include "routing/placement/recording.h"
#include <string.h>

#define BATCH 256u /* workers that are matched at a time */

/* The index of the worker that was given most of the chain, ghosts included; GV_WORKERS_MAX: none
 * was given any of it. Workers of other models have no entries under the key. */
static uint32_t find_deepest(const struct gv_fallback_request *request, struct gv_tries_query query)
{
    const struct gv_registry_view *view = request->view;
    uint32_t workers[BATCH];
    uint32_t depths[BATCH];
    uint32_t deepest = GV_WORKERS_MAX;
    uint32_t most = 0;
    query.workers = workers;
    for (uint32_t first = 0; first < view->count; first += BATCH) {
        query.worker_count = view->count - first < BATCH ? view->count - first : BATCH;
        for (uint32_t i = 0; i < query.worker_count; i++) {
            workers[i] = view->workers[first + i].index;
        }
        struct gv_tries_ghost ghost =
            gv_tries_match_tier(request->placement->tries, &query, GV_TIER_DISK, depths);
        for (uint32_t i = 0; i < query.worker_count; i++) {
            uint32_t depth = i == ghost.place && ghost.depth > depths[i] ? ghost.depth : depths[i];
            if (depth > most) {
                most = depth;
                deepest = workers[i];
            }
        }
    }
    return deepest;
}

/* How much of the chain the model of `plan` was given, and when; zeros: nothing. */
static struct gv_tries_recall recall(const struct gv_fallback_request *request,
                                     const struct gv_plan *plan, const uint64_t *chain,
                                     uint32_t count)
{
    const struct gv_tries_query query = {.key = plan->legs[0].key, .chain = chain, .count = count};
    struct gv_tries_recall found = {.upto = 0};
    uint32_t worker =
        plan->provider != NULL ? plan->provider->worker.index : find_deepest(request, query);
    if (worker < GV_WORKERS_MAX) {
        (void)gv_tries_recall(request->placement->tries, query.key, chain, count, worker, &found);
    }
    return found;
}

/* When the model was given the prompt that consists of the first `whole` blocks of this one and the
 * block `end`; 0: never, or there is no memory to find out. */
static uint32_t stamp_of_turn(const struct gv_fallback_request *request, const struct gv_plan *plan,
                              uint32_t whole, uint64_t end)
{
    uint64_t *chain = gv_mem_resize(GV_MEM_REQUEST, NULL, ((size_t)whole + 1) * sizeof *chain);
    if (chain == NULL) {
        return 0;
    }
    memcpy(chain, plan->legs[0].chain, whole * sizeof *chain);
    chain[whole] = end;
    struct gv_tries_recall found = recall(request, plan, chain, whole + 1);
    gv_mem_free(GV_MEM_REQUEST, chain);
    return found.upto > whole ? found.stamp : 0;
}

static void add_evidence(struct gv_session_trace *trace, enum gv_session_evidence evidence,
                         uint32_t stamp)
{
    if (stamp > 0) {
        trace->evidence = evidence > trace->evidence ? evidence : trace->evidence;
        trace->stamp = stamp > trace->stamp ? stamp : trace->stamp;
    }
}

struct gv_session_trace gv_session_trace_find(const struct gv_fallback_request *request,
                                              uint32_t option)
{
    const struct gv_plan *plan = gv_fallback_plan(request, option);
    const struct gv_plan_leg *leg = &plan->legs[0];
    uint64_t opening_bytes = request->session.opening_bytes;
    const struct gv_planned_model *model = &request->options[option];
    uint64_t block_bytes = request->placement->block_bytes;
    struct gv_session_trace trace = {.evidence = GV_EVIDENCE_NONE};
    if (opening_bytes == 0 || leg->count == 0) {
        return trace;
    }
    struct gv_tries_recall known = recall(request, plan, leg->chain, leg->count);
    if (known.upto * block_bytes > opening_bytes) {
        add_evidence(&trace, GV_EVIDENCE_PREFIX, known.stamp);
    }
    uint64_t whole = (request->session.history_bytes - 1) / block_bytes;
    if (model->history_end != 0 && known.upto >= whole) {
        add_evidence(&trace, GV_EVIDENCE_LAST_TURN,
                     stamp_of_turn(request, plan, (uint32_t)whole, model->history_end));
    }
    whole = (opening_bytes - 1) / block_bytes;
    if (trace.evidence != GV_EVIDENCE_LAST_TURN && model->opening_end != 0 && known.upto >= whole) {
        add_evidence(&trace, GV_EVIDENCE_FIRST_TURN,
                     stamp_of_turn(request, plan, (uint32_t)whole, model->opening_end));
    }
    if (trace.evidence != GV_EVIDENCE_LAST_TURN && request->session.history_hash != 0) {
        add_evidence(&trace, GV_EVIDENCE_MESSAGES,
                     recall(request, plan, &request->session.history_hash, 1).stamp);
    }
    trace.depth = trace.evidence != GV_EVIDENCE_NONE ? known.upto : 0;
    return trace;
}

/* Stamps decide last, because sessions with a common beginning refresh each other's. */
bool gv_session_trace_is_later(struct gv_session_trace a, struct gv_session_trace b)
{
    bool has_last_turn = a.evidence == GV_EVIDENCE_LAST_TURN;
    if (a.evidence == GV_EVIDENCE_MESSAGES || b.evidence == GV_EVIDENCE_MESSAGES) {
        return a.evidence != b.evidence ? a.evidence > b.evidence : a.stamp > b.stamp;
    }
    if (a.depth != b.depth) {
        return a.depth > b.depth;
    }
    return has_last_turn != (b.evidence == GV_EVIDENCE_LAST_TURN) ? has_last_turn
                                                                  : a.stamp > b.stamp;
}

static bool has_provider_seen_messages(const struct gv_fallback_request *request)
{
    for (uint32_t i = 1; i < request->count; i++) {
        const struct gv_plan *plan = gv_fallback_plan(request, i);
        if (plan->provider != NULL &&
            recall(request, plan, &request->session.messages_hash, 1).upto > 0) {
            return true;
        }
    }
    return false;
}

/* The preferred model needs the entry only to overrule a provider's, as when the provider has
 * failed this request. So nothing is gossiped while nothing overflows. */
void gv_fallback_record(const struct gv_fallback_request *request,
                        const struct gv_reservation *reservation)
{
    const struct gv_plan *plan = request->query.plan;
    bool has_left = request->current.option > 0 && plan->provider != NULL;
    if (request->session.messages_hash != 0 && reservation->leg == 0 &&
        reservation->recorded.is_in_trie && (has_left || has_provider_seen_messages(request))) {
        (void)gv_recording_add(request->placement, reservation, plan->legs[0].key,
                               &request->session.messages_hash, 1);
    }
}
