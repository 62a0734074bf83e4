/*
 * The response to a request that is aborted before an engine has it.
 */
#include "grapevine/api/aborted_answer.h"
#include "support/suite.h"

#define USAGE "\"usage\":{\"prompt_tokens\":0,\"completion_tokens\":0,\"total_tokens\":0}"
#define META_INFO_END                                                                              \
    ",\"finish_reason\":{\"type\":\"abort\",\"message\":\"Abort in waiting queue\"},"              \
    "\"prompt_tokens\":0,\"completion_tokens\":0,\"cached_tokens\":0}}"

static void expect(enum gv_api api, struct gv_prompt prompt, const char *rid, const char *wanted)
{
    const struct gv_aborted_request request = {.prompt = &prompt,
                                               .id = gv_slice_text("a\"\n"),
                                               .rid = gv_slice_text(rid),
                                               .model = gv_slice_text("m\\"),
                                               .created_s = 7};
    for (size_t missing = 0; missing < 2; missing++) {
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_GENERAL, strlen(wanted) - missing);
        enum gv_err err = gv_aborted_answer_write(gv_api_get(api)->aborted, &request, &out);
        if (missing > 0) {
            CU_ASSERT_NOT_EQUAL(err, GV_OK);
        } else {
            CU_ASSERT_EQUAL(err, GV_OK);
            CU_ASSERT(gv_slice_is(gv_buf_slice(&out), wanted));
        }
        gv_buf_deinit(&out);
    }
}

static void each_sample_of_token_ids_has_an_empty_choice(void)
{
    expect(GV_API_TOKENS, (struct gv_prompt){.size.answer_count = 2}, "",
           "{\"request_id\":\"a\\\"\\u000a\",\"output_mode\":\"tokens\",\"created\":7,"
           "\"model\":\"m\\\\\",\"choices\":["
           "{\"index\":0,\"token_ids\":[],\"logprobs\":null,\"finish_reason\":\"abort\"},"
           "{\"index\":1,\"token_ids\":[],\"logprobs\":null,\"finish_reason\":\"abort\"}]," USAGE
           "}");
}

static void a_stream_has_a_chunk_of_usage_if_it_asks_for_one(void)
{
#define CHUNK                                                                                      \
    "data: "                                                                                       \
    "{\"id\":\"a\\\"\\u000a\",\"object\":\"text_completion\",\"created\":7,\"model\":\"m\\\\\","   \
    "\"choices\":["
#define CHOICE "{\"index\":0,\"text\":\"\",\"logprobs\":null,\"finish_reason\":\"abort\"}]}\n\n"
    expect(GV_API_COMPLETIONS, (struct gv_prompt){.stream = true}, "",
           CHUNK CHOICE "data: [DONE]\n\n");
    expect(GV_API_COMPLETIONS, (struct gv_prompt){.stream = true, .usage_request = GV_ASKS_USAGE},
           "", CHUNK CHOICE CHUNK "]," USAGE "}\n\ndata: [DONE]\n\n");
}

static void the_answers_of_a_batch_have_the_ids_of_its_prompts(void)
{
#define START "\"text\":\"\",\"output_ids\":[],\"meta_info\":{\"id\":"
    struct gv_prompt batch = {.batch_size = 1, .size.answer_count = 1};
    expect(GV_API_GENERATE, batch, "[\"x\"]", "[{" START "\"x\"" META_INFO_END "]");
    batch = (struct gv_prompt){.stream = true, .batch_size = 2, .size.answer_count = 2};
    expect(GV_API_GENERATE, batch, "[ \"x\" ]",
           "data: {\"index\":0," START "\"x\"" META_INFO_END "\n\n"
           "data: {\"index\":1," START "\"a\\\"\\u000a\"" META_INFO_END "\n\ndata: [DONE]\n\n");
}

GV_SUITE("api/aborted_answer", GV_CASE(each_sample_of_token_ids_has_an_empty_choice),
         GV_CASE(a_stream_has_a_chunk_of_usage_if_it_asks_for_one),
         GV_CASE(the_answers_of_a_batch_have_the_ids_of_its_prompts))
