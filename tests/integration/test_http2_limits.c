/*
 * test_http2_limits.c - how HTTP/2 connections begin and end, and what they may hold.
 */
#include "grapevine/base/metric.h"
#include "http2_fixture.h"
#include "proxy/client/client.h"
#include "support/h2_frames.h"
#include "support/log_capture.h"

static void client_that_resets_too_much_is_sent_away(void)
{
    start(begin_and_wait);
    gv_rig_start(&rig);
    gv_capture_open();
    gv_h2_talk_open(&talk, rig.port);
    for (uint32_t i = 0; i < rig.config.http2_max_resets; i++) {
        struct gv_h2_reply *reply = ask(&talk);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_has_body, reply));
        gv_h2_talk_cancel(&talk, reply);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    }
    struct gv_h2_reply *last = ask(&talk);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_has_body, last)); /* the limit itself is fine */
    gv_h2_talk_cancel(&talk, last);
    CU_ASSERT(gv_h2_talk_await_end(&talk));
    CU_ASSERT_EQUAL(talk.goaway, 11); /* ENHANCE_YOUR_CALM */
    end();
    CU_ASSERT_EQUAL(gv_capture_lines("http2.ended", "client=127.0.0.1", "why=too_many_resets"), 1);
    gv_capture_close();
    struct gv_buf metrics;
    gv_buf_init(&metrics, GV_MEM_GENERAL, 1u << 20);
    CU_ASSERT_EQUAL(gv_metric_render(&metrics), GV_OK);
    CU_ASSERT_EQUAL(gv_buf_append(&metrics, gv_slice_of("", 1)), GV_OK);
    GV_ASSERT_CONTAINS((const char *)gv_buf_slice(&metrics).data,
                       "gv_http2_connections_refused_total{why=\"too_many_resets\"} 1");
    GV_ASSERT_CONTAINS((const char *)gv_buf_slice(&metrics).data,
                       "gv_http_protocol_requests_total{protocol=\"HTTP/2\"} ");
    gv_buf_deinit(&metrics);
}

/* Answers when the test says so. */
static atomic_bool may_end;

static bool end_later(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n");
    GV_AWAIT(atomic_load(&may_end));
    gv_fake_say(fd, "5\r\nworld\r\n0\r\n\r\n");
    return true;
}

static void drain_completes_streams_and_closes_idle_connections(void)
{
    struct gv_h2_talk idle;
    atomic_store(&may_end, false);
    start(end_later);
    open_client();
    gv_h2_talk_open(&idle, rig.port);
    const struct gv_h2_reply *health = gv_h2_talk_ask(&idle, "GET", "/health", NULL, NULL, 0);
    CU_ASSERT(gv_h2_talk_await(&idle, gv_h2_is_closed, health));
    const struct gv_h2_reply *reply = ask(&talk);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_has_body, reply));
    gv_proxy_drain(rig.proxy, 0, gv_rig_on_drained, &rig);
    CU_ASSERT(gv_h2_talk_await_end(&idle));
    CU_ASSERT_EQUAL(idle.goaways, 1); /* of two: nghttp2 reads nothing behind the first */
    CU_ASSERT_EQUAL(idle.goaway, 0);
    CU_ASSERT_FALSE(atomic_load(&rig.drained));
    atomic_store(&may_end, true);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT(reply->is_whole);
    CU_ASSERT_EQUAL(reply->body_len, 10);
    CU_ASSERT(gv_h2_talk_await_end(&talk));
    GV_AWAIT(atomic_load(&rig.drained));
    gv_h2_talk_close(&talk);
    gv_h2_talk_close(&idle);
    gv_rig_stop(&rig);
}

static void idle_connection_is_closed_after_its_timeout(void)
{
    start(reply_ok);
    rig.config.client_idle_timeout_ms = 200;
    open_client();
    const struct gv_h2_reply *reply = ask(&talk);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT(gv_h2_talk_await_end(&talk));
    CU_ASSERT_EQUAL(talk.goaways, 1);
    CU_ASSERT_EQUAL(talk.goaway, 0);
    CU_ASSERT_EQUAL(talk.last_id, INT32_MAX); /* a request that is on its way is not lost */
    end();
}

