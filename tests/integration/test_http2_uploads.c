/*
 * test_http2_uploads.c - large bodies of HTTP/2 clients go to the worker while they arrive, as with
 * HTTP/1.1 (test_paths_upload.c), and each stream is held back for itself.
 */
#include "grapevine/base/mem.h"
#include "grapevine/http/h2.h"
#include "support/h2_talk.h"
#include "support/log_capture.h"
#include "upload_fixture.h"

#define H2_FORM "content-type: multipart/form-data; boundary=xx\n"

static struct gv_h2_talk talk;

/* Begin a request with the first `len` bytes of `bytes`; more can follow. */
static struct gv_h2_reply *begin_upload(const char *lines, const char *bytes, size_t len)
{
    struct gv_h2_reply *reply = gv_h2_talk_ask(&talk, "POST", PATH, lines, bytes, len);
    reply->is_unfinished = true;
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_sent, reply));
    return reply;
}

static void expect_status(const struct gv_h2_reply *reply, int status)
{
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, reply));
    CU_ASSERT_EQUAL(reply->status, status);
    CU_ASSERT(reply->is_whole);
}

static void expect_usable_connection(void)
{
    expect_status(gv_h2_talk_ask(&talk, "GET", "/health", NULL, NULL, 0), 200);
}

static void worker_gets_the_beginning_before_the_client_has_sent_the_end(void)
{
    char *bytes = make_numbered(0, 4 * MIB);
    begin(1);
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *reply = begin_upload(H2_FORM "content-length: 4194304\n", bytes, MIB);
    int worker = accept_request(1);
    GV_ASSERT_CONTAINS(head, "Content-Length: 4194304\r\n");
    expect_numbered(worker, 0, MIB);
    for (size_t sent = MIB; sent < 4 * MIB; sent += MIB) {
        gv_h2_talk_add(&talk, reply, bytes + sent, MIB, sent == 3 * MIB);
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_sent, reply));
        expect_numbered(worker, sent, MIB);
    }
    CU_ASSERT(gv_talk_send_text(worker, GOOD));
    expect_status(reply, 200);
    gv_h2_talk_close(&talk);
    close(worker);
    end(1);
    free(bytes);
}

/* ---- a worker that reads nothing for a while ---- */

#define LARGE (24 * MIB)

static int slow_worker;
static size_t slow_read; /* bytes that it has read */

/* Reads what has come; true when that was everything. */
static bool reads_on(const struct gv_h2_reply *reply)
{
    static uint8_t bytes[65536];
    size_t wrong = 0;
    ssize_t got;
    (void)reply;
    while ((got = recv(slow_worker, bytes, sizeof bytes, MSG_DONTWAIT)) > 0) {
        for (size_t i = 0; i < (size_t)got; i++) {
            wrong += bytes[i] != numbered(slow_read + i);
        }
        slow_read += (size_t)got;
    }
    CU_ASSERT_EQUAL(wrong, 0);
    return slow_read == LARGE;
}

/* A request of another stream, which another connection of the worker answers. */
static void ask_beside(void)
{
    static const char body[] = "{\"model\":\"m\",\"prompt\":\"x\"}";
    struct gv_h2_reply *reply = gv_h2_talk_ask(&talk, "POST", CHAT, NULL, body, sizeof body - 1);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_sent, reply));
    int worker = accept_request(1);
    CU_ASSERT(gv_talk_send_text(worker, GOOD));
    expect_status(reply, 200);
    close(worker);
}

static void send_until_stopped(const struct gv_h2_reply *upload)
{
    for (int unchanged = 0; unchanged < 20; unchanged++) {
        size_t left = upload->to_send_len;
        expect_usable_connection(); /* the router has seen all that was sent before */
        unchanged = upload->to_send_len == left ? unchanged : 0;
    }
}

static void worker_that_does_not_read_stops_its_upload_and_no_other_stream(void)
{
    int which;
    char *bytes = make_numbered(0, LARGE);
    begin(1);
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *upload =
        gv_h2_talk_ask(&talk, "POST", PATH, H2_FORM "content-length: 25165824\n", bytes, LARGE);
    send_until_stopped(upload);
    /* Not sent is what neither the socket's buffers hold nor the window of the stream. */
    GV_ASSERT_THAT(upload->to_send_len, >, LARGE / 4);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_BUFFER), <, GV_H2_STREAM_WINDOW_BYTES + 2 * MIB);
    slow_worker = accept_any(1, &which);
    ask_beside();
    read_head(slow_worker);
    slow_read = 0;
    CU_ASSERT(gv_h2_talk_await(&talk, reads_on, upload));
    CU_ASSERT(gv_talk_send_text(slow_worker, GOOD));
    expect_status(upload, 200);
    gv_h2_talk_close(&talk);
    close(slow_worker);
    end(1);
    free(bytes);
}

/* ---- uploads that end early ---- */

static void worker_may_refuse_an_upload_before_its_end(void)
{
    char *bytes = make_numbered(0, MIB);
    begin(1);
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *reply = begin_upload(H2_FORM "content-length: 8388608\n", bytes, MIB);
    int worker = accept_request(1);
    CU_ASSERT(gv_talk_send_text(worker, TOO_LONG));
    expect_status(reply, 413);
    CU_ASSERT_EQUAL(reply->reset, 0); /* RST_STREAM with NO_ERROR: send no more of it */
    expect_usable_connection();
    gv_h2_talk_close(&talk);
    close(worker);
    end(1);
    free(bytes);
}

