/*
 * sse.h - splits a stream of server-sent events (WHATWG HTML, 9.2) into events, and finds their
 * data.
 *
 * An event keeps its bytes, with the blank line that ends it, so that it can be passed on as it
 * came. It is read as engines write it: lines end with LF or CRLF, and the data is one line. Pure.
 */
#ifndef GV_API_SSE_H
#define GV_API_SSE_H

#include "grapevine/base/buf.h"

/** Take the first complete event off the front of `*bytes`. false: there is none. */
bool gv_sse_next(struct gv_slice *bytes, struct gv_slice *event);

/** Return the length of `bytes` up to the end of the last complete event, or 0. The caller knows
 * that no event ends within the first `searched` bytes, so these are not searched again. */
size_t gv_sse_whole_bytes(struct gv_slice bytes, size_t searched);

/** Return the value of an event's first "data:" line, trimmed; empty if it has none. */
struct gv_slice gv_sse_data(struct gv_slice event);

/* A stream that arrives in reads of any size. */
struct gv_sse {
    struct gv_buf pending; /* owned: bytes not yet reported as events; the caller may append */
    size_t searched_bytes; /* leading bytes of `pending` in which no event ends */
};

/** Called for each complete `event`, which is borrowed. An error ends gv_sse_feed(). */
typedef enum gv_err (*gv_sse_fn)(void *owner, struct gv_slice event);

/** `max_bytes` limits an incomplete event together with the next read. Allocates nothing. */
void gv_sse_init(struct gv_sse *sse, size_t max_bytes);
void gv_sse_deinit(struct gv_sse *sse);

/**
 * Report the events that are complete with the next `bytes`; only an incomplete one is copied.
 * Errors: those of gv_buf_append() and of `on_event`. The stream cannot be read any further then.
 */
GV_MUST_USE enum gv_err gv_sse_feed(struct gv_sse *sse, struct gv_slice bytes, gv_sse_fn on_event,
                                    void *owner);

#endif
