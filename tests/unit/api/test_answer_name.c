/* test_answer_name.c - only the name of an answer's model is replaced, in pieces of any size. */
#include "grapevine/api/answer_name.h"
#include "support/suite.h"

static void expect(const char *answer, const char *expected)
{
    size_t len = strlen(answer);
    for (size_t piece = 1; piece <= len; piece++) {
        struct gv_member_walk state = {.state = 0};
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_GENERAL, 4096);
        for (size_t at = 0; at < len; at += piece) {
            struct gv_slice bytes = gv_slice_of(answer + at, len - at < piece ? len - at : piece);
            CU_ASSERT_EQUAL(gv_answer_name_replace(&state, gv_slice_text("new"), bytes, &out),
                            GV_OK);
        }
        CU_ASSERT(gv_slice_is(gv_buf_slice(&out), expected));
        gv_buf_deinit(&out);
    }
}

static void name_is_replaced_in_bodies_lists_and_events(void)
{
    expect("{\"model\":\"old\"}", "{\"model\":\"new\"}");
    expect("{\n \"a\": {},\n \"model\" :\n \"o\\\"l\\\\\"\n}",
           "{\n \"a\": {},\n \"model\" :\n \"new\"\n}");
    expect("[{\"model\":\"\"},{\"model\":\"b\"}]", "[{\"model\":\"new\"},{\"model\":\"new\"}]");
    expect(
        "data: {\"message\":{\"model\":\"a\"}}\n\ndata: {\"response\":{\"model\":\"a\"}}\n\n",
        "data: {\"message\":{\"model\":\"new\"}}\n\ndata: {\"response\":{\"model\":\"new\"}}\n\n");
    expect(": 5\" of rain\n\ndata: {\"model\":\"a\"}\n\n",
           ": 5\" of rain\n\ndata: {\"model\":\"new\"}\n\n");
}

static void other_members_and_texts_stay(void)
{
    static const char *const answers[] = {
        "{\"content\":[{\"input\":{\"model\":\"T\"}}]}",
        "{\"response\":{\"metadata\":{\"model\":\"T\"}},\"delta\":{\"model\":\"T\"}}",
        "{\"text\":\"{\\\"model\\\":\\\"T\\\"}\",\"kind\":\"model\",\"a\":\"b\"}",
        "{\"model\":null,\"a\":\"b\",\"model\":[\"T\"],\"models\":\"T\",\"model_path\":\"T\"}",
        "{\"responses\":{\"model\":\"T\"}}",
        "}}data: [DONE]\n\n",
    };
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        expect(answers[i], answers[i]);
    }
}

GV_SUITE("api/answer_name", GV_CASE(name_is_replaced_in_bodies_lists_and_events),
         GV_CASE(other_members_and_texts_stay))
