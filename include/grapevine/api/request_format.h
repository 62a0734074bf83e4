/*
 * request_format.h - what the file of an API says about the request that continues a broken answer.
 * Its events are described in stream_event.h. Pure.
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
    const char *inside; /* the object that has them; NULL: the request itself */
    const char *max_names[GV_TOKEN_LIMITS_MAX]; /* the first that is set counts; NULL ends */
    const char *default_name; /* the one of those that is set where the client has set none */
    const char *min_name;     /* NULL: there is no minimum */
    const char *budget; /* the object with "budget_tokens" for reasoning; NULL: there is none */
    uint32_t default_tokens; /* the limit of vLLM and SGLang without `usual`; 0: none */
};

/* Its functions are for this layer. */
struct gv_request_format {
    uint32_t batch_max; /* the largest gv_prompt.batch_size that gives one answer */
    struct gv_token_limits limits;

    /* Move the limits, and what `judge` and `extend` read or set, out of a request; as
     * gv_splice_take(). */
    enum gv_err (*take_options)(struct gv_buf *body, struct gv_buf *options);
    /* Why these options allow no continuation. Sets what only this API knows of `continued`. */
    enum gv_cut_reason (*judge)(struct gv_continued_body *continued);
    /* Say how the answer so far is put into the prompt. false, or NULL: it cannot be. */
    bool (*extend)(const struct gv_continued_body *continued,
                   const struct gv_transcript *transcript, struct gv_insertion *insertion);
    const struct gv_probing *probing; /* NULL: it has no chat template, and only the way of text */
};

#endif
