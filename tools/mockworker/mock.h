/*
 * mock.h - the structures that the files of mockworker share.
 *
 * A process (struct mock) has one or more workers, each a simulated engine on its own port. A
 * connection (conn.c) has one request at a time, which api.c dispatches. A request that generates
 * tokens is a job (job.c): the engine (engine.c) decides when its tokens exist, and answer.c writes
 * them, or turns/ if the answer reasons or calls tools. Everything runs on one event loop.
 *
 * What an engine does is copied from real ones: tests/engines/blackbox checks both with one table.
 */
#ifndef MOCKWORKER_MOCK_H
#define MOCKWORKER_MOCK_H

#include "engine.h"
#include "grapevine/api/prompt.h"
#include "grapevine/base/buf.h"
#include "grapevine/http/head.h"
#include "grapevine/http/parser.h"
#include "grapevine/net/listener.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/timer.h"
#include "grapevine/upstream/http_call.h"
#include "kv_events.h"
#include "profile.h"
#include <jansson.h>

#define MOCK_WORKERS_MAX     256
#define MOCK_MODELS_MAX      2048
#define MOCK_FAULTS_MAX      8            /* pending, per worker */
#define MOCK_BODY_BYTES_MAX  (64U << 20)  /* of a request */
#define MOCK_REPLY_BYTES_MAX (256U << 20) /* of one answer */
#define MOCK_RANKS_MAX       PROFILE_RANKS_MAX
#define MOCK_PREFILLS_MAX    4096 /* bootstrap ports that one process calls */
#define MOCK_ROOMS_MAX       1024 /* bootstrap rooms of one request */
#define MOCK_NO_LIMIT        UINT32_MAX

enum mock_role {
    MOCK_REGULAR = 0,
    MOCK_PREFILL,
    MOCK_DECODE
};

/* The engine whose paths and behaviour it has. */
enum mock_kind {
    MOCK_SGLANG = 0,
    MOCK_VLLM,     /* reports its capacity and load in /metrics only */
    MOCK_OPENAI,   /* has only /v1/models */
    MOCK_TRTLLM,   /* hands its statistics out once */
    MOCK_LLAMACPP, /* has /props and /slots, and /metrics only on request */
    MOCK_OLLAMA    /* has neither /health nor /metrics */
};

enum sigterm_effect {
    SIGTERM_CUTS = 0,    /* the process ends at once */
    SIGTERM_DRAINS,      /* /health says 503; it serves old and new requests until it has none */
    SIGTERM_ABORTS,      /* the port closes, and all answers end as aborted */
    SIGTERM_FREEZES,     /* the port closes, and answers stand still until their clients leave */
    SIGTERM_CUTS_STREAMS /* the same, but streams that have begun break off */
};

#define API_BIT(api) (1u << (api))

/* How a kind of engine answers. Sets of APIs have an API_BIT() for each. */
struct dialect {
    const char *owner;            /* "owned_by" of its models */
    unsigned early_head_apis;     /* a stream begins before the prompt is computed */
    unsigned early_finish_apis;   /* the finish reason is in the event of the last token */
    unsigned model_checking_apis; /* an unknown model gets 404 */
    bool has_generate;            /* the path /generate */
    bool says_incomplete;         /* of a response that has reached its token limit */
    bool hides_cached_tokens;
    enum sigterm_effect on_sigterm;
};

enum mock_fault_kind {
    MOCK_FAULT_NONE = 0,
    MOCK_FAULT_REFUSE,            /* the port is closed, open connections are reset */
    MOCK_FAULT_ERROR,             /* answer `status` */
    MOCK_FAULT_HANG_BEFORE_HEAD,  /* never answer */
    MOCK_FAULT_HANG_MID_STREAM,   /* stop after `after_bytes` of the body */
    MOCK_FAULT_CLOSE_BEFORE_HEAD, /* close without an answer */
    MOCK_FAULT_CLOSE_MID_STREAM,  /* close after `after_bytes` of the body */
    MOCK_FAULT_SLOW,              /* begin to answer `ms` later */
    MOCK_FAULT_BAD_HTTP,          /* answer with bytes that are not HTTP */
    MOCK_FAULT_HEALTH_DOWN,       /* health checks get `status` */
    MOCK_FAULT_BAD_LENGTH,        /* answer with a Content-Length that is not a number */
    MOCK_FAULT_COUNT
};

