/* test_unasked_usage.c - a client gets the stream of an engine that was not asked for its counts,
 * however the one that was asked is split into reads. */
#include "grapevine/api/unasked_usage.h"
#include "grapevine/base/prng.h"
#include "support/suite.h"

#define CHUNK(text, finish, more)                                                                  \
    "data: {\"id\":\"a\",\"choices\":[{\"text\":\"" text "\",\"finish_reason\":" finish "}]" more  \
    "}"
#define TOKEN(more)  CHUNK("\\\"choices\\\":[],\\\"usage\\\":{}", "null", more) "\n\n"
#define FINISH(more) CHUNK("z", "\"stop\"", more) "\n\n"
#define USAGE        ",\"usage\":{\"prompt_tokens\":9,\"completion_tokens\":2}"
#define ZEROS        ",\"usage\":{\"prompt_tokens\":0,\"completion_tokens\":0}"
#define COUNTS(more) "data: {\"id\":\"a\",\"choices\": [ ]" USAGE more "}"
#define PRINT        ",\"system_fingerprint\":\"v1\""
#define TIMINGS      ",\"timings\":{\"prompt_n\":9}"
#define DONE         "data: [DONE]\n\n"
#define ERROR        "data: {\"error\":{\"message\":\"no\"}}\n\n"

static const struct stream {
    const char *sent;
    const char *passed; /* NULL: all */
    bool only_at_end;
} streams[] = {
    /* SGLang, also with counts in the chunks that the client has asked for */
    {TOKEN("") FINISH("") COUNTS("") "\n\n" DONE, TOKEN("") FINISH("") DONE, false},
    {TOKEN(USAGE) FINISH(USAGE) COUNTS("") "\n\n" DONE, TOKEN(USAGE) FINISH(USAGE) DONE, false},
    /* vLLM: one answer, two, and with --enable-force-include-usage */
    {TOKEN("") FINISH("") COUNTS(PRINT) "\n\n" DONE, TOKEN("") FINISH(PRINT) DONE, true},
    {FINISH("") TOKEN("") FINISH("") COUNTS(PRINT) "\n\n" DONE,
     FINISH("") TOKEN("") FINISH(PRINT) DONE, true},
    {TOKEN(USAGE) FINISH(USAGE) COUNTS(PRINT) "\n\n" DONE, NULL, true},
    /* llama.cpp: a chat and a completion. Ollama: a completion */
    {FINISH(PRINT) COUNTS(PRINT TIMINGS) "\n\n" DONE, FINISH(PRINT TIMINGS) DONE, false},
    {TOKEN("") FINISH(USAGE) DONE, NULL, false},
    {TOKEN(ZEROS) FINISH(ZEROS) COUNTS("") "\n\n" DONE, TOKEN("") FINISH("") DONE, false},
    /* other ends of lines and of the stream */
    {CHUNK("z", "\"stop\"", "") "\r\n\r\n" COUNTS(PRINT) "\r\n\r\n",
     CHUNK("z", "\"stop\"", PRINT) "\r\n\r\n", true},
    {FINISH("") COUNTS(PRINT), FINISH(PRINT), true},
    {": ping\n\n" TOKEN("") FINISH(""), NULL, true},
    {FINISH("") ERROR "data: {\"id", NULL, true},
};

/* The first read has `first` bytes. `prng` draws the others; NULL: the rest is one. */
static void check(const struct stream *stream, size_t first, struct gv_prng *prng)
{
    struct gv_unasked_usage unasked;
    struct gv_buf got;
    gv_unasked_usage_init(&unasked, GV_API_COMPLETIONS, stream->only_at_end);
    gv_buf_init(&got, GV_MEM_GENERAL, 4096);
    size_t left = strlen(stream->sent);
    for (size_t at = 0, len = first; left > 0;) {
        struct gv_slice bytes = gv_slice_of(stream->sent + at, len);
        at += len;
        left -= len;
        enum gv_unasked_keeping keeping =
            left > 0 ? GV_UNASKED_KEEP_FINISH : GV_UNASKED_KEEP_NOTHING;
        CU_ASSERT_EQUAL(gv_unasked_usage_feed(&unasked, &bytes, keeping), GV_OK);
        CU_ASSERT_EQUAL(gv_buf_append(&got, bytes), GV_OK);
        len = prng != NULL ? gv_prng_next(prng) % 40 : left;
        len = len < left ? len : left;
    }
    const char *wanted = stream->passed != NULL ? stream->passed : stream->sent;
    CU_ASSERT(gv_slice_is(gv_buf_slice(&got), wanted));
    CU_ASSERT(gv_unasked_usage_is_empty(&unasked));
    gv_buf_deinit(&got);
    gv_unasked_usage_deinit(&unasked);
}

