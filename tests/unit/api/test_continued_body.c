/*
 * test_continued_body.c - the request that lets another worker continue an answer.
 */
#include "grapevine/api/continued_body.h"
#include "support/suite.h"

#include <stdio.h>

/* The request to continue the answer `text` of `tokens` tokens to the request `body`. "": it cannot
 * be continued, for `*reason`. */
static void continue_body(enum gv_api api, const char *body, const char *options, const char *text,
                          uint64_t tokens, enum gv_cut_reason *reason, char *result, size_t size)
{
    struct gv_continued_body continued;
    struct gv_transcript transcript;
    struct gv_buf buf;
    struct gv_buf out;
    gv_buf_init(&buf, GV_MEM_BUFFER, 100000);
    gv_buf_init(&out, GV_MEM_BUFFER, 100000);
    CU_ASSERT_EQUAL(gv_buf_append_text(&buf, body), GV_OK);
    gv_transcript_init(&transcript, api, 100000);
    CU_ASSERT_EQUAL(gv_buf_append_text(&transcript.text, text), GV_OK);
    CU_ASSERT_EQUAL(gv_buf_append_text(&transcript.ids, "7,8"), GV_OK);
    transcript.solid_bytes = strlen(text);
    transcript.solid_tokens = tokens;
    transcript.total_tokens = tokens;
    *reason = gv_continued_body_init(&continued, api, &buf, gv_slice_text(options));
    result[0] = '\0';
    if (*reason == GV_CUT_NONE &&
        gv_continued_body_extend(&continued, &transcript, (struct gv_body_changes){.made = tokens},
                                 &out) == GV_OK) {
        (void)gv_slice_copy_text(gv_buf_slice(&out), result, size);
    }
    gv_continued_body_deinit(&continued);
    gv_transcript_deinit(&transcript);
    gv_buf_deinit(&buf);
    gv_buf_deinit(&out);
}

/* The blanks that take the place of members are left out of the comparison. */
static void squeeze(char *text)
{
    char *to = text;
    for (const char *at = text; *at != '\0'; at++) {
        if (*at != ' ') {
            *to++ = *at;
        }
    }
    *to = '\0';
}

static void check_after(enum gv_api api, const char *body, const char *options, const char *text,
                        const char *wanted)
{
    char result[4096];
    enum gv_cut_reason reason;
    continue_body(api, body, options, text, text[0] != '\0' ? 3 : 0, &reason, result,
                  sizeof result);
    squeeze(result);
    CU_ASSERT_STRING_EQUAL(result, wanted);
    if (strcmp(result, wanted) != 0) {
        printf("\ncame   %s\nwanted %s\n", result, wanted);
    }
}

static void check(enum gv_api api, const char *body, const char *options, const char *wanted)
{
    check_after(api, body, options, "so_far", wanted);
}

/* So it is after the event with the role. */
static void chat_without_text_is_asked_as_the_client_did(void)
{
    check_after(GV_API_CHAT, "{\"messages\":[{\"content\":\"hi\"}],\"max_tokens\":9,\"seed\":1}",
                "", "", "{\"max_tokens\":9,\"messages\":[{\"content\":\"hi\"}],\"seed\":1}");
}

static void answer_of_a_chat_becomes_its_last_message(void)
{
    check(GV_API_CHAT, "{\"messages\":[{\"role\":\"user\",\"content\":\"hi\"}],\"max_tokens\":9}",
          "",
          "{\"max_tokens\":6,\"continue_final_message\":true,\"add_generation_prompt\":false,"
          "\"messages\":[{\"role\":\"user\",\"content\":\"hi\"},"
          "{\"role\":\"assistant\",\"content\":\"so_far\"}]}");
}

static void limits_on_tokens_are_reduced_where_the_client_has_set_them(void)
{
    check(GV_API_CHAT,
          "{\"max_completion_tokens\":9,\"min_tokens\":5,\"messages\":[{}],\"seed\":1}", "",
          "{\"max_completion_tokens\":6,\"min_tokens\":2,\"continue_final_message\":true,"
          "\"add_generation_prompt\":false,"
          "\"messages\":[{},{\"role\":\"assistant\",\"content\":\"so_far\"}],\"seed\":1}");
    check(GV_API_CHAT, "{\"messages\":[{}]}", "",
          "{\"continue_final_message\":true,\"add_generation_prompt\":false,"
          "\"messages\":[{},{\"role\":\"assistant\",\"content\":\"so_far\"}]}");
}

