/*
 * context_sums.h - the sums from which the terms for the context in service_time.h are fitted. Each
 * node keeps them for each worker, and the sums of several nodes or workers add up. Pure.
 */
#ifndef GV_ROUTING_CONTEXT_SUMS_H
#define GV_ROUTING_CONTEXT_SUMS_H

#include "grapevine/routing/estimation/service_time.h"

/* Sums have contexts and lengths in this unit, so that their products do not overflow. */
#define GV_CONTEXT_UNIT_BYTES 4096.0

/* X(NAME, field of the message ContextSums). Stored measurements depend on this order. The BATCH
 * sums are over the tokens of responses, with the requests and the contexts of their batch. The
 * PREFILL sums are over one second of each of the best prefills, and are not stored. */
#define GV_CONTEXT_SUM_LIST(X)                                                                     \
    X(LENGTH, length)                                                                              \
    X(LENGTH_SQUARED, length_squared)                                                              \
    X(BATCH_REQUESTS, requests)                                                                    \
    X(BATCH_REQUESTS_SQUARED, requests_squared)                                                    \
    X(BATCH_REQUESTS_US, requests_us)                                                              \
    X(BATCH_CONTEXT, context)                                                                      \
    X(BATCH_CONTEXT_SQUARED, context_squared)                                                      \
    X(BATCH_CONTEXT_US, context_us)                                                                \
    X(BATCH_CONTEXT_REQUESTS, context_requests)                                                    \
    X(PREFILL_BYTES, prefill_bytes)                                                                \
    X(PREFILL_US, prefill_us)                                                                      \
    X(PREFILL_CONTEXT, prefill_context)                                                            \
    X(PREFILL_CONTEXT_SQUARED, prefill_context_squared)                                            \
    X(PREFILL_CONTEXT_US, prefill_context_us)

enum gv_context_sum {
#define GV_CONTEXT_SUM_ENUM(name, field) GV_CONTEXT_##name,
    GV_CONTEXT_SUM_LIST(GV_CONTEXT_SUM_ENUM)
#undef GV_CONTEXT_SUM_ENUM
    GV_CONTEXT_SUM_COUNT
};

struct gv_context_sums {
    uint64_t of[GV_CONTEXT_SUM_COUNT];
};

/** Add a prompt of `bytes` to the usual length. */
void gv_context_note_prompt(struct gv_context_sums *sums, uint64_t bytes);

/** Add a response that gv_service_note() has accepted. Its batch had `context_bytes`. */
void gv_context_note_response(struct gv_context_sums *sums, uint64_t tokens, uint64_t us,
                              uint32_t beside, double context_bytes);

/** Add a prefill at a mean context of `context_bytes`, of `speed` bytes per ms. */
void gv_context_note_prefill(struct gv_context_sums *sums, double context_bytes, double speed);

/** Fit the terms for the context into `service`, whose prefill speed is the fastest that was seen.
 * If the context slows prefill down, that speed is replaced by the one of a usual prompt. */
void gv_context_fit(const struct gv_context_sums *sums, struct gv_service_time *service);

#endif
