/*
 * test_issues_edges.c - problems that users of LLM routers have reported where two parts meet:
 * request ids and engines, admission and streams, probes and requests, host names and addresses,
 * descriptors. The comments name the public issue.
 */
#include "support/certs.h"
#include "support/harness.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/resource.h>

/* ---- request ids at engines ---- */

/* sglang#39461: a router aborted requests by the id that the client had given. Engines match ids by
 * prefix, so one disconnect aborted requests of other clients. And with several answers to one
 * prompt (n > 1) each has its own id. */
static void a_request_id_of_a_client_is_never_used_to_abort(void)
{
    static const char *const flags[] = {"--abort-requests", NULL};
    static const char *const bodies[] = {
        "{\"rid\":\"a\",\"messages\":[{\"role\":\"user\",\"content\":\"one\"}]}",
        "{\"rid\":\"\",\"messages\":[{\"role\":\"user\",\"content\":\"two\"}]}",
        "{\"n\":2,\"messages\":[{\"role\":\"user\",\"content\":\"three\"}]}",
        "{\"sampling_params\":{\"n\":2},\"messages\":[{\"role\":\"user\",\"content\":\"four\"}]}",
    };
    enum {
        COUNT = sizeof bodies / sizeof bodies[0]
    };
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    struct gv_world_worker *engine = &world.workers[0];
    gv_world_fault(engine, NEVER);
    int others = gv_talk_post(node->port, CHAT, "{\"rid\":\"ab\",\"messages\":[]}");
    CU_ASSERT_TRUE(gv_world_await_stat(engine, "requests", 1));
    for (long i = 0; i < COUNT; i++) {
        int fd = gv_talk_post(node->port, CHAT, bodies[i]);
        CU_ASSERT_TRUE(gv_world_await_stat(engine, "requests", i + 2));
        close(fd);
        CU_ASSERT_TRUE(
            gv_world_await_stat(engine, "aborted", i + 1)); /* by closing its connection */
    }
    CU_ASSERT_EQUAL(gv_world_stat(engine, "in_flight"),
                    1); /* the request of the other client continues */
    int fd = gv_talk_post(
        node->port, CHAT,
        "{\"n\":1,\"messages\":[]}"); /* without an id of the client, ours is used to abort */
    CU_ASSERT_TRUE(gv_world_await_stat(engine, "requests", COUNT + 2));
    close(fd);
    CU_ASSERT_TRUE(gv_world_await_stat(engine, "aborts", 1));
    close(others);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    CU_ASSERT_EQUAL(gv_world_stat(engine, "aborts"), 1);
    gv_world_end(&world);
}

/* ---- admission ---- */

/* smg-project/smg#2240: slots were freed when an answer began, so with a limit of one any number of
 * streams ran. */
static void a_stream_counts_against_the_limit_until_its_end(void)
{
    static const char *const flags[] = {"--max-concurrent-requests", "1", "--queue-size", "0",
                                        NULL};
    static const char hang[] = "{\"kind\":\"hang_mid_stream\",\"after_bytes\":800}";
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    char seen[8192];
    for (int i = 0; i < 2; i++) {
        gv_world_fault(&world.workers[0], hang);
        int fd = gv_world_send_chat(node, "a long answer", true);
        CU_ASSERT_TRUE(
            gv_talk_read_until(fd, "data: ", seen, sizeof seen)); /* the stream has begun */
        int second = gv_world_send_chat(node, "another", false);
        struct gv_reply reply = gv_talk_read(second);
        CU_ASSERT_EQUAL(reply.status, 429);
        CU_ASSERT_TRUE(gv_reply_header(&reply, "Retry-After", seen, sizeof seen));
        close(second);
        close(fd);
        CU_ASSERT_TRUE(gv_world_await_idle(&world));
        CU_ASSERT_EQUAL(gv_world_chat(node, "another", NULL, 0),
                        200);                        /* exactly one slot is free again */
        CU_ASSERT_TRUE(gv_world_await_idle(&world)); /* its slot is freed a moment later */
    }
    gv_world_end(&world);
}

/* ---- probes and requests ---- */

#define NONE (-1L) /* not ready: there is no number */

/* smg-project/smg#1125: probes used another HTTP client than requests, without its certificates, so
 * engines that require a certificate never became ready. */
