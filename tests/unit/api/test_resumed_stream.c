/*
 * test_resumed_stream.c - the events of the next worker, as the client gets them.
 */
#include "grapevine/api/resumed_stream.h"
#include "support/suite.h"

#define MAX_BYTES      10000u
#define DELTA(members) "data: {\"id\":\"a\",\"choices\":[{\"delta\":{" members "}}]}\n\n"
#define ROLE           DELTA("\"role\":\"assistant\"")
#define WORD(text)     DELTA("\"content\":\"" text "\"")
#define THOUGHT(text)  DELTA("\"reasoning\":\"" text "\"")
#define USAGE(prompt, made, cached)                                                                \
    "data: {\"choices\":[],\"usage\":{\"prompt_tokens\":" #prompt ",\"completion_tokens\":" #made  \
    ",\"prompt_tokens_details\":{\"cached_tokens\":" #cached "}}}\n\n"
#define GENERATED(text, ids, made)                                                                 \
    "data: {\"text\":\"" text "\",\"output_ids\":[" ids                                            \
    "],\"meta_info\":{\"id\":\"a\",\"prompt_tokens\":9,\"completion_tokens\":" #made "}}\n\n"

/* The client has `first`, and the next worker sends `next`. `wanted` is NULL if that is refused. */
static bool gives(enum gv_api api, const char *first, const char *next, const char *wanted)
{
    struct gv_transcript transcript;
    struct gv_resumed_stream resumed;
    struct gv_slice whole;
    gv_transcript_init(&transcript, api, MAX_BYTES);
    CU_ASSERT_TRUE(gv_transcript_add(&transcript, gv_slice_text(first), &whole));
    CU_ASSERT_TRUE(gv_transcript_read(&transcript));
    struct gv_resume_plan plan = gv_transcript_text_plan(&transcript, false);
    CU_ASSERT_EQUAL(gv_resumed_stream_init(&resumed, &transcript, &plan), GV_OK);
    enum gv_err err =
        gv_resumed_stream_feed(&resumed, gv_slice_text(next), gv_transcript_open(&transcript));
    bool is_right = wanted == NULL
                        ? err == GV_EINVAL
                        : err == GV_OK && gv_slice_is(gv_transcript_pass(&transcript), wanted);
    gv_resumed_stream_deinit(&resumed);
    gv_transcript_deinit(&transcript);
    return is_right;
}

static void white_space_comes_once_whether_the_template_keeps_it_or_not(void)
{
    const char *first = WORD(":\\n") WORD("  ");
    CU_ASSERT(gives(GV_API_CHAT, first, WORD("  ") WORD(" x"), WORD(" x")));
    CU_ASSERT(gives(GV_API_CHAT, first, WORD("\\n") WORD("  ") WORD(" x"), WORD(" x")));
    CU_ASSERT(gives(GV_API_CHAT, WORD(":\\n"), WORD("\\tx"), WORD("\\tx")));
}

static void reasoning_may_follow_until_the_client_has_text(void)
{
    CU_ASSERT(gives(GV_API_CHAT, ROLE, ROLE THOUGHT("a"), THOUGHT("a")));
    CU_ASSERT(gives(GV_API_CHAT, THOUGHT("a"), ROLE THOUGHT("b"), THOUGHT("b")));
    CU_ASSERT(gives(GV_API_CHAT, THOUGHT("a") WORD("b"), ROLE THOUGHT("a"), NULL));
}

static void tool_call_that_comes_with_the_role_is_not_lost(void)
{
    const char *call = DELTA("\"role\":\"assistant\",\"tool_calls\":[{}]");
    CU_ASSERT(gives(GV_API_CHAT, WORD("a"), call, DELTA("\"tool_calls\":[{}]")));
}

static void no_more_tokens_are_cached_than_the_prompt_has(void)
{
    CU_ASSERT(gives(GV_API_CHAT, WORD("a") WORD("b"), USAGE(12, 1, 11), USAGE(10, 3, 10)));
    CU_ASSERT(gives(GV_API_CHAT, WORD("a") WORD("b"), USAGE(12, 1, 9), USAGE(10, 3, 9)));
}

#define REASONED(prompt, count)                                                                    \
    "data: {\"choices\":[],\"usage\":{\"prompt_tokens\":" #prompt                                  \
    ",\"completion_tokens_details\":{\"reasoning_tokens\":" #count "}}}\n\n"

#define TWICE(prompt, count)                                                                       \
    "data: {\"choices\":[],\"usage\":{\"prompt_tokens\":" #prompt ",\"reasoning_tokens\":" #count  \
    ",\"completion_tokens_details\":{\"reasoning_tokens\":" #count "}}}\n\n"

