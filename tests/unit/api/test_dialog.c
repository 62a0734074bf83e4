/*
 * The same dialog as a chat, as a request to /v1/messages, and as one to /v1/responses.
 */
#include "unit/api/prompt_fixture.h"

#define DIALOG "GsystemNbe briefGuserNhiGassistantNyoGuserNmore"

static void one_dialog_has_one_canonical_prompt_in_every_api(void)
{
    static const struct {
        enum gv_api api;
        const char *body;
    } rows[] = {
        {GV_API_CHAT, "{\"messages\":[{\"role\":\"system\",\"content\":\"be brief\"},"
                      "{\"role\":\"user\",\"content\":\"hi\"},"
                      "{\"role\":\"assistant\",\"content\":\"yo\"},"
                      "{\"role\":\"user\",\"content\":\"more\"}]}"},
        {GV_API_MESSAGES, "{\"system\":\"be brief\",\"messages\":["
                          "{\"role\":\"user\",\"content\":\"hi\"},"
                          "{\"role\":\"assistant\",\"content\":[{\"type\":\"text\","
                          "\"text\":\"yo\"}]},{\"role\":\"user\",\"content\":["
                          "{\"type\":\"text\",\"text\":\"more\","
                          "\"cache_control\":{\"type\":\"ephemeral\"}}]}]}"},
        {GV_API_MESSAGES, "{\"messages\":[{\"role\":\"user\",\"content\":\"hi\"},"
                          "{\"role\":\"assistant\",\"content\":\"yo\"},"
                          "{\"role\":\"user\",\"content\":\"more\"}],\"max_tokens\":5,"
                          "\"system\":[{\"type\":\"text\",\"text\":\"be brief\"}]}"},
        {GV_API_RESPONSES, "{\"input\":[{\"role\":\"user\",\"content\":\"hi\"},"
                           "{\"type\":\"message\",\"id\":\"msg_1\",\"status\":\"completed\","
                           "\"role\":\"assistant\",\"content\":[{\"type\":\"output_text\","
                           "\"text\":\"yo\",\"annotations\":[],\"logprobs\":[]}]},"
                           "{\"role\":\"user\",\"content\":[{\"type\":\"input_text\","
                           "\"text\":\"more\"}]}],\"instructions\":\"be brief\"}"},
        {GV_API_OTHER, "{\"system\":\"be brief\",\"messages\":["
                       "{\"role\":\"user\",\"content\":\"hi\"},"
                       "{\"role\":\"assistant\",\"content\":\"yo\"},"
                       "{\"role\":\"user\",\"content\":\"more\"}]}"},
    };
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        read_text(&f, rows[i].api, rows[i].body);
        expect(&f, DIALOG);
        CU_ASSERT_EQUAL(f.prompt.asked_bytes, strlen("GsystemNbe briefGuserNhi"));
        CU_ASSERT_EQUAL(f.prompt.answered_bytes, strlen("GsystemNbe briefGuserNhiGassistantNyo"));
        CU_ASSERT_EQUAL(f.prompt.records, rows[i].api != GV_API_OTHER);
    }
    fixture_free(&f);
}

/* A round is a question with all its answers and calls of tools. */
static void a_question_after_several_answers_ends_a_round(void)
{
#define USER    "{\"role\":\"user\",\"content\":\"q\"}"
#define ANSWER  "{\"role\":\"assistant\",\"content\":\"a\"}"
#define TOOL    "{\"role\":\"tool\",\"content\":\"t\"}"
#define RESULT  "{\"type\":\"tool_result\",\"tool_use_id\":\"1\",\"content\":[" TEXT "]}"
#define TEXT    "{\"type\":\"text\",\"text\":\"t\"}"
#define SAYS(p) "{\"role\":\"user\",\"content\":[" p "]}"
#define CALLED  USER "," ANSWER "," TOOL "," ANSWER ","
    static const struct {
        const char *messages;
        bool ends_round;
    } rows[] = {{USER "," ANSWER "," USER "," ANSWER "," USER, false},
                {CALLED TOOL, false},
                {CALLED USER, true},
                {CALLED USER "," USER, true},
                {CALLED USER "," ANSWER "," TOOL, false},
                {CALLED USER "," ANSWER "," USER, false},
                {CALLED SAYS(RESULT), false},
                {CALLED SAYS(RESULT "," TEXT), true},
                {USER "," ANSWER "," SAYS(RESULT) "," ANSWER "," USER, true}};
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char body[1024];
        (void)snprintf(body, sizeof body, "{\"messages\":[%s]}", rows[i].messages);
        read_text(&f, i % 2 == 0 ? GV_API_CHAT : GV_API_MESSAGES, body);
        CU_ASSERT_EQUAL(f.prompt.ends_round, rows[i].ends_round);
    }
    fixture_free(&f);
}

static void an_input_text_is_the_message_of_a_user(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_RESPONSES,
              "{\"model\":\"m\",\"input\":\"hi\",\"max_output_tokens\":9,\"stream\":true}");
    expect(&f, "GuserNhi");
    CU_ASSERT(f.prompt.stream);
    CU_ASSERT_EQUAL(f.prompt.max_tokens, 9);
    read_text(&f, GV_API_RESPONSES, "{\"instructions\":null,\"input\":\"hi\"}");
    expect(&f, "GuserNhi");
    read_text(&f, GV_API_RESPONSES, "{\"instructions\":\"\",\"input\":\"hi\"}");
    expect(&f, "GuserNhi");
    fixture_free(&f);
}

