/*
 * test_bad_answers.c - invalid answers of workers: bytes that are not HTTP, answers that are too
 * large, cut, or longer than announced. The client must see an error or a cut answer, and the next
 * client none of these bytes. unit/http/parser_bad shows that the result does not depend on how
 * the bytes are divided.
 */
#include "grapevine/base/mem.h"
#include "support/harness.h"
#include <pthread.h>

#define BODY   "{\"messages\":[]}"
#define OK200  "HTTP/1.1 200 OK\r\n"
#define TE     "Transfer-Encoding: chunked\r\n"
#define GOOD   OK200 "Content-Length: 4\r\n\r\ngood"
#define POISON OK200 "X-Poison: 1\r\nContent-Length: 6\r\n\r\npoison"

enum ending {
    STAYS = 0, /* the worker keeps the connection open */
    CLOSES,
    RESETS
};

/* The next answer of the worker. */
static struct {
    pthread_mutex_t lock;
    const char *bytes;
    size_t len;
    enum ending ending;
} answer = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void answer_with(const char *bytes, size_t len, enum ending ending)
{
    pthread_mutex_lock(&answer.lock);
    answer.bytes = bytes;
    answer.len = len;
    answer.ending = ending;
    pthread_mutex_unlock(&answer.lock);
}

static bool reply_next(struct gv_fake *fake, int fd)
{
    (void)fake;
    pthread_mutex_lock(&answer.lock);
    const char *bytes = answer.bytes;
    size_t len = answer.len;
    enum ending ending = answer.ending;
    pthread_mutex_unlock(&answer.lock);
    (void)gv_talk_send(fd, bytes, len);
    if (ending == RESETS) {
        const struct sockaddr unspecified = {.sa_family = AF_UNSPEC};
        (void)connect(fd, &unspecified, sizeof unspecified); /* ends the connection with a reset */
    }
    return ending == STAYS;
}

static struct gv_fake *begin(gv_fake_fn reply)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, reply);
    rig.config.disable_retries = 1;
    rig.config.disable_circuit_breaker = 1;
    return fake;
}

static struct gv_reply chat(void)
{
    return gv_talk_ask(rig.port, "POST", CHAT, NULL, BODY);
}

static void next_request_succeeds(void)
{
    answer_with(GOOD, sizeof GOOD - 1, STAYS);
    struct gv_reply reply = chat();
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_STRING_EQUAL(reply.body, "good");
    GV_ASSERT_LACKS(reply.head, "Poison");
}

struct row {
    const char *bytes;
    size_t len;
    enum ending ending;
    int status;
    const char *body; /* of a complete answer; NULL: 502, or for 200 a cut answer */
};

#define ROW(status, ending, body, text) {text, sizeof(text) - 1, ending, status, body}
#define BAD(text)                       ROW(502, STAYS, NULL, text)

static void check_row(const struct row *row)
{
    answer_with(row->bytes, row->len, row->ending);
    /* Only the end of the connection shows that nothing follows a response without a body. */
    const char *headers = row->status == 204 || row->status == 304 ? "Connection: close\r\n" : NULL;
    struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, headers, BODY);
    bool is_whole = reply.status == row->status && reply.whole && row->body != NULL &&
                    strcmp(reply.body, row->body) == 0;
    bool is_cut = row->body == NULL && row->status == 200 && reply.status == 200 && !reply.whole;
    bool is_refused =
        row->body == NULL && reply.status == 502 && reply.whole; /* no byte was sent yet */
    bool is_bad = (!is_whole && !is_cut && !is_refused) || strstr(reply.body, "poison") != NULL;
    if (is_bad) {
        printf("wanted %d, came %d, %s '%.60s', for: %.90s\n", row->status, reply.status,
               reply.whole ? "whole" : "cut", reply.body, row->bytes);
    }
    CU_ASSERT_FALSE(is_bad);
    next_request_succeeds();
    next_request_succeeds();
}

