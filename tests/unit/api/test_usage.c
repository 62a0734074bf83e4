/* test_usage.c - token counts in responses that arrive in reads of any size. */
#include "grapevine/api/usage.h"
#include "support/suite.h"

static uint64_t count_in(const char *text, enum gv_usage_name name, size_t piece)
{
    struct gv_usage usage = {0};
    for (size_t at = 0; at < strlen(text); at += piece) {
        size_t left = strlen(text) - at;
        gv_usage_feed(&usage, GV_API_CHAT, gv_slice_of(text + at, left < piece ? left : piece));
    }
    return usage.found[name] ? usage.tokens[name] : UINT64_MAX;
}

static void cached_tokens_are_found_in_reads_of_any_size(void)
{
    const enum gv_usage_name name = GV_USAGE_CACHED;
    for (size_t piece = 1; piece < 40; piece++) {
        CU_ASSERT_EQUAL(count_in("{\"a\":{\"cached_tokens\":12}}", name, piece), 12);
        CU_ASSERT_EQUAL(count_in("{\"cached_tokens\": 7,\"cached_tokens\":8}", name, piece), 8);
        CU_ASSERT_EQUAL(count_in("\"cached_tokens\"\"cached_tokens\":5 ", name, piece), 5);
        CU_ASSERT_EQUAL(count_in("\"cached_\"cached_tokens\":6}", name, piece), 6);
        CU_ASSERT_EQUAL(count_in("{\"cached_tokens\":null,\"cached_token\":3}", name, piece),
                        UINT64_MAX);
        CU_ASSERT_EQUAL(count_in("{\"cached_tokens\":12", name, piece),
                        UINT64_MAX); /* the number may continue */
    }
}

static void prompt_and_cached_tokens_are_found_in_one_response(void)
{
    static const char text[] = "data: {\"usage\":{\"prompt_tokens\":101,\"completion_tokens\":3,"
                               "\"prompt_tokens_details\":{\"cached_tokens\":64}}}\n\n";
    for (size_t piece = 1; piece < 60; piece++) {
        CU_ASSERT_EQUAL(count_in(text, GV_USAGE_PROMPT, piece), 101);
        CU_ASSERT_EQUAL(count_in(text, GV_USAGE_CACHED, piece), 64);
        CU_ASSERT_EQUAL(count_in(text, GV_USAGE_OUTPUT, piece), 3);
    }
}

static void generated_text_is_not_taken_for_a_count(void)
{
    static const char text[] = "{\"text\":\"say \\\"prompt_tokens\\\":9,\"}";
    for (size_t piece = 1; piece < 40; piece++) {
        CU_ASSERT_EQUAL(count_in(text, GV_USAGE_PROMPT, piece), UINT64_MAX);
    }
}

GV_SUITE("api/usage", GV_CASE(cached_tokens_are_found_in_reads_of_any_size),
         GV_CASE(prompt_and_cached_tokens_are_found_in_one_response),
         GV_CASE(generated_text_is_not_taken_for_a_count))
