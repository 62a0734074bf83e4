/*
 * stream_tls.c - the TLS layer of a stream, between the socket and the owner.
 *
 * One read causes at most one on_data, as without TLS. Ciphertext is sent by the same code as plain
 * data, so that pausing, the marks of the queue and finishing work in the same way. Data that the
 * owner sends during the handshake is buffered here.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "net/stream/stream_internal.h"
#include "net/tls/tls_session.h"
#include <string.h>

#define RECORD_BYTES    (16u * 1024)   /* plaintext per TLS record */
#define PIECE_BYTES     (64u * 1024)   /* encrypted at a time */
#define UNREAD_MAX      (1024u * 1024) /* see has_excess_output() */
#define ALERT_LINGER_MS 1000           /* for the client to read the alert */

struct gv_stream_tls {
    struct gv_tls_session *session; /* owned */
    uv_timer_t timeout;             /* of the handshake; initialised while has_timeout */
    bool has_timeout;
    bool has_sent_close_notify;
    enum gv_err failure;    /* of the TLS layer, for on_closed; GV_OK: none */
    struct gv_buf buffered; /* owned: data of the owner to be sent after the handshake */
};

static enum gv_tls_phase phase_of(const struct gv_stream *stream)
{
    return gv_tls_session_phase(stream->tls->session);
}

bool gv_stream_tls_is_in_handshake(const struct gv_stream *stream)
{
    return phase_of(stream) == GV_TLS_HANDSHAKE;
}

bool gv_stream_tls_has_partial_record(const struct gv_stream *stream)
{
    return gv_tls_session_has_partial_record(stream->tls->session);
}

size_t gv_stream_tls_buffered_bytes(const struct gv_stream *stream)
{
    return stream->tls->buffered.len;
}

bool gv_stream_speaks_http2(const struct gv_stream *stream)
{
    return stream->tls != NULL && gv_tls_session_speaks_http2(stream->tls->session);
}

const char *gv_stream_trouble(const struct gv_stream *stream)
{
    return stream->tls == NULL ? "" : gv_tls_session_trouble(stream->tls->session);
}

enum gv_err gv_stream_tls_why(const struct gv_stream *stream, enum gv_err why)
{
    return stream->tls->failure != GV_OK ? stream->tls->failure : why;
}

/* ---- the timeout of the handshake ---- */

static void on_timeout(uv_timer_t *timer)
{
    struct gv_stream *stream = timer->data;
    gv_tls_session_abort(stream->tls->session, GV_TLS_OUTCOME_TIMEOUT);
    gv_stream_close_with(stream, GV_ETIMEOUT);
}

static void start_timeout(struct gv_stream *stream)
{
    uint64_t timeout_ms = gv_tls_session_options(stream->tls->session)->handshake_timeout_ms;
    if (timeout_ms == 0) {
        return;
    }
    int failed = uv_timer_init(&stream->resource.loop->uv, &stream->tls->timeout);
    GV_ASSERT(failed == 0);
    gv_resource_add_handle(&stream->resource, &stream->tls->timeout);
    stream->tls->has_timeout = true;
    failed = uv_timer_start(&stream->tls->timeout, on_timeout, timeout_ms, 0);
    GV_ASSERT(failed == 0);
}

void gv_stream_tls_close(struct gv_stream *stream)
{
    if (stream->tls->has_timeout) {
        stream->tls->has_timeout = false;
        gv_resource_close_handle(&stream->resource, &stream->tls->timeout);
    }
}

/* ---- opening and closing ---- */

enum gv_err gv_stream_secure(struct gv_stream *stream, struct gv_tls *tls, const char *host)
{
    GV_ASSERT(stream->tls == NULL);
    struct gv_stream_tls *made = gv_mem_new(GV_MEM_NET, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    struct gv_addr peer = gv_stream_peer(stream);
    enum gv_err err = gv_tls_session_new(tls, host, host == NULL ? &peer : NULL, &made->session);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_NET, made);
        return err;
    }
    gv_buf_init(&made->buffered, GV_MEM_BUFFER, SIZE_MAX / 2);
    stream->tls = made;
    if (stream->is_open && host != NULL) {
        gv_stream_tls_begin(stream);
    } else if (stream->is_open) {
        start_timeout(stream);
    }
    return GV_OK;
}

