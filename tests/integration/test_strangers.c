/*
 * test_strangers.c - what peers without a key can do at the mesh port, and members that break the
 * protocol: they are disconnected and counted, and the node goes on.
 */
#include "grapevine/base/log.h"
#include "grapevine/crypto/packet.h"
#include "grapevine/crypto/session.h"
#include "grapevine/mesh/mesh.h"
#include "grapevine/mesh/view.h"
#include "integration/clock.h"
#include "support/files.h"
#include "support/keys.h"
#include "support/null_store.h"
#include "support/talk.h"
#include "support/test_mesh.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define DEADLINE_MS    20000
#define HANDSHAKES_MAX 256 /* as in links.c: accepted and not authenticated yet */

/* ---- one node ----------------------------------------------------------------------------------
 */

static char state_dir[64];
static struct gv_test_mesh_node node;

static void start(void)
{
    gv_test_mesh_prepare(&node, "node");
    node.config.state_dir = state_dir;
    gv_test_mesh_start(&node);
}

static int stranger(void)
{
    int fd = gv_talk_connect(gv_mesh_addr(node.mesh).port);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    return fd;
}

/* Has the node closed the connection? Discards what it has sent. */
static bool is_closed(int fd)
{
    char bytes[4096];
    ssize_t got;
    do {
        got = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
    } while (got > 0);
    return got == 0 || (errno != EAGAIN && errno != EWOULDBLOCK);
}

/* Has the node begun the handshake? It does so with every connection that it keeps. */
static bool is_greeted(int fd)
{
    char byte;
    struct pollfd ready = {.fd = fd, .events = POLLIN};
    return poll(&ready, 1, DEADLINE_MS) == 1 && recv(fd, &byte, 1, MSG_PEEK) == 1;
}

/* ---- peers without a key
 * -----------------------------------------------------------------------------------
 */

static void silent_connections_do_not_block_new_ones(void)
{
    static int fds[HANDSHAKES_MAX + 1];
    start();
    for (int i = 0; i <= HANDSHAKES_MAX; i++) {
        fds[i] = stranger();
        CU_ASSERT_TRUE(is_greeted(fds[i])); /* the last one, too: the oldest is closed for it */
    }
    GV_AWAIT(is_closed(fds[0]));
    CU_ASSERT_FALSE(is_closed(fds[1])); /* only one was closed, and not by the time limit */
    CU_ASSERT_FALSE(is_closed(fds[HANDSHAKES_MAX]));
    for (int i = 0; i <= HANDSHAKES_MAX; i++) {
        (void)close(fds[i]);
    }
    gv_test_mesh_kill(&node);
}

/* Single bytes do not extend the limit: the whole handshake has five seconds. */
static void a_handshake_that_takes_too_long_is_closed(void)
{
    static const char magic[] = "gvine\r\n";
    start();
    int fd = stranger();
    size_t sent = 0;
    uint64_t began_us = gv_clock_us();
    uint8_t length[4] = {0, 0, 1, 0};
    CU_ASSERT_EQUAL(send(fd, length, 4, MSG_NOSIGNAL), 4);
    while (!is_closed(fd) && gv_clock_us() - began_us < UINT64_C(1000) * DEADLINE_MS) {
        (void)send(fd, &magic[sent++ % sizeof magic], 1, MSG_NOSIGNAL);
        gv_test_outlast_ms(100);
    }
    CU_ASSERT_TRUE(is_closed(fd));
    GV_ASSERT_THAT(gv_clock_us() - began_us, <, UINT64_C(1000) * DEADLINE_MS);
    GV_AWAIT_THAT(gv_test_mesh_counters(&node).refused_handshake, ==, 1);
    (void)close(fd);
    gv_test_mesh_kill(&node);
}

