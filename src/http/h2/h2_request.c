/*
 * h2_request.c - requests arrive: the events of nghttp2 become those of struct gv_h2_events.
 */
#include "grapevine/base/assert.h"
#include "http/h2/h2_internal.h"

/* ---- streams ---- */

static struct gv_h2_stream *new_stream(struct gv_h2 *h2, int32_t id)
{
    struct gv_h2_stream *stream = gv_mem_new(GV_MEM_BUFFER, sizeof *stream);
    if (stream != NULL) {
        stream->h2 = h2;
        stream->id = id;
        gv_list_init(&stream->link);
        gv_list_init(&stream->due_link);
        gv_buf_init(&stream->queue, GV_MEM_BUFFER, SIZE_MAX / 2);
        gv_list_add(&h2->streams, &stream->link);
        h2->stream_count += 1;
    }
    return stream;
}

void gv_h2_stream_report_closed(struct gv_h2_stream *stream)
{
    void *owner = stream->owner;
    stream->owner = NULL;
    if (owner != NULL) {
        stream->h2->events->on_closed(owner);
    }
}

void gv_h2_stream_free(struct gv_h2_stream *stream)
{
    gv_h2_stream_report_closed(stream);
    gv_list_remove(&stream->link);
    gv_list_remove(&stream->due_link);
    stream->h2->stream_count -= 1;
    stream->h2->unread_bytes -= stream->queue.len;
    gv_buf_deinit(&stream->queue);
    gv_mem_free(GV_MEM_BUFFER, stream->head_memory);
    gv_mem_free(GV_MEM_BUFFER, stream);
}

/* ---- events of nghttp2: a request arrives ---- */

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *owner)
{
    struct gv_h2 *h2 = owner;
    gv_fields_begin(&h2->fields);
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0; /* trailers */
    }
    gv_closed_streams_open(&h2->closed, frame->hd.stream_id);
    struct gv_h2_stream *stream = new_stream(h2, frame->hd.stream_id);
    if (stream == NULL) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    int failed = nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, stream);
    GV_ASSERT(failed == 0); /* the stream has just been opened */
    return 0;
}

/* Trailers are dropped, as with HTTP/1.1. */
static int count_trailer(struct gv_h2 *h2, int32_t id, size_t bytes)
{
    struct gv_h2_stream *stream = gv_h2_stream_find(h2, id);
    if (stream == NULL) {
        return 0;
    }
    stream->trailer_bytes += bytes;
    return stream->trailer_bytes > h2->limits.message.trailer_bytes
               ? NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE
               : 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *owner)
{
    (void)session;
    (void)flags;
    struct gv_h2 *h2 = owner;
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return count_trailer(h2, frame->hd.stream_id, name_len + value_len);
    }
    gv_fields_add(&h2->fields, gv_slice_of(name, name_len), gv_slice_of(value, value_len));
    return 0;
}

/* nghttp2 would leave out a field with characters that are not allowed. Here it gets the request
 * refused, as with HTTP/1.1. */
static int on_invalid_header(nghttp2_session *session, const nghttp2_frame *frame,
                             const uint8_t *name, size_t name_len, const uint8_t *value,
                             size_t value_len, uint8_t flags, void *owner)
{
    (void)session;
    (void)flags;
    (void)value;
    (void)value_len;
    struct gv_h2 *h2 = owner;
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    if (h2->fields.error == GV_PARSE_OK) {
        bool is_name = nghttp2_check_header_name(name, name_len) == 0;
        h2->fields.error = is_name ? GV_PARSE_NAME : GV_PARSE_VALUE;
    }
    return 0;
}

static void begin_request(struct gv_h2 *h2, struct gv_h2_stream *stream, bool has_body)
{
    enum gv_parse_error error =
        gv_fields_end(&h2->fields, has_body, &stream->head, &stream->head_memory);
    bool is_good = error == GV_PARSE_OK;
    stream->has_head = true;
    stream->owner = h2->events->on_head(h2->owner, stream, is_good ? &stream->head : NULL,
                                        gv_parse_error_problem(error), gv_parse_error_rule(error));
    if (stream->owner == NULL) {
        stream->is_reset = true;
        gv_h2_stream_send_reset(stream, NGHTTP2_REFUSED_STREAM);
    }
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *owner)
{
    (void)session;
    struct gv_h2 *h2 = owner;
    struct gv_h2_stream *stream = gv_h2_stream_find(h2, frame->hd.stream_id);
    if (stream != NULL && frame->hd.type == NGHTTP2_RST_STREAM) {
        stream->is_complete = true;
    }
    if (stream == NULL || (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA)) {
        return 0;
    }
    bool is_last = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    stream->is_complete = stream->is_complete || is_last;
    if (!stream->has_head) {
        begin_request(h2, stream, !is_last);
    }
    if (is_last && stream->owner != NULL) {
        h2->events->on_end(stream->owner);
    }
    return 0;
}

/* Let the client send `bytes` more. Of a paused stream only the connection's window grows, so that
 * other streams do not have to wait for it. */
static int grant(struct gv_h2 *h2, int32_t id, struct gv_h2_stream *stream, size_t bytes)
{
    int failed = nghttp2_session_consume_connection(h2->session, bytes);
    if (failed != 0 || stream == NULL) {
        return failed;
    }
    if (stream->is_paused) {
        stream->held_bytes += bytes;
        return 0;
    }
    return nghttp2_session_consume_stream(h2->session, id, bytes);
}

void gv_h2_pause(struct gv_h2_stream *stream)
{
    stream->is_paused = true;
}

void gv_h2_resume(struct gv_h2_stream *stream)
{
    size_t held = stream->held_bytes;
    stream->is_paused = false;
    stream->held_bytes = 0;
    if (held > 0 && nghttp2_session_consume_stream(stream->h2->session, stream->id, held) ==
                        NGHTTP2_ERR_NOMEM) {
        gv_h2_end_connection(stream->h2, GV_H2_END_MEMORY);
    }
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t len, void *owner)
{
    (void)session;
    (void)flags;
    struct gv_h2 *h2 = owner;
    struct gv_h2_stream *stream = gv_h2_stream_find(h2, id);
    if (stream != NULL && stream->owner != NULL && len > 0) {
        h2->events->on_body(stream->owner, gv_slice_of(data, len));
    }
    return grant(h2, id, stream, len) == 0 ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t code, void *owner)
{
    (void)session;
    (void)code;
    struct gv_h2 *h2 = owner;
    struct gv_h2_stream *stream = gv_h2_stream_find(h2, id);
    if (stream == NULL || !stream->is_complete) {
        gv_closed_streams_add_early(&h2->closed, id);
    }
    if (stream != NULL) {
        gv_h2_stream_free(stream);
    }
    return 0;
}

void gv_h2_request_set_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_invalid_header_callback(callbacks, on_invalid_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
}
