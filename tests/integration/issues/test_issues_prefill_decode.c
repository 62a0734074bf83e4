/*
 * test_issues_prefill_decode.c - problems that users of LLM routers have reported with separate
 * prefill and decode workers: legs that wait for each other for minutes, fields that clients can
 * forge, incomplete answers. The comments name the public issue.
 *
 * The engines here wait a minute for the other leg, so a test fails unless the router ends that
 * leg.
 */
#include "support/harness.h"

static const char *const patient[] = {"--pd-timeout-ms", "55000", NULL};
static const char *const one_attempt[] = {"--disable-retries", NULL};

static struct gv_world_worker *prefill; /* the first of them */
static struct gv_world_worker *decode;  /* the first of them */

static void add_engines(int prefills, int decodes)
{
    gv_world_init(&world, 0, patient);
    for (int i = 0; i < prefills; i++) {
        gv_world_add_worker(&world, "prefill");
    }
    for (int i = 0; i < decodes; i++) {
        gv_world_add_worker(&world, "decode");
    }
    prefill = &world.workers[0];
    decode = &world.workers[prefills];
}

static struct gv_world_node *start(int prefills, int decodes, const char *const *flags)
{
    add_engines(prefills, decodes);
    return gv_world_add_ready_node(&world, flags);
}

/* Has the engine aborted every request that it got? A leg may be ended before its request is sent.
 */
static bool gave_up_all(struct gv_world_worker *worker)
{
    return gv_world_stat(worker, "in_flight") == 0 &&
           gv_world_stat(worker, "aborted") == gv_world_stat(worker, "requests");
}

/*
 * One leg fails in each of these ways. The other must be ended at once, and the failure counted.
 * The closed connection comes first, while no connection is pooled: on a pooled one it would count
 * as a stale connection, and the request would be repeated.
 */
static void fail_leg(struct gv_world_worker *failing, struct gv_world_worker *other)
{
    static const char *const faults[] = {
        "{\"kind\":\"close_before_head\"}",
        "{\"kind\":\"bad_http\"}",
        "{\"kind\":\"error\",\"status\":500}",
    };
    struct gv_world_node *node = start(1, 1, one_attempt);
    for (int i = 0; i < 3; i++) {
        gv_world_fault(failing, faults[i]);
        struct gv_reply reply = gv_talk_finish(gv_world_send_chat(node, "tell me", i % 2 == 0));
        if (reply.status != 500) {
            CU_ASSERT_EQUAL(reply.status, 502);
        }
        CU_ASSERT_TRUE(reply.whole);
        CU_ASSERT_TRUE(gv_world_await_load(node, other->url, 0));
        GV_AWAIT(gave_up_all(other));
    }
    char counter[160];
    snprintf(counter, sizeof counter,
             "gv_upstream_errors_total{worker=\"%s\",cause=\"closed\"} 1\n", failing->url);
    CU_ASSERT_TRUE(gv_world_has_metric(node, counter));
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* sglang#9726, vllm-project/aibrix#2289: prefill had failed without a message, and decode waited
 * for it for ten minutes. */
static void a_failed_prefill_ends_decode_at_once_and_is_counted(void)
{
    fail_leg(&world.workers[0], &world.workers[1]);
}

/* sglang#29482: decode had failed, and the router waited for prefill for 1800 s. */
static void a_failed_decode_ends_prefill_at_once_and_is_counted(void)
{
    fail_leg(&world.workers[1], &world.workers[0]);
}

/* sglang#29482 also asks for this: the pair is retried with another decode worker. */
static void a_failed_decode_worker_is_replaced_for_the_same_request(void)
{
    struct gv_world_node *node = start(1, 2, NULL);
    gv_process_kill(&decode[0].process);
    for (int i = 0; i < 20; i++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, i, NULL), 200);
    }
    CU_ASSERT_EQUAL(gv_world_stat(&decode[1], "finished"), 20);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* sglang#39428: clients could send bootstrap hosts and rooms of their own to decode workers. */
