/* test_event_tokens.c - the tokens in the events of a stream. */
#include "grapevine/api/event_tokens.h"
#include "grapevine/base/prng.h"
#include "support/suite.h"
#include <stdio.h>

static const struct {
    enum gv_api api;
    const char *before, *after;
} forms[] = {
    {GV_API_CHAT, "{\"choices\":[{\"delta\":{\"content\":", "}}]}"},
    {GV_API_CHAT, "{\"choices\":[{\"delta\":{\"reasoning\":", "}}]}"},
    {GV_API_CHAT,
     "{\"choices\":[{\"delta\":{\"tool_calls\":[{\"function\":{\"arguments\":", "}}]}}]}"},
    {GV_API_COMPLETIONS, "{\"choices\":[{\"text\":", "}]}"},
    {GV_API_MESSAGES,
     "{\"type\":\"content_block_delta\",\"delta\":{\"type\":\"text_delta\",\"text\":", "}}"},
    {GV_API_RESPONSES, "{\"type\":\"response.output_text.delta\",\"delta\":", "}"}};

static void expect_tokens(const char *text, uint32_t count)
{
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        char event[256];
        (void)snprintf(event, sizeof event, "data: %s\"%s\"%s\n\n", forms[i].before, text,
                       forms[i].after);
        struct gv_event_tokens tokens = {0};
        for (int k = 0; k < 100; k++) {
            gv_event_tokens_add(&tokens, forms[i].api, gv_slice_text(event), true);
        }
        CU_ASSERT_EQUAL(tokens.event_count + tokens.further, 100 * count);
    }
}

static void a_single_token_counts_once_in_every_api(void)
{
    static const char *const texts[] = {
        "",     " internationalization", ".\\n\\n", "\\n    ", "_name", "\\\":",
        "中国", "\\u4e2d\\u56fd",        " für"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        expect_tokens(texts[i], 1);
    }
}

static void words_code_and_scripts_without_spaces_are_split(void)
{
    expect_tokens(" Hello, wide world.", 5);
    expect_tokens("self.items.append(x)\\n", 5);
    expect_tokens("我们今天学习", 3);
    expect_tokens("\\u6211\\u4eec\\u4eca", 2);
}

static void an_event_that_repeats_the_text_adds_nothing(void)
{
    const char *done = "data: {\"type\":\"response.output_text.done\",\"text\":\"a b c\"}\n\n";
    CU_ASSERT_EQUAL(gv_event_further_tokens(GV_API_RESPONSES, gv_slice_text(done)), 0);
}

/* As with speculative decoding, an event has one to four tokens. */
static void samples_give_the_sum_of_uneven_events(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    double sent = 0, counted = 0;
    for (int response = 0; response < 64; response++) {
        struct gv_event_tokens tokens = {0};
        for (int k = 0; k < 100; k++) {
            char event[128];
            int count = 1 + (int)gv_prng_below(&prng, 4);
            (void)snprintf(event, sizeof event, "data: %s\"%.*s\"%s\n\n", forms[0].before,
                           2 * count, " a b c d", forms[0].after);
            gv_event_tokens_add(&tokens, GV_API_CHAT, gv_slice_text(event), true);
            sent += count;
        }
        counted += tokens.event_count + tokens.further;
        uint32_t further = tokens.further;
        gv_event_tokens_add(&tokens, GV_API_CHAT, gv_slice_text("data: [DONE]\n\n"), false);
        CU_ASSERT_EQUAL(tokens.further, further);
    }
    CU_ASSERT_DOUBLE_EQUAL(counted / sent, 1, 0.05);
}

GV_SUITE("api/event_tokens", GV_CASE(samples_give_the_sum_of_uneven_events),
         GV_CASE(a_single_token_counts_once_in_every_api),
         GV_CASE(words_code_and_scripts_without_spaces_are_split),
         GV_CASE(an_event_that_repeats_the_text_adds_nothing))
