/*
 * test_hidden_aborts.c - a response that vLLM calls completed is held until the engine has shown
 * whether it shuts down. tests/e2e/shutdowns.test.js has the streams that are then continued.
 */
#include "support/harness.h"

#define WORDS   6
#define CLOSED  "{\"error\":{\"message\":\"cannot schedule new futures after shutdown\"}}"
#define COUNTER "vllm:request_success_total{finished_reason=\"abort\"} "

enum state {
    RUNS = 0,
    ABORTS, /* its health fails only when it is asked for the third time */
    DRAINS,
    IS_BUSY, /* its tokenizer does not answer */
    TEARS    /* it runs, but its connection breaks behind the last event */
};

static _Atomic enum state state;      /* of `first` */
static struct gv_fake *_Atomic first; /* the engine that has got the request first */
static atomic_int questions;
static atomic_int health_count; /* since the first question */

static bool answer_question(int fd, enum state own)
{
    char byte;
    questions += 1;
    if (own == IS_BUSY) {
        return gv_talk_recv(fd, &byte, 1, 0) > 0;
    }
    bool is_stopping = own == ABORTS || own == DRAINS;
    gv_fake_answer(fd, is_stopping ? 500 : 200, is_stopping ? CLOSED : "{\"prompt\":\"\"}");
    return !is_stopping;
}

static bool reply(struct gv_fake *fake, int fd)
{
    struct gv_fake *none = NULL;
    bool is_request = gv_fake_was_sent(fake, "\"user\":");
    if (is_request) {
        atomic_compare_exchange_strong(&first, &none, fake);
    }
    enum state own = fake == first ? state : RUNS;
    if (is_request) {
        struct gv_answers_plan plan = gv_engine_plan(fake, own == ABORTS ? 2 : WORDS);
        return gv_engine_answer(fake, fd, plan, own == TEARS ? GV_SCRIPT_CLOSE : GV_SCRIPT_FINISH);
    }
    if (gv_fake_was_sent(fake, "POST /detokenize ")) {
        return answer_question(fd, own);
    }
    if (gv_fake_was_sent(fake, "GET /v1/models ")) {
        return gv_engine_by_route(fake, fd);
    }
    if (gv_fake_was_sent(fake, "GET /metrics ")) {
        gv_fake_answer(fd, 200, own == ABORTS ? COUNTER "1.0\n" : COUNTER "0.0\n");
    } else if (gv_fake_was_sent(fake, "GET /health ")) {
        gv_fake_answer(fd, own == ABORTS && questions > 0 && ++health_count > 2 ? 503 : 200, "");
    } else {
        gv_fake_answer(fd, 404, "{}");
    }
    return true;
}

static struct gv_world_node *begin(const char *owner, int count)
{
    first = NULL;
    for (int i = 0; i < count; i++) {
        gv_engine_start(owner, reply);
    }
    struct gv_world_node *node = gv_world_add_node_for_fakes(&world, 0, ARGS("--threads", "1"));
    GV_AWAIT_THAT(gv_world_healthy(node), ==, count);
    return node;
}

static struct gv_reply ask(struct gv_world_node *node, enum state given, enum gv_answers_api api,
                           bool is_stream)
{
    char body[512];
    first = NULL;
    state = given;
    questions = 0;
    health_count = 0;
    gv_answers_request(api, is_stream, WORDS, 0, body, sizeof body);
    return gv_talk_finish(gv_talk_post(node->port, gv_answers_path(api), body));
}

static bool passes_unchanged(struct gv_world_node *node, enum state given, enum gv_answers_api api,
                             bool is_stream)
{
    char body[GV_ANSWERS_BYTES];
    const struct gv_answers_plan plan = {
        .api = api, .is_stream = is_stream, .has_preamble = true, .to = WORDS};
    (void)gv_answers_write(&plan, body);
    struct gv_reply got = ask(node, given, api, is_stream);
    return got.status == 200 && got.whole && strcmp(got.body, body) == 0;
}

static void real_end_passes_unchanged_and_is_no_failure(void)
{
    static const enum state states[] = {RUNS, DRAINS, IS_BUSY, TEARS};
    struct gv_world_node *node = begin("vllm", 1);
    for (size_t i = 0; i < 2 * sizeof states / sizeof states[0]; i++) {
        CU_ASSERT(passes_unchanged(node, states[i / 2], GV_ANSWERS_RESPONSES, i % 2 == 0));
        GV_AWAIT_THAT(questions, >, 0);
    }
    CU_ASSERT_FALSE(gv_world_has_metric(node, "gv_http_failures_total{"));
    CU_ASSERT_FALSE(gv_world_has_metric(node, "gv_upstream_errors_total{"));
    gv_world_end(&world);
}

static void other_apis_and_other_engines_are_not_asked(void)
{
    for (int is_vllm = 0; is_vllm < 2; is_vllm++) {
        struct gv_world_node *node = begin(is_vllm ? "vllm" : "sglang", 1);
        for (int is_stream = 0; is_stream < 2; is_stream++) {
            enum gv_answers_api api = is_vllm ? GV_ANSWERS_CHAT : GV_ANSWERS_RESPONSES;
            CU_ASSERT(passes_unchanged(node, RUNS, api, is_stream));
            CU_ASSERT_EQUAL(questions, 0);
        }
        gv_world_end(&world);
    }
}

static void response_in_one_piece_that_was_cut_is_retried(void)
{
    struct gv_world_node *node = begin("vllm", 2);
    CU_ASSERT(passes_unchanged(node, ABORTS, GV_ANSWERS_RESPONSES, false));
    CU_ASSERT(gv_world_has_metric(node, "gv_upstream_errors_total{"));
    gv_world_end(&world);
}

static void without_another_worker_the_client_gets_an_error_and_never_the_end(void)
{
    for (int is_stream = 0; is_stream < 2; is_stream++) {
        struct gv_world_node *node = begin("vllm", 1);
        struct gv_reply got = ask(node, ABORTS, GV_ANSWERS_RESPONSES, is_stream);
        GV_ASSERT_LACKS(got.body, "completed");
        GV_ASSERT_REPLY(got, is_stream ? 200 : 502, is_stream ? "response.failed" : "error");
        gv_world_end(&world);
    }
}

GV_SUITE("hidden_aborts", GV_CASE(real_end_passes_unchanged_and_is_no_failure),
         GV_CASE(other_apis_and_other_engines_are_not_asked),
         GV_CASE(response_in_one_piece_that_was_cut_is_retried),
         GV_CASE(without_another_worker_the_client_gets_an_error_and_never_the_end))
