/* test_api_parity.c - what coding agents send beside chats, through the data path of one loop. */
#include "grapevine/api/api.h"
#include "grapevine/proxy/worker_metrics.h"
#include "support/harness.h"

#define MESSAGES  "/v1/messages"
#define RESPONSES "/v1/responses"
#define QUESTION  "\"messages\":[{\"role\":\"user\",\"content\":\"hi\"}]"

static int post(const char *path, const char *body)
{
    return gv_talk_status(rig.port, "POST", path, NULL, body);
}

static void websocket_handshake_gets_426_on_every_path(void)
{
    static const char *const paths[] = {RESPONSES, "/v1/realtime?model=m", "/version", "/v1/models",
                                        "/health", "/start_profile"};
    static const char *const upgrades[] = {"Connection: Upgrade\r\nUpgrade: websocket\r\n",
                                           "upgrade: h2c, WebSocket\r\nconnection: upgrade\r\n",
                                           "Upgrade: h2c\r\nUpgrade: websocket\r\n"};
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        for (size_t u = 0; u < sizeof upgrades / sizeof upgrades[0]; u++) {
            struct gv_reply reply = gv_talk_ask(rig.port, "GET", paths[i], upgrades[u], NULL);
            GV_ASSERT_HEADER(&reply, "upgrade", "HTTP/1.1");
            GV_ASSERT_REPLY(reply, 426, "by plain HTTP");
        }
    }
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 0);
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "GET", "/version", "Upgrade: h2c\r\n", NULL), 200);
    CU_ASSERT_EQUAL(gv_talk_get(rig.port, RESPONSES), 405);
    gv_rig_stop(&rig);
}

static void thread_is_refused_unless_the_body_has_the_whole_conversation(void)
{
    static const char *const partial[] = {
        "{\"thread\":{\"type\":\"continue\",\"previous_message_id\":\"msg_1\"}," QUESTION "}",
        "{" QUESTION ",\"stream\":true,\"thr\\u0065ad\":{\"previous_message_id\":\"msg_1\"}}",
        "{\"thread\":{\"type\":\"create\"},\"thread\":{\"type\":\"fork\"}," QUESTION "}",
        "{\"thread\":{\"type\":null}," QUESTION "}", "{\"thread\":\"thread_1\"," QUESTION "}"};
    struct gv_fake *fake = gv_rig_start_with(&rig, gv_fake_ok);
    for (size_t i = 0; i < sizeof partial / sizeof partial[0]; i++) {
        struct gv_reply reply =
            gv_talk_ask(rig.port, "POST", MESSAGES "?beta=true", NULL, partial[i]);
        GV_ASSERT_REPLY(
            reply, 400,
            ",\"details\":{\"error_code\":\"thread_unsupported_request\"}},\"type\":\"error\"}");
    }
    CU_ASSERT_EQUAL(atomic_load(&fake->request_count), 0);
    CU_ASSERT_EQUAL(post(MESSAGES, "{\"thread\":{\"type\":\"create\"}," QUESTION "}"), 200);
    CU_ASSERT_EQUAL(post(MESSAGES, "{\"thread\":null," QUESTION "}"), 200);
    CU_ASSERT_EQUAL(post("/v1/chat/completions", partial[0]), 200);
    gv_rig_stop(&rig);
}

/* ---- usage ---- */

static bool reply_with_usage(struct gv_fake *fake, int fd)
{
    gv_fake_answer_json(fd,
                        gv_fake_was_sent(fake, MESSAGES)
                            ? "{\"usage\":{\"input_tokens\":20,\"output_tokens\":7,"
                              "\"cache_creation_input_tokens\":16,\"cache_read_input_tokens\":64}}"
                            : "{\"usage\":{\"input_tokens\":1000,\"input_tokens_details\":{"
                              "\"cached_tokens\":0},\"output_tokens\":30}}");
    return true;
}

static void copy_figures(void *owner, const struct gv_worker_figures *figures)
{
    *(struct gv_worker_figures *)owner = *figures;
}

