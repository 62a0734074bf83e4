/*
 * request_format.h - describes, for one API, how to write the request that continues a broken
 * answer. The files in src/api/formats/ fill it in. For the events, see stream_event.h. Pure.
 */
#ifndef GV_API_REQUEST_FORMAT_H
#define GV_API_REQUEST_FORMAT_H

#include "grapevine/api/api.h"
#include "grapevine/api/cut_reason.h"

struct gv_continued_body;
struct gv_insertion;
struct gv_probing;
struct gv_transcript;

#define GV_TOKEN_LIMITS_MAX 3

/* The members of a request that limit the tokens of its answer. */
struct gv_token_limits {
    const char *inside; /* name of the object with the limits; NULL: they are at the top level */
    const char *max_names[GV_TOKEN_LIMITS_MAX]; /* names of the maximum, in order of precedence */
    const char *default_name;                   /* the maximum to set if the client has set none */
    const char *min_name;                       /* name of the minimum, or NULL */
    const char *budget;      /* name of the object with the reasoning's "budget_tokens", or NULL */
    uint32_t default_tokens; /* the maximum that vLLM and SGLang apply by default; 0: none */
};

/* Only the api layer calls these functions. */
struct gv_request_format {
    uint32_t batch_max; /* the largest gv_prompt.batch_size that gives one answer */
    struct gv_token_limits limits;

    /* Move the token limits, and all members that a continuation checks or sets, from `body` to the
     * small object `options`. Errors: as gv_splice_take(). */
    enum gv_err (*take_options)(struct gv_buf *body, struct gv_buf *options);
    /* Return why the options rule out a continuation, or GV_CUT_NONE. Also sets the fields of
     * `continued` that depend on the API. */
    enum gv_cut_reason (*judge)(struct gv_continued_body *continued);
    /* Describe in `*insertion` how the answer so far is appended to the prompt as text. Returns
     * false if this prompt does not allow it. NULL if the API never does. */
    bool (*extend)(const struct gv_continued_body *continued,
                   const struct gv_transcript *transcript, struct gv_insertion *insertion);
    const struct gv_probing *probing; /* NULL without a chat template: only text is used */
};

#endif