static void check(const struct row *rows, size_t count)
{
    begin(reply_next);
    gv_rig_start(&rig);
    GV_ASSERT_THAT(count, >, 0);
    for (size_t i = 0; i < count; i++) {
        check_row(&rows[i]);
    }
    gv_rig_stop(&rig);
}

#define CHECK(rows) check(rows, sizeof(rows) / sizeof(rows)[0])

static void an_invalid_answer_is_502_and_its_connection_is_not_reused(void)
{
    static const struct row rows[] = {
        BAD(OK200 "Content-Length: 4\r\n" TE "\r\n0\r\n\r\n" POISON),
        BAD(OK200 TE "Content-Length: 0\r\n\r\n4\r\nabcd\r\n0\r\n\r\n" POISON),
        BAD(OK200 "Content-Length: 0\r\nContent-Length: 4\r\n\r\n" POISON),
        BAD(OK200 "Content-Length: 4, 4\r\n\r\nabcd" POISON),
        BAD(OK200 "Content-Length: +0\r\n\r\n" POISON),
        BAD(OK200 "Content-Length: -1\r\n\r\n" POISON),
        BAD(OK200 "Content-Length: 0x0\r\n\r\n" POISON),
        BAD(OK200 "Content-Length:\r\n\r\n" POISON),
        BAD(OK200 "Content-Length: 18446744073709551616\r\n\r\n" POISON),
        BAD(OK200 "Content-Length:\r\n 0\r\n\r\n" POISON),
        BAD(OK200 "Content-Length : 0\r\n\r\n" POISON),
        BAD(OK200 "Transfer-Encoding: cow\r\n\r\n" POISON),
        BAD(OK200 "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n" POISON),
        BAD(OK200 "Transfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n" POISON),
        BAD(OK200 "Transfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n" POISON),
        BAD(OK200 TE TE "\r\n0\r\n\r\n" POISON),
        BAD("HTTP/1.0 200 OK\r\n" TE "\r\n0\r\n\r\n" POISON),
        BAD(OK200 "X:\rTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" POISON),
        BAD(OK200 "X: a\r\n b\r\n\r\n"),
        BAD(OK200 "X: a\0\r\n\r\n"),
        BAD(OK200 "X: a\nContent-Length: 0\r\n\r\n" POISON),
        BAD(OK200 "X\r\n\r\n"),
        BAD(OK200 "Content-Length: 0\r\n\rX" POISON),
        BAD("HTTP/1.1 200 OK\nContent-Length: 0\n\n" POISON),
        BAD("HTTP/2.0 200 OK\r\nContent-Length: 0\r\n\r\n"),
        BAD("HTTP/1.1 2000 OK\r\nContent-Length: 0\r\n\r\n"),
        BAD("HTTP/1.1 099 OK\r\nContent-Length: 0\r\n\r\n"),
        BAD("ICY 200 OK\r\n\r\n"),
        BAD("hello\r\n"),
        BAD("\026\003\001\002\000\001\000\001\374\003\003"),
        BAD("HTTP/1.1 101 Switching Protocols\r\nUpgrade: h2c\r\nConnection: "
            "upgrade\r\n\r\n" POISON),
        BAD("HTTP/1.1 100 Continue\r\nContent-Length: 2\r\n\r\nhi" POISON),
        BAD("HTTP/1.1 204 No Content\r\nContent-Length: 4\r\n\r\nabcd" POISON),
        BAD(OK200 TE "\r\n+4\r\nabcd\r\n0\r\n\r\n" POISON),
        BAD(OK200 TE "\r\n0x4\r\nabcd\r\n0\r\n\r\n" POISON),
        BAD(OK200 TE "\r\nfffffffffffffffff\r\nabcd" POISON),
        BAD(OK200 TE "\r\n4\nabcd\r\n0\r\n\r\n" POISON),
        ROW(502, CLOSES, NULL, ""), /* no head */
        ROW(502, RESETS, NULL, ""),
        ROW(502, CLOSES, NULL, OK200 TE "\r\n"),
    };
    CHECK(rows);
}

