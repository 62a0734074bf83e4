/* test_admin_calls.c - what the kinds of engines declare: signs, effects of calls, and ids. */
#include "grapevine/api/answer_reader.h"
#include "grapevine/engines/admin_call.h"
#include "grapevine/engines/engine.h"
#include "support/suite.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

static struct gv_call_effects effects_of(const char *kind, const char *method, const char *target,
                                         const char *body)
{
    return gv_admin_call_effects(gv_engine_find(kind), method, target, gv_slice_text(body));
}

static void each_engine_says_not_now_in_its_own_words(void)
{
    static const struct gv_engine_sign rows[] = {
        {"The engine is currently busy and cannot accept new requests.", GV_SIGN_FULL},
        {"The engine has reached its prefill token backlog limit.", GV_SIGN_BUSY},
        {"Generation is paused. Please retry after it resumes.", GV_SIGN_PAUSED},
        {"The model is currently scaling. Please try again later.", GV_SIGN_SCALING},
        {"The request queue is full.", GV_SIGN_FULL},
        {"Request waiting timeout reached.", GV_SIGN_BUSY},
        {"server busy, please try again.", GV_SIGN_FULL},
        {"All workers are busy", GV_SIGN_BUSY},
        {"This data-parallel rank has been retired and is awaiting shutdown.", GV_SIGN_NONE},
        {"CUDA device is busy or unavailable", GV_SIGN_NONE},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        CU_ASSERT_EQUAL(gv_engines_read_sign(gv_slice_text(rows[i].words)), rows[i].sign);
    }
}

static void words_of_the_client_that_a_failure_repeats_are_no_sign(void)
{
    struct gv_slice body = gv_slice_text(
        "{\"instructions\":\"Generation is paused\",\"object\":\"response\",\"status\":\"failed\","
        "\"error\":{\"code\":\"server_error\",\"message\":\"out of memory\"}}");
    const struct gv_head head = {
        .status = 200, .has_content_length = true, .content_length = body.len};
    struct gv_answer_reader reader = {};
    gv_answer_reader_begin(&reader, GV_API_RESPONSES, &head, body.len);
    reader.read_sign = gv_engines_read_sign;
    CU_ASSERT_EQUAL(gv_answer_reader_feed(&reader, &body), GV_OK);
    CU_ASSERT_EQUAL(reader.verdict.kind, GV_VERDICT_FAILED);
    CU_ASSERT_EQUAL(reader.sign, GV_SIGN_NONE);
    gv_answer_reader_reset(&reader);
}

static void only_declared_calls_and_their_arguments_empty_a_cache(void)
{
    static const struct {
        const char *kind, *method, *target, *body;
        bool empties;
    } rows[] = {
        {"sglang", "POST", "/update_weights_from_disk", "{}", true},
        {"sglang", "POST", "/root/update_weights_from_ipc", "{\"flush_cache\":true}", true},
        {"sglang", "POST", "/update_weights_from_disk", "{\"flush_cache\":false}", false},
        {"sglang", "POST", "/update_weights_from_tensor", "{\"flush_cache\":0}", false},
        {"sglang", "POST", "/plugin_weight_update", "{\"flush_cache\":\"False\"}", false},
        {"sglang", "POST", "/update_weight_version", "{}", false},
        {"sglang", "POST", "/weights_checker?then=/flush_cache", "{}", false},
        {"sglang", "POST", "/release_memory_occupation", "", true},
        {"sglang", "POST", "/release_memory_occupation", "{\"tags\":[\"weights\"]}", false},
        {"sglang", "POST", "/resume_memory_occupation", "{}", false},
        {"sglang", "POST", "/pause", "", false},
        {"vllm", "GET", "/weight_info", "", false},
        {"vllm", "GET", "/is_sleeping", "", false},
        {"vllm", "POST", "/update_weights", "{}", false},
        {"vllm", "POST", "/pause", "", true},
        {"vllm", "POST", "/unpause", "", false},
        {"vllm", "POST", "/pause?mode=keep&clear_cache=false", "", false},
        {"vllm", "POST", "/sleep?level=2", "", true},
        {"vllm", "POST", "/sleep?level=0", "", false},
        {"openai", "POST", "/reset_prefix_cache", "", true},
        {"openai", "POST", "/memory_report", "", false},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        CU_ASSERT_EQUAL(
            effects_of(rows[i].kind, rows[i].method, rows[i].target, rows[i].body).empties_cache,
            rows[i].empties);
    }
}

static void memory_that_is_released_whole_may_return_in_parts(void)
{
    const char *resume = "/resume_memory_occupation";
    CU_ASSERT_EQUAL(effects_of("sglang", "POST", "/release_memory_occupation", "{}").begins,
                    GV_HALT_NO_WEIGHTS | GV_HALT_NO_CACHE);
    CU_ASSERT_EQUAL(effects_of("sglang", "POST", resume, "{\"tags\":[\"weights\"]}").ends,
                    GV_HALT_NO_WEIGHTS);
    CU_ASSERT_EQUAL(effects_of("sglang", "POST", resume, "{\"tags\":[1,\"kv_cache\"]}").ends,
                    GV_HALT_NO_CACHE);
}

static void an_id_names_only_the_request_that_has_it_whole(void)
{
    static const struct {
        enum gv_api api;
        const char *id;
        bool matches;
        uint32_t prompt;
    } rows[] = {
        {GV_API_CHAT, "step-1", true, GV_ID_ALL_PROMPTS},
        {GV_API_CHAT, "chatcmpl-step-1", true, GV_ID_ALL_PROMPTS},
        {GV_API_CHAT, "chatcmpl-step-1-0", false, 0},
        {GV_API_CHAT, "chatcmpl-step-", false, 0},
        {GV_API_CHAT, "step-10", false, 0},
        {GV_API_CHAT, "cmpl-step-1", false, 0},
        {GV_API_COMPLETIONS, "cmpl-step-1-12", true, 12},
        {GV_API_COMPLETIONS, "cmpl-step-1-", false, 0},
        {GV_API_COMPLETIONS, "cmpl-step-1-4294967296", false, 0},
        {GV_API_TOKENS, "generate-tokens-step-1", true, GV_ID_ALL_PROMPTS},
        {GV_API_RESPONSES, "chatcmpl-step-1", false, 0},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        uint32_t prompt;
        bool matches =
            gv_id_form_matches(gv_id_form_find(&gv_engine_vllm, rows[i].api),
                               gv_slice_text(rows[i].id), gv_slice_text("step-1"), &prompt);
        CU_ASSERT_EQUAL(matches, rows[i].matches);
        CU_ASSERT_EQUAL(matches ? prompt : 0, rows[i].prompt);
    }
}

GV_SUITE("admin_calls", GV_CASE(each_engine_says_not_now_in_its_own_words),
         GV_CASE(words_of_the_client_that_a_failure_repeats_are_no_sign),
         GV_CASE(only_declared_calls_and_their_arguments_empty_a_cache),
         GV_CASE(memory_that_is_released_whole_may_return_in_parts),
         GV_CASE(an_id_names_only_the_request_that_has_it_whole))
