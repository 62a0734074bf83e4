/*
 * notice.h - tell the other nodes of the requests that wait at this one.
 *
 * A notice is not stored. It reaches the store of another engine (engine.h) once, soon after it was
 * sent and after the operations and loads that this node had published by then, or never.
 */
#ifndef GV_GOSSIP_NOTICE_H
#define GV_GOSSIP_NOTICE_H

#include "grapevine/gossip/engine.h"

#define GV_GOSSIP_CLASSES        4
#define GV_GOSSIP_FLOWS_MAX      64
#define GV_GOSSIP_PLACES_MAX     64
#define GV_GOSSIP_NOTICE_LATE_MS 2000 /* a notice that is delayed by so much is dropped */

/* The requests that wait at one node for one key; QueueNotice in proto/mesh.proto explains it. */
struct gv_gossip_notice {
    struct gv_slice key;
    uint32_t waiting[GV_GOSSIP_CLASSES];
    uint64_t first_flow;
    uint32_t first_age_ms, first_passed_ms, oldest_age_ms;
    uint32_t reason;
    int32_t due_in_ms;
    uint32_t releases_per_hour;
    uint32_t flow_count; /* in each of the next three */
    uint64_t flows[GV_GOSSIP_FLOWS_MAX];
    uint64_t services[GV_GOSSIP_FLOWS_MAX];
    uint32_t release_ages_ms[GV_GOSSIP_FLOWS_MAX];
    uint32_t place_count; /* in each of the next two */
    uint64_t places[GV_GOSSIP_PLACES_MAX];
    uint32_t place_ages_ms[GV_GOSSIP_PLACES_MAX];
};

/** Notices are paced as loads are. When it is time, any number of them may be sent, each at once.
 */
bool gv_gossip_may_send_notices(const struct gv_gossip *gossip, struct gv_now now);
void gv_gossip_send_notice(struct gv_gossip *gossip, const struct gv_gossip_notice *notice,
                           struct gv_now now);

#endif
