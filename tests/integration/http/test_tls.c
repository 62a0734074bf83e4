/*
 * test_tls.c - HTTPS on both sides of a real router, with curl as the client: clients, operators
 * and workers, invalid certificates, and certificates that are renewed under load.
 */
#include "support/certs.h"
#include "support/harness.h"

#define ARGS_MAX   40
#define TEXT_BYTES 65536
#define BODY                                                                                       \
    "{\"model\":\"mock-model\",\"messages\":[{\"role\":\"user\",\"content\":\"hello there\"}]}"
#define STREAM                                                                                     \
    "{\"model\":\"mock-model\",\"stream\":true,\"messages\":[{\"role\":\"user\",\"content\":"      \
    "\"hello there\"}]}"

static char said[TEXT_BYTES]; /* output of the last curl or vinectl */

/* ---- curl ---- */

static void start_curl(struct gv_process *curl, const char *url, const char *const *args)
{
    const char *argv[ARGS_MAX] = {"/usr/bin/env",         "curl", "-sSN", "--max-time", "60", "-w",
                                  " status=%{http_code}", url};
    size_t count = 8;
    for (size_t i = 0; args[i] != NULL && count < ARGS_MAX - 1; i++) {
        argv[count++] = args[i];
    }
    argv[count] = NULL;
    CU_ASSERT_TRUE_FATAL(gv_process_start(curl, "curl", argv));
}

/* Run curl. Returns the status of the answer, 0: none. Its output is then in `said`. */
static int curl(const char *url, const char *const *args)
{
    struct gv_process process;
    start_curl(&process, url, args);
    (void)gv_process_wait(&process);
    (void)gv_test_read(process.log, said, sizeof said);
    const char *at = strstr(said, " status=");
    return at == NULL ? 0 : (int)strtol(at + 8, NULL, 10);
}

static const char *url_of(const char *host, uint16_t port, const char *path)
{
    static char urls[4][160];
    static size_t next;
    char *url = urls[next++ % 4];
    (void)snprintf(url, sizeof urls[0], "https://%s:%u%s", host, port, path);
    return url;
}

static int ask(uint16_t port, const char *path)
{
    return curl(url_of("localhost", port, path), ARGS("--cacert", gv_cert("ca.pem")));
}

static int chat(uint16_t port, const char *body)
{
    return curl(
        url_of("localhost", port, CHAT),
        ARGS("--cacert", gv_cert("ca.pem"), "-H", "Content-Type: application/json", "-d", body));
}

/* ---- engines that speak HTTPS ---- */

static void start_engine(struct gv_world_worker *engine, const char *cert, const char *key,
                         const char *client_ca)
{
    *engine = (struct gv_world_worker){.port = gv_test_reserve_port()};
    gv_world_launch_worker(engine, ARGS("--tls-cert", cert, "--tls-key", key,
                                        client_ca == NULL ? NULL : "--tls-client-ca", client_ca));
}

static void end_engine(struct gv_world_worker *engine)
{
    CU_ASSERT_TRUE(gv_process_end(&engine->process));
}

/* ---- the node, through its admin port, which has no TLS by default ---- */

static bool counts(const struct gv_world_node *node, const char *of, const char *outcome)
{
    char line[160];
    (void)snprintf(line, sizeof line, "gv_tls_handshakes_total{of=\"%s\",outcome=\"%s\"} 0\n", of,
                   outcome);
    return !gv_world_has_metric(node, line);
}

/* Start a node with HTTPS on its data port, and one engine without it. */
static struct gv_world_node *start_https(const char *const *more)
{
    const char *flags[ARGS_MAX] = {"--tls-cert-path", gv_cert("server.pem"), "--tls-key-path",
                                   gv_cert("server.key")};
    size_t count = 4;
    for (size_t i = 0; more[i] != NULL; i++) {
        flags[count++] = more[i];
    }
    gv_world_init(&world, 1, NULL);
    struct gv_world_node *node = gv_world_add_node(&world, flags);
    GV_AWAIT_THAT(gv_talk_get(node->metrics_port, "/readiness"), ==, 200);
    return node;
}

/* ---- clients ---- */

