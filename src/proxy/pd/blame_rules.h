/*
 * blame_rules.h - which worker of a pair is the cause when a KV cache is not handed over, and which
 * pair is tried next.
 *
 * The worker that reports such a failure need not be its cause: decode fails when it cannot reach
 * the prefill worker. So each failure is counted for both workers, and a successful handover resets
 * both counts (struct gv_handovers). A broken worker takes part in every failure that it causes and
 * in no success, so it never has fewer consecutive failures than a healthy partner. The worker with
 * the higher count is the suspect.
 *
 * The retry replaces the suspect and keeps its partner. If the retry succeeds, neither the request
 * nor the partner was at fault, so the suspect is blamed. The exception is a suspect that may work
 * with other partners (routing/health/pairings.h).
 *
 * Pure.
 */
#ifndef GV_PROXY_BLAME_RULES_H
#define GV_PROXY_BLAME_RULES_H

#include "grapevine/proxy/retry.h"
#include "grapevine/routing/health/breakers.h"

/* Failed handovers that one request records. Later ones count against the worker that reports
 * them. */
#define GV_BLAME_FAILURES_MAX 8
#define GV_BLAME_NEITHER      2 /* in place of a leg's index: neither leg */
#define GV_BLAME_NEW UINT32_MAX /* in place of a worker's index: any worker not yet tried */

/* An engine waits 15 to 300 s for its partner before it fails. Failures so far apart would leave
 * the circuit breaker's window before enough of them had happened to open it. So a failure counts
 * once more for each GV_BLAME_WEIGHT_MS that it took, and at most GV_BLAME_WEIGHT_MAX times. */
#define GV_BLAME_WEIGHT_MS  3000
#define GV_BLAME_WEIGHT_MAX 10

struct gv_blame_worker {
    uint32_t index;
    uint32_t engine;
    struct gv_handovers handovers; /* the worker's record just after this failure was counted */
};

struct gv_blame_failure {
    struct gv_blame_worker workers[GV_PLAN_LEGS_MAX];
    uint32_t reporter; /* the leg that has failed */
    uint32_t weight;   /* from gv_blame_weight(); 0: a breaker has already counted the failure */
};

/* The failed handovers of one request. Begins zeroed. */
struct gv_blame_history {
    struct gv_blame_failure failures[GV_BLAME_FAILURES_MAX];
    uint32_t count;
    uint32_t next[GV_PLAN_LEGS_MAX]; /* the retry's worker index for each leg, or GV_BLAME_NEW */
};

/** The leg whose worker has failed more often in a row, or GV_BLAME_NEITHER. */
uint32_t gv_blame_suspect(const struct gv_blame_failure *failure);

/**
 * Choose the workers for the retry after a failure was added, and store them in history->next.
 * `has_new` says for each leg whether there is a worker that the request has not tried.
 * `is_last_retry` says that no further retry can follow. Returns false if every possible pair has
 * already failed.
 */
bool gv_blame_choose_next(struct gv_blame_history *history, const bool has_new[GV_PLAN_LEGS_MAX],
                          bool is_last_retry);

/** How well a worker suits `leg` of the retry; lower is better. */
uint32_t gv_blame_rank(const struct gv_blame_history *history, uint32_t leg, uint32_t index,
                       uint32_t engine);

/** A retry has succeeded after `failure`, and `now` has the current records of the two workers that
 * failed. If exactly one of them has completed a handover since, return the leg of the other, which
 * is to blame. Otherwise return GV_BLAME_NEITHER. */
uint32_t gv_blame_after_success(const struct gv_blame_failure *failure,
                                const struct gv_handovers now[GV_PLAN_LEGS_MAX]);

/** Return the leg whose worker most likely caused the last failure, for when no retry can show it.
 * Returns GV_BLAME_NEITHER if the request itself may be the cause. */
uint32_t gv_blame_without_retry(const struct gv_blame_history *history,
                                const bool has_new[GV_PLAN_LEGS_MAX]);

/** May `failure` be put down to a pair of different versions, instead of the worker of `leg`? Not
 * once the weights of that worker's failures in a row have reached GV_BLAME_WEIGHT_MAX. */
bool gv_blame_may_excuse(const struct gv_blame_failure *failure, uint32_t leg);

/** How many times a circuit breaker counts a failure that came `waited_ms` after the request. */
uint32_t gv_blame_weight(uint64_t waited_ms);

#endif
