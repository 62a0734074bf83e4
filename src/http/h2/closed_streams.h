/*
 * closed_streams.h - may a frame still arrive for a stream that is closed?
 *
 * When the router has closed a stream before the client had sent all of its request, frames are on
 * their way and must be ignored. In all other cases the client has closed the stream itself, or
 * never opened it, and a frame for it is an error of the connection (RFC 9113, 5.1 and 5.1.1).
 * nghttp2 forgets closed streams and ignores both.
 *
 * The streams that the router has closed early are remembered, the last GV_CLOSED_STREAMS_MAX of
 * them; those up to the last that was forgotten are all taken for such. Pure. Private to http/h2/,
 * for h2.c.
 */
#ifndef GV_HTTP_H2_CLOSED_STREAMS_H
#define GV_HTTP_H2_CLOSED_STREAMS_H

#include <stdint.h>

#define GV_CLOSED_STREAMS_MAX 64u

struct gv_closed_streams {
    int32_t early[GV_CLOSED_STREAMS_MAX]; /* ids, a ring */
    uint32_t next;                        /* place in the ring */
    int32_t forgotten;                    /* the highest id that was overwritten */
    int32_t last_id;                      /* the highest id that was opened */
    uint32_t opened_count;
};

enum gv_closed_frame {
    GV_CLOSED_FRAME_IGNORED = 0, /* it was under way when the router closed the stream */
    GV_CLOSED_FRAME_LATE,        /* the client had closed the stream */
    GV_CLOSED_FRAME_SKIPPED      /* the client has perhaps never opened it, and may not any more */
};

/** The client has opened the stream `id`. */
void gv_closed_streams_open(struct gv_closed_streams *streams, int32_t id);

/** The router has closed the stream before the client had sent all of its request. */
void gv_closed_streams_add_early(struct gv_closed_streams *streams, int32_t id);

/** A frame has arrived for the stream `id`, which is not open, and not higher than the last one. */
enum gv_closed_frame gv_closed_streams_judge(const struct gv_closed_streams *streams, int32_t id);

#endif
