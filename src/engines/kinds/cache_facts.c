/* cache_facts.c - what routing learns of a worker's cache from its engine's reports; see info.h. */
#include "grapevine/engines/engine_ranks.h"

static bool lacks_transfers(const struct gv_engine_prompts *prompts, enum gv_pool pool)
{
    return pool == GV_POOL_DECODE && prompts->received == 0 &&
           prompts->computed - prompts->first_computed >= GV_ENGINE_UNTRANSFERRED_TOKENS;
}

struct gv_cache_told gv_engine_info_cache(const struct gv_engine_info *info, int32_t rank,
                                          enum gv_pool pool)
{
    struct gv_engine_ranks ranks = gv_engine_ranks_of(info);
    uint32_t rank_count = rank < 0 && ranks.numbers.count > 1 ? ranks.numbers.count : 1;
    struct gv_cache_told cache = {
        .host_tokens = info->host_tokens * rank_count,
        .farthest = info->farthest,
        .block_tokens = info->block_tokens,
        .has_full_attention = info->has_full_attention,
        .may_drop_block = info->may_drop_block,
        .rank_count = rank_count,
        .first_rank = (uint16_t)(ranks.report_offset + (rank < 0 ? ranks.numbers.first : 0)),
        .local_rank =
            (uint16_t)(rank > (int32_t)ranks.numbers.first ? (uint32_t)rank - ranks.numbers.first
                                                           : 0),
        .bootstrap_port = pool == GV_POOL_PREFILL ? info->bootstrap_port : 0,
        .has_store = info->has_store && pool != GV_POOL_DECODE,
        .lacks_transfers = lacks_transfers(&info->prompts, pool),
        .store_writes = info->store_writes,
        .is_off = info->is_cache_off && pool == GV_POOL_DECODE};
    if (cache.farthest == GV_TIER_DEVICE && info->has_connector_hits && pool != GV_POOL_DECODE) {
        cache.farthest = GV_TIER_HOST;
    }
    /* A process may serve one rank of a larger engine, so its first rank need not be 0. */
    for (int32_t i = 0; i < GV_ENGINE_RANKS_MAX && cache.ports.events == 0; i++) {
        if (rank < 0 || rank == (int32_t)ranks.numbers.first + i) {
            cache.ports = info->kv_ports[i];
        }
    }
    return cache;
}