static void error_names_the_rule_that_the_answer_breaks(void)
{
    static const char *const rows[][2] = {
        {OK200 "Content-Length: 4\r\n" TE "\r\n",
         "it has both Content-Length and Transfer-Encoding"},
        {OK200 TE TE "\r\n", "Transfer-Encoding is repeated"},
        {OK200 "X: a\n\n", "a header line ends in LF without CR"},
        {OK200 "X : a\r\n\r\n", "the name of a header field has a character that is not allowed"},
        {"HTTP/2.0 200 OK\r\n\r\n", "only HTTP/1.0 and HTTP/1.1 are supported"},
    };
    begin(reply_next);
    gv_rig_start(&rig);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char wanted[256];
        answer_with(rows[i][0], strlen(rows[i][0]), STAYS);
        struct gv_reply reply = chat();
        CU_ASSERT_EQUAL(reply.status, 502);
        snprintf(wanted, sizeof wanted, ": %s\"", rows[i][1]);
        GV_ASSERT_CONTAINS(reply.body, wanted);
    }
    gv_rig_stop(&rig);
}

/* Once its head is sent, an answer can only be cut, and must not look complete. If all of it
 * arrives in one read, nothing is sent yet, and the client gets 502. */
static void an_answer_that_becomes_invalid_later_is_cut(void)
{
    static const struct row rows[] = {
        ROW(200, CLOSES, NULL, OK200 "Content-Length: 8\r\n\r\nabcd"),
        ROW(200, CLOSES, NULL, OK200 TE "\r\n4\r\nabcd\r\n"),
        ROW(200, CLOSES, NULL, OK200 TE "\r\n8\r\nabcd"),
        ROW(200, CLOSES, NULL, OK200 TE "\r\n4\r\nabcd\r\n0\r\n"),
        ROW(200, STAYS, NULL, OK200 TE "\r\n4\r\nabcdX" POISON),
        ROW(200, STAYS, NULL, OK200 TE "\r\n4\r\nabcd\n0\r\n\r\n" POISON),
        ROW(200, STAYS, NULL, OK200 TE "\r\n4\r\nabcd\r\n-1\r\n" POISON),
        ROW(200, STAYS, NULL, OK200 TE "\r\n4\r\nabcd\r\n0\r\n\rX" POISON),
    };
    CHECK(rows);
}

static void unusual_but_valid_answers_pass_and_extra_bytes_are_dropped(void)
{
    static const struct row rows[] = {
        ROW(200, STAYS, "abcd", OK200 "Content-Length: 4\r\n\r\nabcd" POISON),
        ROW(200, STAYS, "abcd", OK200 TE "\r\n4\r\nabcd\r\n0\r\n\r\n" POISON),
        ROW(200, STAYS, "abcd", OK200 TE "\r\n4\r\nabcd\r\n0\r\nContent-Length: 9\r\n\r\n" POISON),
        ROW(200, STAYS, "abcd", OK200 TE "\r\n4;x=\"y\"\r\nabcd\r\n0\r\n\r\n"),
        ROW(200, CLOSES, "abcd", OK200 "\r\nabcd"),
        ROW(200, CLOSES, "abcd", "HTTP/1.0 200 OK\r\n\r\nabcd"),
        ROW(200, STAYS, "abcd",
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\n"
            "Link: </a>\r\n\r\n" OK200 "Content-Length: 4\r\n\r\nabcd" POISON),
        ROW(200, STAYS, "\037\213\b\003",
            OK200 "Content-Encoding: gzip\r\n" /* not requested */
                  "Content-Length: 4\r\n\r\n\037\213\b\003"),
        ROW(200, STAYS, "abcd",
            OK200 "Date: Fri, 99 Foo 0000 99:99:99 XYZ\r\n"
                  "Content-Length: 4\r\n\r\nabcd"),
        ROW(304, STAYS, "", "HTTP/1.1 304 Not Modified\r\nContent-Length: 4\r\n\r\n" POISON),
        ROW(204, STAYS, "", "HTTP/1.1 204 No Content\r\n\r\n" POISON),
        ROW(200, STAYS, "abcd", OK200 "Connection: close\r\nContent-Length: 4\r\n\r\nabcd" POISON),
        ROW(200, STAYS, "data: a\n",
            OK200 "Content-Type: text/event-stream\r\n" TE
                  "\r\n8\r\ndata: a\n\r\n0\r\n\r\n"), /* no empty line at the end */
        ROW(200, STAYS, "data: a\n\n",
            OK200 "Content-Type: text/event-stream\r\n" TE
                  "\r\n9\r\ndata: a\n\n\r\n0\r\n\r\n"), /* no [DONE] */
    };
    CHECK(rows);
}

