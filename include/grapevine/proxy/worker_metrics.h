/*
 * worker_metrics.h - what this node's requests amounted to, for each pair of worker and model.
 *
 * These are the gv_worker_* counters and histograms of /metrics. The data loops count; this header
 * is for those who read the numbers or remove old ones. Any thread but a data loop, because both
 * functions wait for a scrape that is under way.
 *
 * A model has its name only if the worker lists it, and is GV_MODEL_UNKNOWN otherwise. So clients
 * cannot make series, and a series ends when the registry no longer has its pair.
 */
#ifndef GV_PROXY_WORKER_METRICS_H
#define GV_PROXY_WORKER_METRICS_H

#include "grapevine/routing/workers/registry.h"

/* Worker and model of all pairs beyond --metrics-max-pairs. */
#define GV_WORKER_METRICS_OTHER "other"

/* One for each of gv_metric_seconds_bounds, and one for longer times. */
#define GV_WORKER_METRICS_BUCKETS 20

/* How one attempt at one worker ended. */
enum gv_attempt_outcome {
    GV_ATTEMPT_OK = 0,    /* a complete answer with a status below 400 */
    GV_ATTEMPT_REJECTED,  /* 4xx */
    GV_ATTEMPT_ERROR,     /* 5xx, no connection, a timeout, or a broken answer */
    GV_ATTEMPT_CANCELLED, /* by the client or the router */
    GV_ATTEMPT_OUTCOME_COUNT
};

/* All numbers count from the first request of the pair. */
struct gv_worker_figures {
    const char *worker; /* URL; borrowed for the call, as `model` is */
    const char *model;
    uint64_t requests[GV_ATTEMPT_OUTCOME_COUNT];
    uint64_t input_tokens; /* reported and estimated ones, as `output_tokens` */
    uint64_t output_tokens;
    uint64_t first_token[GV_WORKER_METRICS_BUCKETS]; /* answers by bucket, not cumulative */
    uint64_t duration[GV_WORKER_METRICS_BUCKETS];
};

typedef void (*gv_worker_figures_fn)(void *owner, const struct gv_worker_figures *figures);

/** Call `on_figures` for each pair that had a request and is still in `view`. */
void gv_worker_metrics_each(const struct gv_registry_view *view, gv_worker_figures_fn on_figures,
                            void *owner);

/** Remove the series of pairs that are not in `view`. */
void gv_worker_metrics_prune(const struct gv_registry_view *view);

/** "ok", "rejected", "error" or "cancelled". */
const char *gv_attempt_outcome_name(enum gv_attempt_outcome outcome);

#endif