static void clients_are_answered_over_https(void)
{
    struct gv_world_node *node = start_https(ARGS("--decision-headers"));
    CU_ASSERT_EQUAL(ask(node->port, "/health"), 200);
    CU_ASSERT_EQUAL(chat(node->port, BODY), 200);
    GV_ASSERT_CONTAINS(said, "chat.completion");
    CU_ASSERT_EQUAL(chat(node->port, STREAM), 200);
    GV_ASSERT_CONTAINS(said, "data: [DONE]");
    CU_ASSERT_EQUAL(curl(url_of("localhost", node->port, "/health"),
                         ARGS("-4", "--cacert", gv_cert("other_ca.pem"))),
                    0);
    GV_ASSERT_CONTAINS(said, "curl: (60)"); /* the certificate is not trusted */
    CU_ASSERT_EQUAL(curl(url_of("localhost", node->port, "/health"),
                         ARGS("--cacert", gv_cert("ca.pem"), "--tlsv1.1", "--tls-max", "1.1",
                              "--ciphers", "DEFAULT:@SECLEVEL=0")),
                    0);
    CU_ASSERT_EQUAL(curl(url_of("localhost", node->port, "/health"),
                         ARGS("--cacert", gv_cert("ca.pem"), "--tls-max", "1.2")),
                    200);
    CU_ASSERT(counts(node, "clients", "ok"));
    CU_ASSERT(counts(node, "clients", "no_common_version"));
    CU_ASSERT(gv_world_has_metric(node, "gv_tls_certificate_expires_seconds{of=\"clients\"} 4"));
    gv_world_end(&world);
}

static void a_body_of_megabytes_arrives_whole(void)
{
    struct gv_world_node *node = start_https(ARGS("--max-payload-size", "16MiB"));
    char path[300];
    (void)snprintf(path, sizeof path, "%s/big.json", gv_test_folder());
    FILE *file = fopen(path, "we");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    fputs("{\"model\":\"mock-model\",\"messages\":[{\"role\":\"user\",\"content\":\"", file);
    for (int i = 0; i < 400000; i++) {
        fputs("words and ", file);
    }
    fputs("\"}]}", file);
    fclose(file);
    char data[320];
    (void)snprintf(data, sizeof data, "@%s", path);
    CU_ASSERT_EQUAL(chat(node->port, data), 200);
    GV_ASSERT_THAT(gv_world_stat(&world.workers[0], "prompt_tokens"), >, 100000);
    gv_world_end(&world);
}

static void a_disconnect_ends_the_engines_request(void)
{
    struct gv_world_node *node = start_https(ARGS("--policy", "round_robin"));
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_mid_stream\",\"after_bytes\":800}");
    struct gv_process client;
    start_curl(
        &client, url_of("localhost", node->port, CHAT),
        ARGS("--cacert", gv_cert("ca.pem"), "-H", "Content-Type: application/json", "-d", STREAM));
    CU_ASSERT_TRUE_FATAL(gv_process_await(&client, "data: ", NULL, 0));
    gv_process_kill(&client); /* the kernel closes its connection, without a TLS close message */
    CU_ASSERT_TRUE(gv_world_await_stat(&world.workers[0], "aborted", 1));
    gv_world_end(&world);
}

static void plain_http_on_the_tls_port_is_answered_and_closed(void)
{
    struct gv_world_node *node = start_https(ARGS("--threads", "1"));
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/health", NULL, NULL);
    CU_ASSERT_EQUAL(reply.status, 400);
    CU_ASSERT_TRUE(reply.whole);
    GV_ASSERT_CONTAINS(reply.body, "https_required");
    int fd = gv_talk_connect(node->port);
    CU_ASSERT_TRUE(gv_talk_send_text(fd, "\x02\x01 nothing that anybody could understand"));
    CU_ASSERT_TRUE(gv_talk_read_end(fd));
    (void)close(fd);
    CU_ASSERT(counts(node, "clients", "plain_text"));
    CU_ASSERT(counts(node, "clients", "broken"));
    CU_ASSERT_EQUAL(ask(node->port, "/health"), 200);
    gv_world_end(&world);
}

