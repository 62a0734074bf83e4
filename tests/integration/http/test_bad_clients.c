/*
 * test_bad_clients.c - clients that send nothing, send very slowly, disconnect at unusual times,
 * or send much more than they read. Slow bodies are tested in slow_clients, unread answers in
 * stalled_clients and hostile.
 */
#include "grapevine/base/mem.h"
#include "support/harness.h"
#include <poll.h>

#define HEAD    "POST /v1/chat/completions HTTP/1.1\r\nHost: x\r\n"
#define BODY    "{\"messages\":[]}"
#define REQUEST HEAD "Content-Length: 15\r\n\r\n" BODY
#define PROBE   "GET /liveness HTTP/1.1\r\nHost: x\r\n\r\n"

static atomic_bool may_end;

/* One event, and the rest when the test allows it. */
static bool reply_held_stream(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_say(fd, GV_FAKE_STREAM_HEAD "9\r\ndata: a\n\n\r\n");
    while (!atomic_load(&may_end)) {
        gv_test_pause();
    }
    gv_fake_say(fd, "e\r\ndata: [DONE]\n\n\r\n0\r\n\r\n");
    return true;
}

/* Read an answer, after which the connection must end; its status. */
static int last_status(int fd)
{
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT(gv_talk_read_end(fd));
    return reply.status;
}

/* ---- slow clients ---- */

static void a_head_that_never_ends_is_408_even_if_bytes_keep_arriving(void)
{
    static const char *const pieces[] = {"", "a", "X: y\r\n"};
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_ok);
    rig.config.client_head_timeout_ms = 400;
    rig.config.max_header_count = 256;
    rig.config.max_head_bytes = 1 << 20;
    gv_rig_start(&rig);
    for (size_t i = 0; i < sizeof pieces / sizeof pieces[0]; i++) {
        int fd = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fd, HEAD "X: "));
        /* at most every 100 ms, so that the limit of headers is never reached */
        uint64_t until_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;
        for (int passed = 0; !gv_talk_has_arrived(fd); passed++) {
            GV_ASSERT_THAT_FATAL(gv_test_now_ms(), <=, until_ms);
            if (passed % 20 == 0) {
                (void)gv_talk_send_text(fd, pieces[i]);
            }
            gv_test_pause();
        }
        CU_ASSERT_EQUAL(last_status(fd), 408);
        close(fd);
    }
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 0);
    gv_rig_stop(&rig);
}

static void a_missing_body_is_408_and_allocates_no_memory(void)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_ok);
    rig.config.client_body_timeout_ms = 300;
    rig.config.max_payload_bytes = 512u << 20;
    gv_rig_start(&rig);
    int fds[20];
    for (size_t i = 0; i < 20; i++) {
        fds[i] = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fds[i], HEAD "Content-Length: 536870912\r\n\r\n{"));
    }
    for (size_t i = 0; i < 20; i++) {
        CU_ASSERT_EQUAL(last_status(fds[i]), 408);
        GV_ASSERT_THAT(gv_mem_used(GV_MEM_BUFFER) + gv_mem_used(GV_MEM_NET), <, (8u << 20));
        close(fds[i]);
    }
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 0);
    gv_rig_stop(&rig);
}

static void a_silent_connection_is_closed_without_an_answer(void)
{
    gv_rig_start_with(&rig, gv_fake_ok);
    int silent = gv_talk_connect(rig.port);
    int resting = gv_talk_connect(rig.port); /* the same between two requests */
    CU_ASSERT(gv_talk_send_text(resting, REQUEST));
    CU_ASSERT_EQUAL(gv_talk_read_status(resting), 200);
    CU_ASSERT_FALSE(gv_talk_has_arrived(silent));
    /* The idle time counts from the end of the request, which the node may note after the client.
     */
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    gv_test_skip_ms(rig.config.client_idle_timeout_ms);
    char byte;
    CU_ASSERT_EQUAL(gv_talk_recv(silent, &byte, 1, 0), 0);
    CU_ASSERT_EQUAL(gv_talk_recv(resting, &byte, 1, 0), 0);
    close(silent);
    close(resting);
    gv_rig_stop(&rig);
}

/* ---- disconnects ---- */

