/*
 * test_relay.c - what a node requests from its workers for a client: metadata, loads and cache
 * flushes; and the port that answers only probes. Real processes.
 */
#include "support/harness.h"

#include <arpa/inet.h>

static void metadata_is_the_workers_answer_on_both_ports(void)
{
    static const char *const paths[] = {"/get_model_info", "/get_server_info", "/health_generate"};
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    const uint16_t ports[] = {node->port, node->metrics_port};
    for (size_t i = 0; i < 3; i++) {
        struct gv_reply own = gv_talk_ask(world.workers[0].port, "GET", paths[i], NULL, NULL);
        CU_ASSERT_EQUAL(own.status, 200);
        for (size_t port = 0; port < 2; port++) {
            char type[64] = "";
            char own_type[64] = "";
            struct gv_reply reply = gv_talk_ask(ports[port], "GET", paths[i], NULL, NULL);
            CU_ASSERT_EQUAL(reply.status, 200);
            if (i != 1) { /* server_info has numbers that change */
                CU_ASSERT_STRING_EQUAL(reply.body, own.body);
            } else {
                CU_ASSERT_EQUAL(gv_reply_number(&reply, "max_total_num_tokens"),
                                gv_reply_number(&own, "max_total_num_tokens"));
                GV_ASSERT_CONTAINS(own.body, "max_total_num_tokens");
            }
            if (own.body_len > 0) {
                CU_ASSERT_TRUE(gv_reply_header(&reply, "Content-Type", type, sizeof type));
                CU_ASSERT_TRUE(gv_reply_header(&own, "Content-Type", own_type, sizeof own_type));
                CU_ASSERT_STRING_EQUAL(type, own_type);
            }
        }
    }
    gv_world_end(&world);
}

static void without_a_ready_worker_metadata_is_unavailable(void)
{
    struct gv_world_node *node = gv_world_start_alone(&world, NULL);
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/get_model_info"), 503);
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/get_loads", NULL, NULL);
    GV_ASSERT_REPLY(reply, 200, "{\"workers\":[],");
    reply = gv_talk_ask(node->port, "POST", "/flush_cache", NULL, "");
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_EQUAL(gv_reply_number(&reply, "workers_flushed"), 0);
    gv_world_end(&world);
}

static void loads_are_reported_per_worker_and_minus_one_if_unknown(void)
{
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/get_loads", NULL, NULL);
    GV_ASSERT_REPLY(reply, 200, world.workers[0].url);
    GV_ASSERT_CONTAINS(reply.body, world.workers[1].url);
    GV_ASSERT_CONTAINS(reply.body, "\"details\":[{\"dp_rank\":0");
    GV_ASSERT_LACKS(reply.body, "\"load\":-1");
    gv_process_kill(&world.workers[1].process);
    reply = gv_talk_ask(node->port, "GET", "/get_loads", NULL, NULL);
    GV_ASSERT_REPLY(reply, 200, "\"load\":-1");
    gv_world_end(&world);
}

/* The matched blocks of the last decision, from the header x-grapevine-match. */
static int matched(struct gv_world_node *node, const char *body)
{
    char value[64] = "";
    struct gv_reply reply = gv_talk_ask(node->port, "POST", "/v1/chat/completions", NULL, body);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-match", value, sizeof value));
    return atoi(value);
}

static void a_flush_empties_all_workers_and_the_tries(void)
{
    static const char *const flags[] = {"--decision-headers", NULL};
    struct gv_world_node *node = gv_world_start(&world, 2, flags);
    char prompt[4096];
    gv_world_prompt(prompt, sizeof prompt, 7);
    char *body = gv_world_chat_body(prompt, false);
    CU_ASSERT_EQUAL(matched(node, body), 0);
    GV_ASSERT_THAT(matched(node, body), >, 0);
    struct gv_reply reply = gv_talk_ask(node->port, "POST", "/flush_cache", NULL, "");
    GV_ASSERT_REPLY(reply, 200, "\"status\":\"success\"");
    CU_ASSERT_EQUAL(gv_reply_number(&reply, "workers_flushed"), 2);
    CU_ASSERT_EQUAL(matched(node, body), 0);
    gv_process_kill(&world.workers[1].process);
    reply = gv_talk_ask(node->metrics_port, "POST", "/flush_cache", NULL, "");
    GV_ASSERT_REPLY(reply, 206, "\"status\":\"partial_success\"");
    CU_ASSERT_EQUAL(gv_reply_number(&reply, "workers_flushed"), 1);
    GV_ASSERT_CONTAINS(reply.body, "\"error\":\"connect\"");
    free(body);
    gv_world_end(&world);
}

/* Requests pipelined on the admin port wait for the slow one before them, and are answered in
 * order. */