/* Refused by its head. curl would take a reset for a failure as long as it sends. */
static void short_request_that_is_refused_has_time_to_end(void)
{
    static const char lines[] = "content-encoding: br\ncontent-length: 8\n";
    begin(1);
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *late = gv_h2_talk_ask(&talk, "POST", CHAT, lines, "1234", 4);
    struct gv_h2_reply *never = gv_h2_talk_ask(&talk, "POST", CHAT, lines, "1234", 4);
    late->is_unfinished = true;
    never->is_unfinished = true;
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_has_body, never));
    expect_usable_connection();
    CU_ASSERT_FALSE(late->is_closed);
    gv_h2_talk_add(&talk, late, "5678", 4, true);
    expect_status(late, 415);
    expect_status(never, 415); /* after GV_CLIENT_LINGER_MS */
    CU_ASSERT_EQUAL(never->reset, 0);
    gv_h2_talk_close(&talk);
    end(1);
}

/* Without a content-length it shows late that a body is larger than --max-payload-size. */
static void upload_that_becomes_too_large_is_refused(void)
{
    char *bytes = make_numbered(0, MIB + 1);
    gv_capture_open();
    begin_with(1, MIB);
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *reply = begin_upload(H2_FORM, bytes, MIB);
    int worker = accept_request(1);
    GV_ASSERT_CONTAINS(head, "Transfer-Encoding: chunked");
    CU_ASSERT_FALSE(reply->is_closed); /* the limit itself is fine */
    gv_h2_talk_add(&talk, reply, bytes + MIB, 1, false);
    expect_status(reply, 413);
    CU_ASSERT(gv_talk_read_end(worker));
    expect_usable_connection();
    gv_h2_talk_close(&talk);
    close(worker);
    end(1);
    CU_ASSERT_EQUAL(gv_capture_lines(" access ", "path=" PATH, "worker=http"), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("status=413", "outcome=request_body_too_large", "=HTTP/2"), 1);
    gv_capture_close();
    free(bytes);
}

static bool discards_until_closed(const struct gv_h2_reply *reply)
{
    static uint8_t bytes[65536];
    while (recv(slow_worker, bytes, sizeof bytes, MSG_DONTWAIT) > 0) {
    }
    return gv_h2_is_closed(reply);
}

static void bytes_before_a_pause_count_towards_the_limit(void)
{
    int which;
    char *bytes = make_numbered(0, LARGE);
    begin_with(1, LARGE - 1);
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *upload = gv_h2_talk_ask(&talk, "POST", PATH, H2_FORM, bytes, LARGE);
    send_until_stopped(upload);
    GV_ASSERT_THAT(upload->to_send_len, >, 0);
    slow_worker = accept_any(1, &which);
    CU_ASSERT(gv_h2_talk_await(&talk, discards_until_closed, upload));
    expect_status(upload, 413);
    gv_h2_talk_close(&talk);
    close(slow_worker);
    end(1);
    free(bytes);
}

static void cancelled_upload_ends_the_workers_request_alone(void)
{
    char *bytes = make_numbered(0, MIB);
    begin(1);
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *reply = begin_upload(H2_FORM "content-length: 8388608\n", bytes, MIB);
    int worker = accept_request(1);
    gv_h2_talk_cancel(&talk, reply);
    expect_usable_connection();
    CU_ASSERT(gv_talk_read_end(worker));
    gv_h2_talk_close(&talk);
    close(worker);
    end(1);
    free(bytes);
}

/* ---- with an engine that counts what it gets ---- */

static void uploads_of_one_connection_arrive_whole(void)
{
    static const size_t sizes[] = {100, 65535, 65536, 65537, 300000, 1048576, 1048577, 20 * MIB};
    const size_t count = sizeof sizes / sizeof sizes[0];
    struct gv_h2_reply *replies[2 * sizeof sizes / sizeof sizes[0]];
    char *form = make_numbered(0, 20 * MIB);
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    memcpy(form, FIELDS, sizeof FIELDS - 1);
    gv_h2_talk_open(&talk, node->port);
    for (size_t i = 0; i < 2 * count; i++) {
        char lines[160];
        size_t len = sizes[i / 2] < sizeof FIELDS ? sizeof FIELDS : sizes[i / 2];
        (void)snprintf(lines, sizeof lines, H2_FORM "content-length: %zu\n", len);
        replies[i] = gv_h2_talk_ask(&talk, "POST", PATH, i % 2 == 0 ? lines : H2_FORM, form, len);
    }
    for (size_t i = 0; i < 2 * count; i++) {
        char lines[256];
        size_t len = sizes[i / 2] < sizeof FIELDS ? sizeof FIELDS : sizes[i / 2];
        int fd = gv_talk_connect(world.workers[0].port);
        (void)snprintf(lines, sizeof lines,
                       "POST " PATH " HTTP/1.1\r\nHost: a\r\n" FORM "Content-Length: %zu\r\n\r\n",
                       len);
        CU_ASSERT(gv_talk_send_text(fd, lines) && gv_talk_send(fd, form, len));
        struct gv_reply direct = gv_talk_read(fd);
        expect_status(replies[i], 200);
        CU_ASSERT_STRING_EQUAL(replies[i]->body, direct.body);
        close(fd);
    }
    gv_h2_talk_close(&talk);
    gv_world_end(&world);
    free(form);
}

GV_SUITE("integration/http2_uploads",
         GV_CASE(worker_gets_the_beginning_before_the_client_has_sent_the_end),
         GV_CASE(worker_that_does_not_read_stops_its_upload_and_no_other_stream),
         GV_CASE(worker_may_refuse_an_upload_before_its_end),
         GV_CASE(short_request_that_is_refused_has_time_to_end),
         GV_CASE(upload_that_becomes_too_large_is_refused),
         GV_CASE(bytes_before_a_pause_count_towards_the_limit),
         GV_CASE(cancelled_upload_ends_the_workers_request_alone),
         GV_CASE(uploads_of_one_connection_arrive_whole))
