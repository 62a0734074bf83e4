/*
 * test_continued_streams.c - answers, engines, breaks and the pieces in which bytes arrive are
 * drawn from seeds. In each API the client must get one valid stream, and never a part of a tool
 * call.
 */
#include "grapevine/api/resumed_stream.h"
#include "strict_client.h"
#include "support/suite.h"

#define SEEDS      600u
#define BREAKS_MAX 3u
#define MAX_BYTES  ((size_t)1 << 24)

static const enum gv_api apis[] = {GV_API_CHAT, GV_API_MESSAGES, GV_API_RESPONSES};

/* One request, as the proxy handles it. */
struct run {
    struct gv_prng prng;
    enum gv_api api;
    struct answer answer; /* the whole one, if the present worker comes to its end */
    struct gv_transcript transcript;
    struct gv_resumed_stream resumed;
    struct gv_buf made; /* by the present worker */
    struct gv_buf sent; /* to the client */
    struct client client;
    unsigned workers;
};

static void begin(struct run *run, enum gv_api api, uint64_t seed)
{
    *run = (struct run){.api = api};
    gv_prng_init(&run->prng, seed * GV_API_COUNT + api);
    draw_answer(&run->prng, &run->answer);
    gv_transcript_init(&run->transcript, api, MAX_BYTES);
    run->transcript.held_bytes_max = MAX_BYTES;
    gv_buf_init(&run->made, GV_MEM_BUFFER, MAX_BYTES);
    gv_buf_init(&run->sent, GV_MEM_BUFFER, MAX_BYTES);
}

static void end(struct run *run, uint64_t seed)
{
    CU_ASSERT_PTR_NULL(run->client.broken_rule);
    if (run->client.broken_rule != NULL) {
        printf("\n%s, seed %d: not %s\n%.*s\n", gv_api_get(run->api)->name, (int)seed,
               run->client.broken_rule, (int)run->sent.len, (const char *)run->sent.data);
    }
    gv_resumed_stream_deinit(&run->resumed);
    gv_transcript_deinit(&run->transcript);
    gv_buf_deinit(&run->made);
    gv_buf_deinit(&run->sent);
}

/* The next worker says `answer`; its prompt has `answer_tokens` of the whole one. */
static void make(struct run *run, const struct answer *answer, size_t answer_tokens)
{
    struct engine engine = {
        .out = &run->made, .api = run->api, .id = ++run->workers, .answer_tokens = answer_tokens};
    gv_buf_clear(&run->made);
    draw_engine(&run->prng, &engine);
    put_answer(&engine, answer);
}

static bool relay_piece(struct run *run, struct gv_slice piece)
{
    struct gv_transcript *transcript = &run->transcript;
    if (run->workers == 1) {
        if (!gv_transcript_add(transcript, piece, &piece)) {
            return false;
        }
    } else if (gv_resumed_stream_feed(&run->resumed, piece, gv_transcript_open(transcript)) ==
               GV_OK) {
        piece = gv_transcript_pass(transcript);
    } else {
        return false;
    }
    return gv_buf_append(&run->sent, piece) == GV_OK;
}

/* The first `len` bytes of the worker arrive: event by event, or in pieces of any size. */
static bool relay(struct run *run, size_t len)
{
    static const uint64_t sizes[] = {0, 0, 3, 200, 3000};
    uint64_t size = sizes[gv_prng_below(&run->prng, sizeof sizes / sizeof sizes[0])];
    struct gv_slice rest = gv_slice_of(run->made.data, len);
    struct gv_slice piece;
    bool is_taken = true;
    while (rest.len > 0 && is_taken) {
        if (size > 0 || !gv_sse_next(&rest, &piece)) {
            size_t wanted = 1 + gv_prng_below(&run->prng, size + 1);
            piece = gv_slice_of(rest.data, wanted < rest.len ? wanted : rest.len);
            rest = gv_slice_of(rest.data + piece.len, rest.len - piece.len);
        }
        is_taken = relay_piece(run, piece);
    }
    return is_taken;
}

/* Is `got` the text of the JSON string whose inside is `wanted`? */
static bool says(const char *got, const char *wanted)
{
    char quoted[TEXT_BYTES + 2];
    snprintf(quoted, sizeof quoted, "\"%s\"", wanted);
    json_t *text = json_loads(quoted, JSON_DECODE_ANY, NULL);
    bool is_same = text != NULL && is(got, json_string_value(text));
    json_decref(text);
    return is_same;
}

