/*
 * attainment.h - counts the requests that have met and missed their TTFT targets, by tenant and
 * model.
 *
 * The metric has the results. Their times are also summed until the admin API takes them, about
 * once a second. A request without a target takes no lock. One table for the process; any thread.
 */
#ifndef GV_PROXY_ATTAINMENT_H
#define GV_PROXY_ATTAINMENT_H

#include "grapevine/base/slice.h"

/* Limit of tenants: Pairs of tenant and model whose TTFT attainment a node counts. Beyond: Further
 * ones are counted as `(other)`. */
#define GV_ATTAINMENT_ROWS_MAX 16384u

/* Who has set a target. A request that has both is judged by each. */
enum gv_target_source {
    GV_TARGET_OF_OPERATOR = 0,
    GV_TARGET_OF_CLIENT,
    GV_TARGET_SOURCE_COUNT
};

enum gv_ttft_result {
    GV_TTFT_UNCOUNTED = 0, /* it has no target, or its own client has kept it from being served */
    GV_TTFT_MET,
    GV_TTFT_MISSED,
    GV_TTFT_UNKNOWN, /* it was sent in time, and its first token was not seen */
    GV_TTFT_RESULT_COUNT
};

/* What a node has seen of the first token of a request that has ended. */
struct gv_ttft_reading {
    uint32_t targets_ms[GV_TARGET_SOURCE_COUNT]; /* 0: none */
    uint64_t least_us;  /* the first token was certainly not there before this time */
    uint64_t waited_us; /* until the client got output, or else until the request ended */
    uint64_t queue_us;  /* the part of `least_us` in the node's queues */
    bool has_output;
    bool has_failed; /* by no fault or choice of its client */
};

/* A late request is one that has missed its target by waiting, and not by failing before it. */
struct gv_attainment_sums {
    uint64_t results[GV_TTFT_RESULT_COUNT];
    uint64_t late_count;
    uint64_t queued_count; /* late requests that would have been in time without their queue time */
    uint64_t late_ms, queue_ms; /* sums over the late requests */
    uint64_t longest_ms;
};

struct gv_attainment_row {
    const char *tenant, *model; /* printable UTF-8, valid until the process ends */
    struct gv_attainment_sums sums[GV_TARGET_SOURCE_COUNT];
};

const char *gv_target_source_name(enum gv_target_source source);

/** "" for GV_TTFT_UNCOUNTED. */
const char *gv_ttft_result_name(enum gv_ttft_result result);

/** Pure. */
enum gv_ttft_result gv_attainment_judge(const struct gv_ttft_reading *reading,
                                        enum gv_target_source source);

/** Count a request. The first `series_max` pairs of tenant and model get metrics of their own. */
void gv_attainment_add(const struct gv_ttft_reading *reading, struct gv_slice tenant,
                       struct gv_slice model, uint32_t series_max);

/** Call `on_row` with what was counted since the last call; no lock is held meanwhile. */
void gv_attainment_take(void (*on_row)(void *owner, const struct gv_attainment_row *row),
                        void *owner);

#endif
