/*
 * continuation.h - continues a streamed answer at another worker when its own breaks, so that the
 * client sees one answer.
 *
 *           first event                     broke                      first event
 *     OFF -------------> KEEPING ------------------------> RESUMING <---------------+
 *      ^                    |                                 |   |      broke       |
 *      +--------------------+---------------------------------+   +------------------+
 *        it turns out to be an answer that cannot be continued
 *
 * In KEEPING, the node keeps the text of the answer (transcript.h) and the request's body in
 * memory. When the answer breaks, the next worker gets the prompt with the answer so far
 * (inquiry.h), and its events are rewritten to fit the client's stream (resumed_stream.h).
 * cut_reason.h lists what cannot be continued.
 *
 * The retry state machine (retry.h) decides when an answer is continued. One thread.
 */
#ifndef GV_PROXY_CONTINUATION_H
#define GV_PROXY_CONTINUATION_H

#include "grapevine/api/inquiry.h"
#include "grapevine/api/resumed_stream.h"
#include "grapevine/http/head.h"
#include "grapevine/routing/workers/worker.h"
#include "grapevine/upstream/http_call.h"

struct gv_request;
struct gv_retry_event;

enum gv_continuation_state {
    GV_CONTINUATION_OFF = 0,
    GV_CONTINUATION_KEEPING,
    GV_CONTINUATION_RESUMING
};

/** Called when the inquiry of an attempt has ended. If `failure` is NULL, the requests that
 * continue the answer are written and can be sent. */
typedef void (*gv_inquiry_done_fn)(struct gv_request *request,
                                   const struct gv_retry_event *failure);

/* What only an answer needs that has broken. */
struct gv_resumption {
    struct gv_continued_body original; /* the client's request */
    struct gv_resumed_stream stream;   /* while RESUMING */
    unsigned methods; /* GV_RESUME_BIT() of each method that may still work after this break */
    struct gv_resume_plan plan; /* how the current attempt continues the answer */
    unsigned other_methods;     /* the methods that remain at this worker if `plan` fails */
    bool may_reuse_worker;      /* the worker has refused `plan`, and has another method left */

    /* The inquiry at the next worker; see inquiry_calls.h. */
    struct gv_inquiry inquiry;
    struct gv_question question;
    struct gv_buf body;         /* owned: the question's body; finally the continuing request's */
    struct gv_http_calls calls; /* at most one */
    gv_inquiry_done_fn on_inquiry_done;
    uint64_t called_at_ms;
    uint32_t repeat_count;   /* of questions in this inquiry */
    uint32_t asked_worker;   /* index */
    bool has_reached_worker; /* that worker has responded to a question */
};

struct gv_continuation {
    enum gv_continuation_state state;
    enum gv_cut_reason reason;         /* why the answer cannot be continued */
    enum gv_cut_reason pending_reason; /* the reason for the cut if no further attempt succeeds */
    struct gv_transcript transcript;
    struct gv_resumption *resumption; /* owned; NULL until the answer breaks */
    bool has_no_default_limit;        /* of its first worker, see struct gv_engine */
    /* A worker got the reasoning so far as text, and no engine has counted its tokens. */
    bool is_output_estimated;
    bool knows_prompt; /* the prompt count is exact, and not derived from the continuing prompt */
    enum gv_cut_reason cut;    /* the reason that was logged for the cut; NONE: no cut */
    uint32_t count;            /* times that the answer has moved */
    uint32_t release_count;    /* transcript.release_count at held_since_ms */
    uint64_t held_since_ms;    /* since when a held tool call has delayed all output; 0: never */
    uint64_t worker_version;   /* of the registry view in which the worker was looked up last */
    uint64_t leaving_since_ms; /* since when its worker is being removed; 0: it is not */
};

/** Note that a worker has refused to continue the answer. If no other worker continues it, the cut
 * is reported with this reason. */
static inline void gv_continuation_note_refusal(struct gv_continuation *continuation)
{
    continuation->pending_reason = GV_CUT_REFUSED;
}

/** The node has no memory to go on with the answer, so it will be cut for that reason. */
static inline void gv_continuation_note_no_memory(struct gv_continuation *continuation)
{
    continuation->reason = GV_CUT_MEMORY;
}

/** The worker answers with `head`. Is this the beginning of a stream that can be continued? */
void gv_continuation_begin(struct gv_request *request, const struct gv_head *head);