/* ---- a connection that ends at every byte ---- */

static void check_every_byte(const char *whole, size_t head, enum ending ending)
{
    begin(reply_next);
    gv_rig_start(&rig);
    size_t len = strlen(whole);
    for (size_t cut = 0; cut < len; cut++) {
        answer_with(whole, cut, ending);
        struct gv_reply reply = chat();
        if (cut <= head) {
            CU_ASSERT_EQUAL(reply.status,
                            502); /* no byte of the body was sent, so the status is an error */
        } else {
            /* a reset may arrive before the bytes in front of it */
            if (reply.status != 200) {
                CU_ASSERT_EQUAL(reply.status, 502);
                CU_ASSERT_EQUAL(ending, RESETS);
            }
            if (reply.status != 502) {
                CU_ASSERT_FALSE(reply.whole);
            }
        }
    }
    next_request_succeeds();
    gv_rig_stop(&rig);
}

#define SIZED   OK200 "Content-Length: 4\r\n\r\nabcd"
#define CHUNKED OK200 TE "\r\n4\r\nabcd\r\n4\r\nefgh\r\n0\r\n\r\n"

static void a_connection_closed_at_any_byte_gives_an_error_or_a_cut_answer(void)
{
    check_every_byte(SIZED, sizeof SIZED - 1, CLOSES); /* it is held until it is whole */
    check_every_byte(CHUNKED, sizeof OK200 TE "\r\n4\r\n" - 1, CLOSES);
}

static void a_reset_at_any_byte_gives_an_error_or_a_cut_answer(void)
{
    check_every_byte(SIZED, sizeof SIZED - 1, RESETS);
    check_every_byte(CHUNKED, sizeof OK200 TE "\r\n4\r\n" - 1, RESETS);
}

/* ---- endless and very long answers ---- */

static const char *endless; /* sent until the router closes the connection */

static bool reply_endlessly(struct gv_fake *fake, int fd)
{
    while (gv_talk_send_text(fd, endless)) {
    }
    atomic_fetch_add(&fake->gone_count, 1);
    return false;
}

static void an_endless_head_is_502_and_uses_no_memory(void)
{
    static const char *const rows[] = {
        "HTTP/1.1 100 Continue\r\n\r\n",
        "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n",
        OK200 "X: a\r\nX: a\r\nX: a\r\nX: a\r\n", /* an endless head */
        "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        endless = rows[i];
        struct gv_fake *fake = begin(reply_endlessly);
        gv_rig_start(&rig);
        struct gv_reply reply = chat();
        CU_ASSERT_EQUAL(reply.status, 502);
        GV_ASSERT_THAT(gv_mem_used(GV_MEM_BUFFER) + gv_mem_used(GV_MEM_NET), <, (4u << 20));
        gv_rig_stop(&rig);
        CU_ASSERT_EQUAL(atomic_load(&fake->gone_count), 1);
    }
}

/* The head of an answer is limited to 64 KiB. One header has `value` bytes. */
static int status_of_head(size_t value)
{
    char *text = malloc(value + 128);
    char *at = stpcpy(text, OK200 "Content-Length: 0\r\nX: ");
    memset(at, 'a', value);
    (void)stpcpy(at + value, "\r\n\r\n");
    begin(reply_next);
    gv_rig_start(&rig);
    answer_with(text, strlen(text), STAYS);
    struct gv_reply reply = chat();
    next_request_succeeds();
    gv_rig_stop(&rig);
    free(text);
    return reply.status;
}

