/*
 * request_internal.h - a proxied request and its legs, as the phases share them.
 *
 * A leg is the attempt of one request at one worker; a prefill/decode request has two.
 *
 * Each member of a request and of a leg has one owner: the folder that the line "Owner" above it
 * names. Any file may read a member, but a file outside that folder changes it only by calling a
 * function of the owner. tools/lint/owners.py checks that. A member that belongs to one attempt
 * must also be in struct gv_attempt (attempt.h). One thread: the loop of the proxy.
 *
 * A request that has ended has released everything but its memory, which is reused only at the end
 * of the event loop's iteration. Until then, it is safe to pass the request to a function.
 */
#ifndef GV_PROXY_REQUEST_INTERNAL_H
#define GV_PROXY_REQUEST_INTERNAL_H

#include "grapevine/api/answer_reader.h"
#include "grapevine/api/usage.h"
#include "grapevine/routing/placement/pulls.h"
#include "grapevine/upstream/upstream.h"
#include "proxy/continuation/continuation.h"
#include "proxy/place/queue/aborting.h"
#include "proxy/place/queue/queueing.h"
#include "proxy/proxy_internal.h"
#include "proxy/relay/filters/filter_chain.h"
#include "proxy/relay/relay.h"
#include "proxy/retry/buffered_response.h"
#include "proxy/telemetry/sessions/turn_logging.h"

#define GV_REQUEST_EXCLUDED_MAX   200           /* two legs of every attempt */
#define GV_REQUEST_HEAD_BYTES_MAX (256u * 1024) /* of an upstream request */
#define GV_REQUEST_FAILURES_MAX   8

/* A failure of this request at one worker; see leg_failure.h. */
struct gv_leg_failure {
    uint32_t worker;
    uint32_t epoch;  /* of its breaker */
    uint32_t leg;    /* workers of different pools are not compared */
    uint32_t kind;   /* a status, or a cause */
    bool is_counted; /* the breaker of the worker counts this failure */
};

struct gv_leg {
    /* Owner: request/ */
    enum gv_cause cause; /* why the leg has failed; NONE: it has not */
    /* Owner: place/ */
    uint32_t worker;              /* the worker's index in the registry */
    struct gv_endpoint *endpoint; /* borrowed; NULL when this attempt has no such leg */
    const struct gv_engine *kind; /* static; kept here, since the registry may forget the worker */
    struct gv_reservation reservation;
    bool omits_rank; /* it names no data-parallel rank, although its worker may be one */
    /* Owner: send/ */
    struct gv_upstream upstream;
    struct gv_buf head;     /* owned: the head of the upstream request */
    struct gv_buf added;    /* owned: the fields added to the client's body, or a whole new body */
    struct gv_slice front;  /* the beginning of the body, when fields are added; sent with `head` */
    struct gv_slice body;   /* what follows; both are borrowed from buffers of the request */
    struct gv_slice rid;    /* raw JSON: the request id at the engine; empty: none */
    struct gv_kv_pull pull; /* only of the first leg */
    char *dropped;          /* owned: the fields that the last provider did not get; NULL: none */
    /* Owner: relay/ */
    uint64_t first_byte_us; /* since the request was sent; 0: none yet */
    bool has_head;          /* the retry state machine has got the HEAD event for the response */
    bool is_rejected;       /* a provider has turned down this request, and would do so again */
    struct gv_head answer;  /* the response head; its slices are valid until the leg ends */
    uint64_t head_at_ms;    /* when the response head arrived; 0: it has not */
    /* Reads the response, and decides whether it is output or an error. */
    struct gv_answer_reader reader;
    struct gv_abort_check *abort_check; /* owned; NULL: no abort was checked */
};

/* How the body arrives. The flags are set only if it is sent on meanwhile; see upload.h. */
struct gv_upload {
    bool is_open;           /* more of it will arrive */
    bool is_chunked;        /* its length is unknown */
    bool is_partial;        /* its beginning was sent and dropped: it cannot be sent again */
    uint64_t body_bytes;    /* announced, unless chunked */
    uint64_t arrived_bytes; /* body bytes received so far; set even if the body is no upload */
};

typedef void (*gv_request_fn)(struct gv_request *request);

/* What a phase returns to request.c. */
enum gv_phase_result {
    GV_PHASE_DONE,    /* the next phase can begin */
    GV_PHASE_WAITING, /* the request waits in the event loop until a callback resumes it */
    GV_PHASE_FAILED   /* the phase has set its argument `failure`, an event for the retry machine */
};

/* The callbacks by which a phase tells request.c what happens after the phase has returned. */
struct gv_request_events {
    gv_request_fn on_wake;      /* what the request waits for may have happened; see waiting.h */
    gv_request_fn on_body_read; /* another thread has finished unpacking or parsing the body */
    gv_request_fn on_prefilled; /* the prefill worker of a sequential pair has answered */
    /* Runs the retry state machine. `first` are the body bytes that came with the event. */
    void (*on_retry_event)(struct gv_request *request, struct gv_retry_event event,
                           struct gv_slice first);
};