static void malformed_handshakes_are_all_counted_but_logged_once(void)
{
    char path[] = "/tmp/test_strangers_XXXXXX";
    int log = mkstemp(path);
    GV_ASSERT_THAT_FATAL(log, >=, 0);
    CU_ASSERT_EQUAL_FATAL(gv_log_open((struct gv_log_options){.level = GV_LOG_INFO, .fd = log}),
                          GV_OK);
    start();
    for (uint64_t i = 1; i <= 20; i++) { /* each from another port */
        int fd = stranger();
        CU_ASSERT_EQUAL(send(fd, "GET / HTTP/1.1\r\n\r\n", 18, MSG_NOSIGNAL), 18);
        GV_AWAIT(is_closed(fd));
        GV_AWAIT_THAT(gv_test_mesh_counters(&node).refused_handshake, ==, i);
        (void)close(fd);
    }
    gv_test_mesh_kill(&node);
    gv_log_close();
    int count = gv_test_count_lines(path, "session.broken");
    CU_ASSERT_EQUAL(count, 1);
    (void)close(log);
    (void)unlink(path);
}

static void unauthenticated_datagrams_are_counted_and_never_answered(void)
{
    start();
    struct gv_addr bound = gv_mesh_addr(node.mesh);
    struct sockaddr_in addr = {.sin_family = AF_INET,
                               .sin_port = htons(bound.port),
                               .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    uint8_t bytes[1500] = {1}; /* version 1, no key, unknown sender and boot */
    static const size_t lengths[] = {1, 49, 50, 51, 66, 1400, 1401, 1500};
    for (uint64_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        CU_ASSERT_EQUAL(sendto(fd, bytes, lengths[i], 0, (struct sockaddr *)&addr, sizeof addr),
                        (ssize_t)lengths[i]);
        GV_AWAIT_THAT(gv_test_mesh_counters(&node).packets_unsealed, ==, i + 1);
    }
    char answer;
    CU_ASSERT_EQUAL(recv(fd, &answer, 1, MSG_DONTWAIT), -1);
    (void)close(fd);
    gv_test_mesh_kill(&node);
}

/* It was saved while the clock was far ahead. Other nodes would refuse it. */
static void a_saved_incarnation_more_than_a_day_ahead_is_not_used(void)
{
    char path[160];
    (void)snprintf(state_dir, sizeof state_dir, "/tmp/test_strangers_state_XXXXXX");
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(state_dir));
    (void)snprintf(path, sizeof path, "%s/mesh.state", state_dir);
    for (int i = 0; i < 2; i++) { /* both sides of a day */
        uint64_t day_ms = UINT64_C(24) * 3600 * 1000;
        uint64_t wall_ms = gv_clock_wall_ms();
        uint64_t kept = wall_ms + day_ms + (i == 0 ? -UINT64_C(60000) : UINT64_C(60000));
        uint64_t incarnation = 0;
        FILE *file = fopen(path, "we");
        CU_ASSERT_PTR_NOT_NULL_FATAL(file);
        (void)fprintf(file, "grapevine-mesh 1\nincarnation %llu\n", (unsigned long long)kept);
        (void)fclose(file);
        start();
        incarnation = gv_test_mesh_summary(&node).incarnation;
        if (i == 0) {
            CU_ASSERT_EQUAL(incarnation, kept + 1);
        } else {
            GV_ASSERT_THAT(incarnation, >=, wall_ms);
            GV_ASSERT_THAT(incarnation, <, wall_ms + day_ms);
        }
        gv_test_mesh_kill(&node);
    }
    (void)unlink(path);
    (void)snprintf(path, sizeof path, "%s/node.key", state_dir);
    (void)unlink(path);
    CU_ASSERT_EQUAL(rmdir(state_dir), 0);
    state_dir[0] = '\0';
}

/* Like a full disk: no write succeeds. */
static void an_unwritable_state_directory_is_counted_and_the_node_runs(void)
{
    (void)snprintf(state_dir, sizeof state_dir, "/proc/nothing/here");
    start();
    GV_AWAIT_THAT(gv_test_mesh_counters(&node).state_failed, >=, 1);
    CU_ASSERT_TRUE(gv_mesh_is_synced(node.mesh));
    gv_test_mesh_kill(&node);
    state_dir[0] = '\0';
}