/* A ClientHello that arrives byte by byte counts as a handshake until the timeout. */
static void a_slow_handshake_times_out_and_delays_no_other_client(void)
{
    struct gv_world_node *node = start_https(
        ARGS("--threads", "1", "--tls-handshake-timeout-secs", "0.5", "--tls-max-handshakes", "2"));
    int slow = gv_talk_connect(node->port);
    CU_ASSERT_TRUE(gv_talk_send(slow, "\x16", 1));
    GV_AWAIT_THAT(ask(node->port, "/health"), ==, 200); /* at once, unless the machine is busy */
    CU_ASSERT_TRUE(gv_talk_read_end(slow));
    (void)close(slow);
    CU_ASSERT(counts(node, "clients", "timeout"));
    gv_world_end(&world);
}

static void handshakes_beyond_the_limit_are_reset(void)
{
    struct gv_world_node *node = start_https(
        ARGS("--threads", "1", "--tls-handshake-timeout-secs", "60", "--tls-max-handshakes", "2"));
    int silent[2] = {gv_talk_connect(node->port), gv_talk_connect(node->port)};
    CU_ASSERT_EQUAL(ask(node->port, "/health"), 0);
    GV_AWAIT(counts(node, "clients", "too_many"));
    (void)close(silent[0]);
    (void)close(silent[1]);
    GV_AWAIT(gv_world_has_metric(node, "gv_tls_handshakes_active{of=\"clients\"} 0\n"));
    CU_ASSERT_EQUAL(ask(node->port, "/health"), 200);
    gv_world_end(&world);
}

/* Silent connections of one address must leave handshakes for others. */
static void one_address_cannot_use_up_all_handshakes(void)
{
    struct gv_world_node *node = start_https(ARGS("--threads", "1", "--tls-handshake-timeout-secs",
                                                  "60", "--tls-max-handshakes-per-address", "2"));
    int silent[2] = {gv_talk_connect(node->port), gv_talk_connect(node->port)};
    CU_ASSERT_EQUAL(ask(node->port, "/health"), 0);
    GV_AWAIT(counts(node, "clients", "too_many_of_address"));
    CU_ASSERT_FALSE(counts(node, "clients", "too_many"));
    (void)close(silent[0]);
    GV_AWAIT_THAT(ask(node->port, "/health"), ==, 200);
    (void)close(silent[1]);
    gv_world_end(&world);
}

static int request_with_certificate(uint16_t port, const char *cert, const char *key)
{
    return curl(
        url_of("localhost", port, "/v1/models"),
        ARGS("--cacert", gv_cert("ca.pem"), "--cert", gv_cert(cert), "--key", gv_cert(key)));
}

static void client_certificates_are_required_where_configured(void)
{
    struct gv_world_node *node = start_https(ARGS("--tls-client-ca-path", gv_cert("ca.pem")));
    CU_ASSERT_EQUAL(ask(node->port, "/v1/models"), 0);
    CU_ASSERT_EQUAL(request_with_certificate(node->port, "stranger.pem", "stranger.key"), 0);
    CU_ASSERT_EQUAL(request_with_certificate(node->port, "client.pem", "client.key"), 200);
    CU_ASSERT(counts(node, "clients", "no_certificate"));
    CU_ASSERT(counts(node, "clients", "unknown_ca"));
    gv_world_end(&world);
    node = start_https(
        ARGS("--tls-client-ca-path", gv_cert("ca.pem"), "--tls-client-auth", "optional"));
    CU_ASSERT_EQUAL(ask(node->port, "/v1/models"), 200);
    CU_ASSERT_EQUAL(request_with_certificate(node->port, "stranger.pem", "stranger.key"), 0);
    gv_world_end(&world);
}

/* ---- certificates that change ---- */

#define RENEWALS  6
#define REQUESTS  "20" /* of each client, during each renewal */
#define ROUND_URL "/health?[1-" REQUESTS "]"

static bool presents_renewed_certificate(uint16_t port)
{
    const char *url = url_of("localhost", port, "/health");
    CU_ASSERT_EQUAL(curl(url, ARGS("--cacert", gv_cert("ca.pem"), "-v")), 200);
    return strstr(said, "subject: CN=renewed") != NULL;
}