/* The client's stream is valid so far, and each call that it has is whole. */
static bool check_part(struct run *run)
{
    struct client *client = &run->client;
    read_stream(client, run->api, gv_buf_slice(&run->sent));
    for (size_t i = 0; i < client->got.call_count; i++) {
        RULE(client, says(client->got.arguments[i], run->answer.arguments[i]));
        RULE(client, is(client->got.names[i], run->answer.names[i]));
    }
    return client->broken_rule == NULL;
}

static void check_whole(struct run *run)
{
    static const char *const finishes[GV_API_COUNT][2] = {
        [GV_API_CHAT] = {"stop", "tool_calls"},
        [GV_API_MESSAGES] = {"end_turn", "tool_use"},
        [GV_API_RESPONSES] = {"completed", "completed"}};
    struct client *client = &run->client;
    const struct answer *answer = &run->answer;
    check_part(run);
    RULE(client, client->is_done && client->beginnings == 1 && client->usages == 1);
    RULE(client, says(client->got.reasoning, answer->reasoning));
    RULE(client, says(client->got.text, answer->text));
    RULE(client, client->got.call_count == answer->call_count);
    RULE(client, is(client->finish, finishes[run->api][answer->call_count > 0]));
    RULE(client, client->prompt_tokens == PROMPT_TOKENS);
    RULE(client, client->output_tokens == (json_int_t)tokens_of(answer));
}

/* The worker fails behind a drawn byte. false: there is nothing to continue. */
static bool break_answer(struct run *run)
{
    bool is_taken = relay(run, gv_prng_below(&run->prng, run->made.len));
    gv_transcript_rewind(&run->transcript);
    check_part(run);
    RULE(&run->client, is_taken && run->transcript.limit == GV_CUT_NONE);
    RULE(&run->client, run->transcript.call_count == run->client.got.call_count);
    return run->client.broken_rule == NULL && run->transcript.names.len > 0 &&
           !run->transcript.has_finish && !run->transcript.is_done;
}

/* What a worker has yet to say, if its prompt has the answer so far. */
static void take_rest(const struct run *run, struct answer *rest)
{
    const struct gv_transcript *transcript = &run->transcript;
    const struct answer *answer = &run->answer;
    size_t calls = transcript->call_count;
    *rest = (struct answer){.call_count = answer->call_count - calls};
    append(rest->reasoning, answer->reasoning + transcript->reasoning.len);
    append(rest->text, calls > 0 ? "" : answer->text + transcript->solid_bytes);
    memcpy(rest->arguments, answer->arguments + calls, rest->call_count * TEXT_BYTES);
    memcpy(rest->names, answer->names + calls, rest->call_count * sizeof rest->names[0]);
}

static void resume(struct run *run, enum gv_resume_method kind)
{
    struct answer rest = run->answer;
    if (kind == GV_RESUME_TOKENS) {
        take_rest(run, &rest);
    }
    struct gv_resume_plan plan = {.method = kind,
                                  .answer_tokens = tokens_of(&run->answer) - tokens_of(&rest)};
    make(run, &rest, plan.answer_tokens);
    gv_resumed_stream_deinit(&run->resumed);
    CU_ASSERT_EQUAL(gv_resumed_stream_init(&run->resumed, &run->transcript, &plan), GV_OK);
}

static void undisturbed_stream_arrives_byte_for_byte(void)
{
    for (uint64_t seed = 0; seed < 3 * SEEDS / 2; seed++) {
        struct run run;
        begin(&run, apis[seed % 3], seed);
        make(&run, &run.answer, 0);
        CU_ASSERT_TRUE(relay(&run, run.made.len));
        CU_ASSERT_TRUE(gv_slice_equal(gv_buf_slice(&run.sent), gv_buf_slice(&run.made)));
        check_whole(&run);
        end(&run, seed);
    }
}

/* A model that samples may stop where the first one went on. */
static void end_answer_early(struct run *run)
{
    const struct gv_transcript *transcript = &run->transcript;
    run->answer.call_count = transcript->call_count;
    run->answer.reasoning[transcript->reasoning.len] = 0;
    run->answer.text[transcript->text.len] = 0;
}

