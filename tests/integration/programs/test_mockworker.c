/*
 * test_mockworker.c - mockworker answers like a real engine, and its faults work. The other
 * integration tests and the demo rely on this.
 */
#include "support/harness.h"
#include <pthread.h>

#define LONG_PROMPT                                                                                \
    "A vine climbs along a wall and bears its fruit late in the warm light of autumn, as it did "  \
    "the year before and the year before that, whoever came to look."

static const char chat[] =
    "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"" LONG_PROMPT "\"}]}";
static const char stream[] =
    "{\"model\":\"m\",\"stream\":true,\"max_tokens\":3,\"stream_options\":{\"include_usage\":true},"
    "\"messages\":[{\"role\":\"user\",\"content\":\"hello\"}]}";

struct engines {
    struct gv_process process;
    uint16_t ports[4]; /* from the line that it prints when it is ready */
    uint16_t bootstrap;
};

/* Start mockworker with `flags` (NULL-terminated) and read its ports. */
static void start(struct engines *engines, const char *const *flags)
{
    const char *argv[GV_PROCESS_ARGS_MAX] = {"mockworker", "--port", "0", "--bootstrap-port", "0"};
    char line[512];
    size_t count = 5;
    for (size_t i = 0; flags[i] != NULL; i++) {
        argv[count++] = flags[i];
    }
    memset(engines, 0, sizeof *engines);
    if (!gv_process_start(&engines->process, "mockworker", argv) ||
        !gv_process_await(&engines->process, "ready on", line, sizeof line)) {
        exit(2);
    }
    char *bootstrap = strstr(line, " bootstrap ");
    if (bootstrap != NULL) {
        engines->bootstrap = (uint16_t)atoi(bootstrap + sizeof " bootstrap " - 1);
        *bootstrap = '\0';
    }
    size_t i = 0;
    for (char *at = strchr(line, ':'); at != NULL && i < 4; at = strchr(at + 1, ':')) {
        if (at[1] != ' ') { /* not the colon of "mockworker:" */
            engines->ports[i++] = (uint16_t)atoi(at + 1);
        }
    }
}

static const char *const quick[] = {"--speed", "0", "--model", "m,n", "--count", "2", NULL};

static void order(const struct engines *engines, const char *fault)
{
    CU_ASSERT_EQUAL(gv_talk_status(engines->ports[0], "POST", "/_mock/fault", NULL, fault), 200);
}

static long stat_of(uint16_t port, const char *name)
{
    struct gv_reply reply = gv_talk_ask(port, "GET", "/_mock/stats", NULL, NULL);
    return gv_reply_number(&reply, name);
}

static void a_repeated_prompt_is_cached_until_a_flush(void)
{
    struct engines engines;
    struct gv_reply reply;
    start(&engines, quick);
    const long expected[] = {0, 32, 0};
    for (int i = 0; i < 3; i++) {
        if (i == 2) {
            CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", "/flush_cache", NULL, NULL),
                            200);
        }
        reply = gv_talk_ask(engines.ports[0], "POST", CHAT, NULL, chat);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_EQUAL(gv_reply_number(&reply, "cached_tokens"), expected[i]);
        CU_ASSERT_EQUAL(gv_reply_number(&reply, "completion_tokens"), 8);
        GV_ASSERT_CONTAINS(reply.body, "\"finish_reason\":\"stop\"");
    }
    reply = gv_talk_ask(engines.ports[1], "POST", CHAT, NULL, chat); /* a cache of its own */
    CU_ASSERT_EQUAL(gv_reply_number(&reply, "cached_tokens"), 0);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

/* How many tokens of a completion with these `members` an engine loads from the shared store. */
static long loaded_by(uint16_t port, const char *members)
{
    char body[512];
    (void)snprintf(body, sizeof body, "{%s,\"prompt\":\"" LONG_PROMPT "\"}", members);
    long before = stat_of(port, "loaded_tokens");
    CU_ASSERT_EQUAL(gv_talk_status(port, "POST", "/v1/completions", NULL, body), 200);
    return stat_of(port, "loaded_tokens") - before;
}

