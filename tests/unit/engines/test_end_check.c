/* test_end_check.c - what the answers of a vLLM say about an end that may be an abort. */
#include "grapevine/engines/end_check.h"
#include "support/suite.h"
#include <string.h>

#define PAUSE_MS 100u
#define CLOSED   "{\"error\":{\"message\":\"cannot schedule new futures after shutdown\"}}"
#define COUNT(engine, reason, value)                                                               \
    "vllm:request_success_total{engine=\"" engine "\",finished_reason=\"" reason "\"} " value "\n"
#define NO_ABORT COUNT("0", "stop", "9.0") COUNT("0", "abort", "0.0")
#define ABORTS   NO_ABORT COUNT("1", "abort", "7.0")

struct engine {
    uint16_t tokenizer_status; /* 0: 200 */
    const char *tokenizer_text;
    uint64_t tokenizer_ms; /* that it takes */
    const char *metrics;
    uint64_t dies_at_ms;   /* /health fails from then on; 0: never */
    enum gv_cause trouble; /* of every call */
};

struct outcome {
    bool is_cut;
    unsigned questions;
    uint64_t took_ms;
};

static struct gv_http_call_response
answer(const struct engine *engine, const struct gv_http_call_request *call, uint64_t *now_ms)
{
    bool is_tokenizer = strcmp(call->path, "/detokenize") == 0;
    if (engine->trouble == GV_CAUSE_TIMEOUT ||
        (is_tokenizer && engine->tokenizer_ms > call->timeout_ms)) {
        *now_ms += call->timeout_ms;
        return (struct gv_http_call_response){.cause = GV_CAUSE_TIMEOUT};
    }
    struct gv_http_call_response response = {.cause = engine->trouble};
    const char *text = NULL;
    if (engine->trouble != GV_CAUSE_NONE) {
        return response;
    }
    response.status = 200;
    if (is_tokenizer) {
        *now_ms += engine->tokenizer_ms;
        response.status = engine->tokenizer_status != 0 ? engine->tokenizer_status : 200;
        text = engine->tokenizer_text;
    } else if (strcmp(call->path, "/metrics") == 0) {
        text = engine->metrics;
    } else if (engine->dies_at_ms > 0 && *now_ms >= engine->dies_at_ms) {
        response.status = 503;
    }
    response.body = text != NULL ? gv_slice_text(text) : response.body;
    return response;
}

static struct outcome outcome_of(struct engine engine)
{
    struct gv_end_check check = {0};
    struct outcome outcome = {0};
    enum gv_end_check_result result = GV_END_CHECK_ASK;
    while (result == GV_END_CHECK_ASK || result == GV_END_CHECK_ASK_LATER) {
        outcome.took_ms += result == GV_END_CHECK_ASK_LATER ? PAUSE_MS : 0;
        struct gv_http_call_request call = gv_end_check_question(&check);
        struct gv_http_call_response response = answer(&engine, &call, &outcome.took_ms);
        result = gv_end_check_take(&check, &response, outcome.took_ms);
        GV_ASSERT_THAT_FATAL(++outcome.questions, <=, 4 + GV_END_CHECK_DEATH_MS / PAUSE_MS);
    }
    outcome.is_cut = result == GV_END_CHECK_CUT;
    return outcome;
}

static struct engine stopping(const char *metrics, uint64_t dies_at_ms)
{
    return (struct engine){.tokenizer_status = 500,
                           .tokenizer_text = CLOSED,
                           .metrics = metrics,
                           .dies_at_ms = dies_at_ms};
}

static void engine_that_runs_gets_one_question_even_if_it_refuses_that(void)
{
    static const uint16_t statuses[] = {200, 400, 401, 404, 429};
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        struct outcome outcome = outcome_of((struct engine){.tokenizer_status = statuses[i]});
        CU_ASSERT_FALSE(outcome.is_cut);
        CU_ASSERT_EQUAL(outcome.questions, 1);
    }
}

static void busy_tokenizer_is_waited_for_only_after_an_abort(void)
{
    struct engine engine = {.tokenizer_ms = 5000, .metrics = NO_ABORT};
    struct outcome outcome = outcome_of(engine);
    CU_ASSERT_FALSE(outcome.is_cut);
    CU_ASSERT_EQUAL(outcome.took_ms, GV_END_CHECK_QUICK_MS);
    engine.metrics = ABORTS;
    outcome = outcome_of(engine);
    CU_ASSERT_FALSE(outcome.is_cut);
    CU_ASSERT_EQUAL(outcome.took_ms, GV_END_CHECK_QUICK_MS + 5000);
}