static void without_http2_its_preface_gets_505(void)
{
    start(reply_ok);
    rig.config.http2_max_streams = 0;
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 505);
    gv_rig_stop(&rig);
}

/* The preface begins like a request, and may come in pieces. */
static void preface_is_recognised_byte_by_byte(void)
{
    struct gv_buf wire;
    start(reply_ok);
    gv_rig_start(&rig);
    gv_buf_init(&wire, GV_MEM_GENERAL, 4096);
    gv_h2_put_preface(&wire);
    gv_h2_put_request(&wire, 1, GV_H2_END_STREAM,
                      ":method: GET\n:scheme: http\n:authority: h\n:path: /health\n");
    int fd = gv_talk_connect(rig.port);
    for (size_t i = 0; i < wire.len; i++) {
        CU_ASSERT(gv_talk_send(fd, gv_buf_slice(&wire).data + i, 1));
    }
    uint8_t head[9], payload[4096];
    size_t len;
    do {
        CU_ASSERT_EQUAL_FATAL(gv_talk_recv(fd, head, sizeof head, MSG_WAITALL), sizeof head);
        len = (size_t)head[0] << 16 | (size_t)head[1] << 8 | head[2];
        GV_ASSERT_THAT_FATAL(len, <=, sizeof payload);
        if (len != 0) {
            CU_ASSERT_EQUAL_FATAL(gv_talk_recv(fd, payload, len, MSG_WAITALL), (ssize_t)len);
        }
    } while (head[3] != GV_H2_FRAME_DATA);
    CU_ASSERT_EQUAL(len, 2);
    CU_ASSERT_EQUAL(memcmp(payload, "OK", 2), 0);
    close(fd);
    gv_buf_deinit(&wire);
    gv_rig_stop(&rig);
}

#define PAGE_BYTES (1u << 20)

static void reply_page(void *owner, struct gv_local_call *call)
{
    static char page[PAGE_BYTES];
    (void)owner;
    gv_local_reply(
        call, &(struct gv_local_answer){.status = 200, .body = gv_slice_of(page, sizeof page)});
}

static bool is_always_ready(void *owner, char reason[GV_PROXY_REASON_BYTES])
{
    (void)owner;
    (void)reason;
    return true;
}

static bool is_answered(const struct gv_h2_reply *reply)
{
    return reply->status != 0 || reply->reset != 0;
}

/* What the router answers itself has no worker that could be paused. */
static void client_that_reads_nothing_cannot_fill_the_memory(void)
{
    static const struct gv_proxy_events events = {.is_ready = is_always_ready, .local = reply_page};
    uint32_t refused = 0;
    start(reply_ok);
    rig.shared.events = &events;
    open_client();
    for (uint32_t i = 0; i < 80; i++) {
        struct gv_h2_reply *reply = gv_h2_talk_ask(&talk, "GET", "/page", NULL, NULL, 0);
        reply->is_unread = true;
        CU_ASSERT(gv_h2_talk_await(&talk, is_answered, reply));
        refused += reply->reset != 0;
    }
    /* Each stream holds a page without its first window. */
    uint32_t most = GV_HTTP2_UNREAD_BYTES_MAX / (PAGE_BYTES - 65535);
    CU_ASSERT_EQUAL(80 - refused, most);
    for (uint32_t i = 0; i < 80; i++) {
        gv_h2_talk_read_on(&talk, &talk.replies[i]);
    }
    struct gv_h2_reply *last = gv_h2_talk_ask(&talk, "GET", "/health", NULL, NULL, 0);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, last));
    CU_ASSERT_EQUAL(last->status, 200);
    end();
}

GV_SUITE("integration/http2_limits", GV_CASE(client_that_reads_nothing_cannot_fill_the_memory),
         GV_CASE(client_that_resets_too_much_is_sent_away),
         GV_CASE(drain_completes_streams_and_closes_idle_connections),
         GV_CASE(idle_connection_is_closed_after_its_timeout),
         GV_CASE(without_http2_its_preface_gets_505), GV_CASE(preface_is_recognised_byte_by_byte))
