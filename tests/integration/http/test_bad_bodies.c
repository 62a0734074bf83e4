/*
 * test_bad_bodies.c - invalid JSON, and JSON that is unusual but valid. An invalid body reaches no
 * worker and keeps the connection open; a valid one is passed on byte for byte.
 */
#include "grapevine/proxy/local.h"
#include "support/harness.h"

#define COMPLETE "/v1/completions"
#define SAY      "{\"role\":\"user\",\"content\":\"hi\"}"

struct row {
    const char *path;
    const char *body;
    size_t len;
    int status;
};

#define ROW(status, path, body) {path, body, sizeof(body) - 1, status}

/* All rows use one connection, so each answer also shows that the one before was read to its end.
 */
static void check(const struct row *rows, size_t count)
{
    int served = 0;
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    int fd = gv_talk_connect(rig.port);
    GV_ASSERT_THAT(count, >, 0);
    for (size_t i = 0; i < count; i++) {
        CU_ASSERT(gv_talk_send_post(fd, rows[i].path, NULL, rows[i].body, rows[i].len));
        struct gv_reply reply = gv_talk_read(fd);
        if (reply.status != rows[i].status) {
            printf("wanted %d, came %d for: %.80s\n", rows[i].status, reply.status, rows[i].body);
        }
        CU_ASSERT_EQUAL(reply.status, rows[i].status);
        if (rows[i].status == 200) {
            served += 1;
            CU_ASSERT(gv_fake_was_sent(fake, rows[i].body)); /* unchanged */
        } else {
            GV_ASSERT_CONTAINS(reply.body, "\"invalid_request_error\"");
        }
        CU_ASSERT_EQUAL(atomic_load(&fake->request_count), served);
    }
    close(fd);
    gv_rig_stop(&rig);
}

#define CHECK(rows) check(rows, sizeof(rows) / sizeof(rows)[0])

static void invalid_json_is_refused_and_keeps_the_connection(void)
{
    static const struct row rows[] = {
        ROW(400, CHAT, ""),
        ROW(400, CHAT, "{"),
        ROW(400, CHAT, "{\"messages\":[" SAY "]"),
        ROW(400, CHAT, "{\"messages\":[" SAY "]}}"),
        ROW(400, CHAT, "{\"messages\":[" SAY "],}"),
        ROW(400, CHAT, "{'messages':[]}"),
        ROW(400, CHAT, "{\"model\":\"\377\",\"messages\":[]}"),         /* not UTF-8 */
        ROW(400, CHAT, "{\"model\":\"\300\257\",\"messages\":[]}"),     /* an overlong encoding */
        ROW(400, CHAT, "{\"model\":\"\355\240\200\",\"messages\":[]}"), /* an encoded surrogate */
        ROW(400, CHAT, "{\"model\":\"a\0b\",\"messages\":[]}"),         /* a raw NUL */
        ROW(400, CHAT, "{\"model\":\"a\nb\",\"messages\":[]}"),
        ROW(400, CHAT, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
        ROW(200, CHAT, "{\"messages\":[" SAY "]}"),
    };
    CHECK(rows);
}

static void only_a_body_that_names_no_model_by_a_string_is_refused(void)
{
    static const struct row rows[] = {
        ROW(400, CHAT, "[]"),
        ROW(400, CHAT, "null"),
        ROW(400, CHAT, "{\"messages\":[" SAY "],\"model\":7}"),
        ROW(200, CHAT, "{\"messages\":[" SAY "],\"model\":null}"),
    };
    CHECK(rows);
}

static void other_fields_of_the_wrong_type_are_left_to_the_engine(void)
{
    static const struct row rows[] = {
        ROW(200, CHAT, "{\"messages\":\"hi\"}"),
        ROW(200, CHAT, "{\"messages\":{}}"),
        ROW(200, CHAT, "{\"messages\":[\"hi\"]}"),
        ROW(200, CHAT, "{\"messages\":[" SAY "],\"stream\":\"true\"}"),
        ROW(200, CHAT, "{\"messages\":[" SAY "],\"stream\":1}"),
        ROW(200, COMPLETE, "{\"prompt\":7}"),
        ROW(200, COMPLETE, "{\"prompt\":[\"a\",1]}"),
        ROW(200, COMPLETE, "{\"prompt\":[1,2,3]}"),
        ROW(200, COMPLETE, "{\"prompt\":[[1,2],[3]]}"),
        ROW(200, COMPLETE, "{\"prompt\":[\"a\",\"b\"]}"),
        ROW(200, "/generate", "{\"input_ids\":[1,2,3]}"),
        ROW(200, CHAT, "{\"messages\":[" SAY "],\"stream\":false}"),
    };
    CHECK(rows);
}

static void error_names_the_field_its_value_and_the_type_that_it_needs(void)
{
    gv_rig_start_with(&rig, gv_fake_ok);
    struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, NULL, "{\"model\":7}");
    GV_ASSERT_REPLY(reply, 400, "\\\"model\\\" is the number 7, not a string");
    gv_rig_stop(&rig);
}

