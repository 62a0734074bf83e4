/*
 * stream.h - a TCP connection, with or without TLS, with flow control in both directions.
 *
 *     connecting --on_open--> open --on_end (the peer half-closed)--> ... --on_closed--> freed
 *
 * on_closed is called exactly once for every stream that was connected or accepted, and is the last
 * callback; the stream is freed when it returns. TCP_NODELAY is set. One thread.
 *
 * After gv_stream_secure() the data is encrypted, and the interface is the same: on_open comes
 * after the TLS handshake, on_end after the peer's close_notify alert. A connection that ends
 * without this alert is closed with GV_EPROTO, because its data may be truncated.
 */
#ifndef GV_NET_STREAM_H
#define GV_NET_STREAM_H

#include "grapevine/base/addr.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/slice.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/tls.h"

struct gv_stream;

struct gv_stream_events {
    void (*on_open)(void *owner);                        /* connected; not for accepted streams */
    void (*on_data)(void *owner, struct gv_slice bytes); /* `bytes` is borrowed for the call */
    void (*on_end)(void *owner);   /* the peer sends no more; NULL: the stream then closes */
    void (*on_drain)(void *owner); /* the send queue fell to the low mark; may be NULL */
    void (*on_closed)(void *owner, enum gv_err why); /* GV_OK: closed by us or in good order */
};

struct gv_stream_limits {
    size_t high_mark_bytes; /* gv_stream_send() returns GV_EFULL when more than this is queued */
    size_t low_mark_bytes;  /* on_drain is called when the queue has fallen to this */
    size_t read_bytes;      /* limit on the data of one on_data; 0: the read buffer of the loop */
};

/**
 * Connect to `addr`. The result is on_open, or on_closed with GV_EREFUSED, GV_ETIMEOUT or GV_EIO.
 * Errors: GV_EFULL no file descriptor is left; GV_ENOMEM; GV_EIO. No callback comes then.
 */
GV_MUST_USE enum gv_err gv_stream_connect(struct gv_loop *loop, const struct gv_addr *addr,
                                          const struct gv_stream_events *events, void *owner,
                                          struct gv_stream_limits limits,
                                          struct gv_stream **stream);

/**
 * Take over an accepted stream and start reading. To be called once, inside the callback that
 * delivered the stream. `events` must be static.
 */
void gv_stream_adopt(struct gv_stream *stream, const struct gv_stream_events *events, void *owner,
                     struct gv_stream_limits limits);

/** Give the stream another owner, which gets all further events. Inside an event of the old one. */
void gv_stream_hand_over(struct gv_stream *stream, const struct gv_stream_events *events,
                         void *owner);

/**
 * Use TLS on the stream. On the connecting side it is called right after gv_stream_connect(), with
 * the `host` that the certificate of the peer must be valid for; on the accepting side before
 * gv_stream_adopt(), with NULL. `tls` must outlive the stream. For a tunnel it is called on an open
 * stream, and on_open then comes a second time.
 *
 * When the handshake fails, on_closed gets GV_EAUTH (a certificate was rejected by us or by the
 * peer), GV_EPROTO (the peer does not speak TLS, or broke off) or GV_ETIMEOUT.
 *
 * Errors: GV_EFULL too many handshakes are in progress; GV_ENOMEM. The caller must then close the
 *         stream.
 */
GV_MUST_USE enum gv_err gv_stream_secure(struct gv_stream *stream, struct gv_tls *tls,
                                         const char *host);

/** Has TLS agreed on HTTP/2 with the client? Valid once data has arrived. */
bool gv_stream_speaks_http2(const struct gv_stream *stream);

/** Inside on_closed: the reason why TLS failed, as text; "" when `why` says everything. */
const char *gv_stream_trouble(const struct gv_stream *stream);

/**
 * Send `bytes`. What the kernel accepts is written immediately, the rest is copied and queued.
 * During an on_data callback small pieces are queued, too, and written together before the loop
 * waits again, or when the stream is closed. Never calls back from inside.
 *
 * Errors: GV_EFULL    the queue is above its high mark, or the stream has sent its share of this
 *                     turn of the loop. THE BYTES WERE ACCEPTED nevertheless; the caller should
 *                     send no more until on_drain, which comes once.
 *         GV_ECLOSED  the stream is closed or the connection is broken; nothing was sent, and
 *                     on_closed comes or came.
 *         GV_ENOMEM   nothing was sent; the stream is being closed.
 */
GV_MUST_USE enum gv_err gv_stream_send(struct gv_stream *stream, struct gv_slice bytes);

/** Send `bytes` and then `more`, a head and a body for example, in one system call. */
GV_MUST_USE enum gv_err gv_stream_send2(struct gv_stream *stream, struct gv_slice bytes,
                                        struct gv_slice more);

/** The number of queued bytes that the kernel has not accepted yet. */
size_t gv_stream_queued_bytes(const struct gv_stream *stream);

/**
 * Has data, an end or an error arrived that no callback has reported yet? For an idle connection
 * that is about to be reused. Costs one system call.
 */
bool gv_stream_has_news(const struct gv_stream *stream);

/** Has the peer's host acknowledged all that was written to the socket? Costs one system call. */
bool gv_stream_is_delivered(const struct gv_stream *stream);

/**
 * Keep received data without copying it. To be called inside on_data with `tail`, the last part of
 * its data, and an empty `buf` of the kind GV_MEM_BUFFER. `buf` takes over the read buffer of the
 * loop, and the loop allocates a new one.
 *
 * false: nothing was done, and the caller must copy the data. This happens when the stream uses
 * TLS, when `tail` fills less than half of the read buffer, and when memory is short.
 */
bool gv_stream_keep(struct gv_stream *stream, struct gv_slice tail, struct gv_buf *buf);

/**
 * Stop and resume reading, so that the TCP window limits the peer. A reset or an end of the peer is
 * still noticed while paused, unless unread data precedes it.
 */
void gv_stream_pause(struct gv_stream *stream);
void gv_stream_resume(struct gv_stream *stream);

/** Send the queued data and then close, within `linger_ms`. on_closed comes later. */
void gv_stream_finish(struct gv_stream *stream, uint64_t linger_ms);

/** Close now and drop the queued data. on_closed comes later, never from inside. */
void gv_stream_close(struct gv_stream *stream);

/** Close now with a TCP reset (RST), which the peer notices immediately. */
void gv_stream_reset(struct gv_stream *stream);

/** The peer's address. */
struct gv_addr gv_stream_peer(const struct gv_stream *stream);

/** The address of this end. Unset if the stream is closed. */
struct gv_addr gv_stream_local(const struct gv_stream *stream);

#endif