/* SGLang writes 0 cached tokens into a response also where it was not told to count them. */
static void usage_of_messages_and_responses_is_counted_and_learnt_from(void)
{
    static const char *const kinds[] = {"vllm", "sglang"};
    for (size_t i = 0; i < 2; i++) {
        struct gv_worker_figures figures = {.input_tokens = 0};
        struct gv_fake *fake = gv_rig_init_with(&rig, reply_with_usage);
        rig.config.metrics_max_pairs = 10;
        CU_ASSERT_EQUAL(
            gv_registry_set_metadata(rig.registry, gv_slice_text(fake->url), "m", kinds[i], 0),
            GV_OK);
        gv_rig_start(&rig);
        CU_ASSERT_EQUAL(post(MESSAGES, "{" QUESTION "}"), 200);
        CU_ASSERT_EQUAL(post(RESPONSES, "{\"input\":\"hi\"}"), 200);
        (void)gv_talk_get(rig.port, "/liveness"); /* read after the last request was counted */
        const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
        uint32_t worker = view->workers[0].index;
        gv_worker_metrics_each(view, copy_figures, &figures);
        gv_registry_release(rig.registry, view);
        CU_ASSERT_EQUAL(figures.input_tokens, 1100);
        CU_ASSERT_EQUAL(figures.output_tokens, 37);
        CU_ASSERT(gv_load_reports(rig.load, worker, GV_API_MESSAGES, false));
        CU_ASSERT_EQUAL(gv_load_reports(rig.load, worker, GV_API_RESPONSES, false), i == 0);
        gv_rig_stop(&rig);
    }
}

/* ---- pairs of vLLM ---- */

#define USAGE(rest, read)                                                                          \
    "\"usage\":{\"input_tokens\":" #rest ",\"output_tokens\":1,\"cache_read_input_tokens\":" #read \
    "}"
#define CALL "\"content\":[{\"type\":\"tool_use\",\"input\":{" USAGE(5, 6) "}}],"

static bool reply_as_prefill(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_answer_json(fd, "{" USAGE(936, 64) ",\"kv_transfer_params\":{\"remote_port\":7}}");
    return true;
}

static bool reply_as_decode(struct gv_fake *fake, int fd)
{
    if (!gv_fake_was_sent(fake, "\"stream\":true")) {
        gv_fake_answer_json(fd, "{" CALL USAGE(1, 999) "}");
        return true;
    }
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n"
                    "event: message_delta\ndata: {\"type\":\"message_delta\",\"delta\":{"
                    "\"stop_reason\":\"end_turn\"}," USAGE(
                        1, 999) "}\n\n"
                                "event: message_stop\ndata: {\"type\":\"message_stop\"}\n\n");
    return false;
}

/* Prefill is gv_fakes[0]. */
static void start_pair(void)
{
    static char protocol[] = "vllm";
    gv_rig_init(&rig);
    rig.config.pd_protocol = protocol;
    (void)gv_rig_add_fake_as(&rig, reply_as_prefill, GV_POOL_PREFILL, GV_WORKER_READY);
    (void)gv_rig_add_fake_as(&rig, reply_as_decode, GV_POOL_DECODE, GV_WORKER_READY);
    gv_rig_start(&rig);
}

static void message_of_a_pair_has_the_cached_tokens_of_prefill(void)
{
    start_pair();
    struct gv_reply reply = gv_talk_ask(rig.port, "POST", MESSAGES, NULL, "{" QUESTION "}");
    CU_ASSERT(reply.whole);
    GV_ASSERT_REPLY(reply, 200, "{" CALL USAGE(936, 64) "}");
    reply = gv_talk_ask(rig.port, "POST", MESSAGES, NULL, "{\"stream\":true," QUESTION "}");
    CU_ASSERT(reply.whole);
    GV_ASSERT_REPLY(reply, 200, USAGE(936, 64) "}\n\nevent: message_stop");
    gv_rig_stop(&rig);
}

#define TOKENS "/inference/v1/generate"

static void prefill_computes_one_token_of_a_request_with_token_ids(void)
{
    start_pair();
    CU_ASSERT_EQUAL(post(TOKENS, "{\"token_ids\":[1,2,3],\"sampling_params\":{\"max_tokens\":50,"
                                 "\"min_tokens\":9,\"seed\":4}}"),
                    200);
    CU_ASSERT(
        gv_fake_was_sent(&gv_fakes[0], "{\"max_tokens\":1,\"min_tokens\":0,\"n\":1,\"seed\":4}"));
    CU_ASSERT(gv_fake_was_sent(&gv_fakes[0], "do_remote_decode"));
    CU_ASSERT(gv_fake_was_sent(&gv_fakes[1], "{\"max_tokens\":50,\"min_tokens\":9,\"seed\":4}"));
    CU_ASSERT(gv_fake_was_sent(&gv_fakes[1], "\"remote_port\":7"));
    /* Decode alone can serve these. */
    CU_ASSERT_EQUAL(post(TOKENS, "{\"token_ids\":[1],\"sampling_params\":{\"n\":2}}"), 200);
    CU_ASSERT_EQUAL(post(TOKENS, "{\"token_ids\":[1],\"sampling_params\":{\"prompt_logprobs\":0}}"),
                    200);
    CU_ASSERT_EQUAL(atomic_load(&gv_fakes[0].request_count), 1);
    gv_rig_stop(&rig);
}