/* ---- a member that breaks the protocol --------------------------------------------------
 */

struct member {
    struct gv_identity *key;
    struct gv_gossip *engine;
    struct gv_sealed_session *session;
    struct gv_buf out;
    int fd;
};

static struct gv_now now(void)
{
    return (struct gv_now){.now_ms = gv_clock_us() / 1000, .wall_ms = gv_clock_wall_ms()};
}

static void flush(struct member *member)
{
    struct gv_slice bytes = gv_buf_slice(&member->out);
    CU_ASSERT_EQUAL(send(member->fd, bytes.data, bytes.len, MSG_NOSIGNAL), (ssize_t)bytes.len);
    gv_buf_clear(&member->out);
}

/* Send the first messages of the engine in the new session. */
static void greet(struct member *member, const struct gv_gossip_hello *peer)
{
    struct gv_effect effect;
    gv_gossip_opened(member->engine, 1, true, peer, now());
    while (gv_gossip_next_effect(member->engine, &effect)) {
        if (effect.kind == GV_EFFECT_SEND) {
            CU_ASSERT_EQUAL(gv_session_send(member->session, effect.bytes, &member->out), GV_OK);
        }
    }
    flush(member);
}

/* Connect with a hello that is signed by `signer`, in a session that is signed by member->key. */
static void connect_as(struct member *member, struct gv_identity *signer)
{
    const struct gv_gossip_store store = gv_null_store();
    struct gv_gossip_options options = {
        .node = "odd",
        .cluster_id = "test",
        .boot_id = 7,
        .incarnation = gv_clock_wall_ms(),
        .block_bytes = 256,
        .gossip_addr = {.family = 4, .ip = {127, 0, 0, 1}, .port = 9},
        .seed = 1,
        .signer = gv_test_signer(signer)};
    CU_ASSERT_EQUAL_FATAL(gv_gossip_new(&options, &store, now().now_ms, &member->engine), GV_OK);
    struct gv_gossip_hello mine;
    uint8_t hello[GV_SESSION_HELLO_MAX];
    size_t len = 0;
    gv_gossip_hello(member->engine, &mine);
    CU_ASSERT_EQUAL_FATAL(gv_gossip_hello_encode(&mine, hello, sizeof hello, &len), GV_OK);
    gv_buf_init(&member->out, GV_MEM_GENERAL, 1 << 20);
    member->fd = stranger();
    CU_ASSERT_EQUAL_FATAL(
        gv_session_new((struct gv_session_options){.role = GV_SESSION_INITIATOR,
                                                   .identity = member->key,
                                                   .hello = gv_slice_of(hello, len),
                                                   .max_message_bytes = GV_GOSSIP_FRAME_MAX},
                       &member->out, &member->session),
        GV_OK);
    flush(member);
}

/* Complete the handshake; false: the node closed the connection. */
static bool shake_hands(struct member *member)
{
    struct gv_gossip_hello theirs;
    struct gv_session_event event = {.type = GV_SESSION_NONE};
    while (event.type != GV_SESSION_ESTABLISHED) {
        uint8_t bytes[4096];
        ssize_t got = gv_talk_recv(member->fd, bytes, sizeof bytes, 0);
        if (got <= 0) {
            return false;
        }
        CU_ASSERT_EQUAL_FATAL(gv_session_feed(member->session, gv_slice_of(bytes, (size_t)got)),
                              GV_OK);
        do {
            CU_ASSERT_EQUAL_FATAL(gv_session_next(member->session, &event), GV_OK);
            if (event.type == GV_SESSION_OPENED) {
                CU_ASSERT_EQUAL_FATAL(gv_gossip_hello_decode(event.bytes, &theirs), GV_OK);
                CU_ASSERT_EQUAL_FATAL(gv_session_accept(member->session, &member->out), GV_OK);
                flush(member);
            }
        } while (event.type != GV_SESSION_NONE && event.type != GV_SESSION_ESTABLISHED);
    }
    greet(member, &theirs);
    return true;
}

