/* The source of a pull is added beside what a body has, unless its sender steers the transfer. */
#include "grapevine/api/pull.h"
#include "grapevine/http/escape.h"
#include "support/suite.h"

#define PARAMS "\"kv_transfer_params\":"
#define SOURCE                                                                                     \
    "\"remote_kv_source\":{\"kv_request_id\":\"gv-0000000000000002\",\"remote_host\":\"10.0.0."    \
    "1\",\"remote_port\":5710}"

static void the_last_source_is_added_once_even_to_a_full_buffer(void)
{
    static const char *const rows[][2] = {
        {"{}", "{" PARAMS "{" SOURCE "}}"},
        {" {" PARAMS "null,\"a\":1} ", "{\"a\":1," PARAMS "{" SOURCE "}}"},
        {"{" PARAMS "1,\"kv_transfer\\u005fparams\":{\"prompt_token_ids\":[1]}}",
         "{" PARAMS "{" SOURCE ",\"prompt_token_ids\":[1]}}"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint8_t normal[1024];
        struct gv_buf body;
        gv_buf_init(&body, GV_MEM_BUFFER, strlen(rows[i][0]));
        CU_ASSERT_EQUAL(gv_buf_append_text(&body, rows[i][0]), GV_OK);
        CU_ASSERT(gv_kv_pull_is_allowed(gv_buf_slice(&body)));
        for (uint64_t id = 1; id <= 2; id++) {
            CU_ASSERT_EQUAL(gv_kv_pull_add(&body, (struct gv_kv_pull_source){"10.0.0.1", 5710, id}),
                            GV_OK);
        }
        size_t len = gv_escape_normalise_value(gv_buf_slice(&body), normal, sizeof normal);
        CU_ASSERT(gv_slice_is(gv_slice_of(normal, len), rows[i][1]));
        gv_buf_deinit(&body);
    }
}

static void a_transfer_of_the_sender_is_left_alone(void)
{
    static const char *const bodies[] = {
        "{" PARAMS "{" SOURCE "}}",
        "{" PARAMS "{\"prompt_token_ids\":[],\"do_remote_prefill\":true}}", "{" PARAMS "[]}",
        "{\"sampling_params\":{\"extra_args\":{" PARAMS "{}}}}"};
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        CU_ASSERT_FALSE(gv_kv_pull_is_allowed(gv_slice_text(bodies[i])));
    }
}

GV_SUITE("api/pull", GV_CASE(the_last_source_is_added_once_even_to_a_full_buffer),
         GV_CASE(a_transfer_of_the_sender_is_left_alone))
