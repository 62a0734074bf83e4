/* test_answer_reader.c - the verdict on answers of every API, however their bytes are split. */
#include "grapevine/api/answer_reader.h"
#include "grapevine/api/sse.h"
#include "grapevine/base/prng.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"
#include "support/answers.h"
#include "support/suite.h"
#include <stdio.h>
#include <stdlib.h>

#define WHOLE_BYTES_MAX 4096u

static const struct gv_header stream_type = {GV_SLICE("Content-Type"),
                                             GV_SLICE("text/event-stream; charset=utf-8")};
static const struct gv_head stream_head = {
    .status = 200, .headers = &stream_type, .header_count = 1};

static enum gv_api api_of(enum gv_answers_api index)
{
    enum gv_api api;
    CU_ASSERT_FATAL(gv_api_find(gv_slice_text(gv_answers_path(index)), &api));
    return api;
}

static struct gv_head sized(uint16_t status, size_t len)
{
    return (struct gv_head){.status = status, .has_content_length = true, .content_length = len};
}

static struct gv_slice feed(struct gv_answer_reader *reader, struct gv_slice bytes)
{
    CU_ASSERT_EQUAL(gv_answer_reader_feed(reader, &bytes), GV_OK);
    return bytes;
}

/* Read `body` in random pieces. What is passed and released must be the body again. Returns the
 * number of bytes that were passed before the release. */
static size_t read_all(struct gv_answer_reader *reader, struct gv_slice body, struct gv_prng *prng)
{
    struct gv_buf seen;
    gv_buf_init(&seen, GV_MEM_GENERAL, body.len + 1);
    size_t most = (size_t)1 << gv_prng_below(prng, 12);
    for (size_t at = 0, len = 0; at < body.len; at += len) {
        len = 1 + (size_t)gv_prng_below(prng, most);
        len = len < body.len - at ? len : body.len - at;
        struct gv_slice passed = feed(reader, gv_slice_of(body.data + at, len));
        if (passed.len != 0) {
            CU_ASSERT(reader->has_output);
        }
        CU_ASSERT_EQUAL(gv_buf_append(&seen, passed), GV_OK);
    }
    CU_ASSERT_EQUAL(gv_buf_append(&seen, gv_answer_reader_end(reader)), GV_OK);
    size_t passed_bytes = seen.len;
    if (reader->is_holding) {
        CU_ASSERT_EQUAL(gv_buf_append(&seen, gv_answer_reader_release(reader)), GV_OK);
    }
    CU_ASSERT(gv_slice_equal(gv_buf_slice(&seen), body));
    gv_buf_deinit(&seen);
    return passed_bytes;
}

/* It stands for the signs that the kinds of engines declare. */
static enum gv_sign read_sign(struct gv_slice text)
{
    return gv_escape_find(text, "queue is full") != NULL ? GV_SIGN_FULL : GV_SIGN_NONE;
}

static void every_ending_has_its_verdict_and_only_output_passes(void)
{
    static const struct gv_verdict wanted[] = {{GV_VERDICT_OUTPUT, 200},
                                               {GV_VERDICT_REFUSED, 503},
                                               {GV_VERDICT_FAILED, 500},
                                               {GV_VERDICT_ABORTED, 200},
                                               {GV_VERDICT_STOPPED, 502}};
    for (uint64_t seed = 0; seed < 4000; seed++) {
        struct gv_prng prng;
        char body[GV_ANSWERS_BYTES];
        gv_prng_init(&prng, seed);
        struct gv_answers_plan plan = {.api = (enum gv_answers_api)(seed % GV_ANSWERS_APIS),
                                       .is_stream = gv_prng_below(&prng, 4) > 0,
                                       .has_preamble = true};
        plan.end = (enum gv_answers_end)gv_prng_below(&prng, plan.is_stream ? 5 : 4);
        plan.to = (int)gv_prng_below(&prng, 4) + (plan.end == GV_ANSWERS_NOTHING ? 1 : 0);
        size_t len = gv_answers_write(&plan, body);
        struct gv_head head = plan.is_stream ? stream_head : sized(200, len);
        struct gv_answer_reader reader = {0};
        gv_answer_reader_begin(&reader, api_of(plan.api), &head, WHOLE_BYTES_MAX);
        reader.read_sign = read_sign;
        size_t passed = read_all(&reader, gv_slice_of(body, len), &prng);
        CU_ASSERT_EQUAL(reader.verdict.kind, wanted[plan.end].kind);
        CU_ASSERT_EQUAL(reader.verdict.status, wanted[plan.end].status);
        if (plan.end != GV_ANSWERS_WHOLE) {
            plan.end = GV_ANSWERS_NOTHING;
            len = plan.is_stream && plan.to > 0 ? gv_answers_write(&plan, body) : 0;
        }
        CU_ASSERT_EQUAL(passed, len);
        gv_answer_reader_reset(&reader);
    }
}