/* Why a rank starts no request. */
/* The APIs in which the engine, or a proxy in front of it, ignores the rank that a request names.
 */
enum mock_ignored_ranks {
    MOCK_IGNORES_NONE = 0,
    MOCK_IGNORES_RESPONSES, /* as vLLM 0.32 does */
    MOCK_IGNORES_ALL
};

enum mock_hold {
    MOCK_HOLD_NONE = 0,
    MOCK_HOLD_FROZEN, /* its scheduler has stopped */
    MOCK_HOLD_FULL    /* its KV cache awaits transfers; its scheduler still counts what waits */
};

struct mock_fault {
    enum mock_fault_kind kind;
    uint64_t count; /* requests that it still applies to; UINT64_MAX: all until a reset */
    uint16_t status;
    uint64_t after_bytes;
    uint64_t ms;
};

struct mock_options {
    const char *hang_on; /* the text of a request that freezes its engine; NULL: none */
    const char *host;
    uint16_t port; /* of the first worker; 0: the kernel chooses */
    uint32_t worker_count;
    const char *models[MOCK_MODELS_MAX]; /* borrowed; the first is the served model */
    size_t model_count;
    bool strict_model;           /* 404 for a model that is not in the list, in every API */
    uint32_t adapter_count;      /* that it lists from the start */
    const char *resolved_prefix; /* of the adapters that its LoRA resolver finds, or NULL */
    struct profile profile;
    uint32_t event_tokens;        /* in each event of a stream but the first; at least 1 */
    struct engine_limits engine;  /* with --speed applied */
    uint64_t kv_tokens;           /* KV memory; 0: no limit */
    uint64_t shared_store_tokens; /* 0: the engines share no KV store */
    enum write_policy write_policy;
    uint64_t reported_tokens; /* capacity of the KV memory in its metadata; 0: the true one */
    uint32_t output_tokens;   /* if the request has no limit */
    uint32_t output_tokens_max;
    uint32_t max_running;     /* requests at once, per rank */
    uint32_t max_queued;      /* requests that may wait, or MOCK_NO_LIMIT */
    uint64_t context_tokens;  /* prompts must be shorter; 0: no limit */
    uint32_t template_tokens; /* with which every chat begins */
    uint64_t keep_alive_ms;   /* of silence before a comment in a stream; 0: none */
    uint64_t sleep_idle_ms;   /* llama.cpp; 0: it never sleeps */
    bool lacks_slots;
    const char *task; /* "embed" or "classify" for a pooling model; NULL: it generates too */
    bool lacks_stats;
    bool has_metrics; /* llama.cpp */
    bool hangs_on_sigterm;
    bool hides_cached_tokens;
    bool tells_cached_tokens; /* vLLM, as the next two */
    bool is_dev_mode;
    bool has_store;
    bool lacks_store;        /* it stores no responses */
    bool is_older_vllm;      /* 0.32 */
    bool takes_token_ids;    /* vLLM does so only with its option */
    bool ignores_token_ids;  /* that a request has in place of its messages */
    bool exact_tokens;       /* the template and the tokenizer apply even without a script */
    bool counts_on;          /* completions go on with the numbers of their prompt */
    const char *ledger_path; /* NULL: it writes no ledger */
    const char *turns_path;  /* NULL: it starts without a script */
    const char *answer;      /* of every turn; NULL: the script decides */
    enum mock_role role;
    enum mock_kind kind;
    uint32_t dp_size;        /* data-parallel ranks, each with the limits of `engine` */
    uint16_t bootstrap_port; /* of the first worker; 0: the kernel chooses */
    uint16_t peer_port;      /* of the first worker's first rank; 0: the engines do not pull */
    bool has_kv_events;
    uint16_t kv_events_port; /* of the first worker, two for each rank; 0: the kernel chooses */
    uint64_t pd_timeout_ms;
    bool vllm;           /* prefill and decode use kv_transfer_params instead of bootstrap rooms */
    const char *api_key; /* NULL: none needed */
    const char *admin_key; /* for SGLang's admin paths; NULL: they take api_key */
    const char *tls_cert;  /* NULL: plain HTTP; the bootstrap port never has TLS */
    const char *tls_key;
    const char *tls_client_ca; /* NULL: clients need no certificate */
};

