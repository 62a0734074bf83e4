/*
 * continued_body.h - writes the request that lets another worker continue a broken answer.
 *
 * The answer so far becomes a part of the prompt, in the way that the file of its API says, and
 * what was made is taken off the limits on tokens.
 *
 * Tokens of white space at the end of a text are left out: templates may remove
 * them, and tokenizers split them differently at the end of a text. The engine makes them again,
 * and the client does not get them twice (resumed_stream.h).
 * Pure.
 */
#ifndef GV_API_CONTINUED_BODY_H
#define GV_API_CONTINUED_BODY_H

#include "grapevine/api/request_format.h"
#include "grapevine/api/transcript.h"
#include "grapevine/http/splice.h"

struct gv_continued_body {
    struct gv_buf base;    /* owned: the client's body, where blanks take the place of `options` */
    struct gv_buf options; /* owned: an object of the members that are read or changed */
    const struct gv_request_format *format;
    enum gv_api api;
    bool has_no_default_limit; /* set by the caller: see struct gv_engine */
    bool is_usage_hidden;      /* set by the caller: the client will not get the counts */
    bool wants_usage;       /* the client has asked for the token counts in an event of their own */
    bool wants_store;       /* an engine that can store the answer does */
    bool is_greedy;         /* its temperature is 0 */
    bool has_unseen_tokens; /* the client hides the reasoning, or says how the prompt ends */
    enum gv_cut_reason obstacle; /* what gv_continued_body_init() has returned */

    /* Raw JSON, borrowed from the buffers; empty: the request has none. */
    struct gv_slice model;
    struct gv_slice effort;
    struct gv_slice template;
    struct gv_slice template_arguments;
};

#define GV_BODY_ONE_TOKEN  UINT64_MAX
#define GV_BODY_FIELDS_MAX 4u

/* How a request differs from the client's. */
struct gv_body_changes {
    uint64_t made;     /* tokens that are taken off the limits, or GV_BODY_ONE_TOKEN */
    bool keeps_limits; /* instead */
    const struct gv_insertion *insertion;              /* NULL: the prompt stays */
    struct gv_splice_field fields[GV_BODY_FIELDS_MAX]; /* of those that `take_options` takes */
    size_t field_count;
};

static inline void gv_body_changes_set(struct gv_body_changes *changes, const char *name,
                                       struct gv_slice value)
{
    GV_ASSERT(changes->field_count < GV_BODY_FIELDS_MAX);
    changes->fields[changes->field_count++] = (struct gv_splice_field){name, value};
}

/**
 * Take over `body`, which is empty afterwards. `options` has members of it that were taken out
 * before, or is empty. Returns why no worker can go on in the middle of an answer to this request,
 * or GV_CUT_NONE.
 */
enum gv_cut_reason gv_continued_body_init(struct gv_continued_body *continued, enum gv_api api,
                                          struct gv_buf *body, struct gv_slice options);
void gv_continued_body_deinit(struct gv_continued_body *continued);

/** Were as many tokens made as the request allows? Then only the end of the answer is missing. */
bool gv_continued_body_is_exhausted(const struct gv_continued_body *continued,
                                    const struct gv_transcript *transcript);

/** Does anything depend on how many tokens were made: a limit, or token counts? */
bool gv_continued_body_needs_count(const struct gv_continued_body *continued);

/** Is nothing missing that a worker would have to make? `*end` is what the client has yet to get.
 */
bool gv_continued_body_is_answered(const struct gv_continued_body *continued,
                                   const struct gv_transcript *transcript, struct gv_slice *end);

/** false: the prompt has a form to which no text can be appended. */
bool gv_continued_body_takes_text(const struct gv_continued_body *continued,
                                  const struct gv_transcript *transcript);

/** The same with other `changes`, which have no insertion. */
GV_MUST_USE enum gv_err gv_continued_body_extend(const struct gv_continued_body *continued,
                                                 const struct gv_transcript *transcript,
                                                 struct gv_body_changes changes,
                                                 struct gv_buf *out);

/** Write the client's request with `changes`. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_continued_body_change(const struct gv_continued_body *continued,
                                                 const struct gv_transcript *transcript,
                                                 const struct gv_body_changes *changes,
                                                 struct gv_buf *out);

#endif
