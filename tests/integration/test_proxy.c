/*
 * test_proxy.c - the data path of one loop over loopback. The fake workers send exactly the bytes
 * that a test gives them.
 */
#include "grapevine/base/mem.h"
#include "grapevine/proxy/explain.h"
#include "support/harness.h"

/* ---- one worker ---- */

static void response_is_relayed_unchanged_with_the_request_id(void)
{
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_hello);
    struct gv_reply reply = gv_talk_ask(
        rig.port, "POST", CHAT,
        "Content-Type: application/json\r\nX-Request-Id: my-id\r\nX-Other: kept\r\n", GV_RIG_BODY);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.whole);
    CU_ASSERT_STRING_EQUAL(reply.body, "{\"say\":\"hello\"}");
    GV_ASSERT_CONTAINS(reply.head, "X-Engine: a\r\nX-Engine: b\r\n");
    GV_ASSERT_HEADER(&reply, "x-request-id", "my-id");
    GV_ASSERT_HEADER(&reply, "x-grapevine-worker", fake->url);
    GV_ASSERT_HEADER(&reply, "x-grapevine-node", "n1");
    char host[64];
    snprintf(host, sizeof host, "Host: 127.0.0.1:%u\r\n", fake->port);
    CU_ASSERT(gv_fake_was_sent(fake, host));
    CU_ASSERT(gv_fake_was_sent(fake, "my-id"));
    CU_ASSERT(gv_fake_was_sent(fake, "X-Other: kept"));
    CU_ASSERT(gv_fake_was_sent(fake, GV_RIG_BODY));
    CU_ASSERT_EQUAL(atomic_load(&rig.published), 1);
    gv_rig_stop(&rig);
}

static void read_sent_id(struct gv_fake *fake, char id[200])
{
    pthread_mutex_lock(&fake->lock);
    const char *at = strstr(fake->request, "x-request-id: ");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    snprintf(id, 200, "%.*s", (int)strcspn(at + 14, "\r"), at + 14);
    pthread_mutex_unlock(&fake->lock);
}

/* vLLM puts "chatcmpl-" in front of the id, and refuses one that it is serving already. */
static void engines_get_an_id_of_each_attempt_and_clients_get_their_own(void)
{
    char ids[3][200];
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_hello);
    for (int i = 0; i < 3; i++) {
        char value[128];
        struct gv_reply reply = gv_talk_ask(
            rig.port, "POST", CHAT, i < 2 ? "X-Request-Id: chatcmpl-again\r\n" : NULL, GV_RIG_BODY);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT(gv_reply_header(&reply, "x-request-id", value, sizeof value));
        if (i != 2) {
            CU_ASSERT_STRING_EQUAL(value, "chatcmpl-again");
        }
        read_sent_id(fake, ids[i]);
        GV_ASSERT_LACKS(ids[i], "chatcmpl-");
    }
    CU_ASSERT_EQUAL(strncmp(ids[0], "again-", 6), 0);
    CU_ASSERT_EQUAL(strncmp(ids[1], "again-", 6), 0);
    CU_ASSERT_STRING_NOT_EQUAL(ids[0], ids[1]);
    gv_rig_stop(&rig);
}

/* SGLang has /v1/rerank only, vLLM /classify only. */
static void engine_gets_the_path_that_it_has(void)
{
    static const struct {
        const char *runtime;
        const char *asked;
        const char *sent;
    } rows[] = {
        {"sglang", "/rerank?a=b", "POST /v1/rerank?a=b HTTP/1.1"},
        {"sglang", "/v1/rerank", "POST /v1/rerank HTTP/1.1"},
        {"sglang", "/v1/classify", "POST /v1/classify HTTP/1.1"},
        {"vllm", "/rerank", "POST /rerank HTTP/1.1"},
        {"vllm", "/v1/classify", "POST /classify HTTP/1.1"},
        {"openai", "/v1/classify", "POST /v1/classify HTTP/1.1"},
    };
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_hello);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_EQUAL_FATAL(gv_registry_set_metadata(rig.registry, gv_slice_text(fake->url), NULL,
                                                       rows[i].runtime, 0),
                              GV_OK);
        CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", rows[i].asked, NULL,
                                       "{\"query\":\"a\",\"documents\":[\"b\"],\"input\":\"c\"}"),
                        200);
        CU_ASSERT(gv_fake_was_sent(fake, rows[i].sent));
    }
    gv_rig_stop(&rig);
}

static void stream_is_relayed_byte_for_byte(void)
{
    gv_rig_start_with(&rig, gv_fake_stream);
    struct gv_reply reply = gv_rig_chat(&rig);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.whole);
    CU_ASSERT_STRING_EQUAL(reply.body, GV_FAKE_EVENTS);
    gv_rig_stop(&rig);
}