/* ---- prefixes ---- */

#define BILLED "{\"system\":\"x-anthropic-billing-header: cch=1;\\nBe brief\"," QUESTION "}"

static void no_worker_gets_the_billing_line_of_a_message(void)
{
    start_pair();
    CU_ASSERT_EQUAL(post(MESSAGES "?beta=true", BILLED), 200);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT(gv_fake_was_sent(&gv_fakes[i], "\"Be brief\""));
        CU_ASSERT_FALSE(gv_fake_was_sent(&gv_fakes[i], "billing"));
    }
    CU_ASSERT_EQUAL(post(MESSAGES "/count_tokens", BILLED), 200);
    CU_ASSERT(gv_fake_was_sent(&gv_fakes[1], "count_tokens"));
    CU_ASSERT_FALSE(gv_fake_was_sent(&gv_fakes[1], "billing"));
    CU_ASSERT_EQUAL(post("/tokenize", BILLED), 200);
    CU_ASSERT(gv_fake_was_sent(&gv_fakes[1], BILLED));
    gv_rig_stop(&rig);
}

/* A body is the three texts of a row, with the number of the turn and the growing conversation
 * between them. */
static void conversations_stay_with_their_workers_on_every_path(void)
{
    static const char *const rows[][4] = {
        {TOKENS, "{\"request_id\":\"", "\",\"token_ids\":[", "0],\"sampling_params\":{}}"},
        {"/infill", "{\"input_suffix\":\"", "\",\"prompt\":\"a\",\"input_prefix\":\"", "\"}"},
        {"/infill", "{\"input_prefix\":\"", "\",\"input_extra\":[{\"text\":\"", "\"}]}"},
        {MESSAGES, "{\"system\":\"x-anthropic-billing-header: cch=", ";", "\"," QUESTION "}"}};
    gv_rig_init(&rig);
    for (int i = 0; i < 3; i++) {
        (void)gv_rig_add_fake(&rig, gv_fake_ok);
    }
    gv_rig_start(&rig);
    for (int conversation = 0; conversation < 16; conversation++) {
        const char *const *row = rows[conversation % 4];
        char first[128] = "";
        for (int turn = 0; turn < 6; turn++) {
            char body[8192];
            char worker[128] = "";
            size_t len = (size_t)snprintf(body, sizeof body, "%s%d%s", row[1], turn, row[2]);
            for (int i = 0; i < 300 + 20 * turn; i++) {
                len +=
                    (size_t)snprintf(body + len, sizeof body - len, "%d,", conversation * 1000 + i);
            }
            snprintf(body + len, sizeof body - len, "%s", row[3]);
            struct gv_reply reply = gv_talk_ask(rig.port, "POST", row[0], NULL, body);
            CU_ASSERT(
                gv_reply_header(&reply, "x-grapevine-worker", turn == 0 ? first : worker, 128));
            if (turn != 0) {
                CU_ASSERT_STRING_EQUAL(worker, first);
            }
            GV_ASSERT_REPLY(reply, 200, "{}");
        }
    }
    gv_rig_stop(&rig);
}

/* Editors' plugins for /infill name no model. */
static void of_several_models_any_serves_infill_but_none_token_ids(void)
{
    gv_rig_init(&rig);
    for (int i = 0; i < 2; i++) {
        struct gv_slice url = gv_slice_text(gv_rig_add_fake(&rig, gv_fake_ok)->url);
        CU_ASSERT_EQUAL(gv_registry_set_metadata(rig.registry, url, i == 0 ? "a" : "b", "", 0),
                        GV_OK);
    }
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(post("/infill", "{\"input_prefix\":\"a\",\"input_suffix\":\"b\"}"), 200);
    CU_ASSERT_EQUAL(post(TOKENS, "{\"token_ids\":[1]}"), 400);
    gv_rig_stop(&rig);
}

GV_SUITE("api_parity", GV_CASE(prefill_computes_one_token_of_a_request_with_token_ids),
         GV_CASE(no_worker_gets_the_billing_line_of_a_message),
         GV_CASE(conversations_stay_with_their_workers_on_every_path),
         GV_CASE(of_several_models_any_serves_infill_but_none_token_ids),
         GV_CASE(websocket_handshake_gets_426_on_every_path),
         GV_CASE(thread_is_refused_unless_the_body_has_the_whole_conversation),
         GV_CASE(usage_of_messages_and_responses_is_counted_and_learnt_from),
         GV_CASE(message_of_a_pair_has_the_cached_tokens_of_prefill))