static void probes_and_requests_use_the_same_client_certificate(void)
{
    struct gv_world_worker engine = {.port = 0};
    char url[64];
    char worker[600];
    gv_world_launch_worker(&engine,
                           ARGS("--tls-cert", gv_cert("server.pem"), "--tls-key",
                                gv_cert("server.key"), "--tls-client-ca", gv_cert("ca.pem")));
    snprintf(url, sizeof url, "https://localhost:%u", (unsigned)engine.port);
    const char *const known[] = {"--worker-urls",
                                 url,
                                 "--ca-cert-path",
                                 gv_cert("ca.pem"),
                                 "--client-cert-path",
                                 gv_cert("client.pem"),
                                 "--client-key-path",
                                 gv_cert("client.key"),
                                 "--health-check-interval-secs",
                                 "0.1",
                                 NULL};
    struct gv_world_node *node = gv_world_start_alone(&world, known);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 1); /* that is the probe */
    CU_ASSERT_EQUAL(gv_world_chat(node, "hello", worker, sizeof worker), 200);
    CU_ASSERT_STRING_EQUAL(worker, url);
    gv_world_end(&world);
    /* without the certificate neither works: no successful probe while requests fail */
    const char *const unknown[] = {
        "--worker-urls", url, "--ca-cert-path", gv_cert("ca.pem"), "--health-check-interval-secs",
        "0.1",           NULL};
    node = gv_world_add_node(&world, unknown);
    CU_ASSERT_TRUE(gv_process_await(&node->process, "tls", NULL, 0));
    CU_ASSERT_EQUAL(gv_world_healthy(node), NONE);
    gv_world_end(&world);
    CU_ASSERT_TRUE(gv_process_end(&engine.process));
}

/* ---- host names ---- */

/* A name server for one name, which answers every A query with `address`. */
static struct {
    int fd;
    pthread_t thread;
    _Atomic uint32_t address; /* in network order; 0: the name does not exist */
    atomic_bool is_silent;
    atomic_uint asked;
} names;

static void answer_question(uint8_t *packet, size_t len, const struct sockaddr_in *from)
{
    uint32_t address = atomic_load(&names.address);
    bool is_a =
        packet[len - 3] == 1 && packet[len - 4] == 0; /* type A; without additional records */
    packet[2] = 0x84;
    packet[3] = address == 0 ? 3 : 0;
    memset(packet + 6, 0, 6);
    if (address != 0 && is_a) {
        static const uint8_t record[] = {0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4};
        packet[7] = 1;
        memcpy(packet + len, record, sizeof record);
        memcpy(packet + len + sizeof record, &address, 4);
        len += sizeof record + 4;
    }
    (void)sendto(names.fd, packet, len, 0, (const struct sockaddr *)from, sizeof *from);
}

static void *serve_names(void *unused)
{
    (void)unused;
    uint8_t packet[1024];
    struct sockaddr_in from;
    for (;;) {
        socklen_t from_len = sizeof from;
        ssize_t len = recvfrom(names.fd, packet, 512, 0, (struct sockaddr *)&from, &from_len);
        if (len == 1) { /* from stop_names() */
            return NULL;
        }
        atomic_fetch_add(&names.asked, 1);
        size_t at = 12; /* end of the question: additional records (EDNS) are removed */
        while (at < (size_t)len && packet[at] != 0) {
            at += 1u + packet[at];
        }
        if (len > 16 && at + 5 <= (size_t)len && !atomic_load(&names.is_silent)) {
            answer_question(packet, at + 5, &from);
        }
    }
}

static struct sockaddr_in names_address(void)
{
    struct sockaddr_in addr;
    socklen_t len = sizeof addr;
    CU_ASSERT_EQUAL_FATAL(getsockname(names.fd, (struct sockaddr *)&addr, &len), 0);
    return addr;
}

static void start_names(const char *address)
{
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    char server[64];
    names.fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    CU_ASSERT_EQUAL_FATAL(bind(names.fd, (struct sockaddr *)&addr, sizeof addr), 0);
    snprintf(server, sizeof server, "127.0.0.1:%u", (unsigned)ntohs(names_address().sin_port));
    setenv("GRAPEVINE_DNS_SERVERS", server, 1);
    atomic_store(&names.address, inet_addr(address));
    atomic_store(&names.is_silent, false);
    CU_ASSERT_EQUAL_FATAL(pthread_create(&names.thread, NULL, serve_names, NULL), 0);
}

