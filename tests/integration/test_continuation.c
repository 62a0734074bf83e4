/*
 * test_continuation.c - an engine fails in the middle of a streamed answer, and the client gets the
 * stream that it would have got without that, byte for byte.
 */
#include "continuation_fixture.h"

#define WORDS 6
#define USAGE "\"stream_options\":{\"include_usage\":true},"
#define WITH(...)                                                                                  \
    (const struct failure[]){__VA_ARGS__},                                                         \
        sizeof((const struct failure[]){__VA_ARGS__}) / sizeof(struct failure)

/* The engines that are asked fail one after another as `wanted` says, and `requests` are sent in
 * all. The client must get the whole stream of the first. */
static void check_stream(const char *extra, int requests, const struct failure *wanted, int count)
{
    static char undisturbed[BODY_BYTES];
    expect_failures(wanted, count);
    struct gv_reply reply = ask(WORDS, extra);
    int first = atomic_load(&first_engine);
    /* Before a word the client has nothing, and the answer is that of the next engine. */
    bool has_nothing = wanted[0].after <= (engine_api == ENGINE_CHAT ? 1 : 0);
    put_undisturbed(has_nothing ? 1 - first : first, WORDS, extra[0] != '\0', undisturbed);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_TRUE(reply.whole);
    bool is_same = strcmp(reply.body, undisturbed) == 0;
    CU_ASSERT_TRUE(is_same);
    if (!is_same) {
        size_t at = 0;
        while (reply.body[at] != '\0' && reply.body[at] == undisturbed[at]) {
            at += 1;
        }
        printf("\nafter %d events and %d bytes, from byte %zu on, came:\n%s\nwanted:\n%s\n",
               wanted[0].after, wanted[0].partial_bytes, at, reply.body + at, undisturbed + at);
    }
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    CU_ASSERT_EQUAL(atomic_load(&request_count), requests);
}

/* One failure after `after` events, at the end of an event and in the middle of the next. */
static void check_break(enum engine_api api, const char *extra, int after, int requests)
{
    static const int partial_bytes[] = {0, 1, 60, 130};
    start(api);
    for (size_t i = 0; i < sizeof partial_bytes / sizeof partial_bytes[0]; i++) {
        struct failure failure = {.after = after, .partial_bytes = partial_bytes[i]};
        check_stream(extra, requests, &failure, 1);
    }
    gv_rig_stop(&rig);
}

/* ---- one break, after each kind of event ---- */

static void chat_that_breaks_before_its_first_event_is_asked_again_as_a_whole(void)
{
    check_break(ENGINE_CHAT, USAGE, 0, 2);
}

static void chat_that_breaks_after_the_role_is_asked_again_as_a_whole(void)
{
    check_break(ENGINE_CHAT, USAGE, 1, 2);
}

static void chat_that_breaks_between_words_is_continued(void)
{
    check_break(ENGINE_CHAT, USAGE, 2, 2);
    check_break(ENGINE_CHAT, "", 4, 2);
}

static void chat_that_breaks_after_its_last_word_gets_its_end(void)
{
    check_break(ENGINE_CHAT, USAGE, 1 + WORDS, 2);
    check_break(ENGINE_CHAT, "", 1 + WORDS, 2);
}

/* Only an engine knows the token counts; without them the router ends the stream itself. */
static void chat_that_breaks_after_its_finish_reason_gets_its_token_counts(void)
{
    check_break(ENGINE_CHAT, USAGE, 2 + WORDS, 2);
    check_break(ENGINE_CHAT, "", 2 + WORDS, 1);
}

static void chat_that_breaks_after_its_token_counts_is_ended_by_the_router(void)
{
    check_break(ENGINE_CHAT, USAGE, 3 + WORDS, 1);
}

static void completion_is_continued_after_any_event(void)
{
    for (int after = 0; after <= WORDS; after++) {
        check_break(ENGINE_COMPLETIONS, USAGE, after, 2);
    }
    check_break(ENGINE_COMPLETIONS, "", 1 + WORDS, 1);
}

static void generated_text_is_continued_whether_events_repeat_it_or_not(void)
{
    for (int after = 0; after < WORDS; after++) {
        if (after != 1) {
            check_break(ENGINE_GENERATE, "", after, 2);
            check_break(ENGINE_GENERATE_DELTA, "", after, 2);
        }
    }
    check_break(ENGINE_GENERATE, "", WORDS, 1);
    check_break(ENGINE_GENERATE_DELTA, "", WORDS, 1);
}

