/*
 * test_paths_upload.c - large bodies without a prompt go to the worker while they arrive.
 */
#include "support/log_capture.h"
#include "upload_fixture.h"

#include <errno.h>
#include <fcntl.h>

static int begin_upload(size_t body_bytes)
{
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_post(fd, PATH, FORM, NULL, body_bytes));
    return fd;
}

static void send_numbered(int fd, size_t from, size_t count)
{
    char *bytes = make_numbered(from, count);
    CU_ASSERT(gv_talk_send(fd, bytes, count));
    free(bytes);
}

static void expect_reply(int fd, int status, bool closes)
{
    char value[64];
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT_EQUAL(reply.status, status);
    CU_ASSERT_EQUAL(gv_reply_header(&reply, "connection", value, sizeof value), closes);
}

static void the_worker_gets_the_beginning_before_the_client_has_sent_the_end(void)
{
    begin(1);
    int client = begin_upload(8 * MIB);
    send_numbered(client, 0, MIB);
    int worker = accept_request(1);
    GV_ASSERT_CONTAINS(head, "Content-Length: 8388608\r\n");
    expect_numbered(worker, 0, MIB);
    for (size_t sent = MIB; sent < 8 * MIB; sent += MIB) {
        send_numbered(client, sent, MIB);
        expect_numbered(worker, sent, MIB);
    }
    CU_ASSERT(gv_talk_send_text(worker, GOOD));
    expect_reply(client, 200, false);
    CU_ASSERT(gv_talk_send_text(client, "GET /version HTTP/1.1\r\nHost: a\r\n\r\n"));
    read_head(worker); /* both connections are used again */
    CU_ASSERT(gv_talk_send_text(worker, GOOD));
    expect_reply(client, 200, false);
    close(client);
    close(worker);
    end(1);
}

/* How much of the upload can the client send while the worker reads nothing? */
static void a_worker_that_does_not_read_stops_the_client(void)
{
    begin(1);
    int client = begin_upload(60 * MIB);
    int size = 65536;
    setsockopt(client, SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
    send_numbered(client, 0, 100000);
    int worker = accept_request(1);
    CU_ASSERT(gv_talk_limit_peer_buffer(client));
    fcntl(client, F_SETFL, O_NONBLOCK);
    static uint8_t bytes[65536];
    size_t sent = 100000;
    for (int idle = 0; idle < 40 && sent < 60 * MIB;) { /* 200 ms without progress */
        ssize_t got = send(client, bytes, sizeof bytes, MSG_NOSIGNAL);
        idle = got > 0 ? 0 : idle + 1;
        sent += got > 0 ? (size_t)got : 0;
        if (got < 0) {
            gv_test_pause();
        }
    }
    GV_ASSERT_THAT(sent, <, 30 * MIB); /* mostly the buffers of four sockets */
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_BUFFER), <, 4 * MIB);
    close(client);
    close(worker);
    end(1);
}

static void another_worker_gets_an_upload_that_is_still_kept(void)
{
    int first;
    int second;
    begin(2);
    int client = begin_upload(900000);
    send_numbered(client, 0, 500000);
    int worker = accept_any(2, &first);
    read_head(worker);
    expect_numbered(worker, 0, 500000);
    gv_talk_reset(worker);
    send_numbered(client, 500000, 400000);
    worker = accept_any(2, &second);
    CU_ASSERT_NOT_EQUAL(first, second);
    read_head(worker);
    expect_numbered(worker, 0, 900000);
    CU_ASSERT(gv_talk_send_text(worker, GOOD));
    expect_reply(client, 200, false);
    close(client);
    close(worker);
    end(2);
}

static void an_upload_that_is_not_kept_fails_with_its_worker(void)
{
    begin(2);
    int client = begin_upload(8 * MIB);
    send_numbered(client, 0, 3 * MIB);
    int worker = accept_request(2);
    expect_numbered(worker, 0, 3 * MIB);
    gv_talk_reset(worker);
    expect_reply(client, 502, true);
    close(client);
    end(2);
}

static void a_worker_may_refuse_an_upload_before_its_end(void)
{
    begin(1);
    int client = begin_upload(8 * MIB);
    send_numbered(client, 0, MIB);
    int worker = accept_request(1);
    CU_ASSERT(gv_talk_send_text(worker, TOO_LONG));
    expect_reply(client, 413, true);
    close(client);
    close(worker);
    end(1);
}