static void bootstrap_fields_of_a_client_never_reach_an_engine(void)
{
    static const char *const forged[] = {
        ("\"bootstrap_host\":\"evil.example\",\"bootstrap_port\":7000000077,\"bootstrap_room\":"
         "7000000077,"),
        "\"bootstrap_room\":7000000077,\"bootstrap_room\":70000000771,",
        "\"bootstrap\\u005froom\":7000000077,\"\\u0062ootstrap_host\":\"evil.example\",",
        "\"bootstrap_room\":[7000000077],\"bootstrap_host\":[\"evil.example\"],",
        "\"bootstrap_room\" : null , \"bootstrap_port\"\n:\t7000000077 ,",
    };
    struct gv_world_node *node = start(1, 1, one_attempt);
    for (size_t i = 0; i < sizeof forged / sizeof forged[0]; i++) {
        char body[600];
        snprintf(body, sizeof body,
                 "{\"model\":\"mock-model\",%s\"messages\":[{\"role\":\"user\",\"content\":\"go\"}]"
                 "}",
                 forged[i]);
        CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/chat/completions", NULL, body),
                        200);
        for (size_t w = 0; w < world.worker_count; w++) {
            struct gv_reply reply =
                gv_talk_ask(world.workers[w].port, "GET", "/_mock/stats", NULL, NULL);
            GV_ASSERT_CONTAINS(reply.body, "bootstrap_room");
            GV_ASSERT_LACKS(reply.body, "7000000077"); /* too long for one of our ports */
            GV_ASSERT_LACKS(reply.body, "evil");
            GV_ASSERT_LACKS(reply.body, "\\\\u00");
        }
    }
    gv_world_end(&world);
}

/* The text of an answer from "usage" on. */
static void usage_of(const struct gv_reply *reply, char *usage, size_t size)
{
    const char *at = strstr(reply->body, "\"usage\":");
    snprintf(usage, size, "%s", at == NULL ? "" : at);
}

/* Send a request directly to an engine, as one leg of a pair in room 5. */
static int send_half(const struct gv_world_worker *engine, const char *prompt)
{
    char body[1500];
    snprintf(body, sizeof body,
             "{\"model\":\"mock-model\",\"max_tokens\":4,\"bootstrap_host\":\"127.0.0.1\","
             "\"bootstrap_port\":%u,\"bootstrap_room\":5,\"messages\":[{\"role\":\"user\","
             "\"content\":\"%s\"}]}",
             (unsigned)prefill->bootstrap_port, prompt);
    return gv_talk_post_with(engine->port, CHAT, JSON, body);
}

/* sglang#10513: with separate prefill and decode workers, usage had no prompt_tokens_details. */
static void usage_is_passed_on_unchanged(void)
{
    struct gv_world_node *node = start(1, 1, NULL);
    char prompt[900];
    char routed[600];
    char direct[600];
    gv_world_prompt(prompt, sizeof prompt, 3);
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 3, NULL), 200);

    int fd = gv_world_send_chat(node, prompt, false);
    struct gv_reply reply = gv_talk_read(fd);
    usage_of(&reply, routed, sizeof routed);
    GV_ASSERT_THAT(gv_reply_number(&reply, "cached_tokens"), >, 0);
    close(fd);

    int side = send_half(prefill, prompt);
    fd = send_half(decode, prompt);
    reply = gv_talk_read(fd);
    usage_of(&reply, direct, sizeof direct);
    CU_ASSERT_EQUAL(reply.status, 200);
    close(fd);
    close(side);
    GV_ASSERT_CONTAINS(direct, "prompt_tokens_details");
    CU_ASSERT_STRING_EQUAL(routed, direct);
    gv_world_end(&world);
}

/* vllm-project/router#113: streams did not work with separate prefill and decode workers. */
static void a_stream_of_a_pair_is_passed_on_token_by_token(void)
{
    struct gv_world_node *node = start(1, 1, NULL);
    char seen[8192];
    int fd = gv_world_send_chat(node, "tell me", true);
    struct gv_reply reply = gv_talk_finish(fd);
    CU_ASSERT_TRUE(reply.whole);
    GV_ASSERT_CONTAINS(reply.head, "text/event-stream");
    GV_ASSERT_CONTAINS(reply.body, "data: [DONE]\n\n");

    gv_world_fault(decode, "{\"kind\":\"hang_mid_stream\",\"after_bytes\":600}");
    fd = gv_world_send_chat(node, "tell me", true);
    CU_ASSERT_TRUE(gv_talk_read_until(fd, "{\"content\":\" the\"}", seen, sizeof seen));
    GV_ASSERT_LACKS(seen, "[DONE]");
    CU_ASSERT_EQUAL(gv_world_stat(decode, "finished"), 1);
    gv_talk_reset(fd);
    CU_ASSERT_TRUE(gv_world_await_stat(decode, "aborted", 1));
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* ai-dynamo/dynamo#14775: after a disconnect before the first token, prefill continued. */
static void a_disconnect_before_the_first_token_ends_both_legs(void)
{
    struct gv_world_node *node = start(1, 1, NULL);
    for (int i = 0; i < 4; i++) {
        gv_world_fault(prefill, "{\"kind\":\"hang_before_head\"}");
        int fd = gv_world_send_chat(node, "tell me", i < 2);
        CU_ASSERT_TRUE(gv_world_await_stat(prefill, "requests", i + 1));
        CU_ASSERT_TRUE(gv_world_await_stat(decode, "requests", i + 1));
        CU_ASSERT_EQUAL(gv_world_load(node, prefill->url), 1);
        CU_ASSERT_EQUAL(gv_world_load(node, decode->url), 1);
        if (i % 2 == 0) {
            close(fd);
        } else {
            gv_talk_reset(fd);
        }
        CU_ASSERT_TRUE(gv_world_await_stat(prefill, "aborted", i + 1));
        CU_ASSERT_TRUE(gv_world_await_stat(decode, "aborted", i + 1));
        CU_ASSERT_TRUE(gv_world_await_idle(&world));
    }
    gv_world_end(&world);
}

/* vllm-project/vllm-ascend#15249: at a low rate all requests went to the first prefill worker. */
static void at_a_low_rate_all_prefill_workers_are_used(void)
{
    struct gv_world_node *node = start(3, 2, NULL);
    for (int i = 0; i < 240; i++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, i, NULL), 200);
    }
    for (size_t i = 0; i < 3; i++) { /* a fair share is 80 */
        GV_ASSERT_THAT(gv_world_stat(&prefill[i], "finished"), >=, 40);
        GV_ASSERT_THAT(gv_world_stat(&prefill[i], "finished"), <=, 120);
    }
    GV_ASSERT_THAT(gv_world_stat(&decode[0], "finished"), >=, 75); /* a fair share is 120 */
    GV_ASSERT_THAT(gv_world_stat(&decode[1], "finished"), >=, 75);
    gv_world_end(&world);
}