/* The stream ends in order, but after `len` bytes. Returns what the client gets, in `seen`. */
static void read_part(struct gv_answer_reader *reader, const char *body, size_t len,
                      struct gv_buf *seen)
{
    gv_buf_clear(seen);
    CU_ASSERT_EQUAL(gv_buf_append(seen, feed(reader, gv_slice_of(body, len))), GV_OK);
    CU_ASSERT_EQUAL(gv_buf_append(seen, gv_answer_reader_end(reader)), GV_OK);
}

static void stream_that_ends_at_any_byte_has_its_finish_or_fails(void)
{
    struct gv_buf seen;
    gv_buf_init(&seen, GV_MEM_GENERAL, GV_ANSWERS_BYTES);
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        char body[GV_ANSWERS_BYTES];
        struct gv_answers_plan plan = {.api = (enum gv_answers_api)(i / 2),
                                       .is_stream = true,
                                       .has_preamble = true,
                                       .end = GV_ANSWERS_WHOLE,
                                       .to = 2};
        size_t whole_len = gv_answers_write(&plan, body);
        size_t good_count = 0;
        for (size_t len = 0; len <= whole_len; len++) {
            struct gv_answer_reader reader = {0};
            struct gv_head head = stream_head;
            head.has_content_length = i % 2 == 1;
            head.content_length = len;
            gv_answer_reader_begin(&reader, api_of(plan.api), &head, GV_ANSWERS_BYTES);
            read_part(&reader, body, len, &seen);
            if (reader.verdict.kind != GV_VERDICT_OUTPUT) {
                CU_ASSERT_TRUE(reader.lacks_error);
                CU_ASSERT_EQUAL(good_count, 0);
            } else if (good_count++ == 0) {
                /* The shortest that passes has all data of its last event, which gets its end. */
                CU_ASSERT_TRUE(reader.is_finished);
                CU_ASSERT_EQUAL(memcmp(body + len, "\n\n", 2), 0);
                size_t due_len = head.has_content_length ? len : len + 2;
                CU_ASSERT(gv_slice_equal(gv_buf_slice(&seen), gv_slice_of(body, due_len)));
            }
            gv_answer_reader_reset(&reader);
        }
        GV_ASSERT_THAT(good_count, >, 0);
    }
    gv_buf_deinit(&seen);
}

static struct gv_verdict verdict_on(enum gv_api api, struct gv_head head, const char *body)
{
    struct gv_answer_reader reader = {0};
    struct gv_prng prng;
    gv_prng_init(&prng, strlen(body));
    gv_answer_reader_begin(&reader, api, &head, WHOLE_BYTES_MAX);
    reader.read_sign = read_sign;
    (void)read_all(&reader, gv_slice_text(body), &prng);
    struct gv_verdict verdict = reader.verdict;
    gv_answer_reader_reset(&reader);
    return verdict;
}

