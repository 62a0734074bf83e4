/*
 * figures.h - the amount of traffic of a worker, a node or the cluster.
 *
 * Every figure can be added up, so first-token times are the buckets of a histogram, and the hit
 * rate is two sums. Percentiles and ratios are computed last. Pure.
 */
#ifndef GV_ADMIN_DASHBOARD_FIGURES_H
#define GV_ADMIN_DASHBOARD_FIGURES_H

#include "grapevine/diagnosis/traffic.h"
#include "grapevine/proxy/worker_metrics.h"

enum gv_figure {
    GV_FIGURE_REQUESTS = 0,
    GV_FIGURE_FAILED,  /* of a node: by GV_FAULT_SERVICE; of a worker: failed attempts */
    GV_FIGURE_LIMITED, /* 429 */
    GV_FIGURE_INPUT_TOKENS,
    GV_FIGURE_OUTPUT_TOKENS,
    GV_FIGURE_ESTIMATED_INPUT, /* a part of the input tokens */
    GV_FIGURE_ESTIMATED_OUTPUT,
    GV_FIGURE_ESTIMATED_QUERIES, /* input tokens whose cached part was only predicted */
    GV_FIGURE_ESTIMATED_HITS,    /* that part */
    GV_FIGURE_CACHEABLE_TOKENS,  /* input tokens whose cached part was reported */
    GV_FIGURE_CACHED_TOKENS,
    GV_FIGURE_UNREPORTED_TOKENS, /* input tokens reported by engines that report no cached ones */
    GV_FIGURE_PREDICTED_TOKENS,  /* expected to be cached, of the cacheable ones */
    GV_FIGURE_BLOCKS,            /* of routed prompts */
    GV_FIGURE_MATCHED_BLOCKS,
    GV_FIGURE_FIRST_TOKEN, /* the first of the buckets of gv_metric_seconds_bounds */
    GV_FIGURE_COUNT = GV_FIGURE_FIRST_TOKEN + GV_WORKER_METRICS_BUCKETS
};

/* Counts, or counts per second. */
struct gv_figures {
    double of[GV_FIGURE_COUNT];
};

/** Add `factor` times `more`. */
void gv_figures_add(struct gv_figures *figures, const struct gv_figures *more, double factor);

/** The counts that are not 0, by name: the form in which nodes exchange them. */
struct gv_report_named_count_list gv_figures_report(struct gv_report_memory *memory,
                                                    const struct gv_figures *counts);

/** The reverse. Unknown names are ignored. */
struct gv_figures gv_figures_of(const struct gv_report_named_count_list *reported);

/** The value of this `rank`, interpolated as by Prometheus. `bounds` are `count` seconds. */
double gv_figures_quantile_ms(const double *bounds, size_t count, const double *buckets,
                              double rank);

/** The TTFT that this `share` of the responses does not exceed. */
struct gv_maybe_number gv_figures_first_token_ms(const struct gv_figures *figures, double share);

/** Rates, ratios and percentiles for display. */
struct gv_report_traffic gv_figures_describe(struct gv_report_memory *memory,
                                             const struct gv_figures *per_second);

/** The factor that turns the counts of a window into rates. */
double gv_figures_per_window(uint64_t window_ms);

/** What the diagnosis needs of `parts`, whose traffic is `per_second` or any multiple of it. */
struct gv_symptoms gv_figures_symptoms(struct gv_report_memory *memory,
                                       const struct gv_report_part_list *parts,
                                       const struct gv_figures *per_second);

#endif
