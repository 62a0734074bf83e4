/*
 * test_pair_requests.c - what a router sends to prefill and decode workers, by what their engines
 * tell of themselves and by what a request asks for. The router is the real program; the workers
 * are fakes whose answers say what they were sent.
 */
#include "support/harness.h"

#define COMPLETIONS "/v1/completions"
#define MESSAGES    "\"messages\":[{\"role\":\"user\",\"content\":\"hi\"}]"
#define TOLD_PORT   9100 /* of the first prefill engine; the others follow */

static atomic_int posts[GV_FAKES_MAX];
static int prefill_count;
static int engine_count;
static bool is_vllm;
static bool has_no_cache; /* decode */
static atomic_int busy_place = -1;
static atomic_int closed_port = -1; /* decode cannot reach it */

static bool describe(struct gv_fake *fake, int fd, int place)
{
    char body[256];
    bool is_prefill = place < prefill_count;
    bool is_off = has_no_cache && !is_prefill;
    if (gv_fake_was_sent(fake, "GET /server_info ") && !is_vllm) {
        snprintf(body, sizeof body,
                 "{\"disaggregation_mode\":\"%s\",\"disaggregation_bootstrap_port\":%d,"
                 "\"disable_radix_cache\":%s}",
                 is_prefill ? "prefill" : "decode", TOLD_PORT + place, is_off ? "true" : "false");
    } else if (gv_fake_was_sent(fake, "GET /metrics ") && is_vllm) {
        snprintf(body, sizeof body, "vllm:cache_config_info{enable_prefix_caching=\"%s\"} 1.0\n",
                 is_off ? "False" : "True");
    } else {
        return gv_engine_by_route(fake, fd);
    }
    gv_fake_answer(fd, 200, body);
    return true;
}

static void answer_as_sglang(struct gv_fake *fake, int fd, bool is_prefill)
{
    char port[16];
    char body[256];
    gv_fake_number(fake, "\"bootstrap_port\":", port, sizeof port);
    long number = strtol(port, NULL, 10);
    if (!is_prefill && (number == atomic_load(&closed_port) || gv_fake_was_sent(fake, "poison"))) {
        gv_fake_answer(fd, 500, "{\"message\":\"Decode handshake failed\"}");
        return;
    }
    snprintf(body, sizeof body, "{\"port\":%ld,\"choices\":[{\"logprobs\":{\"tokens\":[%s]}}]}",
             number, is_prefill ? "\"a\",\"b\",\"x\"" : "\"x\",\"y\"");
    gv_fake_answer_json(fd, body);
}

/* Prefill must be asked for one token, in the words of the API, and must store nothing. */
static void answer_as_vllm(struct gv_fake *fake, int fd, bool is_prefill)
{
    if (!is_prefill) {
        gv_fake_answer_json(fd, gv_fake_was_sent(fake, "remote_engine_id") ? "{\"handed\":1}"
                                                                           : "{\"handed\":0}");
        return;
    }
    bool is_short = gv_fake_was_sent(fake, "POST /v1/responses ")
                        ? gv_fake_was_sent(fake, "\"max_output_tokens\":1,") &&
                              gv_fake_was_sent(fake, "\"store\":false") &&
                              !gv_fake_was_sent(fake, "\"background\":true")
                        : gv_fake_was_sent(fake, "\"max_tokens\":1,");
    gv_fake_answer(fd, is_short && gv_fake_was_sent(fake, "\"do_remote_decode\":true") ? 200 : 400,
                   "{\"kv_transfer_params\":{\"remote_engine_id\":\"e\"}}");
}

