/*
 * access_log.h - the access log and the request metrics of /metrics.
 *
 * Any thread.
 */
#ifndef GV_PROXY_ACCESS_LOG_H
#define GV_PROXY_ACCESS_LOG_H

#include "grapevine/api/prompt.h"
#include "grapevine/api/spent.h"
#include "grapevine/api/verdict.h"
#include "grapevine/base/addr.h"
#include "grapevine/base/metric.h"
#include "grapevine/http/head.h"
#include "grapevine/proxy/retry.h"
#include "grapevine/proxy/telemetry/attainment.h"
#include "grapevine/routing/policy/decision.h"

#define GV_ACCESS_LOCAL GV_API_COUNT /* the index of requests that the router answers itself */

/* What delays a request in this router before a worker gets it. */
enum gv_access_stage {
    GV_STAGE_WAIT = 0, /* waiting for admission */
    GV_STAGE_DECIDE,   /* reading and hashing the body, and choosing a worker */
    GV_STAGE_CONNECT,  /* opening a connection, unless one was idle */
    GV_STAGE_TOTAL,    /* from the last byte of the request until it is sent to a worker */
    GV_STAGE_COUNT
};

/* What a client speaks. */
enum gv_access_protocol {
    GV_ACCESS_HTTP_1_0 = 0,
    GV_ACCESS_HTTP_1_1,
    GV_ACCESS_HTTP_2,
    GV_ACCESS_PROTOCOL_COUNT
};

/* See enum gv_access_stage. */
struct gv_access_delays {
    uint64_t wait_us;
    uint64_t decide_us;
    uint64_t connect_us; /* of the last attempt */
    uint64_t total_us;
    bool is_whole; /* it was sent to one worker, once: all four times are valid */
};

/* How a request has ended. */
enum gv_outcome {
    GV_OUTCOME_OK = 0,      /* the client got a whole answer */
    GV_OUTCOME_CUT,         /* the response broke off after its head */
    GV_OUTCOME_CLIENT_GONE, /* the client disconnected */
    GV_OUTCOME_REFUSED, /* REFUSED to ABORTED: the engine's own error; see enum gv_verdict_kind */
    GV_OUTCOME_REJECTED,
    GV_OUTCOME_FAILED,
    GV_OUTCOME_ABORTED,
    GV_OUTCOME_PROBLEM /* the router answered with an error */
};

/* One request that has ended. */
struct gv_access_record {
    uint32_t api; /* enum gv_api, or GV_ACCESS_LOCAL */
    struct gv_slice method;
    struct gv_slice path; /* without query */
    uint16_t status;      /* sent to the client; 499: it disconnected before */
    enum gv_outcome outcome;
    enum gv_problem problem; /* with GV_OUTCOME_PROBLEM */
    const char *worker;      /* URL of the worker that answered; "" none */
    const char *prefill;     /* URL; "" none */
    const char *key;         /* "pool::model" of its worker or queue; "" or NULL none */
    const char *asked_model; /* the name in the request, if a rule applies to it; else NULL */
    const char *model_rule;  /* with `asked_model`: the name of that rule, which may be a pattern */
    const char *chosen_model;           /* with `asked_model`: the model that the rule chose */
    const char *fallback_reason;        /* static; NULL without `asked_model` */
    bool expects_aborts;                /* a trainer aborts rollouts in every step */
    bool is_fallback;                   /* the first choice had no worker, or too long a queue */
    const struct gv_decision *decision; /* that chose the worker; NULL none */
    const struct gv_decision *prefill_decision; /* NULL none */
    int32_t rank, prefill_rank;                 /* with these decisions: see gv_leg_rank() */
    enum gv_skip skip;                          /* why the prefill was skipped */
    uint64_t
        predicted_tokens; /* cached at the worker that computes the prompt, as the trie predicts */
    uint64_t cached_tokens; /* as the engine reported */
    bool has_cached;        /* the engine reported them */
    struct gv_spent spent;
    const char *recomputed; /* see prefill_causes.h; may be NULL */
    struct gv_slice model;  /* as workers list it; empty: none */
    struct gv_access_delays delays;
    const char *priority;     /* its priority class, static; NULL: it was not placed */
    const char *queue_reason; /* static: what it waited for in the router; NULL: it did not */
    uint64_t queue_us;
    struct gv_ttft_reading ttft;
    uint64_t streamed_tokens; /* of a stream that one worker made; else 0 */
    uint64_t first_byte_us;   /* from the request's last byte; 0: none came */
    uint64_t total_us;
    uint64_t body_bytes; /* sent to the client */
    uint32_t retry_count;
    const char *request_id;
    uint32_t session;    /* its id; 0: none */
    const char *tenant;  /* owner of the API key, or as a trusted header says; "" none */
    const char *api_key; /* its name or digest; "" or NULL none */
    struct gv_addr client;
    enum gv_access_protocol protocol;
    bool is_late_bill; /* only the tokens of a request counted earlier; see background.h */
    bool is_routine;   /* a successful readiness probe: logged at debug level only */
};

/** The outcome of a request whose client has got a whole response with this verdict. */
enum gv_outcome gv_access_outcome_of(enum gv_verdict_kind verdict);

/** "ok", "cut", "refused", ..., or the code of the problem; static. */
const char *gv_access_outcome_name(const struct gv_access_record *record);

/** Count and log a request that has ended. */
void gv_access_write(const struct gv_access_record *record);

/** Count a leg that failed at `worker`. */
void gv_access_upstream_error(const char *worker, enum gv_cause cause);

/** Count a retry after a failure by `cause`. */
void gv_access_retry(enum gv_cause cause);

/** Count a decision. */
void gv_access_decision(enum gv_pool pool, const struct gv_decision *decision);

/** Count a request of a tenant that has a rate limit. */
void gv_access_tenant(const char *tenant, bool is_admitted);

/** Count an HTTP/2 connection that ended because of what its client sent; `why` is static. */
void gv_access_http2_end(const char *why);

/** The mean time between the tokens of a stream; 0: not known. It is computed from the times of the
 * first and the last byte, so that the clock need not be read for each token. */
double gv_access_between_tokens_us(const struct gv_access_record *record);

#endif
