/*
 * test_hostile.c - the data path with hostile peers and without free descriptors.
 */
#include "grapevine/base/mem.h"
#include "support/harness.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>

#define BODY "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"hello there\"}]}"

/* ---- a client that sends requests and never reads ---- */

#define PROBE       "GET /health HTTP/1.1\r\nHost: x\r\n\r\n"
#define PROBE_BYTES (sizeof PROBE - 1)
#define FLOOD_COUNT 2000000u /* much more than sockets can buffer: 66 MB out, 300 MB back */

/* Send complete probes until no byte was accepted for a while. Returns the bytes sent. */
static size_t send_without_reading(int fd)
{
    static char many[PROBE_BYTES * 1024];
    for (size_t i = 0; i < 1024; i++) {
        memcpy(many + i * PROBE_BYTES, PROBE, PROBE_BYTES);
    }
    size_t sent = 0;
    for (int still = 0; still < 100 && sent < FLOOD_COUNT * PROBE_BYTES;) {
        size_t at = sent % PROBE_BYTES;
        ssize_t took = send(fd, many + at, sizeof many - at, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (took > 0) {
            sent += (size_t)took;
            still = 0;
        } else {
            GV_ASSERT_THAT_FATAL(took, <, 0);
            CU_ASSERT_EQUAL_FATAL(errno, EAGAIN);
            still += 1;
            gv_test_pause();
        }
    }
    return sent;
}

static size_t count_answers(int fd, size_t wanted)
{
    static char bytes[1 << 16];
    static const char start[] = "HTTP/1.1 200 OK";
    size_t seen = 0;
    size_t matched = 0;
    while (seen < wanted) {
        ssize_t got = read(fd, bytes, sizeof bytes);
        if (got <= 0) {
            break;
        }
        for (ssize_t i = 0; i < got; i++) {
            matched = bytes[i] == start[matched] ? matched + 1 : (bytes[i] == start[0] ? 1 : 0);
            if (matched == sizeof start - 1) {
                seen += 1;
                matched = 0;
            }
        }
    }
    return seen;
}

static void answers_that_are_not_read_use_limited_memory(void)
{
    gv_rig_init(&rig);
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    size_t sent = send_without_reading(fd);
    GV_ASSERT_THAT(sent, <, FLOOD_COUNT * PROBE_BYTES); /* the router stopped reading */
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_NET) + gv_mem_used(GV_MEM_BUFFER), <, (4u << 20));
    size_t asked = sent / PROBE_BYTES;
    CU_ASSERT_EQUAL(count_answers(fd, asked), asked); /* then all requests are answered */
    close(fd);
    gv_rig_stop(&rig);
}

/* ---- no descriptors left ---- */

static void a_shortage_of_descriptors_does_not_open_a_workers_breaker(void)
{
    char request[512];
    gv_rig_init_with(&rig, gv_fake_plain_hello);
    rig.config.disable_retries = 1;
    rig.config.cb_failure_threshold = 1;
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    snprintf(request, sizeof request,
             "POST " CHAT " HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n%s", strlen(BODY),
             BODY);
    CU_ASSERT(
        gv_talk_send_text(fd, PROBE)); /* after an answer, the connection has its descriptor */
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    struct rlimit before;
    CU_ASSERT_EQUAL_FATAL(getrlimit(RLIMIT_NOFILE, &before), 0);
    struct rlimit none = {.rlim_cur = 3, .rlim_max = before.rlim_max};
    CU_ASSERT_EQUAL_FATAL(setrlimit(RLIMIT_NOFILE, &none), 0);
    CU_ASSERT(gv_talk_send_text(fd, request));
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT_EQUAL_FATAL(setrlimit(RLIMIT_NOFILE, &before), 0);
    CU_ASSERT_EQUAL(reply.status, 502);
    CU_ASSERT(gv_talk_send_text(fd, request));
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200); /* the breaker is still closed */
    close(fd);
    gv_rig_stop(&rig);
}

/* ---- a cut answer that could look complete ---- */

/* One event, then the connection is closed in the middle of the stream. */
GV_FAKE_LAST_REPLY(reply_cut,
                   "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n9\r\ndata: x\n\n\r\n")

static void a_cut_answer_to_http_1_0_ends_with_a_reset(void)
{
    char request[512];
    char got[4096];
    gv_rig_start_with(&rig, reply_cut);
    int fd = gv_talk_connect(rig.port);
    snprintf(request, sizeof request, "POST " CHAT " HTTP/1.0\r\nContent-Length: %zu\r\n\r\n%s",
             strlen(BODY), BODY);
    CU_ASSERT(gv_talk_send_text(fd, request));
    ssize_t last;
    do {
        last = read(fd, got, sizeof got);
    } while (last > 0);
    GV_ASSERT_THAT(last, <, 0);
    CU_ASSERT_EQUAL(errno, ECONNRESET);
    close(fd);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/hostile", GV_CASE(answers_that_are_not_read_use_limited_memory),
         GV_CASE(a_shortage_of_descriptors_does_not_open_a_workers_breaker),
         GV_CASE(a_cut_answer_to_http_1_0_ends_with_a_reset))