static void the_stream_is_that_of_an_engine_that_was_not_asked(void)
{
    for (size_t i = 0; i < sizeof streams / sizeof streams[0]; i++) {
        for (size_t first = 0; first <= strlen(streams[i].sent); first++) {
            struct gv_prng prng;
            gv_prng_init(&prng, first + 1);
            check(&streams[i], first, NULL);
            check(&streams[i], first, &prng);
        }
    }
}

static void only_a_finish_waits_and_a_break_releases_it(void)
{
    struct gv_unasked_usage unasked;
    struct gv_slice bytes = gv_slice_text(TOKEN("") FINISH("") "data: {");
    gv_unasked_usage_init(&unasked, GV_API_COMPLETIONS, true);
    CU_ASSERT_EQUAL(gv_unasked_usage_feed(&unasked, &bytes, GV_UNASKED_KEEP_FINISH), GV_OK);
    CU_ASSERT(gv_slice_is(bytes, TOKEN("")));
    bytes.len = 0;
    CU_ASSERT_EQUAL(gv_unasked_usage_feed(&unasked, &bytes, GV_UNASKED_KEEP_PART), GV_OK);
    CU_ASSERT(gv_slice_is(bytes, FINISH("")));
    gv_unasked_usage_deinit(&unasked);
}

static bool is_without_blanks(const struct gv_buf *body, const char *wanted)
{
    struct gv_slice text = gv_buf_slice(body);
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] > ' ' && text.data[i] != (uint8_t)*wanted++) {
            return false;
        }
    }
    return *wanted == '\0';
}

#define OPTIONS(value) "\"stream_options\":" value
#define ASKS           "\"include_usage\":true"

static void a_body_of_the_largest_size_asks_and_is_restored(void)
{
    static const char *const bodies[][3] = {
        /* sent, asking, restored */
        {"{ }\n", "{" OPTIONS("{" ASKS "}") "}", "{}"},
        {"{\"a\":\"{\"}", "{\"a\":\"{\"," OPTIONS("{" ASKS "}") "}", "{\"a\":\"{\"}"},
        {"{" OPTIONS("null") ",\"a\":1}", "{\"a\":1," OPTIONS("{" ASKS "}") "}",
         "{\"a\":1," OPTIONS("null") "}"},
        {"{\"stream\\u005foptions\":{\"include_usage\":false,\"b\":2,\"continuous_usage_stats\":1}"
         "}",
         "{" OPTIONS("{\"b\":2," ASKS "}") "}",
         "{" OPTIONS("{\"include_usage\":false,\"b\":2,\"continuous_usage_stats\":1}") "}"},
        {"{" OPTIONS("{\"b\":1}") "," OPTIONS("{}") "}", "{" OPTIONS("{" ASKS "}") "}",
         "{" OPTIONS("{}") "}"},
    };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        struct gv_buf body;
        struct gv_buf options;
        gv_buf_init(&body, GV_MEM_GENERAL, strlen(bodies[i][0]));
        gv_buf_init(&options, GV_MEM_GENERAL, 4096);
        CU_ASSERT_EQUAL(gv_buf_append_text(&body, bodies[i][0]), GV_OK);
        CU_ASSERT_EQUAL(gv_stream_options_take(&body, &options), GV_OK);
        CU_ASSERT_EQUAL(gv_stream_options_put_asking(&body, gv_buf_slice(&options), true), GV_OK);
        CU_ASSERT(is_without_blanks(&body, bodies[i][1]));
        CU_ASSERT_EQUAL(gv_stream_options_take(&body, NULL), GV_OK);
        CU_ASSERT_EQUAL(gv_stream_options_put(&body, gv_buf_slice(&options)), GV_OK);
        CU_ASSERT(is_without_blanks(&body, bodies[i][2]));
        gv_buf_deinit(&body);
        gv_buf_deinit(&options);
    }
}

GV_SUITE("api/unasked_usage", GV_CASE(the_stream_is_that_of_an_engine_that_was_not_asked),
         GV_CASE(only_a_finish_waits_and_a_break_releases_it),
         GV_CASE(a_body_of_the_largest_size_asks_and_is_restored))
