/*
 * test_http2.c - HTTP/2 clients in front of workers that speak HTTP/1.1.
 */
#include "http2_fixture.h"
#include "support/log_capture.h"

#define EVENTS      60
#define FLOOD_BYTES (24u << 20) /* more than all windows and socket buffers hold */

/* ---- workers ---- */

/* Events of many sizes, some of them in pieces. */
static bool reply_events(struct gv_fake *fake, int fd)
{
    (void)fake;
    char event[4096];
    char chunk[4200];
    gv_fake_say(fd, GV_FAKE_STREAM_HEAD);
    for (int i = 0; i < EVENTS; i++) {
        int len = snprintf(event, sizeof event, "data: %d %0*d\n\n", i, 1 + i * i, i);
        (void)snprintf(chunk, sizeof chunk, "%x\r\n%s\r\n", (unsigned)len, event);
        if (i % 7 == 0) {
            gv_test_pause();
        }
        gv_fake_say(fd, chunk);
    }
    gv_fake_say(fd, "0\r\n\r\n");
    return true;
}

/* Floods the first request, and answers all others. */
static atomic_int flood_count;

static bool flood_first(struct gv_fake *fake, int fd)
{
    bool is_first = atomic_fetch_add(&flood_count, 1) == 0;
    return is_first ? gv_fake_flood_answer(fake, fd, FLOOD_BYTES) : reply_ok(fake, fd);
}

GV_FAKE_LAST_REPLY(break_off, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n")

/* ---- responses ---- */

static void hundred_streams_of_one_connection_equal_http1(void)
{
    start(reply_events);
    rig.config.pool_idle_per_worker = STREAMS;
    gv_rig_start(&rig);
    struct gv_reply expected = gv_talk_ask(rig.port, "POST", CHAT, NULL, body);
    CU_ASSERT_EQUAL(expected.status, 200);
    GV_ASSERT_THAT(expected.body_len, >, 60000);
    gv_h2_talk_open(&talk, rig.port);
    for (uint32_t i = 0; i < STREAMS; i++) {
        (void)ask(&talk);
    }
    for (uint32_t i = 0; i < STREAMS; i++) {
        const struct gv_h2_reply *reply = &talk.replies[i];
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
        CU_ASSERT_EQUAL(reply->status, 200);
        CU_ASSERT(reply->is_whole);
        CU_ASSERT_EQUAL_FATAL(reply->body_len, expected.body_len);
        CU_ASSERT_EQUAL(memcmp(reply->body, expected.body, expected.body_len), 0);
    }
    end();
}

static void response_has_no_field_of_a_connection(void)
{
    char value[64] = "";
    start(reply_ok);
    open_client();
    const struct gv_h2_reply *reply = ask(&talk);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT(gv_h2_reply_header(reply, "x-worker", value, sizeof value));
    CU_ASSERT_STRING_EQUAL(value, "W");
    CU_ASSERT(gv_h2_reply_header(reply, "content-length", value, sizeof value));
    CU_ASSERT_STRING_EQUAL(value, "2");
    CU_ASSERT(gv_h2_reply_header(reply, "x-grapevine-rule", value, sizeof value));
    CU_ASSERT_FALSE(gv_h2_reply_header(reply, "connection", value, sizeof value));
    CU_ASSERT_FALSE(gv_h2_reply_header(reply, "keep-alive", value, sizeof value));
    CU_ASSERT_FALSE(gv_h2_reply_header(reply, "transfer-encoding", value, sizeof value));
    end();
}

static void response_that_a_worker_breaks_off_ends_in_a_reset(void)
{
    start(break_off);
    open_client();
    const struct gv_h2_reply *reply = ask(&talk);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL(reply->status, 200);
    CU_ASSERT_EQUAL(reply->body_len, 5);
    CU_ASSERT_FALSE(reply->is_whole);
    CU_ASSERT_NOT_EQUAL(reply->reset, 0);
    end();
}

static void unread_stream_pauses_its_worker_and_no_other(void)
{
    atomic_store(&flood_count, 0);
    struct gv_fake *fake = start(flood_first);
    open_client();
    struct gv_h2_reply *unread = ask(&talk);
    unread->is_unread = true;
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_has_body, unread));
    for (int i = 0; i < 20; i++) {
        const struct gv_h2_reply *reply = ask(&talk);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
        CU_ASSERT_EQUAL(reply->status, 200);
    }
    GV_ASSERT_THAT(gv_fake_await_stall(fake), <, FLOOD_BYTES);
    CU_ASSERT_EQUAL(unread->body_len, 65535);
    struct gv_proxy_stats stats;
    gv_proxy_stats(rig.proxy, &stats);
    GV_ASSERT_THAT(stats.queued_bytes, <=, 64u * 1024);
    gv_h2_talk_read_on(&talk, unread);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, unread));
    CU_ASSERT_EQUAL(unread->body_len, FLOOD_BYTES);
    CU_ASSERT(unread->is_whole);
    end();
}

