/*
 * request_internal.h - a proxied request and its legs, as the files of src/proxy/request/ share
 * them.
 *
 * request.c owns the request and decides when something happens; the other files carry out one part
 * each. A leg is the upstream attempt of one request at one worker; a prefill/decode request has
 * two. One thread: the loop of the proxy.
 *
 * A request that has ended has given back everything but its memory, which is reused at the end of
 * the loop's turn. Calls with it are harmless until then.
 */
#ifndef GV_PROXY_REQUEST_INTERNAL_H
#define GV_PROXY_REQUEST_INTERNAL_H

#include "grapevine/api/usage.h"
#include "grapevine/upstream/upstream.h"
#include "proxy/filters/chain.h"
#include "proxy/proxy_internal.h"
#include "proxy/response/buffered_response.h"
#include "proxy/response/continuation.h"
#include "proxy/response/relay.h"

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
    struct gv_upstream upstream;
    uint32_t worker;              /* index */
    struct gv_endpoint *endpoint; /* borrowed; NULL when this attempt has no such leg */
    struct gv_reservation reservation;
    uint64_t first_byte_us; /* since the request was sent; 0: none yet */
    enum gv_cause cause;    /* of its failure; NONE: it has not failed */
    bool has_head;
    struct gv_head answer; /* the response head; its slices are valid until the leg ends */
    struct gv_buf head;    /* owned: the head of the upstream request */
    struct gv_buf added;   /* owned: the fields that are added to the body, or the body with them */
    struct gv_slice front; /* the beginning of the body, when fields are added; sent with `head` */
    struct gv_slice body;  /* what follows; both are borrowed from buffers of the request */
    struct gv_slice rid;   /* raw JSON: the request id at the engine; empty: none */
};

/* A body that is sent while it arrives, see upload.h. All zero: it arrived before. */
struct gv_upload {
    bool is_open;        /* more of it will arrive */
    bool is_chunked;     /* its length is unknown */
    bool is_partial;     /* its beginning was sent and dropped: it cannot be sent again */
    uint64_t body_bytes; /* announced, unless chunked */
};

struct gv_request {
    struct gv_client *client; /* borrowed; may be used until the request has ended */
    struct gv_proxy *proxy;   /* borrowed */
    struct gv_retry retry;
    struct gv_prompt prompt; /* what the body asks for; its text is not kept */
    struct gv_plan plan;
    struct gv_planning
        *planning; /* borrowed: makes the plan on another thread; NULL: it does not */
    struct gv_stored_lookup *lookup; /* owned: asks who has a stored response; NULL: nobody does */
    struct gv_trace *trace;          /* owned; NULL: the request is not traced */
    struct gv_upload upload;
    uint64_t body_fingerprint; /* of a large body, see gv_leg_failure_fingerprint(); 0: unknown */
    struct gv_buf body;        /* owned: as the client sent it, or as another worker gets it to
                                  continue the answer; empty when no attempt can follow */
    struct gv_handover *handover;              /* owned; NULL unless the plan has two legs */
    char attempt_id[GV_REQUEST_ID_BYTES + 24]; /* x-request-id of this attempt at the engines */
    char own_rid[48];    /* raw JSON: the request id made for this attempt; "" none */
    struct gv_leg *legs; /* owned */
    uint32_t leg_room;   /* of `legs`: at least 1, and at least plan.leg_count */
    struct gv_relay relay;
    struct gv_buffered_response buffered; /* a response with a retryable status */
    struct gv_filters filters;
    struct gv_continuation continuation; /* of a streamed answer */
    struct gv_timer *timer;              /* owned; NULL until a backoff is needed */
    struct gv_list link; /* in proxy->backing_off while in BACKOFF, in proxy->ended at the end */
    struct gv_leg_failure failures[GV_REQUEST_FAILURES_MAX];
    uint32_t failure_count;
    uint32_t *excluded; /* owned: indexes of workers, or of engines; NULL until one has failed */
    uint32_t excluded_count;
    uint32_t throttled_worker; /* the worker that throttled last */
    bool holds_permit;         /* not if admission was unlimited at its start */
    uint64_t admitted_us;      /* when admission let the request through */
    uint64_t decided_us;       /* when the first worker was chosen */
    uint64_t first_byte_us;    /* since the last byte of the client's request; 0: none yet */
    struct gv_usage usage;     /* token counts that the engine reported */
    bool planned;              /* `plan` is initialised */
    bool panics;               /* a worker that is not eligible was tried, see panic.h */
    enum gv_problem problem;   /* the error that the client got; NONE: none */
    enum gv_outcome outcome;
    char *detail; /* owned: explains an error to the client; NULL: nothing does */
};

static inline uint64_t gv_request_now_ms(const struct gv_request *request)
{
    return gv_loop_now_ms(request->proxy->loop);
}

/** The leg whose response is the client's. */
static inline struct gv_leg *gv_request_answer_leg(const struct gv_request *request)
{
    return &request->legs[request->retry.answer_leg];
}

/** Replace request->detail. Without memory for it, the client gets the error alone. */
void gv_request_set_detail(struct gv_request *request, const char *format, ...) GV_PRINTF(2, 3);

/** The body was read: choose workers, or answer with `problem` and request->detail. */
void gv_request_planned(struct gv_request *request, enum gv_problem problem);

#endif
