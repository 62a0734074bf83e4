/*
 * window.h - this node's traffic in the last --dashboard-window-secs.
 *
 * Nothing is counted here. The counters of /metrics are read at each step of the window, and the
 * oldest reading is subtracted from the present one. So the window varies by one step. Service
 * thread.
 */
#ifndef GV_ADMIN_DASHBOARD_WINDOW_H
#define GV_ADMIN_DASHBOARD_WINDOW_H

#include "admin/dashboard/figures.h"
#include "admin/dashboard/token_times.h"
#include "grapevine/base/map.h"

#define GV_WINDOW_STEPS 6

/* Counts since the start of the node. */
struct gv_window_series {
    struct gv_figures now;
    struct gv_figures readings[GV_WINDOW_STEPS]; /* a ring buffer */
    bool has_metrics;                            /* at the present reading */
};

/* The failures and the TTFT targets since a reading, which no metric has in such detail. */
struct gv_window_step {
    struct gv_report_memory memory;
    struct gv_report_part tallies;
};

struct gv_window {
    struct gv_map workers; /* owned; URL -> struct gv_window_series, of workers that had requests */
    struct gv_window_series node;
    struct gv_map models; /* owned; name -> the readings of its token times */
    struct gv_window_step steps[GV_WINDOW_STEPS];
    uint64_t read_at_ms[GV_WINDOW_STEPS];
    uint32_t oldest; /* index of a reading */
};

void gv_window_init(struct gv_window *window, uint64_t now_ms);
void gv_window_deinit(struct gv_window *window);

/** Call it often; it takes a reading when a step of `length_ms` has passed. */
void gv_window_tick(struct gv_window *window, uint64_t length_ms, uint64_t now_ms);

/** A report that has only the window's fields. It borrows from `window` until the next tick. */
struct gv_report_part gv_window_report(struct gv_report_memory *memory, struct gv_window *window,
                                       uint64_t now_ms);

#endif
