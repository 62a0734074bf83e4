/*
 * fallback.h - which of the models behind a name (names.h) serves a request?
 *
 * The preferred model does, unless it has no worker or its queue is too long. A request that
 * changes its model loses the cache of its history, so overflow moves whole sessions:
 *
 *                     admission holds it, and the wait exceeds the rule's limit
 *     PREFERRED MODEL ---------------------------------------------------------> FALLBACK
 *                     <---------------------------------------------------------
 *                       its cache there is cold and admission has room for it,
 *                       or the fallback cannot take it
 *
 * Only a request that admission holds (admission.h) leaves a model that has workers. So new and
 * suspended sessions leave, and running ones stay. The request's session (sessions.h) tells every
 * node which model had its last turn.
 *
 * The caller calls gv_fallback_locate() once, and gv_fallback_pick() before each try to place the
 * request and when it has just joined a queue. The proxy, `vinectl explain` and the laboratory all
 * do. Pure; any thread.
 */
#ifndef GV_ROUTING_FALLBACK_H
#define GV_ROUTING_FALLBACK_H

#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/placement/placement.h"

/* Why a fallback serves a request, or why none does although one was due.
 * X(NAME, "name in logs", "what it means") */
#define GV_FALLBACK_REASON_LIST(X)                                                                 \
    X(NONE, "", "")                                                                                \
    X(WAIT, "wait", "the queue time of the preferred model exceeds the limit")                     \
    X(SESSION, "session", "the session is at the fallback, and its cache there is warm")           \
    X(NO_ROOM, "no_room", "the session could return, but the preferred model is at capacity")      \
    X(NO_WORKER, "no_worker", "the preferred model has no worker for the request")                 \
    X(RETURNED, "returned", "the session returns from a fallback")                                 \
    X(UNAVAILABLE, "unavailable", "the fallback throttles, fails, is full, or lacks this API")     \
    X(TOO_LONG, "too_long", "the fallback's context is too short")                                 \
    X(STORED, "stored_response", "the fallback has stored the response that is continued")         \
    X(SIGNED, "signed_reasoning", "signed reasoning binds the session to its model")               \
    X(REJECTED, "rejected", "the fallback has rejected the session, or rejects such a history")

enum gv_fallback_reason {
#define GV_FALLBACK_ENUM(name, text, meaning) GV_FALLBACK_##name,
    GV_FALLBACK_REASON_LIST(GV_FALLBACK_ENUM)
#undef GV_FALLBACK_ENUM
    GV_FALLBACK_REASON_COUNT
};

const char *gv_fallback_reason_name(enum gv_fallback_reason reason);
const char *gv_fallback_reason_meaning(enum gv_fallback_reason reason);

/* One of the models that can serve a request: an "option". */
struct gv_planned_model {
    struct gv_plan plan; /* owned; empty for the current option, whose plan the caller has */
    struct gv_name_choice choice;    /* choice.model points to `model` */
    char model[GV_WORKER_MODEL_MAX]; /* without the adapter */
    bool is_closed;                  /* the request must not be sent to this model now */
    bool rejects_history;      /* a provider's model that is known to reject what the prompt has */
    uint8_t session_bit;       /* of a provider's model in gv_session.rejections; else 0 */
    uint64_t limited_until_ms; /* a tenant's limit refuses it until then; monotonic clock */
};

/* An option, and why the request has it. */
struct gv_fallback_choice {
    uint32_t option;
    enum gv_fallback_reason reason;
};

/* What overflow needs beside gv_plan.session. */
struct gv_fallback_session {
    bool is_signed;    /* the prompt has reasoning that a provider would verify */
    bool is_encrypted; /* an engine has refused that reasoning, because a provider encrypted it */
    uint32_t option;   /* where its last turn went; 0 if that is not known */
};

/* A request whose model is to be picked. All pointers are borrowed. */
struct gv_fallback_request {
    const struct gv_placement *placement;
    const struct gv_registry_view *view;
    struct gv_queues *queues;               /* NULL: no request waits */
    struct gv_placement_query query;        /* query.plan is the plan of the current option */
    const struct gv_planned_model *options; /* the preferred one first */
    uint32_t count;
    struct gv_fallback_choice current;
    struct gv_fallback_session session;
    const struct gv_queued *held; /* its entry in the current model's queue; NULL: it has none */
    uint64_t waited_ms;           /* for the current model */
    bool may_await_worker;        /* it may wait until the preferred model has a worker */
};

/** Find where the session of a new request is, and set request->session.option. Returns the option
 * with which the request begins. A fallback's cache counts as warm for `stay_ms` after a turn; with
 * 0, each request is decided by itself. */
struct gv_fallback_choice gv_fallback_locate(struct gv_fallback_request *request, uint64_t stay_ms);

/** The option to use now. */
struct gv_fallback_choice gv_fallback_pick(const struct gv_fallback_request *request);

/** The current model has no worker left for the request. Can the request change to another one? */
bool gv_fallback_has_other(const struct gv_fallback_request *request);

#endif
