/*
 * test_pair_turns.c - prefill/decode with vLLM: prefill first, then decode with the parameters it
 * returned.
 */
#include "support/harness.h"

static const char *const engine_flags[] = {"--pd-protocol", "vllm", NULL};
static const char *const no_retries[] = {"--pd-protocol", "vllm", "--disable-retries", NULL};
static const char *const three_retries[] = {"--pd-protocol", "vllm", "--retry-max-retries", "3",
                                            NULL};
static const char *const short_timeouts[] = {"--pd-protocol",
                                             "vllm",
                                             "--disable-retries",
                                             "--prefill-first-byte-timeout-secs",
                                             "1",
                                             "--decode-first-byte-timeout-secs",
                                             "1",
                                             NULL};

#define FORGED                                                                                     \
    "{\"kv_transfer_params\":{\"evil\":1},\"stream\":%s,\"max_tokens\":5,%s\"messages\":["         \
    "{\"role\":\"user\",\"content\":\"tell me\"}]}"

static struct gv_world_worker *prefill;
static struct gv_world_worker *decode;

static struct gv_world_node *start(const char *const *flags)
{
    gv_world_init(&world, 0, engine_flags);
    prefill = gv_world_add_worker(&world, "prefill");
    decode = gv_world_add_worker(&world, "decode");
    return gv_world_add_ready_node(&world, flags);
}