static void broken_stream_ends_as_one_valid_answer(void)
{
    unsigned behind_calls = 0;
    for (uint64_t seed = 0; seed < 3 * SEEDS; seed++) {
        struct run run;
        bool goes_on = true;
        begin(&run, apis[seed % 3], seed);
        make(&run, &run.answer, 0);
        for (uint64_t left = 1 + gv_prng_below(&run.prng, BREAKS_MAX); left > 0; left--) {
            goes_on = goes_on && break_answer(&run);
            if (goes_on && chance(&run.prng, 6)) {
                end_answer_early(&run);
            }
            if (goes_on) {
                behind_calls += run.transcript.call_count > 0;
                resume(&run, chance(&run.prng, 3) ? GV_RESUME_REPLAY : GV_RESUME_TOKENS);
            }
        }
        if (goes_on) {
            CU_ASSERT_TRUE(relay(&run, run.made.len));
            check_whole(&run);
        }
        end(&run, seed);
    }
    GV_ASSERT_THAT(behind_calls, >, SEEDS / 4);
}

/* The client gets the second worker's answer whole, or nothing of it. */
static void worker_that_says_something_else_is_never_mixed_in(void)
{
    unsigned refused = 0;
    for (uint64_t seed = 0; seed < 3 * SEEDS; seed++) {
        struct run run;
        begin(&run, apis[seed % 3], seed);
        make(&run, &run.answer, 0);
        if (break_answer(&run)) {
            struct client before = run.client;
            struct answer other;
            draw_answer(&run.prng, &other);
            uint64_t same_parts = gv_prng_below(&run.prng, 3);
            memcpy(other.reasoning, run.answer.reasoning, same_parts > 0 ? TEXT_BYTES : 0);
            memcpy(other.text, run.answer.text, same_parts > 1 ? TEXT_BYTES : 0);
            run.answer = other;
            resume(&run, GV_RESUME_REPLAY);
            if (relay(&run, run.made.len)) {
                check_whole(&run);
            } else {
                read_stream(&run.client, run.api, gv_buf_slice(&run.sent));
                RULE(&run.client, is(run.client.got.reasoning, before.got.reasoning));
                RULE(&run.client, is(run.client.got.text, before.got.text));
                RULE(&run.client, run.client.got.call_count == before.got.call_count);
                RULE(&run.client, run.client.finish[0] == 0);
                refused += 1;
            }
        }
        end(&run, seed);
    }
    GV_ASSERT_THAT(refused, >, SEEDS);
}

/* Only the last call waits for the end of the answer. */
static void call_is_passed_on_when_the_next_one_begins(void)
{
    for (uint64_t seed = 0; seed < SEEDS / 2; seed++) {
        struct run run;
        begin(&run, apis[seed % 3], seed);
        make(&run, &run.answer, 0);
        struct gv_slice rest = gv_buf_slice(&run.made);
        struct gv_slice event;
        while (gv_sse_next(&rest, &event) && relay_piece(&run, event)) {
            struct gv_slice name = gv_slice_text("\"name\":\"tool");
            const uint8_t *found = gv_slice_find(event, name);
            bool is_first_piece = run.api != GV_API_CHAT ||
                                  gv_slice_find(event, gv_slice_text("\"id\":null")) == NULL;
            if (found != NULL && is_first_piece &&
                gv_slice_find(event, gv_slice_text("\"completed\"")) == NULL) {
                struct client so_far;
                read_stream(&so_far, run.api,
                            gv_slice_of(run.made.data, run.made.len - rest.len - event.len));
                check_part(&run);
                CU_ASSERT_EQUAL(run.client.got.call_count, so_far.got.call_count);
            }
        }
        end(&run, seed);
    }
}

/* The calls that the client has are whole, and its numbers have no gap. */
static void error_of_an_engine_takes_the_place_of_a_held_call(void)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct run run;
        begin(&run, apis[seed % 3], seed);
        make(&run, &run.answer, 0);
        struct gv_slice made = gv_buf_slice(&run.made);
        struct client so_far;
        made.len =
            gv_sse_whole_bytes(gv_slice_of(made.data, gv_prng_below(&run.prng, made.len)), 0);
        read_stream(&so_far, run.api, made);
        run.made.len = made.len;
        PUT(&run.made, "data: {\"type\":\"error\",\"sequence_number\":%d,\"error\":{}}\n\n",
            (int)so_far.number);
        CU_ASSERT_TRUE(relay(&run, run.made.len));
        struct gv_slice sent = gv_buf_slice(&run.sent);
        run.sent.len = gv_sse_whole_bytes(gv_slice_of(sent.data, sent.len - 1), 0);
        check_part(&run);
        json_t *error = json_loadb((const char *)sent.data + run.sent.len + strlen("data:"),
                                   sent.len - run.sent.len - strlen("data:"), 0, NULL);
        RULE(&run.client, is(text_of(error, "type"), "error"));
        RULE(&run.client, number_of(error, "sequence_number") == run.client.number);
        json_decref(error);
        end(&run, seed);
    }
}