static void error_means_the_same_as_a_status_and_as_an_event(void)
{
    static const struct {
        uint16_t status;
        enum gv_verdict_kind kind;
        const char *message;
    } rows[] = {
        {429, GV_VERDICT_REFUSED, "slow down"},
        {503, GV_VERDICT_FAILED, "Loading model"},
        {500, GV_VERDICT_FAILED, "CUDA device is busy or unavailable"},
        {503, GV_VERDICT_REFUSED, "The request queue is full."},
        {500, GV_VERDICT_FAILED, "The request queue is full."},
        {500, GV_VERDICT_STOPPED, "EngineCore encountered an issue."},
        {500, GV_VERDICT_STOPPED, "The server had an error while processing your request."},
        {500, GV_VERDICT_FAILED, "The server had an error while processing your request. Sorry!"},
        {404, GV_VERDICT_NOT_FOUND, "The model `x` does not exist."},
        {400, GV_VERDICT_NOT_FOUND, "Got LoRA adapter that has never been loaded: x"},
        {400, GV_VERDICT_TOO_LONG, "This model's maximum context length is 8192 tokens."},
        {400, GV_VERDICT_REJECTED, "temperature must not be busy"},
        {499, GV_VERDICT_REJECTED, ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0] * GV_ANSWERS_APIS; i++) {
        char json[256];
        char event[300];
        size_t row = i / GV_ANSWERS_APIS;
        enum gv_api api = api_of((enum gv_answers_api)(i % GV_ANSWERS_APIS));
        snprintf(json, sizeof json, "{\"error\":{\"message\":\"%s\",\"code\":%u}}",
                 rows[row].message, rows[row].status);
        snprintf(event, sizeof event, "data: %s\r\n\r\n", json);
        const struct gv_verdict verdicts[] = {
            verdict_on(api, sized(rows[row].status, strlen(json)), json),
            verdict_on(api, (struct gv_head){.status = rows[row].status}, json),
            verdict_on(api, sized(200, strlen(json)), json), verdict_on(api, stream_head, event)};
        for (size_t v = 0; v < sizeof verdicts / sizeof verdicts[0]; v++) {
            CU_ASSERT_EQUAL(verdicts[v].kind, rows[row].kind);
            CU_ASSERT_EQUAL(verdicts[v].status, rows[row].status);
        }
    }
}

static void refusal_that_sglang_wraps_in_status_400_is_one(void)
{
    static const char wrapped[] = "{\"error\":{\"message\":\"503: The request queue is full.\"}}";
    static const char quoted[] = "{\"message\":\"got \\\"message\\\":\\\"503: queue is full\"}";
    struct gv_head head = {.status = 400};
    CU_ASSERT_EQUAL(verdict_on(GV_API_RESPONSES, head, wrapped).kind, GV_VERDICT_REFUSED);
    CU_ASSERT_EQUAL(verdict_on(GV_API_RESPONSES, head, quoted).kind, GV_VERDICT_REJECTED);
}

static void response_without_tokens_is_an_abort_only_if_the_engine_counts(void)
{
    for (int input = 0; input < 2; input++) {
        char body[100];
        snprintf(body, sizeof body,
                 "{\"status\":\"completed\",\"usage\":{\"input_tokens\":%d,\"output_tokens\":0}}",
                 input);
        CU_ASSERT_EQUAL(verdict_on(GV_API_RESPONSES, sized(200, strlen(body)), body).kind,
                        input > 0 ? GV_VERDICT_ABORTED : GV_VERDICT_OUTPUT);
    }
}

static void retry_after_makes_only_503_a_refusal(void)
{
    static const struct gv_header later = {GV_SLICE("Retry-After"), GV_SLICE("1")};
    struct gv_head head = {.status = 503, .headers = &later, .header_count = 1};
    CU_ASSERT_EQUAL(verdict_on(GV_API_OTHER, head, "no").kind, GV_VERDICT_REFUSED);
    head.status = 502;
    CU_ASSERT_EQUAL(verdict_on(GV_API_OTHER, head, "no").kind, GV_VERDICT_FAILED);
}

