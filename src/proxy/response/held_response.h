/*
 * held_response.h - holds an answer that is not streamed until it is whole. If its worker breaks in
 * the middle, the client has got nothing, and the request is retried.
 *
 * Engines write such an answer at once, so most arrive in one read and are passed on without a
 * copy. Others cost a copy, the time between their first byte and their last, and memory: at most
 * --max-held-response-size for each. An answer that is larger, or of unknown length, is passed on
 * as it arrives.
 *
 * Pure. Who may call: request.c. One thread.
 */
#ifndef GV_PROXY_HELD_RESPONSE_H
#define GV_PROXY_HELD_RESPONSE_H

#include "grapevine/base/buf.h"
#include "grapevine/http/head.h"

struct gv_held_response {
    struct gv_buf bytes; /* owned */
    size_t whole_bytes;  /* of the answer; 0: it is not held */
};

/** Hold answers of up to `max_bytes`. */
void gv_held_response_init(struct gv_held_response *held, size_t max_bytes);
/** Forget the answer; another one may follow. */
void gv_held_response_deinit(struct gv_held_response *held);

/** An answer begins with `head`. Forgets an earlier one. */
void gv_held_response_begin(struct gv_held_response *held, const struct gv_head *head);

/** The next bytes have arrived. Returns what the client gets now: all of the answer, or nothing. */
struct gv_slice gv_held_response_add(struct gv_held_response *held, struct gv_slice bytes);

#endif