/* The most bytes that wait while the worker's stream arrives event by event, from its first call.
 */
static size_t relay_events(struct run *run)
{
    struct gv_transcript *transcript = &run->transcript;
    struct gv_slice event;
    size_t most_bytes = 0;
    for (struct gv_slice rest = gv_buf_slice(&run->made);
         gv_sse_next(&rest, &event) && relay_piece(run, event);) {
        size_t bytes = transcript->holdback.has_call ? gv_transcript_rest(transcript).len : 0;
        most_bytes = bytes > most_bytes ? bytes : most_bytes;
    }
    return most_bytes;
}

static void call_beyond_the_limit_is_passed_on_as_it_arrives(void)
{
    for (uint64_t seed = 0; seed < SEEDS / 2; seed++) {
        size_t needed = MAX_BYTES;
        for (size_t round = 0; round < 3 && needed > 0; round++) { /* far below, at, beyond it */
            struct run run;
            begin(&run, apis[seed % 3], seed);
            make(&run, &run.answer, 0);
            run.transcript.held_bytes_max = round < 2 ? needed : needed - 1;
            size_t most_bytes = relay_events(&run);
            needed = round == 0 ? most_bytes : needed;
            GV_ASSERT_THAT(most_bytes, <=, run.transcript.held_bytes_max);
            CU_ASSERT_EQUAL(run.transcript.limit, round < 2 ? GV_CUT_NONE : GV_CUT_TOOLS);
            CU_ASSERT_EQUAL(gv_transcript_rest(&run.transcript).len, 0);
            CU_ASSERT_EQUAL(memcmp(run.sent.data, run.made.data, run.sent.len), 0);
            end(&run, seed);
        }
    }
}

/* Whatever engines send, nothing crashes, and the client gets whole events or none. */
static void damaged_events_do_no_harm(void)
{
    static const char bytes[] = "\"\\{}[],:019 \nax";
    for (uint64_t seed = 0; seed < 3 * SEEDS; seed++) {
        struct run run;
        begin(&run, apis[seed % 3], seed);
        make(&run, &run.answer, 0);
        for (bool goes_on = true; goes_on;) {
            run.made.data[gv_prng_below(&run.prng, run.made.len)] =
                (uint8_t)bytes[gv_prng_below(&run.prng, sizeof bytes - 1)];
            (void)relay(&run, gv_prng_below(&run.prng, run.made.len + 1));
            gv_transcript_rewind(&run.transcript);
            CU_ASSERT_EQUAL(gv_sse_whole_bytes(gv_buf_slice(&run.sent), 0), run.sent.len);
            goes_on = run.workers < 4 && run.transcript.limit == GV_CUT_NONE &&
                      run.transcript.names.len > 0;
            if (goes_on) {
                struct gv_resume_plan plan = {
                    .method = (enum gv_resume_method)gv_prng_below(&run.prng, GV_RESUME_COUNT)};
                make(&run, &run.answer, 0);
                gv_resumed_stream_deinit(&run.resumed);
                CU_ASSERT_EQUAL(gv_resumed_stream_init(&run.resumed, &run.transcript, &plan),
                                GV_OK);
            }
        }
        end(&run, seed);
    }
}

GV_SUITE("model/continued_streams", GV_CASE(undisturbed_stream_arrives_byte_for_byte),
         GV_CASE(broken_stream_ends_as_one_valid_answer),
         GV_CASE(worker_that_says_something_else_is_never_mixed_in),
         GV_CASE(call_is_passed_on_when_the_next_one_begins),
         GV_CASE(error_of_an_engine_takes_the_place_of_a_held_call),
         GV_CASE(call_beyond_the_limit_is_passed_on_as_it_arrives),
         GV_CASE(damaged_events_do_no_harm))