/* See turns/turns.h. All are owned, and NULL without a script. */
struct turns {
    json_t *script;
    json_t *breaks;  /* that wait for an answer */
    json_t *answers; /* the log */
};

struct mock {
    struct mock_options options;
    struct gv_loop *loop;                            /* owned */
    struct gv_http_client *client;                   /* owned: for the requests of decode engines */
    struct gv_endpoint *prefills[MOCK_PREFILLS_MAX]; /* of `client` */
    uint32_t prefill_count;
    struct gv_tls *tls;              /* owned; NULL: plain */
    struct gv_prompt_reader *reader; /* owned */
    struct gv_buf prompt;            /* owned: canonical text of the request being read */
    struct gv_buf history_prefix; /* owned: what precedes an earlier answer in a canonical prompt */
    struct mock_worker *workers;  /* owned; options.worker_count of them */
    struct turns turns;
    struct shared_store shared_store;
    uint64_t next_id;      /* of requests */
    int ledger;            /* the file of --ledger, open until the process ends; -1: none */
    uint64_t ledger_count; /* jobs in it */
};

struct mock_stats {
    uint64_t adapter_requests; /* jobs that were computed with a LoRA adapter */
    uint64_t hangs;            /* by --hang-on */
    uint64_t requests;         /* to serving endpoints */
    uint64_t finished;
    uint64_t aborted; /* by the client's disconnect or by /abort_request */
    uint64_t in_flight;
    uint64_t prompt_tokens;
    uint64_t cached_tokens;
    uint64_t loaded_tokens; /* the part of them that came from the shared store */
    uint64_t output_tokens;
    uint64_t pulled_tokens; /* from peers */
    uint64_t health_requests;
    uint64_t connections;     /* accepted */
    uint64_t aborts;          /* requests to /abort_request */
    uint64_t stored_requests; /* to /v1/responses/ID */
    uint64_t rank_requests[MOCK_RANKS_MAX];
    uint64_t rank_refusals; /* of requests for a rank that it lacks or has lost */
    uint64_t rank_tests;
};

/* Tokens of the prompts of one rank, since the engine's start. */
struct mock_lookups {
    uint64_t received_tokens; /* with several ranks, only of requests that have named this one */
    uint64_t waiting_tokens;  /* of requests that were not scheduled yet */
    uint64_t queried_tokens;  /* of those that were; the sum of the next three */
    uint64_t device_tokens;
    uint64_t external_tokens; /* from the host, or from a prefill engine */
    uint64_t computed_tokens;
    uint64_t generated_tokens;
};

/* How the ranks differ from those of --dp-size, which is the most that an engine can have. Zeros
 * are an engine that has always had all of them. */
struct mock_live_ranks {
    uint32_t count;    /* that it has now */
    uint32_t launched; /* that it had at its start */
    uint32_t reported; /* the most that it has had; their gauges stay */
    uint32_t first;    /* the number of the first in the whole engine */
    bool is_rust;      /* vLLM's Rust frontend takes those numbers in requests too */
    bool is_lost[MOCK_RANKS_MAX];
};

struct mock_worker {
    struct mock *mock;                      /* borrowed */
    struct gv_listener *listener;           /* owned; NULL while refusing */
    struct gv_listener *bootstrap_listener; /* owned; prefill role only */
    struct gv_timer *timer;                 /* owned: for the next event of any kind */
    uint16_t port;
    uint16_t bootstrap_port;
    char name[72];                               /* "127.0.0.1:9001" */
    struct engine *ranks;                        /* owned: one for each data-parallel rank */
    uint32_t rank_turn;                          /* for profile_choose_rank() */
    struct kv_events *kv_events[MOCK_RANKS_MAX]; /* owned; NULL: none are published */
    struct gv_list conns;                        /* struct conn by `link`, owned by their streams */
    struct gv_list jobs;                         /* struct job by `link` */
    struct gv_list rooms; /* struct room by `link`: announced by prefill requests */
    struct mock_fault faults[MOCK_FAULTS_MAX];
    size_t fault_count;
    uint64_t refuse_until_us;            /* ENGINE_NEVER: until reset */
    bool is_scaling;                     /* it refuses all but /health */
    bool is_paused;                      /* new jobs are held */
    bool is_asleep;                      /* it was paused by /sleep */
    bool is_stopping;                    /* after SIGTERM */
    char weight_version[64];             /* of the last update; "": there was none */
    uint64_t used_at_us;                 /* when the model was last needed */
    bool is_connected[MOCK_WORKERS_MAX]; /* for pulls, since its start */
    struct mock_stats stats;
    struct mock_lookups lookups[MOCK_RANKS_MAX]; /* of the jobs that were released */
    enum mock_hold holds[MOCK_RANKS_MAX];
    enum mock_ignored_ranks ignored_ranks;
    struct mock_live_ranks live;
    bool is_frozen; /* it computes nothing, and reports the following figures of each rank */
    struct sched_load frozen_loads[MOCK_RANKS_MAX];
    struct mock_lookups frozen_lookups[MOCK_RANKS_MAX];
    uint64_t started_wall_ms;
    uint64_t generation;     /* grows with each restart */
    char *last_head;         /* owned: JSON text of the last serving request; NULL: none */
    struct gv_buf last_body; /* owned */
    json_t *responses;       /* owned: what /v1/responses has stored, by id; NULL: nothing */
    json_t *former_adapters; /* owned: those that were unloaded, likewise */
    json_t *adapters;        /* owned: paths of LoRA adapters by name */
};

