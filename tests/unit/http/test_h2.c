/*
 * Requests and responses of an HTTP/2 connection without a socket.
 *
 * Requests are sent whole and in pieces, and the result must be the same.
 */
#include "h2_world.h"
#include <stdio.h>

/* ---- requests ---- */

/* Send one request with `lines`, whole and in pieces, and compare what is reported. */
static void expect_request(const char *lines, const char *log)
{
    static const size_t steps[] = {WIRE_BYTES_MAX, 1, 7};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct world world;
        open_world(&world);
        gv_h2_put_request(&world.wire, 1, ENDS, lines);
        deliver(&world, steps[i]);
        if (strcmp(world.log, log) != 0) {
            printf("\n%s\ngot:\n%s\n", lines, world.log);
        }
        CU_ASSERT_STRING_EQUAL(world.log, log);
        CU_ASSERT_EQUAL(world.err, GV_OK);
        close_world(&world);
    }
}

#define TARGET "POST /v1/chat/completions\n"

static void request_has_the_head_that_http1_would_have(void)
{
    expect_request("", TARGET "host=h\n.");
    expect_request("accept: */*\nx-y: a b\n", TARGET "host=h\naccept=*/*\nx-y=a b\n.");
    expect_request(":method: GET\n:scheme: https\n:path: /a?b=c\nhost: x:1\n",
                   "GET /a?b=c\nhost=x:1\n.");
}

static void host_that_repeats_the_authority_is_one_field(void)
{
    expect_request("host: h\nx: 1\n", TARGET "host=h\nx=1\n.");
    expect_request("host: other\n", "bad_host\n.");
}

static void divided_cookie_becomes_one_field(void)
{
    expect_request("cookie: a=1\nx: 1\ncookie: b=2\ncookie: c=3\n",
                   TARGET "host=h\ncookie=a=1; b=2; c=3\nx=1\n.");
}

static void request_that_http1_would_refuse_is_refused(void)
{
    static const struct {
        const char *lines;
        const char *code;
    } rows[] = {
        {":method: POST\n:scheme: http\n:authority: a b\n:path: /\n", NULL},
        {":method: POST\n:scheme: http\n:authority: h:port\n:path: /\n", "bad_host"},
        {":method: POST\n:scheme: http\n:authority: h\n:path: /a/../b\n", "bad_target"},
        {":method: POST\n:scheme: http\n:authority: h\n:path: /%00\n", "bad_target"},
        {":method: POST\n:scheme: http\n:authority: h\n:path: /a#b\n", "bad_target"},
        {":method: POST\n:scheme: http\n:authority: h\n:path: http://h/a\n", NULL},
        {":method: CONNECT\n:authority: h:80\n", "not_implemented"},
        {"content-length: 00\n", "bad_framing"},
        {"content_length: 5\n", "bad_framing"},
        {"transfer_encoding: chunked\n", "bad_framing"},
        {"expect: 200-ok\n", "expectation_failed"},
        {"x: a\rb\n", "bad_header"},
        {"x\x7f: a\n", "bad_header"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char log[64] = "";
        if (rows[i].code != NULL) {
            (void)snprintf(log, sizeof log, "%s\n.", rows[i].code);
        }
        expect_request(rows[i].lines, log);
    }
}

/* RFC 9113, 8.2 and 8.3. */
static void malformed_request_resets_its_stream(void)
{
    static const char *const rows[] = {
        "connection: close\n", "transfer-encoding: chunked\n",
        "upgrade: h2c\n",      "keep-alive: 1\n",
        "te: gzip\n",          "X-Upper: 1\n",
        ":method: GET\n",      ":method: POST\n:scheme: http\n:authority: h\n",
        "x: 1\n:path: /\n",    ":unknown: 1\n",
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct world world;
        open_world(&world);
        gv_h2_put_request(&world.wire, 1, ENDS, rows[i]);
        gv_h2_put_request(&world.wire, 3, ENDS, "");
        deliver(&world, WIRE_BYTES_MAX);
        if (has_ended_as_malformed(&world)) {
            CU_ASSERT_STRING_EQUAL(world.log, "");
        } else {
            CU_ASSERT_STRING_EQUAL(world.log, TARGET "host=h\n."); /* of the second */
            CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM], 1);
            CU_ASSERT_EQUAL(world.last_reset, 1);
        }
        close_world(&world);
    }
}

