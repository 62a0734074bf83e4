/*
 * concurrency_limit.h - limits the number of requests that a node sends to its workers.
 *
 *     gv_concurrency_enter() --ADMITTED--> running --gv_concurrency_leave()--> over
 *              |                            ^
 *              +--WAITING--> in the queue --+ on_admitted
 *              |                  |
 *              +--FULL            +-- gv_concurrency_withdraw(): disconnected, or waited too long
 *
 * There are two limits over all loops of a node: concurrent requests (each holds a permit until its
 * response is complete), and requests per second (a token bucket that holds the tokens of one
 * second). Requests above a limit wait in a queue, first in, first out.
 *
 * This limiter counts requests and knows nothing of engines. A request that has passed it may still
 * have to wait for room at a worker (--admission, src/proxy/place/queue/queueing.h). The request
 * gives its permit back during that wait, and gets a new one from gv_concurrency_reenter().
 *
 * A node has one instance. Any thread.
 */
#ifndef GV_PROXY_CONCURRENCY_LIMIT_H
#define GV_PROXY_CONCURRENCY_LIMIT_H

#include "grapevine/base/err.h"
#include "grapevine/base/list.h"
#include <stdint.h>

#define GV_CONCURRENCY_WAITING_MAX 1000000u /* the largest value of --queue-size */

struct gv_concurrency_limiter;

struct gv_concurrency_limits {
    uint32_t running_max; /* concurrent requests; 0: no limit */
    double per_second;    /* requests admitted per second on average; 0: no limit */
    uint32_t waiting_max; /* requests in the queue; 0: requests above a limit are refused */
};

/* A place in the queue. The caller owns the memory, and keeps it until on_admitted is called or the
 * waiter is withdrawn. */
struct gv_waiter {
    struct gv_list link;
    /** The waiter holds a permit now. Called on any thread, under the lock: it may only post a
     * message. */
    void (*on_admitted)(struct gv_waiter *waiter);
    bool is_reentering; /* set by the limiter: the waiter was queued by gv_concurrency_reenter() */
};

enum gv_concurrency_verdict {
    GV_CONCURRENCY_ADMITTED = 0, /* the caller holds a permit; `waiter` is not used */
    GV_CONCURRENCY_WAITING,      /* on_admitted follows, unless the waiter is withdrawn */
    GV_CONCURRENCY_FULL          /* refused: the queue is full */
};

struct gv_concurrency_stats {
    uint32_t running;
    uint32_t waiting;
};

/** `now_us` is the time of a monotonic clock, here and below. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_concurrency_new(struct gv_concurrency_limits limits, uint64_t now_us,
                                           struct gv_concurrency_limiter **limiter);

/** No request may run or wait any more. NULL is fine. */
void gv_concurrency_free(struct gv_concurrency_limiter *limiter);

/** Change the limits. Requests that run or wait beyond the new ones go on doing so. */
void gv_concurrency_set_limits(struct gv_concurrency_limiter *limiter,
                               struct gv_concurrency_limits limits, uint64_t now_us);

/** Ask for a permit; `waiter->on_admitted` is set. */
GV_MUST_USE enum gv_concurrency_verdict gv_concurrency_enter(struct gv_concurrency_limiter *limiter,
                                                             struct gv_waiter *waiter,
                                                             uint64_t now_us);

/** Ask for a new permit for a request that gave its permit back before it reached a worker. The
 * request has passed the rate limit already, so only the limit on concurrent requests applies, and
 * it is served before all new requests. Never returns FULL. */
GV_MUST_USE enum gv_concurrency_verdict
gv_concurrency_reenter(struct gv_concurrency_limiter *limiter, struct gv_waiter *waiter);

/** Give a permit back, exactly once. The oldest waiter gets it. */
void gv_concurrency_leave(struct gv_concurrency_limiter *limiter, uint64_t now_us);

/**
 * Remove `waiter` from the queue. false: it was admitted already; on_admitted was called, and its
 * permit must be given back. `is_late`: count it as a request that has waited too long.
 */
GV_MUST_USE bool gv_concurrency_withdraw(struct gv_concurrency_limiter *limiter,
                                         struct gv_waiter *waiter, bool is_late);

/** Time has passed: admit waiters for whom the bucket has tokens now. */
void gv_concurrency_tick(struct gv_concurrency_limiter *limiter, uint64_t now_us);

void gv_concurrency_stats(struct gv_concurrency_limiter *limiter,
                          struct gv_concurrency_stats *stats);

#endif