static bool answer(struct gv_fake *fake, int fd)
{
    char byte;
    int place = (int)(fake - gv_fakes);
    bool is_prefill = place < prefill_count;
    if (!gv_fake_was_sent(fake, "POST /") || gv_fake_was_sent(fake, "POST /abort_request")) {
        return describe(fake, fd, place);
    }
    atomic_fetch_add(&posts[place], 1);
    if (gv_fake_was_sent(fake, is_prefill ? "prefill waits" : "decode waits")) {
        return read(fd, &byte, 1) > 0; /* until the router closes the connection */
    }
    if (place == atomic_load(&busy_place)) {
        gv_fake_answer(fd, 503, "");
        return true;
    }
    (is_vllm ? answer_as_vllm : answer_as_sglang)(fake, fd, is_prefill);
    return true;
}

/* `port` is given for the first prefill worker, unless it is NULL. */
static struct gv_world_node *start(const char *protocol, int prefills, int decodes,
                                   const char *port, const char *const *flags)
{
    const char *all[32] = {"--pd-disaggregation", "--pd-protocol", protocol,
                           "--health-success-threshold", "1"};
    size_t count = 5;
    is_vllm = strcmp(protocol, "sglang") != 0;
    prefill_count = prefills;
    engine_count = prefills + decodes;
    for (int i = 0; i < engine_count; i++) {
        atomic_store(&posts[i], 0);
        struct gv_fake *engine = gv_engine_start(is_vllm ? "vllm" : "sglang", answer);
        gv_engine_serve(engine, "POST /abort_request", 404, "");
        all[count++] = i < prefills ? "--prefill" : "--decode";
        all[count++] = gv_fakes[i].url;
        if (i == 0 && port != NULL) {
            all[count++] = port;
        }
    }
    world.node_flags = flags;
    struct gv_world_node *node = gv_world_add_node(&world, all);
    GV_AWAIT(gv_world_healthy(node) == engine_count && gv_world_node_is_ready(node));
    return node;
}

static void stop(void)
{
    gv_world_end(&world);
    has_no_cache = false;
    atomic_store(&busy_place, -1);
    atomic_store(&closed_port, -1);
}

/* The number `name` in the answer; -1: there is none. */
static long ask(const char *path, const char *body, const char *name)
{
    struct gv_reply reply = gv_talk_ask(world.nodes[0].port, "POST", path, NULL, body);
    CU_ASSERT_EQUAL(reply.status, 200);
    return gv_reply_number(&reply, name);
}

static int prefill_posts(void)
{
    int sum = 0;
    for (int i = 0; i < prefill_count; i++) {
        sum += atomic_load(&posts[i]);
    }
    return sum;
}

/* A completion of the first `bytes` of the text of `seed`, and `end`. Valid until the next call. */
static const char *completion(int seed, size_t bytes, const char *end)
{
    static char text[34 * 1024];
    static char body[sizeof text + 128];
    gv_world_prompt(text, sizeof text, seed);
    snprintf(body, sizeof body, "{\"model\":\"m\",\"prompt\":\"%.*s%s\"}", (int)bytes, text, end);
    return body;
}

/* ---- SGLang ---- */

static void a_prefill_worker_with_a_closed_bootstrap_port_is_avoided(void)
{
    static const char *const flags[] = {"--policy", "round_robin", "--cb-failure-threshold", "2",
                                        NULL};
    atomic_store(&closed_port, 9999);
    struct gv_world_node *node = start("sglang", 2, 1, "9999", flags);
    for (int i = 0; i < 12; i++) {
        CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(i, 100, ""), "port"), TOLD_PORT + 1);
    }
    CU_ASSERT_EQUAL(atomic_load(&posts[2]), 12 + 2);
    char line[160];
    snprintf(line, sizeof line, "worker=%s partner=%s", gv_fakes[0].url, gv_fakes[2].url);
    if (atomic_load(&posts[2]) == 14) {
        CU_ASSERT(gv_process_await(&node->process, line, NULL, 0));
    }
    stop();
}

