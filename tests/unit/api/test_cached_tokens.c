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

#define USAGE(members) "{\"usage\":{" members "}}"

static void number_of_prefill_replaces_that_of_decode(void)
{
    expect(USAGE("\"cached_tokens\":64"), USAGE("\"a\":\"x\",\"cached_tokens\":100,\"b\":1"),
           USAGE("\"a\":\"x\",\"cached_tokens\":64 ,\"b\":1"));
    expect(USAGE("\"cached_tokens\":640"),
           USAGE("\"cached_tokens\": 999") " " USAGE("\"cache\\u0064_tokens\"\n:\t998"),
           USAGE("\"cached_tokens\": 640") " " USAGE("\"cache\\u0064_tokens\"\n:\t640"));
}

/* vLLM leaves the number out when no token was cached. */
static void missing_number_of_prefill_means_zero(void)
{
    expect(USAGE("\"prompt_tokens_details\":null"),
           USAGE("\"prompt_tokens_details\":{\"cached_tokens\":100}"),
           USAGE("\"prompt_tokens_details\":{\"cached_tokens\":0  }"));
}

static void other_text_is_left_alone(void)
{
    static const char decode[] = "{\"metadata\":{\"cached_tokens\":7},\"usage\":{"
                                 "\"cached_token\":7,\"cached_tokens\":null}}";
    expect(USAGE("\"cached_tokens\":1"), decode, decode);
    expect(NULL, USAGE("\"cached_tokens\":100"), USAGE("\"cached_tokens\":100"));
    expect_with(USAGE("\"cached_tokens\":1000"), USAGE("\"cached_tokens\":64"), 0,
                USAGE("\"cached_tokens\":64"));
}

#define PARTS(rest, written, read)                                                                 \
    USAGE("\"input_tokens\":" #rest                                                                \
          ",\"output_tokens\":1,\"cache_creation_input_tokens\":" #written                         \
          ",\"cache_read_input_tokens\":" #read)
#define WHOLE USAGE("\"input_tokens\":1000")

static void expect_divided(const char *prefill, const char *decode, const char *wanted)
{
    size_t len = strlen(decode);
    for (size_t piece = 1; piece <= len; piece++) {
        struct gv_cached_tokens tokens;
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_BUFFER, 1024);
        gv_cached_tokens_begin(&tokens, GV_API_MESSAGES, gv_slice_text(prefill));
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
    expect_divided(PARTS(8, 928, 64), WHOLE " " PARTS(1, 7, 992), WHOLE " " PARTS(936, 0, 64));
    expect_divided(WHOLE, PARTS(0, 0, 1000), PARTS(1000, 0, 0));
    expect_divided(PARTS(8, 928, 64), WHOLE, WHOLE);
    expect_divided("{}", PARTS(1, 7, 992), PARTS(1, 7, 992));
}

GV_SUITE("api/cached_tokens", GV_CASE(parts_of_a_prompt_keep_their_sum),
         GV_CASE(number_of_prefill_replaces_that_of_decode),
         GV_CASE(missing_number_of_prefill_means_zero), GV_CASE(other_text_is_left_alone))
