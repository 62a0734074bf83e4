/*
 * test_clients.c - what clients may send in more than one way, and what the router stores of it.
 */
#include "grapevine/base/mem.h"
#include "grapevine/http/date.h"
#include "grapevine/net/loop.h"
#include "support/harness.h"

#define HOG_BYTES    (3u * 1024 * 1024) /* a body that uses the whole budget */
#define BUDGET_BYTES (1024u * 1024)

static void set_keys(struct gv_config_list *list, char **keys)
{
    list->items = keys;
    list->count = 1;
}

/* ---- keys ---- */

static void scheme_of_a_key_ignores_case_and_takes_several_spaces(void)
{
    static char key[] = "sesame";
    static char *keys[] = {key};
    gv_rig_init_with(&rig, gv_fake_hello);
    set_keys(&rig.config.api_keys, keys);
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "Authorization: Bearer sesame\r\n"), 200);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "authorization: bearer sesame\r\n"), 200);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "Authorization: BEARER   sesame\r\n"), 200);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "Authorization: Bearer SESAME\r\n"), 401);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "Authorization: Bearersesame\r\n"), 401);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "Authorization: Basic sesame\r\n"), 401);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "Authorization: Bearer\r\n"), 401);
    gv_rig_stop(&rig);
}

/* A key that only the engine knows is passed on. */
static void key_of_an_operator_reaches_no_worker(void)
{
    static char key[] = "1:ann:admin:open-sesame";
    static char *keys[] = {key};
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_hello);
    set_keys(&rig.config.control_keys, keys);
    gv_rig_start(&rig);
    static const char *const headers[] = {
        "Authorization: bearer  open-sesame\r\n", "Authorization: open-sesame\r\n",
        "X-Api-Key: open-sesame\r\n", "api-key: open-sesame\r\n",
        "Authorization: Bearer other\r\nx-api-key: open-sesame\r\n"};
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, headers[i]), 200);
        CU_ASSERT_FALSE(gv_fake_was_sent(fake, "sesame"));
    }
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, "Authorization: Bearer engine-key\r\n"), 200);
    CU_ASSERT(gv_fake_was_sent(fake, "Authorization: Bearer engine-key\r\n"));
    gv_rig_stop(&rig);
}

/* ---- refusals ---- */

static void refused_request_that_arrived_whole_keeps_its_connection(void)
{
    static const char *const refused[] = {
        "GET " CHAT " HTTP/1.1\r\nHost: x\r\n\r\n",
        "POST /health HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}",
        "PUT " CHAT " HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
        "2\r\n{}\r\n0\r\n\r\n",
    };
    gv_rig_init(&rig);
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        CU_ASSERT(gv_talk_send_text(fd, refused[i]));
        struct gv_reply reply = gv_talk_read(fd);
        CU_ASSERT_EQUAL(reply.status, 405);
        GV_ASSERT_LACKS(reply.head, "Connection: close");
    }
    CU_ASSERT(gv_talk_send_text(fd, "GET /health HTTP/1.1\r\nHost: x\r\n\r\n"));
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
    gv_rig_stop(&rig);
}

/* The router reads on for 500 ms after a refusal, but closes its sending side before. No time is
 * measured: the end is due by the next turn of the loop, and each further request takes one. */
static void connection_ends_at_once_after_a_malformed_request(void)
{
    static const char *const requests[] = {"GET / HTTP/1.1\r\n\r\n",
                                           "POST " CHAT
                                           " HTTP/1.1\r\nHost: x\r\nContent-Length: abc\r\n\r\n"};
    gv_rig_init(&rig);
    gv_rig_start(&rig);
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        char byte;
        int fd = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fd, requests[i]));
        CU_ASSERT_EQUAL(gv_talk_read_status(fd), 400);
        for (int turn = 0; turn < 2; turn++) {
            CU_ASSERT_EQUAL(gv_talk_get(rig.port, "/liveness"), 200);
        }
        CU_ASSERT_EQUAL(recv(fd, &byte, 1, MSG_DONTWAIT), 0);
        close(fd);
    }
    gv_rig_stop(&rig);
}

/* ---- dates ---- */

GV_FAKE_REPLY(reply_with_date, "HTTP/1.1 200 OK\r\nDate: Sun, 06 Nov 1994 08:49:37 GMT\r\n"
                               "Content-Length: 2\r\n\r\n{}")

