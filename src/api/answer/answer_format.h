/*
 * answer_format.h - what the file of an API says about its answers, so that answer_reader.c finds
 * the verdict. Pure.
 */
#ifndef GV_API_ANSWER_FORMAT_H
#define GV_API_ANSWER_FORMAT_H

#include "grapevine/api/verdict.h"

/* What an event means for the course of its stream. */
enum gv_event_role {
    GV_ROLE_UNKNOWN = 0, /* not of this API; it is passed on like output */
    GV_ROLE_KEEP_ALIVE,
    GV_ROLE_PREAMBLE, /* engines may send it before they have computed the prompt */
    GV_ROLE_OUTPUT,
    GV_ROLE_FINISH, /* the answer is complete, and tokens were made */
    GV_ROLE_END,    /* the same without a sign of tokens: an abort, unless output came before */
    GV_ROLE_FAILURE /* an error or an abort */
};

/* An error that ends a stream. */
struct gv_stream_error {
    uint16_t status;
    struct gv_slice message;                   /* a raw JSON string */
    const struct gv_stream_position *position; /* borrowed; NULL: the client has no output */
};

struct gv_answer_format {
    /* Bytes that only events of plain output have, in two spellings at most. Such an event is not
     * parsed once the answer has begun. Nothing else may have them: in a JSON string, quotes and
     * line breaks are escaped. */
    struct gv_slice token_marks[2];
    /* `json` is the data of an event. `*trouble` is set with GV_ROLE_FAILURE. */
    enum gv_event_role (*judge_event)(enum gv_api api, struct gv_slice json,
                                      struct gv_verdict *failure);
    /* Is a whole body with a status of success an error or an abort? Then `*trouble` is set. */
    bool (*judge_body)(struct gv_slice json, struct gv_verdict *failure);
    /* Could this last event, or this whole body, also be what an engine says of an answer that it
     * has aborted? NULL: the API tells them apart. */
    bool (*may_hide_abort)(struct gv_slice json);
    /* Errors: as gv_buf_append(). */
    enum gv_err (*write_error)(const struct gv_stream_error *error, struct gv_buf *out);
    /* What precedes the number of an event, up to the colon; empty: events have none. */
    struct gv_slice number_mark;
    bool ends_with_finish; /* no event follows the one of GV_ROLE_FINISH */
    /* An event that clients ignore. NULL: the API has none, and a comment serves. */
    const char *keep_alive;
};

#define GV_VERDICT_ABORT ((struct gv_verdict){GV_VERDICT_ABORTED, 200})

/** The verdict on `error`, a raw JSON object with a code or a type, or a string. */
struct gv_verdict gv_verdict_of_error_value(struct gv_slice error);

/** Is the object `json` an error, or has it one as its member? Then `*trouble` is set. */
bool gv_verdict_find_error(struct gv_slice json, struct gv_verdict *failure);

/** The same for a body that may be large. It is parsed only if it begins like an error. */
bool gv_verdict_begins_with_error(struct gv_slice json, struct gv_verdict *failure);

/** The type that Anthropic gives an error of `status`. Other APIs have no list of their own. */
const char *gv_verdict_error_type(uint16_t status);

#endif