static void part(struct member *member)
{
    (void)close(member->fd);
    gv_session_free(member->session);
    gv_gossip_free(member->engine);
    gv_buf_deinit(&member->out);
    gv_identity_free(member->key);
}

/* The bytes queued for the member; UINT64_MAX: it has no session. */
static uint64_t waiting(uint64_t *overflows)
{
    struct gv_mesh_view view;
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(node.mesh, &view), GV_OK);
    uint64_t bytes = view.session_count == 0 ? UINT64_MAX : view.sessions[0].queued_bytes;
    *overflows = view.gossip.queue_overflows;
    gv_mesh_view_deinit(&view);
    return bytes;
}

static void a_hello_of_another_node_is_refused(void)
{
    struct member odd = {.key = gv_identity_new()};
    struct gv_identity *other = gv_identity_new();
    uint64_t overflows;
    start();
    connect_as(&odd, other);
    (void)shake_hands(&odd); /* the refusal arrives now or with the next byte */
    GV_AWAIT(is_closed(odd.fd));
    GV_AWAIT_THAT(gv_test_mesh_counters(&node).refused_handshake, ==, 1);
    CU_ASSERT_EQUAL(gv_test_mesh_counters(&node).sessions_opened, 0);
    CU_ASSERT_EQUAL(waiting(&overflows), UINT64_MAX);
    part(&odd);
    gv_identity_free(other);
    gv_test_mesh_kill(&node);
}

/* The engine sends no more of its log while 4 MiB are queued for a session. */
static void a_member_that_never_reads_has_a_bounded_queue_and_is_disconnected(void)
{
    static uint64_t prints[2000];
    struct member odd = {.key = gv_identity_new()};
    struct gv_operation operation = {.kind = GV_OPERATION_INSERT,
                                     .key = "regular::m",
                                     .stamp = gv_stamp_from_wall_ms(gv_clock_wall_ms()),
                                     .count = 2000,
                                     .fingerprints = prints};
    uint64_t overflows = 0;
    uint64_t most = 0;
    start();
    CU_ASSERT_EQUAL_FATAL(
        gv_registry_index(node.registry, gv_slice_text("http://10.1.1.1:8000"), &operation.worker),
        GV_OK);
    connect_as(&odd, odd.key);
    CU_ASSERT_TRUE_FATAL(shake_hands(&odd));
    GV_AWAIT_THAT(waiting(&overflows), !=, UINT64_MAX);
    uint64_t until_us = gv_clock_us() + UINT64_C(1000) * DEADLINE_MS;
    bool is_in = true;
    for (uint64_t i = 1; is_in && gv_clock_us() < until_us; i++) {
        struct timespec pause = {.tv_nsec = 200000};
        for (uint64_t at = 0; at < 2000; at++) {
            prints[at] = i << 16 | (at + 1);
        }
        gv_mesh_publish(node.mesh, &operation);
        nanosleep(&pause, NULL);
        uint64_t bytes = waiting(&overflows);
        is_in = bytes != UINT64_MAX;
        most = is_in && bytes > most ? bytes : most;
    }
    CU_ASSERT_FALSE(is_in); /* it answers no probe either, so it is declared dead */
    GV_ASSERT_THAT(most, <=, 2 * (4 << 20) + GV_GOSSIP_FRAME_MAX);
    part(&odd);
    gv_test_mesh_kill(&node);
}