/* See model_wait.h. */
struct gv_model_wait {
    uint64_t ticket; /* of its name in wanted_models.h, or 0 */
    uint64_t began_at_ms;
    bool is_running;
    bool is_over;
};

/* The state of turning the request's body into a plan; see planning.h. */
struct gv_reading {
    struct gv_planning *job; /* borrowed: the job that parses on another thread; NULL: none */
    enum gv_problem problem; /* why there is no plan; NONE: there is one */
    struct gv_unpacking *unpacking; /* borrowed: the job that decompresses; NULL: none */
    bool is_unpacked;               /* the client's Content-Encoding was removed from the body */
    /* For a plan that was made before the request passed the gate: the settings and the registry
     * version of that time, which show whether the plan is outdated. NULL for any other plan. */
    const struct gv_proxy_shared *early_shared;
    uint64_t early_version; /* of the registry */
};

/* The blocks by which a stored response is recorded in the tries; see stored_response.h. */
struct gv_stored_chain {
    uint64_t fingerprints[3];
    uint32_t count;
};

/* The last trie operations that recorded which worker stores the response, and which of its
 * data-parallel ranks has computed it. */
struct gv_stored_record {
    struct gv_stored_chain chain;
    uint32_t worker;     /* index */
    uint32_t stamp;      /* of the worker's operation; 0: there was none */
    uint32_t target;     /* index of the rank; that of the worker if the engine has chosen */
    uint32_t rank_stamp; /* like `stamp` */
};

/* The response that the request names, or that its engine stores; see stored_response.h. */
struct gv_stored_response {
    struct gv_stored_lookup *lookup; /* owned: the search for the engine that has it; NULL: none */
    struct gv_stored_record record;
    char *background_id;     /* owned: the id of a response that outlives the request; NULL: none */
    uint64_t waits_since_ms; /* for the record of an owner, see ownership.h; 0: it does not wait */
    bool is_checked;         /* its tenant may use all that it names */
    bool stays_here;         /* it names an item that its tenant does not own at any provider */
    bool has_own_id;         /* the node has put an id into the body, which all attempts use */
};

/* The request's state at the node's concurrency limit; see gate.h. */
struct gv_gate {
    struct gv_ticket *ticket; /* borrowed: its place in the queue for a permit; NULL: not queued */
    uint64_t opened_us;       /* when the request passed the gate; 0: not yet */
    bool holds_permit;        /* always false at a node without a limit */
    bool has_lent_permit; /* it gave up its permit to wait for a worker, and must get one again */
};

/* Which of a worker's models the caller must be allowed, besides the one that it has named. */
enum gv_guarded_workers {
    GV_GUARD_ANY_WORKER = 0,
    GV_GUARD_FIRST_MODEL,
    GV_GUARD_ALL_MODELS
};

/* See model_guard.h. */
struct gv_model_guard {
    const struct gv_proxy_shared *checked_by; /* the options of the last check; only compared */
    enum gv_guarded_workers workers;
};

/* What the place phase keeps from one attempt to the next. */
struct gv_placing {
    struct gv_first_hold first_hold;
    struct gv_timer *timer; /* owned: wakes the request; NULL until it is needed */
    uint64_t decided_us;    /* when the first search for workers ended; 0: there was none */
    bool has_panicked;      /* an unhealthy worker was tried */
    bool omits_ranks;       /* an engine has refused the data-parallel rank that the node chose */
    bool has_rank_terms;    /* they are read only once some worker has ranks */
    struct gv_rank_terms rank_terms;
};

/* Limit of responses: Workers that one request may stall. Beyond: It waits for the first of them to
 * respond, and is sent to no other worker. */
#define GV_STALLED_WORKERS_MAX 2

/* The workers that have stalled while they had the request; see blast_radius.h. */
struct gv_blast_radius {
    uint32_t workers[GV_STALLED_WORKERS_MAX];
    uint8_t count;
    uint8_t pools;   /* has the bit 1 << pool of each of them */
    bool is_stalled; /* no worker has sent output since the last stall */
};

/* See migration.h. */
struct gv_migration {
    struct gv_standby *standby; /* owned; NULL: the request has a single attempt */
    uint64_t stays_until_ms;    /* no move is tried before this time */
    enum gv_cause cause;        /* why the request is moving; NONE: it is not */
    uint32_t from;              /* with a cause: the index of the worker or engine that it leaves */
    uint32_t return_count;      /* moves in a row that ended at the standby */
};

/* What the request remembers of its failed attempts; see leg_failure.h. */
struct gv_failures {
    struct gv_leg_failure list[GV_REQUEST_FAILURES_MAX];
    uint32_t count;
    uint32_t excluded_count;
    uint32_t lasting_count; /* the first so many of `excluded` are never readmitted */
    uint32_t *excluded; /* owned: indexes of workers, or of engines; NULL until one has failed */
    uint64_t excluded_at_ms;              /* when the last of these has failed */
    uint32_t throttled_worker;            /* the worker that throttled last */
    uint32_t charged_count;               /* retries that were taken from the budget */
    enum gv_verdict_kind buffered_kind;   /* the verdict on `buffered` */
    struct gv_buffered_response buffered; /* a response with a retryable status */
};

