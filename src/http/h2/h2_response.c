/*
 * h2_response.c - responses are sent.
 *
 * nghttp2 asks for the data of a response when flow control and the turns of other streams allow
 * it. Until then the data waits in the stream, so that one that the client does not read holds up
 * no other. A stream without data is deferred, which means that nghttp2 does not ask again before
 * nghttp2_session_resume_data().
 */
#include "grapevine/base/assert.h"
#include "http/h2/h2_internal.h"

#define SHORT_BODY_BYTES 65536u /* cheaper to receive in vain than to have the client try again */

void gv_h2_stream_send_reset(struct gv_h2_stream *stream, uint32_t code)
{
    int failed =
        nghttp2_submit_rst_stream(stream->h2->session, NGHTTP2_FLAG_NONE, stream->id, code);
    if (failed != 0) {
        gv_h2_end_connection(stream->h2, GV_H2_END_MEMORY);
    }
}

/* ---- events of nghttp2: a response is sent ---- */

static ssize_t offer_data(nghttp2_session *session, int32_t id, uint8_t *into, size_t most,
                          uint32_t *flags, nghttp2_data_source *source, void *owner)
{
    (void)session;
    (void)id;
    (void)into;
    (void)owner;
    struct gv_h2_stream *stream = source->ptr;
    size_t len = stream->queue.len < most ? stream->queue.len : most;
    if (len == 0 && stream->is_cut) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE; /* nghttp2 resets the stream */
    }
    if (len == 0 && !stream->is_ending) {
        stream->is_deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    bool is_last = stream->is_ending && len == stream->queue.len;
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY | (is_last ? (uint32_t)NGHTTP2_DATA_FLAG_EOF : 0);
    return (ssize_t)len;
}

/* Write a DATA frame, of which offer_data() has said the length. */
static int write_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *header,
                      size_t len, nghttp2_data_source *source, void *owner)
{
    (void)session;
    (void)frame;
    struct gv_h2 *h2 = owner;
    struct gv_h2_stream *stream = source->ptr;
    if (h2->out->len >= h2->out_most) {
        return NGHTTP2_ERR_WOULDBLOCK;
    }
    struct gv_slice data = gv_slice_of(gv_buf_slice(&stream->queue).data, len);
    if (gv_buf_append(h2->out, gv_slice_of(header, GV_FRAME_HEADER_BYTES)) != GV_OK ||
        gv_buf_append(h2->out, data) != GV_OK) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    gv_buf_consume(&stream->queue, len);
    h2->unread_bytes -= len;
    if (stream->wants_drain && stream->queue.len <= h2->limits.low_mark_bytes &&
        gv_list_is_empty(&stream->due_link)) {
        gv_list_add(&h2->drained, &stream->due_link);
    }
    return 0;
}

/* The response is complete. If the request is not, the client is told not to send the rest of it
 * (RFC 9113, 8.1). A short rest is awaited instead: curl takes a reset for a failure, and forgets
 * the response, when it comes before its request has left. */
static void end_response(struct gv_h2 *h2, int32_t id)
{
    struct gv_h2_stream *stream = gv_h2_stream_find(h2, id);
    if (stream == NULL || stream->is_complete) {
        return;
    }
    stream->is_answered = true;
    if (!stream->head.has_content_length || stream->head.content_length > SHORT_BODY_BYTES) {
        gv_h2_stream_send_reset(stream, NGHTTP2_NO_ERROR);
    }
}

static int on_sent(nghttp2_session *session, const nghttp2_frame *frame, void *owner)
{
    (void)session;
    struct gv_h2 *h2 = owner;
    bool is_last = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    if ((frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) && is_last) {
        end_response(h2, frame->hd.stream_id);
    } else if (frame->hd.type == NGHTTP2_RST_STREAM &&
               frame->rst_stream.error_code != NGHTTP2_NO_ERROR) {
        const struct gv_h2_stream *stream = gv_h2_stream_find(h2, frame->hd.stream_id);
        if (stream == NULL || (!stream->is_reset && !stream->is_cut)) {
            gv_h2_end_connection(h2, gv_flood_add_reset(&h2->flood));
        }
    } else if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.error_code != NGHTTP2_NO_ERROR &&
               h2->why == GV_H2_END_NONE) {
        h2->why = GV_H2_END_PROTOCOL; /* nghttp2 has found an error, and said it in the frame */
        struct gv_slice said =
            gv_slice_of(frame->goaway.opaque_data, frame->goaway.opaque_data_len);
        const char *code = nghttp2_http2_strerror(frame->goaway.error_code);
        (void)gv_slice_copy_text(said.len > 0 ? said : gv_slice_text(code), h2->detail,
                                 sizeof h2->detail);
    }
    return 0;
}

