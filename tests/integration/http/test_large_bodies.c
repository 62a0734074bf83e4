/*
 * test_large_bodies.c - bodies that are read on another thread, on both sides of the size from
 * which that is done.
 */
#include "grapevine/api/effort.h"
#include "support/harness.h"

/* Answer with the length and the sum of the bytes of the request's body. */
static bool answer_one(struct gv_fake *fake, int fd)
{
    (void)fake;
    char piece[1 << 16];
    char head[4096];
    if (!gv_talk_read_until(fd, "\r\n\r\n", head, sizeof head)) {
        return false;
    }
    char *length = strstr(head, "Content-Length: ");
    CU_ASSERT_PTR_NOT_NULL_FATAL(length);
    size_t len = strtoul(length + strlen("Content-Length: "), NULL, 10);
    const char *body = strstr(head, "\r\n\r\n") + 4;
    size_t got = strlen(body);
    uint64_t sum = 0;
    for (size_t i = 0; i < got; i++) {
        sum += (uint8_t)body[i];
    }
    while (got < len) {
        ssize_t count = read(fd, piece, sizeof piece);
        if (count <= 0) {
            return false;
        }
        for (ssize_t i = 0; i < count; i++) {
            sum += (uint8_t)piece[i];
        }
        got += (size_t)count;
    }
    char text[64];

    snprintf(text, sizeof text, "%zu %llu", len, (unsigned long long)sum);
    gv_fake_answer(fd, 200, text);
    return true;
}

static void begin(void)
{
    struct gv_fake *worker = gv_fake_start_reading(answer_one);
    gv_rig_init(&rig);
    rig.config.max_payload_bytes = 64u << 20;
    gv_rig_add_worker(&rig, worker->url, GV_POOL_REGULAR, GV_WORKER_READY);
    gv_rig_start(&rig);
}

/* A chat request of exactly `len` bytes. Owned by the caller. */
static char *body_of(size_t len)
{
    static const char from[] = "{\"messages\":[{\"role\":\"user\",\"content\":\"";
    static const char to[] = "\"}]}";
    size_t text_len = len - strlen(from) - strlen(to);
    char *body = malloc(text_len + sizeof from + sizeof to);
    CU_ASSERT_PTR_NOT_NULL_FATAL(body);
    char *text = stpcpy(body, from);
    for (size_t i = 0; i < text_len; i++) {
        text[i] = (char)('a' + i % 23);
    }
    (void)stpcpy(text + text_len, to);
    return body;
}

static void body_reaches_the_worker_whole_wherever_it_was_read(void)
{
    static const size_t lengths[] = {GV_EFFORT_LOW_BYTES, GV_EFFORT_LOW_BYTES + 1,
                                     18 * GV_EFFORT_LOW_BYTES};
    begin();
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        char wanted[64];
        char *body = body_of(lengths[i]);
        uint64_t sum = 0;
        for (size_t at = 0; at < lengths[i]; at++) {
            sum += (uint8_t)body[at];
        }
        snprintf(wanted, sizeof wanted, "%zu %llu", lengths[i], (unsigned long long)sum);
        struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, NULL, body);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_STRING_EQUAL(reply.body, wanted);
        free(body);
    }
    gv_rig_stop(&rig);
}

static void large_body_that_is_invalid_is_refused_with_the_reason(void)
{
    begin();
    char *body = body_of(GV_EFFORT_LOW_BYTES + 1);
    body[100] = '\xff';
    struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, NULL, body);
    GV_ASSERT_REPLY(reply, 400, "it is not UTF-8");
    free(body);
    gv_rig_stop(&rig);
}

/* The client goes while its body is read. end() asserts that nothing is left of the request. */
static void client_that_leaves_while_its_body_is_read_leaves_nothing_behind(void)
{
    size_t len = 16u << 20;
    char head[128];
    char *body = body_of(len);
    begin();
    snprintf(head, sizeof head, "POST " CHAT " HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n",
             len);
    for (int i = 0; i < 4; i++) {
        int fd = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fd, head));
        CU_ASSERT(gv_talk_send(fd, body, len));
        close(fd);
    }
    free(body);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/large_bodies", GV_CASE(body_reaches_the_worker_whole_wherever_it_was_read),
         GV_CASE(large_body_that_is_invalid_is_refused_with_the_reason),
         GV_CASE(client_that_leaves_while_its_body_is_read_leaves_nothing_behind))
