/*
 * h2.c - an HTTP/2 connection: opening and ending, and the bytes that pass through it.
 *
 * on_drain, and on_closed of streams that the router has reset, are delivered at the end of
 * gv_h2_output(), where no function of nghttp2 is on the stack.
 */
#include "grapevine/http/h2.h"

#include "grapevine/base/assert.h"
#include "http/h2/h2_internal.h"
#include "http/h2/memory.h"
#include <stdio.h>

#define RESPONSE_HEAD_BYTES_MAX (2u * 1024 * 1024) /* more than is taken from a worker */

const char *gv_h2_end_name(enum gv_h2_end end)
{
#define END_TEXT(name, text) text,
    static const char *const names[] = {GV_H2_END_LIST(END_TEXT)};
#undef END_TEXT
    GV_ASSERT(end >= 0 && end < GV_H2_END_COUNT);
    return names[end];
}

/* ---- the end of a connection ---- */

void gv_h2_end_connection(struct gv_h2 *h2, enum gv_h2_end why)
{
    if (h2->why != GV_H2_END_NONE || why == GV_H2_END_NONE) {
        return;
    }
    h2->why = why;
    uint32_t code = why == GV_H2_END_MEMORY     ? NGHTTP2_INTERNAL_ERROR
                    : why == GV_H2_END_PROTOCOL ? NGHTTP2_PROTOCOL_ERROR
                                                : NGHTTP2_ENHANCE_YOUR_CALM;
    (void)nghttp2_session_terminate_session(h2->session, code);
}

static enum gv_err err_of(enum gv_h2_end why)
{
    switch (why) {
    case GV_H2_END_NONE:
        return GV_OK;
    case GV_H2_END_PROTOCOL:
        return GV_EPROTO;
    case GV_H2_END_MEMORY:
        return GV_ENOMEM;
    case GV_H2_END_RESETS:
    case GV_H2_END_CONTROL:
    case GV_H2_END_EMPTY:
    case GV_H2_END_HEAD:
    case GV_H2_END_COUNT:
        break;
    }
    return GV_ETOOBIG;
}

struct gv_h2_stream *gv_h2_stream_find(struct gv_h2 *h2, int32_t id)
{
    return nghttp2_session_get_stream_user_data(h2->session, id);
}

/* ---- beginning and end ---- */

static nghttp2_session_callbacks *new_callbacks(void)
{
    nghttp2_session_callbacks *callbacks;
    if (nghttp2_session_callbacks_new(&callbacks) != 0) {
        return NULL;
    }
    gv_h2_request_set_callbacks(callbacks);
    gv_h2_response_set_callbacks(callbacks);
    return callbacks;
}

static nghttp2_option *new_options(void)
{
    nghttp2_option *options;
    if (nghttp2_option_new(&options) != 0) {
        return NULL;
    }
    nghttp2_option_set_no_closed_streams(options, 1);
    nghttp2_option_set_no_auto_window_update(options, 1); /* see gv_h2_pause() */
    nghttp2_option_set_max_send_header_block_length(options, RESPONSE_HEAD_BYTES_MAX);
#ifdef GV_NGHTTP2_HAS_FLOOD_LIMITS
    /* flood.h has limits of its own, which users can set. */
    nghttp2_option_set_stream_reset_rate_limit(options, UINT32_MAX, UINT32_MAX);
    nghttp2_option_set_max_continuations(options, UINT32_MAX);
#endif
#if NGHTTP2_VERSION_NUM >= 0x014300
    /* Since 1.67 it counts empty frames among others, and must not end a connection before we do.
     */
    nghttp2_option_set_glitch_rate_limit(options, 2 * GV_FLOOD_EMPTY_MAX, GV_FLOOD_EMPTY_MAX);
#endif
    return options;
}

