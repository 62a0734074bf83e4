/*
 * sse.h - an incremental parser for server-sent events (WHATWG HTML, 9.2.6).
 *
 * It reports the data of each event, however the stream was cut into pieces. Data over a limit is
 * not kept. The load generator (tools/replay) reads streamed responses with it; the router forwards
 * events without parsing them. Pure.
 */
#ifndef GV_API_SSE_H
#define GV_API_SSE_H

#include "grapevine/base/buf.h"

struct gv_sse {
    struct gv_buf line;   /* owned: the part of the current line received in earlier calls */
    struct gv_buf data;   /* owned: the data of the current event */
    uint64_t event_count; /* complete events so far */
    bool done;            /* there was an event with the data "[DONE]" */
    bool overflowed;      /* the current event exceeds the limit; its data is not kept */
    bool last_was_cr;     /* a LF that follows belongs to the same line end */
    bool line_has_bytes;  /* the current line is not blank, also when it was not kept */
    bool has_data;        /* the current event has a data field */
    bool past_first_line; /* only the first line may begin with a byte order mark */
};

/** Called for each complete event. `data` is borrowed, and empty when it was over the limit. */
typedef void (*gv_sse_fn)(void *owner, struct gv_slice data);

/** Make a parser. `max_event_bytes` is the limit for a line and for the data of an event. */
void gv_sse_init(struct gv_sse *sse, size_t max_event_bytes);

/** Free its buffers. */
void gv_sse_deinit(struct gv_sse *sse);

/** Parse the next `bytes` of the stream; `on_event` may be NULL. */
void gv_sse_feed(struct gv_sse *sse, struct gv_slice bytes, gv_sse_fn on_event, void *owner);

#endif
