/*
 * log_limit.h - how often an event may be logged about one peer, so that peers cannot fill the log.
 *
 * Each pair of event and peer is logged once a minute. Peers that have not authenticated choose
 * their names and ports freely, so they have a limit over all of them in addition.
 *
 * Pure; belongs to the mesh thread.
 */
#ifndef GV_MESH_LOG_LIMIT_H
#define GV_MESH_LOG_LIMIT_H

#include <stdint.h>

#define GV_LOG_LIMIT_PAIRS 64 /* remembered at a time; a forgotten one is logged again */

struct gv_log_limit {
    struct {
        uint64_t hash; /* of event and peer */
        uint64_t at_ms;
    } pairs[GV_LOG_LIMIT_PAIRS];
    uint64_t minute_since_ms;       /* when the counted minute began */
    uint32_t unauthenticated_lines; /* logged in that minute */
};

/** May `event` be logged about `peer` now? If so, it counts as logged. */
bool gv_log_limit_allow(struct gv_log_limit *limit, const char *event, const char *peer,
                        uint64_t now_ms);

/** The same for a peer that has not authenticated. */
bool gv_log_limit_allow_unauthenticated(struct gv_log_limit *limit, const char *event,
                                        const char *peer, uint64_t now_ms);

#endif