/* Eight failures are compared, each of another pair. Each further one excludes a decode worker. */
static void a_request_that_fails_everywhere_ends_soon_after_eight_pairs(void)
{
    static const char *const flags[] = {"--retry-max-retries", "100", NULL};
    struct gv_world_node *node = start("sglang", 6, 2, NULL, flags);
    for (int i = 0; i < 20; i++) { /* they fill the retry budget */
        (void)ask(COMPLETIONS, completion(i, 100, ""), "port");
    }
    CU_ASSERT_EQUAL(
        gv_talk_status(node->port, "POST", COMPLETIONS, NULL, completion(1, 9, "poison")), 500);
    CU_ASSERT_EQUAL(atomic_load(&posts[6]) + atomic_load(&posts[7]), 20 + 8 + 2);
    stop();
}

static void the_bootstrap_port_is_that_of_the_engine_unless_one_is_given(void)
{
    static const struct {
        const char *given;
        long used;
    } rows[] = {{NULL, TOLD_PORT}, {"9100", TOLD_PORT}, {"9200", 9200}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_world_node *node = start("sglang", 1, 1, rows[i].given, NULL);
        CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(1, 100, ""), "port"), rows[i].used);
        CU_ASSERT(gv_talk_says(node->port, "/workers", "\"engine_bootstrap_port\":9100"));
        CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
        CU_ASSERT_EQUAL(gv_process_has_said(&node->process, "given=9200 told=9100"), i == 2);
        CU_ASSERT_EQUAL(gv_process_has_said(&node->process, "worker.bootstrap_port"), i == 2);
        stop();
    }
}

static void decode_workers_without_a_cache_share_the_questions_on_one_document(void)
{
    static const char *const policies[] = {"prefix_cost", "cache_aware", "prefix_hash"};
    for (int i = 0; i < 3; i++) {
        const char *const flags[] = {"--policy", policies[i], NULL};
        int decodes = 4 - i;
        int fds[8];
        has_no_cache = true;
        struct gv_world_node *node = start("sglang", 1, decodes, "9100", flags);
        for (int question = 0; question < 2 * decodes; question++) {
            char end[32];
            snprintf(end, sizeof end, " %d: decode waits", question);
            fds[question] = gv_talk_post(node->port, COMPLETIONS, completion(1, 3000, end));
            GV_AWAIT_THAT(prefill_posts(), ==, question + 1);
        }
        for (int at = 1; at <= decodes; at++) {
            CU_ASSERT_EQUAL(gv_world_load(node, gv_fakes[at].url), 2);
        }
        CU_ASSERT(gv_talk_says(node->port, "/grapevine/v1/workers", "its prefix cache is off"));
        for (int question = 0; question < 2 * decodes; question++) {
            close(fds[question]);
        }
        stop();
    }
}

static void what_both_workers_have_a_part_of_is_joined_or_refused_by_name(void)
{
    static const struct {
        const char *path;
        const char *members;
        int status;
        const char *text;
    } rows[] = {
        {COMPLETIONS, "\"echo\":true,\"logprobs\":1", 200, "[\"a\",\"b\",\"x\",\"y\"]"},
        {COMPLETIONS, "\"logprobs\":1", 200, "[\"x\",\"y\"]"},
        {COMPLETIONS, "\"return_routed_experts\":true", 400, "'return_routed_experts'"},
        {COMPLETIONS, "\"return_routed_experts\":false", 200, "port"},
        {CHAT, "\"return_routed_experts\":1", 400, "'return_routed_experts'"},
        {CHAT, "\"return_hidden_states\":true", 200, "port"},
        {"/generate", "\"return_routed_experts\":true", 400, "'return_routed_experts'"},
        {"/generate", "\"return_indexer_topk\":true", 400, "'return_indexer_topk'"},
        {"/generate", "\"return_hidden_states\":[false,true]", 400, "'return_hidden_states'"},
        {"/generate", "\"return_hidden_states\":\"last\"", 200, "port"},
        {"/v1/responses", "\"previous_response_id\":\"r\"", 400, "'previous_response_id'"},
        {"/v1/responses", "\"previous_response_id\":null", 200, "port"},
        {"/v1/messages", MESSAGES, 200, "port"},
    };
    struct gv_world_node *node = start("sglang", 1, 1, "9100", NULL);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char body[256];
        snprintf(body, sizeof body, "{\"model\":\"m\",%s}", rows[i].members);
        struct gv_reply reply = gv_talk_ask(node->port, "POST", rows[i].path, NULL, body);
        GV_ASSERT_REPLY(reply, rows[i].status, rows[i].text);
    }
    stop();
}