void gv_stream_tls_free(struct gv_stream *stream)
{
    if (stream->tls != NULL) {
        gv_tls_session_free(stream->tls->session);
        gv_buf_deinit(&stream->tls->buffered);
        gv_mem_free(GV_MEM_NET, stream->tls);
        stream->tls = NULL;
    }
}

/* ---- sending ---- */

/* Send the ciphertext that OpenSSL has produced. */
static enum gv_err send_ciphertext(struct gv_stream *stream)
{
    struct gv_buf *ciphertext = &stream->resource.loop->ciphertext;
    if (ciphertext->len == 0 || stream->resource.closed || stream->write_failure != GV_OK) {
        return GV_OK;
    }
    enum gv_err err = gv_stream_send_raw(stream, gv_buf_slice(ciphertext), gv_slice_of(NULL, 0));
    gv_buf_clear(ciphertext);
    return err;
}

static enum gv_err encrypt(struct gv_stream *stream, struct gv_slice bytes)
{
    enum gv_err result = GV_OK;
    struct gv_buf *ciphertext = &stream->resource.loop->ciphertext;
    while (bytes.len > 0) {
        size_t part = bytes.len < PIECE_BYTES ? bytes.len : PIECE_BYTES;
        gv_buf_clear(ciphertext);
        enum gv_err err =
            gv_tls_session_encrypt(stream->tls->session, gv_slice_of(bytes.data, part), ciphertext);
        if (err != GV_OK) {
            gv_stream_close_with(stream, err);
            return err == GV_ENOMEM ? GV_ENOMEM : GV_ECLOSED;
        }
        result = send_ciphertext(stream);
        if (result != GV_OK && result != GV_EFULL) {
            return result;
        }
        bytes = gv_slice_of(bytes.data + part, bytes.len - part);
    }
    return result;
}

static enum gv_err buffer_until_open(struct gv_stream *stream, struct gv_slice bytes,
                                     struct gv_slice more)
{
    struct gv_buf *buffered = &stream->tls->buffered;
    if (gv_buf_append(buffered, bytes) != GV_OK || gv_buf_append(buffered, more) != GV_OK) {
        gv_stream_close_with(stream, GV_ENOMEM);
        return GV_ENOMEM;
    }
    if (buffered->len > stream->limits.high_mark_bytes) {
        stream->wants_drain = true;
        return GV_EFULL;
    }
    return GV_OK;
}

enum gv_err gv_stream_tls_send(struct gv_stream *stream, struct gv_slice bytes,
                               struct gv_slice more)
{
    switch (phase_of(stream)) {
    case GV_TLS_HANDSHAKE:
        return buffer_until_open(stream, bytes, more);
    case GV_TLS_FAILED:
        return GV_ECLOSED;
    case GV_TLS_OPEN:
    case GV_TLS_ENDED:
        break;
    }
    if (bytes.len > 0 && more.len > 0 && bytes.len + more.len <= RECORD_BYTES) {
        uint8_t joined[RECORD_BYTES]; /* send a head and a small body as one record */
        memcpy(joined, bytes.data, bytes.len);
        memcpy(joined + bytes.len, more.data, more.len);
        return encrypt(stream, gv_slice_of(joined, bytes.len + more.len));
    }
    enum gv_err err = encrypt(stream, bytes);
    if ((err == GV_OK || err == GV_EFULL) && more.len > 0) {
        err = encrypt(stream, more);
    }
    return err;
}

void gv_stream_tls_send_close_notify(struct gv_stream *stream)
{
    struct gv_stream_tls *tls = stream->tls;
    bool is_cut = stream->resource.closed || stream->write_failure != GV_OK;
    if (is_cut || tls->has_sent_close_notify || phase_of(stream) == GV_TLS_HANDSHAKE) {
        return;
    }
    tls->has_sent_close_notify = true;
    gv_buf_clear(&stream->resource.loop->ciphertext);
    gv_tls_session_send_close_notify(tls->session, &stream->resource.loop->ciphertext);
    /* The stream closes in any case. */
    (void)send_ciphertext(stream);
}

