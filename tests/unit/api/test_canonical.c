/*
 * One prompt has one canonical text, and everything that changes an engine's cached prefix is in
 * it.
 */
#include "unit/api/prompt_fixture.h"

/* The same text as raw UTF-8, as Python's encoder escapes it, as PHP's does, and with every
 * character escaped. The expected text is what an encoder writes that escapes only what it must. */
static void one_prompt_has_one_canonical_text_however_it_is_escaped(void)
{
    static const char *const bodies[] = {
        "{\"messages\":[{\"role\":\"user\",\"content\":\"gr\xc3\xbcn/"
        "\xf0\x9f\x8d\x87\\n\\\"\\\\\"}]}",
        "{\"messages\":[{\"role\":\"user\",\"content\":\"gr\\u00fcn/\\ud83c\\udf47\\n\\\"\\\\\"}]}",
        "{\"messages\":[{\"role\":\"user\",\"content\":\"gr\\u00FCn\\/"
        "\\uD83C\\uDF47\\n\\\"\\\\\"}]}",
        "{\"messages\":[{\"role\":\"\\u0075ser\",\"content\":\"\\u0067\\u0072\\u00fc\\u006e\\u002f"
        "\\ud83c\\udf47\\u000a\\u0022\\u005c\"}]}",
    };
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        read_text(&f, GV_API_CHAT, bodies[i]);
        expect(&f, "GuserNgr\xc3\xbcn/\xf0\x9f\x8d\x87\\n\\\"\\\\");
    }
    fixture_free(&f);
}

/* Control characters have their short escape if there is one. A half of a surrogate pair cannot be
 * decoded, and a backslash that was escaped begins no escape. */
static void what_cannot_be_decoded_stays_escaped_in_one_way(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_COMPLETIONS,
              "{\"prompt\":\"\\u0000\\u001F\\u0008\\u0009\\u000C\\u000D \\uD83C \\uDF47\\uD83C "
              "\\\\u0041\"}");
    expect(&f, "E\\u0000\\u001f\\b\\t\\f\\r \\ud83c \\udf47\\ud83c \\\\u0041");
    fixture_free(&f);
}

/* Strings are searched in blocks, and an escape may lie across the end of one. */
static void an_escape_is_found_at_every_offset_of_a_long_string(void)
{
    struct fixture f = fixture_new(4096);
    for (int offset = 0; offset <= 500; offset++) {
        char body[1100];
        char wanted[1100];
        snprintf(body, sizeof body, "{\"prompt\":\"%*s\\\\u\\/%*s\"}", offset, "", 500 - offset,
                 "");
        snprintf(wanted, sizeof wanted, "E%*s\\\\u/%*s", offset, "", 500 - offset, "");
        read_text(&f, GV_API_COMPLETIONS, body);
        expect(&f, wanted);
        snprintf(body, sizeof body, "{\"prompt\":\"%*s\\u0041%*s\"}", offset, "", 500 - offset, "");
        snprintf(wanted, sizeof wanted, "E%*sA%*s", offset, "", 500 - offset, "");
        read_text(&f, GV_API_COMPLETIONS, body);
        expect(&f, wanted);
    }
    fixture_free(&f);
}

static void escapes_in_tools_and_options_do_not_matter(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT,
              "{\"cache_salt\":\"a\\/"
              "b\",\"messages\":[{\"role\":\"assist\\u0061nt\",\"content\":\"yo\"}],"
              "\"tools\":[{\"\\u006eame\":\"a\\/b\"}]}");
    expect(&f, "Ba/bC[{\"name\":\"a/b\"}]GassistantNyo");
    CU_ASSERT_EQUAL(f.prompt.asked_bytes, strlen("Ba/bC[{\"name\":\"a/b\"}]"));
    CU_ASSERT_EQUAL(f.prompt.answered_bytes, f.prompt.canonical.len);
    fixture_free(&f);
}

static void of_a_batch_the_longest_prompt_is_found_without_its_escapes(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":[\"\\u0061\",\"bcd\"]}");
    expect(&f, "Ebcd");
    fixture_free(&f);
}

static void a_model_name_with_escapes_is_decoded(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT, "{\"model\":\"org\\/Model-B\"}");
    CU_ASSERT(gv_slice_is(f.prompt.model, "org/Model-B"));
    read_text(&f, GV_API_CHAT, "{\"model\":\"org\\u002fGr\\u00fcn \\ud83c\\udf47\\t\\\"\\\\\"}");
    CU_ASSERT(gv_slice_is(f.prompt.model, "org/Gr\xc3\xbcn \xf0\x9f\x8d\x87\t\"\\"));
    read_text(&f, GV_API_CHAT, "{\"model\":\"a\\u0000b\\ud83c\"}");
    CU_ASSERT(gv_slice_is(f.prompt.model, "a\\u0000b\\ud83c")); /* no worker has such a name */
    fixture_free(&f);
}

