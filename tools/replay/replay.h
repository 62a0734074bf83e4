/*
 * replay.h - what the files of replay share: options, the trace, and the measured result.
 */
#ifndef REPLAY_REPLAY_H
#define REPLAY_REPLAY_H

#include "grapevine/base/addr.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/hist.h"
#include "grapevine/base/map.h"
#include "grapevine/base/prng.h"
#include "grapevine/http/uri.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/resolve.h"
#include "grapevine/upstream/http_call.h"

#define REPLAY_ROUTERS_MAX 64
#define REPLAY_WORKERS_MAX 1024
#define REPLAY_STATUS_MAX  600
#define REPLAY_RULES_MAX   16
#define REPLAY_BODY_MAX    ((size_t)256 << 20)

enum trace_format {
    TRACE_AUTO = 0,
    TRACE_CONVERSATION,
    TRACE_AGENTIC,
    TRACE_TEXT
};

enum replay_endpoint {
    REPLAY_CHAT = 0,
    REPLAY_COMPLETIONS,
    REPLAY_GENERATE
};

enum replay_spread {
    REPLAY_ROUND_ROBIN = 0, /* as with a DNS name that has several addresses */
    REPLAY_HASH             /* all requests of a session to the same router */
};

struct router {
    struct gv_uri uri;
    struct gv_endpoint *endpoint; /* borrowed from options.client */
    uint64_t sent;                /* first attempts */
};

struct options {
    const char *trace_file;
    enum trace_format format;
    struct router routers[REPLAY_ROUTERS_MAX];
    size_t router_count;
    struct gv_http_client *client; /* owned, while requests are sent */
    size_t request_max;            /* of the trace; SIZE_MAX: all */
    bool dry;     /* send no requests: only check agreement and compute possible hit rates */
    double rate;  /* requests per second; 0: the trace's own times */
    double speed; /* factor by which the trace's own times are accelerated */
    enum replay_endpoint endpoint;
    enum replay_spread spread;
    bool stream;
    uint32_t concurrency_max;
    uint64_t seed;
    double bytes_per_token;
    uint32_t prompt_max; /* longer prompts are cut to so many tokens; 0: none is */
    uint32_t output_max; /* tokens asked for at most */
    const char *model;
    const char *api_key; /* NULL: none */
    uint64_t timeout_s;
    uint32_t agreement_count;
    uint64_t quiet_ms;       /* pause before the agreement is checked */
    uint64_t pool_tokens;    /* size of a second cache for the possible hit rate; 0: none */
    uint32_t worker_count;   /* 0: as many as have answered */
    double session_spread_s; /* agentic: interval in which sessions start */
    double gap_max_s;        /* agentic: limit between two requests of a session; 0: none */
    double hit_at_least;     /* a lower hit rate makes the verdict bad; 0: any is good */
    bool json;
};

/* The ids of consecutive blocks: first, first + 1, ... An id is unique in the whole trace. */
struct run {
    uint64_t first;
    uint64_t count;
};

struct request {
    uint64_t at_us;         /* since the start of the replay; but see `follows` */
    uint64_t session;       /* a hash of the session's name, or its first unshared block */
    uint64_t prompt_tokens; /* as given in the trace */
    uint32_t output_tokens;
    size_t first_run; /* into trace.runs */
    size_t run_count;
    char *text;      /* owned; NULL unless the trace has text */
    bool has_answer; /* the blocks after its last run are those of its answer */
    bool follows;    /* sent at_us after the end of the answer to the request before it */
};

struct trace {
    enum trace_format format;
    uint32_t block_tokens;    /* 512, 64; text: none, 64 */
    struct request *requests; /* owned, in the order of at_us */
    size_t request_count, request_capacity;
    struct run *runs; /* owned */
    size_t run_count, run_capacity;
    double span_s; /* of the trace's own times */
};

/* Tokens of the trace that ideal caches would have had. */
struct possible {
    uint64_t tokens;
    uint64_t infinite_tokens; /* cached, when nothing is ever evicted */
    uint64_t pooled_tokens;   /* cached, in one cache of options.pool_tokens */
    uint64_t routed_tokens;   /* cached, if the chosen workers had never evicted anything: measures
                                 routing alone */
};

/* X(NAME, "name") */
#define CALL_OUTCOME_LIST(X)                                                                       \
    X(OK, "ok")                                                                                    \
    X(REFUSED, "connection refused")                                                               \
    X(NO_ANSWER, "closed before any byte")                                                         \
    X(CUT, "cut in the middle")                                                                    \
    X(BAD_HTTP, "answer is not HTTP")                                                              \
    X(STATUS, "status is not 200")                                                                 \
    X(TIMEOUT, "timed out")                                                                        \
    X(LOCAL, "no memory or descriptors here")