static void stop_names(void)
{
    struct sockaddr_in addr = names_address();
    (void)sendto(names.fd, "x", 1, 0, (const struct sockaddr *)&addr, sizeof addr);
    pthread_join(names.thread, NULL);
    close(names.fd);
    unsetenv("GRAPEVINE_DNS_SERVERS");
}

/* Start an engine at this address; port 0: any. */
static uint16_t start_engine(struct gv_process *process, const char *host, uint16_t port)
{
    struct gv_world_worker engine = {.port = port != 0 ? port : gv_test_reserve_port()};
    gv_world_launch_worker(&engine, ARGS("--host", host));
    *process = engine.process;
    return engine.port;
}

static struct gv_world_node *start_named(uint16_t port, char *url, size_t size)
{
    snprintf(url, size, "http://engine.mesh.internal:%u", (unsigned)port);
    const char *const flags[] = {"--worker-urls",
                                 url,
                                 "--health-check-interval-secs",
                                 "0.1",
                                 "--health-failure-threshold",
                                 "2",
                                 "--threads",
                                 "1", /* each loop resolves names for itself */
                                 NULL};
    struct gv_world_node *node = gv_world_start_alone(&world, flags);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 1);
    return node;
}

/* sglang#26842, #30270, ai-dynamo/dynamo#12566: an engine restarted at another address, and the
 * router used the old one for hours, while its health was reported as good. */
static void an_engine_with_a_new_address_is_found_by_its_name(void)
{
    struct gv_process first;
    struct gv_process second;
    char url[128];
    uint16_t port = start_engine(&first, "127.0.0.1", 0);
    start_names("127.0.0.1");
    struct gv_world_node *node = start_named(port, url, sizeof url);
    CU_ASSERT_EQUAL(gv_world_chat(node, "at home", NULL, 0), 200);
    gv_process_kill(&first);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, NONE); /* not healthy while there is no engine */
    (void)start_engine(&second, "127.0.0.2", port);
    atomic_store(&names.address, inet_addr("127.0.0.2"));
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 1); /* without any message to the router */
    CU_ASSERT_EQUAL(gv_world_chat(node, "at the new home", NULL, 0), 200);
    gv_world_end(&world);
    CU_ASSERT_TRUE(gv_process_end(&second));
    stop_names();
}

/* Does a request go to another engine now? */
static bool has_moved(struct gv_world_node *node, struct gv_world_worker *old)
{
    long before = gv_world_stat(old, "requests");
    CU_ASSERT_EQUAL(gv_world_chat(node, "where are you", NULL, 0), 200);
    return gv_world_stat(old, "requests") == before;
}

/* The same with an old address that still answers, over connections that are never idle for long.
 * The name decides, not the existing connection. */
static void an_old_address_of_a_name_is_no_longer_used(void)
{
    struct gv_process first;
    struct gv_process second;
    char url[128];
    uint16_t port = start_engine(&first, "127.0.0.1", 0);
    start_names("127.0.0.1");
    struct gv_world_node *node = start_named(port, url, sizeof url);
    struct gv_world_worker old = {.port = port}; /* without a process: only for its statistics */
    CU_ASSERT_FALSE(has_moved(node, &old));
    (void)start_engine(&second, "127.0.0.2", port);
    atomic_store(&names.address, inet_addr("127.0.0.2"));
    GV_AWAIT(has_moved(node, &old));
    CU_ASSERT_TRUE(has_moved(node, &old)); /* and all later requests, too */
    gv_world_end(&world);
    CU_ASSERT_TRUE(gv_process_end(&first));
    CU_ASSERT_TRUE(gv_process_end(&second));
    stop_names();
}

/* sglang#32322 and others: name servers fail, too. The last known address is used as long as it
 * works. */
static void a_failing_name_service_removes_no_engine(void)
{
    struct gv_process engine;
    char url[128];
    uint16_t port = start_engine(&engine, "127.0.0.1", 0);
    start_names("127.0.0.1");
    struct gv_world_node *node = start_named(port, url, sizeof url);
    CU_ASSERT_EQUAL(gv_world_chat(node, "with names", NULL, 0), 200);
    for (int kind = 0; kind < 2;
         kind++) { /* the server denies the name; the server does not answer */
        atomic_store(&names.address, kind == 0 ? 0 : inet_addr("127.0.0.1"));
        atomic_store(&names.is_silent, kind == 1);
        for (int i = 0; i < 5; i++) {
            CU_ASSERT_EQUAL(gv_world_chat(node, "without names", NULL, 0), 200);
        }
        CU_ASSERT_EQUAL(gv_world_healthy(node), 1);
    }
    gv_world_end(&world);
    CU_ASSERT_TRUE(gv_process_end(&engine));
    stop_names();
}

