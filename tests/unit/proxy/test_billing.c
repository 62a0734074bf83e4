/* test_billing.c - which requests are billed, and how missing counts of tokens are estimated. */
#include "proxy/finish/billing.h"
#include "proxy/read/limits/prompt_estimate.h"
#include "request_fixture.h"

static uint32_t worker;

/* The worker needs 1 ms for a token, so a second is more than enough for the 30 that are allowed.
 */
static void send_chat(void)
{
    make_call(&call, NULL, CHAT, "m");
    request->prompt.size.max_tokens = 30;
    send_to(worker, 1000);
}

static void begin_with_chat(void)
{
    begin(NULL);
    (void)add_worker("http://other", "", LIST("other"));
    worker = add_worker("http://w", "", LIST("m"));
    set_speed(worker, 1);
    send_chat();
}

static void report(int which, uint64_t tokens)
{
    request->usage.found[which] = true;
    request->usage.tokens[which] = tokens;
}

static void relay(uint16_t status)
{
    request->relay.started = true;
    request->relay.status = status;
}

static struct gv_spent bill(enum gv_outcome outcome)
{
    return gv_billing_close(request, &call.leg, outcome);
}

#define ASSERT_BILL(outcome, prompt, output, mark)                                                 \
    do {                                                                                           \
        struct gv_spent spent = bill(outcome);                                                     \
        CU_ASSERT_EQUAL(spent.prompt_tokens, prompt);                                              \
        CU_ASSERT_EQUAL(spent.output_tokens, output);                                              \
        CU_ASSERT_STRING_EQUAL(gv_spent_mark(&spent), mark);                                       \
    } while (0)

static void estimated_output_is_the_time_after_prefill_for_each_answer_up_to_its_limit(void)
{
    static const struct {
        uint64_t ms;
        uint32_t max_tokens, answer_count;
        uint64_t tokens;
    } rows[] = {{0, 0, 1, 0},     {100, 0, 1, 0},   {109, 0, 1, 0},   {110, 0, 1, 1},
                {600, 0, 1, 50},  {600, 51, 1, 50}, {600, 49, 1, 49}, {600, 1, 1, 1},
                {600, 0, 3, 150}, {600, 20, 3, 60}};
    begin_with_chat();
    set_speed(worker, 10);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct gv_request_size size = {.input = {.text_bytes = 400},
                                             .max_tokens = rows[i].max_tokens,
                                             .answer_count = rows[i].answer_count};
        CU_ASSERT_EQUAL(gv_billing_estimate_output(shared.load, worker, &size, rows[i].ms),
                        rows[i].tokens);
    }
    end();
}

static void reported_counts_are_billed_as_they_are(void)
{
    begin_with_chat();
    relay(200);
    report(GV_USAGE_PROMPT, 7);
    report(GV_USAGE_OUTPUT, 3);
    ASSERT_BILL(GV_OUTCOME_OK, 7, 3, "");
    end();
}

static void a_guess_from_time_counts_for_limits_and_is_not_billed(void)
{
    begin_with_chat();
    ASSERT_BILL(GV_OUTCOME_CLIENT_GONE, 100, 0, "both");
    CU_ASSERT_EQUAL(bill(GV_OUTCOME_CLIENT_GONE).guessed_tokens, 30);
    request->prompt.size.answer_count = 4;
    ASSERT_BILL(GV_OUTCOME_CLIENT_GONE, 100, 0, "both");
    CU_ASSERT_EQUAL(bill(GV_OUTCOME_CLIENT_GONE).guessed_tokens, 120);
    end();
}

static void unseen_output_follows_the_time_since_the_request_was_sent(void)
{
    begin_with_chat();
    request->prompt.size.max_tokens = 0;
    uint64_t tokens = bill(GV_OUTCOME_CLIENT_GONE).guessed_tokens;
    GV_ASSERT_BETWEEN(tokens, 1000, (gv_clock_us() - call.leg.upstream.sent_us) / 1000);
    end();
}

static void only_text_that_is_not_streamed_is_estimated_by_time(void)
{
    begin_with_chat();
    request->plan.stream = true;
    ASSERT_BILL(GV_OUTCOME_CLIENT_GONE, 100, 0, "both");
    CU_ASSERT_EQUAL(bill(GV_OUTCOME_CLIENT_GONE).guessed_tokens, 0);
    request->plan.stream = false;
    request->route = gv_route_of(GV_METHOD_POST, gv_slice_text("/v1/audio/speech"));
    ASSERT_BILL(GV_OUTCOME_CLIENT_GONE, 100, 0, "both");
    CU_ASSERT_EQUAL(bill(GV_OUTCOME_CLIENT_GONE).guessed_tokens, 0);
    request->route = gv_route_of(GV_METHOD_POST, gv_slice_text("/v1/embeddings"));
    ASSERT_BILL(GV_OUTCOME_CLIENT_GONE, 100, 0, "prompt");
    end();
}

