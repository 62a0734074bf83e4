/*
 * answer_format.h - the functions with which each API tells output from errors and aborts, for
 * answer_reader.c, and with which it writes an error event. Pure.
 */
#ifndef GV_API_ANSWER_FORMAT_H
#define GV_API_ANSWER_FORMAT_H

#include "grapevine/api/sign.h"
#include "grapevine/api/verdict.h"

/* What an event means for the course of its stream. */
enum gv_event_role {
    GV_ROLE_UNKNOWN = 0, /* not of this API; it is passed on like output */
    GV_ROLE_KEEP_ALIVE,
    GV_ROLE_PREAMBLE, /* engines may send it before they have computed the prompt */
    GV_ROLE_OUTPUT,
    GV_ROLE_FINISH,       /* the answer is complete, and tokens were generated */
    GV_ROLE_EMPTY_FINISH, /* as FINISH, but it counts no tokens; without output it is an abort */
    GV_ROLE_END,    /* an end that shows no tokens; it is an abort unless output preceded it */
    GV_ROLE_FAILURE /* an error or an abort */
};

/* An error that ends a stream. */
struct gv_stream_error {
    uint16_t status;
    struct gv_slice message;                   /* a raw JSON string */
    const struct gv_stream_position *position; /* borrowed; NULL: the client has no output */
};

struct gv_answer_format {
    /* Is the complete `event` certainly ordinary output, given that output has begun? Such an event
     * is not parsed. false only means that judge_event() decides. It sets `*may_have_usage`, unless
     * it has seen that the event has no member "usage" with a value. */
    bool (*is_token)(struct gv_slice event, bool *may_have_usage);
    /* Classify the event whose data is `json`. Sets `*failure` if it returns GV_ROLE_FAILURE. */
    enum gv_event_role (*judge_event)(enum gv_api api, struct gv_slice json,
                                      struct gv_verdict *failure);
    /* Is this complete body an error or abort despite its 2xx status? Then `*failure` is set. */
    bool (*judge_body)(struct gv_slice json, struct gv_verdict *failure);
    /* Could an engine also send this final event or body for an answer that it has aborted? NULL if
     * aborts are always recognisable in this API. */
    bool (*may_hide_abort)(struct gv_slice json);
    /* Append the events that report `error`. Errors: as gv_buf_append(). */
    enum gv_err (*write_error)(const struct gv_stream_error *error, struct gv_buf *out);
    struct gv_slice number_name; /* of an event's sequence number; empty if events have none */
    bool ends_with_finish;       /* no event follows the one of GV_ROLE_FINISH */
    /* An event that clients ignore. If NULL, an SSE comment is used. */
    const char *keep_alive;
};

#define GV_VERDICT_ABORT ((struct gv_verdict){GV_VERDICT_ABORTED, 200})

/** Classify `error`, which is a raw JSON string, or an object with a code or a type. */
struct gv_verdict gv_verdict_of_error_value(struct gv_slice error);

/** Is the object `json` an error, or does it have a member "error"? Then `*failure` is set. */
bool gv_verdict_find_error(struct gv_slice json, struct gv_verdict *failure);

/** Find the sign in the event or body `json`, on which `*failure` is the verdict. If there is one,
 * that becomes a refusal. `is_error_body`: it came with an error status. `read_sign` may be NULL.
 */
enum gv_sign gv_verdict_find_sign(gv_sign_read_fn read_sign, struct gv_slice json,
                                  bool is_error_body, struct gv_verdict *failure);

/** Return Anthropic's error type for `status`. The other APIs define no types, and use these
 * too. */
const char *gv_verdict_error_type(uint16_t status);

#endif