static void a_shared_store_outlives_engines_and_keeps_models_and_salts_apart(void)
{
    static const char plain[] = "\"model\":\"m\"";
    static const struct {
        const char *store, *members;
        long loaded;
    } rows[] = {{"{}", plain, 32},
                {"{\"failed\":true}", plain, 0},
                {"{\"delay_us_per_token\":10}", plain, 32},
                {"{}", "\"model\":\"n\"", 0},
                {"{}", "\"model\":\"m\",\"cache_salt\":\"a\"", 0},
                {"{}", "\"model\":\"m\",\"cache_salt\":\"a\"", 32},
                {"{}", plain, 0}}; /* the two others have evicted it */
    for (int is_vllm = 0; is_vllm < 2; is_vllm++) {
        struct engines engines;
        start(&engines, ARGS("--speed", "0", "--count", "2", "--model", "m,n", "--kind",
                             is_vllm ? "vllm" : "sglang", "--shared-store-tokens", "64"));
        CU_ASSERT_EQUAL(loaded_by(engines.ports[0], plain), 0);
        uint16_t port = engines.ports[1];
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            CU_ASSERT_EQUAL(gv_talk_status(port, "POST", "/_mock/restart", NULL, NULL), 200);
            CU_ASSERT_EQUAL(gv_talk_status(port, "POST", "/_mock/store", NULL, rows[i].store), 200);
            CU_ASSERT_EQUAL(loaded_by(port, rows[i].members), rows[i].loaded);
        }
        CU_ASSERT_EQUAL(stat_of(port, "computed_tokens"), stat_of(port, "prompt_tokens") - 3 * 32);
        CU_ASSERT(gv_process_end(&engines.process));
    }
}

static void hidden_cached_tokens_are_counted_until_a_restart(void)
{
    struct engines engines;
    struct gv_reply reply;
    start(&engines, ARGS("--speed", "0", "--kind", "vllm"));
    for (int i = 0; i < 2; i++) {
        reply = gv_talk_ask(engines.ports[0], "POST", "/v1/completions", NULL,
                            "{\"model\":\"mock-model\",\"prompt\":\"" LONG_PROMPT "\"}");
        CU_ASSERT_EQUAL(reply.status, 200);
        GV_ASSERT_LACKS(reply.body, "cached_tokens");
    }
#define HITS "\nvllm:prefix_cache_hits_total{engine=\"0\",model_name=\"mock-model\"} "
    reply = gv_talk_ask(engines.ports[0], "GET", "/metrics", NULL, NULL);
    GV_ASSERT_CONTAINS(reply.body, HITS "32.0\n");
    CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", "/_mock/restart", NULL, NULL), 200);
    reply = gv_talk_ask(engines.ports[0], "GET", "/metrics", NULL, NULL);
    GV_ASSERT_CONTAINS(reply.body, HITS "0.0\n");
    CU_ASSERT(gv_process_end(&engines.process));
}

static void a_stream_has_chunks_then_usage_then_done(void)
{
    struct engines engines;
    char type[64] = "";
    start(&engines, quick);
    struct gv_reply reply = gv_talk_ask(engines.ports[0], "POST", CHAT, NULL, stream);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_reply_header(&reply, "content-type", type, sizeof type));
    GV_ASSERT_CONTAINS(type, "text/event-stream");
    CU_ASSERT(reply.whole);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, "\"object\":\"chat.completion.chunk\""), 6);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, "\"delta\":{\"content\":"), 3);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, "\"finish_reason\":\"length\""), 1);
    CU_ASSERT_EQUAL(gv_reply_number(&reply, "completion_tokens"), 3);
    const char *usage = strstr(reply.body, "\"choices\":[],\"usage\":{");
    const char *done = strstr(reply.body, "data: [DONE]\n\n");
    CU_ASSERT_PTR_NOT_NULL_FATAL(usage);
    CU_ASSERT_PTR_NOT_NULL_FATAL(done);
    GV_ASSERT_THAT(usage, <, done);
    CU_ASSERT_EQUAL(strlen(done), 14);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