static void every_response_has_one_date_and_that_of_an_engine_is_kept(void)
{
    static const struct {
        gv_fake_fn answer;
        const char *path;
    } rows[] = {{gv_fake_hello, CHAT},
                {reply_with_date, CHAT},
                {gv_fake_hello, "/health"},
                {gv_fake_hello, "/no/such"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char value[64] = "";
        uint64_t date_s = 0;
        gv_rig_init(&rig);
        struct gv_fake *fake = gv_fake_start(rows[i].answer);
        gv_rig_add_worker(&rig, fake->url, GV_POOL_REGULAR, GV_WORKER_READY);
        gv_rig_start(&rig);
        struct gv_reply reply = gv_talk_ask(rig.port, "POST", rows[i].path, NULL, GV_RIG_BODY);
        CU_ASSERT(gv_reply_header(&reply, "date", value, sizeof value));
        CU_ASSERT(gv_date_parse(gv_slice_text(value), &date_s));
        CU_ASSERT_EQUAL(date_s == 784111777, i == 1);
        const char *first = strstr(reply.head, "Date: ");
        CU_ASSERT_PTR_NOT_NULL_FATAL(first);
        GV_ASSERT_LACKS(first + 1, "Date: ");
        gv_rig_stop(&rig);
    }
}

/* ---- memory ---- */

/* Send a body that is complete but for its last byte. */
static int start_hog(void)
{
    static char body[HOG_BYTES];
    char head[256];
    memset(body, ' ', sizeof body);
    int fd = gv_talk_connect(rig.port);
    snprintf(head, sizeof head, "POST " CHAT " HTTP/1.1\r\nHost: x\r\nContent-Length: %u\r\n\r\n",
             HOG_BYTES + 1);
    CU_ASSERT(gv_talk_send_text(fd, head));
    CU_ASSERT(gv_talk_send(fd, body, sizeof body));
    GV_AWAIT_THAT(gv_mem_used(GV_MEM_BUFFER), >, HOG_BYTES - BUDGET_BYTES);
    return fd;
}

/* One body may be larger than the budget. While it is there, others are refused; requests whose
 * body nobody would read are answered as always. */
static void bodies_share_one_budget_and_bodies_that_nobody_reads_need_none(void)
{
    gv_rig_init_with(&rig, gv_fake_hello);
    rig.config.max_buffer_bytes = BUDGET_BYTES;
    rig.config.max_payload_bytes = 2 * HOG_BYTES;
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, NULL), 200);
    int hog = start_hog();
    struct gv_reply reply = gv_rig_chat(&rig);
    GV_ASSERT_REPLY(reply, 503, "--max-buffer-memory");
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "GET", "/health", NULL, GV_RIG_BODY), 200);
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "GET", "/v1/models", NULL, GV_RIG_BODY), 200);
    close(hog);
    GV_AWAIT_THAT(gv_mem_used(GV_MEM_BUFFER), <, BUDGET_BYTES);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, NULL), 200);
    gv_rig_stop(&rig);
}

/* The head is sent in one piece with another request, so it has been read alone when that one is
 * answered. A body of more than 64 KiB is not awaited. */
static void wrong_method_keeps_its_connection_if_a_short_body_follows_later(void)
{
    static char body[64 * 1024];
    gv_rig_init(&rig);
    rig.config.max_payload_bytes = 2 * sizeof body;
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    for (size_t beyond = 0; beyond <= 1; beyond++) {
        char text[2048];
        snprintf(text, sizeof text,
                 "GET /health HTTP/1.1\r\nHost: x\r\n\r\n"
                 "PUT " CHAT " HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n",
                 sizeof body + beyond);
        CU_ASSERT_FATAL(gv_talk_send_text(fd, text));
        if (beyond == 0) {
            CU_ASSERT(gv_talk_read_until(fd, "\r\n\r\nOK", text, sizeof text));
            CU_ASSERT(gv_talk_send(fd, body, sizeof body));
        }
        CU_ASSERT(gv_talk_read_until(fd, "\"error\"}", text, sizeof text));
        GV_ASSERT_CONTAINS(text, "HTTP/1.1 405 ");
        CU_ASSERT_EQUAL(strstr(text, "Connection: close") != NULL, beyond == 1);
    }
    close(fd);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/clients", GV_CASE(scheme_of_a_key_ignores_case_and_takes_several_spaces),
         GV_CASE(key_of_an_operator_reaches_no_worker),
         GV_CASE(refused_request_that_arrived_whole_keeps_its_connection),
         GV_CASE(connection_ends_at_once_after_a_malformed_request),
         GV_CASE(every_response_has_one_date_and_that_of_an_engine_is_kept),
         GV_CASE(bodies_share_one_budget_and_bodies_that_nobody_reads_need_none),
         GV_CASE(wrong_method_keeps_its_connection_if_a_short_body_follows_later))
