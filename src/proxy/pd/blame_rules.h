/*
 * blame_rules.h - which worker of a pair is the cause when a KV cache is not handed over, and which
 * pair is tried next.
 *
 * The worker that reports such a failure need not be its cause: decode reports a prefill worker
 * that it cannot reach. So each failure is noted for both workers, and a handover that succeeds
 * clears both (struct gv_handovers). A broken worker takes part in every failure that it causes and
 * in no success, so it never has fewer failures in a row than a sound partner. The one with more is
 * the suspect.
 *
 * The retry replaces the suspect and keeps its partner. If it succeeds, the request and the partner
 * are sound, and the suspect is the cause.
 *
 * Pure.
 */
#ifndef GV_PROXY_BLAME_RULES_H
#define GV_PROXY_BLAME_RULES_H

#include "grapevine/proxy/retry.h"
#include "grapevine/routing/health/breakers.h"

#define GV_BLAME_FAILURES_MAX 8          /* of one request; later ones count for who reports them */
#define GV_BLAME_NEITHER      2          /* instead of a leg */
#define GV_BLAME_NEW          UINT32_MAX /* instead of a worker: any that the request has not had */

/* Engines wait 15 to 300 s for their partner. A breaker would forget such failures before enough
 * have happened in turn, so one counts once more for each GV_BLAME_WEIGHT_MS that it took. */
#define GV_BLAME_WEIGHT_MS  3000
#define GV_BLAME_WEIGHT_MAX 10

struct gv_blame_worker {
    uint32_t index;
    uint32_t engine;
    struct gv_handovers handovers; /* with this failure */
};

struct gv_blame_failure {
    struct gv_blame_worker workers[GV_PLAN_LEGS_MAX];
    uint32_t reporter; /* the leg that has failed */
    uint32_t weight;   /* gv_blame_weight(); 0: a breaker has counted it already */
};

/* The failed handovers of one request. Begins zeroed. */
struct gv_blame_history {
    struct gv_blame_failure failures[GV_BLAME_FAILURES_MAX];
    uint32_t count;
    uint32_t next[GV_PLAN_LEGS_MAX]; /* the workers for the retry, or GV_BLAME_NEW */
};

/** The leg whose worker has failed more often in a row, or GV_BLAME_NEITHER. */
uint32_t gv_blame_suspect(const struct gv_blame_failure *failure);

/**
 * Set history->next after a failure was added. `has_new` says of each pool whether it has a worker
 * that the request has not had, and `is_last_retry` that no further retry could follow this one.
 * false: every pair that is left has failed.
 */
bool gv_blame_choose_next(struct gv_blame_history *history, const bool has_new[GV_PLAN_LEGS_MAX],
                          bool is_last_retry);

/** How well a worker suits `leg` of the retry; lower is better. */
uint32_t gv_blame_rank(const struct gv_blame_history *history, uint32_t leg, uint32_t index,
                       uint32_t engine);

/** The request has been answered after `failure`, whose workers have the records `now`. Returns the
 * leg of the cause, or GV_BLAME_NEITHER. */
uint32_t gv_blame_after_success(const struct gv_blame_failure *failure,
                                const struct gv_handovers now[GV_PLAN_LEGS_MAX]);

/** No retry follows the last failure. Returns the leg of its likely cause, or GV_BLAME_NEITHER if
 * that may be the request. */
uint32_t gv_blame_without_retry(const struct gv_blame_history *history,
                                const bool has_new[GV_PLAN_LEGS_MAX]);

/** As how many failures a breaker counts one that came after `waited_ms`. */
uint32_t gv_blame_weight(uint64_t waited_ms);

#endif
