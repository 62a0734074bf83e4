/*
 * skip_limits.h - a node's limits for leaving prefill out (grapevine/routing/placement/skipping.h).
 */
#ifndef GV_PROXY_SKIP_LIMITS_H
#define GV_PROXY_SKIP_LIMITS_H

#include "grapevine/api/pair.h"
#include "grapevine/proxy/proxy.h"
#include "grapevine/routing/placement/skipping.h"

static inline struct gv_skipping gv_skipping_of(const struct gv_proxy_shared *shared,
                                                const struct gv_plan *plan)
{
    const struct gv_config *config = shared->config;
    bool is_sequential = gv_pair_is_sequential(plan->pd_protocol);
    return (struct gv_skipping){.load = shared->load,
                                .block_bytes = config->block_bytes,
                                .most_tokens = is_sequential ? config->pd_skip_prefill_tokens : 0};
}

#endif