/* It answers no probe meanwhile, so it is declared dead. */
static void a_member_that_sends_one_byte_a_second_is_disconnected(void)
{
    static uint8_t words[64];
    struct member odd = {.key = gv_identity_new()};
    uint64_t overflows = 0;
    start();
    connect_as(&odd, odd.key);
    CU_ASSERT_TRUE_FATAL(shake_hands(&odd));
    GV_AWAIT_THAT(waiting(&overflows), !=, UINT64_MAX);
    CU_ASSERT_EQUAL(gv_session_send(odd.session, gv_slice_of(words, sizeof words), &odd.out),
                    GV_OK);
    struct gv_slice frame = gv_buf_slice(&odd.out);
    uint64_t deadline_us = gv_clock_us() + UINT64_C(1000) * DEADLINE_MS;
    uint64_t next_us = 0;
    size_t sent = 0;
    while (waiting(&overflows) != UINT64_MAX && gv_clock_us() < deadline_us) {
        struct timespec pause = {.tv_nsec = 1000000};
        if (gv_clock_us() >= next_us && sent < frame.len) {
            next_us = gv_clock_us() + 1000000;
            (void)send(odd.fd, frame.data + sent++, 1, MSG_NOSIGNAL);
        }
        nanosleep(&pause, NULL);
    }
    CU_ASSERT_EQUAL(waiting(&overflows), UINT64_MAX);
    /* before the message was complete */
    GV_ASSERT_THAT(sent, >=, 1);
    GV_ASSERT_THAT(sent, <, frame.len);
    GV_AWAIT(is_closed(odd.fd));
    CU_ASSERT_TRUE(gv_mesh_is_synced(node.mesh));
    part(&odd);
    gv_test_mesh_kill(&node);
}

/* The byte behind the datagram is counted at once, which shows that the datagram has been read. */
static void a_datagram_that_precedes_its_senders_handshake_is_not_held_against_it(void)
{
    struct member odd = {.key = gv_identity_new()};
    struct gv_packet_box box;
    struct gv_buf packet;
    start();
    struct sockaddr_in addr = {.sin_family = AF_INET,
                               .sin_port = htons(gv_mesh_addr(node.mesh).port),
                               .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    CU_ASSERT_EQUAL_FATAL(connect(fd, (struct sockaddr *)&addr, sizeof addr), 0);
    gv_buf_init(&packet, GV_MEM_GENERAL, GV_PACKET_MAX_BYTES);
    CU_ASSERT_EQUAL_FATAL(gv_packet_box_init(&box, NULL, "test", "odd", 7), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_packet_seal(&box, "node", 0, gv_slice_text("ping"), &packet), GV_OK);
    CU_ASSERT_EQUAL(send(fd, gv_buf_slice(&packet).data, packet.len, 0), (ssize_t)packet.len);
    CU_ASSERT_EQUAL(send(fd, "x", 1, 0), 1);
    GV_AWAIT_THAT(gv_test_mesh_counters(&node).packets_unsealed, >, 0);
    connect_as(&odd, odd.key);
    CU_ASSERT_TRUE_FATAL(shake_hands(&odd));
    GV_AWAIT_THAT(gv_test_mesh_counters(&node).packets_early, ==, 1);
    CU_ASSERT_EQUAL(gv_test_mesh_counters(&node).packets_unsealed, 1);
    gv_buf_deinit(&packet);
    (void)close(fd);
    part(&odd);
    gv_test_mesh_kill(&node);
}

GV_VIRTUAL_SUITE("integration/strangers",
                 GV_CASE(a_datagram_that_precedes_its_senders_handshake_is_not_held_against_it),
                 GV_CASE(silent_connections_do_not_block_new_ones),
                 GV_CASE(a_handshake_that_takes_too_long_is_closed),
                 GV_CASE(malformed_handshakes_are_all_counted_but_logged_once),
                 GV_CASE(unauthenticated_datagrams_are_counted_and_never_answered),
                 GV_CASE(a_saved_incarnation_more_than_a_day_ahead_is_not_used),
                 GV_CASE(an_unwritable_state_directory_is_counted_and_the_node_runs),
                 GV_CASE(a_member_that_sends_one_byte_a_second_is_disconnected),
                 GV_CASE(a_hello_of_another_node_is_refused),
                 GV_CASE(a_member_that_never_reads_has_a_bounded_queue_and_is_disconnected))