/* sglang#27547: prefill load was counted only when decode answered. With slow prefills all loads
 * were 0, and the first worker got everything. */
static void slow_prefills_are_counted_before_their_first_answer(void)
{
    enum {
        CLIENTS = 24
    };
    struct gv_world_node *node = start(2, 1, NULL);
    int fds[CLIENTS];
    gv_world_fault(&prefill[0], NEVER);
    gv_world_fault(&prefill[1], NEVER);
    for (int i = 0; i < CLIENTS; i++) {
        char prompt[900];
        gv_world_prompt(prompt, sizeof prompt, i);
        fds[i] = gv_world_send_chat(node, prompt, true);
        CU_ASSERT_TRUE(gv_world_await_sum(&world, "requests", 2 * (i + 1)));
    }
    CU_ASSERT_EQUAL(gv_world_load(node, prefill[0].url) + gv_world_load(node, prefill[1].url),
                    CLIENTS);
    GV_ASSERT_THAT(gv_world_stat(&prefill[0], "requests"), >=, 7);
    GV_ASSERT_THAT(gv_world_stat(&prefill[1], "requests"), >=, 7);
    for (int i = 0; i < CLIENTS; i++) {
        close(fds[i]);
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* sglang#9926: after hours without requests, a router of pairs failed the first ones. */
static void dead_pooled_connections_of_both_legs_are_replaced_silently(void)
{
    struct gv_world_node *node = start(1, 1, one_attempt);
    for (int i = 0; i < 30; i++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, i, NULL), 200);
        gv_world_order(prefill, "restart");
        gv_world_order(decode, "restart");
    }
    CU_ASSERT_EQUAL(gv_world_stat(decode, "finished"), 30);
    gv_world_end(&world);
}

