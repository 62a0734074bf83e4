/* test_cached_tokens.c - the number of cached tokens is replaced wherever a read ends. */
#include "grapevine/api/cached_tokens.h"
#include "support/suite.h"
#include <stdio.h>

static void expect_with(const char *prefill, const char *decode, size_t split, const char *wanted)
{
    struct gv_cached_tokens tokens = {.digits = ""};
    struct gv_buf copy;
    char got[256] = "";
    size_t len = strlen(decode);
    gv_buf_init(&copy, GV_MEM_BUFFER, 1024);
    if (prefill != NULL) {
        gv_cached_tokens_begin(&tokens, GV_API_CHAT, gv_slice_text(prefill));
    }
    for (size_t from = 0; from < len; from = from == 0 && split > 0 ? split : len) {
        size_t to = from == 0 && split > 0 ? split : len;
        struct gv_slice part =
            gv_cached_tokens_correct(&tokens, gv_slice_of(decode + from, to - from), &copy);
        CU_ASSERT_EQUAL(part.len, to - from);
        memcpy(got + from, part.data, part.len);
    }
    CU_ASSERT_STRING_EQUAL(got, wanted);
    gv_buf_deinit(&copy);
}

static void expect(const char *prefill, const char *decode, const char *wanted)
{
    for (size_t split = 0; split < strlen(decode); split++) {
        expect_with(prefill, decode, split, wanted);
    }
}

static void number_of_prefill_replaces_that_of_decode(void)
{
    expect("{\"usage\":{\"cached_tokens\":64}}", "{\"a\":\"x\",\"cached_tokens\":100,\"b\":1}",
           "{\"a\":\"x\",\"cached_tokens\":64 ,\"b\":1}");
    expect("{\"usage\":{\"cached_tokens\":640}}",
           "{\"cached_tokens\": 999} {\"cached_tokens\":998}",
           "{\"cached_tokens\": 640} {\"cached_tokens\":640}");
}

/* vLLM leaves the number out when no token was cached. */
static void missing_number_of_prefill_means_zero(void)
{
    expect("{\"usage\":{\"prompt_tokens_details\":null}}", "{\"cached_tokens\":100}",
           "{\"cached_tokens\":0  }");
}

static void other_text_is_left_alone(void)
{
    static const char decode[] = "\"cached_tokens\" \"\"cached_token\":7,\"cached_tokens\":null,8";
    expect("{\"usage\":{\"cached_tokens\":1}}", decode, decode);
    expect(NULL, "{\"cached_tokens\":100}", "{\"cached_tokens\":100}");
    expect_with("{\"usage\":{\"cached_tokens\":1000}}", "{\"cached_tokens\":64}", 0,
                "{\"cached_tokens\":64}");
}

#define PARTS(rest, written, read)                                                                 \
    "{\"input_tokens\":" #rest ",\"output_tokens\":1,\"cache_creation_input_tokens\":" #written    \
    ",\"cache_read_input_tokens\":" #read "}"

static void expect_divided(const char *prefill, const char *decode, const char *wanted)
{
    size_t len = strlen(decode);
    char answer[256];
    (void)snprintf(answer, sizeof answer, "{\"usage\":%s}", prefill);
    for (size_t piece = 1; piece <= len; piece++) {
        struct gv_cached_tokens tokens;
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_BUFFER, 1024);
        gv_cached_tokens_begin(&tokens, GV_API_MESSAGES, gv_slice_text(answer));
        for (size_t at = 0; at < len; at += piece) {
            struct gv_slice bytes = gv_slice_of(decode + at, len - at < piece ? len - at : piece);
            CU_ASSERT_EQUAL(gv_cached_tokens_divide(&tokens, bytes, &out), GV_OK);
        }
        CU_ASSERT(gv_slice_is(gv_buf_slice(&out), wanted));
        gv_buf_deinit(&out);
    }
}

static void parts_of_a_prompt_keep_their_sum(void)
{
    expect_divided(PARTS(8, 928, 64), "{\"input_tokens\":1000} " PARTS(1, 7, 992),
                   "{\"input_tokens\":1000} " PARTS(936, 0, 64));
    expect_divided("{\"input_tokens\":1000}", PARTS(0, 0, 1000), PARTS(1000, 0, 0));
    expect_divided(PARTS(8, 928, 64), "{\"input_tokens\":1000}", "{\"input_tokens\":1000}");
    expect_divided("{}", PARTS(1, 7, 992), PARTS(1, 7, 992));
}

GV_SUITE("api/cached_tokens", GV_CASE(parts_of_a_prompt_keep_their_sum),
         GV_CASE(number_of_prefill_replaces_that_of_decode),
         GV_CASE(missing_number_of_prefill_means_zero), GV_CASE(other_text_is_left_alone))
