/*
 * test_idle_connections.c - what a connection of HTTP/1.1 keeps between two requests.
 */
#include "grapevine/base/mem.h"
#include "grapevine/base/mem_limit.h"
#include "grapevine/proxy/latest.h"
#include "support/harness.h"

#define CONNECTION_COUNT 100
/* With the allocator's own bytes, an idle connection then stays below 2 KB. */
#define IDLE_BYTES_MAX 1792
#define HEALTH         "GET /health HTTP/1.1\r\nHost: x\r\n\r\n"

struct shape {
    size_t header_count, value_bytes, body_bytes;
    bool is_pipelined; /* another request follows before the response */
};

static size_t connection_bytes(void)
{
    return gv_mem_used(GV_MEM_NET) + gv_mem_used(GV_MEM_BUFFER) + gv_mem_used(GV_MEM_REQUEST);
}

static void send_shape(int fd, struct shape shape)
{
    static char headers[64 * 1024];
    static char body[128 * 1024];
    size_t len = 0;
    headers[0] = '\0';
    for (size_t i = 0; i < shape.header_count; i++) {
        len += (size_t)snprintf(headers + len, sizeof headers - len, "x-%zu: %0*d\r\n", i,
                                (int)shape.value_bytes, 0);
    }
    len = (size_t)snprintf(body, sizeof body, "%-*s", (int)shape.body_bytes, GV_RIG_BODY);
    CU_ASSERT(gv_talk_send_post(fd, CHAT, headers, body, len));
}

/* Returns the connection, which stays open. */
static int use_connection(struct shape shape)
{
    int fd = gv_talk_connect(rig.port);
    send_shape(fd, shape);
    if (shape.is_pipelined) {
        char text[4096];
        CU_ASSERT(gv_talk_send_text(fd, HEALTH));
        CU_ASSERT(gv_talk_read_until(fd, "\r\n\r\nOK", text, sizeof text));
    } else {
        CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    }
    return fd;
}

/* Returns a connection that has sent a request, once the node has freed what that needed. */
static int idle_connection(void)
{
    const size_t head_bytes = 40000;
    int fd = use_connection((struct shape){.header_count = 0});
    size_t before = connection_bytes();
    char text[64 * 1024];
    snprintf(text, sizeof text, "GET /health HTTP/1.1\r\nHost: x\r\nx: %0*d", (int)head_bytes, 0);
    CU_ASSERT(gv_talk_send_text(fd, text));
    GV_AWAIT_THAT(connection_bytes(), >, before + head_bytes / 2);
    CU_ASSERT(gv_talk_send_text(fd, "\r\n\r\n"));
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    GV_AWAIT_THAT(connection_bytes(), <, before + head_bytes / 2);
    return fd;
}

static void idle_connection_is_small_whatever_it_has_sent(void)
{
    static const struct shape shapes[] = {
        {.header_count = 0},
        {.header_count = 20, .value_bytes = 40, .body_bytes = 2048},
        {.header_count = 100, .value_bytes = 400},
        {.body_bytes = 100000},
        {.body_bytes = 2048, .is_pipelined = true},
    };
    for (size_t i = 0; i < sizeof shapes / sizeof shapes[0]; i++) {
        int fds[CONNECTION_COUNT];
        gv_rig_start_with(&rig, gv_fake_hello);
        close(use_connection(shapes[i])); /* the loop's own buffers grow */
        int first = idle_connection();
        size_t before = connection_bytes();
        for (size_t j = 0; j < CONNECTION_COUNT; j++) {
            fds[j] = use_connection(shapes[i]);
        }
        GV_AWAIT_THAT(connection_bytes(), <=, before + (size_t)CONNECTION_COUNT * IDLE_BYTES_MAX);
        for (size_t j = 0; j < CONNECTION_COUNT; j++) {
            send_shape(fds[j], shapes[i]);
            CU_ASSERT_EQUAL(gv_talk_read_status(fds[j]), 200);
            close(fds[j]);
        }
        close(first);
        gv_rig_stop(&rig);
    }
}

/* Each idle_connection() lasts until a tick has passed over all connections. */
static void request_may_pause_anywhere_while_idle_connections_are_emptied(void)
{
    static const char *const pieces[] = {"\r",
                                         "\n",
                                         "POST /v1/chat/completions HTTP/1.1\r\nHo",
                                         "st: x\r\n",
                                         "Content-Length: 2\r\n\r\n{",
                                         "}"};
    gv_rig_start_with(&rig, gv_fake_hello);
    int fd = idle_connection();
    for (size_t i = 0; i < sizeof pieces / sizeof pieces[0]; i++) {
        CU_ASSERT(gv_talk_send_text(fd, pieces[i]));
        close(idle_connection());
    }
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
    gv_rig_stop(&rig);
}

static void second_empty_line_is_refused_after_a_pause_too(void)
{
    gv_rig_start_with(&rig, gv_fake_hello);
    int fd = idle_connection();
    CU_ASSERT(gv_talk_send_text(fd, "\r\n"));
    close(idle_connection());
    CU_ASSERT(gv_talk_send_text(fd, "\r\n" HEALTH));
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 400);
    gv_rig_stop(&rig);
}

static void idle_connection_keeps_its_size_limits_after_a_reload(void)
{
    static struct gv_config config;
    static struct gv_proxy_shared reloaded;
    const struct shape many_headers = {.header_count = 20, .value_bytes = 1};
    gv_rig_init_with(&rig, gv_fake_hello);
    CU_ASSERT_EQUAL_FATAL(gv_latest_new(&rig.shared.latest), GV_OK);
    gv_rig_start(&rig);
    int old = idle_connection();
    config = rig.config;
    config.max_header_count = 10;
    reloaded = rig.shared;
    reloaded.config = &config;
    gv_latest_set(rig.shared.latest, &reloaded);
    GV_AWAIT_THAT(gv_latest_confirmed_count(rig.shared.latest), ==, 1);
    int fresh = gv_talk_connect(rig.port);
    send_shape(fresh, many_headers);
    CU_ASSERT_EQUAL(gv_talk_finish(fresh).status, 431);
    send_shape(old, many_headers);
    CU_ASSERT_EQUAL(gv_talk_finish(old).status, 200);
    gv_rig_stop(&rig);
    gv_latest_free(rig.shared.latest);
}

static void request_on_an_idle_connection_ends_it_when_no_memory_is_left(void)
{
    gv_rig_start_with(&rig, gv_fake_hello);
    int fd = idle_connection();
    gv_mem_limit_set(1, NULL);
    CU_ASSERT(gv_talk_send_text(fd, HEALTH));
    CU_ASSERT(gv_talk_read_end(fd));
    gv_mem_limit_set(SIZE_MAX, NULL);
    close(fd);
    CU_ASSERT_EQUAL(gv_rig_chat_with(&rig, NULL), 200);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/idle_connections", GV_CASE(idle_connection_is_small_whatever_it_has_sent),
         GV_CASE(request_may_pause_anywhere_while_idle_connections_are_emptied),
         GV_CASE(second_empty_line_is_refused_after_a_pause_too),
         GV_CASE(idle_connection_keeps_its_size_limits_after_a_reload),
         GV_CASE(request_on_an_idle_connection_ends_it_when_no_memory_is_left))
