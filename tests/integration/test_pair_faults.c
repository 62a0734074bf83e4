/*
 * test_pair_faults.c - every fault of either leg of a prefill/decode request, at every stage.
 *
 * Each row is a test: the leg, its fault, and the response that the client gets. After each, no
 * request is in flight, and the same workers serve the next one. Workers that hang are tested with
 * a node that has short timeouts; all others with one that has long timeouts, so that no row
 * depends on the speed of the machine.
 */
#include "support/harness.h"

static const char *const engine_flags[] = {"--pd-timeout-ms", "55000", NULL};
static const char *const long_timeouts[] = {"--disable-retries", "--disable-circuit-breaker", NULL};
static const char *const short_timeouts[] = {"--disable-retries",
                                             "--disable-circuit-breaker",
                                             "--prefill-first-byte-timeout-secs",
                                             "1",
                                             "--decode-first-byte-timeout-secs",
                                             "2",
                                             "--stream-idle-timeout-secs",
                                             "1",
                                             NULL};

static void begin(void)
{
    if (world.node_count > 0) {
        return;
    }
    world.worker_flags = engine_flags;
    gv_world_add_worker(&world, "prefill");
    gv_world_add_worker(&world, "decode");
    gv_world_add_node(&world, long_timeouts);
    gv_world_add_node(&world, short_timeouts);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
}

/* Inject `fault` into `leg`: the client gets `status` or `other`, as a whole response or a cut one.
 */
static void fail(int leg, const char *fault, int status, int other, bool whole)
{
    begin();
    bool hangs = strstr(fault, "hang") != NULL;
    gv_world_fault(&world.workers[leg], fault);
    int fd = gv_world_send_chat(&world.nodes[hangs ? 1 : 0], "tell me", true);
    struct gv_reply reply = gv_talk_finish(fd);
    if (reply.status != status) {
        CU_ASSERT_EQUAL(reply.status, other);
    }
    CU_ASSERT_EQUAL(reply.whole, whole);
    CU_ASSERT_NOT_EQUAL(reply.is_cut, whole);
    GV_AWAIT(gv_talk_accepts(world.workers[leg].port));
    gv_world_order(&world.workers[leg], "reset");
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    fd = gv_world_send_chat(&world.nodes[0], "tell me more", true);
    reply = gv_talk_finish(fd);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_TRUE(reply.whole);
}

/* "count":0 repeats a fault until the reset, because an idle connection that closes is replaced
 * once. A fault of prefill after the first byte of decode has no effect: these rows allow two
 * results. */
#define ROWS(X)                                                                                    \
    X(prefill_refuses, 0, "refuse\",\"ms\":200", 502, 502, true)                                   \
    X(prefill_answers_400, 0, "error\",\"status\":400", 400, 400, true)                            \
    X(prefill_answers_429, 0, "error\",\"status\":429", 429, 429, true)                            \
    X(prefill_answers_500, 0, "error\",\"status\":500", 502, 502, true)                            \
    X(prefill_answers_503, 0, "error\",\"status\":503", 502, 502, true)                            \
    X(prefill_hangs_before_its_head, 0, "hang_before_head\"", 504, 504, true)                      \
    X(prefill_closes_before_its_head, 0, "close_before_head\",\"count\":0", 502, 502, true)        \
    X(prefill_hangs_in_its_response, 0, "hang_mid_stream\",\"after_bytes\":10", 200, 504, true)    \
    X(prefill_closes_in_its_response, 0, "close_mid_stream\",\"after_bytes\":10", 200, 502, true)  \
    X(prefill_sends_invalid_http, 0, "bad_http\"", 502, 502, true)                                 \
    X(prefill_sends_an_invalid_length, 0, "garbage_length\"", 200, 502, true)                      \
    X(decode_refuses, 1, "refuse\",\"ms\":200", 502, 502, true)                                    \
    X(decode_answers_400, 1, "error\",\"status\":400", 400, 400, true)                             \
    X(decode_answers_429, 1, "error\",\"status\":429", 429, 429, true)                             \
    X(decode_answers_500, 1, "error\",\"status\":500", 500, 500, true)                             \
    X(decode_answers_503, 1, "error\",\"status\":503", 503, 503, true)                             \
    X(decode_hangs_before_its_head, 1, "hang_before_head\"", 504, 504, true)                       \
    X(decode_closes_before_its_head, 1, "close_before_head\",\"count\":0", 502, 502, true)         \
    X(decode_hangs_in_its_first_event, 1, "hang_mid_stream\",\"after_bytes\":10", 504, 504, true)  \
    X(decode_closes_in_its_response, 1, "close_mid_stream\",\"after_bytes\":800", 200, 200, false) \
    X(decode_sends_invalid_http, 1, "bad_http\"", 502, 502, true)                                  \
    X(decode_sends_an_invalid_length, 1, "garbage_length\"", 502, 502, true)

#define TEST(name, leg, fault, status, other, whole)                                               \
    static void name(void)                                                                         \
    {                                                                                              \
        fail(leg, "{\"kind\":\"" fault "}", status, other, whole);                                 \
    }
ROWS(TEST)

static const char request_format[] = "{\"text\":\"tell me\",\"return_logprob\":true,%s"
                                     "\"sampling_params\":{\"max_new_tokens\":3}}";
#define MERGED                                                                                     \
    "\"input_token_logprobs\":[[null,101,null],[-0.25,102,null],[-0.5,103,null],[-0.5,201,null]]"

static void input_logprobs_of_both_legs_are_merged(void)
{
    char body[256];
    begin();
    snprintf(body, sizeof body, request_format, "");
    struct gv_reply reply = gv_talk_ask(world.nodes[0].port, "POST", "/generate", NULL, body);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_TRUE(reply.whole);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, MERGED), 1);
    snprintf(body, sizeof body, request_format, "\"stream\":true,");
    reply = gv_talk_ask(world.nodes[0].port, "POST", "/generate", NULL, body);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_TRUE(reply.whole);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, MERGED), 3);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, "data: [DONE]\n\n"), 1);
    reply = gv_talk_ask(world.nodes[0].port, "POST", "/generate", NULL,
                        "{\"text\":[\"one\",\"two\"],\"return_logprob\":true}");
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, MERGED), 2);
    reply = gv_talk_ask(world.nodes[0].port, "POST", "/generate", NULL, "{\"text\":\"tell me\"}");
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, "input_token_logprobs"), 0);
}

static void missing_logprobs_of_prefill_get_prefill_failed(void)
{
    char body[256];
    begin();
    snprintf(body, sizeof body, request_format, "\"stream\":true,");
    gv_world_fault(&world.workers[0], "{\"kind\":\"close_mid_stream\",\"after_bytes\":10}");
    struct gv_reply reply = gv_talk_ask(world.nodes[0].port, "POST", "/generate", NULL, body);
    GV_ASSERT_REPLY(reply, 502, "prefill_failed");
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
}

static void no_request_is_left_at_the_end(void)
{
    begin();
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

#define CASE(name, leg, fault, status, other, whole) GV_CASE(name),
GV_SUITE("integration/pair_faults", ROWS(CASE) GV_CASE(input_logprobs_of_both_legs_are_merged),
         GV_CASE(missing_logprobs_of_prefill_get_prefill_failed),
         GV_CASE(no_request_is_left_at_the_end))