static bool worker_saw_the_end(struct gv_fake *fake)
{
    return atomic_load(&fake->gone_count) == atomic_load(&fake->request_count);
}

static bool worker_has_one_more(struct gv_fake *fake)
{
    return atomic_load(&fake->request_count) == atomic_load(&fake->gone_count) + 1;
}

/* The router does not continue a stream only to find out minutes later that the client has gone. */
static void a_half_closed_connection_counts_as_a_disconnect(void)
{
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_never);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, REQUEST));
    GV_AWAIT(worker_has_one_more(fake));
    CU_ASSERT_EQUAL(shutdown(fd, SHUT_WR), 0);
    char byte;
    CU_ASSERT_EQUAL(gv_talk_recv(fd, &byte, 1, 0), 0);
    GV_AWAIT(worker_saw_the_end(fake));
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    close(fd);
    gv_rig_stop(&rig);
}

/* An answer that was sent before the half close is delivered. */
static void an_answer_sent_before_the_half_close_arrives(void)
{
    gv_rig_start_with(&rig, gv_fake_ok);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, PROBE));
    CU_ASSERT_EQUAL(shutdown(fd, SHUT_WR), 0);
    CU_ASSERT_EQUAL(last_status(fd), 200);
    close(fd);
    gv_rig_stop(&rig);
}

/* A reset at any time before the worker has the request: the worker never gets it, and no state is
 * left. */
static void a_reset_during_a_request_leaves_no_state(void)
{
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    for (size_t cut = 0; cut < sizeof REQUEST - 1; cut++) {
        int fd = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send(fd, REQUEST, cut));
        gv_talk_reset(fd);
    }
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", "/v1/chat/completions", NULL, BODY), 200);
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 1);
    gv_rig_stop(&rig);
}

static void a_reset_before_the_answer_ends_the_workers_request(void)
{
    static const char *const ahead[] = {"", PROBE, REQUEST, "POST /v1", HEAD "Content-Length: 9"};
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_never);
    for (size_t i = 0; i < sizeof ahead / sizeof ahead[0];
         i++) { /* with pipelined requests behind it */
        int fd = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fd, REQUEST));
        CU_ASSERT(gv_talk_send_text(fd, ahead[i]));
        GV_AWAIT(worker_has_one_more(fake));
        gv_talk_reset(fd);
        GV_AWAIT(worker_saw_the_end(fake));
        GV_AWAIT(gv_rig_is_unloaded(&rig));
        CU_ASSERT_EQUAL(atomic_load(&fake->request_count), (int)i + 1);
    }
    gv_rig_stop(&rig);
}

static bool reply_head_then_never(struct gv_fake *fake, int fd)
{
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
    return gv_fake_never(fake, fd);
}

static bool reply_event_then_never(struct gv_fake *fake, int fd)
{
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n9\r\ndata: a\n\n\r\n");
    return gv_fake_never(fake, fd);
}

static bool reply_half_a_chunk_then_never(struct gv_fake *fake, int fd)
{
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nff\r\ndata");
    return gv_fake_never(fake, fd);
}

static void a_reset_during_an_answer_ends_the_workers_request(void)
{
    static const gv_fake_fn replies[] = {reply_head_then_never, reply_event_then_never,
                                         reply_half_a_chunk_then_never};
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        struct gv_fake *fake = gv_rig_start_with(&rig, replies[i]);
        int fd = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fd, REQUEST));
        GV_AWAIT(worker_has_one_more(fake));
        if (i > 0) { /* a head is held back until a byte of the body follows, since an empty answer
                        can be retried */
            char byte;
            CU_ASSERT_EQUAL(gv_talk_recv(fd, &byte, 1, 0), 1);
        }
        gv_talk_reset(fd);
        GV_AWAIT(worker_saw_the_end(fake));
        gv_rig_stop(&rig);
    }
}

/* ---- pipelined requests ---- */

