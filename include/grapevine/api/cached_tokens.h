/*
 * cached_tokens.h - puts the right number of cached tokens into a response of decode.
 *
 * A vLLM decode engine counts all tokens that prefill has handed over as cached. What the client
 * wants to know is how many were in the cache before its request, and only prefill can tell. The
 * number is replaced while the response is relayed, however it is split into reads. The length of
 * the response stays the same: spaces follow a shorter number, as JSON allows.
 *
 * The Messages API reports the prompt in parts: read from the cache, written to it, and uncached
 * (usage.h). There all parts are rewritten so that their sum stays the same. The uncached part may
 * gain digits, so the response may grow.
 *
 * Pure; one thread.
 */
#ifndef GV_API_CACHED_TOKENS_H
#define GV_API_CACHED_TOKENS_H

#include "grapevine/api/usage.h"
#include "grapevine/base/buf.h"

#define GV_CACHED_TOKENS_DIGITS 20

struct gv_cached_tokens {
    char digits[GV_CACHED_TOKENS_DIGITS + 1]; /* the right number; "": change nothing */
    const struct gv_usage_format *format;     /* borrowed: where the numbers stand */
    struct gv_member_walk walk;
    /* The remaining fields are used only for a prompt that is reported in parts. */
    uint64_t prompt, cached; /* prompt tokens and cached tokens, as prefill has counted them */
    bool has_rest;           /* "input_tokens" of the current JSON text was read */
    bool is_divided;         /* it was less than the whole prompt */
};

/** Replace the number from now on by the one in `prefill`, the response of prefill. vLLM leaves it
 * out when no token was cached. */
void gv_cached_tokens_begin(struct gv_cached_tokens *tokens, enum gv_api api,
                            struct gv_slice prefill);

/** The next bytes of decode's response: `bytes` itself, or a corrected copy in `copy`. */
struct gv_slice gv_cached_tokens_correct(struct gv_cached_tokens *tokens, struct gv_slice bytes,
                                         struct gv_buf *copy);

/** Correct a response that reports the prompt in parts: append its next `bytes` to `out`, with the
 * parts as prefill has counted them. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_cached_tokens_divide(struct gv_cached_tokens *tokens,
                                                struct gv_slice bytes, struct gv_buf *out);

#endif