static void answer_that_the_client_has_begun_is_extended(void)
{
    check(GV_API_CHAT,
          "{\"messages\":[{},{\"role\":\"assistant\",\"content\":\"Well,\"}],"
          "\"continue_final_message\":true}",
          "",
          "{\"continue_final_message\":true,\"add_generation_prompt\":false,"
          "\"messages\":[{},{\"role\":\"assistant\",\"content\":\"Well,so_far\"}]}");
    check(GV_API_CHAT,
          "{\"messages\":[{\"role\":\"assistant\",\"content\":[{}]}],\"continue_final_message\":"
          "true}",
          "", "");
}

static void prompt_of_a_completion_is_extended(void)
{
    check(GV_API_COMPLETIONS, "{\"prompt\":\"once\",\"max_tokens\":9}", "",
          "{\"max_tokens\":6,\"prompt\":\"onceso_far\"}");
    check(GV_API_COMPLETIONS, "{\"prompt\":[\"once\"]}", "",
          "{\"max_tokens\":13,\"prompt\":[\"onceso_far\"]}"); /* 16 is the default of engines */
    check(GV_API_COMPLETIONS, "{\"prompt\":\"a\",\"max_tokens\":null}", "",
          "{\"max_tokens\":null,\"prompt\":\"aso_far\"}");
    check(GV_API_COMPLETIONS, "{\"prompt\":\"a\",\"n_predict\":40}", "",
          "{\"n_predict\":37,\"prompt\":\"aso_far\"}");
    check(GV_API_COMPLETIONS, "{\"prompt\":[1,2]}", "", "");
}

static void text_and_token_numbers_of_generate_are_extended(void)
{
    check(GV_API_GENERATE,
          "{\"text\":\"once\",\"sampling_params\":{\"max_new_tokens\":9,\"top_k\":1}}", "",
          "{\"sampling_params\":{\"max_new_tokens\":6,\"top_k\":1},\"text\":\"onceso_far\"}");
    check(GV_API_GENERATE, "{\"input_ids\":[1,2]}", "",
          "{\"sampling_params\":{\"max_new_tokens\":125},\"input_ids\":[1,2,7,8]}");
    check(GV_API_GENERATE, "{\"text\":\"once\",\"sampling_params\":null}", "",
          "{\"sampling_params\":{\"max_new_tokens\":125},\"text\":\"onceso_far\"}");
}

/* With the protocol of vLLM, these members were taken out of the body of a pair before. */
static void options_that_were_taken_out_before_are_put_back(void)
{
    check(GV_API_CHAT, "{\"messages\":[{}],\"seed\":1}", "{\"max_tokens\":9,\"stream\":true}",
          "{\"max_tokens\":6,\"continue_final_message\":true,\"add_generation_prompt\":false,"
          "\"stream\":true,"
          "\"messages\":[{},{\"role\":\"assistant\",\"content\":\"so_far\"}],\"seed\":1}");
}

static void end_of_the_limit_is_seen_at_its_last_token(void)
{
    for (uint64_t tokens = 8; tokens <= 9; tokens++) {
        struct gv_continued_body continued;
        struct gv_buf buf;
        struct gv_transcript transcript = {.api = GV_API_CHAT, .total_tokens = tokens};
        gv_buf_init(&buf, GV_MEM_BUFFER, 1000);
        CU_ASSERT_EQUAL(gv_buf_append_text(&buf, "{\"messages\":[{}],\"max_tokens\":9}"), GV_OK);
        CU_ASSERT_EQUAL(gv_continued_body_init(&continued, GV_API_CHAT, &buf, gv_slice_of(NULL, 0)),
                        GV_CUT_NONE);
        CU_ASSERT_EQUAL(gv_continued_body_is_exhausted(&continued, &transcript), tokens == 9);
        gv_continued_body_deinit(&continued);
    }
}

GV_SUITE("unit/api/continued_body", GV_CASE(answer_of_a_chat_becomes_its_last_message),
         GV_CASE(chat_without_text_is_asked_as_the_client_did),
         GV_CASE(limits_on_tokens_are_reduced_where_the_client_has_set_them),
         GV_CASE(answer_that_the_client_has_begun_is_extended),
         GV_CASE(prompt_of_a_completion_is_extended),
         GV_CASE(text_and_token_numbers_of_generate_are_extended),
         GV_CASE(options_that_were_taken_out_before_are_put_back),
         GV_CASE(end_of_the_limit_is_seen_at_its_last_token))
