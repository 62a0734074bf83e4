/*
 * test_access.c - the access log has one line for every request: client, outcome, reason, and the
 * request id that the client received.
 */
#include "grapevine/base/log.h"
#include "support/harness.h"
#include <arpa/inet.h>

#define BODY "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"hello there\"}]}"
#define REQUEST                                                                                    \
    "POST " CHAT " HTTP/1.1\r\nHost: x\r\nX-Request-Id: mine\r\nContent-Length: 66\r\n\r\n" BODY
#define LOG_BYTES  (64 * 1024)
#define WORD_BYTES 200

static struct gv_fake *fake;
static FILE *lines;

static void begin(void)
{
    lines = tmpfile();
    CU_ASSERT_PTR_NOT_NULL_FATAL(lines);
    struct gv_log_options options = {.level = GV_LOG_INFO, .fd = fileno(lines)};
    CU_ASSERT_EQUAL_FATAL(gv_log_open(options), GV_OK);
    fake = gv_rig_init_with(&rig, gv_fake_plain_hello);
}

/* The whole log, after the rig is closed and the log is flushed. */
static char *end(void)
{
    gv_rig_stop(&rig);
    gv_log_close();
    char *text = calloc(1, LOG_BYTES);
    CU_ASSERT_PTR_NOT_NULL_FATAL(text);
    rewind(lines);
    GV_ASSERT_THAT(fread(text, 1, LOG_BYTES - 1, lines), >, 0);
    fclose(lines);
    return text;
}

/* Does the access line with this status contain all of these words? */
static void expect_words(const char *text, const char *status, const char *const *words)
{
    char line[4096] = "";
    for (const char *at = strstr(text, " access "); at != NULL; at = strstr(at + 1, " access ")) {
        size_t len = strcspn(at, "\n");
        if (len < sizeof line) {
            memcpy(line, at, len);
            line[len] = '\0';
        }
        if (strstr(line, status) != NULL) {
            break;
        }
        line[0] = '\0';
    }
    CU_ASSERT_STRING_NOT_EQUAL(line, "");
    for (size_t i = 0; words[i] != NULL; i++) {
        if (strstr(line, words[i]) == NULL) {
            printf("no '%s' in: %s\n", words[i], line);
        }
        GV_ASSERT_CONTAINS(line, words[i]);
    }
}

/* The field " client=127.0.0.1:PORT " for this connection. */
static void client_word(int fd, char word[WORD_BYTES])
{
    struct sockaddr_in own;
    socklen_t len = sizeof own;
    CU_ASSERT_EQUAL_FATAL(getsockname(fd, (struct sockaddr *)&own, &len), 0);
    snprintf(word, WORD_BYTES, " client=127.0.0.1:%u ", ntohs(own.sin_port));
}

static void the_access_line_names_client_worker_and_reason(void)
{
    char client[WORD_BYTES];
    char worker[WORD_BYTES];
    begin();
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, REQUEST));
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    client_word(fd, client);
    snprintf(worker, sizeof worker, " worker=%s ", fake->url);
    close(fd);
    char *text = end();
    const char *const words[] = {client,
                                 worker,
                                 " method=POST path=" CHAT " ",
                                 " outcome=ok ",
                                 " key=regular::m ",
                                 " rule=only ",
                                 " eligible=1 ",
                                 " decide_ms=",
                                 " bytes=5 ",
                                 " request_id=mine",
                                 NULL};
    expect_words(text, " status=200 ", words);
    free(text);
}

static void an_unparsable_request_gets_a_request_id(void)
{
    char client[WORD_BYTES];
    char id[WORD_BYTES] = "";
    char word[WORD_BYTES + 16];
    begin();
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, REQUEST));
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    CU_ASSERT(gv_talk_send_text(fd, "POST / HTTP/1.1\r\nHost: x\r\nX-Request-Id : two\r\n\r\n"));
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT_EQUAL(reply.status, 400);
    CU_ASSERT_TRUE_FATAL(gv_reply_header(&reply, "x-request-id", id, sizeof id));
    CU_ASSERT_EQUAL(strncmp(id, "req-", 4), 0);
    CU_ASSERT_EQUAL(strlen(id), 28);
    client_word(fd, client);
    snprintf(word, sizeof word, " request_id=%s", id);
    close(fd);
    char *text = end();
    const char *const words[] = {client, word, NULL};
    expect_words(text, " status=400 ", words);
    free(text);
}

static void a_refused_key_is_answered_with_the_accepted_scheme(void)
{
    static char key[] = "sesame";
    static char *keys[] = {key};
    char value[WORD_BYTES] = "";
    begin();
    rig.config.api_keys.items = keys;
    rig.config.api_keys.count = 1;
    gv_rig_start(&rig);
    struct gv_reply reply =
        gv_talk_ask(rig.port, "POST", CHAT, "Authorization: Bearer wrong\r\n", BODY);
    CU_ASSERT_EQUAL(reply.status, 401);
    GV_ASSERT_HEADER(&reply, "WWW-Authenticate", "Bearer");
    reply = gv_talk_ask(rig.port, "POST", CHAT, "Authorization: Bearer sesame\r\n", BODY);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_FALSE(gv_reply_header(&reply, "WWW-Authenticate", value, sizeof value));
    char *text = end();
    GV_ASSERT_LACKS(text, "sesame"); /* API keys are never logged */
    GV_ASSERT_LACKS(text, "wrong");
    const char *named = strstr(text, "(short)"); /* the name of the key, in the second line alone */
    CU_ASSERT_PTR_NOT_NULL_FATAL(named);
    GV_ASSERT_THAT(named, >, strstr(text, " status=200 "));
    free(text);
}

GV_SUITE("integration/access", GV_CASE(the_access_line_names_client_worker_and_reason),
         GV_CASE(an_unparsable_request_gets_a_request_id),
         GV_CASE(a_refused_key_is_answered_with_the_accepted_scheme))
