/*
 * pulls.h - decides which peer a placed request names, so that its engine pulls the prefix there.
 *
 * The policy has found the best holder (stores.h). Two traits of vLLM remain:
 *
 * - It pulls only over an open connection, and the request that opens one is computed. So requests
 *   that have nothing to pull introduce each pair of engines once.
 * - It waits up to 10 s for a transfer that does not work. So while pulls do not pay, only a few
 *   requests try them.
 *
 * Pure. Any thread.
 */
#ifndef GV_ROUTING_PULLS_H
#define GV_ROUTING_PULLS_H

#include "grapevine/routing/placement/placement.h"

/* Limit of workers: Workers in a cluster whose engines are introduced to each other for pulls; vLLM
 * has at most as many peers. Beyond: The first pull between two engines is a prefill. */
#define GV_PULLS_INTRODUCED_MAX 128u
#define GV_PULLS_TRIAL_MS       30000u /* between a node's pulls in a store that does not work */

enum gv_kv_pull_kind {
    GV_PULL_NONE = 0,
    GV_PULL_PREFIX,
    GV_PULL_INTRODUCTION,
    GV_PULL_SKIPPED, /* a peer has the prefix, but pulls do not pay */
    GV_PULL_KIND_COUNT
};

struct gv_kv_pull {
    enum gv_kv_pull_kind kind;
    uint32_t source; /* a worker's index */
};

static inline bool gv_kv_pull_has_source(struct gv_kv_pull pull)
{
    return pull.kind == GV_PULL_PREFIX || pull.kind == GV_PULL_INTRODUCTION;
}

/** Choose for a request that is about to be sent to a worker of GV_STORE_PEERS. decision->transfer
 * is corrected, so that only a pull that could have worked counts against the store. */
struct gv_kv_pull gv_pulls_choose(const struct gv_placement *placement,
                                  const struct gv_registry_view *view,
                                  const struct gv_placement_query *query,
                                  struct gv_decision *decision);

#endif
