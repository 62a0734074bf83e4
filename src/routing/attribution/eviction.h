/* eviction.h - what both halves of attribution.h say of a stretch that has left a cache. */
#ifndef GV_ROUTING_EVICTION_H
#define GV_ROUTING_EVICTION_H

#include "grapevine/routing/attribution/attribution.h"

/** The stack distance of recalled blocks. Half of those with the same stamp count as newer. */
static inline uint64_t gv_eviction_distance(const struct gv_tries_recall *recall)
{
    return recall->newer + recall->beside / 2 + (recall->upto - recall->from);
}

/** The stretch that `worker` has last used at `stamp`, and has evicted at a stack distance of
 * `blocks`. */
static inline struct gv_stretch gv_eviction_stretch(const struct gv_placement *placement,
                                                    const struct gv_reservation *reservation,
                                                    uint32_t worker, uint32_t stamp,
                                                    uint64_t blocks)
{
    uint32_t now = gv_stamp_from_wall_ms(reservation->wall_ms);
    uint32_t age_s = now > stamp ? now - stamp : 0;
    double distance =
        (double)blocks / (double)(gv_tries_worker_capacity(placement->tries, worker) + 1);
    return (struct gv_stretch){
        .cause = GV_PREFILL_EVICTED, .age_s = age_s, .distance = (float)distance};
}

#endif
