/*
 * history.h - the figures of the last hour, for charts that are there when the dashboard opens.
 *
 * Each node keeps its own points in memory, whether or not anybody looks. They travel in reports
 * only on request, and the node that is asked adds them up. Times are ages. Pure.
 */
#ifndef GV_ADMIN_DASHBOARD_HISTORY_H
#define GV_ADMIN_DASHBOARD_HISTORY_H

#include "admin/dashboard/figures.h"
#include "admin/dashboard/token_times.h"

/* Limit of monitoring: Points of the dashboard's history, by default one every 30 seconds. Beyond:
 * The oldest is dropped. */
#define GV_HISTORY_POINTS      120
#define GV_HISTORY_STEP_MS_MAX 30000
#define GV_HISTORY_LATE_MS     1000 /* a point may be taken so much later than it is due */

struct gv_history_point {
    uint64_t at_ms;
    uint64_t window_ms; /* in which `counts` were counted */
    struct gv_figures counts;
    struct gv_token_times token_times;
    struct gv_report_levels levels;
};

/* All zero at first. */
struct gv_history {
    struct gv_history_point points[GV_HISTORY_POINTS]; /* a ring buffer */
    uint64_t count;                                    /* ever added */
};

/** The time between two points, for figures that cover `window_ms`. */
uint64_t gv_history_step_ms(uint64_t window_ms);

bool gv_history_is_due(const struct gv_history *history, uint64_t step_ms, uint64_t now_ms);
void gv_history_add(struct gv_history *history, const struct gv_history_point *point);

/** The points as nodes exchange them, newest first. */
struct gv_report_node_point_list gv_history_report(struct gv_report_memory *memory,
                                                   const struct gv_history *history,
                                                   uint64_t now_ms);

/** Add up the points of all nodes. A moment for which no node has a point is left out. NULL: no
 * node has reported its history. */
const struct gv_report_history *gv_history_merge(struct gv_report_memory *memory,
                                                 const struct gv_report_part_list *reports,
                                                 uint64_t step_ms);

#endif