static void the_last_of_two_system_prompts_counts(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_MESSAGES,
              "{\"system\":\"first\",\"messages\":[{\"role\":\"assistant\",\"content\":\"a\"}],"
              "\"system\":\"b\"}");
    expect(&f, "GsystemNbGassistantNa");
    CU_ASSERT_EQUAL(f.prompt.asked_bytes, strlen("GsystemNb"));
    fixture_free(&f);
}

/* Claude Code sends it as the first part, with a value that changes from request to request. */
static void a_line_for_billing_is_no_part_of_the_prompt(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_MESSAGES,
              "{\"system\":[{\"type\":\"text\",\"text\":\"x-anthropic-billing-header: a=1\"},"
              "{\"type\":\"text\",\"text\":\"be brief\"}],\"messages\":["
              "{\"role\":\"user\",\"content\":\"hi\"}]}");
    expect(&f, "GsystemNbe briefGuserNhi");
    fixture_free(&f);
}

static void calls_of_tools_and_their_results_are_in_the_prompt(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_RESPONSES,
              "{\"input\":[{\"type\":\"function_call\",\"id\":\"fc_1\",\"call_id\":\"c1\","
              "\"name\":\"look\",\"arguments\":\"{}\"},{\"type\":\"function_call_output\","
              "\"call_id\":\"c1\",\"output\":\"42\"}]}");
    expect(&f, "GT{}Uc1VlookGN42Uc1");
    fixture_free(&f);
}

static void the_reasoning_effort_is_found_in_every_api(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT, "{\"messages\":[],\"reasoning_effort\":\"low\"}");
    expect(&f, "Xlow");
    read_text(&f, GV_API_CHAT, "{\"messages\":[],\"reasoning\":{\"effort\":\"low\"}}");
    expect(&f, "Xlow");
    read_text(&f, GV_API_RESPONSES, "{\"input\":[],\"reasoning\":{\"effort\":\"low\"}}");
    expect(&f, "Xlow");
    read_text(&f, GV_API_MESSAGES, "{\"messages\":[],\"output_config\":{\"effort\":\"low\"}}");
    expect(&f, "Xlow");
    fixture_free(&f);
}

/* The engine puts the stored dialog in front, which the router does not know. */
static void a_continued_response_is_not_recorded(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_RESPONSES, "{\"input\":\"a\",\"previous_response_id\":null}");
    CU_ASSERT_EQUAL(f.prompt.previous.len, 0);
    CU_ASSERT(f.prompt.records);
    static const char body[] = "{\"input\":\"a\",\"previous_response_id\":\"resp_1\"}";
    f.err = gv_prompt_read(f.reader, GV_API_RESPONSES, gv_slice_text(body), &f.text, &f.prompt,
                           &f.problem);
    CU_ASSERT_EQUAL(f.err, GV_OK);
    CU_ASSERT(gv_slice_is(f.prompt.previous, "resp_1"));
    CU_ASSERT_FALSE(f.prompt.records);
    fixture_free(&f);
}

static void of_a_batch_of_chats_the_first_is_read(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT,
              "{\"messages\":[[{\"role\":\"user\",\"content\":\"a\"}],"
              "[{\"role\":\"user\",\"content\":\"b\"}]]}");
    expect(&f, "GuserNa");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 2);
    fixture_free(&f);
}

static void the_body_of_any_other_path_may_be_anything(void)
{
    static const char *const bodies[] = {"", "hello", "[1]", "{\"model\":", "\x89PNG\r\n", "{}"};
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        read_text(&f, GV_API_OTHER, bodies[i]);
        CU_ASSERT_EQUAL(f.prompt.model.len, 0);
        CU_ASSERT_EQUAL(f.prompt.canonical.len, 0);
    }
    read_text(&f, GV_API_OTHER, "{\"model\":{\"id\":1},\"query\":\"a\"}");
    CU_ASSERT_EQUAL(f.prompt.model.len, 0);
    expect(&f, "Ea");
    read_text(&f, GV_API_OTHER, "{\"model\":\"m\",\"text_1\":\"a\",\"text_2\":\"b\"}");
    CU_ASSERT(gv_slice_is(f.prompt.model, "m"));
    expect(&f, "Ea");
    fixture_free(&f);
}

GV_SUITE("api/dialog", GV_CASE(one_dialog_has_one_canonical_prompt_in_every_api),
         GV_CASE(an_input_text_is_the_message_of_a_user),
         GV_CASE(the_last_of_two_system_prompts_counts),
         GV_CASE(a_line_for_billing_is_no_part_of_the_prompt),
         GV_CASE(calls_of_tools_and_their_results_are_in_the_prompt),
         GV_CASE(the_reasoning_effort_is_found_in_every_api),
         GV_CASE(a_continued_response_is_not_recorded),
         GV_CASE(of_a_batch_of_chats_the_first_is_read),
         GV_CASE(the_body_of_any_other_path_may_be_anything),
         GV_CASE(a_question_after_several_answers_ends_a_round))