static void response_to_http_1_0_ends_with_the_connection(void)
{
    gv_rig_start_with(&rig, gv_fake_stream);
    int fd = gv_talk_connect(rig.port);
    char request[512];
    snprintf(request, sizeof request,
             "POST " CHAT " HTTP/1.0\r\nHost: x\r\nContent-Length: %zu\r\n\r\n%s",
             strlen(GV_RIG_BODY), GV_RIG_BODY);
    CU_ASSERT(gv_talk_send_text(fd, request));
    struct gv_reply reply = gv_talk_finish(fd);
    CU_ASSERT_EQUAL(reply.status, 200);
    GV_ASSERT_LACKS(reply.head, "chunked");
    CU_ASSERT_STRING_EQUAL(reply.body, GV_FAKE_EVENTS);
    gv_rig_stop(&rig);
}

static void body_above_the_limit_gets_413_and_one_at_the_limit_is_served(void)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_hello);
    rig.config.max_payload_bytes = strlen(GV_RIG_BODY);
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_status(&rig), 200);
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", CHAT, NULL, GV_RIG_BODY " "), 413);
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 1);
    gv_rig_stop(&rig);
}

static void pipelined_requests_are_answered_in_order_on_one_worker_connection(void)
{
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_hello);
    int fd = gv_talk_connect(rig.port);
    char three[4096] = "";
    size_t len = 0;
    for (int i = 0; i < 3; i++) {
        len += (size_t)snprintf(three + len, sizeof three - len,
                                "POST " CHAT " HTTP/1.1\r\nHost: x\r\nX-Request-Id: r%d\r\n"
                                "Content-Length: %zu\r\n\r\n%s",
                                i, strlen(GV_RIG_BODY), GV_RIG_BODY);
    }
    CU_ASSERT(gv_talk_send(fd, three, len));
    char got[8192] = "";
    size_t have = 0;
    const char *last;
    while ((last = strstr(got, "x-request-id: r2")) == NULL || strstr(last, "hello") == NULL) {
        ssize_t more = read(fd, got + have, sizeof got - 1 - have);
        GV_ASSERT_THAT_FATAL(more, >, 0);
        have += (size_t)more;
        got[have] = '\0';
    }
    const char *first = strstr(got, "x-request-id: r0");
    const char *second = strstr(got, "x-request-id: r1");
    CU_ASSERT_PTR_NOT_NULL_FATAL(first);
    CU_ASSERT_PTR_NOT_NULL_FATAL(second);
    GV_ASSERT_THAT(first, <, second);
    GV_ASSERT_THAT(second, <, last);
    GV_ASSERT_THAT(strstr(first, "hello"), <, second);
    GV_ASSERT_THAT(strstr(second, "hello"), <, last);
    close(fd);
    CU_ASSERT_EQUAL(atomic_load(&fake->line_count), 1);
    gv_rig_stop(&rig);
}

static void idle_connection_closed_by_the_worker_is_replaced_silently(void)
{
    gv_rig_init_with(&rig, gv_fake_hello_and_close);
    rig.config.disable_retries = 1;
    gv_rig_start(&rig);
    for (int i = 0; i < 20; i++) {
        CU_ASSERT_EQUAL(gv_rig_chat_status(&rig), 200);
    }
    gv_rig_stop(&rig);
}

static void disconnect_ends_the_request_at_the_worker(void)
{
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_one_event);
    char got[512];
    int fd = gv_talk_post(rig.port, CHAT, GV_RIG_BODY);
    GV_ASSERT_THAT(read(fd, got, sizeof got), >, 0);
    CU_ASSERT_EQUAL(gv_load_own_total(rig.load), 1);
    close(fd);
    GV_AWAIT(gv_fake_saw_the_end(fake));
    gv_rig_stop(&rig);
}

static void incomplete_stream_ends_with_an_error_event(void)
{
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_cut);
    struct gv_reply reply = gv_rig_chat(&rig);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.is_cut);
    GV_ASSERT_CONTAINS(reply.body, "data: x");
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 1);
    gv_rig_stop(&rig);
}

static void worker_without_a_first_byte_gets_the_client_a_504(void)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_never);
    rig.config.first_byte_timeout_ms = 200;
    rig.config.disable_retries = 1;
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_status(&rig), 504);
    GV_AWAIT(gv_fake_saw_the_end(fake));
    gv_rig_stop(&rig);
}

/* ---- back-pressure ---- */

#define FLOOD_BYTES (64u << 20)