/* One event does not tell whether others repeat it. The next engine's first event is held until the
 * second one tells, and comes with it. */
static void generated_text_that_breaks_after_one_word_is_continued_by_two(void)
{
    static const char *const second[] = {
        "data: {\"text\":\" w0 w1 w2\",\"output_ids\":[100,101,102],",
        "data: {\"text\":\" w1 w2\",\"output_ids\":[101,102],",
    };
    for (int i = 0; i < 2; i++) {
        begin(i == 0 ? ENGINE_GENERATE : ENGINE_GENERATE_DELTA);
        gv_rig_start(&rig);
        expect_failures(WITH({.after = 1}));
        struct gv_reply reply = ask(WORDS, "");
        CU_ASSERT_TRUE(reply.whole);
        const char *at = strstr(reply.body, "\n\n");
        CU_ASSERT_PTR_NOT_NULL_FATAL(at);
        CU_ASSERT_EQUAL(strncmp(at + 2, second[i], strlen(second[i])), 0);
        gv_rig_stop(&rig);
    }
}

/* ---- token counts ---- */

static void event_with_several_tokens_is_counted_by_the_next_engine(void)
{
    start(ENGINE_CHAT);
    expect_failures(WITH({.after = 2, .says = DELTA("\"content\":\" w1 w2 w3\"")}));
    struct gv_reply reply = ask(WORDS, USAGE);
    CU_ASSERT_TRUE(reply.whole);
    CU_ASSERT_EQUAL(gv_test_count(reply.body, " w"), WORDS);
    CU_ASSERT_EQUAL(number_in(reply.body, "\"prompt_tokens\":", 0), PROMPT_TOKENS);
    CU_ASSERT_EQUAL(number_in(reply.body, "\"completion_tokens\":", 0), WORDS);
    gv_rig_stop(&rig);
}

static void events_are_counted_when_the_next_engine_does_not_count_tokens(void)
{
    begin(ENGINE_CHAT);
    rig.config.connect_timeout_ms = 1000;
    gv_rig_start(&rig);
    tokenizer = TOKENIZER_MISSING;
    check_stream(USAGE, 2, WITH({.after = 3}));
    tokenizer = TOKENIZER_STALLS;
    check_stream(USAGE, 2, WITH({.after = 3}));
    gv_rig_stop(&rig);
}

static void client_that_leaves_while_tokens_are_counted_ends_the_request(void)
{
    begin(ENGINE_CHAT);
    rig.config.connect_timeout_ms = 600000;
    tokenizer = TOKENIZER_STALLS;
    gv_rig_start(&rig);
    expect_failures(WITH({.after = 3}));
    int fd = open_stream(100);
    GV_AWAIT_THAT(tokenize_count, >, 0);
    gv_talk_reset(fd);
    GV_AWAIT(gv_fake_saw_the_end(&gv_fakes[1 - first_engine]));
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    gv_rig_stop(&rig);
}

/* ---- several breaks ---- */

static void stream_survives_two_deaths_of_engines_and_is_cut_at_the_third(void)
{
    start(ENGINE_CHAT);
    check_stream(USAGE, 3, WITH({.after = 2}, {.after = 2, .partial_bytes = 70}));
    expect_failures(WITH({.after = 2}, {.after = 2}, {.after = 2}));
    GV_ASSERT_CONTAINS(ask(WORDS, USAGE).body, "(reason: repeated)");
    CU_ASSERT_EQUAL(atomic_load(&request_count), 3);
    gv_rig_stop(&rig);
}

static void next_engine_that_is_overloaded_is_left_for_another(void)
{
    start(ENGINE_CHAT);
    check_stream("", 3, WITH({.after = 3}, {.status = "429 Slow Down\r\nRetry-After: 0"}));
    gv_rig_stop(&rig);
}

/* ---- other ways to fail ---- */

static void stream_that_stalls_goes_on_after_the_idle_timeout(void)
{
    begin(ENGINE_CHAT);
    rig.config.stream_idle_timeout_ms = 200;
    gv_rig_start(&rig);
    check_stream(USAGE, 2, WITH({.after = 3, .stalls = true}));
    check_stream(USAGE, 2, WITH({.after = 3, .stalls = true, .partial_bytes = 100}));
    gv_rig_stop(&rig);
}

static void response_that_ends_without_the_end_of_the_answer_is_continued(void)
{
    start(ENGINE_CHAT);
    check_stream(USAGE, 2, WITH({.after = 3, .ends = true}));
    check_stream(USAGE, 2, WITH({.after = 3, .ends = true, .partial_bytes = 100}));
    gv_rig_stop(&rig);
}

