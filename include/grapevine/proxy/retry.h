/*
 * retry.h - the retry state machine of one request.
 *
 *               picked                      first output
 *    CHOOSING ----------> WAITING ----------------------------> RELAYING
 *      ^   |                |  |                                 |  |
 *      |   | no worker      |  | failed, no other worker yet     |  |
 *      |   v                |  v                                 |  |
 *      | ENDED <------------|-BACKOFF <--------------------------+  |
 *      |   ^                |    |                               |  |
 *      +---|----------------+----+ failed, another worker is     |  |
 *      |   |                       there                         |  |
 *      +---|-----------------------------------------------------+  |
 *          |                         broken, and can be continued   |
 *          +--------------------------------------------------------+ end, cut, client gone
 *
 * A worker that failed a request is excluded from its further attempts. When no other worker is
 * eligible, BACKOFF waits until one becomes so (a worker recovers, a circuit breaker admits a trial
 * request). Each backoff that ends without a worker counts as an attempt. When no worker can become
 * eligible, the request ends at once. There are two exceptions. An engine that is down may get the
 * request again once it is back. And a worker that throttles (it refuses for now) has not failed.
 * It may get the request again after the time that it asked for, if that is at most the longest
 * backoff.
 *
 * A request that may wait for an engine to start (`can_wait`) does not back off when its last
 * worker is lost. It returns to CHOOSING, where placement lets it wait. Its attempts in panic mode
 * are free: they are only a chance to be served sooner, and must not cost it that wait.
 *
 * An attempt that an engine refuses for now is *deferred* if the request can wait in the node. It
 * is free, its worker has not failed, and the request returns to CHOOSING.
 *
 * The status of a response is taken from its verdict (api/verdict.h), so an error event in a stream
 * counts like the HTTP status that it names. If a worker lacks the model or finds the prompt too
 * long, the request goes to another worker if one is eligible now. Otherwise the client gets that
 * error.
 *
 * A request may be what crashes workers. When GV_RETRY_CRASHES_MAX workers had received it whole
 * and died or failed on it, before their output or within it, it is sent to no further worker.
 * Planned stops and moves do not count.
 *
 * A worker that has stalled or is being drained has not failed, so the request moves (MOVE) only if
 * another worker can take it now. The old attempt becomes the standby, and stays connected until
 * the client gets output of a new one. No error reaches the client meanwhile: where the request
 * would back off or give up, it enters RETURNING, and the caller resumes the standby.
 *
 * A response with a retryable status is buffered before the next attempt (its head and a bounded
 * part of its body, for a bounded time). When no attempt is left, the client gets that response
 * instead of an error of the router.
 *
 * An answer that breaks while it is relayed goes on at another worker if the caller can continue it
 * (`can_continue`). From then on a response of a worker is never the client's as it is: it resumes
 * the answer, or the answer is cut. Attempts are counted anew from each break, because the client
 * has got something in between.
 *
 * The router may hold a worker's output back for a long time: an incomplete tool call, or a replay
 * of what the client already has. Until the client gets output of this worker, the state stays
 * WAITING, so a failure does not restart the count of attempts. But the worker counts
 * as answering (gv_retry_is_answering()), so the request leaves it only by FAILED or MOVE, as in
 * RELAYING.
 *
 * The retry budget does not limit attempts that continue an answer, nor attempts after a worker was
 * lost (it is unreachable or silent, closed the connection, or refused the API key). Such attempts
 * add no load, and a dying engine drops hundreds of requests at once.
 *
 * A leg is the upstream attempt of one request at one worker. A prefill/decode request has two:
 * leg 0 goes to the prefill worker, leg 1 to the decode worker, whose response is the client's.
 * The client gets nothing before the first output (or the end) of the response, so every failure
 * before that can be retried as a whole. This file decides, and request.c carries it out.
 *
 * Pure: no input or output, no clock, no random number, no allocation.
 */
#ifndef GV_PROXY_RETRY_H
#define GV_PROXY_RETRY_H

#include "grapevine/base/sm.h"
#include "grapevine/http/problem.h"
#include "grapevine/routing/placement/plan.h"
#include "grapevine/upstream/cause.h"

#define GV_LEG_PREFILL 0 /* with two legs */
#define GV_LEG_DECODE  1
/* Limit of responses, in ms: The wait for the text of an engine's error. Beyond: The error is
 * judged by what has come. */
#define GV_RETRY_BUFFER_MS 250
/* Limit of responses: Workers that may die on one request, in its whole life. Beyond: It is not
 * retried, since it may be what kills engines. A stream is truncated with the reason `repeated`. */
#define GV_RETRY_CRASHES_MAX 3

