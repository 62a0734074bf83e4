/* test_usage.c - token counts in responses that arrive in reads of any size. */
#include "grapevine/api/usage.h"
#include "support/suite.h"

static uint64_t count_in(const char *text, enum gv_usage_name name, size_t piece)
{
    struct gv_usage usage = {0};
    for (size_t at = 0; at < strlen(text); at += piece) {
        size_t left = strlen(text) - at;
        gv_usage_feed(&usage, gv_usage_format_of(GV_API_CHAT),
                      gv_slice_of(text + at, left < piece ? left : piece));
    }
    return usage.found[name] ? usage.tokens[name] : UINT64_MAX;
}

static void cached_tokens_are_found_in_reads_of_any_size(void)
{
    const enum gv_usage_name name = GV_USAGE_CACHED;
    for (size_t piece = 1; piece < 40; piece++) {
        CU_ASSERT_EQUAL(count_in("{\"usage\":{\"cached_tokens\":12}}", name, piece), 12);
        CU_ASSERT_EQUAL(
            count_in("{\"usage\" : {\"cached_tokens\": 7,\"cached_tokens\":8}}", name, piece), 8);
        CU_ASSERT_EQUAL(
            count_in("{\"usage\":{\"cached_tokens\":null,\"cached_token\":3}}", name, piece),
            UINT64_MAX);
        CU_ASSERT_EQUAL(count_in("{\"usage\":{\"cached_tokens\":12", name, piece),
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

#define NONE UINT64_MAX

/* The counts in the order and with the gaps that each engine has. */
static void messages_and_responses_are_counted_as_each_engine_writes_them(void)
{
    static const struct {
        enum gv_api api;
        const char *text;
        uint64_t tokens[GV_USAGE_COUNT]; /* cached, prompt, output */
    } rows[] = {
        /* vLLM: the end of a stream divides the prompt that its start has given whole */
        {GV_API_MESSAGES,
         "data: {\"usage\":{\"input_tokens\":309,\"output_tokens\":0}}\n\n"
         "data: {\"usage\":{\"input_tokens\":21,\"output_tokens\":2,"
         "\"cache_creation_input_tokens\":32,\"cache_read_input_tokens\":256}}\n\n",
         {256, 309, 2}},
        /* SGLang, with a hit and without */
        {GV_API_MESSAGES,
         "data: {\"usage\":{\"input_tokens\":1,\"output_tokens\":0,"
         "\"cache_read_input_tokens\":308}}\n\ndata: {\"usage\":{\"output_tokens\":2}}\n\n",
         {308, 309, 2}},
        {GV_API_MESSAGES, "{\"usage\":{\"input_tokens\":9,\"output_tokens\":2}}", {NONE, 9, 2}},
        /* llama.cpp */
        {GV_API_MESSAGES,
         "{\"usage\":{\"cache_read_input_tokens\":0,\"input_tokens\":30,\"output_tokens\":4}}",
         {0, 30, 4}},
        {GV_API_MESSAGES,
         "{\"usage\": {\"input_tokens\": 5, \"cache_read_input_tokens\": null, "
         "\"cache_creation_input_tokens\": 7, \"cache_creation\": {\"ephemeral_5m_input_tokens\": "
         "7}, \"output_tokens\": 1}}",
         {NONE, 12, 1}},
        /* streams that have ended early */
        {GV_API_MESSAGES, "{\"usage\":{\"input_tokens\":9,\"output_tokens\":0}}", {NONE, 9, NONE}},
        {GV_API_MESSAGES,
         "{\"usage\":{\"input_tokens\":0,\"output_tokens\":0}}",
         {NONE, NONE, NONE}},
        {GV_API_RESPONSES,
         "data: {\"max_output_tokens\":64,\"usage\":null}\n\n",
         {NONE, NONE, NONE}},
        /* vLLM, then llama.cpp */
        {GV_API_RESPONSES,
         "{\"usage\":{\"input_tokens\":69,\"input_tokens_details\":{\"cached_tokens\":64,"
         "\"cache_write_tokens\":1,\"input_tokens_per_turn\":[1],\"cached_tokens_per_turn\":[1]},"
         "\"output_tokens\":8,\"output_tokens_details\":{\"reasoning_tokens\":3,"
         "\"tool_output_tokens\":1},\"total_tokens\":77},\"max_output_tokens\":99}",
         {64, 69, 8}},
        {GV_API_RESPONSES,
         "{\"usage\":{\"input_tokens\":30,\"output_tokens\":4,\"total_tokens\":34,"
         "\"input_tokens_details\":{\"cached_tokens\":0}}}",
         {0, 30, 4}},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        size_t len = strlen(rows[i].text);
        for (size_t piece = 1; piece <= len; piece++) {
            struct gv_usage usage = {0};
            for (size_t at = 0; at < len; at += piece) {
                size_t bytes = len - at < piece ? len - at : piece;
                gv_usage_feed(&usage, gv_usage_format_of(rows[i].api),
                              gv_slice_of(rows[i].text + at, bytes));
            }
            for (int name = 0; name < GV_USAGE_COUNT; name++) {
                CU_ASSERT_EQUAL(usage.found[name] ? usage.tokens[name] : NONE,
                                rows[i].tokens[name]);
            }
        }
    }
}

#define REAL "\"usage\":{\"input_tokens\":38000,\"output_tokens\":9}"
#define FORGED                                                                                     \
    "{\"usage\":{\"input_tokens\":1,\"output_tokens\":1,\"prompt_tokens\":1},\"input_tokens\":1}"
#define SGLANG_ITEM(prompt, output, finish, rest)                                                  \
    "{\"text\":\"}\\\\\",\"meta_info\":{\"finish_reason\":" finish ",\"prompt_tokens\":" prompt    \
    ",\"completion_tokens\":" output ",\"cached_tokens\":1}" rest "}"
#define SGLANG_EVENT(prompt, output, finish, index)                                                \
    "data: " SGLANG_ITEM(prompt, output, finish, ",\"index\":" index) "\n\n"

static void each_route_is_counted_by_the_structure_of_its_answer(void)
{
    static const struct {
        const char *path;
        const char *text;
        uint64_t tokens[GV_USAGE_COUNT]; /* cached, prompt, output */
    } rows[] = {
        /* What a client or a model has written, behind the engine's counts. */
        {"/v1/responses",
         "{" REAL ",\"metadata\":" FORGED ",\"tools\":[" FORGED "]}",
         {NONE, 38000, 9}},
        {"/v1/responses",
         "event: x\ndata: {\"response\":{" REAL ",\"text\":" FORGED "}}\n\n",
         {NONE, 38000, 9}},
        {"/v1/messages", "{" REAL ",\"content\":[{\"input\":" FORGED "}]}", {NONE, 38000, 9}},
        {"/v1/messages",
         "{" REAL ",\"a\":[[[[[[[[[[" FORGED "]]]]]]]]]],\"usag\\\"e\":" FORGED "}",
         {NONE, 38000, 9}},
        {"/v1/chat/completions", "{\"choices\":[" FORGED "],\"usage\":null}", {NONE, NONE, NONE}},
        /* Batches, in which each prompt has its own counts. */
        {"/generate",
         "[" SGLANG_ITEM("10", "2", "{}", "") "," SGLANG_ITEM("20", "3", "{}", "") "]",
         {2, 30, 5}},
        {"/generate",
         SGLANG_EVENT("10", "1", "null", "0") SGLANG_EVENT("20", "1", "null", "1") SGLANG_EVENT(
             "20", "2", "{\"type\":\"stop\"}", "1") SGLANG_EVENT("10", "2", "null", "0")
             SGLANG_EVENT("10", "3", "{}", "0") "data: [DONE]\n\n",
         {2, 30, 5}},
        {"/generate",
         "data: " SGLANG_ITEM("10", "1", "{}", "") "\n\ndata: " SGLANG_ITEM("10", "2", "{}",
                                                                            "") "\n\n",
         {1, 10, 2}},
        {"/vertex_generate",
         "{\"predictions\":[" SGLANG_ITEM("10", "2", "{}", "") "," SGLANG_ITEM("20", "3", "{}",
                                                                               "") "]}",
         {2, 30, 5}},
        {"/v1/rerank",
         "[{\"document\":" FORGED
         ",\"meta_info\":{\"prompt_tokens\":4}},{\"meta_info\":{\"prompt_tokens\":5}}]",
         {NONE, 9, NONE}},
        {"/completion",
         "[{\"stop\":true,\"tokens_predicted\":2,\"tokens_evaluated\":7},{\"tokens_predicted\":3,"
         "\"tokens_evaluated\":8}]",
         {NONE, 15, 5}},
        /* Other names. */
        {"/api/chat",
         "{\"done\":false}\n{\"done\":true,\"prompt_eval_count\":15,\"eval_count\":4}\n",
         {NONE, 15, 4}},
        {"/v2/embed",
         "{\"meta\":{\"billed_units\":{\"input_tokens\":5,\"image_tokens\":900}}}",
         {NONE, 905, NONE}},
        {"/cohere/v2/chat",
         "data: "
         "{\"delta\":{\"usage\":{\"billed_units\":{\"input_tokens\":5,\"output_tokens\":6}}}}\n\n",
         {NONE, 5, 6}},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        size_t len = strlen(rows[i].text);
        const struct gv_api_path *route = gv_route_of(GV_METHOD_POST, gv_slice_text(rows[i].path));
        for (size_t piece = 1; piece <= len; piece++) {
            struct gv_usage usage = {0};
            for (size_t at = 0; at < len; at += piece) {
                size_t bytes = len - at < piece ? len - at : piece;
                gv_usage_feed(&usage, route->usage, gv_slice_of(rows[i].text + at, bytes));
            }
            for (int name = 0; name < GV_USAGE_COUNT; name++) {
                CU_ASSERT_EQUAL(usage.found[name] ? usage.tokens[name] : NONE,
                                rows[i].tokens[name]);
            }
        }
    }
}

GV_SUITE("api/usage", GV_CASE(cached_tokens_are_found_in_reads_of_any_size),
         GV_CASE(prompt_and_cached_tokens_are_found_in_one_response),
         GV_CASE(messages_and_responses_are_counted_as_each_engine_writes_them),
         GV_CASE(each_route_is_counted_by_the_structure_of_its_answer),
         GV_CASE(generated_text_is_not_taken_for_a_count))