static void pipelined_admin_requests_are_answered_in_order(void)
{
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    char got[65536];
    size_t have = 0;
    int fd = gv_talk_connect(node->metrics_port);
    CU_ASSERT(gv_talk_send_text(fd, "GET /get_loads HTTP/1.1\r\nHost: localhost\r\n\r\n"
                                    "HEAD /none HTTP/1.1\r\nHost: x\r\n\r\n"
                                    "GET /get_model_info HTTP/1.1\r\nHost: x\r\n\r\n"
                                    "GET /liveness HTTP/1.1\r\nHost: x\r\n"
                                    "Connection: close\r\n\r\n"));
    ssize_t more;
    while ((more = read(fd, got + have, sizeof got - 1 - have)) > 0) {
        have += (size_t)more;
    }
    got[have] = '\0';
    const char *loads = strstr(got, "{\"workers\":[");
    const char *none = strstr(got, "HTTP/1.1 404 ");
    const char *info = strstr(got, "\"model_path\"");
    const char *last = strstr(got, "\r\n\r\nOK");
    CU_ASSERT_PTR_NOT_NULL_FATAL(loads);
    CU_ASSERT_PTR_NOT_NULL_FATAL(none);
    CU_ASSERT_PTR_NOT_NULL_FATAL(info);
    CU_ASSERT_PTR_NOT_NULL_FATAL(last);
    GV_ASSERT_THAT(loads, <, none);
    GV_ASSERT_THAT(none, <, info);
    GV_ASSERT_THAT(info, <, last);
    const char *end = strstr(none, "\r\n\r\n");
    CU_ASSERT_PTR_NOT_NULL_FATAL(end);
    CU_ASSERT_EQUAL(strncmp(end + 4, "HTTP/1.1 200 ", 13), 0); /* no body, even with a 404 */
    close(fd);
    gv_world_end(&world);
}

static bool reply_too_many_tokens(struct gv_fake *fake, int fd)
{
    static const char loads[] = "{\"loads\":[{\"num_used_tokens\":9223372036854775807},"
                                "{\"num_used_tokens\":9223372036854775807},"
                                "{\"num_used_tokens\":7}]}";
    bool asked = gv_fake_was_sent(fake, "GET /v1/loads ");
    gv_fake_answer_json(fd, asked ? loads : "{}");
    return true;
}

/* The sum of two such numbers would overflow. */
static void impossible_token_counts_are_ignored(void)
{
    struct gv_fake *fake = gv_fake_start(reply_too_many_tokens);
    const char *flags[] = {"--worker-urls", fake->url, NULL};
    struct gv_world_node *node = gv_world_start_alone(&world, flags);
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/get_loads", NULL, NULL);
    GV_ASSERT_REPLY(reply, 200, "\"load\":7");
    gv_world_end(&world);
}

/* An engine that answers probes, but never /flush_cache. */
static bool reply_but_flush(struct gv_fake *fake, int fd)
{
    char byte;
    if (gv_fake_was_sent(fake, "POST /flush_cache ")) {
        return read(fd, &byte, 1) > 0;
    }
    gv_fake_answer_json(fd, "{}");
    return true;
}

static void a_node_stops_while_a_worker_has_not_answered(void)
{
    struct gv_fake *fake = gv_fake_start(reply_but_flush);
    const char *flags[] = {"--worker-urls",
                           fake->url,
                           "--drain-settle-secs",
                           "0",
                           "--shutdown-grace-period-secs",
                           "0",
                           NULL};
    struct gv_world_node *node = gv_world_add_node(&world, flags);
    GV_AWAIT(gv_world_node_is_ready(node));
    int data = gv_talk_connect(node->port);
    int admin = gv_talk_connect(node->metrics_port);
    static const char flush[] =
        "POST /flush_cache HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n";
    CU_ASSERT(gv_talk_send_text(data, flush));
    CU_ASSERT(gv_talk_send_text(admin, flush));
    GV_AWAIT(gv_fake_was_sent(fake, "POST /flush_cache "));
    int gone = gv_talk_connect(node->metrics_port);
    CU_ASSERT(gv_talk_send_text(gone, flush));
    close(gone); /* a client that has disconnected gets no answer */
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    close(data);
    close(admin);
    gv_world_end(&world);
}

/* ---- the port for probes ---- */

/* Open a connection, send a request, and keep the connection. Retries while the node has not yet
 * noticed that an earlier client has gone. */
static int hold(uint16_t port)
{
    for (;;) {
        int fd = gv_talk_connect(port);
        gv_talk_send_text(fd, "GET /health HTTP/1.1\r\nHost: x\r\n\r\n");
        int status = gv_talk_read_status(fd);
        if (status == 200) {
            return fd;
        }
        CU_ASSERT_EQUAL_FATAL(status, 503);
        close(fd);
        gv_test_pause();
    }
}

static void the_probe_port_answers_only_probes_even_at_the_connection_limit(void)
{
    char port[16];
    uint16_t number = gv_test_reserve_port();
    (void)snprintf(port, sizeof port, "%u", number);
    const char *flags[] = {"--health-check-port",
                           port,
                           "--max-connections",
                           "2",
                           "--threads",
                           "1",
                           "--api-key",
                           "k",
                           NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    int first = hold(node->port);
    int second = hold(node->port);
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/health"), 503); /* no connection is free there */
    CU_ASSERT_EQUAL(gv_talk_get(number, "/health"), 200);
    CU_ASSERT_EQUAL(gv_talk_get(number, "/liveness"), 200);
    CU_ASSERT_EQUAL(gv_talk_get(number, "/readiness"), 200);
    CU_ASSERT_EQUAL(gv_talk_get(number, "/metrics"), 404);
    CU_ASSERT_EQUAL(gv_talk_get(number, "/workers"), 404);
    close(first);
    close(second);
    gv_world_end(&world);
}

GV_SUITE("integration/relay", GV_CASE(metadata_is_the_workers_answer_on_both_ports),
         GV_CASE(without_a_ready_worker_metadata_is_unavailable),
         GV_CASE(loads_are_reported_per_worker_and_minus_one_if_unknown),
         GV_CASE(impossible_token_counts_are_ignored),
         GV_CASE(a_flush_empties_all_workers_and_the_tries),
         GV_CASE(pipelined_admin_requests_are_answered_in_order),
         GV_CASE(a_node_stops_while_a_worker_has_not_answered),
         GV_CASE(the_probe_port_answers_only_probes_even_at_the_connection_limit))