/* ---- options ---- */

/* vllm-project/router#46: two programs of one product used the same flag for different modes, and
 * neither documented it. Here flag, environment and file mean the same, and --print-config shows
 * the value. */
static void flag_environment_and_file_mean_the_same(void)
{
    static const char *const ways[] = {
        "$bin/grapevine --print-config --pd-disaggregation --prefill http://a:1 --decode "
        "http://b:1",
        "GRAPEVINE_PD_DISAGGREGATION=true GRAPEVINE_PREFILL=http://a:1 GRAPEVINE_DECODE=http://b:1 "
        "$bin/grapevine --print-config",
        "printf 'pd_disaggregation: true\\nprefill: http://a:1\\ndecode: http://b:1\\n' | "
        "$bin/grapevine --print-config --config /dev/stdin",
    };
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        char command[1024];
        struct gv_process process;
        snprintf(command, sizeof command, "bin=%s; %s", gv_test_bin(), ways[i]);
        const char *const argv[] = {"/bin/sh", "-c", command, NULL};
        CU_ASSERT_EQUAL(gv_process_run(&process, "config", argv), 0);
        CU_ASSERT_TRUE(gv_process_has_said(&process, "pd_disaggregation: true # "));
        CU_ASSERT_TRUE(gv_process_has_said(&process, "http://a:1"));
        CU_ASSERT_TRUE(gv_process_has_said(&process, "http://b:1"));
    }
}

/* ---- descriptors ---- */

/* sglang#7551: with some thousand streams a router reached the limit of descriptors that shells
 * set. A node raises its limit at the start and logs it. */
static void a_node_raises_its_limit_of_descriptors(void)
{
    enum {
        CLIENTS = 200,
        SHELL_LIMIT = 128
    };
    static int fds[CLIENTS];
    struct rlimit before;
    CU_ASSERT_EQUAL_FATAL(getrlimit(RLIMIT_NOFILE, &before), 0);
    gv_world_init(&world, 1, NULL);
    struct rlimit low = {.rlim_cur = SHELL_LIMIT, .rlim_max = before.rlim_max};
    CU_ASSERT_EQUAL_FATAL(setrlimit(RLIMIT_NOFILE, &low), 0); /* inherited by the node */
    struct gv_world_node *node = gv_world_add_node(&world, NULL);
    CU_ASSERT_EQUAL_FATAL(setrlimit(RLIMIT_NOFILE, &before), 0);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    char line[512];
    char limit[32] = "";
    CU_ASSERT_TRUE(gv_process_await(&node->process, "node.starting", line, sizeof line));
    CU_ASSERT_TRUE(gv_line_value(line, "file_limit", limit, sizeof limit));
    GV_ASSERT_THAT(strtoul(limit, NULL, 10), >, 2 * CLIENTS);
    gv_world_fault(&world.workers[0], NEVER);
    for (int i = 0; i < CLIENTS; i++) { /* each needs two descriptors of the node */
        fds[i] = gv_world_send_chat(node, "a stream", true);
    }
    CU_ASSERT_TRUE(gv_world_await_stat(&world.workers[0], "in_flight", CLIENTS));
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "listener.pause"));
    for (int i = 0; i < CLIENTS; i++) {
        close(fds[i]);
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

GV_SUITE("integration/issues_edges", GV_CASE(a_request_id_of_a_client_is_never_used_to_abort),
         GV_CASE(a_stream_counts_against_the_limit_until_its_end),
         GV_CASE(probes_and_requests_use_the_same_client_certificate),
         GV_CASE(an_engine_with_a_new_address_is_found_by_its_name),
         GV_CASE(an_old_address_of_a_name_is_no_longer_used),
         GV_CASE(a_failing_name_service_removes_no_engine),
         GV_CASE(flag_environment_and_file_mean_the_same),
         GV_CASE(a_node_raises_its_limit_of_descriptors))
