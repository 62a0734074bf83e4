/*
 * service_time.h - the speed of an engine, from sums over its answers; see estimator.h. Pure.
 *
 * Attention reads the whole context for each token, so both phases slow down as that grows:
 *
 *      prefill of n bytes behind c cached ones = a x n x (1 + slowdown x (c + n / 2))
 *      time between two tokens = token_ms + crowd_ms x (other requests in the batch)
 *                                + context_ms x (bytes by which its contexts exceed the mean ones)
 *
 * An engine that computes 100,000 tokens a second at first, and half as many behind 16,000, takes
 * 9.6 s for a prompt of 160,000 tokens, and not 1.6 s. context_sums.h fits these two terms.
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
    /* For a whole prompt of `usual_bytes`. It prices many prompts together, such as a backlog. */
    double prefill_bytes_per_ms;
    double token_ms;           /* time between two tokens of a request that runs alone */
    double crowd_ms;           /* added by each other request in the batch; above 0 */
    double answer_tokens;      /* average length of an answer; at least 1 */
    double slowdown;           /* of prefill, for each byte of context; 0: none was seen */
    double usual_bytes;        /* the mean length of prompts, each weighted by its length */
    double context_ms;         /* added to the time between two tokens by each byte of context */
    double mean_context_bytes; /* of a request in the batch */
};

/** The prefill speed at the beginning of a prompt, where it is highest, in bytes per ms. */
static inline double gv_service_peak_speed(const struct gv_service_time *service)
{
    return service->prefill_bytes_per_ms * (1 + service->slowdown * service->usual_bytes / 2);
}

/** The time to compute `bytes` of one prompt behind `cached_bytes`. */
static inline double gv_service_prefill_ms(const struct gv_service_time *service, double bytes,
                                           double cached_bytes)
{
    return bytes * (1 + service->slowdown * (cached_bytes + bytes / 2)) /
           gv_service_peak_speed(service);
}

/** What one more request with `context_bytes` adds to the time between two tokens. */
static inline double gv_service_crowd_ms(const struct gv_service_time *service,
                                         double context_bytes)
{
    return service->crowd_ms + service->context_ms * (context_bytes - service->mean_context_bytes);
}

/** The time between two tokens in a batch of one request and `others`, which together have
 * `context_bytes`. */
static inline double gv_service_token_ms(const struct gv_service_time *service, double others,
                                         double context_bytes)
{
    return service->token_ms + service->crowd_ms * others +
           service->context_ms * (context_bytes - service->mean_context_bytes * (others + 1));
}

/* Defaults until there are samples: a typical engine, and a chat answer. */
#define GV_PREFILL_USUAL               32.0 /* bytes per ms: 8,000 tokens of 4 bytes per second */
#define GV_SERVICE_USUAL_TOKEN_MS      20.0
#define GV_SERVICE_USUAL_ANSWER_TOKENS 256.0
extern const struct gv_service_time gv_service_usual;

/** The `crowd_ms` of a typical engine that has this one's `token_ms`. */
static inline double gv_service_usual_crowd_ms(const struct gv_service_time *service)
{
    return service->token_ms * gv_service_usual.crowd_ms / gv_service_usual.token_ms;
}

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
