/*
 * test_issues_streaming.c - problems that users of LLM routers have reported between the first
 * byte and the last: buffered tokens, requests that continue after a disconnect, changed answers.
 * The comments name the public issue.
 */
#include "support/harness.h"

/* BerriAI/litellm#26102: the proxy buffered the stream and delivered all tokens at once. */
static void the_first_token_arrives_before_the_last_is_generated(void)
{
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_mid_stream\",\"after_bytes\":800}");
    char seen[8192];
    int fd = gv_world_send_chat(node, "tell me", true);
    CU_ASSERT_TRUE(gv_talk_read_until(fd, "{\"content\":\" the\"}", seen, sizeof seen));
    GV_ASSERT_CONTAINS(seen, "text/event-stream");
    GV_ASSERT_LACKS(seen, "[DONE]");
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "finished"), 0);
    close(fd);
    gv_world_end(&world);
}

/* sglang#37833, #36333, #11399, #39461: engines were not notified of a disconnect, and generated
 * all tokens for no client. */
static void a_disconnect_at_any_time_ends_the_engines_request(void)
{
    static const struct {
        const char *fault;
        const char *seen; /* read before the disconnect */
    } points[] = {
        {"{\"kind\":\"hang_before_head\"}", NULL},
        {"{\"kind\":\"hang_mid_stream\",\"after_bytes\":0}", NULL},
        {"{\"kind\":\"hang_mid_stream\",\"after_bytes\":10}", NULL},
        {"{\"kind\":\"hang_mid_stream\",\"after_bytes\":800}", "\" the\""},
        {"{\"kind\":\"hang_mid_stream\",\"after_bytes\":1000000}", "[DONE]"},
    };
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    struct gv_world_worker *engine = &world.workers[0];
    for (int i = 0; i < 10; i++) {
        char seen[8192];
        gv_world_fault(engine, points[i / 2].fault);
        int fd = gv_world_send_chat(node, "tell me", true);
        CU_ASSERT_TRUE_FATAL(gv_world_await_stat(engine, "requests", i + 1));
        if (points[i / 2].seen != NULL) {
            CU_ASSERT_TRUE(gv_talk_read_until(fd, points[i / 2].seen, seen, sizeof seen));
        }
        CU_ASSERT_EQUAL(gv_world_load(node, engine->url), 1);
        if (i % 2 == 0) {
            close(fd);
        } else {
            gv_talk_reset(fd);
        }
        CU_ASSERT_TRUE(gv_world_await_stat(engine, "aborted", i + 1));
        CU_ASSERT_TRUE(gv_world_await_load(node, engine->url, 0));
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* sglang#40391: while the engine was silent, a disconnect was not noticed, and the load stayed
 * counted. */
static void a_disconnect_from_a_silent_stream_is_noticed(void)
{
    enum {
        CLIENTS = 12
    };
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    int fds[CLIENTS];
    for (size_t i = 0; i < world.worker_count; i++) {
        gv_world_fault(&world.workers[i],
                       "{\"kind\":\"hang_mid_stream\",\"after_bytes\":800,\"count\":0}");
    }
    for (int i = 0; i < CLIENTS; i++) {
        char prompt[600];
        char seen[4096];
        gv_world_prompt(prompt, sizeof prompt, i);
        fds[i] = gv_world_send_chat(node, prompt, true);
        CU_ASSERT_TRUE(gv_talk_read_until(fds[i], "data: ", seen, sizeof seen));
    }
    CU_ASSERT_EQUAL(gv_world_number(node, "/grapevine/v1/status", "", "in_flight"), CLIENTS);
    for (int i = 0; i < CLIENTS; i++) {
        close(fds[i]);
    }
    CU_ASSERT_TRUE(gv_world_await_sum(&world, "aborted", CLIENTS));
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* Also sglang#40391: an engine that freezes in the middle of an answer is not waited for. */
static void a_stream_that_stalls_is_cut_and_does_not_look_complete(void)
{
    static const char *const flags[] = {"--stream-idle-timeout-secs", "0.5",
                                        "--worker-silence-timeout-secs", "1", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_mid_stream\",\"after_bytes\":800}");
    int fd = gv_world_send_chat(node, "tell me", true);
    GV_AWAIT(gv_talk_has_arrived(fd));
    gv_process_signal(&world.workers[0].process, SIGSTOP);
    struct gv_reply reply = gv_talk_read(fd);
    gv_process_signal(&world.workers[0].process, SIGCONT);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.is_cut);
    const char *error = strstr(reply.body, "data: {\"error\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(error);
    GV_ASSERT_THAT(error, >, reply.body);
    GV_ASSERT_THAT(error, <=, reply.body + 800);
    close(fd);
    CU_ASSERT_TRUE(gv_world_await_stat(&world.workers[0], "aborted", 1));
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* diegosouzapw/OmniRoute#8622, vllm-project/semantic-router#3058: clients parse the engine's own
 * error messages, so a router must not wrap them. */
static void an_engines_error_message_is_passed_on_unchanged(void)
{
    static const int statuses[] = {400, 401, 403, 404, 409, 413, 422};
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    char *body = gv_world_chat_body("tell me", false);
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        char fault[96];
        char type[2][128] = {"", ""};
        snprintf(fault, sizeof fault, "{\"kind\":\"error\",\"status\":%d}", statuses[i]);
        gv_world_fault(&world.workers[0], fault);
        gv_world_fault(&world.workers[1], fault);
        struct gv_reply routed =
            gv_talk_ask(node->port, "POST", "/v1/chat/completions", NULL, body);
        gv_world_fault(&world.workers[0], fault);
        struct gv_reply direct =
            gv_talk_ask(world.workers[0].port, "POST", "/v1/chat/completions", NULL, body);
        CU_ASSERT_EQUAL(direct.status, statuses[i]);
        CU_ASSERT_EQUAL(routed.status, direct.status);
        CU_ASSERT_STRING_EQUAL(routed.body, direct.body);
        gv_reply_header(&direct, "content-type", type[0], sizeof type[0]);
        gv_reply_header(&routed, "content-type", type[1], sizeof type[1]);
        CU_ASSERT_STRING_EQUAL(type[1], type[0]);
        gv_world_order(&world.workers[0], "reset");
        gv_world_order(&world.workers[1], "reset");
    }
    free(body);
    gv_world_end(&world);
}

/* vllm-project/router#158: engines behind name-based virtual hosts answered 502, because they got
 * the client's Host header. */
static void the_host_header_is_that_of_the_engine(void)
{
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    char wanted[64];
    char *body = gv_world_chat_body("tell me", false);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/chat/completions",
                                   "X-Forwarded-Host: public.example\r\n", body),
                    200);
    free(body);
    struct gv_reply reply = gv_talk_ask(world.workers[0].port, "GET", "/_mock/stats", NULL, NULL);
    snprintf(wanted, sizeof wanted, "[\"Host\",\"127.0.0.1:%u\"]", (unsigned)world.workers[0].port);
    GV_ASSERT_CONTAINS(reply.body, wanted);
    snprintf(wanted, sizeof wanted, "127.0.0.1:%u\"", (unsigned)node->port);
    GV_ASSERT_LACKS(reply.body, wanted);
    gv_world_end(&world);
}

/* A chat request body of exactly `size` bytes. */
static char *body_of(size_t size)
{
    static const char head[] = "{\"model\":\"mock-model\",\"messages\":[{\"role\":\"user\","
                               "\"content\":\"";
    static const char tail[] = "\"}]}";
    char *body = malloc(size + 1);
    memset(body, 'x', size);
    memcpy(body, head, sizeof head - 1);
    memcpy(body + size - (sizeof tail - 1), tail, sizeof tail - 1);
    body[size] = '\0';
    return body;
}

#define PAYLOAD_BYTES 4096

/* The limit of a body is exact, and the bytes after a refused body are never parsed as a request.
 * (The tests of the reference product have this case, without an issue.) */
static void a_body_at_the_limit_passes_and_one_byte_more_is_413(void)
{
    static const char *const flags[] = {"--max-payload-size", "4096", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    char *body = body_of(PAYLOAD_BYTES);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/chat/completions", NULL, body), 200);
    free(body);

    char head[256];
    static const char inner[] = "GET /inner HTTP/1.1\r\nHost: x\r\n\r\n";
    body = body_of(PAYLOAD_BYTES + 1);
    memcpy(body + PAYLOAD_BYTES + 1 - (sizeof inner - 1), inner, sizeof inner - 1);
    snprintf(head, sizeof head,
             "POST /v1/chat/completions HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
             "Content-Length: %d\r\n\r\n",
             PAYLOAD_BYTES + 1);
    int fd = gv_talk_connect(node->port);
    CU_ASSERT_TRUE(gv_talk_send_text(fd, head));
    (void)gv_talk_send_text(fd, body); /* the router may close the connection */
    (void)gv_talk_send_text(
        fd, "GET /liveness HTTP/1.1\r\nHost: x\r\n\r\n"); /* before the end of the body */
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT_EQUAL(reply.status, 413);
    char connection[32] = "";
    gv_reply_header(&reply, "connection", connection, sizeof connection);
    if (strcmp(connection, "close") == 0) {
        CU_ASSERT_TRUE(gv_talk_read_end(fd));
    } else { /* if the connection stays open, the next answer must belong to the next request */
        CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    }
    close(fd);
    free(body);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 1);
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "/inner"));
    gv_world_end(&world);
}

