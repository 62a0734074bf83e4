/*
 * verdict.h - classifies an engine's answer, because its HTTP status can mislead.
 *
 * SGLang refuses a stream with status 200 and an error event. When vLLM is stopped, it ends its
 * answers early but well-formed. So retries, continuation, circuit breakers, the access log and the
 * metrics all go by one verdict, which answer_reader.h determines. Pure.
 */
#ifndef GV_API_VERDICT_H
#define GV_API_VERDICT_H

#include "grapevine/api/cut_reason.h"
#include "grapevine/api/stream_position.h"

/* Limit of responses, in bytes: The text of an engine's error that is searched for its cause.
 * Beyond: The error is judged by its beginning. */
#define GV_VERDICT_TEXT_BYTES 2048u

enum gv_verdict_kind {
    GV_VERDICT_NONE = 0, /* not decided yet */
    GV_VERDICT_OUTPUT,
    GV_VERDICT_REFUSED,   /* the engine is full or rate-limited; a later attempt may succeed */
    GV_VERDICT_REJECTED,  /* the request is at fault */
    GV_VERDICT_NOT_FOUND, /* this worker lacks the model or the path; another may have it */
    GV_VERDICT_TOO_LONG,  /* the request exceeds this worker's context; another may fit it */
    GV_VERDICT_NO_RANK,   /* the engine lacks the data-parallel rank that the request names */
    GV_VERDICT_FAILED,    /* the engine is at fault */
    GV_VERDICT_STOPPED,   /* the engine has died, or is shutting down */
    GV_VERDICT_ABORTED    /* the engine has ended the answer early, on request */
};

struct gv_verdict {
    enum gv_verdict_kind kind;
    uint16_t status; /* the response's HTTP status, or the status that its error stands for */
};

/** Classify an error by its `text` and its `status`, which is at least 400, or 0 if unknown. */
struct gv_verdict gv_verdict_of_error(uint16_t status, struct gv_slice text);

/** The status that an error of an engine stands for: 500 if `status` is one by which some engines
 * report a fault of their own, and else `status`. */
uint16_t gv_verdict_engine_status(uint16_t status, struct gv_slice text);

/**
 * Append the events that end a stream of `api` with an error, for a client that has got the head
 * of the response already. `body` is the error as an engine or the router would have sent it with
 * `status`. Errors: as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_verdict_write_error(enum gv_api api, uint16_t status,
                                               struct gv_slice body, struct gv_buf *out);

/** Append the error events that end a stream which was cut for `reason`, for a client at
 * `position`. They are written so that SDKs raise an error and agents retry. The terminator of a
 * complete answer, such as [DONE], is left out. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_verdict_write_cut(enum gv_api api, enum gv_cut_reason reason,
                                             const struct gv_stream_position *position,
                                             struct gv_buf *out);

/** Return a static keep-alive event for `api`, or an empty slice if its stream format is
 * unknown. */
struct gv_slice gv_verdict_keep_alive(enum gv_api api);

#endif