static void every_endpoint_of_an_engine_answers(void)
{
    static const struct {
        const char *path;
        const char *body; /* NULL: GET */
        const char *holds;
    } rows[] = {
        {"/health", NULL, ""},
        {"/health_generate", NULL, ""},
        {"/v1/models", NULL, "\"owned_by\":\"sglang\""},
        {"/get_model_info", NULL, "\"model_path\":\"m\""},
        {"/model_info", NULL, "\"is_generation\":true"},
        {"/get_server_info", NULL, "\"disaggregation_mode\":\"null\""},
        {"/server_info", NULL, "\"max_total_num_tokens\":524288"},
        {"/v1/loads", NULL, "\"num_running_reqs\":0"},
        {"/metrics", NULL, "sglang:num_queue_reqs"},
        {"/v1/completions", "{\"prompt\":[\"a\",\"b\"],\"max_tokens\":2}", "\"index\":1"},
        {"/generate", "{\"text\":\"a\",\"return_logprob\":true}", "\"input_token_logprobs\":["},
        {"/v1/embeddings", "{\"input\":\"a\"}", "\"embedding\":["},
        {"/v1/rerank", "{\"query\":\"q\",\"documents\":[\"a\",\"b\"]}", "\"document\":\"b\""},
        {"/rerank", "{\"query\":\"q\",\"documents\":[\"a\"]}", "\"score\":1.0"},
        {"/v1/classify", "{\"input\":\"a\"}", "\"label\":\"LABEL_0\""},
        {"/abort_request", "{\"rid\":\"none\"}", ""},
    };
    struct engines engines;
    start(&engines, quick);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_reply reply = gv_talk_ask(engines.ports[0], rows[i].body == NULL ? "GET" : "POST",
                                            rows[i].path, NULL, rows[i].body);
        GV_ASSERT_REPLY(reply, 200, rows[i].holds);
    }
    CU_ASSERT_EQUAL(gv_talk_get(engines.ports[0], "/nowhere"), 404);
    CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", CHAT, NULL, "{"), 400);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

static void a_fault_applies_to_its_count_of_requests(void)
{
    struct engines engines;
    start(&engines, quick);
    order(&engines, "{\"kind\":\"error\",\"count\":2,\"status\":429}");
    const int expected[] = {429, 429, 200};
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", CHAT, NULL, chat), expected[i]);
    }
    order(&engines, "{\"kind\":\"health_down\"}");
    CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", CHAT, NULL, chat),
                    200); /* not a health check */
    const int healths[] = {503, 200};
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(gv_talk_get(engines.ports[0], "/health"), healths[i]);
    }
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