static int open_session(struct gv_h2 *h2)
{
    nghttp2_session_callbacks *callbacks = new_callbacks();
    nghttp2_option *options = new_options();
    int failed =
        callbacks == NULL || options == NULL
            ? NGHTTP2_ERR_NOMEM
            : nghttp2_session_server_new3(&h2->session, callbacks, h2, options, gv_h2_memory());
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(options);
    return failed;
}

static int announce_limits(struct gv_h2 *h2)
{
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, h2->limits.streams},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, GV_H2_STREAM_WINDOW_BYTES},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, (uint32_t)h2->limits.message.head_bytes},
    };
    int failed = nghttp2_submit_settings(h2->session, NGHTTP2_FLAG_NONE, settings,
                                         sizeof settings / sizeof settings[0]);
    return failed != 0 ? failed
                       : nghttp2_session_set_local_window_size(h2->session, NGHTTP2_FLAG_NONE, 0,
                                                               GV_H2_CONNECTION_WINDOW_BYTES);
}

enum gv_err gv_h2_new(const struct gv_h2_limits *limits, const struct gv_h2_events *events,
                      void *owner, struct gv_h2 **h2)
{
    GV_ASSERT(limits->streams > 0 && limits->low_mark_bytes <= limits->high_mark_bytes);
    struct gv_h2 *made = gv_mem_new(GV_MEM_BUFFER, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->limits = *limits;
    made->events = events;
    made->owner = owner;
    gv_fields_init(&made->fields, &limits->message);
    gv_frame_reader_init(&made->reader);
    gv_flood_init(&made->flood, limits->resets, limits->message.head_bytes);
    gv_list_init(&made->streams);
    gv_list_init(&made->drained);
    gv_list_init(&made->finished);
    if (open_session(made) != 0 || announce_limits(made) != 0) {
        gv_h2_free(made);
        return GV_ENOMEM;
    }
    *h2 = made;
    return GV_OK;
}

void gv_h2_free(struct gv_h2 *h2)
{
    if (h2 == NULL) {
        return;
    }
    GV_LIST_EACH(&h2->streams, at, following)
    {
        gv_h2_stream_report_closed(GV_CONTAINER(at, struct gv_h2_stream, link));
    }
    GV_LIST_EACH(&h2->streams, at, following)
    {
        gv_h2_stream_free(GV_CONTAINER(at, struct gv_h2_stream, link));
    }
    nghttp2_session_del(h2->session); /* without events */
    gv_fields_deinit(&h2->fields);
    gv_mem_free(GV_MEM_BUFFER, h2);
}

void gv_h2_announce_end(struct gv_h2 *h2)
{
    (void)nghttp2_submit_shutdown_notice(h2->session); /* without memory there is no notice */
}

void gv_h2_finish(struct gv_h2 *h2)
{
    int32_t last = nghttp2_session_get_last_proc_stream_id(h2->session);
    if (nghttp2_submit_goaway(h2->session, NGHTTP2_FLAG_NONE, last, NGHTTP2_NO_ERROR, NULL, 0) !=
        0) {
        gv_h2_end_connection(h2, GV_H2_END_MEMORY);
    }
}

bool gv_h2_is_over(const struct gv_h2 *h2)
{
    return nghttp2_session_want_read(h2->session) == 0 &&
           nghttp2_session_want_write(h2->session) == 0;
}

enum gv_h2_end gv_h2_why(const struct gv_h2 *h2)
{
    return h2->why;
}

const char *gv_h2_detail(const struct gv_h2 *h2)
{
    return h2->detail;
}

uint32_t gv_h2_stream_count(const struct gv_h2 *h2)
{
    return h2->stream_count;
}

size_t gv_h2_unread_bytes(const struct gv_h2 *h2)
{
    return h2->unread_bytes;
}

/* ---- bytes ---- */

/* Let nghttp2 read `bytes`, which end before a frame or with the data received. */
static void read_frames(struct gv_h2 *h2, struct gv_slice bytes)
{
    if (bytes.len == 0 || h2->why != GV_H2_END_NONE) {
        return;
    }
    ssize_t used = nghttp2_session_mem_recv(h2->session, bytes.data, bytes.len);
    if (used == NGHTTP2_ERR_FLOODED) {
        gv_h2_end_connection(h2, GV_H2_END_CONTROL);
    } else if (used < 0) {
        (void)snprintf(h2->detail, sizeof h2->detail, "%s", nghttp2_strerror((int)used));
        gv_h2_end_connection(h2, used == NGHTTP2_ERR_NOMEM ? GV_H2_END_MEMORY : GV_H2_END_PROTOCOL);
    }
}

/* Is a part of a request sent on a stream that the client may not use any more? nghttp2 judges all
 * other frames. All frames before this one have been read. */
static void check_stream(struct gv_h2 *h2, const struct gv_frame *frame)
{
    bool is_request = frame->type == GV_FRAME_DATA || frame->type == GV_FRAME_HEADERS;
    if (!is_request || frame->stream % 2 == 0 || frame->stream > h2->closed.last_id ||
        gv_h2_stream_find(h2, frame->stream) != NULL) {
        return;
    }
    switch (gv_closed_streams_judge(&h2->closed, frame->stream)) {
    case GV_CLOSED_FRAME_IGNORED:
        return;
    case GV_CLOSED_FRAME_LATE:
        (void)nghttp2_session_terminate_session(h2->session, NGHTTP2_STREAM_CLOSED);
        return;
    case GV_CLOSED_FRAME_SKIPPED:
        (void)nghttp2_session_terminate_session(h2->session, NGHTTP2_PROTOCOL_ERROR);
        return;
    }
}

enum gv_err gv_h2_feed(struct gv_h2 *h2, struct gv_slice bytes, uint64_t now_ms)
{
    struct gv_frame frame;
    size_t read = 0; /* bytes that nghttp2 has got */
    size_t at = 0;
    gv_flood_set_time(&h2->flood, now_ms);
    while (h2->why == GV_H2_END_NONE && gv_frame_next(&h2->reader, bytes, &at, &frame)) {
        size_t begin = at < GV_FRAME_HEADER_BYTES ? 0 : at - GV_FRAME_HEADER_BYTES;
        if (begin > read) {
            read_frames(h2, gv_slice_of(bytes.data + read, begin - read));
            read = begin;
        }
        gv_h2_end_connection(h2, gv_flood_add(&h2->flood, &frame));
        check_stream(h2, &frame);
    }
    read_frames(h2, gv_slice_of(bytes.data + read, bytes.len - read));
    return err_of(h2->why);
}

static void report_due(struct gv_h2 *h2)
{
    struct gv_list *at;
    while ((at = gv_list_first(&h2->drained)) != NULL) {
        struct gv_h2_stream *stream = GV_CONTAINER(at, struct gv_h2_stream, due_link);
        gv_list_remove(at);
        stream->wants_drain = false;
        if (stream->owner != NULL) {
            h2->events->on_drain(stream->owner);
        }
    }
    while ((at = gv_list_first(&h2->finished)) != NULL) {
        gv_list_remove(at);
        gv_h2_stream_report_closed(GV_CONTAINER(at, struct gv_h2_stream, due_link));
    }
}

enum gv_err gv_h2_output(struct gv_h2 *h2, size_t most, struct gv_buf *out)
{
    enum gv_err err = GV_OK;
    h2->out = out;
    h2->out_most = out->len + most;
    while (err == GV_OK && out->len < h2->out_most) {
        const uint8_t *frame;
        ssize_t len = nghttp2_session_mem_send(h2->session, &frame);
        if (len == 0) {
            break;
        }
        err = len < 0 ? GV_ENOMEM : gv_buf_append(out, gv_slice_of(frame, (size_t)len));
    }
    h2->out = NULL;
    report_due(h2);
    return err;
}