enum call_outcome {
#define CALL_OUTCOME_ENUM(name, text) CALL_##name,
    CALL_OUTCOME_LIST(CALL_OUTCOME_ENUM)
#undef CALL_OUTCOME_ENUM
    CALL_OUTCOME_COUNT
};

struct worker_totals {
    char name[256];
    uint64_t requests;
    uint64_t prompt_tokens;
};

struct rule_totals {
    char name[32];
    uint64_t requests;
};

struct measured {
    uint64_t sent;
    uint64_t finished;
    uint64_t retries; /* at another router: connection refused, or closed before any byte */
    uint64_t held;    /* times that --concurrency-max delayed a request */
    uint64_t peak;    /* most requests in flight at the same time */
    uint64_t outcomes[CALL_OUTCOME_COUNT];
    uint64_t statuses[REPLAY_STATUS_MAX]; /* of answers that were not 200 */
    uint64_t prompt_tokens;               /* as reported by the engines */
    uint64_t cached_tokens;
    uint64_t without_usage; /* 200, but no token counts in it */
    uint64_t *holders; /* owned; per request, a hash of the worker that has its prompt cached; 0:
                          unknown */
    struct gv_hist first_us; /* from the planned time to the first event */
    struct gv_hist total_us;
    struct worker_totals workers[REPLAY_WORKERS_MAX];
    size_t worker_count;
    struct rule_totals
        rules[REPLAY_RULES_MAX]; /* why the worker was chosen, when the router says */
    size_t rule_count;
    double took_s;
    uint64_t asked; /* agreement */
    uint64_t agreed;
    uint64_t unanswered;
};

/* trace.c */
/** Read the file. False: a message was printed. */
bool trace_read(struct trace *trace, const struct options *options);
void trace_free(struct trace *trace);

/** Add a request whose prompt is a shared prefix and the session's own blocks. false: no memory. */
bool trace_add(struct trace *trace, struct request request, struct run shared, struct run own);

/** Order the requests by time, then as they were added. */
void trace_sort(struct trace *trace);

/** Make room for `wanted` items of `bytes` each. false: no memory, and the array is unchanged. */
bool grow_array(void **items, size_t *capacity, size_t wanted, size_t bytes);

/* text.c: request bodies. Equal block ids give equal text. */
/** Append the JSON body of a request for the endpoint. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err text_body(const struct trace *trace, const struct request *request,
                                  const struct options *options, struct gv_buf *out);
const char *text_target(enum replay_endpoint endpoint);

/* possible.c */
/** Compute what the trace allows. False: out of memory. */
bool possible_count(const struct trace *trace, const struct options *options,
                    struct possible *possible);
/** Set routed_tokens, from the chosen workers. False: out of memory. */
bool possible_count_routed(const struct trace *trace, const uint64_t *holders,
                           struct possible *possible);

/* call.c: one POST on a connection of its own. */
struct call_result {
    enum call_outcome outcome;
    uint16_t status;
    uint64_t first_at_us; /* gv_clock_us() of the first event; 0: none */
    uint64_t end_at_us;
    bool has_usage;
    uint64_t prompt_tokens;
    uint64_t cached_tokens;
    char worker[256]; /* "": unknown */
    uint64_t holder; /* hash of the worker that has the prompt cached: of a pair, the prefill one */
    char rule[32];   /* why the worker was chosen; "": unknown */
    struct gv_slice body; /* borrowed; empty for streams */
};
typedef void (*call_fn)(void *owner, const struct call_result *done);
struct call_request {
    size_t router; /* index in options.routers */
    const char *target;
    struct gv_slice body; /* copied */
};
/** Send the request. `on_done` is called exactly once, never from inside this function. Errors:
 * GV_ENOMEM, GV_EFULL; then it is not called. */
GV_MUST_USE enum gv_err call_start(const struct options *options, const struct call_request *ask,
                                   call_fn on_done, void *owner);

/* drive.c: sends the trace. `on_done` is called once, after the last answer. */
struct drive;
typedef void (*drive_fn)(void *owner);
GV_MUST_USE enum gv_err drive_start(struct gv_loop *loop, struct options *options,
                                    const struct trace *trace, struct measured *measured,
                                    drive_fn on_done, void *owner);

/* agree.c: checks whether all routers would choose the same worker. */
GV_MUST_USE enum gv_err agree_start(struct gv_loop *loop, struct options *options,
                                    const struct trace *trace, struct measured *measured,
                                    drive_fn on_done, void *owner);

/* report.c */
/** Print the result. Returns the program's exit code: 0 if the verdict is good. */
int report_print(const struct options *options, const struct trace *trace,
                 const struct possible *possible, const struct measured *measured);

#endif