enum conn_state {
    CONN_READING = 0, /* a request, or idle */
    CONN_DELAYED,     /* the request is complete and starts at resume_at_us */
    CONN_ANSWERING,   /* a job or a room is under way, or a fault has stopped the answer */
    CONN_CLOSING
};

struct conn {
    struct gv_list link;
    struct mock_worker *worker; /* borrowed */
    struct gv_stream *stream;   /* owned until its on_closed */
    struct gv_parser *parser;   /* owned */
    struct gv_buf unread;       /* owned: bytes that follow the current request */
    struct gv_buf body;         /* owned: of the current request */
    struct gv_buf out;          /* owned: the answer's bytes not yet sent */
    char *head_json;            /* owned: the current request's head, for stats */
    char *target;               /* owned */
    char *authorization;        /* owned; NULL without */
    char *request_id;           /* owned; NULL without */
    uint64_t rank;              /* that the head names; 0 without */
    bool has_rank;
    bool has_bad_rank; /* that header is no number */
    enum gv_method method;
    enum conn_state state;
    bool complete; /* the parser has read a whole request */
    bool keep_alive;
    bool http_1_0;           /* no chunked encoding; the answer ends with the connection */
    bool chunked;            /* encoding of the present answer */
    bool bootstrap;          /* accepted at the bootstrap port */
    bool serving;            /* counted in stats.in_flight */
    bool aborted;            /* by /abort_request */
    bool stopped;            /* a fault has ended the answer; the rest of it is dropped */
    struct mock_fault fault; /* of the current request */
    uint64_t sent_body_bytes;
    uint64_t resume_at_us; /* CONN_DELAYED; or the deadline of waiting_room */
    bool waiting;          /* for the room below */
    uint64_t waiting_room;
    struct job *job; /* NULL, or the job that answers here */
};

/* conn.c: bytes to requests, answers to bytes. */
void conn_accept(struct mock_worker *worker, struct gv_stream *stream, bool bootstrap);
/** Answer with a whole body, e.g. conn_reply(conn, 200, "text/plain", slice). */
void conn_reply(struct conn *conn, uint16_t status, const char *type, struct gv_slice body);
/** Answer with JSON; `json` is moved. */
void conn_reply_json(struct conn *conn, uint16_t status, json_t *json);
/** Answer with an error as engines format it. */
void conn_error(struct conn *conn, uint16_t status, const char *message);
/** Send bytes (may be empty) that are not an HTTP response, then close the connection or stay
 * silent.
 */
void conn_send_raw(struct conn *conn, struct gv_slice bytes, bool close);
/* A stream of server-sent events: head, chunks (one per call), flush of what is buffered, end. */
void conn_stream_begin(struct conn *conn);
void conn_stream(struct conn *conn, struct gv_slice bytes);
void conn_stream_flush(struct conn *conn);
void conn_stream_end(struct conn *conn);
/** Read the next request. Call it after an answer that was not given from api_handle(). */
void conn_resume(struct conn *conn);
/** Close every connection of the worker with a reset. */
void conn_reset_all(struct mock_worker *worker);
/** Close the connections that have no job and are not closing yet. */
void conn_close_idle(struct mock_worker *worker);
/** Close the connections whose answers hang as ordered. */
void conn_close_stopped(struct mock_worker *worker);