/* As programs on Windows save a file. The engine gets plain UTF-8 and its length. */
static void body_in_utf16_or_with_a_byte_order_mark_is_taken(void)
{
    static const char plain[] = "{\"messages\":[]}";
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    int fd = gv_talk_connect(rig.port);
    for (int i = 0; i < 2; i++) {
        char body[64] = "\xef\xbb\xbf{\"messages\":[]}";
        size_t len = strlen(body);
        if (i == 1) {
            len = 2 + 2 * strlen(plain);
            memcpy(body, "\xff\xfe", 2);
            for (size_t at = 0; at < strlen(plain); at++) {
                body[2 + 2 * at] = plain[at];
                body[3 + 2 * at] = '\0';
            }
        }
        CU_ASSERT(gv_talk_send_post(fd, CHAT, NULL, body, len));
        struct gv_reply reply = gv_talk_read(fd);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT(gv_fake_was_sent(fake, "Content-Length: 15\r\n"));
        CU_ASSERT(gv_fake_was_sent(fake, "\r\n\r\n{\"messages\":[]}"));
    }
    close(fd);
    gv_rig_stop(&rig);
}

/* The answer comes before the body is read, so the client may be sending it still. */
static void compressed_body_is_refused_with_the_name_of_its_encoding(void)
{
    static const char *const codings[] = {"compress", "gzip, gzip", "br", "identity"};
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    for (size_t i = 0; i < sizeof codings / sizeof codings[0]; i++) {
        char header[64];
        bool is_plain = strcmp(codings[i], "identity") == 0;
        snprintf(header, sizeof header, "Content-Encoding: %s\r\n", codings[i]);
        struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, header, "{\"messages\":[]}");
        CU_ASSERT_EQUAL(reply.status, is_plain ? 200 : 415);
        if (!is_plain) {
            snprintf(header, sizeof header, "Content-Encoding: %s\"", codings[i]);
            GV_ASSERT_CONTAINS(reply.body, header);
            GV_ASSERT_CONTAINS(reply.head, "Accept-Encoding: gzip, deflate, zstd\r\n");
        }
    }
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 1);
    gv_rig_stop(&rig);
}

/* Fields that routing does not read are left to the engine. */
static void unusual_but_valid_bodies_pass_unchanged(void)
{
    static const struct row rows[] = {
        ROW(200, CHAT, "{\"model\":\"a\",\"model\":\"b\",\"messages\":[" SAY "]}"),
        ROW(200, CHAT, "{\"messages\":[{\"role\":\"user\",\"content\":\"\\ud800 lone\"}]}"),
        ROW(200, CHAT, "{\"messages\":[{\"role\":\"user\",\"content\":\"\\u0000\"}]}"),
        ROW(200, CHAT, "{\"messages\":[" SAY "],\"temperature\":1e999999}"),
        ROW(200, CHAT, "{\"messages\":[" SAY "],\"seed\":123456789012345678901234567890}"),
        ROW(200, CHAT, "{\"messages\":[" SAY "],\"max_tokens\":-1}"),
        ROW(200, CHAT, "{\"messages\":[]}"),
        ROW(200, CHAT, "{}"),
        ROW(200, CHAT, " \r\n\t{\"messages\" : [ ] } \n"),
    };
    CHECK(rows);
}

/* A body with "[[[...]]]" as the value of `field`. Owned by the caller. */
static char *nested(const char *field, size_t depth)
{
    char *body = malloc(2 * depth + strlen(field) + 64);
    char *at = body + sprintf(body, "{\"messages\":[],\"%s\":", field);
    memset(at, '[', depth);
    memset(at + depth, ']', depth);
    strcpy(at + 2 * depth, "}");
    return body;
}