static void words_of_errors_in_an_answer_are_text(void)
{
    static const char body[] =
        "{\"choices\":[{\"text\":\"\\\"error\\\" \\\"finish_reason\\\":\\\"abort\\\"\","
        "\"logprobs\":{\"tokens\":[\"abort\",\"error\"]},\"finish_reason\":\"stop\"}]}";
    char event[sizeof body + 16];
    snprintf(event, sizeof event, "data: %s\n\n", body);
    CU_ASSERT_EQUAL(verdict_on(GV_API_COMPLETIONS, sized(200, strlen(body)), body).kind,
                    GV_VERDICT_OUTPUT);
    CU_ASSERT_EQUAL(verdict_on(GV_API_COMPLETIONS, stream_head, event).kind, GV_VERDICT_OUTPUT);
}

static void comment_passes_at_once_and_is_no_output(void)
{
    struct gv_answer_reader reader = {0};
    gv_answer_reader_begin(&reader, GV_API_MESSAGES, &stream_head, 0);
    CU_ASSERT_EQUAL(feed(&reader, gv_slice_text("data: {\"type\":\"message_start\"}\n\n")).len, 0);
    CU_ASSERT_EQUAL(feed(&reader, gv_slice_text(": keep")).len, 0);
    CU_ASSERT(gv_slice_is(feed(&reader, gv_slice_text("-alive\n\n")), ": keep-alive\n\n"));
    CU_ASSERT_EQUAL(reader.verdict.kind, GV_VERDICT_NONE);
    CU_ASSERT(gv_slice_is(feed(&reader, gv_slice_text("data: 1\n\n")),
                          "data: {\"type\":\"message_start\"}\n\ndata: 1\n\n"));
    gv_answer_reader_reset(&reader);
}

static void stream_is_held_up_to_its_limit(void)
{
    char *bytes = malloc(GV_ANSWER_HELD_BYTES_MAX + 1);
    struct gv_answer_reader reader = {0};
    snprintf(bytes, GV_ANSWER_HELD_BYTES_MAX + 1, "%-*s", (int)GV_ANSWER_HELD_BYTES_MAX, "data:");
    gv_answer_reader_begin(&reader, GV_API_RESPONSES, &stream_head, 0);
    CU_ASSERT_EQUAL(feed(&reader, gv_slice_of(bytes, GV_ANSWER_HELD_BYTES_MAX)).len, 0);
    CU_ASSERT_EQUAL(feed(&reader, gv_slice_text("x")).len, GV_ANSWER_HELD_BYTES_MAX + 1);
    CU_ASSERT_EQUAL(reader.verdict.kind, GV_VERDICT_OUTPUT);
    CU_ASSERT_EQUAL(feed(&reader, gv_slice_text("x")).len, 1);
    CU_ASSERT_EQUAL(reader.held.room, 0);
    gv_answer_reader_reset(&reader);
    free(bytes);
}

/* Feed `body` in random pieces, and end it. Returns the number of bytes that have passed. */
static size_t passed_of(struct gv_answer_reader *reader, struct gv_slice body, struct gv_prng *prng)
{
    size_t passed = 0;
    for (size_t at = 0, len = 0; at < body.len; at += len) {
        len = 1 + (size_t)gv_prng_below(prng, body.len - at);
        passed += feed(reader, gv_slice_of(body.data + at, len)).len;
    }
    return passed + gv_answer_reader_end(reader).len;
}