/* Without a Content-Length it shows late that a body is larger than --max-payload-size. */
static void an_upload_that_becomes_too_large_is_refused(void)
{
    static char piece[65536];
    gv_capture_open();
    begin(1);
    int client = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(client, "POST " PATH " HTTP/1.1\r\nHost: a\r\n" FORM
                                        "Transfer-Encoding: chunked\r\n\r\n"));
    for (size_t sent = 0; sent < 2 * sizeof piece; sent += sizeof piece) {
        CU_ASSERT(gv_talk_send_text(client, "10000\r\n"));
        CU_ASSERT(gv_talk_send(client, piece, sizeof piece));
        CU_ASSERT(gv_talk_send_text(client, "\r\n"));
    }
    int worker = accept_request(1);
    GV_ASSERT_CONTAINS(head, "Transfer-Encoding: chunked");
    CU_ASSERT(gv_talk_send_text(client, "7fffffff\r\n"));
    expect_reply(client, 413, true);
    CU_ASSERT(gv_talk_read_end(worker));
    close(client);
    close(worker);
    end(1);
    CU_ASSERT_EQUAL(gv_capture_lines(" access ", "path=" PATH, ""), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("status=413", "outcome=request_body_too_large", "worker=http"),
                    1);
    gv_capture_close();
}

static void a_client_that_leaves_ends_its_upload(void)
{
    begin(1);
    int client = begin_upload(8 * MIB);
    send_numbered(client, 0, MIB);
    int worker = accept_request(1);
    gv_talk_reset(client);
    CU_ASSERT(gv_talk_read_end(worker));
    close(worker);
    end(1);
}

/* ---- with an engine that counts what it gets ---- */

static char *make_form(size_t bytes)
{
    char *form = malloc(bytes + 1);
    memset(form, 'a', bytes);
    memcpy(form, FIELDS, sizeof FIELDS - 1);
    for (size_t i = sizeof FIELDS; i < bytes; i += 997) {
        form[i] = (char)('b' + i % 20);
    }
    form[bytes] = '\0';
    return form;
}

static struct gv_reply ask_in_chunks(uint16_t port, const char *form)
{
    size_t len = strlen(form);
    int fd = gv_talk_connect(port);
    CU_ASSERT(gv_talk_send_text(fd, "POST " PATH " HTTP/1.1\r\nHost: a\r\n" FORM
                                    "Transfer-Encoding: chunked\r\n\r\n"));
    for (size_t at = 0; at < len;) {
        size_t piece = len - at < 77777 ? len - at : 77777;
        CU_ASSERT(gv_talk_send_chunk(fd, form + at, piece));
        at += piece;
    }
    CU_ASSERT(gv_talk_send_text(fd, "0\r\n\r\n"));
    return gv_talk_finish(fd);
}

static void every_byte_of_an_upload_arrives(void)
{
    static const size_t sizes[] = {100, 65535, 65536, 65537, 300000, 1048576, 1048577, 20 * MIB};
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        char *form = make_form(sizes[i] < sizeof FIELDS ? sizeof FIELDS : sizes[i]);
        struct gv_reply direct = gv_talk_ask(world.workers[0].port, "POST", PATH, FORM, form);
        struct gv_reply routed = gv_talk_ask(node->port, "POST", PATH, FORM, form);
        struct gv_reply chunked = ask_in_chunks(node->port, form);
        CU_ASSERT_EQUAL(routed.status, 200);
        CU_ASSERT_STRING_EQUAL(routed.body, direct.body);
        CU_ASSERT_STRING_EQUAL(chunked.body, direct.body);
        free(form);
    }
    gv_world_end(&world);
}

GV_SUITE("integration/paths_upload",
         GV_CASE(the_worker_gets_the_beginning_before_the_client_has_sent_the_end),
         GV_CASE(a_worker_that_does_not_read_stops_the_client),
         GV_CASE(another_worker_gets_an_upload_that_is_still_kept),
         GV_CASE(an_upload_that_is_not_kept_fails_with_its_worker),
         GV_CASE(a_worker_may_refuse_an_upload_before_its_end),
         GV_CASE(an_upload_that_becomes_too_large_is_refused),
         GV_CASE(a_client_that_leaves_ends_its_upload), GV_CASE(every_byte_of_an_upload_arrives))