/* The clients use HTTP/1.1, so that each request has a handshake of its own. */
static void certificates_are_renewed_without_a_failed_request(void)
{
    char cert[512];
    char key[512];
    (void)snprintf(cert, sizeof cert, "%s", gv_cert("live.pem"));
    (void)snprintf(key, sizeof key, "%s", gv_cert("live.key"));
    CU_ASSERT_FATAL(gv_cert_replace("server.pem", cert) && gv_cert_replace("server.key", key));
    gv_world_init(&world, 1, NULL);
    struct gv_world_node *node =
        gv_world_add_node(&world, ARGS("--tls-cert-path", cert, "--tls-key-path", key));
    for (int renewal = 0; renewal < RENEWALS; renewal++) {
        struct gv_process clients[2];
        for (int i = 0; i < 2; i++) {
            start_curl(&clients[i], url_of("localhost", node->port, ROUND_URL),
                       ARGS("--cacert", gv_cert("ca.pem"), "--http1.1", "-H", "Connection: close"));
        }
        bool renews = renewal % 2 == 0;
        CU_ASSERT(gv_cert_replace(renews ? "renewed.pem" : "server.pem", cert));
        gv_process_signal(&node->process, SIGHUP); /* without its key, it must change nothing */
        CU_ASSERT(gv_cert_replace(renews ? "renewed.key" : "server.key", key));
        gv_process_signal(&node->process, SIGHUP);
        for (int i = 0; i < 2; i++) {
            CU_ASSERT_EQUAL(gv_process_wait(&clients[i]), 0);
            (void)gv_test_read(clients[i].log, said, sizeof said);
            CU_ASSERT_EQUAL(gv_test_count(said, " status=200"), strtol(REQUESTS, NULL, 10));
        }
    }
    CU_ASSERT(gv_cert_replace("renewed.pem", cert) && gv_cert_replace("renewed.key", key));
    /* The change of the files is noticed without a signal. Then invalid files change nothing and
     * raise an alarm. */
    GV_AWAIT(gv_world_has_metric(node, "gv_tls_files_bad{of=\"clients\"} 0\n"));
    GV_AWAIT(presents_renewed_certificate(node->port));
    CU_ASSERT(gv_cert_replace("garbage.pem", cert));
    gv_process_signal(&node->process, SIGHUP);
    GV_AWAIT(gv_world_has_metric(node, "gv_tls_files_bad{of=\"clients\"} 1\n"));
    CU_ASSERT_TRUE(gv_process_await(&node->process, "tls.files_bad", NULL, 0));
    CU_ASSERT_EQUAL(ask(node->port, "/health"), 200);
    gv_world_end(&world);
}

static void a_node_with_an_unusable_certificate_does_not_start(void)
{
    struct gv_process node;
    CU_ASSERT_EQUAL(
        gv_process_run(&node, "refused",
                       ARGS("grapevine", "--port", "0", "--prometheus-port", "0", "--tls-cert-path",
                            gv_cert("server.pem"), "--tls-key-path", gv_cert("client.key"))),
        1);
    CU_ASSERT_TRUE(gv_process_has_said(&node, "tls.unusable"));
    CU_ASSERT_TRUE(gv_process_has_said(&node, "key values mismatch"));
}

/* ---- workers ---- */

static void workers_are_used_over_https(void)
{
    struct gv_world_worker open;
    struct gv_world_worker closed;
    start_engine(&open, gv_cert("server.pem"), gv_cert("server.key"), NULL);
    start_engine(&closed, gv_cert("server.pem"), gv_cert("server.key"), gv_cert("ca.pem"));
    char by_flag[160];
    char body[240];
    (void)snprintf(by_flag, sizeof by_flag, "%s", url_of("localhost", open.port, ""));
    struct gv_world_node *node = gv_world_start_alone(
        &world, ARGS("--worker-urls", by_flag, "--ca-cert-path", gv_cert("ca.pem"),
                     "--client-cert-path", gv_cert("client.pem"), "--client-key-path",
                     gv_cert("client.key"), "--policy", "round_robin"));
    (void)snprintf(body, sizeof body, "{\"url\":\"%s\"}", url_of("127.0.0.1", closed.port, ""));
    CU_ASSERT_EQUAL(
        gv_talk_status(node->port, "POST", "/workers", "Content-Type: application/json\r\n", body),
        202);
    GV_AWAIT(gv_talk_says(node->metrics_port, "/readiness", "\"healthy_workers\":2"));
    for (int i = 0; i < 10; i++) {
        struct gv_reply reply =
            gv_talk_ask(node->port, "POST", CHAT, "Content-Type: application/json\r\n",
                        i % 2 == 0 ? BODY : STREAM);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_TRUE(reply.whole);
    }
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/get_model_info"), 200);
    CU_ASSERT(counts(node, "workers", "ok"));
    /* Ten requests need no more connections than there are loops and engines. */
    CU_ASSERT_EQUAL(
        curl(url_of("localhost", open.port, "/_mock/stats"), ARGS("--cacert", gv_cert("ca.pem"))),
        200);
    const char *connections = strstr(said, "\"connections\":");
    CU_ASSERT_PTR_NOT_NULL_FATAL(connections);
    GV_ASSERT_THAT(strtol(connections + 14, NULL, 10), <=, 5);
    gv_world_end(&world);
    end_engine(&open);
    end_engine(&closed);
}

