/*
 * h2_internal.h - the state of a connection and its streams, shared by h2.c (the connection),
 * h2_request.c and h2_response.c. Private to these files.
 */
#ifndef GV_HTTP_H2_INTERNAL_H
#define GV_HTTP_H2_INTERNAL_H

#include "grapevine/base/list.h"
#include "grapevine/http/h2.h"
#include "http/h2/closed_streams.h"
#include "http/h2/fields.h"
#include "http/h2/flood.h"
#include <nghttp2/nghttp2.h>

#define GV_H2_DETAIL_BYTES 128u

struct gv_h2 {
    nghttp2_session *session; /* owned */
    const struct gv_h2_events *events;
    void *owner; /* borrowed */
    struct gv_h2_limits limits;
    struct gv_fields fields; /* of the header block that arrives */
    struct gv_frame_reader reader;
    struct gv_flood flood;
    struct gv_closed_streams closed;
    struct gv_list streams;  /* owned */
    struct gv_list drained;  /* streams whose on_drain is due */
    struct gv_list finished; /* streams that were reset here, whose on_closed is due */
    uint32_t stream_count;
    size_t unread_bytes; /* in the queues of all streams */
    struct gv_buf *out;  /* borrowed during gv_h2_output() */
    size_t out_most;     /* frames are added to `out` up to this length */
    enum gv_h2_end why;
    char detail[GV_H2_DETAIL_BYTES];
};

struct gv_h2_stream {
    struct gv_list link;     /* in h2->streams */
    struct gv_list due_link; /* in h2->drained, h2->finished, or none */
    struct gv_h2 *h2;        /* borrowed */
    void *owner;             /* borrowed; NULL: no events any more */
    int32_t id;
    struct gv_head head;
    void *head_memory;   /* owned: what `head` points into; NULL: the request was refused */
    struct gv_buf queue; /* owned: bytes of the response */
    size_t trailer_bytes;
    size_t held_bytes; /* of the body: received, but the client may not send as many more */
    bool has_head;
    bool is_complete; /* the whole request has arrived, or the client has cancelled it */
    bool is_ending;   /* the response ends behind the queue */
    bool is_answered; /* the whole response was sent */
    bool is_cut;      /* the stream is reset behind the queue */
    bool is_reset;    /* by us */
    bool is_deferred; /* nghttp2 waits for data */
    bool is_paused;   /* gv_h2_pause() */
    bool wants_drain; /* gv_h2_send() has returned GV_EFULL */
};

/** The connection must end: remember the first reason, and tell the client by a GOAWAY frame. Does
 * nothing for GV_H2_END_NONE. */
void gv_h2_end_connection(struct gv_h2 *h2, enum gv_h2_end why);

/** The stream with this id; NULL: it is closed, or was never opened. */
struct gv_h2_stream *gv_h2_stream_find(struct gv_h2 *h2, int32_t id);

/* ---- h2_request.c ---- */

/** Set the functions that receive requests. */
void gv_h2_request_set_callbacks(nghttp2_session_callbacks *callbacks);

/** Deliver on_closed, unless that was done. */
void gv_h2_stream_report_closed(struct gv_h2_stream *stream);

/** Free a stream that nghttp2 has closed. */
void gv_h2_stream_free(struct gv_h2_stream *stream);

/* ---- h2_response.c ---- */

/** Set the functions that send responses. */
void gv_h2_response_set_callbacks(nghttp2_session_callbacks *callbacks);

/** Send RST_STREAM. `code` is one of nghttp2_error_code. */
void gv_h2_stream_send_reset(struct gv_h2_stream *stream, uint32_t code);

#endif