static void end_that_may_hide_an_abort_is_held_until_it_is_settled(void)
{
    for (uint64_t seed = 0; seed < 400; seed++) {
        struct gv_prng prng;
        char body[GV_ANSWERS_BYTES];
        gv_prng_init(&prng, seed);
        bool is_cut = seed % 2 == 0;
        struct gv_answers_plan plan = {.api = GV_ANSWERS_RESPONSES,
                                       .is_stream = seed % 8 > 1,
                                       .has_preamble = true,
                                       .to = 1 + (int)gv_prng_below(&prng, 4)};
        struct gv_slice all = gv_slice_of(body, gv_answers_write(&plan, body));
        struct gv_head head = plan.is_stream ? stream_head : sized(200, all.len);
        struct gv_answer_reader reader = {0};
        gv_answer_reader_begin(&reader, GV_API_RESPONSES, &head, WHOLE_BYTES_MAX);
        reader.checks_ends = true;
        size_t passed = passed_of(&reader, all, &prng);
        CU_ASSERT_FATAL(reader.is_end_unconfirmed);
        const char *held = plan.is_stream ? "event: response.completed\n" : "{";
        CU_ASSERT_EQUAL(strncmp(body + passed, held, strlen(held)), 0);
        CU_ASSERT_EQUAL(passed > 0, plan.is_stream);
        gv_answer_reader_settle(&reader, is_cut);
        CU_ASSERT_EQUAL(reader.verdict.kind, is_cut ? GV_VERDICT_STOPPED : GV_VERDICT_OUTPUT);
        CU_ASSERT_EQUAL(reader.lacks_error, is_cut);
        CU_ASSERT(gv_slice_equal(gv_answer_reader_release(&reader),
                                 gv_slice_of(body + passed, all.len - passed)));
        gv_answer_reader_reset(&reader);
    }
}

static void body_is_held_up_to_its_limit(void)
{
    for (size_t more = 0; more < 2; more++) {
        struct gv_answer_reader reader = {0};
        struct gv_head head = sized(200, WHOLE_BYTES_MAX + more);
        gv_answer_reader_begin(&reader, GV_API_CHAT, &head, WHOLE_BYTES_MAX);
        CU_ASSERT_EQUAL(feed(&reader, gv_slice_text("{")).len, more);
        gv_answer_reader_reset(&reader);
    }
}

static void error_for_a_begun_stream_is_an_event_of_its_api_with_the_same_verdict(void)
{
    static const char *const bodies[] = {"{\"error\":{\"message\":\"a \\\"b\\\"\"}}",
                                         "{\"object\":\"error\",\"message\":\"a \\\"b\\\"\"}",
                                         "\"x\"\n\ndata: 1\n\n", "<html>\n\n", ""};
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0] * GV_ANSWERS_APIS; i++) {
        struct gv_buf out;
        struct gv_slice event;
        size_t row = i / GV_ANSWERS_APIS;
        enum gv_api api = api_of((enum gv_answers_api)(i % GV_ANSWERS_APIS));
        gv_buf_init(&out, GV_MEM_GENERAL, 1024);
        CU_ASSERT_EQUAL(gv_verdict_write_error(api, 429, gv_slice_text(bodies[row]), &out), GV_OK);
        struct gv_slice events = gv_buf_slice(&out);
        CU_ASSERT_FATAL(gv_sse_next(&events, &event));
        CU_ASSERT_EQUAL(gv_splice_error(gv_sse_data(event)), SIZE_MAX);
        CU_ASSERT_EQUAL(gv_slice_find(event, gv_slice_text("a \\\"b")) != NULL, row < 2);
        CU_ASSERT_EQUAL(gv_buf_append(&out, gv_slice_of("", 1)), GV_OK);
        CU_ASSERT_EQUAL(verdict_on(api, stream_head, (const char *)out.data).status, 429);
        gv_buf_deinit(&out);
    }
}

/* Feed a provider's chunked `body` behind blank lines, in pieces. Returns the bytes that passed. */
static size_t read_provided(struct gv_answer_reader *reader, const char *path, const char *body,
                            size_t piece_bytes)
{
    static const struct gv_head head = {.status = 200, .is_of_provider = true};
    enum gv_api api;
    size_t passed_bytes = 0;
    CU_ASSERT_FATAL(gv_api_find(gv_slice_text(path), &api));
    gv_answer_reader_reset(reader);
    gv_answer_reader_begin(reader, api, &head, WHOLE_BYTES_MAX);
    for (size_t i = 0; i < WHOLE_BYTES_MAX; i++) {
        CU_ASSERT_EQUAL(feed(reader, gv_slice_text("\r\n ")).len, 0);
        CU_ASSERT_FALSE(reader->has_output);
    }
    for (size_t left = strlen(body), len; left > 0; left -= len, body += len) {
        len = left < piece_bytes ? left : piece_bytes;
        passed_bytes += feed(reader, gv_slice_of(body, len)).len;
    }
    return passed_bytes;
}