/* The ids by which the engines know the current attempt. */
struct gv_attempt_ids {
    char attempt[GV_REQUEST_ID_BYTES + 24]; /* x-request-id */
    char rid[48];                           /* raw JSON: the field "rid"; "": none was made */
};

/* The state of asking engines for the token counts of a stream; see usage_option.h. */
struct gv_usage_option {
    struct gv_buf options; /* owned: the client's "stream_options", as raw JSON; empty: none */
    bool has_begun;        /* an attempt has changed "stream_options" in the body */
    bool is_hidden;        /* the current attempt asks for counts that the client must not get */
    bool only_at_end;      /* the engine is asked for counts at the end only, not in each chunk */
};

struct gv_request {
    /* Owner: request/ */
    struct gv_client *client;               /* borrowed; may be used until the request has ended */
    struct gv_proxy *proxy;                 /* borrowed */
    const struct gv_request_events *events; /* static */
    const struct gv_api_path *route;        /* static: what an engine computes for this path */
    struct gv_list link;                    /* in proxy->waiting, or in proxy->ended at the end */
    struct gv_leg *legs;                    /* owned */
    /* Owned: the memory from which `legs` has moved between two attempts; NULL: it has not. The
     * callback that has reported the failure of the first may still read its leg there. */
    struct gv_leg *former_legs;
    uint32_t leg_room; /* of `legs`: at least 1, and at least plan.leg_count */
    char *detail;      /* owned: explains an error to the client; NULL: nothing does */
    /* Owner: read/limits/ */
    struct gv_gate gate;
    struct gv_charge *charge; /* owned: reserved tokens (tenant_limits.h); NULL: no limit applies */
    struct gv_provider_charge *provider_charge; /* owned; see provider_limits.h; may be NULL */
    /* Owner: read/ */
    struct gv_buf body;        /* owned; see body.h */
    uint64_t body_fingerprint; /* see gv_body_remember(); 0: unknown */
    struct gv_upload upload;
    struct gv_reading reading;
    struct gv_prompt prompt; /* what the body asks for; its text is not kept */
    struct gv_plan plan;
    struct gv_stored_response stored;
    /* Owner: names/ */
    struct gv_model_guard guard;
    struct gv_model_wait model_wait;
    bool hides_odd_path;     /* see misreading.h */
    bool is_model_respelled; /* a worker was sent another "model": see adapter_spelling.h */
    struct gv_model_plans *model_plans; /* owned; NULL: no rule applies to the name of its model */
    /* Owner: place/ */
    struct gv_placing placing;
    /* Owner: place/queue/ */
    struct gv_queueing queueing;
    struct gv_aborting aborting;
    /* Owner: send/ */
    struct gv_attempt_ids ids;
    struct gv_usage_option usage_option;
    /* Owner: pd/ */
    struct gv_handover *handover; /* owned; NULL unless the plan has two legs */
    /* Owner: relay/ */
    struct gv_relay relay;
    /* Owner: relay/filters/ */
    struct gv_filters filters;
    struct gv_usage usage; /* token counts that the engine reported */
    /* Owner: retry/ */
    struct gv_retry retry;
    struct gv_failures failures;
    struct gv_blast_radius blast_radius;
    /* Owner: migration/ */
    struct gv_migration migration;
    /* Owner: continuation/ */
    struct gv_continuation continuation;
    /* Owner: finish/ */
    enum gv_problem problem; /* the error that the client got; NONE: none */
    /* Owner: telemetry/ */
    struct gv_trace *trace; /* owned; NULL: the request is not traced */
    uint64_t census_second; /* in which wait_census.h has last counted it */
    struct gv_turn_logging turn_logging;
};

static inline uint64_t gv_request_now_ms(const struct gv_request *request)
{
    return gv_loop_now_ms(request->proxy->loop);
}

/** The leg whose response goes to the client. */
static inline struct gv_leg *gv_request_answer_leg(const struct gv_request *request)
{
    return &request->legs[request->retry.answer_leg];
}

/** Record why the leg has failed, which any phase may find out. */
static inline void gv_leg_set_cause(struct gv_leg *leg, enum gv_cause cause)
{
    leg->cause = cause;
}

/** Pass `event` to the retry state machine. On return, a new attempt may have begun, or the request
 * may have ended. */
static inline void gv_request_report(struct gv_request *request, struct gv_retry_event event)
{
    request->events->on_retry_event(request, event, gv_slice_of(NULL, 0));
}

/** Replace request->detail. Without memory for it, the client gets the error alone. */
void gv_request_set_detail(struct gv_request *request, const char *format, ...) GV_PRINTF(2, 3);

/** Allocate `count` legs without workers; NULL: there is no memory. */
struct gv_leg *gv_request_new_legs(uint32_t count);

/** Make room for `count` legs. They may move, so no attempt may be under way. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_request_reserve_legs(struct gv_request *request, uint32_t count);

#endif