static void a_worker_with_an_invalid_certificate_is_not_ready_and_has_a_reason(void)
{
    struct gv_world_worker expired;
    struct gv_world_worker elsewhere;
    struct gv_world_worker stranger;
    struct gv_world_worker demanding;
    start_engine(&expired, gv_cert("expired.pem"), gv_cert("expired.key"), NULL);
    start_engine(&elsewhere, gv_cert("elsewhere.pem"), gv_cert("elsewhere.key"), NULL);
    start_engine(&stranger, gv_cert("stranger.pem"), gv_cert("stranger.key"), NULL);
    start_engine(&demanding, gv_cert("server.pem"), gv_cert("server.key"), gv_cert("ca.pem"));
    char urls[700];
    (void)snprintf(urls, sizeof urls, "%s,%s,%s,%s", url_of("localhost", expired.port, ""),
                   url_of("localhost", elsewhere.port, ""), url_of("localhost", stranger.port, ""),
                   url_of("localhost", demanding.port, ""));
    struct gv_world_node *node = gv_world_start_alone(
        &world, ARGS("--worker-urls", urls, "--ca-cert-path", gv_cert("ca.pem")));
    static const char *const reasons[] = {
        "certificate of /CN=expired: certificate has expired",
        "certificate of /CN=elsewhere: hostname mismatch",
        "certificate of /CN=stranger: unable to get local issuer certificate",
        "refused by the peer: tlsv13 alert certificate required"};
    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        printf("\n  %s", reasons[i]);
        GV_AWAIT(gv_talk_says(node->metrics_port, "/grapevine/v1/workers", reasons[i]));
    }
    CU_ASSERT(counts(node, "workers", "certificate_expired"));
    CU_ASSERT(counts(node, "workers", "wrong_host"));
    CU_ASSERT(counts(node, "workers", "unknown_ca"));
    CU_ASSERT_NOT_EQUAL(gv_talk_get(node->metrics_port, "/readiness"), 200);
    gv_world_end(&world);
    end_engine(&expired);
    end_engine(&elsewhere);
    end_engine(&stranger);
    end_engine(&demanding);
}

/* The certificate expires between two probes. For a client that is the same as a worker that cannot
 * be reached. */
static void a_failed_handshake_is_retried_like_a_refused_connection(void)
{
    char cert[512];
    char key[512];
    struct gv_world_worker engine;
    (void)snprintf(cert, sizeof cert, "%s", gv_cert("engine.pem"));
    (void)snprintf(key, sizeof key, "%s", gv_cert("engine.key"));
    CU_ASSERT_FATAL(gv_cert_replace("server.pem", cert) && gv_cert_replace("server.key", key));
    start_engine(&engine, cert, key, NULL);
    char url[160];
    (void)snprintf(url, sizeof url, "%s", url_of("localhost", engine.port, ""));
    struct gv_world_node *node = gv_world_start_alone(
        &world, ARGS("--worker-urls", url, "--ca-cert-path", gv_cert("ca.pem"),
                     "--retry-max-retries", "2", "--retry-initial-backoff-ms", "1"));
    GV_AWAIT_THAT(gv_talk_get(node->metrics_port, "/readiness"), ==, 200);
    CU_ASSERT_FATAL(gv_cert_replace("expired.pem", cert) && gv_cert_replace("expired.key", key));
    gv_process_signal(&engine.process, SIGHUP);
    CU_ASSERT_TRUE(gv_process_await(&engine.process, "tls.expired", NULL, 0));
    struct gv_reply reply =
        gv_talk_ask(node->port, "POST", CHAT, "Content-Type: application/json\r\n", BODY);
    GV_ASSERT_REPLY(reply, 502, "upstream_connect_failed");
    CU_ASSERT_TRUE(gv_process_await(&node->process, "cause=tls", NULL, 0));
    CU_ASSERT_TRUE(gv_process_await(&node->process, "certificate has expired", NULL, 0));
    gv_world_end(&world);
    end_engine(&engine);
}

