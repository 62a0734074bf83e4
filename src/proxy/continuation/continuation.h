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
 * KEEPING costs the text of the answer (transcript.h) and the request's body. When the answer
 * breaks, the next worker gets the prompt with the answer so far (inquiry.h), and its events
 * are made to fit (resumed_stream.h). cut_reason.h lists what cannot be continued.
 *
 * request.c decides when, with the retry state machine. One thread.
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

/* See inquiry_calls.h. */
enum gv_trial {
    GV_TRIAL_NONE = 0,
    GV_TRIAL_UNDER_WAY,
    GV_TRIAL_PASSED,
    GV_TRIAL_FAILED
};

/** The questions of an attempt have ended. `failure` NULL: its requests can be sent. */
typedef void (*gv_asked_fn)(struct gv_request *request, const struct gv_retry_event *failure);

/* What only an answer needs that has broken. */
struct gv_resumption {
    struct gv_continued_body original; /* the client's request */
    struct gv_resumed_stream stream;   /* while RESUMING */
    unsigned methods; /* those that are open after this break, as GV_RESUME_BIT() */
    bool is_leaving;  /* its worker still answers, so only a worker that is sure to go on will do */
    struct gv_resume_plan plan; /* of the present attempt */
    unsigned other_methods;     /* that its worker has left */
    bool is_spared;             /* that worker has refused `way`, and is asked again for the next */

    /* See inquiry_calls.h. */
    struct gv_inquiry inquiry;
    struct gv_question question;
    struct gv_buf body;         /* owned: of the question */
    struct gv_http_calls calls; /* at most one */
    gv_asked_fn on_asked;
    uint64_t called_at_ms;
    uint32_t asked_worker; /* index */
    enum gv_trial trial;
};

struct gv_continuation {
    enum gv_continuation_state state;
    enum gv_cut_reason reason; /* why the answer cannot be continued */
    enum gv_cut_reason doubt;  /* why the present attempt to continue it may be the last one */
    struct gv_transcript transcript;
    struct gv_resumption *resumption; /* owned; NULL until the answer breaks */
    bool has_no_default_limit;        /* of its first worker, see struct gv_engine */
    bool guesses_output;    /* no engine has counted the reasoning that a worker got as text */
    bool knows_prompt;      /* the last worker's count of it is not corrected by an estimate */
    enum gv_cut_reason cut; /* that was logged and counted; NONE: it is not cut */
    uint32_t count;         /* times that the answer has moved */
    bool avoids_stalls; /* the answer is leaving a stalled engine, and must not go to another one */
    uint32_t release_count;    /* of the transcript, at held_since_ms */
    uint64_t held_since_ms;    /* since when a call has kept the client without output; 0: never */
    uint64_t worker_version;   /* of the registry view in which the worker was looked up last */
    uint64_t stays_until_ms;   /* at a worker that it should leave, for want of another */
    uint64_t leaving_since_ms; /* since when its worker is being removed; 0: it is not */
};

/** A worker has refused to continue the answer. If no other one does, that is why it is cut. */
static inline void gv_continuation_note_refusal(struct gv_continuation *continuation)
{
    continuation->doubt = GV_CUT_REFUSED;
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

/** Stop holding a call that has kept the client waiting for --max-held-tool-call-secs. It passes
 * with its next event. */
void gv_continuation_tick(struct gv_request *request, uint64_t now_ms);

/** The answer has broken or should move. Can what the client has be continued? */
bool gv_continuation_is_possible(struct gv_request *request);

/** After that: is nothing missing that a worker would have to make? `*end` is what the client still
 * has to get. */
bool gv_continuation_is_complete(const struct gv_request *request, struct gv_slice *end);

/** May this worker continue the answer? Not every kind of engine can. */
bool gv_continuation_allows(const struct gv_request *request, const struct gv_worker *worker);

/** An attempt begins: forget what the client has not got of the last one. */
void gv_continuation_begin_attempt(struct gv_request *request);

/** What `worker` is worth asking for. */
struct gv_abilities gv_continuation_abilities(const struct gv_request *request,
                                              const struct gv_worker *worker);

/** The ways that are open at `worker`, as GV_RESUME_BIT(). */
unsigned gv_continuation_methods(const struct gv_request *request, const struct gv_worker *worker);

/** Why the answer is cut if no worker has a way; GV_CUT_NONE: it is a plain text. */
enum gv_cut_reason gv_continuation_obstacle(const struct gv_request *request);

/** The inquiry has written the request: make it request->body, and get ready for the worker's
 * events. false: the answer must be cut. */
bool gv_continuation_take_plan(struct gv_request *request);

/** The worker has refused the way of this attempt. true: it has another, and is not excluded. */
bool gv_continuation_fall_back(struct gv_request *request);

/** Is that so of the worker with this index? */
bool gv_continuation_spares(const struct gv_request *request, uint32_t index);

/** Does leg `i` wait for the answer to a question? */
bool gv_continuation_is_asking(const struct gv_request *request, uint32_t i);

/** Cancel a question, and free what only questions need. */
void gv_resumption_stop_asking(struct gv_resumption *resumption);

/** Another worker has begun to continue the answer: log and count that. */
void gv_continuation_resumed(struct gv_request *request);

/** The answer is cut: log and count why, once. Returns that reason. */
enum gv_cut_reason gv_continuation_cut(struct gv_request *request);

/** Is the worker of the answer being removed, and has it had --drain-timeout-secs for the rest? */
bool gv_continuation_is_drained(struct gv_request *request, uint64_t now_ms);

/** Is it time for a try to move the answer? When no other worker takes it, gv_continuation_stay()
 * lets a second pass before the next one. */
bool gv_continuation_may_move(const struct gv_request *request, uint64_t now_ms);
void gv_continuation_stay(struct gv_request *request, uint64_t now_ms);

/** Continue nothing, and free the memory. */
void gv_continuation_drop(struct gv_request *request, enum gv_cut_reason reason);

/** The answer goes on, but is cut for `reason` when it breaks: free what can be freed. */
void gv_continuation_forget(struct gv_request *request, enum gv_cut_reason reason);

/** Is request->body needed to continue the answer that is being relayed? */
bool gv_continuation_needs_body(const struct gv_request *request);

/** Bytes of memory that are kept to continue the answer, with the request's body. */
size_t gv_continuation_room(const struct gv_request *request);

#endif