/* So vLLM ends its streams when its engine process has died. */
static void error_of_the_engine_inside_the_stream_is_replaced_by_the_rest_of_the_answer(void)
{
    static const char alone[] =
        "data: {\"error\":{\"message\":\"EngineCore\",\"type\":\"X\",\"code\":500}}\n\n";
    static const char with_end[] =
        "data: {\"error\":{\"message\":\"EngineCore\",\"code\":500}}\n\ndata: [DONE]\n\n";
    start(ENGINE_CHAT);
    check_stream(USAGE, 2, WITH({.after = 3, .ends = true, .says = alone}));
    check_stream(USAGE, 2, WITH({.after = 3, .ends = true, .says = with_end}));
    gv_rig_stop(&rig);
}

/* ---- what ends the stream ---- */

static void stream_without_another_worker_is_cut_with_what_has_arrived(void)
{
    static char undisturbed[BODY_BYTES];
    begin(ENGINE_CHAT);
    CU_ASSERT_EQUAL_FATAL(gv_registry_remove(rig.registry, gv_slice_text(gv_fakes[1].url)), GV_OK);
    gv_rig_start(&rig);
    expect_failures(WITH({.after = 3, .partial_bytes = 40}));
    struct gv_reply reply = ask(WORDS, "");
    put_undisturbed(0, WORDS, false, undisturbed);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.is_cut);
    const char *error = strstr(reply.body, "\n\ndata: {\"error\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(error);
    CU_ASSERT_EQUAL(memcmp(undisturbed, reply.body, (size_t)(error - reply.body)), 0);
    GV_ASSERT_LACKS(reply.body, "w2");
    GV_ASSERT_CONTAINS(reply.body, "w1");
    CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    gv_rig_stop(&rig);
}

static void stream_that_breaks_three_times_without_progress_is_cut(void)
{
    begin(ENGINE_CHAT);
    rig.config.retry_max = 100;
    gv_rig_start(&rig);
    expect_failures(WITH({.after = 3}, {.after = 0}, {.after = 1}, {.after = 0}));
    struct gv_reply reply = ask(WORDS, "");
    CU_ASSERT(reply.is_cut);
    GV_ASSERT_THAT(atomic_load(&request_count), <=, 3);
    gv_rig_stop(&rig);
}

static void stream_of_a_client_that_left_is_not_continued(void)
{
    start(ENGINE_CHAT);
    expect_failures(WITH({.after = 3, .stalls = true}));
    gv_talk_reset(open_stream(100));
    GV_AWAIT(gv_fake_saw_the_end(&gv_fakes[atomic_load(&first_engine)]));
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/continuation",
         GV_CASE(chat_that_breaks_before_its_first_event_is_asked_again_as_a_whole),
         GV_CASE(chat_that_breaks_after_the_role_is_asked_again_as_a_whole),
         GV_CASE(chat_that_breaks_between_words_is_continued),
         GV_CASE(chat_that_breaks_after_its_last_word_gets_its_end),
         GV_CASE(chat_that_breaks_after_its_finish_reason_gets_its_token_counts),
         GV_CASE(chat_that_breaks_after_its_token_counts_is_ended_by_the_router),
         GV_CASE(completion_is_continued_after_any_event),
         GV_CASE(generated_text_is_continued_whether_events_repeat_it_or_not),
         GV_CASE(generated_text_that_breaks_after_one_word_is_continued_by_two),
         GV_CASE(event_with_several_tokens_is_counted_by_the_next_engine),
         GV_CASE(events_are_counted_when_the_next_engine_does_not_count_tokens),
         GV_CASE(client_that_leaves_while_tokens_are_counted_ends_the_request),
         GV_CASE(stream_survives_two_deaths_of_engines_and_is_cut_at_the_third),
         GV_CASE(next_engine_that_is_overloaded_is_left_for_another),
         GV_CASE(stream_that_stalls_goes_on_after_the_idle_timeout),
         GV_CASE(response_that_ends_without_the_end_of_the_answer_is_continued),
         GV_CASE(error_of_the_engine_inside_the_stream_is_replaced_by_the_rest_of_the_answer),
         GV_CASE(stream_without_another_worker_is_cut_with_what_has_arrived),
         GV_CASE(stream_that_breaks_three_times_without_progress_is_cut),
         GV_CASE(stream_of_a_client_that_left_is_not_continued))