/* Send all of `out` while reading, until `count` answers with growing ids have arrived. */
static size_t pipeline(int fd, const char *out, size_t len, size_t count)
{
    static char text[1 << 16];
    size_t have = 0;
    size_t next = 0;
    while (next < count) {
        struct pollfd ready = {.fd = fd, .events = (short)(POLLIN | (len > 0 ? POLLOUT : 0))};
        if (poll(&ready, 1, (int)GV_PROCESS_DEADLINE_MS) <= 0) {
            break;
        }
        if ((ready.revents & POLLOUT) != 0) {
            ssize_t sent = send(fd, out, len, MSG_DONTWAIT | MSG_NOSIGNAL);
            out += sent > 0 ? sent : 0;
            len -= sent > 0 ? (size_t)sent : 0;
        }
        if ((ready.revents & POLLIN) == 0) {
            continue;
        }
        ssize_t got = gv_talk_recv(fd, text + have, sizeof text - 1 - have, 0);
        if (got <= 0) {
            break;
        }
        have += (size_t)got;
        text[have] = '\0';
        char *at = text;
        for (char *end; (end = strstr(at, "\r\n\r\n{}")) != NULL; at = end + 6) {
            char wanted[64];
            snprintf(wanted, sizeof wanted, "x-request-id: r%zu\r\n", next);
            char *id = strstr(at, wanted);
            if (strncmp(at, "HTTP/1.1 200 ", 13) != 0 || id == NULL || id > end) {
                return next;
            }
            next += 1;
        }
        have -= (size_t)(at - text);
        memmove(text, at, have);
    }
    return next;
}

static void ten_thousand_pipelined_requests_are_answered_in_order(void)
{
    enum {
        COUNT = 10000
    };
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    char *all = malloc(COUNT * 256);
    size_t len = 0;
    for (size_t i = 0; i < COUNT; i++) {
        len += (size_t)sprintf(all + len,
                               HEAD "X-Request-Id: r%zu\r\nContent-Length: 15\r\n\r\n" BODY, i);
    }
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT_EQUAL(pipeline(fd, all, len, COUNT), COUNT);
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), COUNT);
    CU_ASSERT_EQUAL(atomic_load(&fake->line_count), 1);
    close(fd);
    free(all);
    gv_rig_stop(&rig);
}

static void requests_pipelined_after_a_stream_wait_for_its_end(void)
{
    char got[4096];
    gv_rig_start_with(&rig, reply_held_stream);
    atomic_store(&may_end, false);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, REQUEST PROBE "BREW / HTTP/1.1\r\nHost: x\r\n\r\n"));
    CU_ASSERT(gv_talk_read_until(fd, "data: a\n\n", got, sizeof got));
    GV_ASSERT_LACKS(got + 1, "HTTP/1.1 ");
    atomic_store(&may_end, true);
    CU_ASSERT(gv_talk_read_until(fd, "\"not_implemented\"", got, sizeof got));
    char *done = strstr(got, "[DONE]\n\n\r\n0\r\n\r\nHTTP/1.1 200 OK\r\n");
    CU_ASSERT_PTR_NOT_NULL_FATAL(done);
    GV_ASSERT_CONTAINS(done, "HTTP/1.1 501 ");
    CU_ASSERT(gv_talk_read_end(fd));
    close(fd);
    gv_rig_stop(&rig);
}

/* Send probes without reading, until no byte was accepted for a while. Returns the bytes sent. If
 * all must be accepted, that while is as long as any other wait. */
static size_t send_without_reading(int fd, size_t most, bool must_fit)
{
    static char many[(sizeof PROBE - 1) * 1024];
    for (size_t i = 0; i < 1024; i++) {
        memcpy(many + i * (sizeof PROBE - 1), PROBE, sizeof PROBE - 1);
    }
    size_t sent = 0;
    int patience = must_fit ? (int)GV_PROCESS_DEADLINE_MS / 5 : 100; /* in pauses */
    for (int still = 0; still < patience && sent < most;) {
        size_t from = sent % (sizeof PROBE - 1);
        size_t len = sizeof many - from < most - sent ? sizeof many - from : most - sent;
        ssize_t took = send(fd, many + from, len, MSG_DONTWAIT | MSG_NOSIGNAL);
        sent += took > 0 ? (size_t)took : 0;
        still = took > 0 ? 0 : still + 1;
        if (took <= 0) {
            gv_test_pause();
        }
    }
    return sent;
}

static atomic_size_t wanted_bytes;