/* A field of `bytes` in all, as the limit counts them. */
static void put_field_of(char *lines, size_t bytes)
{
    size_t len = bytes - 3; /* "x", and two separators */
    memcpy(lines, "x: ", 3);
    memset(lines + 3, 'a', len);
    memcpy(lines + 3 + len, "\n", 2);
}

static void head_at_a_limit_passes_and_beyond_it_does_not(void)
{
    char lines[4096];
    char log[4200];
    /* :method POST, :authority h and :path take 13, 13 and 27 bytes; :scheme does not count. */
    for (size_t extra = 0; extra < 2; extra++) {
        put_field_of(lines, limits.message.head_bytes - 53 + extra);
        (void)snprintf(log, sizeof log, TARGET "host=h\nx=%.*s\n.", (int)strlen(lines) - 4,
                       lines + 3);
        expect_request(lines, extra == 0 ? log : "header_too_large\n.");
    }
    for (size_t extra = 0; extra < 2; extra++) {
        char path[80];
        memset(path, 'a', sizeof path);
        path[limits.message.uri_bytes - 1 + extra] = '\0';
        (void)snprintf(lines, sizeof lines,
                       ":method: GET\n:scheme: http\n:authority: h\n:path: /%s\n", path);
        (void)snprintf(log, sizeof log, "GET /%s\nhost=h\n.", path);
        expect_request(lines, extra == 0 ? log : "uri_too_long\n.");
    }
    lines[0] = '\0';
    (void)snprintf(log, sizeof log, TARGET "host=h\n");
    for (uint32_t i = 0; i < limits.message.header_count; i++) {
        strcat(lines, "a: b\n");
        strcat(log, "a=b\n");
    }
    strcat(log, ".");
    expect_request(lines, log);
    strcat(lines, "a: b\n");
    expect_request(lines, "header_too_large\n.");
}

static void body_arrives_as_sent_and_trailers_are_dropped(void)
{
    struct world world;
    open_world(&world);
    gv_h2_put_request(&world.wire, 1, 0, "content-length: 5\n");
    gv_h2_put(&world.wire, GV_H2_FRAME_DATA, 0, 1, gv_slice_text("hel"));
    gv_h2_put(&world.wire, GV_H2_FRAME_DATA, 0, 1, gv_slice_text("lo"));
    struct gv_buf block;
    gv_buf_init(&block, GV_MEM_GENERAL, 1024);
    gv_h2_put_field(&block, "x-sum", gv_slice_text("1"));
    gv_h2_put(&world.wire, GV_H2_FRAME_HEADERS, ENDS | GV_H2_END_HEADERS, 1, gv_buf_slice(&block));
    gv_buf_deinit(&block);
    deliver(&world, WIRE_BYTES_MAX);
    CU_ASSERT_STRING_EQUAL(world.log, TARGET "host=h\ncontent-length=5\nhello.");
    close_world(&world);
}

static void body_that_differs_from_its_length_resets_the_stream(void)
{
    static const char *const bodies[] = {"hell", "hello!"};
    for (size_t i = 0; i < 2; i++) {
        struct world world;
        open_world(&world);
        gv_h2_put_request(&world.wire, 1, 0, "content-length: 5\n");
        gv_h2_put(&world.wire, GV_H2_FRAME_DATA, ENDS, 1, gv_slice_text(bodies[i]));
        deliver(&world, WIRE_BYTES_MAX);
        CU_ASSERT_PTR_NULL(strchr(world.log, '.')); /* it was never complete */
        if (!has_ended_as_malformed(&world)) {
            CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM], 1);
            GV_ASSERT_CONTAINS(world.log, "closed");
        }
        close_world(&world);
    }
}

/* ---- responses ---- */

static void respond(struct gv_h2_stream *stream, size_t bytes)
{
    static uint8_t data[100000];
    struct gv_header type = {gv_slice_text("Content-Type"), gv_slice_text("text/plain")};
    GV_ASSERT_THAT_FATAL(bytes, <=, sizeof data);
    CU_ASSERT_EQUAL(gv_h2_respond(stream, 200, &type, 1, true), GV_OK);
    CU_ASSERT_EQUAL(gv_h2_send(stream, gv_slice_of(data, bytes)),
                    bytes > HIGH_BYTES ? GV_EFULL : GV_OK);
}

