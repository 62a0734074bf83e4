/*
 * handover.h - what the decode leg of a request needs from its prefill leg.
 *
 * SGLang's two workers get the request at the same time and pass the KV cache between them, so the
 * response of prefill is kept only for its log-probabilities. vLLM's workers get the request one
 * after the other, and the response of prefill says where decode finds the KV cache. One thread.
 */
#ifndef GV_PROXY_HANDOVER_H
#define GV_PROXY_HANDOVER_H

#include "proxy/pd/blame_rules.h"
#include "proxy/request/request_internal.h"

struct gv_mooncake_query;

/* The state with which blame.h finds the worker that makes handovers fail. */
struct gv_blame {
    struct gv_blame_history history;
    /* The flags describe the current attempt. */
    bool is_judged;     /* its handover has failed, and is the last entry of `history` */
    bool is_retried;    /* a pair was chosen for the retry; it may keep one of the two workers */
    bool has_succeeded; /* decode has output */
    bool is_deferred;   /* prefill has ended, and its breaker still waits for the outcome */
};

struct gv_handover {
    struct gv_buf members; /* owned; vLLM: the body's JSON members that differ by leg (pair.h) */
    struct gv_buf answer;  /* owned: the body of prefill's response, where it is needed */
    struct gv_mooncake_query *query; /* borrowed; NULL: none is under way */
    struct gv_blame blame;
    /* The static format by which `usage` is read. It is NULL while an answer is continued, because
     * prefill then gets a prompt that is not the client's. */
    const struct gv_usage_format *format;
    struct gv_usage usage; /* the token counts that prefill last reported for the client's prompt */
    bool is_sequential;    /* decode gets its request only after prefill has answered */
    bool keeps_answer;     /* `answer` is needed, and all bytes so far have fitted into it */
    bool is_complete;      /* prefill has answered */
    bool has_cache;        /* vLLM: decode gets a KV cache that prefill has computed */
    bool has_transfer_id;  /* vLLM: see transfer_id.c */
};

/** Set request->handover for a plan with two legs; `members` are moved. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_handover_new(struct gv_request *request, struct gv_buf *members);

/** A copy for another attempt that runs at the same time; NULL: there is no memory. */
struct gv_handover *gv_handover_copy(const struct gv_handover *handover);

/** Free request->handover, if there is one. */
void gv_handover_free(struct gv_request *request);

/** Call this when request->body was replaced. It moves the JSON members that differ between the
 * legs from the new body to handover->members. Errors: as gv_pair_split(). */
GV_MUST_USE enum gv_err gv_handover_split_body(struct gv_request *request);

/** Forget the previous response of prefill before a new attempt. Harmless without a pair. */
void gv_handover_reset(struct gv_request *request);

/** Take `bytes` of prefill's response: read their token counts, and keep them if they are
 * needed. */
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

/** Call this when a prefill worker of vLLM has answered. Returns true if the request to decode can
 * be written from that answer, and false if the Mooncake bootstrap service must be asked first
 * (mooncake.h). */
bool gv_handover_is_ready(struct gv_request *request);

/** Mooncake: the node does not know which rank of the prefill engine has the KV cache, so it
 * computes the prompt itself. */
void gv_handover_lose_rank(struct gv_request *request);

/** May the retry use the worker with this registry index, although it has just reported a failed
 * handover? That is allowed because its partner may be at fault (blame.h). */
bool gv_handover_may_reuse_worker(const struct gv_request *request, uint32_t index);

/** Let the query for a retry prefer the workers that were chosen after a failed handover. */
void gv_handover_steer(const struct gv_request *request, struct gv_placement_query *query);

/* ---- vLLM: transfer_id.c ---- */

/** Decide whether the attempt has a transfer id, once its prefill worker is picked. */
void gv_transfer_id_choose(struct gv_request *request);

/** The id of this attempt, borrowed; NULL: it has none. */
const char *gv_transfer_id_of(const struct gv_request *request);

/** Record whether decode can learn where the KV cache of this attempt is. */
void gv_transfer_id_note(struct gv_request *request, bool is_used);

#endif