/* ---- operators ---- */

static int vinectl(const char *endpoint, const char *const *args)
{
    const char *argv[ARGS_MAX] = {"vinectl", "--endpoint", endpoint, "status"};
    for (size_t i = 0; args[i] != NULL && i + 5 < ARGS_MAX; i++) {
        argv[4 + i] = args[i];
    }
    struct gv_process process;
    int code = gv_process_run(&process, "vinectl", argv);
    (void)gv_test_read(process.log, said, sizeof said);
    return code;
}

static void vinectl_works_over_https(void)
{
    gv_world_init(&world, 1, NULL);
    struct gv_world_node *node = gv_world_add_node(
        &world,
        ARGS("--tls-cert-path", gv_cert("server.pem"), "--tls-key-path", gv_cert("server.key"),
             "--admin-tls-cert-path", gv_cert("server.pem"), "--admin-tls-key-path",
             gv_cert("server.key"), "--admin-tls-client-ca-path", gv_cert("ca.pem")));
    CU_ASSERT_EQUAL(ask(node->metrics_port, "/metrics"), 0);
    CU_ASSERT_EQUAL(curl(url_of("localhost", node->metrics_port, "/metrics"),
                         ARGS("--cacert", gv_cert("ca.pem"), "--cert", gv_cert("client.pem"),
                              "--key", gv_cert("client.key"))),
                    200);
    GV_ASSERT_CONTAINS(said, "gv_tls_handshakes_total{of=\"admin\",outcome=\"ok\"}");
    CU_ASSERT_EQUAL(gv_talk_get(node->metrics_port, "/metrics"), 400);
    char data[160];
    char admin[160];
    (void)snprintf(data, sizeof data, "%s", url_of("127.0.0.1", node->port, ""));
    (void)snprintf(admin, sizeof admin, "%s", url_of("127.0.0.1", node->metrics_port, ""));
    CU_ASSERT_TRUE(gv_process_await(&node->process, "node.ready", NULL, 0));
    CU_ASSERT_EQUAL(vinectl(data, ARGS("--cacert", gv_cert("ca.pem"))), 0);
    GV_ASSERT_CONTAINS(said, "healthy: 1 node of");
    CU_ASSERT_EQUAL(vinectl(data, ARGS("--timeout", "30")), 3);
    GV_ASSERT_CONTAINS(said, "certificate of /CN=server: unable to get local issuer");
    CU_ASSERT_EQUAL(vinectl(admin, ARGS("--cacert", gv_cert("ca.pem"))), 3);
    CU_ASSERT_EQUAL(vinectl(admin, ARGS("--cacert", gv_cert("ca.pem"), "--cert",
                                        gv_cert("client.pem"), "--key", gv_cert("client.key"))),
                    0);
    gv_world_end(&world);
}

GV_SUITE("integration/tls", GV_CASE(clients_are_answered_over_https),
         GV_CASE(a_body_of_megabytes_arrives_whole), GV_CASE(a_disconnect_ends_the_engines_request),
         GV_CASE(plain_http_on_the_tls_port_is_answered_and_closed),
         GV_CASE(a_slow_handshake_times_out_and_delays_no_other_client),
         GV_CASE(one_address_cannot_use_up_all_handshakes),
         GV_CASE(handshakes_beyond_the_limit_are_reset),
         GV_CASE(client_certificates_are_required_where_configured),
         GV_CASE(certificates_are_renewed_without_a_failed_request),
         GV_CASE(a_node_with_an_unusable_certificate_does_not_start),
         GV_CASE(workers_are_used_over_https),
         GV_CASE(a_worker_with_an_invalid_certificate_is_not_ready_and_has_a_reason),
         GV_CASE(a_failed_handshake_is_retried_like_a_refused_connection),
         GV_CASE(vinectl_works_over_https))