/* A value that routing does not read is skipped at any depth. One that it reads has a limit of
 * depth. */
static void json_of_a_hundred_thousand_levels_is_only_refused(void)
{
    static const char *const fields[] = {"x", "tools", "prompt"};
    gv_rig_init_with(&rig, gv_fake_ok);
    rig.config.max_payload_bytes = 1 << 20;
    gv_rig_start(&rig);
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        char *body = nested(fields[i], 100000);
        struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, NULL, body);
        if (reply.status != 200) {
            CU_ASSERT_EQUAL(reply.status, 400);
        }
        free(body);
    }
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", CHAT, NULL, "{\"messages\":[]}"), 200);
    gv_rig_stop(&rig);
}

/* Text and an image of 20 MB as base64. A body one byte over the limit is refused before it is
 * read. */
static void a_body_over_the_limit_is_refused_by_its_length(void)
{
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    static const char *const lengths[] = {"104857600", "536870913", "9223372036854775807"};
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        char head[256];
        snprintf(head, sizeof head,
                 "POST " CHAT " HTTP/1.1\r\nHost: x\r\nContent-Length: %s\r\n\r\n", lengths[i]);
        int fd = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fd, head)); /* without any byte of the body */
        CU_ASSERT_EQUAL(gv_talk_read_status(fd), 413);
        CU_ASSERT(gv_talk_read_end(fd));
        close(fd);
    }
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 0);
    gv_rig_stop(&rig);
}

/* Requests that the router answers itself have a smaller limit. */
static void bodies_answered_by_the_router_are_limited_to_eight_megabytes(void)
{
    gv_rig_init_with(&rig, gv_fake_ok);
    rig.config.max_payload_bytes = 512u << 20;
    gv_rig_start(&rig);
    char *body = malloc(GV_LOCAL_BODY_MAX + 1);
    memset(body, ' ', GV_LOCAL_BODY_MAX + 1);
    for (size_t more = 0; more < 2; more++) {
        char head[128];
        int fd = gv_talk_connect(rig.port);
        snprintf(head, sizeof head,
                 "POST /nowhere HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n",
                 GV_LOCAL_BODY_MAX + more);
        CU_ASSERT(gv_talk_send_text(fd, head));
        if (more == 0) {
            CU_ASSERT(gv_talk_send(fd, body, GV_LOCAL_BODY_MAX));
        }
        CU_ASSERT_EQUAL(gv_talk_read_status(fd), more == 0 ? 404 : 413);
        close(fd);
    }
    free(body);
    gv_rig_stop(&rig);
}

/* The engine gets the same body with its length, however it was divided into chunks. */
static void a_chunked_body_arrives_complete_however_it_is_cut(void)
{
    static const char body[] = "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":"
                               "\"gr\303\274n \\u00e4\"}],\"stream\":false}";
    size_t len = sizeof body - 1;
    char length[64];
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    snprintf(length, sizeof length, "Content-Length: %zu\r\n", len);
    int fd = gv_talk_connect(rig.port);
    for (size_t cut = 0; cut < len; cut++) { /* 0: each byte is a chunk */
        char text[2048] = "POST " CHAT " HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n";
        char *at = text + strlen(text);
        for (size_t from = 0; from < len;) {
            size_t take = cut == 0 ? 1 : (from == 0 ? cut : len - from);
            at += sprintf(at, "%zx\r\n%.*s\r\n", take, (int)take, body + from);
            from += take;
        }
        at = stpcpy(at, "0\r\n\r\n");
        GV_ASSERT_THAT_FATAL(at, <, text + sizeof text);
        CU_ASSERT(gv_talk_send_text(fd, text));
        CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
        CU_ASSERT(gv_fake_was_sent(fake, body));
        CU_ASSERT(gv_fake_was_sent(fake, length));
        CU_ASSERT_FALSE(gv_fake_was_sent(fake, "hunked"));
    }
    close(fd);
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), (int)len);
    gv_rig_stop(&rig);
}