static void options_that_change_the_cached_prefix_come_first(void)
{
    static const char *const options[] = {
        "\"extra_key\":\"x\"",
        "\"reasoning_effort\":\"high\"",
        "\"reasoning_effort\":\"low\"",
        "\"reasoning\":{\"reasoning_effort\":\"medium\"}",
        "\"reasoning\":{\"enabled\":true}",
        "\"reasoning\":{\"enable\":false}",
        "\"chat_template\":\"x\"",
        "\"chat_template_kwargs\":{\"enable_thinking\":false}",
        "\"documents\":[{}]",
        "\"add_special_tokens\":true",
        "\"truncate_prompt_tokens\":9",
        "\"mm_processor_kwargs\":{}",
        "\"tools\":[{}]",
        "\"lora_path\":\"x\"",
        "\"cache_salt\":\"x\"",
    };
    enum {
        COUNT = sizeof options / sizeof options[0]
    };
    struct fixture f = fixture_new(4096);
    char seen[COUNT][64];
    for (size_t i = 0; i < COUNT; i++) {
        char body[256];
        snprintf(body, sizeof body, "{\"messages\":[{\"role\":\"user\",\"content\":\"hi\"}],%s}",
                 options[i]);
        read_text(&f, GV_API_CHAT, body);
        size_t len = f.prompt.canonical.len;
        GV_ASSERT_THAT_FATAL(len, >, 8);
        GV_ASSERT_THAT_FATAL(len, <, sizeof seen[i]);
        CU_ASSERT_EQUAL(memcmp(f.prompt.canonical.data + len - 8, "\7user\16hi", 8), 0);
        memcpy(seen[i], f.prompt.canonical.data, len);
        seen[i][len] = '\0';
        for (size_t k = 0; k < i; k++) {
            CU_ASSERT_STRING_NOT_EQUAL(seen[i], seen[k]);
        }
    }
    read_text(&f, GV_API_CHAT,
              "{\"messages\":[{\"role\":\"user\",\"content\":\"hi\"}],\"reasoning_effort\":null}");
    expect(&f, "GuserNhi");
    fixture_free(&f);
}

static void past_reasoning_comes_before_the_answer_under_both_its_names(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT,
              "{\"messages\":[{\"role\":\"assistant\",\"content\":\"yo\",\"reasoning_content\":"
              "\"hm\"}]}");
    expect(&f, "GassistantShmNyo");
    read_text(&f, GV_API_CHAT,
              "{\"messages\":[{\"reasoning\":\"hm\",\"reasoning_content\":null,\"content\":\"yo\","
              "\"role\":\"assistant\"}]}");
    expect(&f, "GassistantShmNyo");
    fixture_free(&f);
}

/* Python's encoder writes spaces, most others none. Within a string a space counts. */
static void spaces_between_json_tokens_do_not_matter(void)
{
    static const char *const rows[][3] = {
        {"{\"prompt\":[1,2,-3.5]}", "{\"prompt\" : [ 1, 2,\t-3.5\r\n]}", "F[1,2,-3.5]"},
        {"{\"prompt\":\"\",\"chat_template_kwargs\":{}}", "{ \"prompt\":\"\"}", "E"},
        {"{\"prompt\":\"[1, 2]\"}", "{\"prompt\": \"[1, 2]\"}", "E[1, 2]"},
    };
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < 3; i++) {
        for (size_t k = 0; k < 2; k++) {
            read_text(&f, GV_API_COMPLETIONS, rows[i][k]);
            expect(&f, rows[i][2]);
        }
    }
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":[[1 ,\n\n\n\n\n\n\n\n\n 1],[2000, 3000]]}");
    expect(&f, "F[2000,3000]"); /* the longest of a batch, without its spaces */
    static const char *const tools[] = {
        "{\"tools\":[{\"name\":\"a b\\\" [ c\",\"n\":[1,true]}],\"messages\":[]}",
        "{\"tools\": [ {\"name\" : \"a b\\\" [ c\", \"n\": [1, true] } ], \"messages\": []}",
        "{\"tools\": [{\"name\": \"\\u0061 b\\u0022 [ c\", \"n\": [1, true]}], \"messages\": []}",
    };
    for (size_t i = 0; i < sizeof tools / sizeof tools[0]; i++) {
        read_text(&f, GV_API_CHAT, tools[i]);
        expect(&f, "C[{\"name\":\"a b\\\" [ c\",\"n\":[1,true]}]");
    }
    fixture_free(&f);
}

/* The loop that skips numbers looks at 64 bytes at a time. */
static void long_token_lists_are_equal_with_and_without_spaces(void)
{
    char spaced[2048] = "{\"prompt\":[";
    char dense[2048] = "{\"prompt\":[";
    for (int i = 0; i < 200; i++) {
        char token[16];
        snprintf(token, sizeof token, "%s%d", i > 0 ? "," : "", i * 7);
        strcat(dense, token);
        strcat(spaced, token);
        strcat(spaced, i % 31 == 30 ? " " : "");
    }
    strcat(dense, "]}");
    strcat(spaced, "]}");
    struct fixture f = fixture_new(4096);
    uint8_t first[2048];
    read_text(&f, GV_API_COMPLETIONS, dense);
    size_t len = f.prompt.canonical.len;
    GV_ASSERT_THAT_FATAL(len, >, 600);
    GV_ASSERT_THAT_FATAL(len, <, sizeof first);
    memcpy(first, f.prompt.canonical.data, len);
    read_text(&f, GV_API_COMPLETIONS, spaced);
    CU_ASSERT(gv_slice_equal(f.prompt.canonical, gv_slice_of(first, len)));
    fixture_free(&f);
}

GV_SUITE("api/canonical", GV_CASE(spaces_between_json_tokens_do_not_matter),
         GV_CASE(long_token_lists_are_equal_with_and_without_spaces),
         GV_CASE(one_prompt_has_one_canonical_text_however_it_is_escaped),
         GV_CASE(what_cannot_be_decoded_stays_escaped_in_one_way),
         GV_CASE(an_escape_is_found_at_every_offset_of_a_long_string),
         GV_CASE(escapes_in_tools_and_options_do_not_matter),
         GV_CASE(of_a_batch_the_longest_prompt_is_found_without_its_escapes),
         GV_CASE(a_model_name_with_escapes_is_decoded),
         GV_CASE(options_that_change_the_cached_prefix_come_first),
         GV_CASE(past_reasoning_comes_before_the_answer_under_both_its_names))