enum gv_retry_state {
    GV_RETRY_CHOOSING = 0,
    GV_RETRY_WAITING,
    GV_RETRY_BACKOFF,
    GV_RETRY_RELAYING,
    GV_RETRY_RETURNING,
    GV_RETRY_ENDED,
    GV_RETRY_STATE_COUNT
};

struct gv_retry_limits {
    uint32_t max_attempts; /* in total; at least 1 */
    uint64_t initial_backoff_ms;
    uint64_t max_backoff_ms; /* jitter included */
    double backoff_multiplier;
    double jitter_factor; /* 0..1: random share of a backoff */
    uint64_t total_ms;    /* from the start to the end of the request; 0: no limit */
};

enum gv_retry_event_kind {
    GV_RETRY_PICKED = 0,  /* leg_count workers were chosen, and their requests are being sent */
    GV_RETRY_NOT_PICKED,  /* no worker could be chosen; `problem` says why */
    GV_RETRY_HEAD,        /* the response of `leg` has a verdict, with `status` */
    GV_RETRY_BODY,        /* the first bytes of `leg` are ready to be sent to the client */
    GV_RETRY_HELD,        /* `leg` has output, of which the client gets nothing yet */
    GV_RETRY_END,         /* the response of `leg` is complete */
    GV_RETRY_FAILED,      /* `leg` failed by `cause` */
    GV_RETRY_MOVE,        /* leave the worker of `leg` because of `cause`, if that is possible */
    GV_RETRY_BUFFER_FULL, /* the response of `leg` is too large to be buffered */
    GV_RETRY_REFUSED,     /* the request cannot go on at any worker; `problem` says why */
    GV_RETRY_CLIENT_GONE,
    GV_RETRY_TICK /* time has passed, or the workers have changed */
};

struct gv_retry_event {
    enum gv_retry_event_kind kind;
    uint32_t leg;       /* HEAD, BODY, HELD, END, FAILED, MOVE, BUFFER_FULL */
    uint32_t leg_count; /* PICKED */
    bool is_provider;   /* PICKED: the attempt goes to a provider */
    /* The attempt does not count. PICKED: it is in panic mode, and the request could wait. FAILED:
     * the engine has refused what the node added to the request. */
    bool is_free;
    uint16_t status;     /* HEAD */
    enum gv_cause cause; /* FAILED, MOVE; HEAD: CLOSED if the verdict is GV_VERDICT_STOPPED */
    bool was_sent;       /* with CLOSED: the request was sent, and may have crashed the worker */
    bool can_continue;   /* FAILED, MOVE: what the client has of the answer can be continued */
    bool keeps_standby;  /* MOVE: the caller has set the attempt aside as the standby */
    enum gv_problem problem; /* NOT_PICKED, REFUSED */
    bool is_throttled;       /* HEAD: the worker is overloaded, and may take the request later */
    bool is_deferred;        /* HEAD: the request can wait for it; see gv_retry_may_defer() */
    bool is_unfit;           /* HEAD: this worker cannot serve the request, but another one may */
    uint64_t retry_after_ms; /* HEAD, when is_throttled: the time that the worker asks for */
    /* Of every event that may lead to a retry (HEAD, END, FAILED, MOVE, BUFFER_FULL,
     * TICK): */
    bool has_another; /* a worker is eligible that is not excluded */
    bool may_recover; /* no such worker is eligible now, but one may become so */
    bool can_wait; /* the request may wait until an engine has started, or is back from a pause */
    bool budget_spent; /* the retry budget allows no retry */
    double jitter;     /* random, in [0, 1) */
};

/* What the caller must do now, in the order of the fields. */
struct gv_retry_effects {
    int32_t failed_leg;  /* exclude its worker, and report the failure to its breaker; -1: none */
    enum gv_cause cause; /* of that failure, or of the retry */
    bool is_throttled;   /* the worker of failed_leg throttles */
    bool retry;          /* another attempt begins */
    bool is_charged;     /* take it from the retry budget */
    bool readmit;        /* the worker that throttled last may be chosen again */
    bool buffer;         /* buffer the response of buffer_leg */
    bool cancel[GV_PLAN_LEGS_MAX]; /* end this leg at once */
    bool drop_standby;             /* the standby is no longer needed: abort it */
    bool pick;                     /* choose workers */
    bool back_off;                 /* send TICK at wake_at_ms, and when the workers change */
    bool has_answer;               /* the worker of answer_leg has begun to answer */
    bool relay;                    /* send the response of relay_leg to the client, head first */
    bool resume; /* the response of relay_leg continues the answer that the client has in part */
    uint32_t relay_leg;
    bool finish;             /* the response is complete */
    bool cut;                /* the response cannot be completed: tell the client that */
    bool send_buffered;      /* send the buffered response */
    enum gv_problem problem; /* send this error, unless NONE */
    bool ended;              /* the request has ended */
};