/** Does `head` promise the rest of the answer that the client has in part? */
bool gv_continuation_accepts(const struct gv_request *request, const struct gv_head *head);

/**
 * Bytes of the answer have arrived: `*bytes` becomes what the client gets now, maybe nothing.
 * Errors: GV_EINVAL the worker does not continue the answer; GV_ENOMEM, GV_ETOOBIG.
 */
GV_MUST_USE enum gv_err gv_continuation_pass(struct gv_request *request, struct gv_slice *bytes);

/** What was held back of an incomplete event, when nothing continues it. */
struct gv_slice gv_continuation_rest(struct gv_request *request);

/** Stop holding back a tool call that has kept the client waiting for --max-held-tool-call-secs.
 * The held events are sent when the worker's next event arrives. */
void gv_continuation_tick(struct gv_request *request, uint64_t now_ms);

/** The answer has broken or should move. Can what the client has be continued? */
bool gv_continuation_is_possible(struct gv_request *request);

/** After that: is nothing missing that a worker would have to make? `*end` is what the client still
 * has to get. */
bool gv_continuation_is_complete(const struct gv_request *request, struct gv_slice *end);

/** May this worker continue the answer? Not every kind of engine can. */
bool gv_continuation_allows(const struct gv_request *request, const struct gv_worker *worker);

/** Prepare for a new attempt: drop the previous worker's output that the client has not got. */
void gv_continuation_begin_attempt(struct gv_request *request);

/** The features for continuing an answer that `worker` should have, by its kind of engine. */
struct gv_abilities gv_continuation_abilities(const struct gv_request *request,
                                              const struct gv_worker *worker);

/** The methods by which `worker` may be able to continue the answer, as a set of
 * GV_RESUME_BIT(). */
unsigned gv_continuation_methods(const struct gv_request *request, const struct gv_worker *worker);

/** What makes the answer hard to continue, such as a tool call or reasoning. It is the reason for
 * the cut if no worker has a method. Returns GV_CUT_NONE for an answer of plain text. */
enum gv_cut_reason gv_continuation_obstacle(const struct gv_request *request);

/** Adopt the result of the inquiry: replace request->body with the body that the inquiry has
 * written, and prepare to rewrite the worker's events. Returns false if the answer must be cut. */
bool gv_continuation_take_plan(struct gv_request *request);

/** Call this when the worker has refused the method of this attempt. Returns true if the worker has
 * another method left. The refused method is then ruled out, and the retry may use the same
 * worker. */
bool gv_continuation_fall_back(struct gv_request *request);

/** May the retry use the worker with this registry index, although it has just refused to continue
 * the answer? That is allowed if gv_continuation_fall_back() has found another method for it. */
bool gv_continuation_may_reuse_worker(const struct gv_request *request, uint32_t index);

/** Is leg `i` waiting for its worker to answer a question of the inquiry (inquiry_calls.h)? */
bool gv_continuation_awaits_inquiry(const struct gv_request *request, uint32_t i);

/** Cancel the inquiry's HTTP call, if there is one, and free the inquiry's memory. */
void gv_resumption_end_inquiry(struct gv_resumption *resumption);

/** Another worker has begun to continue the answer: log and count that. */
void gv_continuation_resumed(struct gv_request *request);

/** Return the reason why the answer is cut. The first call also logs and counts the cut. */
enum gv_cut_reason gv_continuation_cut(struct gv_request *request);

/** Is the worker of the answer being removed, and has it had --drain-timeout-secs for the rest? */
bool gv_continuation_is_drained(struct gv_request *request, uint64_t now_ms);

/** Continue nothing, and free the memory. */
void gv_continuation_drop(struct gv_request *request, enum gv_cut_reason reason);

/** The answer goes on, but is cut for `reason` when it breaks: free what can be freed. */
void gv_continuation_forget(struct gv_request *request, enum gv_cut_reason reason);

/** Is request->body needed to continue the answer that is being relayed? */
bool gv_continuation_needs_body(const struct gv_request *request);

/** Bytes of memory that are kept to continue the answer, with the request's body. */
size_t gv_continuation_room(const struct gv_request *request);

/** As gv_body_remove_steering(), for the client's body once a break has taken it over. */
bool gv_continuation_remove_steering(struct gv_request *request);

#endif
