/*
 * handover.h - what the decode leg of a request needs from its prefill leg.
 *
 * SGLang's workers are asked at the same time and pass the KV cache between them; the answer of
 * prefill is needed only for its log-probabilities. vLLM's are asked in turn, and that answer says
 * where decode finds the KV cache. One thread.
 */
#ifndef GV_PROXY_HANDOVER_H
#define GV_PROXY_HANDOVER_H

#include "proxy/pd/blame_rules.h"
#include "proxy/request/request_internal.h"

struct gv_mooncake_query;

/* See blame.h. */
struct gv_blame {
    struct gv_blame_history history;
    /* Of the present attempt: */
    bool is_judged;     /* it has failed, and that is the last entry of `history` */
    bool is_retried;    /* with another pair, which may have one of its workers */
    bool has_succeeded; /* decode has output */
    bool is_deferred;   /* prefill has ended, and its breaker still waits for the outcome */
};

struct gv_handover {
    struct gv_buf members; /* owned: vLLM: what was taken out of the request's body, see pair.h */
    struct gv_buf answer;  /* owned: the body of prefill's response, where it is needed */
    struct gv_mooncake_query *query; /* borrowed; NULL: none is under way */
    struct gv_blame blame;
    const struct gv_usage_format *format; /* static; NULL: this attempt continues an answer */
    struct gv_usage usage;                /* of prefill's last answer to the client's own prompt */
    bool is_sequential;                   /* decode is asked after prefill has answered */
    bool keeps_answer;                    /* it is needed, and has not been too large */
    bool is_complete;                     /* prefill has answered */
    bool has_cache; /* vLLM: decode gets a KV cache that prefill has computed */
};

/** Set request->handover for a plan with two legs; `members` are moved. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_handover_new(struct gv_request *request, struct gv_buf *members);

/** Free request->handover, if there is one. */
void gv_handover_free(struct gv_request *request);

/** The request has a new body: take the members that differ between the legs out of that one.
 * Errors: as gv_pair_split(). */
GV_MUST_USE enum gv_err gv_handover_split_body(struct gv_request *request);

/** An attempt begins. */
void gv_handover_reset(struct gv_request *request);

/** Bytes of prefill's response have arrived. */
void gv_handover_add(struct gv_handover *handover, struct gv_slice bytes);

/** The response of prefill has ended. */
static inline void gv_handover_complete(struct gv_handover *handover)
{
    handover->is_complete = true;
}

/** The answer of prefill has been used, so free it. */
static inline void gv_handover_drop_answer(struct gv_handover *handover)
{
    gv_buf_reset(&handover->answer);
}

static inline struct gv_slice gv_handover_answer(const struct gv_handover *handover)
{
    return gv_slice_trim(gv_buf_slice(&handover->answer));
}

static inline bool gv_handover_is_sequential(const struct gv_request *request)
{
    return request->handover != NULL && request->handover->is_sequential;
}

/** vLLM: prefill has answered. true: decode can go on with that answer; false: the bootstrap
 * service knows what it needs, see mooncake.h. */
bool gv_handover_is_ready(struct gv_request *request);

/** Has this worker just reported a failed handover (blame.h), and must yet not be excluded from the
 * retry? */
bool gv_handover_spares(const struct gv_request *request, uint32_t index);

/** Let the query for a retry prefer the workers that were chosen after a failed handover. */
void gv_handover_steer(const struct gv_request *request, struct gv_placement_query *query);

#endif