static void engine_that_stops_has_cut_the_answer_if_it_dies_within_the_limit(void)
{
    for (int has_counter = 0; has_counter < 2; has_counter++) {
        const char *metrics = has_counter ? ABORTS : "process_open_fds 0\n";
        CU_ASSERT(outcome_of(stopping(metrics, 1)).is_cut);
        CU_ASSERT(outcome_of(stopping(metrics, GV_END_CHECK_DEATH_MS)).is_cut);
        struct outcome outcome = outcome_of(stopping(metrics, GV_END_CHECK_DEATH_MS + 1));
        CU_ASSERT_FALSE(outcome.is_cut);
        CU_ASSERT_EQUAL(outcome.took_ms, GV_END_CHECK_DEATH_MS);
    }
}

static void slow_engine_that_stops_is_found_out(void)
{
    struct engine engine = stopping(ABORTS, GV_END_CHECK_SLOW_MS + 1000);
    engine.tokenizer_ms = GV_END_CHECK_SLOW_MS;
    CU_ASSERT(outcome_of(engine).is_cut);
    engine.tokenizer_ms += 1;
    CU_ASSERT_FALSE(outcome_of(engine).is_cut);
}

static void last_answer_of_an_engine_that_drains_passes_at_once(void)
{
    struct outcome outcome = outcome_of(stopping(NO_ABORT, 1));
    CU_ASSERT_FALSE(outcome.is_cut);
    CU_ASSERT_EQUAL(outcome.took_ms, 0);
}

static void other_failure_of_the_tokenizer_costs_no_wait(void)
{
    struct outcome outcome = outcome_of((struct engine){.tokenizer_status = 502});
    CU_ASSERT_FALSE(outcome.is_cut);
    CU_ASSERT_EQUAL(outcome.took_ms, 0);
}

static void closed_port_is_a_shutdown_and_silence_or_broken_connections_are_not(void)
{
    CU_ASSERT(outcome_of((struct engine){.trouble = GV_CAUSE_CONNECT}).is_cut);
    CU_ASSERT_FALSE(outcome_of((struct engine){.trouble = GV_CAUSE_CLOSED}).is_cut);
    CU_ASSERT_FALSE(outcome_of((struct engine){.trouble = GV_CAUSE_BAD}).is_cut);
    CU_ASSERT_FALSE(outcome_of((struct engine){.trouble = GV_CAUSE_TIMEOUT}).is_cut);
}

static bool has_restarted(uint16_t status, const char *metrics, uint64_t sent_wall_ms)
{
    struct gv_http_call_response response = {.status = status, .body = gv_slice_text(metrics)};
    return gv_end_check_has_restarted(&response, sent_wall_ms);
}

static void process_is_new_unless_it_has_started_well_before_the_request(void)
{
    const char *started = "process_start_time_seconds 100.0\nvllm:prompt_tokens_total 0.0\n";
    CU_ASSERT_TRUE(has_restarted(200, started, 100000 + GV_END_CHECK_CLOCK_MS - 1));
    CU_ASSERT_FALSE(has_restarted(200, started, 100000 + GV_END_CHECK_CLOCK_MS));
    CU_ASSERT_FALSE(has_restarted(500, started, 0));
    CU_ASSERT_TRUE(has_restarted(200, "vllm:prompt_tokens_total 0.0\n", 5));
    CU_ASSERT_FALSE(has_restarted(200, "vllm:prompt_tokens_total 7.0\n", 5));
    CU_ASSERT_FALSE(has_restarted(200, "", 5));
}

GV_SUITE("engines/end_check", GV_CASE(process_is_new_unless_it_has_started_well_before_the_request),
         GV_CASE(engine_that_runs_gets_one_question_even_if_it_refuses_that),
         GV_CASE(busy_tokenizer_is_waited_for_only_after_an_abort),
         GV_CASE(engine_that_stops_has_cut_the_answer_if_it_dies_within_the_limit),
         GV_CASE(slow_engine_that_stops_is_found_out),
         GV_CASE(last_answer_of_an_engine_that_drains_passes_at_once),
         GV_CASE(other_failure_of_the_tokenizer_costs_no_wait),
         GV_CASE(closed_port_is_a_shutdown_and_silence_or_broken_connections_are_not))
