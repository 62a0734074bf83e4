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
#include "grapevine/report/report.h"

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

/** The sessions of this node's report; NULL without `log` or memory. */
const char *gv_session_counts_report(struct gv_report_memory *memory, struct gv_turn_log *log,
                                     struct gv_session_clock clock);

struct gv_report_session_counts
gv_session_counts_describe(struct gv_report_memory *memory,
                           const struct gv_report_part_list *reports);

#endif
