/* h2_talk.c - see h2_talk.h. */
#include "support/h2_talk.h"

#include "support/process.h"
#include "support/suite.h"
#include "support/talk.h"
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define FIELDS_MAX       140
#define CONNECTION_BYTES (16 * 1024 * 1024)
#define POLL_MS          20

static struct gv_h2_reply *reply_of(nghttp2_session *session, int32_t id)
{
    return nghttp2_session_get_stream_user_data(session, id);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *owner)
{
    (void)flags;
    (void)owner;
    struct gv_h2_reply *reply = reply_of(session, frame->hd.stream_id);
    if (reply == NULL) {
        return 0;
    }
    if (name_len == 7 && memcmp(name, ":status", 7) == 0) {
        reply->status = atoi((const char *)value);
        reply->got_continue = reply->got_continue || reply->status == 100;
        return 0;
    }
    size_t len = strlen(reply->head);
    (void)snprintf(reply->head + len, sizeof reply->head - len, "%.*s: %.*s\n", (int)name_len,
                   (const char *)name, (int)value_len, (const char *)value);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t len, void *owner)
{
    (void)flags;
    (void)owner;
    struct gv_h2_reply *reply = reply_of(session, id);
    CU_ASSERT_PTR_NOT_NULL_FATAL(reply);
    if (reply->body_len + len + 1 > reply->body_room) {
        reply->body_room = 2 * (reply->body_len + len + 1);
        reply->body = realloc(reply->body, reply->body_room);
        CU_ASSERT_PTR_NOT_NULL_FATAL(reply->body);
    }
    memcpy(reply->body + reply->body_len, data, len);
    reply->body_len += len;
    reply->body[reply->body_len] = '\0';
    (void)nghttp2_session_consume_connection(session, len);
    if (!reply->is_unread) {
        (void)nghttp2_session_consume_stream(session, id, len);
    }
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *owner)
{
    struct gv_h2_talk *talk = owner;
    struct gv_h2_reply *reply = reply_of(session, frame->hd.stream_id);
    if (frame->hd.type == NGHTTP2_GOAWAY) {
        talk->goaways += 1;
        talk->goaway = frame->goaway.error_code;
        talk->last_id = frame->goaway.last_stream_id;
    } else if (reply != NULL && frame->hd.type == NGHTTP2_RST_STREAM) {
        reply->reset = frame->rst_stream.error_code;
    } else if (reply != NULL && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        reply->is_whole = true;
    }
    return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t code, void *owner)
{
    (void)code;
    (void)owner;
    struct gv_h2_reply *reply = reply_of(session, id);
    if (reply != NULL) {
        reply->is_closed = true;
    }
    return 0;
}

static ssize_t send_body(nghttp2_session *session, int32_t id, uint8_t *into, size_t most,
                         uint32_t *flags, nghttp2_data_source *source, void *owner)
{
    (void)session;
    (void)id;
    (void)owner;
    struct gv_h2_reply *reply = source->ptr;
    size_t len = reply->to_send_len < most ? reply->to_send_len : most;
    if (len == 0 && reply->is_unfinished) {
        return NGHTTP2_ERR_DEFERRED;
    }
    memcpy(into, reply->to_send, len);
    reply->to_send += len;
    reply->to_send_len -= len;
    bool is_last = reply->to_send_len == 0 && !reply->is_unfinished;
    *flags |= is_last ? (uint32_t)NGHTTP2_DATA_FLAG_EOF : 0;
    return (ssize_t)len;
}