/* dialect.c: the kind of an engine. */
const struct dialect *dialect_of(const struct mock_worker *worker);
/** Do its answers to chats, completions and messages leave out the cached tokens? */
bool worker_hides_cached_tokens(const struct mock_worker *worker);
bool worker_is_older_vllm(const struct mock_worker *worker);
bool worker_is_newest_vllm(const struct mock_worker *worker);
bool worker_is(const struct mock_worker *worker, enum mock_kind kind);

/* operator.c: aborts, pauses and SIGTERM. */
void operator_abort_one(struct conn *conn);
void operator_abort_many(struct conn *conn);
void operator_pause(struct conn *conn);
void operator_resume(struct conn *conn);
void operator_update_weights(struct conn *conn);
const char *operator_weight_version(const struct mock_worker *worker);
void operator_reply_weight_info(struct conn *conn);
void operator_set_scaling(struct conn *conn, struct mock_worker *worker);
bool operator_refuses_while_scaling(struct conn *conn, struct gv_slice path);
void operator_reply_is_paused(struct conn *conn);
void operator_reply_is_sleeping(struct conn *conn);
/** This engine alone takes no more requests. */
void operator_shut_down(struct mock_worker *worker);
/** Do what this kind of engine does on SIGTERM. */
void operator_terminate(struct mock *mock);
/** After SIGTERM, stop the loop when all answers are sent. Called by the worker's timer. */
void operator_end_if_done(struct mock_worker *worker);

/* api.c: dispatches requests to endpoints. */
void api_handle(struct conn *conn);
/** Start a request that a fault has delayed. */
void api_resume(struct conn *conn);

/** Is this a router's canary? It is no job, so that it takes no fault and changes no statistics. */
bool canary_is(const struct conn *conn);
/** Respond to a canary, or delay it while it would wait in the engine. */
void canary_reply(struct conn *conn);
uint32_t canary_count_waiting(const struct mock_worker *worker, uint32_t rank);

/* ranks.c: the data-parallel rank that a request names. */
/** Respond if the rank is no number, or if this is a router's test of that. Like a canary,
 * such a request is no job. Returns whether it has responded. */
bool ranks_answer(struct conn *conn);
/** The worker's `live` ranks, with --dp-size in place of zeros. */
struct mock_live_ranks ranks_live(const struct mock_worker *worker);
/** The number of rank `place` in reports. */
unsigned ranks_number(const struct mock_worker *worker, uint32_t place);
/** The place in `ranks` of the rank in the request's head, or 0. */
uint32_t ranks_named_place(const struct conn *conn);
/** Handle POST /_mock/ranks. false: it names a rank beyond --dp-size. */
bool ranks_control(struct mock_worker *worker, const json_t *order);

/* kinds.c: paths that only some kinds of engine have. */
void kinds_reply_props(struct conn *conn);
void kinds_reply_slots(struct conn *conn);
void kinds_reply_slot_metrics(struct conn *conn);
void kinds_reply_statistics(struct conn *conn);
void kinds_reply_root(struct conn *conn);
void kinds_reply_tags(struct conn *conn);
void kinds_reply_vllm_config(struct conn *conn);
/** The name under which the engine lists `model`; the caller owns it. */
json_t *kinds_listed_name(const struct mock_worker *worker, const char *model);

/* store.c: stored responses. */
/** Store a response, which is JSON text. `ready_at_ms`: when one in the background is complete. */
void store_put(struct mock_worker *worker, const char *id, struct gv_slice response,
               uint64_t ready_at_ms);
/** Keep `messages` with the stored response `id`, for requests that follow it. */
void store_put_messages(struct mock_worker *worker, const char *id, json_t *messages);
const json_t *store_find_messages(struct mock_worker *worker, const char *id);
bool store_has(struct mock_worker *worker, const char *id);
void store_clear(struct mock_worker *worker);
void store_reply_missing(struct conn *conn, const char *id);
/** Answer a request for a stored response; `path` is what follows /v1/responses/. */
void store_handle(struct conn *conn, struct gv_slice path);
/** Answer a new request to /v1/responses that runs in the background, or continues a response that
 * is not here. false: it is an ordinary one. */
bool store_takes(struct conn *conn);
/** What follows "resp_" in the id that a request chooses for its response; NULL: it has none. */
const char *store_chosen_id(const struct mock_worker *worker, const json_t *body);