static void a_pair_whose_decode_worker_has_not_got_the_request_bills_only_the_prompt(void)
{
    begin_with_chat();
    struct gv_leg decode = call.leg;
    decode.endpoint = NULL;
    struct gv_spent spent = gv_billing_close(request, &decode, GV_OUTCOME_CLIENT_GONE);
    CU_ASSERT_EQUAL(spent.prompt_tokens, 100);
    CU_ASSERT_EQUAL(spent.output_tokens + spent.guessed_tokens, 0);
    decode = call.leg;
    decode.upstream.sent_us = 0;
    CU_ASSERT_EQUAL(gv_billing_close(request, &decode, GV_OUTCOME_CLIENT_GONE).guessed_tokens, 0);
    end();
}

static void a_request_at_which_no_engine_works_is_free_when_its_client_leaves(void)
{
    begin_with_chat();
    call.leg.endpoint = NULL;
    ASSERT_BILL(GV_OUTCOME_CLIENT_GONE, 0, 0, "");
    send_chat();
    call.leg.upstream.sent_us = 0;
    ASSERT_BILL(GV_OUTCOME_CLIENT_GONE, 0, 0, "");
    send_chat();
    call.leg.cause = GV_CAUSE_CONNECT;
    ASSERT_BILL(GV_OUTCOME_CLIENT_GONE, 0, 0, "");
    end();
}

static void errors_and_paths_that_run_no_model_are_free(void)
{
    static const uint16_t statuses[] = {200, 299, 300, 400, 500};
    begin_with_chat();
    report(GV_USAGE_PROMPT, 7);
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        relay(statuses[i]);
        CU_ASSERT_EQUAL(bill(GV_OUTCOME_OK).prompt_tokens, statuses[i] < 300 ? 7 : 0);
    }
    relay(200);
    request->route = gv_route_of(GV_METHOD_POST, gv_slice_text("/tokenize"));
    ASSERT_BILL(GV_OUTCOME_OK, 0, 0, "");
    end();
}

static void a_cut_stream_is_billed_only_if_the_client_has_got_output(void)
{
    begin_with_chat();
    request->plan.stream = true;
    request->usage.is_stream = true;
    call.leg.reader.has_output = true;
    ASSERT_BILL(GV_OUTCOME_CUT, 0, 0, "");
    relay(200);
    call.leg.reader.has_output = false;
    ASSERT_BILL(GV_OUTCOME_CUT, 0, 0, "");
    /* Of the events that were relayed or are still held, the first has no token. */
    call.leg.reader.has_output = true;
    request->usage.event_count = 5;
    call.leg.reader.event_count = 3;
    ASSERT_BILL(GV_OUTCOME_CUT, 100, 7, "both");
    end();
}

static void each_answer_of_a_stream_has_events_without_a_token(void)
{
    begin_with_chat();
    relay(200);
    request->usage.is_stream = true;
    request->usage.event_count = 20;
    call.leg.reader.event_count = 5; /* A whole stream has passed these on long ago. */
    ASSERT_BILL(GV_OUTCOME_OK, 100, 18, "both");
    request->prompt.size.answer_count = 3;
    ASSERT_BILL(GV_OUTCOME_OK, 100, 14, "both");
    call.client.api = GV_API_COMPLETIONS;
    ASSERT_BILL(GV_OUTCOME_OK, 100, 17, "both");
    end();
}

static void an_unfinished_batch_pays_for_all_prompts_although_it_has_reported_one(void)
{
    begin_with_chat();
    request->prompt.size.answer_count = 2;
    report(GV_USAGE_PROMPT, 50);
    CU_ASSERT_EQUAL(bill(GV_OUTCOME_CLIENT_GONE).prompt_tokens, 100);
    end();
}

static void the_counts_of_a_continued_answer_are_estimates_unless_they_were_asked_for(void)
{
    begin_with_chat();
    report(GV_USAGE_PROMPT, 7);
    report(GV_USAGE_OUTPUT, 3);
    request->continuation.count = 1;
    ASSERT_BILL(GV_OUTCOME_OK, 7, 3, "prompt");
    request->continuation.knows_prompt = true;
    ASSERT_BILL(GV_OUTCOME_OK, 7, 3, "");
    request->continuation.is_output_estimated = true;
    ASSERT_BILL(GV_OUTCOME_OK, 7, 3, "output");
    end();
}

