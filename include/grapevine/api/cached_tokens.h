/*
 * cached_tokens.h - puts the right number of cached tokens into a response of decode.
 *
 * A vLLM decode engine counts all tokens that prefill has handed over as cached. What the client
 * wants to know is how many were in the cache before its request, and only prefill can tell. The
 * number is replaced while the response is relayed, however it is split into reads. The length of
 * the response stays the same: spaces follow a shorter number, as JSON allows.
 *
 * Where the prompt is given in parts (usage.h), the other parts change too, so that the sum stays.
 * One of them grows, and with it the response.
 *
 * Pure; one thread.
 */
#ifndef GV_API_CACHED_TOKENS_H
#define GV_API_CACHED_TOKENS_H

#include "grapevine/api/scan.h"
#include "grapevine/api/usage.h"

#define GV_CACHED_TOKENS_DIGITS 20

struct gv_cached_tokens {
    char digits[GV_CACHED_TOKENS_DIGITS + 1]; /* the right number; "": change nothing */
    struct gv_scan scan;
    /* for a prompt in parts */
    uint64_t prompt, cached; /* tokens, as prefill has counted them */
    uint64_t number;         /* the digits so far of a value of decode, which are held back */
    bool is_divided;         /* decode's last counts divide the prompt */
};

/** Replace the number from now on by the one in `prefill`, the response of prefill. vLLM leaves it
 * out when no token was cached. */
void gv_cached_tokens_begin(struct gv_cached_tokens *tokens, enum gv_api api,
                            struct gv_slice prefill);

/** The next bytes of decode's response: `bytes` itself, or a corrected copy in `copy`. */
struct gv_slice gv_cached_tokens_correct(struct gv_cached_tokens *tokens, struct gv_slice bytes,
                                         struct gv_buf *copy);

/** The same for a prompt in parts: append the next bytes of a stream to `out`, corrected.
 * Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_cached_tokens_divide(struct gv_cached_tokens *tokens,
                                                struct gv_slice bytes, struct gv_buf *out);

/** The same for a whole `body`, in which the arguments of a tool may have the same names. */
GV_MUST_USE enum gv_err gv_cached_tokens_divide_body(struct gv_cached_tokens *tokens,
                                                     struct gv_slice body, struct gv_buf *out);

#endif