static void json_of_a_provider_is_judged_at_its_end_and_blank_lines_are_no_output(void)
{
    static const char *const paths[] = {"/v1/chat/completions", "/v1/messages", "/v1/responses",
                                        "/v1/embeddings"};
    static const char answer[] = "{\"id\":\"a\", \"error\":null}\n";
    struct gv_answer_reader reader = {.form = GV_ANSWER_UNREAD};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        for (size_t piece = 1; piece < 40; piece += 6) {
            CU_ASSERT_EQUAL(read_provided(&reader, paths[i], answer, piece), 0);
            CU_ASSERT(gv_slice_is(gv_answer_reader_end(&reader), answer));
            (void)read_provided(&reader, paths[i], "{\"error\": {\"code\": 502}}", piece);
            CU_ASSERT_EQUAL(gv_answer_reader_end(&reader).len, 0);
            CU_ASSERT_EQUAL(reader.verdict.status, 502);
        }
        (void)read_provided(&reader, paths[i], "", 1);
        CU_ASSERT_EQUAL(gv_answer_reader_end(&reader).len, 0);
        CU_ASSERT(reader.lacks_error);
    }
    for (int more = 0; more < 2; more++) {
        char body[WHOLE_BYTES_MAX + 2];
        (void)snprintf(body, sizeof body, "%0*d", (int)WHOLE_BYTES_MAX + more, 0);
        CU_ASSERT_EQUAL(read_provided(&reader, paths[0], body, 100), more ? strlen(body) : 0);
    }
    gv_answer_reader_reset(&reader);
}

static void error_of_a_provider_is_held_up_to_its_limit(void)
{
    static const struct gv_head head = {.status = 400, .is_of_provider = true};
    struct gv_answer_reader reader = {.form = GV_ANSWER_UNREAD};
    gv_answer_reader_begin(&reader, GV_API_CHAT, &head, 0);
    for (size_t i = 0; i < GV_ANSWER_PROVIDER_ERROR_BYTES_MAX; i++) {
        CU_ASSERT_FALSE_FATAL(reader.is_holding);
        (void)feed(&reader, gv_slice_text("x"));
    }
    CU_ASSERT(reader.is_holding);
    gv_answer_reader_reset(&reader);
}

GV_SUITE("api/answer_reader", GV_CASE(every_ending_has_its_verdict_and_only_output_passes),
         GV_CASE(stream_that_ends_at_any_byte_has_its_finish_or_fails),
         GV_CASE(error_means_the_same_as_a_status_and_as_an_event),
         GV_CASE(refusal_that_sglang_wraps_in_status_400_is_one),
         GV_CASE(response_without_tokens_is_an_abort_only_if_the_engine_counts),
         GV_CASE(retry_after_makes_only_503_a_refusal),
         GV_CASE(words_of_errors_in_an_answer_are_text),
         GV_CASE(comment_passes_at_once_and_is_no_output), GV_CASE(stream_is_held_up_to_its_limit),
         GV_CASE(body_is_held_up_to_its_limit),
         GV_CASE(json_of_a_provider_is_judged_at_its_end_and_blank_lines_are_no_output),
         GV_CASE(error_of_a_provider_is_held_up_to_its_limit),
         GV_CASE(end_that_may_hide_an_abort_is_held_until_it_is_settled),
         GV_CASE(error_for_a_begun_stream_is_an_event_of_its_api_with_the_same_verdict))
