/*
 * test_sample.c - the requests with which engines are tried.
 */
#include "grapevine/api/continued_body.h"
#include "grapevine/api/sample.h"
#include "support/suite.h"

static void every_api_with_continuation_has_a_sample_that_allows_it(void)
{
    const struct gv_sample sample = {
        .model = "\"m\"", .prompt = GV_SLICE("a"), .output_tokens = 8, .is_stream = true};
    for (enum gv_api api = 0; api < GV_API_COUNT; api++) {
        CU_ASSERT_EQUAL(gv_sample_exists(api), gv_api_get(api)->request != NULL);
        if (!gv_sample_exists(api)) {
            continue;
        }
        struct gv_buf body;
        struct gv_continued_body continued;
        enum gv_api found;
        gv_buf_init(&body, GV_MEM_GENERAL, 4096);
        CU_ASSERT(gv_api_find(gv_slice_text(gv_sample_path(api)), &found));
        CU_ASSERT_EQUAL(found, api);
        CU_ASSERT_EQUAL(gv_sample_write(api, &sample, &body), GV_OK);
        CU_ASSERT_EQUAL(gv_continued_body_init(&continued, api, &body, gv_slice_of(NULL, 0)),
                        GV_CUT_NONE);
        CU_ASSERT_FALSE(continued.wants_store);
        gv_continued_body_deinit(&continued);
        gv_buf_deinit(&body);
    }
}

/* The doctor tries the APIs in their order, until one needs no chat template. */
static void chats_come_first_and_completions_second(void)
{
    CU_ASSERT(gv_sample_exists(0) && gv_api_get(0)->stream->is_templated);
    CU_ASSERT(gv_sample_exists(1) && !gv_api_get(1)->stream->is_templated);
}

GV_SUITE("api/sample", GV_CASE(every_api_with_continuation_has_a_sample_that_allows_it),
         GV_CASE(chats_come_first_and_completions_second))