/* ---- the handshake ---- */

/* Close after a failed handshake. A client gets the time to receive the alert with the reason. */
static void fail(struct gv_stream *stream, enum gv_err err)
{
    gv_stream_tls_close(stream);
    stream->tls->failure = err;
    if (gv_tls_session_options(stream->tls->session)->side == GV_TLS_CONNECTING ||
        err == GV_ENOMEM) {
        gv_stream_close_with(stream, err);
        return;
    }
    if (stream->is_finishing) {
        gv_stream_finish_if_sent(stream);
    } else {
        gv_stream_finish(stream, ALERT_LINGER_MS);
    }
}

/* The handshake is complete: send the buffered data and call on_open. */
static void complete_handshake(struct gv_stream *stream)
{
    struct gv_stream_tls *tls = stream->tls;
    gv_stream_tls_close(stream);
    enum gv_err err = encrypt(stream, gv_buf_slice(&tls->buffered));
    gv_buf_reset(&tls->buffered);
    if (err != GV_OK && err != GV_EFULL) {
        return; /* on_closed comes */
    }
    if (stream->is_finishing) {
        gv_stream_tls_send_close_notify(stream);
        gv_stream_finish_if_sent(stream);
        return;
    }
    if (gv_tls_session_options(tls->session)->side == GV_TLS_CONNECTING &&
        stream->events->on_open != NULL) {
        stream->events->on_open(stream->owner);
    }
    if (!stream->resource.closed) {
        gv_stream_notify_drain(stream);
    }
}

void gv_stream_tls_begin(struct gv_stream *stream)
{
    if (stream->resource.closed) {
        return;
    }
    start_timeout(stream);
    gv_stream_tls_receive(stream, gv_slice_of(NULL, 0));
}

/* A peer can cause responses by the TLS layer itself, to key updates for example. One that does not
 * read them would make the queue grow without limit. */
static bool has_excess_output(const struct gv_stream *stream)
{
    return stream->queue.bytes > stream->limits.high_mark_bytes + UNREAD_MAX;
}

void gv_stream_tls_receive(struct gv_stream *stream, struct gv_slice bytes)
{
    struct gv_loop *loop = stream->resource.loop;
    struct gv_stream_tls *tls = stream->tls;
    bool was_in_handshake = phase_of(stream) == GV_TLS_HANDSHAKE;
    if (phase_of(stream) == GV_TLS_FAILED || (stream->is_finishing && !was_in_handshake)) {
        return; /* data that comes after gv_stream_finish() is dropped */
    }
    gv_buf_clear(&loop->plaintext);
    gv_buf_clear(&loop->ciphertext);
    enum gv_err err = gv_tls_session_feed(tls->session, bytes, &loop->plaintext, &loop->ciphertext);
    bool has_answered = loop->ciphertext.len > 0;
    enum gv_err sent = send_ciphertext(stream);
    if (stream->resource.closed) {
        return;
    }
    if (err == GV_OK && has_answered && sent == GV_EFULL && has_excess_output(stream)) {
        err = GV_EPROTO;
    }
    if (err != GV_OK) {
        fail(stream, err);
        return;
    }
    if (was_in_handshake && phase_of(stream) != GV_TLS_HANDSHAKE) {
        complete_handshake(stream);
    }
    if (loop->plaintext.len > 0 && !stream->resource.closed && !stream->is_finishing) {
        gv_stream_deliver(stream, gv_buf_slice(&loop->plaintext));
    }
    if (phase_of(stream) == GV_TLS_ENDED && !stream->resource.closed && !stream->has_ended) {
        gv_stream_end(stream);
    }
}

bool gv_stream_tls_receive_end(struct gv_stream *stream)
{
    enum gv_tls_phase phase = phase_of(stream);
    if (phase == GV_TLS_ENDED || phase == GV_TLS_FAILED ||
        (stream->is_finishing && phase == GV_TLS_OPEN)) {
        return true;
    }
    gv_tls_session_abort(stream->tls->session, GV_TLS_OUTCOME_CLOSED);
    gv_stream_close_with(stream,
                         stream->write_failure != GV_OK ? stream->write_failure : GV_EPROTO);
    return false;
}
