/*
 * retry_budget.h - a retry budget: retries are limited to a small share of the traffic.
 *
 * When workers fail, each retry adds load to those that are left, and unlimited retries would
 * overload them, too. The budget is a token bucket: each first attempt adds a part of a token, and
 * each retry takes a whole one. A reserve at the start and a slow refill over time allow retries on
 * a node with little traffic.
 *
 * One fault can fail all requests that a worker has, which may be many more than the bucket holds.
 * So the bucket may be overdrawn by one token for each other request in flight. (Envoy's retry
 * budget also grows with the requests in flight.) Requests that succeed give their tokens back and
 * repay that debt: only retries that do not help use the budget up.
 *
 * Pure: no clock, no allocation. Thread: belongs to the event loop that owns it.
 */
#ifndef GV_ROUTING_RETRY_BUDGET_H
#define GV_ROUTING_RETRY_BUDGET_H

#include <stdint.h>

struct gv_retry_budget_limits {
    uint32_t retry_percent; /* retries per 100 first attempts, 0..1000 */
    uint32_t reserve;       /* retries that are available at the start */
    uint32_t burst;         /* capacity of the bucket in retries; at least reserve */
    uint32_t floor_per_s;   /* retries that are added per second; 0: none */
};

struct gv_retry_budget {
    struct gv_retry_budget_limits limits;
    int64_t hundredths;    /* 1/100 retries; at most 100 x limits.burst. Negative: a debt */
    uint64_t filled_at_ms; /* time of the last refill; 0: none yet */
};

/** Start with the reserve. Nothing is owned, so there is no deinit. */
void gv_retry_budget_init(struct gv_retry_budget *budget, struct gv_retry_budget_limits limits);

/** Add the share of a first attempt. */
void gv_retry_budget_earn(struct gv_retry_budget *budget);

/** Add the tokens for the time since the last call. */
void gv_retry_budget_fill(struct gv_retry_budget *budget, uint64_t now_ms);

/** Take the token for one retry. The caller has made sure that one is left. */
void gv_retry_budget_spend(struct gv_retry_budget *budget);

/** A request has succeeded: give back the `spent` tokens of its retries. If it needed no retry, it
 * repays up to one token of the bucket's debt. */
void gv_retry_budget_refund(struct gv_retry_budget *budget, uint32_t spent);

/** Retries that are available now, while `other_count` other requests are in flight. */
uint32_t gv_retry_budget_left(const struct gv_retry_budget *budget, uint32_t other_count);

#endif