/* vllm-project/production-stack#448, #767: a connection pool of 100 was a hidden limit, reached at
 * about 1,000 users. */
static void requests_in_flight_have_no_hidden_limit(void)
{
    enum {
        CLIENTS = 500
    };
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    static int fds[CLIENTS];
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_before_head\",\"count\":0}");
    for (int i = 0; i < CLIENTS; i++) {
        fds[i] = gv_world_send_chat(node, "tell me", false);
    }
    CU_ASSERT_TRUE(gv_world_await_stat(&world.workers[0], "in_flight", CLIENTS));
    CU_ASSERT_EQUAL(gv_world_load(node, world.workers[0].url), CLIENTS);
    for (int i = 0; i < CLIENTS; i++) {
        close(fds[i]);
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

GV_SUITE("integration/issues_streaming",
         GV_CASE(the_first_token_arrives_before_the_last_is_generated),
         GV_CASE(a_disconnect_at_any_time_ends_the_engines_request),
         GV_CASE(a_disconnect_from_a_silent_stream_is_noticed),
         GV_CASE(a_stream_that_stalls_is_cut_and_does_not_look_complete),
         GV_CASE(an_engines_error_message_is_passed_on_unchanged),
         GV_CASE(the_host_header_is_that_of_the_engine),
         GV_CASE(a_body_at_the_limit_passes_and_one_byte_more_is_413),
         GV_CASE(requests_in_flight_have_no_hidden_limit))
