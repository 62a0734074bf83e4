/*
 * stream_internal.h - the state of a stream, shared by stream.c (opening and closing),
 * stream_read.c, stream_send.c and stream_tls.c. Private to these files.
 */
#ifndef GV_NET_STREAM_INTERNAL_H
#define GV_NET_STREAM_INTERNAL_H

#include "net/net_internal.h"
#include "net/stream/queue.h"

struct gv_stream_linger;
struct gv_stream_tls;

/* Received by one stream in a turn of the loop, so that other streams wait a millisecond at most.
 */
#define GV_STREAM_TURN_BYTES (256u * 1024)

/* Sent by one stream in a turn, to a peer that reads as fast. */
#define GV_STREAM_TURN_SENT_BYTES (1024u * 1024)

struct gv_stream {
    struct gv_resource resource;
    uv_tcp_t tcp;
    union { /* Nothing is written before the stream is open. */
        uv_connect_t connect;
        uv_write_t write;
    };
    const struct gv_stream_events *events; /* borrowed; NULL until adopted */
    void *owner;                           /* borrowed */
    struct gv_stream_limits limits;
    struct gv_addr peer;
    struct gv_queue queue;
    struct gv_stream_tls *tls;       /* owned; NULL: plain TCP */
    struct gv_stream_linger *linger; /* owned; NULL unless is_finishing */
    struct gv_list paused_link;      /* in loop->paused while paused */
    struct gv_list held_link;        /* in loop->held while is_held */
    uint64_t read_phase;             /* phase of the loop's clock at the last read */
    size_t phase_bytes;              /* received in this phase */
    uint64_t send_phase;             /* the same for sending */
    size_t phase_sent_bytes;
    struct gv_deferral next_turn; /* on_drain, when the stream has sent its share of a turn */
    enum gv_err why;              /* the argument of on_closed */
    enum gv_err write_failure;    /* of the first failed write; GV_OK: none */
    bool is_open;                 /* connected */
    bool is_paused;
    bool has_ended;    /* the peer sends no more */
    bool is_writing;   /* libuv holds the first chunk of the queue */
    bool is_held;      /* queued data is sent at the end of the batch of reads */
    bool wants_drain;  /* on_drain is to be called */
    bool is_finishing; /* gv_stream_finish() was called */
    bool is_silent;    /* no on_closed, because the call that opened the stream failed */
};

/** Close now, with `why` as the argument of on_closed. Does nothing when it is closed already. */
void gv_stream_close_with(struct gv_stream *stream, enum gv_err why);

/** While finishing: send the FIN when all queued data is sent. Does nothing before. */
void gv_stream_finish_if_sent(struct gv_stream *stream);

/** Call on_data. What the callback sends may be held back, see stream_send.c. */
void gv_stream_deliver(struct gv_stream *stream, struct gv_slice bytes);

/** The peer sends no more: call on_end, or close. */
void gv_stream_end(struct gv_stream *stream);

/** Start reading, unless the stream is paused, ended or not open yet. */
void gv_stream_start_reading(struct gv_stream *stream);

/** Send the queue until it is empty or the kernel accepts no more. */
void gv_stream_flush(struct gv_stream *stream);

/** As gv_stream_send2(), but below the TLS layer. */
GV_MUST_USE enum gv_err gv_stream_send_raw(struct gv_stream *stream, struct gv_slice bytes,
                                           struct gv_slice more);

/** Call on_drain when it is due. */
void gv_stream_notify_drain(struct gv_stream *stream);

/** Send the data that was held back during on_data, if any. */
void gv_stream_send_held(struct gv_stream *stream);

/* ---- stream_tls.c; to be called only when stream->tls is not NULL ---- */

/** The TCP connection is established: begin the handshake. */
void gv_stream_tls_begin(struct gv_stream *stream);

/** Process received ciphertext. */
void gv_stream_tls_receive(struct gv_stream *stream, struct gv_slice bytes);

/** A FIN was received. true: the peer had sent close_notify. Otherwise the stream is closed with an
 * error, because its data may be truncated. */
bool gv_stream_tls_receive_end(struct gv_stream *stream);

/** Encrypt and send; as gv_stream_send2(). */
GV_MUST_USE enum gv_err gv_stream_tls_send(struct gv_stream *stream, struct gv_slice bytes,
                                           struct gv_slice more);

/** Is the handshake in progress? No data of the owner can be sent yet. */
bool gv_stream_tls_is_in_handshake(const struct gv_stream *stream);

/** Was a part of a TLS record received that is not complete yet? */
bool gv_stream_tls_has_partial_record(const struct gv_stream *stream);

/** Bytes of the owner that wait for the end of the handshake. */
size_t gv_stream_tls_buffered_bytes(const struct gv_stream *stream);

/** Send the close_notify alert, if this is possible. */
void gv_stream_tls_send_close_notify(struct gv_stream *stream);

/** Close the timer of the handshake. */
void gv_stream_tls_close(struct gv_stream *stream);

/** The error of the TLS layer, or `why` when there was none. */
enum gv_err gv_stream_tls_why(const struct gv_stream *stream, enum gv_err why);

/** Free the TLS state of the stream, if it has one. */
void gv_stream_tls_free(struct gv_stream *stream);

#endif