static void absent_cached_tokens_mean_none_only_in_final_counts_of_an_engine_that_reports(void)
{
    begin_with_chat();
    report(GV_USAGE_PROMPT, 7);
    report(GV_USAGE_OUTPUT, 3);
    CU_ASSERT_FALSE(bill(GV_OUTCOME_OK).has_cached);
    (void)gv_load_reports(shared.load, worker, request->plan.kind, true);
    const struct call reported = call;
    CU_ASSERT(bill(GV_OUTCOME_OK).has_cached);
    CU_ASSERT_FALSE(bill(GV_OUTCOME_CLIENT_GONE).has_cached);
    request->usage.found[GV_USAGE_PROMPT] = false;
    CU_ASSERT_FALSE(bill(GV_OUTCOME_OK).has_cached);
    call = reported;
    request->continuation.is_output_estimated = true;
    CU_ASSERT_FALSE(bill(GV_OUTCOME_OK).has_cached);
    call = reported;
    request->continuation.count = 1;
    request->continuation.knows_prompt = true;
    CU_ASSERT_FALSE(bill(GV_OUTCOME_OK).has_cached);
    call = reported;
    call.leg.endpoint = NULL;
    CU_ASSERT_FALSE(bill(GV_OUTCOME_OK).has_cached);
    report(GV_USAGE_CACHED, 4);
    CU_ASSERT(bill(GV_OUTCOME_OK).has_cached);
    end();
}

/* ---- the estimate of a prompt ---- */

static void set_bytes_per_token(const char *url, double bytes)
{
    struct gv_load_belief belief = gv_load_belief(shared.load, worker_at(url)->index);
    belief.bytes_per_token = bytes;
    gv_load_believe(shared.load, worker_at(url)->index, belief);
}

static uint64_t estimate_for(const char *model, uint64_t text_bytes)
{
    make_call(&call, NULL, CHAT, model);
    request->prompt.size.input.text_bytes = text_bytes;
    return gv_prompt_estimate(request);
}

static void text_is_converted_by_the_ratio_of_its_worker_or_of_a_ready_one_of_its_model(void)
{
    begin_with_chat();
    set_bytes_per_token("http://other", 10);
    set_bytes_per_token("http://w", 2);
    CU_ASSERT_EQUAL(estimate_for("m", 200), 100 + 100);
    CU_ASSERT_EQUAL(estimate_for("m", 201), 100 + 101);
    CU_ASSERT_EQUAL(estimate_for("other", 200), 100 + 20);
    send_to(worker, 0);
    CU_ASSERT_EQUAL(gv_prompt_estimate(request), 100 + 100);
    set_state("http://other", GV_WORKER_NOT_READY);
    CU_ASSERT_EQUAL(estimate_for("", 200), 100 + 100);
    CU_ASSERT_EQUAL(estimate_for("other", (uint64_t)(50 * GV_LOAD_BYTES_PER_TOKEN)), 100 + 50);
    end();
}

static uint64_t estimate_upload(const char *path, uint64_t announced_bytes, uint64_t arrived_bytes)
{
    make_call(&call, NULL, path, "m");
    request->prompt.size.answer_count = 0;
    request->upload.body_bytes = announced_bytes;
    request->upload.arrived_bytes = arrived_bytes;
    return gv_prompt_estimate(request);
}

static void an_upload_is_estimated_by_its_size_if_its_path_is_known_to_run_a_model(void)
{
    const uint64_t bytes = UINT64_C(10) * GV_UPLOAD_BYTES_PER_TOKEN;
    begin(NULL);
    CU_ASSERT_EQUAL(estimate_upload("/v1/audio/transcriptions", bytes, 1), 10);
    CU_ASSERT_EQUAL(estimate_upload("/v1/audio/transcriptions", 0, bytes + 1), 11);
    CU_ASSERT_EQUAL(estimate_upload("/custom", bytes, bytes), 0);
    CU_ASSERT_EQUAL(estimate_upload("/tokenize", bytes, bytes), 0);
    end();
}

GV_SUITE("proxy/billing",
         GV_CASE(estimated_output_is_the_time_after_prefill_for_each_answer_up_to_its_limit),
         GV_CASE(reported_counts_are_billed_as_they_are),
         GV_CASE(a_guess_from_time_counts_for_limits_and_is_not_billed),
         GV_CASE(unseen_output_follows_the_time_since_the_request_was_sent),
         GV_CASE(only_text_that_is_not_streamed_is_estimated_by_time),
         GV_CASE(a_pair_whose_decode_worker_has_not_got_the_request_bills_only_the_prompt),
         GV_CASE(a_request_at_which_no_engine_works_is_free_when_its_client_leaves),
         GV_CASE(errors_and_paths_that_run_no_model_are_free),
         GV_CASE(a_cut_stream_is_billed_only_if_the_client_has_got_output),
         GV_CASE(each_answer_of_a_stream_has_events_without_a_token),
         GV_CASE(an_unfinished_batch_pays_for_all_prompts_although_it_has_reported_one),
         GV_CASE(the_counts_of_a_continued_answer_are_estimates_unless_they_were_asked_for),
         GV_CASE(absent_cached_tokens_mean_none_only_in_final_counts_of_an_engine_that_reports),
         GV_CASE(text_is_converted_by_the_ratio_of_its_worker_or_of_a_ready_one_of_its_model),
         GV_CASE(an_upload_is_estimated_by_its_size_if_its_path_is_known_to_run_a_model))
