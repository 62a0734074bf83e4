/*
 * transfer_id.c - the id under which a vLLM prefill engine keeps a KV cache; see handover.h.
 *
 * The NixlPushConnector and the MooncakeConnector transfer nothing without one, and the other
 * connectors ignore it. But an id can do harm: the MooncakeConnector then keeps the prompt's blocks
 * for eight minutes, unless a decode engine fetches them. So prefill gets no id once decode could
 * not learn where such blocks are, until the engine restarts.
 */
#include "proxy/pd/handover.h"
#include "proxy/pd/mooncake.h"
#include "proxy/place/leg_ranks.h"

#define ID_DIGITS 16u /* the random end of an attempt's id, which is new for every attempt */

static struct gv_engine_cache *prefill_cache(const struct gv_request *request)
{
    return gv_load_cache(request->proxy->shared->load, request->legs[GV_LEG_PREFILL].worker);
}

static uint32_t prefill_emptied_at(const struct gv_request *request)
{
    return gv_tries_emptied_at(request->proxy->placement.tries,
                               request->legs[GV_LEG_PREFILL].worker);
}

static bool can_be_used(const struct gv_request *request)
{
    const struct gv_engine_cache *cache = prefill_cache(request);
    bool was_unused =
        gv_engine_cache_transfer_ids(cache, prefill_emptied_at(request)) == GV_TRANSFER_IDS_UNUSED;
    if (!gv_mooncake_is_used(request->plan.pd_protocol)) {
        return strcmp(request->plan.pd_protocol, "vllm") == 0 && !was_unused;
    }
    /* Decode must name the rank that has the KV cache, and no response says which one that is. */
    return gv_leg_rank(&request->legs[GV_LEG_PREFILL]) >= 0 ||
           (gv_engine_cache_told(cache).rank_count <= 1 && !was_unused);
}

void gv_transfer_id_choose(struct gv_request *request)
{
    request->handover->has_transfer_id = request->plan.batch_size <= 1 && can_be_used(request);
}

const char *gv_transfer_id_of(const struct gv_request *request)
{
    return request->handover->has_transfer_id
               ? request->ids.attempt + strlen(request->ids.attempt) - ID_DIGITS
               : nullptr;
}

void gv_transfer_id_note(struct gv_request *request, bool is_used)
{
    if (request->handover->has_transfer_id) {
        gv_engine_cache_note_transfer_id(prefill_cache(request), prefill_emptied_at(request),
                                         is_used ? GV_TRANSFER_IDS_USED : GV_TRANSFER_IDS_UNUSED);
    }
}