static void stream_that_is_not_read_holds_up_no_other(void)
{
    struct world world;
    open_world(&world);
    gv_h2_put_request(&world.wire, 1, ENDS, "");
    gv_h2_put_request(&world.wire, 3, ENDS, "");
    gv_h2_put_number(&world.wire, GV_H2_FRAME_WINDOW_UPDATE, 0, 1000000);
    deliver(&world, WIRE_BYTES_MAX);
    world.len = 0;
    respond(world.streams[0], 100000); /* more than its window of 65535 */
    take_output(&world);
    CU_ASSERT_EQUAL(world.data_bytes[0], 65535);
    CU_ASSERT_EQUAL(gv_h2_queued_bytes(world.streams[0]), 100000 - 65535);
    respond(world.streams[1], 500);
    gv_h2_end(world.streams[1]);
    take_output(&world);
    CU_ASSERT_EQUAL(world.data_bytes[1], 500);
    CU_ASSERT_STRING_EQUAL(world.log, "closed"); /* the second; the first is not drained */
    gv_h2_put_number(&world.wire, GV_H2_FRAME_WINDOW_UPDATE, 1, 100000);
    deliver(&world, WIRE_BYTES_MAX);
    CU_ASSERT_EQUAL(world.data_bytes[0], 100000);
    CU_ASSERT_STRING_EQUAL(world.log, "closeddrained");
    gv_h2_end(world.streams[0]);
    take_output(&world);
    CU_ASSERT_EQUAL(gv_h2_unread_bytes(world.h2), 0);
    CU_ASSERT_EQUAL(gv_h2_stream_count(world.h2), 0);
    close_world(&world);
}

static void long_head_of_a_response_is_sent_and_an_endless_one_resets_the_stream(void)
{
    static char value[3 << 20];
    memset(value, 'a', sizeof value);
    for (size_t i = 0; i < 2; i++) {
        struct world world;
        open_world(&world);
        gv_h2_put_request(&world.wire, 1, ENDS, "");
        deliver(&world, WIRE_BYTES_MAX);
        struct gv_header long_one = {gv_slice_text("x"),
                                     gv_slice_of(value, i == 0 ? 1u << 20 : sizeof value)};
        CU_ASSERT_EQUAL(gv_h2_respond(world.streams[0], 200, &long_one, 1, false), GV_OK);
        take_output(&world);
        CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_HEADERS], i == 0 ? 1 : 0);
        CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM], i);
        CU_ASSERT_EQUAL(gv_h2_stream_count(world.h2), 0);
        close_world(&world);
    }
}

/* The client must not take the part for the whole. */
static void response_that_is_cut_ends_in_a_reset(void)
{
    struct world world;
    open_world(&world);
    gv_h2_put_request(&world.wire, 1, ENDS, "");
    deliver(&world, WIRE_BYTES_MAX);
    respond(world.streams[0], 700);
    gv_h2_cut(world.streams[0]);
    take_output(&world);
    CU_ASSERT_EQUAL(world.data_bytes[0], 700);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM], 1);
    CU_ASSERT_NOT_EQUAL(world.last_reset, 0);
    close_world(&world);
}

/* RFC 9113, 8.1: the client should not send the rest of its body. */
static void early_response_is_followed_by_a_reset_without_error(void)
{
    struct world world;
    open_world(&world);
    gv_h2_put_request(&world.wire, 1, 0, "");
    deliver(&world, WIRE_BYTES_MAX);
    CU_ASSERT_EQUAL(gv_h2_respond(world.streams[0], 413, NULL, 0, false), GV_OK);
    take_output(&world);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_HEADERS], 1);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM], 1);
    CU_ASSERT_EQUAL(world.last_reset, 0);
    gv_h2_put(&world.wire, GV_H2_FRAME_DATA, 0, 1, gv_slice_text("under way"));
    deliver(&world, WIRE_BYTES_MAX);
    CU_ASSERT_EQUAL(world.err, GV_OK);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_GOAWAY], 0);
    close_world(&world);
}