/* ---- requests ---- */

static void worker_gets_an_http1_request(void)
{
    struct gv_fake *fake = start(reply_ok);
    open_client();
    const struct gv_h2_reply *reply = gv_h2_talk_ask(
        &talk, "POST", CHAT "?a=b", "te: trailers\ncookie: a=1\ncookie: b=2\nx-mine: yes\n", body,
        sizeof body - 1);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL(reply->status, 200);
    CU_ASSERT(gv_fake_was_sent(fake, "POST " CHAT "?a=b HTTP/1.1\r\nHost: 127.0.0.1:"));
    CU_ASSERT(gv_fake_was_sent(fake, "\r\ncookie: a=1; b=2\r\n"));
    CU_ASSERT(gv_fake_was_sent(fake, "\r\nx-mine: yes\r\n"));
    CU_ASSERT(gv_fake_was_sent(fake, body));
    CU_ASSERT_FALSE(gv_fake_was_sent(fake, "trailers"));
    CU_ASSERT_FALSE(gv_fake_was_sent(fake, "router")); /* the authority */
    CU_ASSERT_FALSE(gv_fake_was_sent(fake, "\r\n:"));
    end();
}

/* Each with the status of HTTP/1.1; nothing reaches a worker. */
static void refused_request_leaves_the_connection_usable(void)
{
    static const struct {
        const char *method, *path, *lines;
        int status;
    } rows[] = {
        {"GET", CHAT, NULL, 405},
        {"BREW", CHAT, NULL, 405},
        {"POST", "/a/../b", NULL, 400},
        {"POST", CHAT, "host: other\n", 400},
        {"POST", CHAT, "content-encoding: br\n", 415},
        {"POST", CHAT, "expect: 200-ok\n", 417},
        {"POST", "/nothing", NULL, 404},
    };
    struct gv_fake *fake = start(reply_ok);
    open_client();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct gv_h2_reply *reply =
            gv_h2_talk_ask(&talk, rows[i].method, rows[i].path, rows[i].lines, "{}", 2);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
        CU_ASSERT_EQUAL(reply->status, rows[i].status);
        CU_ASSERT(reply->is_whole);
        CU_ASSERT_PTR_NOT_NULL(reply->body);
    }
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 0);
    const struct gv_h2_reply *reply = ask(&talk);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL(reply->status, 200);
    end();
}

static void body_at_the_limit_passes_and_one_byte_more_is_413(void)
{
    static char large[100001];
    start(reply_ok);
    gv_rig_start(&rig);
    memset(large, ' ', sizeof large);
    memcpy(large, body, sizeof body - 1);
    gv_h2_talk_open(&talk, rig.port);
    const struct gv_h2_reply *reply;
    for (size_t extra = 0; extra < 2; extra++) {
        char length[64];
        size_t len = rig.config.max_payload_bytes + extra;
        (void)snprintf(length, sizeof length, "content-length: %zu\n", len);
        reply = gv_h2_talk_ask(&talk, "POST", CHAT, length, large, len);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
        CU_ASSERT_EQUAL(reply->status, extra == 0 ? 200 : 413);
        reply = gv_h2_talk_ask(&talk, "POST", CHAT, NULL, large, len);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
        CU_ASSERT_EQUAL(reply->status, extra == 0 ? 200 : 413);
    }
    end();
}

static void client_that_expects_100_gets_it_or_the_refusal(void)
{
    start(reply_ok);
    open_client();
    const struct gv_h2_reply *reply =
        gv_h2_talk_ask(&talk, "POST", CHAT, "expect: 100-continue\n", body, sizeof body - 1);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL(reply->status, 200);
    CU_ASSERT(reply->got_continue);
    reply = gv_h2_talk_ask(&talk, "PUT", CHAT, "expect: 100-continue\n", body, sizeof body - 1);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL(reply->status, 405);
    CU_ASSERT_FALSE(reply->got_continue);
    end();
}

static void head_request_gets_the_length_without_a_body(void)
{
    char value[32] = "";
    start(reply_ok);
    open_client();
    const struct gv_h2_reply *reply = gv_h2_talk_ask(&talk, "HEAD", "/health", NULL, NULL, 0);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL(reply->status, 200);
    CU_ASSERT(gv_h2_reply_header(reply, "content-length", value, sizeof value));
    CU_ASSERT_STRING_EQUAL(value, "2");
    CU_ASSERT_EQUAL(reply->body_len, 0);
    end();
}

/* ---- what both protocols share ---- */