/* Up to --max-pipelined-bytes everything is accepted; beyond that, the kernel holds the rest. */
static void pipelined_bytes_are_buffered_up_to_their_limit(void)
{
    static const uint32_t limits[] = {0, 64 * 1024, 8 * 1024 * 1024};
    static const size_t slack = 1024 * 1024; /* for one read, and for the growth of the buffer */
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        gv_rig_init_with(&rig, reply_held_stream);
        rig.config.max_pipelined_bytes = limits[i];
        gv_rig_start(&rig);
        atomic_store(&may_end, false);
        char got[4096];
        int fd = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fd, REQUEST));
        CU_ASSERT(gv_talk_read_until(fd, "data: a\n\n", got, sizeof got));
        size_t before = gv_mem_used(GV_MEM_BUFFER);
        bool is_below = i == 2;
        size_t sent = send_without_reading(fd, is_below ? limits[i] : 64u << 20, is_below);
        if (is_below) {
            /* `before` may include the chunk of the send queue that the event has just left. */
            atomic_store(&wanted_bytes, before + sent - 17 * 1024);
            CU_ASSERT_EQUAL(sent, limits[i]);
            GV_AWAIT_THAT(gv_mem_used(GV_MEM_BUFFER), >=, atomic_load(&wanted_bytes));
        } else {
            GV_ASSERT_THAT(sent, <, (64u << 20));
            GV_ASSERT_THAT(gv_mem_used(GV_MEM_BUFFER), <, before + limits[i] + slack);
        }
        gv_talk_reset(fd);
        atomic_store(&may_end, true);
        gv_rig_stop(&rig);
    }
}

/* ---- too many connections ---- */

/* A client that tries again before it closes the connection on which it was refused. */
struct retrying {
    uint16_t port;
    int fd;
};

static bool is_served(struct retrying *client)
{
    int fd = gv_talk_connect(client->port);
    (void)gv_talk_send_text(fd, REQUEST);
    int status = gv_talk_read_status(fd);
    close(client->fd);
    client->fd = fd;
    return status == 200;
}

static void a_connection_over_the_limit_is_503_and_the_others_continue(void)
{
    int fds[4];
    gv_rig_init_with(&rig, gv_fake_ok);
    rig.config.max_connections = 4;
    gv_rig_start(&rig);
    for (size_t i = 0; i < 4; i++) { /* at the limit */
        fds[i] = gv_talk_connect(rig.port);
        CU_ASSERT(gv_talk_send_text(fds[i], REQUEST));
        CU_ASSERT_EQUAL(gv_talk_read_status(fds[i]), 200);
    }
    struct retrying fifth = {.port = rig.port, .fd = gv_talk_connect(rig.port)};
    struct gv_reply refusal = gv_talk_read(fifth.fd);
    GV_ASSERT_REPLY(refusal, 503, "--max-connections");
    CU_ASSERT(gv_talk_read_end(fifth.fd));
    CU_ASSERT(gv_talk_send_text(fds[0], REQUEST));
    CU_ASSERT_EQUAL(gv_talk_finish(fds[0]).status, 200);
    GV_AWAIT(is_served(&fifth)); /* refused connections take no place */
    close(fifth.fd);
    for (size_t i = 1; i < 4; i++) {
        close(fds[i]);
    }
    gv_rig_stop(&rig);
}

GV_SUITE("integration/bad_clients",
         GV_CASE(a_head_that_never_ends_is_408_even_if_bytes_keep_arriving),
         GV_CASE(a_missing_body_is_408_and_allocates_no_memory),
         GV_CASE(a_silent_connection_is_closed_without_an_answer),
         GV_CASE(a_half_closed_connection_counts_as_a_disconnect),
         GV_CASE(an_answer_sent_before_the_half_close_arrives),
         GV_CASE(a_reset_during_a_request_leaves_no_state),
         GV_CASE(a_reset_before_the_answer_ends_the_workers_request),
         GV_CASE(a_reset_during_an_answer_ends_the_workers_request),
         GV_CASE(ten_thousand_pipelined_requests_are_answered_in_order),
         GV_CASE(requests_pipelined_after_a_stream_wait_for_its_end),
         GV_CASE(pipelined_bytes_are_buffered_up_to_their_limit),
         GV_CASE(a_connection_over_the_limit_is_503_and_the_others_continue))