/* More than all buffers between the worker and the client hold. */
static bool reply_flood(struct gv_fake *fake, int fd)
{
    return gv_fake_flood_answer(fake, fd, FLOOD_BYTES);
}

static void client_that_does_not_read_pauses_the_worker(void)
{
    struct gv_fake *fake = gv_rig_start_with(&rig, reply_flood);
    int fd = gv_talk_post(rig.port, CHAT, GV_RIG_BODY);
    GV_ASSERT_THAT(gv_fake_await_stall(fake), <, FLOOD_BYTES);
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_NET) + gv_mem_used(GV_MEM_BUFFER), <, (4u << 20));
    struct gv_reply reply = gv_talk_finish(fd);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.whole);
    CU_ASSERT_EQUAL(reply.body_len, FLOOD_BYTES);
    gv_rig_stop(&rig);
}

/* ---- several workers ---- */

static void refused_connection_is_retried_at_another_worker(void)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_hello);
    gv_rig_add_dead_worker(&rig);
    gv_rig_start(&rig);
    for (int i = 0; i < 8; i++) {
        char body[256];
        snprintf(body, sizeof body,
                 "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"%d words\"}]}",
                 i);
        CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", CHAT, NULL, body), 200);
    }
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 8);
    gv_rig_stop(&rig);
}

static void refused_connection_without_another_worker_gets_502(void)
{
    gv_rig_init(&rig);
    gv_rig_add_dead_worker(&rig);
    gv_rig_start(&rig);
    struct gv_reply reply = gv_rig_chat(&rig);
    GV_ASSERT_REPLY(reply, 502, "upstream_connect_failed");
    gv_rig_stop(&rig);
}

static void response_503_is_retried_at_another_worker_or_relayed(void)
{
    struct gv_fake *busy = gv_rig_start_with(&rig, gv_fake_busy);
    struct gv_reply reply = gv_rig_chat(&rig);
    CU_ASSERT_EQUAL(reply.status, 503);
    CU_ASSERT_STRING_EQUAL(reply.body, "busy now");
    CU_ASSERT_EQUAL(atomic_load(&busy->request_count), 1);
    gv_rig_add_fake(&rig, gv_fake_hello);
    reply = gv_rig_chat(&rig);
    CU_ASSERT_EQUAL(reply.status, 200);
    /* an excluded worker gets no second attempt */
    GV_ASSERT_THAT(atomic_load(&busy->request_count), <=, 2);
    gv_rig_stop(&rig);
}

static void connection_closed_before_the_first_token_is_retried(void)
{
    gv_rig_init_with(&rig, gv_fake_head_and_die);
    gv_rig_add_fake(&rig, gv_fake_stream);
    gv_rig_start(&rig);
    for (int i = 0; i < 8; i++) {
        char body[256];
        snprintf(body, sizeof body,
                 "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"%d words\"}]}",
                 i);
        struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, NULL, body);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_STRING_EQUAL(reply.body, GV_FAKE_EVENTS);
    }
    gv_rig_stop(&rig);
}

static void error_explains_why_no_worker_can_serve_the_request(void)
{
    gv_rig_init(&rig);
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_chat_status(&rig), 503);
    gv_rig_add_worker(&rig, "http://127.0.0.1:9", GV_POOL_REGULAR, GV_WORKER_NOT_READY);
    struct gv_reply reply = gv_rig_chat(&rig);
    GV_ASSERT_REPLY(reply, 503, "pool regular, model 'm': 1 of 1 workers");
    GV_ASSERT_CONTAINS(reply.body, "1 not_ready");
    CU_ASSERT_EQUAL_FATAL(gv_registry_set_metadata(
                              rig.registry, gv_slice_text("http://127.0.0.1:9"), "other", NULL, 0),
                          GV_OK);
    reply = gv_rig_chat(&rig);
    GV_ASSERT_REPLY(reply, 404, "model_not_found");
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", CHAT, NULL, "{\"model\":"), 400);
    CU_ASSERT_EQUAL(gv_talk_get(rig.port, CHAT), 405);
    gv_rig_stop(&rig);
}

/* ---- requests that the router answers itself ---- */

