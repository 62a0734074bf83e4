/*
 * token_times.h - the time to the first token and between tokens, of a model, a node or the
 * cluster, in the buckets of fine_bounds.h. Pure.
 */
#ifndef GV_ADMIN_DASHBOARD_TOKEN_TIMES_H
#define GV_ADMIN_DASHBOARD_TOKEN_TIMES_H

#include "grapevine/base/fine_bounds.h"
#include "grapevine/base/metric.h"
#include "grapevine/report/report.h"

enum gv_token_time {
    GV_TOKEN_TIME_FIRST = 0,
    GV_TOKEN_TIME_BETWEEN,
    GV_TOKEN_TIME_WAITING, /* so far, of the requests that have no first token yet */
    GV_TOKEN_TIME_COUNT
};

/* Counts, or counts per second. */
struct gv_token_times {
    double of[GV_TOKEN_TIME_COUNT][GV_FINE_BOUND_COUNT + 1];
};

/** Set the counts of one kind to those of a cell of gv_token_time_seconds, with its label `token`.
 */
void gv_token_times_read(struct gv_token_times *counts, const char *token,
                         const struct gv_metric *cell);

/** Add `factor` times `more`. */
void gv_token_times_add(struct gv_token_times *times, const struct gv_token_times *more,
                        double factor);

/** The counts as nodes exchange them. */
struct gv_report_token_times gv_token_times_report(struct gv_report_memory *memory,
                                                   const struct gv_token_times *counts);

/** Add `factor` times the counts of a report. */
void gv_token_times_add_reported(struct gv_token_times *times,
                                 const struct gv_report_token_times *more, double factor);

/** Set the known percentiles in `traffic`. */
void gv_token_times_describe(const struct gv_token_times *times, struct gv_report_traffic *traffic);

/** Set `most_wait` of an overview if most open requests are queued. Percentiles hide that, because
 * the few clients that are served send nearly all requests. */
void gv_token_times_describe_majority(struct gv_report_memory *memory,
                                      const struct gv_token_times *times,
                                      struct gv_report_overview *overview);

#endif
