/*
 * queueing.h - lets a request wait in the router until a worker has room for it (--admission). The
 * rules and the order are those of routing/admission/queues.h; this is the side of the request.
 *
 *                 held                         no worker is eligible
 *     FREE ----------------> QUEUED ---------------------------------> PARKED
 *      ^ |                    |  ^                held                  | ^
 *      | |                    |  +--------------------------------------+ |
 *      | +--------------------|------- no engine runs, or all are paused -+
 *      +----------------------+--- from both: placed, out of time, shed, client gone
 *
 * A request that waits has no worker and no permit of --max-concurrent-requests, and none of its
 * timeouts runs. Whenever it is woken it tries the place phase again. The first of a queue is woken
 * by a timer, and whichever thread makes another one the first wakes that (wakeups.h). A parked
 * request is not in the queue of its key, so that it holds up nobody at a node that still has
 * workers; it keeps its rank, and any change of the workers wakes it.
 *
 * A retry waits, too, if its worker was lost: the sessions of that engine are cold at all others.
 * One thread.
 */
#ifndef GV_PROXY_QUEUEING_H
#define GV_PROXY_QUEUEING_H

#include "grapevine/http/problem.h"
#include "grapevine/proxy/sender.h"
#include "grapevine/proxy/waiters.h"

#define GV_QUEUEING_LOOK_MS 400u /* between the looks of a request that is not the first */
/* Limit of waiting, in seconds: The `Retry-After` of 429 `max_wait_exceeded`. Beyond: It says this
 * time, because SDKs ignore a minute or more. */
#define GV_QUEUEING_RETRY_AFTER_MAX_S 59u

struct gv_metric;
struct gv_proxy;
struct gv_request;

enum gv_queueing_state {
    GV_QUEUEING_FREE = 0,
    GV_QUEUEING_QUEUED,
    GV_QUEUEING_PARKED
};

/* All zero: the request has not reached the place phase. */
struct gv_queueing {
    enum gv_queueing_state state;
    bool has_readmitted;   /* it has forgotten the workers that failed it */
    bool computes_nothing; /* so it needs neither a slot nor room, and is no service */
    uint64_t tick_at_ms;   /* while it waits: until then the tick has nothing to do for it */
    struct gv_queued queued;
    struct gv_queued parked;              /* under gv_queues_parked_key(), while PARKED */
    struct gv_waiters_entry waiter;       /* see shedding.h */
    bool has_lacked_worker;               /* it was counted in unserved.h */
    struct gv_list wakeup;                /* in proxy->wakeups, under its lock */
    const char *key;                      /* borrowed from the plan: that of its first leg */
    struct gv_slice tenant;               /* borrowed from the head or the options; empty: none */
    struct gv_metric *service;            /* of the tenant; NULL: there is none */
    const char *reason;                   /* static: what it last waited for; NULL: it never has */
    char tenant_name[GV_TENANT_NAME_MAX]; /* for operators; a longer one is cut */
    struct gv_wait_limit limit;
    uint64_t began_us;     /* of the present or last wait */
    uint64_t waited_us;    /* in waits that have ended */
    uint64_t last_us;      /* the length of the last of them */
    uint64_t parked_at_ms; /* meaningful while PARKED */
};

static inline bool gv_queueing_is_waiting(const struct gv_queueing *queueing)
{
    return queueing->state != GV_QUEUEING_FREE;
}

/**
 * gv_legs_choose() for an attempt that may have to wait. Returns the error for the client, or
 * GV_PROBLEM_NONE: then the request has its workers, or gv_queueing_is_waiting() and it will be
 * woken (waiting.h).
 */
enum gv_problem gv_queueing_choose(struct gv_request *request);

/** request->plan is now that of another model. A request that waits leaves its queue, and keeps its
 * rank for gv_queueing_choose(), which must follow. */
void gv_queueing_follow_plan(struct gv_request *request);

/** The model of the plan does not serve the request now. It is counted once for each model. */
void gv_queueing_note_unserved(struct gv_request *request);

/** The request ends: it leaves its queue, and its answer counts as service. Before it is logged.
 * `is_unserved`: its client has nothing of an answer, and may try again. */
void gv_queueing_finish(struct gv_request *request, bool is_unserved);

/** GV_MESSAGE_FIRST has arrived. */
void gv_queueing_wake_firsts(struct gv_proxy *proxy);

#endif