static void probes_local_paths_and_api_keys(void)
{
    static char key[] = "sesame";
    static char *keys[] = {key};
    gv_rig_init(&rig);
    rig.config.api_keys.items = keys;
    rig.config.api_keys.count = 1;
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_talk_get(rig.port, "/health"), 200);
    struct gv_reply reply = gv_talk_ask(rig.port, "GET", "/readiness", NULL, NULL);
    GV_ASSERT_REPLY(reply, 503, "insufficient healthy workers");
    gv_rig_add_worker(&rig, "http://127.0.0.1:9", GV_POOL_REGULAR, GV_WORKER_READY);
    reply = gv_talk_ask(rig.port, "GET", "/readiness", NULL, NULL);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_EQUAL(gv_reply_number(&reply, "healthy_workers"), 1);
    reply = gv_talk_ask(rig.port, "GET", "/v1/models", gv_talk_bearer("sesame"), NULL);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_STRING_EQUAL(reply.body, "{\"object\":\"list\"}");
    CU_ASSERT_EQUAL(gv_talk_get(rig.port, "/v1/models"), 401);
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "GET", "/v1/models", gv_talk_bearer("sesam"), NULL),
                    401);
    CU_ASSERT_EQUAL(
        gv_talk_status(rig.port, "GET", "/no/such", "Authorization: Bearer sesame\r\n", NULL), 404);
    gv_rig_stop(&rig);
}

static void drain_waits_for_the_last_request(void)
{
    gv_rig_start_with(&rig, gv_fake_one_event);
    int fd = gv_talk_post(rig.port, CHAT, GV_RIG_BODY);
    GV_AWAIT(!gv_rig_is_unloaded(&rig));
    gv_proxy_drain(rig.proxy, 0, gv_rig_on_drained, &rig);
    GV_AWAIT(gv_talk_connect(rig.port) < 0);
    CU_ASSERT_FALSE(atomic_load(&rig.drained));
    close(fd);
    GV_AWAIT(atomic_load(&rig.drained));
    gv_rig_stop(&rig);
}

static void explain_decides_like_a_request_and_records_nothing(void)
{
    struct gv_explain explain;
    gv_rig_init(&rig);
    gv_rig_start(&rig);
    gv_rig_add_worker(&rig, "http://127.0.0.1:9", GV_POOL_REGULAR, GV_WORKER_READY);
    gv_rig_add_worker(&rig, "http://127.0.0.1:10", GV_POOL_REGULAR, GV_WORKER_READY);
    struct gv_explain_headers none = {.routing_key = gv_slice_text("")};
    CU_ASSERT_EQUAL_FATAL(
        gv_explain_init(&explain, &rig.shared, GV_API_CHAT, gv_slice_text(GV_RIG_BODY), none),
        GV_OK);
    CU_ASSERT_EQUAL(explain.problem, GV_PROBLEM_NONE);
    CU_ASSERT_EQUAL(explain.leg_count, 1);
    CU_ASSERT_STRING_EQUAL(explain.legs[0].key, "regular::m");
    CU_ASSERT_EQUAL(explain.legs[0].decision.candidate_count, 2);
    CU_ASSERT_NOT_EQUAL(explain.legs[0].worker[0], '\0');
    gv_explain_deinit(&explain);
    CU_ASSERT_EQUAL_FATAL(
        gv_explain_init(&explain, &rig.shared, GV_API_CHAT, gv_slice_text("{\"model\":"), none),
        GV_OK);
    CU_ASSERT_EQUAL(explain.problem, GV_PROBLEM_BAD_JSON);
    gv_explain_deinit(&explain);
    CU_ASSERT_EQUAL(atomic_load(&rig.published), 0);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/proxy", GV_CASE(response_is_relayed_unchanged_with_the_request_id),
         GV_CASE(engines_get_an_id_of_each_attempt_and_clients_get_their_own),
         GV_CASE(engine_gets_the_path_that_it_has), GV_CASE(stream_is_relayed_byte_for_byte),
         GV_CASE(response_to_http_1_0_ends_with_the_connection),
         GV_CASE(body_above_the_limit_gets_413_and_one_at_the_limit_is_served),
         GV_CASE(pipelined_requests_are_answered_in_order_on_one_worker_connection),
         GV_CASE(idle_connection_closed_by_the_worker_is_replaced_silently),
         GV_CASE(disconnect_ends_the_request_at_the_worker),
         GV_CASE(incomplete_stream_ends_with_an_error_event),
         GV_CASE(worker_without_a_first_byte_gets_the_client_a_504),
         GV_CASE(client_that_does_not_read_pauses_the_worker),
         GV_CASE(refused_connection_is_retried_at_another_worker),
         GV_CASE(refused_connection_without_another_worker_gets_502),
         GV_CASE(response_503_is_retried_at_another_worker_or_relayed),
         GV_CASE(connection_closed_before_the_first_token_is_retried),
         GV_CASE(error_explains_why_no_worker_can_serve_the_request),
         GV_CASE(probes_local_paths_and_api_keys), GV_CASE(drain_waits_for_the_last_request),
         GV_CASE(explain_decides_like_a_request_and_records_nothing))