static void a_head_at_its_limit_passes_and_a_larger_one_is_502(void)
{
    size_t rest = strlen(OK200 "Content-Length: 0\r\nX: \r\n\r\n");
    CU_ASSERT_EQUAL(status_of_head(65536 - rest), 200);
    CU_ASSERT_EQUAL(status_of_head(65536 - rest + 1), 502);
    CU_ASSERT_EQUAL(status_of_head(1 << 20), 502);
}

#define LINE_BYTES (10u << 20)

static bool reply_long_line(struct gv_fake *fake, int fd)
{
    static char piece[64 * 1024];
    (void)fake;
    char head[160];
    memset(piece, 'a', sizeof piece);
    snprintf(head, sizeof head,
             OK200 "Content-Type: text/event-stream\r\n" TE "\r\n%x\r\ndata: ", LINE_BYTES + 6);
    gv_fake_say(fd, head);
    for (size_t sent = 0; sent < LINE_BYTES; sent += sizeof piece) {
        (void)gv_talk_send(fd, piece, sizeof piece);
    }
    gv_fake_say(fd, "\r\n0\r\n\r\n");
    return true;
}

static void an_event_of_ten_megabytes_passes_without_being_buffered(void)
{
    begin(reply_long_line);
    gv_rig_start(&rig);
    static char bytes[64 * 1024];
    size_t before = gv_mem_used(GV_MEM_BUFFER) + gv_mem_used(GV_MEM_NET);
    size_t most = 0;
    size_t count = 0;
    ssize_t got;
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, "POST " CHAT " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n"
                                    "Content-Length: 29\r\n\r\n{\"messages\":[],\"stream\":true}"));
    while ((got = gv_talk_recv(fd, bytes, sizeof bytes, 0)) > 0) {
        size_t used = gv_mem_used(GV_MEM_BUFFER) + gv_mem_used(GV_MEM_NET);
        most = used > most ? used : most;
        count += (size_t)got;
    }
    CU_ASSERT_EQUAL(got, 0);
    GV_ASSERT_THAT(count, >, LINE_BYTES + 6);
    GV_ASSERT_THAT(most, <, before + (3u << 20));
    close(fd);
    gv_rig_stop(&rig);
}

/* ---- slow answers ---- */

static bool reply_slowly(struct gv_fake *fake, int fd)
{
    gv_fake_say(fd, "HTTP/1.1 103 Early Hints\r\n\r\n" OK200 "X: ");
    while (gv_talk_send_text(fd, "a")) {
        gv_test_pause();
    }
    atomic_fetch_add(&fake->gone_count, 1);
    return false;
}

/* Informational responses and incomplete heads do not count as the first byte of an answer. */
static void a_head_sent_too_slowly_is_504(void)
{
    struct gv_fake *fake = begin(reply_slowly);
    rig.config.first_byte_timeout_ms = 300;
    gv_rig_start(&rig);
    struct gv_reply reply = chat();
    CU_ASSERT_EQUAL(reply.status, 504);
    gv_rig_stop(&rig);
    CU_ASSERT_EQUAL(atomic_load(&fake->gone_count), 1);
}

GV_SUITE("integration/bad_answers",
         GV_CASE(an_invalid_answer_is_502_and_its_connection_is_not_reused),
         GV_CASE(error_names_the_rule_that_the_answer_breaks),
         GV_CASE(an_answer_that_becomes_invalid_later_is_cut),
         GV_CASE(unusual_but_valid_answers_pass_and_extra_bytes_are_dropped),
         GV_CASE(a_connection_closed_at_any_byte_gives_an_error_or_a_cut_answer),
         GV_CASE(a_reset_at_any_byte_gives_an_error_or_a_cut_answer),
         GV_CASE(an_endless_head_is_502_and_uses_no_memory),
         GV_CASE(a_head_at_its_limit_passes_and_a_larger_one_is_502),
         GV_CASE(an_event_of_ten_megabytes_passes_without_being_buffered),
         GV_CASE(a_head_sent_too_slowly_is_504))