static int status_by_http1(const char *headers)
{
    return gv_talk_status(rig.port, "POST", CHAT, headers, body);
}

static void key_may_stand_in_either_header(void)
{
    static const struct {
        const char *header;
        int status;
    } rows[] = {{"authorization: Bearer sesame", 200},
                {"x-api-key: sesame", 200},
                {"x-api-key: wrong", 401},
                {"x-other: sesame", 401}};
    static char key[] = "sesame";
    static char *keys[] = {key};
    start(reply_ok);
    rig.config.api_keys.items = keys;
    rig.config.api_keys.count = 1;
    open_client();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char line[64];
        (void)snprintf(line, sizeof line, "%s\n", rows[i].header);
        const struct gv_h2_reply *reply =
            gv_h2_talk_ask(&talk, "POST", CHAT, line, body, sizeof body - 1);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
        CU_ASSERT_EQUAL(reply->status, rows[i].status);
        (void)snprintf(line, sizeof line, "%s\r\n", rows[i].header);
        CU_ASSERT_EQUAL(status_by_http1(line), rows[i].status);
    }
    end();
}

static atomic_bool knows_workers;

static bool has_started(void *owner)
{
    (void)owner;
    return atomic_load(&knows_workers);
}

static void requests_wait_until_the_node_has_started(void)
{
    atomic_store(&knows_workers, false);
    struct gv_fake *fake = start(reply_ok);
    struct gv_proxy_events events = *rig.shared.events;
    events.has_started = has_started;
    rig.shared.events = &events;
    rig.config.queue_timeout_ms = 60000;
    gv_rig_start(&rig);
    int fd = gv_talk_post(rig.port, CHAT, body);
    gv_h2_talk_open(&talk, rig.port);
    const struct gv_h2_reply *first = ask(&talk);
    const struct gv_h2_reply *second = ask(&talk);
    const struct gv_h2_reply *health = gv_h2_talk_ask(&talk, "GET", "/health", NULL, NULL, 0);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, health));
    CU_ASSERT_FALSE(first->is_closed);
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 0);
    atomic_store(&knows_workers, true);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, first));
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, second));
    CU_ASSERT_EQUAL(first->status, 200);
    CU_ASSERT_EQUAL(second->status, 200);
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
    end();
}

static void cancelled_stream_ends_the_workers_request_alone(void)
{
    struct gv_fake *fake = start(begin_and_wait);
    open_client();
    struct gv_h2_reply *first = ask(&talk);
    const struct gv_h2_reply *second = ask(&talk);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_has_body, first));
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_has_body, second));
    gv_h2_talk_cancel(&talk, first);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, first));
    GV_AWAIT_THAT(atomic_load(&fake->gone_count), ==, 1);
    CU_ASSERT_FALSE(second->is_closed);
    gv_h2_talk_close(&talk); /* ends the other */
    gv_rig_stop(&rig);
    CU_ASSERT_EQUAL(atomic_load(&fake->gone_count), 2);
}

static void access_log_names_the_protocol(void)
{
    start(reply_ok);
    gv_rig_start(&rig);
    gv_capture_open();
    (void)gv_talk_ask(rig.port, "POST", CHAT, NULL, body);
    gv_h2_talk_open(&talk, rig.port);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, ask(&talk)));
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed,
                               gv_h2_talk_ask(&talk, "GET", "/nothing", NULL, NULL, 0)));
    end();
    CU_ASSERT_EQUAL(gv_capture_lines(" access ", "path=" CHAT, "protocol=HTTP/1.1"), 1);
    CU_ASSERT_EQUAL(gv_capture_lines(" access ", "path=" CHAT, "protocol=HTTP/2"), 1);
    CU_ASSERT_EQUAL(gv_capture_lines(" access ", "path=/nothing", "protocol=HTTP/2"), 1);
    gv_capture_close();
}

GV_SUITE("integration/http2", GV_CASE(hundred_streams_of_one_connection_equal_http1),
         GV_CASE(response_has_no_field_of_a_connection),
         GV_CASE(response_that_a_worker_breaks_off_ends_in_a_reset),
         GV_CASE(unread_stream_pauses_its_worker_and_no_other),
         GV_CASE(worker_gets_an_http1_request),
         GV_CASE(refused_request_leaves_the_connection_usable),
         GV_CASE(body_at_the_limit_passes_and_one_byte_more_is_413),
         GV_CASE(client_that_expects_100_gets_it_or_the_refusal),
         GV_CASE(key_may_stand_in_either_header), GV_CASE(requests_wait_until_the_node_has_started),
         GV_CASE(head_request_gets_the_length_without_a_body),
         GV_CASE(cancelled_stream_ends_the_workers_request_alone),
         GV_CASE(access_log_names_the_protocol))