/* ---- vLLM ---- */

enum way {
    HANDED = 0, /* decode gets the KV cache of prefill */
    ALONE,      /* prefill is not asked */
    BY_STORE    /* the same, unless both share a store */
};

static void prefill_is_asked_in_every_api_and_only_if_decode_can_use_it(void)
{
    static const struct {
        const char *path;
        const char *members;
        enum way way;
    } rows[] = {
        {"/v1/messages", MESSAGES ",\"max_tokens\":9", HANDED},
        {"/v1/responses", "\"input\":\"hi\"", HANDED},
        {"/v1/responses", "\"input\":\"hi\",\"max_output_tokens\":9,\"background\":true", HANDED},
        {"/v1/responses", "\"tools\":[{\"type\":\"function\"}],\"store\":true", HANDED},
        {"/v1/responses", "\"tools\":[{\"type\":\"function\"},{\"type\":\"mcp\"}]", BY_STORE},
        {"/v1/responses", "\"input\":\"hi\",\"previous_response_id\":\"r\"", ALONE},
        {CHAT, MESSAGES ",\"n\":1,\"logprobs\":true,\"prompt_logprobs\":null", HANDED},
        {CHAT, MESSAGES ",\"n\":2", BY_STORE},
        {CHAT, MESSAGES ",\"use_beam_search\":true", BY_STORE},
        {CHAT, MESSAGES ",\"prompt_logprobs\":0", ALONE},
        {CHAT, MESSAGES ",\"echo\":true", ALONE},
        {COMPLETIONS, "\"prompt\":[\"a\"],\"n\":2", BY_STORE},
        {COMPLETIONS, "\"prompt\":[\"a\",\"b\"]", BY_STORE},
        {COMPLETIONS, "\"prompt\":\"a\",\"echo\":true", HANDED},
        {COMPLETIONS, "\"prompt\":\"a\",\"echo\":true,\"logprobs\":0", ALONE},
    };
    for (int has_store = 0; has_store < 2; has_store++) {
        start(has_store ? "vllm-store" : "vllm", 1, 1, NULL, NULL);
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            char body[256];
            int before = prefill_posts();
            bool is_stored = rows[i].way == BY_STORE && has_store;
            snprintf(body, sizeof body, "{\"model\":\"m\",%s}", rows[i].members);
            long handed = ask(rows[i].path, body, "handed");
            if (!is_stored) {
                CU_ASSERT_EQUAL(handed, (rows[i].way == HANDED));
            }
            CU_ASSERT_EQUAL(prefill_posts() - before, rows[i].way == HANDED || is_stored);
        }
        stop();
    }
}

static bool explain_says(const char *body, const char *text)
{
    struct gv_reply reply = gv_talk_ask(world.nodes[0].port, "POST",
                                        "/grapevine/v1/explain?endpoint=" COMPLETIONS, NULL, body);
    CU_ASSERT_EQUAL(reply.status, 200);
    return strstr(reply.body, text) != NULL;
}