/* The head of a response is too long for nghttp2: the client must not wait for it. */
static int on_not_sent(nghttp2_session *session, const nghttp2_frame *frame, int error, void *owner)
{
    (void)session;
    (void)error;
    struct gv_h2_stream *stream = gv_h2_stream_find(owner, frame->hd.stream_id);
    if (stream != NULL && frame->hd.type == NGHTTP2_HEADERS) {
        stream->is_cut = true;
        gv_h2_stream_send_reset(stream, NGHTTP2_INTERNAL_ERROR);
    }
    return 0;
}

void gv_h2_response_set_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_send_data_callback(callbacks, write_data);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_sent);
    nghttp2_session_callbacks_set_on_frame_not_send_callback(callbacks, on_not_sent);
}

/* ---- responses ---- */

static nghttp2_nv field_of(struct gv_slice name, struct gv_slice value)
{
    return (nghttp2_nv){.name = (uint8_t *)(uintptr_t)name.data,
                        .namelen = name.len,
                        .value = (uint8_t *)(uintptr_t)value.data,
                        .valuelen = value.len};
}

static void write_status(uint16_t status, char text[4])
{
    GV_ASSERT(status >= 100 && status <= 999);
    text[0] = (char)('0' + status / 100);
    text[1] = (char)('0' + status / 10 % 10);
    text[2] = (char)('0' + status % 10);
    text[3] = '\0';
}

enum gv_err gv_h2_continue(struct gv_h2_stream *stream)
{
    nghttp2_nv status = field_of(gv_slice_text(":status"), gv_slice_text("100"));
    int32_t failed = nghttp2_submit_headers(stream->h2->session, NGHTTP2_FLAG_NONE, stream->id,
                                            NULL, &status, 1, NULL);
    return failed == 0 ? GV_OK : GV_ENOMEM;
}

enum gv_err gv_h2_respond(struct gv_h2_stream *stream, uint16_t status,
                          const struct gv_header *headers, size_t count, bool has_body)
{
    GV_ASSERT(count <= GV_H2_RESPONSE_HEADERS_MAX);
    nghttp2_nv fields[GV_H2_RESPONSE_HEADERS_MAX + 1];
    char text[4];
    write_status(status, text);
    fields[0] = field_of(gv_slice_text(":status"), gv_slice_text(text));
    for (size_t i = 0; i < count; i++) {
        fields[i + 1] = field_of(headers[i].name, headers[i].value);
    }
    nghttp2_data_provider body = {.source.ptr = stream, .read_callback = offer_data};
    stream->is_ending = !has_body;
    int failed = nghttp2_submit_response(stream->h2->session, stream->id, fields, count + 1,
                                         has_body ? &body : NULL);
    return failed == 0 ? GV_OK : failed == NGHTTP2_ERR_NOMEM ? GV_ENOMEM : GV_ECLOSED;
}

/* There is something new to say: let nghttp2 ask. */
static void wake(struct gv_h2_stream *stream)
{
    if (!stream->is_deferred) {
        return;
    }
    stream->is_deferred = false;
    if (nghttp2_session_resume_data(stream->h2->session, stream->id) == NGHTTP2_ERR_NOMEM) {
        gv_h2_end_connection(stream->h2, GV_H2_END_MEMORY);
    }
}

enum gv_err gv_h2_send(struct gv_h2_stream *stream, struct gv_slice bytes)
{
    if (stream->is_reset || stream->is_cut || stream->is_ending) {
        return GV_ECLOSED;
    }
    if (gv_buf_append(&stream->queue, bytes) != GV_OK) {
        return GV_ENOMEM;
    }
    stream->h2->unread_bytes += bytes.len;
    wake(stream);
    if (stream->queue.len <= stream->h2->limits.high_mark_bytes) {
        return GV_OK;
    }
    stream->wants_drain = true;
    return GV_EFULL;
}

void gv_h2_end(struct gv_h2_stream *stream)
{
    stream->is_ending = true;
    wake(stream);
}

void gv_h2_cut(struct gv_h2_stream *stream)
{
    stream->is_cut = true;
    wake(stream);
}

void gv_h2_reset(struct gv_h2_stream *stream)
{
    if (stream->is_reset) {
        return;
    }
    stream->is_reset = true;
    stream->h2->unread_bytes -= stream->queue.len;
    gv_buf_reset(&stream->queue);
    gv_list_remove(&stream->due_link);
    gv_list_add(&stream->h2->finished, &stream->due_link);
    gv_h2_stream_send_reset(stream, stream->is_answered ? NGHTTP2_NO_ERROR : NGHTTP2_CANCEL);
}

bool gv_h2_awaits_rest(const struct gv_h2_stream *stream)
{
    return stream->is_answered && !stream->is_complete;
}

size_t gv_h2_queued_bytes(const struct gv_h2_stream *stream)
{
    return stream->queue.len;
}