struct gv_retry_leg {
    bool is_active;  /* sent, and neither complete, failed nor cancelled */
    uint16_t status; /* 0 before its head */
};

/* The attempt that the request is moving away from. Its members are as in struct gv_retry. */
struct gv_retry_standby {
    struct gv_retry_leg legs[GV_PLAN_LEGS_MAX];
    uint32_t leg_count;
    uint32_t answer_leg;
    uint32_t attempts; /* that counted before the move */
    uint32_t crash_count;
    enum gv_retry_state state;
    bool is_held;
    bool is_at_provider;
};

struct gv_retry {
    struct gv_sm sm;
    struct gv_retry_limits limits;
    uint64_t started_at_ms;
    uint64_t wake_at_ms; /* end of the backoff; meaningful in BACKOFF */
    uint32_t attempt;    /* 1 with the first pick; backoffs without a worker count */
    uint32_t past_count; /* attempts that do not count: before the last break, at providers, free */
    uint32_t free_count; /* all free attempts */
    bool is_free;        /* the last attempt was free */
    bool is_at_provider; /* the last attempt went to a provider */
    bool has_begun;      /* the client has got a part of the answer */
    bool is_held;        /* in WAITING: answer_leg has output, which the client has not got */
    uint32_t crash_count;
    uint32_t leg_count;
    uint32_t answer_leg;          /* whose response is the client's */
    enum gv_problem last_problem; /* of the last attempt; NONE: it failed by its status */
    enum gv_cause last_cause;     /* of the last attempt */
    bool is_buffering;            /* the response of buffer_leg is being buffered */
    bool has_buffered;            /* a whole response is buffered */
    uint32_t buffer_leg;
    uint64_t buffer_until_ms;    /* meaningful while buffering */
    uint64_t throttled_until_ms; /* when the worker that throttled last may be asked; 0: none did */
    struct gv_retry_leg legs[GV_PLAN_LEGS_MAX];
    struct gv_retry_standby standby; /* meaningful with has_standby */
    bool has_standby;
    bool is_move_futile; /* the last attempt has failed in a way that waiting will not change */
};

/** Begin in CHOOSING; the caller chooses workers first. `id` is for the flight recorder. */
void gv_retry_init(struct gv_retry *retry, struct gv_retry_limits limits, uint64_t now_ms,
                   uint64_t id);

/**
 * Handle an event that happened at `now_ms`; `*effects` says what to do. Late events of a leg that
 * is not active change nothing, nor does any event once the state is ENDED.
 */
void gv_retry_step(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                   struct gv_retry_effects *effects);

/** May the current attempt be deferred? Not without retries, once there is output, or in a move. */
bool gv_retry_may_defer(const struct gv_retry *retry);

/** Would this MOVE event begin another attempt? */
bool gv_retry_may_move(const struct gv_retry *retry, const struct gv_retry_event *event);

/** Make the standby the current attempt again. The caller ends the legs of the newer attempt. The
 * attempts of the move do not count, so the request has lost none by trying. */
void gv_retry_return(struct gv_retry *retry);

/** The caller has ended the standby, so the current attempt is the only one. Not in RETURNING. */
void gv_retry_forget_standby(struct gv_retry *retry);

/** Count the time limit of the request from `now_ms`, instead of from gv_retry_init(). */
void gv_retry_restart_clock(struct gv_retry *retry, uint64_t now_ms);

/** Move the request's deadline by `waited_ms`, since time in a queue does not count towards it. */
void gv_retry_extend_deadline(struct gv_retry *retry, uint64_t waited_ms);

enum gv_retry_state gv_retry_state(const struct gv_retry *retry);

/** Does the worker of answer_leg send output, whether or not the client gets it yet? */
bool gv_retry_is_answering(const struct gv_retry *retry);

/** Does the retry budget limit an attempt after a failure by `cause`? */
bool gv_retry_is_charged(const struct gv_retry *retry, enum gv_cause cause);

/** May the retry wait in the node? Only if its worker was lost, which is when the retry budget does
 * not apply. A worker that answers with errors seems to have room, so waiting would not help there.
 * After a wait the retry may get the lost worker again, so it must have two attempts left. */
bool gv_retry_may_wait(const struct gv_retry *retry);

/** 408, 429, 500, 502, 503, 504, 529. */
bool gv_retry_is_retryable(uint16_t status);

#endif
