/*
 * service_time.h - the speed of an engine, from sums over its answers; see estimator.h. Pure.
 *
 * Prefill takes a time in proportion to the uncached bytes of a prompt. In decode,
 *
 *      time between two tokens = token_ms + crowd_ms x (other requests in the batch)
 */
#ifndef GV_ROUTING_SERVICE_TIME_H
#define GV_ROUTING_SERVICE_TIME_H

#include <stdint.h>

/* Running sums over responses. The wire format depends on this order. */
enum gv_service_sum {
    GV_SERVICE_ANSWERS = 0,
    GV_SERVICE_TOKENS,         /* tokens after the first one of each response */
    GV_SERVICE_US,             /* the time they took */
    GV_SERVICE_BESIDE,         /* tokens x other requests in the batch */
    GV_SERVICE_BESIDE_SQUARED, /* tokens x (other requests in the batch)^2 */
    GV_SERVICE_BESIDE_US,      /* microseconds x other requests in the batch */
    GV_SERVICE_SUM_COUNT
};

struct gv_service_sums {
    uint64_t of[GV_SERVICE_SUM_COUNT];
};

/* The speed of an engine. */
struct gv_service_time {
    double prefill_bytes_per_ms;
    double token_ms;      /* time between two tokens of a request that runs alone */
    double crowd_ms;      /* added by each other request in the batch; above 0 */
    double answer_tokens; /* average length of an answer; at least 1 */
};

/* Defaults until there are samples: a typical engine, and a chat answer. */
#define GV_PREFILL_USUAL               32.0 /* bytes per ms: 8,000 tokens of 4 bytes per second */
#define GV_SERVICE_USUAL_TOKEN_MS      20.0
#define GV_SERVICE_USUAL_ANSWER_TOKENS 256.0
extern const struct gv_service_time gv_service_usual;

/* Of one response; a larger value is an error. */
#define GV_SERVICE_TOKENS_MAX (UINT32_C(1) << 20)
#define GV_SERVICE_BESIDE_MAX 4096u
#define GV_SERVICE_US_MAX     (UINT64_C(86400) * 1000000)
#define GV_PREFILL_LEAST      (1.0 / 64) /* bytes per ms; speeds are clamped to this range */
#define GV_PREFILL_MOST       4096.0

/** The prefill speed in bytes per ms, limited and rounded; 0: the sums are empty. */
double gv_prefill_speed(uint64_t bytes, uint64_t us);

/** Add a response: `tokens` after the first one took `us`, with `beside` other requests in the
 * batch. Values out of range are ignored. */
void gv_service_note(struct gv_service_sums *sums, uint64_t tokens, uint64_t us, uint32_t beside);

/** Fit the decode times to `kind`, the sums of all workers that serve one model.
 * `prefill_bytes_per_ms` is copied into the result. */
struct gv_service_time gv_service_time_of(const struct gv_service_sums *kind,
                                          double prefill_bytes_per_ms);

/** How many times as long as its `kind` a worker takes: 1 unless its `own` responses clearly
 * differ. These sums need hundreds of responses to show a slowdown, so the `recent_ratio` from its
 * counters (speed.h; 0: none) is a lower bound. */
double gv_service_slowness(const struct gv_service_time *kind, const struct gv_service_sums *own,
                           double recent_ratio);

/** Is a worker more than GV_NOISE_FACTOR times slower than `kind` by its `own` samples, however few
 * they are? */
bool gv_service_seems_slow(const struct gv_service_time *kind, const struct gv_service_sums *own);

#endif
