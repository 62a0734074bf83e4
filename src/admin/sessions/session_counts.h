/*
 * session_counts.h - counts the cluster's sessions by state, for the overview.
 *
 * The turns of a session go to any node, so the counts of nodes cannot be added. Instead, each node
 * reports the id and the rank of its sessions, and the highest rank of an id gives its state.
 * vinectl merges its list by the same rank. Service thread.
 */
#ifndef GV_ADMIN_SESSION_COUNTS_H
#define GV_ADMIN_SESSION_COUNTS_H

#include "grapevine/proxy/telemetry/turn_log.h"

#include <jansson.h>

/* One moment on the loops' clock and on the wall clock. */
struct gv_session_clock {
    uint64_t now_ms;
    uint64_t wall_ms;
};

struct gv_session_clock gv_session_clock_now(void);

/** Orders the current turns that nodes have of one session: finished ones by their end, and above
 * them those in flight by their start. It is below 2^53, so every reader of JSON gets it exactly.
 */
uint64_t gv_session_rank(const struct gv_turn_facts *turn, struct gv_session_clock clock);

/** The member "sessions" of a report. A new reference; NULL without `log` or memory. */
json_t *gv_session_counts_report(struct gv_turn_log *log, struct gv_session_clock clock);

/** The member "sessions" of the overview, from an array of those of the reports, which may be
 * anything. A new reference, or NULL. */
json_t *gv_session_counts_describe(const json_t *reports);

#endif