static void faults_break_the_answer_at_their_byte(void)
{
    struct engines engines;
    start(&engines, quick);
    order(&engines, "{\"kind\":\"close_before_head\"}");
    CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", CHAT, NULL, stream), 0);
    order(&engines, "{\"kind\":\"close_mid_stream\",\"after_bytes\":30}");
    struct gv_reply reply = gv_talk_ask(engines.ports[0], "POST", CHAT, NULL, stream);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_EQUAL(reply.body_len, 30);
    CU_ASSERT_FALSE(reply.whole);
    order(&engines, "{\"kind\":\"bad_http\"}");
    int fd = gv_talk_post(engines.ports[0], CHAT, stream);
    char byte = 0;
    CU_ASSERT_EQUAL(read(fd, &byte, 1), 1);
    CU_ASSERT_EQUAL(byte, 'H');
    CU_ASSERT_EQUAL(read(fd, &byte, 1), 1);
    CU_ASSERT_EQUAL(read(fd, &byte, 1), 1);
    CU_ASSERT_EQUAL(byte, 'P'); /* of "HTP/" */
    close(fd);
    CU_ASSERT_EQUAL(stat_of(engines.ports[0], "requests"), 3);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

static void a_disconnect_is_counted_at_once(void)
{
    struct engines engines;
    char byte;
    start(&engines, quick);
    order(&engines, "{\"kind\":\"hang_mid_stream\",\"after_bytes\":10}");
    int fd = gv_talk_post(engines.ports[0], CHAT, stream);
    CU_ASSERT_EQUAL(read(fd, &byte, 1), 1); /* the answer has begun */
    CU_ASSERT_EQUAL(stat_of(engines.ports[0], "in_flight"), 1);
    close(fd);
    GV_AWAIT(stat_of(engines.ports[0], "aborted") == 1 &&
             stat_of(engines.ports[0], "in_flight") == 0);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

static void a_refusing_engine_is_controlled_through_another_port(void)
{
    struct engines engines;
    char path[64];
    start(&engines, quick);
    snprintf(path, sizeof path, "/_mock/fault?port=%u", (unsigned)engines.ports[1]);
    CU_ASSERT_EQUAL(
        gv_talk_status(engines.ports[0], "POST", path, NULL, "{\"kind\":\"refuse\",\"ms\":0}"),
        200);
    CU_ASSERT_EQUAL(gv_talk_get(engines.ports[1], "/health"), 0);
    snprintf(path, sizeof path, "/_mock/reset?port=%u", (unsigned)engines.ports[1]);
    CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", path, NULL, NULL), 200);
    int fd = -1;
    for (uint64_t end_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;
         fd < 0 && gv_test_now_ms() < end_ms; gv_test_pause()) {
        fd = gv_talk_connect(engines.ports[1]);
    }
    GV_ASSERT_THAT(fd, >=, 0);
    close(fd);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

static void a_restart_empties_the_cache_and_changes_the_start_time(void)
{
    struct engines engines;
    start(&engines, quick);
    (void)gv_talk_ask(engines.ports[0], "POST", CHAT, NULL, chat);
    GV_ASSERT_THAT(stat_of(engines.ports[0], "cache_tokens_held"), >, 0);
    CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", "/_mock/restart", NULL, NULL), 200);
    CU_ASSERT_EQUAL(stat_of(engines.ports[0], "cache_tokens_held"), 0);
    CU_ASSERT_EQUAL(stat_of(engines.ports[0], "generation"), 1);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

static void the_api_key_is_needed_except_for_health_and_control(void)
{
    static const char *const flags[] = {"--speed", "0", "--worker-api-key", "secret", NULL};
    struct engines engines;
    start(&engines, flags);
    CU_ASSERT_EQUAL(gv_talk_status(engines.ports[0], "POST", CHAT, NULL, chat), 401);
    CU_ASSERT_EQUAL(
        gv_talk_status(engines.ports[0], "POST", CHAT, "Authorization: Bearer secret\r\n", chat),
        200);
    CU_ASSERT_EQUAL(gv_talk_get(engines.ports[0], "/health"), 200);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

/* ---- concurrent requests ---- */

/* Request a stream of 4,000 tokens and keep it open. */
static int open_stream(const struct engines *engines, const char *prompt)
{
    char body[200];
    snprintf(body, sizeof body, "{\"prompt\":\"%s\",\"stream\":true,\"max_tokens\":4000}", prompt);
    return gv_talk_post(engines->ports[0], "/v1/completions", body);
}

struct wanted {
    const struct engines *engines;
    const char *path;
    const char *lines[3]; /* the answer must contain all of them */
};

static bool reports(const struct wanted *wanted)
{
    struct gv_reply reply = gv_talk_ask(wanted->engines->ports[0], "GET", wanted->path, NULL, NULL);
    bool good = reply.status == 200;
    for (int i = 0; i < 3 && wanted->lines[i] != NULL; i++) {
        good = good && strstr(reply.body, wanted->lines[i]) != NULL;
    }
    return good;
}

static void requests_over_max_running_wait_for_a_slot(void)
{
    static const char *const flags[] = {"--max-running", "2", "--decode-ms", "10", NULL};
    struct engines engines;
    start(&engines, flags);
    struct wanted full = {
        &engines, "/v1/loads", {"\"num_running_reqs\":2", "\"num_waiting_reqs\":1"}};
    struct wanted next = {
        &engines, "/v1/loads", {"\"num_running_reqs\":2", "\"num_waiting_reqs\":0"}};
    int fds[3];
    for (int i = 0; i < 3; i++) {
        fds[i] = open_stream(&engines, i == 0 ? "a" : "b");
    }
    GV_AWAIT(reports(&full));
    close(fds[0]);
    GV_AWAIT(reports(&next));
    close(fds[1]);
    close(fds[2]);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

/* Memory for 100 tokens and two answers of 4,000: the younger request is preempted long before one
 * ends. */
static void without_kv_memory_a_request_is_preempted_and_counted(void)
{
    static const char *const flags[] = {"--kv-tokens", "300",  "--decode-ms", "5",
                                        "--kind",      "vllm", NULL};
    struct engines engines;
    start(&engines, flags);
    struct wanted one = {&engines,
                         "/metrics",
                         {"vllm:num_requests_running{engine=\"0\",model_name=\"mock-model\"} 1",
                          "vllm:num_requests_waiting{engine=\"0\",model_name=\"mock-model\"} 1",
                          "vllm:num_preemptions_total{engine=\"0\",model_name=\"mock-model\"} 1"}};
    int fds[2];
    for (int i = 0; i < 2; i++) {
        fds[i] = open_stream(&engines, i == 0 ? "a" : "b");
    }
    GV_AWAIT(reports(&one));
    close(fds[0]);
    close(fds[1]);
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

/* Two turns of a conversation. Of the second prompt everything but the new user message is cached.
 */
static void the_next_turn_finds_the_last_answer_cached(void)
{
    struct engines engines;
    char answer[400] = "";
    char body[1200];
    start(&engines, quick);
    struct gv_reply reply = gv_talk_ask(
        engines.ports[0], "POST", CHAT, NULL,
        "{\"max_tokens\":60,\"messages\":[{\"role\":\"user\",\"content\":\"" LONG_PROMPT "\"}]}");
    CU_ASSERT(gv_reply_text(&reply, "content", answer, sizeof answer));
    GV_ASSERT_THAT_FATAL(strlen(answer), >, 240);
    snprintf(body, sizeof body,
             "{\"messages\":[{\"role\":\"user\",\"content\":\"" LONG_PROMPT
             "\"},{\"role\":\"assistant\",\"content\":\"%s\"},{\"role\":\"user\",\"content\":\"Why?"
             "\"}]}",
             answer);
    reply = gv_talk_ask(engines.ports[0], "POST", CHAT, NULL, body);
    CU_ASSERT_EQUAL(gv_reply_number(&reply, "cached_tokens"), 96); /* 39 + 59, in whole blocks */
    CU_ASSERT_EQUAL(gv_process_stop(&engines.process), 0);
}

/* ---- prefill and decode ---- */

struct leg {
    uint16_t port;
    const char *body;
    struct gv_reply reply;
};

static void *run_leg(void *owner)
{
    struct leg *leg = owner;
    leg->reply = gv_talk_ask(leg->port, "POST", "/generate", NULL, leg->body);
    return NULL;
}

/* Send both legs at the same time. The caller frees both replies. */
static void send_pair(struct leg *prefill, struct leg *decode)
{
    pthread_t thread;
    CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, run_leg, prefill), 0);
    run_leg(decode);
    pthread_join(thread, NULL);
}

static void a_pair_meets_in_its_room_and_decode_reports_cached_tokens(void)
{
    static const char *const prefill_flags[] = {"--speed", "0", "--role", "prefill", NULL};
    static const char *const decode_flags[] = {"--speed", "0", "--role", "decode", NULL};
    struct engines prefill;
    struct engines decode;
    char body[500];
    start(&prefill, prefill_flags);
    start(&decode, decode_flags);
    for (int i = 0; i < 2; i++) {
        snprintf(body, sizeof body,
                 "{\"text\":\"" LONG_PROMPT "\",\"return_logprob\":true,\"bootstrap_host\":"
                 "\"127.0.0.1\",\"bootstrap_port\":%u,\"bootstrap_room\":%d}",
                 (unsigned)prefill.bootstrap, 7 + i);
        struct leg legs[2] = {{.port = prefill.ports[0], .body = body},
                              {.port = decode.ports[0], .body = body}};
        send_pair(&legs[0], &legs[1]);
        CU_ASSERT_EQUAL(legs[0].reply.status, 200);
        CU_ASSERT_EQUAL(legs[1].reply.status, 200);
        CU_ASSERT_EQUAL(gv_reply_number(&legs[0].reply, "completion_tokens"), 1);
        CU_ASSERT_EQUAL(gv_reply_number(&legs[1].reply, "completion_tokens"), 8);
        CU_ASSERT_EQUAL(gv_reply_number(&legs[1].reply, "cached_tokens"), i == 0 ? 0 : 32);
        GV_ASSERT_CONTAINS(legs[0].reply.body, ",101,");
        GV_ASSERT_CONTAINS(legs[1].reply.body, ",201,");
    }
    CU_ASSERT_EQUAL(gv_process_stop(&prefill.process), 0);
    CU_ASSERT_EQUAL(gv_process_stop(&decode.process), 0);
}

static void a_leg_without_its_partner_fails_and_names_the_room(void)
{
    static const char *const prefill_flags[] = {"--role", "prefill", "--pd-timeout-ms", "50", NULL};
    static const char *const decode_flags[] = {"--role", "decode", "--pd-timeout-ms", "50", NULL};
    struct engines engines[2];
    char body[300];
    start(&engines[0], prefill_flags);
    start(&engines[1], decode_flags);
    snprintf(body, sizeof body,
             "{\"text\":\"a\",\"bootstrap_host\":\"127.0.0.1\",\"bootstrap_port\":%u,"
             "\"bootstrap_room\":4711}",
             (unsigned)engines[0].bootstrap);
    for (int i = 0; i < 2; i++) {
        struct gv_reply reply = gv_talk_ask(engines[i].ports[0], "POST", "/generate", NULL, body);
        GV_ASSERT_REPLY(reply, 500, "room 4711");
        CU_ASSERT_EQUAL(
            gv_talk_status(engines[i].ports[0], "POST", "/generate", NULL, "{\"text\":\"a\"}"),
            400);
    }
    CU_ASSERT_EQUAL(gv_process_stop(&engines[0].process), 0);
    CU_ASSERT_EQUAL(gv_process_stop(&engines[1].process), 0);
}

/* Load tools make prompts of random tokens, and vocabularies have one for this character. */
static void a_prompt_may_hold_a_nul(void)
{
    struct engines engines;
    start(&engines, ARGS("--speed", "0"));
    CU_ASSERT_EQUAL(
        gv_talk_status(engines.ports[0], "POST", "/generate", NULL, "{\"text\":\"a\\u0000b\"}"),
        200);
    CU_ASSERT(gv_process_end(&engines.process));
}

GV_SUITE("mockworker", GV_CASE(a_repeated_prompt_is_cached_until_a_flush),
         GV_CASE(a_shared_store_outlives_engines_and_keeps_models_and_salts_apart),
         GV_CASE(hidden_cached_tokens_are_counted_until_a_restart),
         GV_CASE(a_stream_has_chunks_then_usage_then_done),
         GV_CASE(every_endpoint_of_an_engine_answers),
         GV_CASE(a_fault_applies_to_its_count_of_requests),
         GV_CASE(faults_break_the_answer_at_their_byte), GV_CASE(a_disconnect_is_counted_at_once),
         GV_CASE(a_refusing_engine_is_controlled_through_another_port),
         GV_CASE(a_prompt_may_hold_a_nul),
         GV_CASE(a_restart_empties_the_cache_and_changes_the_start_time),
         GV_CASE(the_api_key_is_needed_except_for_health_and_control),
         GV_CASE(requests_over_max_running_wait_for_a_slot),
         GV_CASE(without_kv_memory_a_request_is_preempted_and_counted),
         GV_CASE(the_next_turn_finds_the_last_answer_cached),
         GV_CASE(a_pair_meets_in_its_room_and_decode_reports_cached_tokens),
         GV_CASE(a_leg_without_its_partner_fails_and_names_the_room))
