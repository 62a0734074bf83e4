/* test_rerank.c - rerank responses made from the array of an engine. */
#include "grapevine/api/api.h"
#include "support/suite.h"

#define ITEMS                                                                                      \
    "[{\"score\":0.9,\"document\":\"b\",\"index\":1},{\"score\":0.5,\"document\":\"a\",\"index\":" \
    "0}]"

static void expect(const char *request, const char *answer, const char *expected)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, 1 << 20);
    enum gv_err err = gv_api_get(GV_API_RERANK)
                          ->rewrite(gv_slice_text(request), gv_slice_text(answer), "rr-1", 7, &out);
    CU_ASSERT_EQUAL(err, expected == NULL ? GV_EINVAL : GV_OK);
    if (expected != NULL) {
        CU_ASSERT_TRUE(gv_slice_is(gv_buf_slice(&out), expected));
    }
    gv_buf_deinit(&out);
}

static void array_of_scores_becomes_a_rerank_response(void)
{
    expect("{\"model\":\"m\",\"query\":\"q\",\"documents\":[\"a\",\"b\"]}", ITEMS,
           "{\"results\":" ITEMS ",\"model\":\"m\",\"usage\":null,\"object\":\"rerank\","
           "\"id\":\"rr-1\",\"created\":7}");
    expect("{}", "[]",
           "{\"results\":[],\"model\":\"unknown\",\"usage\":null,\"object\":\"rerank\","
           "\"id\":\"rr-1\",\"created\":7}");
}

static void top_k_and_return_documents_are_honoured(void)
{
    expect("{\"top_k\":1,\"return_documents\":false}", ITEMS,
           "{\"results\":[{\"document\":null,\"score\":0.9,\"index\":1}],\"model\":\"unknown\","
           "\"usage\":null,"
           "\"object\":\"rerank\",\"id\":\"rr-1\",\"created\":7}");
    expect("{\"top_k\":3,\"return_documents\":true}", ITEMS,
           "{\"results\":" ITEMS ",\"model\":\"unknown\",\"usage\":null,\"object\":\"rerank\","
           "\"id\":\"rr-1\",\"created\":7}");
}

static void object_is_unchanged_and_other_content_is_invalid(void)
{
    expect("{}", "{\"results\":[ ]}", "{\"results\":[ ]}");
    expect("{}", "[1]", NULL);
    expect("{}", "7", NULL);
    expect("{}", "[{", NULL);
    expect("{}", "[{}", NULL);
    expect("{}", "[{}]]", NULL);
    expect("{}", "[{},]", NULL);
    expect("{}", "", NULL);
}

/* Header values may contain tabs and bytes above 0x7f, which are not valid in a JSON string. */
static void request_id_that_needs_escapes_is_left_out(void)
{
    static const char *const ids[] = {"a\tb", "a\"b", "a\\b", "a\xff", "a\x7f"};
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_BUFFER, 1 << 20);
        CU_ASSERT_EQUAL(gv_api_get(GV_API_RERANK)
                            ->rewrite(gv_slice_text("{}"), gv_slice_text("[]"), ids[i], 7, &out),
                        GV_OK);
        CU_ASSERT_TRUE(gv_slice_is(gv_buf_slice(&out),
                                   "{\"results\":[],\"model\":\"unknown\",\"usage\":null,"
                                   "\"object\":\"rerank\",\"id\":\"\",\"created\":7}"));
        gv_buf_deinit(&out);
    }
}

GV_SUITE("api/rerank", GV_CASE(array_of_scores_becomes_a_rerank_response),
         GV_CASE(top_k_and_return_documents_are_honoured),
         GV_CASE(object_is_unchanged_and_other_content_is_invalid),
         GV_CASE(request_id_that_needs_escapes_is_left_out))