void gv_h2_talk_open(struct gv_h2_talk *talk, uint16_t port)
{
    memset(talk, 0, sizeof *talk);
    talk->fd = gv_talk_connect(port);
    GV_ASSERT_THAT_FATAL(talk->fd, >=, 0);
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *options;
    CU_ASSERT_EQUAL_FATAL(nghttp2_session_callbacks_new(&callbacks), 0);
    CU_ASSERT_EQUAL_FATAL(nghttp2_option_new(&options), 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    nghttp2_option_set_no_auto_window_update(options, 1);
    CU_ASSERT_EQUAL_FATAL(nghttp2_session_client_new2(&talk->session, callbacks, talk, options), 0);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(options);
    CU_ASSERT_EQUAL(nghttp2_submit_settings(talk->session, NGHTTP2_FLAG_NONE, NULL, 0), 0);
    CU_ASSERT_EQUAL(nghttp2_session_set_local_window_size(talk->session, NGHTTP2_FLAG_NONE, 0,
                                                          CONNECTION_BYTES),
                    0);
}

void gv_h2_talk_close(struct gv_h2_talk *talk)
{
    nghttp2_session_del(talk->session);
    close(talk->fd);
    for (uint32_t i = 0; i < talk->count; i++) {
        free(talk->replies[i].body);
    }
}

static nghttp2_nv field(const char *name, size_t name_len, const char *value, size_t value_len)
{
    return (nghttp2_nv){.name = (uint8_t *)(uintptr_t)name,
                        .namelen = name_len,
                        .value = (uint8_t *)(uintptr_t)value,
                        .valuelen = value_len};
}

struct gv_h2_reply *gv_h2_talk_ask(struct gv_h2_talk *talk, const char *method, const char *path,
                                   const char *lines, const char *body, size_t body_len)
{
    GV_ASSERT_THAT_FATAL(talk->count, <, GV_H2_TALK_MAX);
    struct gv_h2_reply *reply = &talk->replies[talk->count++];
    nghttp2_nv fields[FIELDS_MAX];
    fields[0] = field(":method", 7, method, strlen(method));
    fields[1] = field(":scheme", 7, "http", 4);
    fields[2] = field(":path", 5, path, strlen(path));
    fields[3] = field(":authority", 10, "router", 6);
    size_t count = 4;
    for (const char *at = lines; at != NULL && *at != '\0';) {
        const char *colon = strstr(at, ": ");
        const char *end = strchr(at, '\n');
        CU_ASSERT_PTR_NOT_NULL_FATAL(colon);
        CU_ASSERT_PTR_NOT_NULL_FATAL(end);
        GV_ASSERT_THAT_FATAL(count, <, FIELDS_MAX);
        fields[count++] = field(at, (size_t)(colon - at), colon + 2, (size_t)(end - colon) - 2);
        at = end + 1;
    }
    reply->to_send = body;
    reply->to_send_len = body_len;
    nghttp2_data_provider source = {.source.ptr = reply, .read_callback = send_body};
    reply->id = nghttp2_submit_request(talk->session, NULL, fields, count,
                                       body == NULL ? NULL : &source, reply);
    GV_ASSERT_THAT_FATAL(reply->id, >, 0);
    return reply;
}

void gv_h2_talk_add(struct gv_h2_talk *talk, struct gv_h2_reply *reply, const char *bytes,
                    size_t len, bool is_last)
{
    CU_ASSERT_FATAL(reply->is_unfinished);
    CU_ASSERT_EQUAL_FATAL(reply->to_send_len, 0);
    reply->to_send = bytes;
    reply->to_send_len = len;
    reply->is_unfinished = !is_last;
    (void)nghttp2_session_resume_data(talk->session, reply->id); /* fails if it is not deferred */
}

void gv_h2_talk_cancel(struct gv_h2_talk *talk, struct gv_h2_reply *reply)
{
    CU_ASSERT_EQUAL(
        nghttp2_submit_rst_stream(talk->session, NGHTTP2_FLAG_NONE, reply->id, NGHTTP2_CANCEL), 0);
}

void gv_h2_talk_read_on(struct gv_h2_talk *talk, struct gv_h2_reply *reply)
{
    reply->is_unread = false;
    (void)nghttp2_session_consume_stream(talk->session, reply->id, reply->body_len);
}

/* Send what is due, then wait for data for a moment. */
static void exchange(struct gv_h2_talk *talk)
{
    const uint8_t *out;
    ssize_t len;
    while ((len = nghttp2_session_mem_send(talk->session, &out)) > 0) {
        if (!gv_talk_send(talk->fd, out, (size_t)len)) {
            break; /* the reason may still be read */
        }
    }
    static uint8_t in[65536];
    struct pollfd ready = {.fd = talk->fd, .events = POLLIN};
    if (poll(&ready, 1, POLL_MS) <= 0) {
        return;
    }
    len = gv_talk_recv(talk->fd, in, sizeof in, 0);
    talk->is_over = len <= 0;
    if (len > 0) {
        GV_ASSERT_THAT(nghttp2_session_mem_recv(talk->session, in, (size_t)len), >=, 0);
    }
}

bool gv_h2_talk_await(struct gv_h2_talk *talk, bool (*until)(const struct gv_h2_reply *reply),
                      const struct gv_h2_reply *reply)
{
    uint64_t deadline_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;
    while (!until(reply) && !talk->is_over && gv_test_now_ms() < deadline_ms) {
        exchange(talk);
    }
    return until(reply);
}

bool gv_h2_talk_await_end(struct gv_h2_talk *talk)
{
    uint64_t deadline_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;
    while (!talk->is_over && gv_test_now_ms() < deadline_ms) {
        exchange(talk);
    }
    return talk->is_over;
}

bool gv_h2_is_closed(const struct gv_h2_reply *reply)
{
    return reply->is_closed;
}

bool gv_h2_has_body(const struct gv_h2_reply *reply)
{
    return reply->body_len > 0;
}

bool gv_h2_is_sent(const struct gv_h2_reply *reply)
{
    return reply->to_send_len == 0;
}

bool gv_h2_reply_header(const struct gv_h2_reply *reply, const char *name, char *value, size_t size)
{
    char start[128];
    (void)snprintf(start, sizeof start, "\n%s: ", name);
    const char *at = strstr(reply->head, start + 1);
    if (at != reply->head) {
        at = strstr(reply->head, start);
        at = at == NULL ? NULL : at + 1;
    }
    if (at == NULL) {
        return false;
    }
    at += strlen(start) - 1;
    (void)snprintf(value, size, "%.*s", (int)strcspn(at, "\n"), at);
    return true;
}
