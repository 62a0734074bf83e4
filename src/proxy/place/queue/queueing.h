/*
 * queueing.h - lets a request wait in the router until a worker has room for it (--admission).
 * routing/admission/ decides which requests are held, and in which order they are released
 * (queues.h). This file keeps the state of one request, and wakes it.
 *
 *                 held                         no worker is eligible
 *     FREE ----------------> QUEUED ---------------------------------> PARKED
 *      ^ |                    |  ^                held                  | ^
 *      | |                    |  +--------------------------------------+ |
 *      | +--------------------|------- no engine runs, or all are paused -+
 *      +----------------------+--- from both: placed, out of time, shed, client gone
 *
 * A waiting request holds no worker and no permit of --max-concurrent-requests, and its timeouts
 * are suspended. Whenever it is woken, it runs the place phase again. The request at the head of a
 * queue is woken by a timer, and also at the moment it becomes the head, which any thread can cause
 * (wakeups.h). The other requests are woken every GV_QUEUEING_POLL_MS.
 *
 * A request is parked while this node has no eligible worker for it. It leaves the cluster-wide
 * queue of its key, where it would block the requests of nodes that still reach workers. It keeps
 * the start time of its wait, by which queues are ordered, and any change of the workers wakes it.
 *
 * A retry may wait too, if its worker was lost: no other engine has cached the sessions of that
 * worker, so they need room like new sessions. So may one that an engine has refused for now
 * (deferral.h). One thread.
 */
#ifndef GV_PROXY_QUEUEING_H
#define GV_PROXY_QUEUEING_H

#include "grapevine/http/problem.h"
#include "grapevine/proxy/sender.h"
#include "grapevine/proxy/waiters.h"

#define GV_QUEUEING_POLL_MS 400u /* a waiting request is woken at about this interval */
/* Limit of queues, in seconds: The `Retry-After` of 429 `max_wait_exceeded`. Beyond: It says this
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
    bool has_readmitted;   /* the workers that failed this request are no longer excluded */
    bool computes_nothing; /* the request needs no room at a worker, and is not charged */
    bool is_admitted;      /* admission could have held the last attempt back */
    uint64_t tick_at_ms;   /* the proxy's tick does not wake the waiting request before this time */
    struct gv_queued queued;
    struct gv_queued parked;        /* the entry under gv_queues_parked_key(), while PARKED */
    struct gv_waiters_entry waiter; /* see shedding.h */
    bool has_lacked_worker;    /* already counted as unserved for its current model (unserved.h) */
    struct gv_list wakeup;     /* in proxy->wakeups, under its lock */
    const char *key;           /* borrowed from the plan: "pool::model" of the first leg */
    struct gv_slice tenant;    /* borrowed from the head or the options; empty: none */
    struct gv_metric *service; /* counts the tokens served to the tenant; NULL: no tenant */
    const char *reason;        /* static: what the request last waited for; NULL: it never waited */
    char tenant_name[GV_TENANT_NAME_MAX]; /* a copy of `tenant` for display; may be truncated */
    struct gv_wait_limit limit;    /* of the queue time; after a refusal, the one that caused it */
    struct gv_wait_limit patience; /* see gv_sender_patience() */
    uint64_t began_us;             /* when the current or last wait began */
    uint64_t waited_us;            /* the total length of the waits that have ended */
    uint64_t last_us;              /* the length of the last wait that has ended */
    uint64_t parked_at_ms;         /* meaningful while PARKED */
    uint64_t parked_before_ms;     /* the total length of the earlier times in that state */
};

static inline bool gv_queueing_is_waiting(const struct gv_queueing *queueing)
{
    return queueing->state != GV_QUEUEING_FREE;
}

/** Choose the workers with gv_legs_choose(), or make the request wait. Returns the error for the
 * client, or GV_PROBLEM_NONE. Without an error, either the request has its workers, or
 * gv_queueing_is_waiting() is true and the request will be woken (waiting.h). */
enum gv_problem gv_queueing_choose(struct gv_request *request);

/** If the request's model had no healthy worker now, would --worker-wait-secs let it wait? */
bool gv_queueing_can_await_engine(struct gv_request *request);

/** Could the request wait for room at its worker, or for a paused engine to return? */
bool gv_queueing_can_await_room(const struct gv_request *request);
bool gv_queueing_can_await_return(const struct gv_request *request);

/** Call this after request->plan was replaced by the plan of another model. A waiting request
 * leaves the old model's queue, but keeps the start time of its wait. gv_queueing_choose() must
 * follow. */
void gv_queueing_follow_plan(struct gv_request *request);

/** Count the request as demand that `model` could not serve (unserved.h). Further calls
 * do nothing until the model changes. */
void gv_queueing_note_unserved(struct gv_request *request, struct gv_slice model);

/** End the wait, if there is one, because the request goes on at the worker that it had. */
void gv_queueing_cancel(struct gv_request *request);

/** The request ends: take it out of its queue, or charge its output tokens to its tenant's fair
 * share. Call this before the request is logged. `is_unserved`: the client got no part of an answer
 * and may retry, so the request's place in the queue is kept for that retry. */
void gv_queueing_finish(struct gv_request *request, bool is_unserved);

/** Handle GV_MESSAGE_WAKEUP: wake the requests that now head a queue, or were shed. */
void gv_queueing_deliver_wakeups(struct gv_proxy *proxy);

#endif