static void tokens_of_reasoning_are_those_of_the_whole_answer(void)
{
    CU_ASSERT(gives(GV_API_CHAT, THOUGHT("a") THOUGHT("b"), REASONED(12, 5), REASONED(10, 7)));
    CU_ASSERT(gives(GV_API_CHAT, THOUGHT("a") WORD("b"), REASONED(12, 5), REASONED(10, 1)));
    CU_ASSERT(gives(GV_API_CHAT, THOUGHT("a"), TWICE(12, 5), TWICE(11, 6)));
}

static void token_that_is_asked_for_only_the_end_is_no_reasoning(void)
{
    struct gv_transcript transcript;
    struct gv_resumed_stream resumed;
    struct gv_slice whole;
    gv_transcript_init(&transcript, GV_API_CHAT, MAX_BYTES);
    CU_ASSERT_TRUE(gv_transcript_add(&transcript, gv_slice_text(THOUGHT("a")), &whole));
    CU_ASSERT_TRUE(gv_transcript_read(&transcript));
    struct gv_resume_plan plan = gv_transcript_text_plan(&transcript, true);
    CU_ASSERT_EQUAL(gv_resumed_stream_init(&resumed, &transcript, &plan), GV_OK);
    CU_ASSERT_EQUAL(gv_resumed_stream_feed(&resumed, gv_slice_text(THOUGHT("b") REASONED(11, 1)),
                                           gv_transcript_open(&transcript)),
                    GV_OK);
    CU_ASSERT_TRUE(gv_slice_is(gv_transcript_pass(&transcript), REASONED(10, 1)));
    gv_resumed_stream_deinit(&resumed);
    gv_transcript_deinit(&transcript);
}

#define ITEM(type, members)                                                                        \
    "data: {\"type\":\"response." type "\",\"output_index\":0," members "\n\n"

static void item_whose_first_events_are_damaged_is_not_closed(void)
{
    CU_ASSERT(gives(GV_API_RESPONSES,
                    ITEM("created", "\"response\":{\"id\":\"a\"}}")
                        ITEM("output_item.added", "\"item\":{\"type\":\"message\"}}")
                            ITEM("output_text.delta", "\"delta\":\"a\",,"),
                    ITEM("completed", "\"response\":{\"id\":\"b\"}}"), NULL));
}

static void generated_white_space_is_counted(void)
{
    CU_ASSERT(gives(GV_API_GENERATE, GENERATED("a", "1", 1) GENERATED("a ", "1,2", 2),
                    GENERATED("b", "3", 1), GENERATED("a b", "1,2,3", 3)));
}

static void first_event_with_two_tokens_does_not_show_that_events_repeat(void)
{
    CU_ASSERT(gives(GV_API_GENERATE, GENERATED("ab", "1,2", 2) GENERATED("c", "3", 3),
                    GENERATED("d", "4", 1), GENERATED("d", "4", 4)));
}

#define AT_LIMIT(text, ids, made)                                                                  \
    "data: {\"text\":\"" text "\",\"output_ids\":[" ids "],\"meta_info\":{\"id\":\"a\","           \
    "\"finish_reason\":{\"type\":\"length\",\"length\":" #made "},"                                \
    "\"prompt_tokens\":9,\"completion_tokens\":" #made "}}\n\n"

static void finish_reason_has_the_length_of_the_whole_answer(void)
{
    CU_ASSERT(gives(GV_API_GENERATE, GENERATED("a", "1", 1) GENERATED("ab", "1,2", 2),
                    AT_LIMIT("c", "3", 1), AT_LIMIT("abc", "1,2,3", 3)));
}

GV_SUITE("unit/api/resumed_stream",
         GV_CASE(white_space_comes_once_whether_the_template_keeps_it_or_not),
         GV_CASE(reasoning_may_follow_until_the_client_has_text),
         GV_CASE(tool_call_that_comes_with_the_role_is_not_lost),
         GV_CASE(no_more_tokens_are_cached_than_the_prompt_has),
         GV_CASE(tokens_of_reasoning_are_those_of_the_whole_answer),
         GV_CASE(token_that_is_asked_for_only_the_end_is_no_reasoning),
         GV_CASE(item_whose_first_events_are_damaged_is_not_closed),
         GV_CASE(generated_white_space_is_counted),
         GV_CASE(finish_reason_has_the_length_of_the_whole_answer),
         GV_CASE(first_event_with_two_tokens_does_not_show_that_events_repeat))