/* A reset before the client has sent its request looks like a failure to curl. */
static void early_response_to_a_short_request_lets_it_end(void)
{
    struct world world;
    open_world(&world);
    gv_h2_put_request(&world.wire, 1, 0, "content-length: 4\n");
    gv_h2_put_request(&world.wire, 3, 0, "content-length: 4\n");
    deliver(&world, WIRE_BYTES_MAX);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_FALSE(gv_h2_awaits_rest(world.streams[i]));
        CU_ASSERT_EQUAL(gv_h2_respond(world.streams[i], 401, NULL, 0, false), GV_OK);
    }
    take_output(&world);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM], 0);
    CU_ASSERT_TRUE(gv_h2_awaits_rest(world.streams[1]));
    gv_h2_put(&world.wire, GV_H2_FRAME_DATA, ENDS, 1, gv_slice_text("rest"));
    deliver(&world, WIRE_BYTES_MAX);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM], 0);
    gv_h2_reset(world.streams[1]); /* it did not come in time */
    take_output(&world);
    CU_ASSERT_EQUAL(world.frames[GV_H2_FRAME_RST_STREAM], 1);
    CU_ASSERT_EQUAL(world.last_reset, 0);
    close_world(&world);
}

/* ---- memory ---- */

/* One connection with a request and its response, in which the n-th allocation fails. Returns
 * whether one did. */
static bool run_short_of_memory(uint64_t n)
{
    struct world world = {.now_ms = 50000};
    the_world = &world;
    struct gv_buf out;
    gv_buf_init(&world.wire, GV_MEM_GENERAL, WIRE_BYTES_MAX);
    gv_buf_init(&out, GV_MEM_GENERAL, WIRE_BYTES_MAX);
    gv_h2_put_preface(&world.wire);
    gv_h2_put_request(&world.wire, 1, ENDS, "cookie: a\ncookie: b\n");
    gv_mem_fail_nth(n);
    bool failed = gv_h2_new(&limits, &events, &world, &world.h2) != GV_OK;
    if (!failed) {
        failed = gv_h2_feed(world.h2, gv_buf_slice(&world.wire), 0) != GV_OK;
        if (world.streams[0] != NULL) {
            failed = gv_h2_respond(world.streams[0], 200, NULL, 0, true) != GV_OK || failed;
            failed = gv_h2_send(world.streams[0], gv_slice_text("hello")) != GV_OK || failed;
            gv_h2_end(world.streams[0]);
        } else {
            failed = true;
        }
        failed = gv_h2_output(world.h2, WIRE_BYTES_MAX, &out) != GV_OK || failed;
        failed = failed || gv_h2_why(world.h2) != GV_H2_END_NONE ||
                 strstr(world.log, "overloaded") != NULL || out.len == 0;
    }
    gv_mem_fail_nth(0);
    gv_h2_free(world.h2);
    gv_buf_deinit(&world.wire);
    gv_buf_deinit(&out);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), 0);
    return failed;
}

static void when_memory_runs_out_nothing_is_lost(void)
{
    uint64_t n = 1;
    uint32_t passed = 0; /* nghttp2 can do without some allocations */
    while (passed < 20 && n < 1000) {
        passed = run_short_of_memory(n) ? 0 : passed + 1;
        n += 1;
    }
    GV_ASSERT_THAT(n, >, 30);
    GV_ASSERT_THAT(n, <, 1000);
}

GV_SUITE("unit/http/h2", GV_CASE(request_has_the_head_that_http1_would_have),
         GV_CASE(host_that_repeats_the_authority_is_one_field),
         GV_CASE(divided_cookie_becomes_one_field),
         GV_CASE(request_that_http1_would_refuse_is_refused),
         GV_CASE(malformed_request_resets_its_stream),
         GV_CASE(head_at_a_limit_passes_and_beyond_it_does_not),
         GV_CASE(body_arrives_as_sent_and_trailers_are_dropped),
         GV_CASE(body_that_differs_from_its_length_resets_the_stream),
         GV_CASE(stream_that_is_not_read_holds_up_no_other),
         GV_CASE(response_that_is_cut_ends_in_a_reset),
         GV_CASE(long_head_of_a_response_is_sent_and_an_endless_one_resets_the_stream),
         GV_CASE(early_response_is_followed_by_a_reset_without_error),
         GV_CASE(early_response_to_a_short_request_lets_it_end),
         GV_CASE(when_memory_runs_out_nothing_is_lost))