/* The same divisions, but of the bytes on the wire. */
static void a_request_sent_byte_by_byte_is_the_same_request(void)
{
    static const char text[] =
        "POST " CHAT " HTTP/1.1\r\nHost: x\r\nContent-Length: 15\r\n\r\n{\"messages\":[]}";
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    int fd = gv_talk_connect(rig.port);
    for (size_t cut = 0; cut < sizeof text - 1; cut += 7) {
        for (size_t from = 0; from < sizeof text - 1;) {
            size_t take = cut == 0 ? 1 : (from == 0 ? cut : sizeof text - 1 - from);
            CU_ASSERT(gv_talk_send(fd, text + from, take)); /* TCP_NODELAY */
            from += take;
        }
        CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
        CU_ASSERT(gv_fake_was_sent(fake, "{\"messages\":[]}"));
    }
    close(fd);
    gv_rig_stop(&rig);
}

#define TEXT(text) gv_slice_of("" text, sizeof(text) - 1)

static void body_in_utf32_is_refused_with_the_name_of_its_encoding(void)
{
    const struct gv_slice bodies[] = {
        TEXT("{\0\0\0}\0\0\0"),
        TEXT("\0\0\0{\0\0\0}"),
        TEXT("\xff\xfe\0\0{\0\0\0}\0\0\0"),
        TEXT("\0\0\xfe\xff\0\0\0{\0\0\0}"),
    };
    gv_rig_start_with(&rig, gv_fake_ok);
    int fd = gv_talk_connect(rig.port);
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        CU_ASSERT(gv_talk_send_post(fd, CHAT, NULL, (const char *)bodies[i].data, bodies[i].len));
        struct gv_reply reply = gv_talk_read(fd);
        GV_ASSERT_REPLY(reply, 400, "it is UTF-32");
    }
    close(fd);
    gv_rig_stop(&rig);
}

static bool has_no_route(const char *path)
{
    (void)path;
    return false;
}

/* No worker has the model, so 404 shows that the body was read. What an unknown path gets may be a
 * file, whose bytes must stay. */
static void body_in_another_encoding_names_its_model_at_every_known_path(void)
{
    const struct gv_slice bodies[] = {
        TEXT("\xef\xbb\xbf{\"model\":\"x\"}"),
        TEXT("\xff\xfe{\0\"\0m\0o\0d\0e\0l\0\"\0:\0\"\0x\0\"\0}\0"),
        TEXT("\0{\0\"\0m\0o\0d\0e\0l\0\"\0:\0\"\0x\0\"\0}"),
    };
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_ok);
    CU_ASSERT_EQUAL(gv_registry_set_metadata(rig.registry, gv_slice_text(fake->url), "m", NULL, 0),
                    GV_OK);
    struct gv_proxy_events events = *rig.shared.events;
    events.has_route = has_no_route;
    rig.shared.events = &events;
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        char length[64];
        CU_ASSERT(
            gv_talk_send_post(fd, "/tokenize", NULL, (const char *)bodies[i].data, bodies[i].len));
        struct gv_reply reply = gv_talk_read(fd);
        GV_ASSERT_CONTAINS(reply.body, "model_not_found");
        CU_ASSERT(
            gv_talk_send_post(fd, "/files", NULL, (const char *)bodies[i].data, bodies[i].len));
        reply = gv_talk_read(fd);
        CU_ASSERT_EQUAL(reply.status, 200);
        snprintf(length, sizeof length, "Content-Length: %zu\r\n", bodies[i].len);
        CU_ASSERT(gv_fake_was_sent(fake, length));
    }
    close(fd);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/bad_bodies", GV_CASE(invalid_json_is_refused_and_keeps_the_connection),
         GV_CASE(only_a_body_that_names_no_model_by_a_string_is_refused),
         GV_CASE(other_fields_of_the_wrong_type_are_left_to_the_engine),
         GV_CASE(error_names_the_field_its_value_and_the_type_that_it_needs),
         GV_CASE(body_in_utf16_or_with_a_byte_order_mark_is_taken),
         GV_CASE(compressed_body_is_refused_with_the_name_of_its_encoding),
         GV_CASE(unusual_but_valid_bodies_pass_unchanged),
         GV_CASE(json_of_a_hundred_thousand_levels_is_only_refused),
         GV_CASE(a_body_over_the_limit_is_refused_by_its_length),
         GV_CASE(bodies_answered_by_the_router_are_limited_to_eight_megabytes),
         GV_CASE(a_chunked_body_arrives_complete_however_it_is_cut),
         GV_CASE(a_request_sent_byte_by_byte_is_the_same_request),
         GV_CASE(body_in_utf32_is_refused_with_the_name_of_its_encoding),
         GV_CASE(body_in_another_encoding_names_its_model_at_every_known_path))