static void decode_gets_the_kv_transfer_params_of_prefill(void)
{
    struct gv_world_node *node = start(no_retries);
    for (int i = 0; i < 2; i++) {
        char body[256];
        snprintf(body, sizeof body, FORGED, i == 0 ? "true" : "false",
                 i == 0 ? "\"stream_options\":{\"include_usage\":true}," : "");
        struct gv_reply reply = gv_talk_ask(node->port, "POST", CHAT, NULL, body);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_TRUE(reply.whole);
        CU_ASSERT_EQUAL(gv_reply_number(&reply, "completion_tokens"), 5);
        CU_ASSERT_EQUAL(strstr(reply.body, "data: [DONE]") != NULL, i == 0);
        GV_ASSERT_LACKS(reply.body, "kv_transfer_params");
        CU_ASSERT_TRUE(gv_world_was_sent(prefill, "do_remote_decode"));
        CU_ASSERT_FALSE(gv_world_was_sent(prefill, "evil"));
        CU_ASSERT_FALSE(gv_world_was_sent(prefill, "bootstrap_room"));
        CU_ASSERT_TRUE(gv_world_was_sent(decode, "remote_engine_id"));
        CU_ASSERT_FALSE(gv_world_was_sent(decode, "evil"));
        CU_ASSERT_EQUAL(gv_world_stat(prefill, "output_tokens"), i + 1);
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* Decode reports all tokens that it was handed as cached; here only the repeated prompt was. */
static void cached_tokens_are_those_that_prefill_had(void)
{
    static const char body[] =
        "{\"stream\":%s,\"max_tokens\":3,\"stream_options\":{\"include_usage\":true},\"messages\":["
        "{\"role\":\"user\",\"content\":\"%s\"}]}";
    static const char *const never_alone[] = {"--pd-protocol", "vllm", "--pd-skip-prefill-tokens",
                                              "0", NULL};
    struct gv_world_node *node = start(never_alone);
    char prompt[2049];
    memset(prompt, 'a', sizeof prompt - 1);
    prompt[sizeof prompt - 1] = '\0';
    for (int i = 0; i < 3; i++) {
        char text[4096];
        snprintf(text, sizeof text, body, i == 1 ? "true" : "false", prompt);
        struct gv_reply reply = gv_talk_ask(node->port, "POST", CHAT, NULL, text);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_TRUE(reply.whole);
        long cached = gv_reply_number(&reply, "cached_tokens");
        if (i == 0) {
            CU_ASSERT_EQUAL(cached, 0);
        } else {
            GV_ASSERT_THAT(cached, >, 0);
        }
        GV_ASSERT_THAT(cached, <, gv_reply_number(&reply, "prompt_tokens"));
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* The response of prefill has one kv_transfer_params for all prompts of a batch. Those of one
 * prompt must not be used for the others. */
static void kv_transfer_params_are_used_for_one_prompt_and_not_for_a_batch(void)
{
    static const char *const prompts[] = {"[\"tell me\"]", "[\"tell me\",\"tell us\"]"};
    struct gv_world_node *node = start(no_retries);
    for (int i = 0; i < 2; i++) {
        char body[128];
        snprintf(body, sizeof body, "{\"prompt\":%s,\"max_tokens\":5}", prompts[i]);
        CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/completions", NULL, body), 200);
        CU_ASSERT_TRUE(gv_world_was_sent(prefill, "do_remote_decode"));
        CU_ASSERT_EQUAL(gv_world_stat(prefill, "requests"), 1); /* it would compute in vain */
        CU_ASSERT_EQUAL(gv_world_was_sent(decode, "remote_engine_id"), i == 0);
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* Inject `fault` into `worker`: the client gets `status`, and decode has got `decodes` requests in
 * all.
 */
static void fails(struct gv_world_node *node, struct gv_world_worker *worker, const char *fault,
                  int status, long decodes)
{
    gv_world_fault(worker, fault);
    int fd = gv_world_send_chat(node, "tell me", true);
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, status);
    gv_world_order(worker, "reset");
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    CU_ASSERT_EQUAL(gv_world_stat(decode, "requests"), decodes);
}

static void decode_is_not_asked_when_prefill_fails(void)
{
    struct gv_world_node *node = start(no_retries);
    fails(node, prefill, "{\"kind\":\"error\",\"status\":400,\"count\":0}", 400, 0);
    fails(node, prefill, "{\"kind\":\"error\",\"status\":429,\"count\":0}", 429, 0);
    fails(node, prefill, "{\"kind\":\"error\",\"status\":500,\"count\":0}", 502, 0);
    fails(node, prefill, "{\"kind\":\"close_before_head\",\"count\":0}", 502, 0);
    fails(node, prefill, "{\"kind\":\"close_mid_stream\",\"after_bytes\":10,\"count\":0}", 502, 0);
    fails(node, prefill, "{\"kind\":\"garbage_length\",\"count\":0}", 502, 0);
    gv_world_end(&world);
    node = start(short_timeouts);
    fails(node, prefill, "{\"kind\":\"hang_before_head\",\"count\":0}", 504, 0);
    gv_world_end(&world);
}

static void failed_decode_after_a_successful_prefill_is_reported(void)
{
    struct gv_world_node *node = start(no_retries);
    fails(node, decode, "{\"kind\":\"error\",\"status\":500,\"count\":0}", 500, 0);
    fails(node, decode, "{\"kind\":\"close_before_head\",\"count\":0}", 502, 0);
    fails(node, decode, "{\"kind\":\"bad_http\",\"count\":0}", 502, 0);
    CU_ASSERT_EQUAL(gv_world_stat(prefill, "finished"), 3);
    gv_world_end(&world);
    node = start(short_timeouts);
    fails(node, decode, "{\"kind\":\"hang_before_head\",\"count\":0}", 504, 0);
    gv_world_end(&world);
}

static void retry_begins_with_prefill(void)
{
    struct gv_world_node *node = start(three_retries);
    fails(node, prefill, "{\"kind\":\"error\",\"status\":429,\"count\":1}", 200, 1);
    fails(node, decode, "{\"kind\":\"error\",\"status\":429,\"count\":2}", 200, 0);
    GV_ASSERT_THAT(gv_world_stat(prefill, "finished"), >=, 2);
    gv_world_end(&world);
}

static void disconnect_during_prefill_cancels_it_and_decode_is_not_asked(void)
{
    struct gv_world_node *node = start(no_retries);
    gv_world_fault(prefill, "{\"kind\":\"hang_before_head\",\"count\":0}");
    int fd = gv_world_send_chat(node, "tell me", true);
    CU_ASSERT_TRUE(gv_world_await_stat(prefill, "in_flight", 1));
    close(fd);
    CU_ASSERT_TRUE(gv_world_await_stat(prefill, "aborted", 1));
    CU_ASSERT_EQUAL(gv_world_stat(decode, "requests"), 0);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

GV_SUITE("integration/pair_turns", GV_CASE(decode_gets_the_kv_transfer_params_of_prefill),
         GV_CASE(cached_tokens_are_those_that_prefill_had),
         GV_CASE(kv_transfer_params_are_used_for_one_prompt_and_not_for_a_batch),
         GV_CASE(decode_is_not_asked_when_prefill_fails),
         GV_CASE(failed_decode_after_a_successful_prefill_is_reported),
         GV_CASE(retry_begins_with_prefill),
         GV_CASE(disconnect_during_prefill_cancels_it_and_decode_is_not_asked))