/* services.c: paths that generate no text. */
/** The member in which /detokenize has the text. */
const char *services_text_name(const struct mock_worker *worker);
/** Has the worker this LoRA adapter? Its resolver loads it if it can. */
bool services_find_adapter(struct mock_worker *worker, const char *name);
void services_tokenize(struct conn *conn);
void services_detokenize(struct conn *conn);
void services_count_tokens(struct conn *conn);
void services_apply_template(struct conn *conn);
void services_score(struct conn *conn);
void services_pool(struct conn *conn);
void services_embed(struct conn *conn);
void services_transcribe(struct conn *conn);
void services_change_adapters(struct conn *conn);

/** adapters.c. List the adapters of the command line, with none in a slot. */
void adapters_reset(struct mock_worker *worker);
/** The name of the adapter with which a job is computed, or "". Borrowed from its body. */
const char *adapters_named_by(const struct job *job);
/** Would SGLang refuse the job for its adapter? Then job->error says why. */
bool adapters_refuse(struct job *job);
/** The sched_request.adapter of a job. */
uint32_t adapters_needed_by(const struct job *job);
GV_MUST_USE enum gv_err adapters_write_gauge(const struct mock_worker *worker, struct gv_buf *out);
/** Is it llama.cpp in router mode? */
bool adapters_is_router(const struct mock_worker *worker);
void adapters_reply_loaded(struct conn *conn);
void adapters_reply_modelfile(struct conn *conn);
void adapters_reply_router_models(struct conn *conn);

void services_reply_empty(struct conn *conn);

/* control.c: the control API, /_mock/. */
void control_handle(struct conn *conn, struct gv_slice path, struct gv_slice query);
/** Take the fault for the next request, or with `health` for the next health check. */
struct mock_fault control_take_fault(struct mock_worker *worker, bool health);

/* job.c: requests that generate tokens. */
void job_start(struct conn *conn, enum gv_api endpoint);
/** Free the job because its client has disconnected. */
void job_abort(struct job *job);
/** Send the tokens that exist by now. Called by the worker's timer. */
void job_run_all(struct mock_worker *worker, uint64_t now_us);
/** When job_run_all() has something to do again; ENGINE_NEVER: nothing is under way. */
uint64_t job_due_at_us(const struct mock_worker *worker, uint64_t now_us);
/** Stop computing all jobs. Each is freed when its connection has closed. */
void job_stop_all(struct mock_worker *worker);
/** Abort the jobs with the request id `rid`, or all if that is NULL. */
void job_abort_by_id(struct mock_worker *worker, const char *rid);

/* ledger.c: what was computed for which request. */
GV_MUST_USE enum gv_err ledger_open(struct mock *mock);
/** Write that the engine has accepted a job. */
void ledger_begin(struct job *job);
/** Write what it has computed of a job that is being released. */
void ledger_end(struct job *job);

/* worker.c: the ports and the timer of one worker. */
GV_MUST_USE enum gv_err worker_open(struct mock_worker *worker, uint32_t index);
/** Close its ports and its timer. gv_loop_free() closes the connections. */
void worker_close(struct mock_worker *worker);
/** Free its memory, after gv_loop_free(). */
void worker_deinit(struct mock_worker *worker);
/** Run what is due in the next turn of the loop, and set the timer anew. Call it after any change.
 */
void worker_wake(struct mock_worker *worker);
/** Advance the simulation of all ranks to `now_us`. */
void worker_advance(struct mock_worker *worker, uint64_t now_us);
/** Empty the caches of all ranks, and publish that. */
void worker_flush(struct mock_worker *worker);
/** Close the port for `ms`, or with 0 until worker_listen(). */
void worker_refuse(struct mock_worker *worker, uint64_t ms);
GV_MUST_USE enum gv_err worker_listen(struct mock_worker *worker);
/** Behave like a restarted engine: an empty cache, no connections, a new start time. */
void worker_restart(struct mock_worker *worker);
/** Compute at `percent` of the configured speed. 0 freezes the engine behind its HTTP server. */
void worker_set_speed(struct mock_worker *worker, uint64_t percent);

/** The role's name in SGLang's metadata: "null" (regular), "prefill" or "decode". */
const char *mock_role_name(enum mock_role role);

#endif