/* A block has 256 bytes, and a token 4 until answers say otherwise. */
static void prefill_is_left_out_where_decode_holds_nearly_all_of_the_prompt(void)
{
    static const struct {
        size_t first;
        size_t second;
        long handed;
    } rows[] = {
        {3 * 1024, 4 * 1024 - 16, 0},
        {3 * 1024, 4 * 1024 + 16, 1}, /* a quarter */
        {24 * 1024, 32 * 1024 - 16, 0},
        {24 * 1024 + 256, 32 * 1024 + 256 + 16, 1}, /* tokens */
        {100, 100, 1},                              /* no whole block */
    };
    struct gv_world_node *node = start("vllm", 1, 1, NULL, NULL);
    for (int i = 0; i < (int)(sizeof rows / sizeof rows[0]); i++) {
        CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(i, rows[i].first, "."), "handed"), 1);
        const char *body = completion(i, rows[i].second, ".");
        int before = prefill_posts();
        CU_ASSERT_EQUAL(explain_says(body, "\"prefill_skipped\":\"decode_holds\""),
                        !rows[i].handed);
        CU_ASSERT_EQUAL(ask(COMPLETIONS, body, "handed"), rows[i].handed);
        CU_ASSERT_EQUAL_FATAL(prefill_posts() - before, rows[i].handed);
    }
    CU_ASSERT(gv_process_await(&node->process, "prefill_rule=decode_holds", NULL, 0));
    GV_AWAIT(gv_world_has_metric(node, "gv_prefills_skipped_total{reason=\"decode_holds\"} 2\n"));
    /* Prefill has the 12 blocks of the first prompt, and not the 16 of the second. */
    char expected[160];
    snprintf(expected, sizeof expected, "{\"worker\":\"%s\",\"depth\":12,", gv_fakes[0].url);
    CU_ASSERT(explain_says(completion(0, 16 * 1024, ""), expected));
    snprintf(expected, sizeof expected, "{\"worker\":\"%s\",\"depth\":15,", gv_fakes[1].url);
    CU_ASSERT(explain_says(completion(0, 16 * 1024, ""), expected));
    stop();
}

static void prefill_is_asked_unless_decode_is_known_to_hold_the_prompt(void)
{
    static const char *const never[] = {"--pd-skip-prefill-tokens", "0", NULL};
    for (int i = 0; i < 2; i++) {
        has_no_cache = i == 1;
        start("vllm", 1, 1, NULL, has_no_cache ? NULL : never);
        CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(1, 3000, ""), "handed"), 1);
        CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(1, 3000, ""), "handed"), 1);
        stop();
    }
    /* The first request for a document is still at prefill. */
    struct gv_world_node *node = start("vllm", 1, 1, NULL, NULL);
    int fd = gv_talk_post(node->port, COMPLETIONS, completion(1, 3000, " prefill waits"));
    GV_AWAIT_THAT(prefill_posts(), ==, 1);
    CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(1, 3000, ""), "handed"), 1);
    close(fd);
    stop();
}

static void a_request_that_fails_without_prefill_is_retried_with_it(void)
{
    static const char *const flags[] = {"--decode-policy", "cache_aware", NULL};
    start("vllm", 1, 2, NULL, flags);
    CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(1, 3000, ""), "handed"), 1);
    CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(1, 3000, ""), "handed"), 0);
    atomic_store(&busy_place, atomic_load(&posts[1]) > 0 ? 1 : 2);
    CU_ASSERT_EQUAL(ask(COMPLETIONS, completion(1, 3000, ""), "handed"), 1);
    CU_ASSERT_EQUAL(atomic_load(&posts[1]) + atomic_load(&posts[2]), 4);
    stop();
}

GV_SUITE("integration/pair_requests",
         GV_CASE(a_prefill_worker_with_a_closed_bootstrap_port_is_avoided),
         GV_CASE(a_request_that_fails_everywhere_ends_soon_after_eight_pairs),
         GV_CASE(the_bootstrap_port_is_that_of_the_engine_unless_one_is_given),
         GV_CASE(decode_workers_without_a_cache_share_the_questions_on_one_document),
         GV_CASE(what_both_workers_have_a_part_of_is_joined_or_refused_by_name),
         GV_CASE(prefill_is_asked_in_every_api_and_only_if_decode_can_use_it),
         GV_CASE(prefill_is_asked_unless_decode_is_known_to_hold_the_prompt),
         GV_CASE(a_request_that_fails_without_prefill_is_retried_with_it),
         GV_CASE(prefill_is_left_out_where_decode_holds_nearly_all_of_the_prompt))