/* sglang#15473: whatever happens to either leg, no load may stay counted. */
static void after_many_faults_of_pairs_no_load_is_left(void)
{
    enum {
        BATCHES = 6,
        CLIENTS = 30
    };
    static const char *const flags[] = {"--first-byte-timeout-secs",
                                        "0.5",
                                        "--stream-idle-timeout-secs",
                                        "0.5",
                                        "--retry-initial-backoff-ms",
                                        "5",
                                        "--cb-timeout-duration-secs",
                                        "0.2",
                                        NULL};
    static const char *const faults[] = {
        "{\"kind\":\"error\",\"status\":500}",
        "{\"kind\":\"close_before_head\"}",
        "{\"kind\":\"hang_before_head\"}",
        "{\"kind\":\"close_mid_stream\",\"after_bytes\":100}",
        "{\"kind\":\"bad_http\"}",
        "{\"kind\":\"hang_mid_stream\",\"after_bytes\":100}",
    };
    struct gv_world_node *node = start(2, 2, flags);
    int answered = 0;
    for (size_t batch = 0; batch < BATCHES; batch++) {
        int fds[CLIENTS];
        for (size_t i = 0; i < 4; i++) {
            gv_world_order(&world.workers[i], "reset");
            gv_world_fault(&world.workers[i], faults[(batch + i) % 6]);
            gv_world_fault(&world.workers[i], faults[(batch + 2 * i + 3) % 6]);
        }
        for (int i = 0; i < CLIENTS; i++) {
            char prompt[600];
            gv_world_prompt(prompt, sizeof prompt, (int)batch * CLIENTS + i);
            fds[i] = gv_world_send_chat(node, prompt, i % 2 == 0);
        }
        for (int i = 0; i < CLIENTS; i++) {
            if (i % 3 == 1) {
                gv_talk_reset(fds[i]);
                continue;
            }
            struct gv_reply reply = gv_talk_read(fds[i]);
            answered += reply.status == 200 && reply.whole;
            close(fds[i]);
        }
    }
    GV_ASSERT_THAT(answered, >, BATCHES * CLIENTS / 4);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* vllm-project/aibrix#1351: the error was "failed to select worker pair", without a reason. */
static void without_a_decode_worker_the_error_names_pool_and_states(void)
{
    add_engines(1, 1);
    gv_world_fault(decode, "{\"kind\":\"health_down\",\"count\":0}");
    struct gv_world_node *node = gv_world_add_node(&world, NULL);
    GV_AWAIT_THAT(gv_world_number(node, "/grapevine/v1/status", "\"prefill\"", "ready"), ==, 1);
    CU_ASSERT_TRUE_FATAL(gv_world_await_started(node));
    struct gv_reply reply = gv_talk_finish(gv_world_send_chat(node, "tell me", false));
    GV_ASSERT_REPLY(reply, 503, "pool decode, model 'mock-model': 1 of 1 workers");
    GV_ASSERT_LACKS(reply.body, "1 ready");
    GV_ASSERT_CONTAINS(reply.body, "server_selection_failed");
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/readiness"), 503);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "requests"), 0);
    gv_world_order(decode, "reset");
    CU_ASSERT_TRUE(gv_world_await_ready(&world));
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    gv_world_end(&world);
}

/* vllm-project/router#159: API keys were lost with separate prefill and decode workers. Each leg
 * must use the key of its engine, and not the client's. */
static void each_leg_uses_the_key_of_its_own_engine(void)
{
    static const char *const first[] = {"--worker-api-key", "for-prefill", NULL};
    static const char *const second[] = {"--worker-api-key", "for-decode", NULL};
    gv_world_init(&world, 0, first);
    prefill = gv_world_add_worker(&world, "prefill");
    world.worker_flags = second;
    decode = gv_world_add_worker(&world, "decode");
    struct gv_world_node *node = gv_world_add_node(&world, first);
    CU_ASSERT_TRUE_FATAL(gv_world_await_started(node));

    char id[64];
    char path[96];
    const char *client = "Authorization: Bearer client-secret\r\n";
    gv_world_worker_id(node, decode->url, id);
    snprintf(path, sizeof path, "/workers/%s", id);
    CU_ASSERT_EQUAL(
        gv_talk_status(node->port, "PATCH", path, client, "{\"api_key\":\"for-decode\"}"), 202);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));

    char *body = gv_world_chat_body("tell me", false);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/chat/completions", client, body), 200);
    free(body);
    CU_ASSERT_TRUE(gv_world_was_sent(prefill, "[\"Authorization\",\"Bearer for-prefill\"]"));
    CU_ASSERT_TRUE(gv_world_was_sent(decode, "[\"Authorization\",\"Bearer for-decode\"]"));
    CU_ASSERT_FALSE(gv_world_was_sent(prefill, "client-secret"));
    CU_ASSERT_FALSE(gv_world_was_sent(decode, "client-secret"));
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("integration/issues_prefill_decode",
                 GV_CASE(a_failed_prefill_ends_decode_at_once_and_is_counted),
                 GV_CASE(a_failed_decode_ends_prefill_at_once_and_is_counted),
                 GV_CASE(a_failed_decode_worker_is_replaced_for_the_same_request),
                 GV_CASE(bootstrap_fields_of_a_client_never_reach_an_engine),
                 GV_CASE(usage_is_passed_on_unchanged),
                 GV_CASE(a_stream_of_a_pair_is_passed_on_token_by_token),
                 GV_CASE(a_disconnect_before_the_first_token_ends_both_legs),
                 GV_CASE(at_a_low_rate_all_prefill_workers_are_used),
                 GV_CASE(slow_prefills_are_counted_before_their_first_answer),
                 GV_CASE(dead_pooled_connections_of_both_legs_are_replaced_silently),
                 GV_CASE(after_many_faults_of_pairs_no_load_is_left),
                 GV_CASE(without_a_decode_worker_the_error_names_pool_and_states),
                 GV_CASE(each_leg_uses_the_key_of_its_own_engine))
