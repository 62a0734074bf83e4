/* test_pair.c - the request bodies of prefill and decode. */
#include "grapevine/api/pair.h"
#include "support/suite.h"

#define PREFILL_PARAMS "{\"do_remote_decode\":true,\"do_remote_prefill\":false}"

static struct gv_buf body_of(const char *body, int32_t port, const uint64_t *rooms, uint32_t batch)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_REQUEST, 1u << 20);
    struct gv_pair_bootstrap bootstrap = {"p1", port, rooms, batch, NULL, 0};
    CU_ASSERT_EQUAL(gv_pair_body(gv_slice_text(body), &bootstrap, &out), GV_OK);
    return out;
}

static void single_prompt_gets_one_room_and_a_missing_port_is_null(void)
{
    static const uint64_t rooms[] = {UINT64_MAX};
    struct gv_buf out = body_of("{\"a\":1}", -1, rooms, 0);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out), "{\"bootstrap_host\":\"p1\",\"bootstrap_port\":null,"
                                              "\"bootstrap_room\":9223372036854775807,\"a\":1}"));
    gv_buf_deinit(&out);
}

static void batch_gets_one_room_per_item(void)
{
    static const uint64_t rooms[] = {5, 6};
    struct gv_buf out = body_of("{\"a\":1}", 8998, rooms, 2);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out),
                          "{\"bootstrap_host\":[\"p1\",\"p1\"],\"bootstrap_port\":[8998,8998],"
                          "\"bootstrap_room\":[5,6],\"a\":1}"));
    gv_buf_deinit(&out);
    out = body_of("{\"a\":1}", 8998, rooms, 1);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out),
                          "{\"bootstrap_host\":[\"p1\"],\"bootstrap_port\":[8998],"
                          "\"bootstrap_room\":[5],\"a\":1}"));
    gv_buf_deinit(&out);
}

static void body_that_is_not_an_object_is_refused(void)
{
    static const uint64_t rooms[] = {1};
    struct gv_buf out;
    struct gv_pair_bootstrap bootstrap = {"p1", 1, rooms, 0, NULL, 0};
    gv_buf_init(&out, GV_MEM_REQUEST, 1u << 20);
    CU_ASSERT_EQUAL(gv_pair_body(gv_slice_text("[1]"), &bootstrap, &out), GV_EINVAL);
    gv_buf_deinit(&out);
}

static void vllm_prefill_generates_one_token_and_keeps_the_cache(void)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_REQUEST, 4096);
    CU_ASSERT_EQUAL(
        gv_pair_prefill_body(GV_API_CHAT,
                             gv_slice_text("{\"model\":\"m\",\"stream\":true,\"max_tokens\":9,"
                                           "\"stream_options\":{},\"kv_transfer_params\":7}"),
                             gv_slice_text(PREFILL_PARAMS), &out),
        GV_OK);
    CU_ASSERT_TRUE(gv_slice_is(gv_buf_slice(&out),
                               "{\"kv_transfer_params\":{\"do_remote_decode\":true,"
                               "\"do_remote_prefill\":false},\"max_tokens\":1,\"stream\":false,"
                               "\"stream_options\":null,\"model\":\"m\"}"));
    gv_buf_deinit(&out);
}

static void vllm_decode_gets_the_kv_transfer_params_of_prefill_only(void)
{
    static const char *const cases[][2] = {
        {"{\"id\":1,\"kv_transfer_params\":{\"x\":[1]}}",
         "{\"kv_transfer_params\":{\"x\":[1]},\"model\":\"m\"}"},
        {"{\"id\":1}", "{\"kv_transfer_params\":null,\"model\":\"m\"}"},
        {"not json", "{\"kv_transfer_params\":null,\"model\":\"m\"}"},
        {"", "{\"kv_transfer_params\":null,\"model\":\"m\"}"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_REQUEST, 4096);
        CU_ASSERT_EQUAL(gv_pair_decode_body(
                            gv_slice_text("{\"kv_transfer_params\":{\"evil\":1},\"model\":\"m\"}"),
                            gv_slice_text(cases[i][0]), NULL, &out),
                        GV_OK);
        CU_ASSERT_TRUE(gv_slice_is(gv_buf_slice(&out), cases[i][1]));
        gv_buf_deinit(&out);
    }
}

/* What is put in front of the rest of the body is what would have been changed in the whole. */
static void vllm_body_is_split_into_what_changes_and_the_rest(void)
{
    static const char body[] = "{\"model\":\"m\",\"stream\":true,\"messages\":[],\"max_tokens\":9}";
    struct gv_buf rest;
    struct gv_buf members;
    struct gv_buf prefill;
    struct gv_slice behind;
    gv_buf_init(&rest, GV_MEM_REQUEST, 4096);
    gv_buf_init(&members, GV_MEM_REQUEST, 4096);
    gv_buf_init(&prefill, GV_MEM_REQUEST, 4096);
    CU_ASSERT_EQUAL(gv_buf_append_text(&rest, body), GV_OK);
    CU_ASSERT_EQUAL(gv_pair_split(&rest, &members), GV_OK);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&members), "{\"stream\":true,\"max_tokens\":9}"));
    CU_ASSERT_EQUAL(gv_pair_prefill_body(GV_API_CHAT, gv_buf_slice(&members),
                                         gv_slice_text(PREFILL_PARAMS), &prefill),
                    GV_OK);
    CU_ASSERT_EQUAL(gv_splice_front(gv_buf_slice(&rest), &prefill, &behind), GV_OK);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&prefill),
                          "{\"kv_transfer_params\":{\"do_remote_decode\":true,"
                          "\"do_remote_prefill\":false},\"max_tokens\":1,\"stream\":false,"));
    CU_ASSERT(gv_slice_starts_with(behind, "\"model\":\"m\","));
    gv_buf_deinit(&rest);
    gv_buf_deinit(&members);
    gv_buf_deinit(&prefill);
}

static void vllm_legs_get_one_transfer_id_unless_prefill_returns_its_own(void)
{
    static const char *const cases[][2] = {
        {"{\"kv_transfer_params\":{\"x\":1}}",
         "{\"kv_transfer_params\":{\"transfer_id\":\"gv-7\",\"x\":1}}"},
        {"{\"kv_transfer_params\":{\"transfer_id\":null}}",
         "{\"kv_transfer_params\":{\"transfer_id\":\"gv-7\"}}"},
        {"{\"kv_transfer_params\":{\"transfer_id\":\"own\"}}",
         "{\"kv_transfer_params\":{\"transfer_id\":\"own\"}}"},
        {"{\"kv_transfer_params\":[1]}", "{\"kv_transfer_params\":[1]}"},
        {"{}", "{\"kv_transfer_params\":null}"}};
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_REQUEST, 4096);
    CU_ASSERT_EQUAL(gv_pair_prefill_params(NULL, &out), GV_OK);
    CU_ASSERT(gv_slice_is(gv_buf_slice(&out), PREFILL_PARAMS));
    gv_buf_clear(&out);
    CU_ASSERT_EQUAL(gv_pair_prefill_params("7", &out), GV_OK);
    CU_ASSERT(gv_slice_is(
        gv_buf_slice(&out),
        "{\"do_remote_decode\":true,\"do_remote_prefill\":false,\"transfer_id\":\"gv-7\"}"));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        gv_buf_clear(&out);
        CU_ASSERT_EQUAL(
            gv_pair_decode_body(gv_slice_text("{}"), gv_slice_text(cases[i][0]), "7", &out), GV_OK);
        CU_ASSERT(gv_slice_is(gv_buf_slice(&out), cases[i][1]));
    }
    gv_buf_deinit(&out);
}

static void mooncake_engine_id_is_never_guessed(void)
{
    static const char one[] = "{\"0\":{\"engine_id\":\"e_dp5\"}}";
    static const char two[] = "{\"1\":{\"engine_id\":\"e_dp5\"},\"0\":{\"engine_id\":\"e_dp4\"}}";
    static const struct {
        const char *engines;
        int32_t rank;
        enum gv_err err;
    } cases[] = {{one, -1, GV_OK},     {one, 0, GV_OK},     {one, 1, GV_EINVAL},
                 {two, 1, GV_OK},      {two, 2, GV_EINVAL}, {two, -1, GV_ENOTFOUND},
                 {"{}", -1, GV_EINVAL}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct gv_buf out;
        gv_buf_init(&out, GV_MEM_REQUEST, 4096);
        CU_ASSERT_EQUAL(gv_pair_mooncake_answer("7", "http://a", gv_slice_text(cases[i].engines),
                                                cases[i].rank, &out),
                        cases[i].err);
        CU_ASSERT_EQUAL(gv_slice_find(gv_buf_slice(&out), gv_slice_text("e_dp5")) != NULL,
                        cases[i].err == GV_OK);
        gv_buf_deinit(&out);
    }
}

GV_SUITE("api/pair", GV_CASE(vllm_legs_get_one_transfer_id_unless_prefill_returns_its_own),
         GV_CASE(mooncake_engine_id_is_never_guessed),
         GV_CASE(vllm_body_is_split_into_what_changes_and_the_rest),
         GV_CASE(vllm_prefill_generates_one_token_and_keeps_the_cache),
         GV_CASE(vllm_decode_gets_the_kv_transfer_params_of_prefill_only),
         GV_CASE(single_prompt_gets_one_room_and_a_missing_port_is_null),
         GV_CASE(batch_gets_one_room_per_item), GV_CASE(body_that_is_not_an_object_is_refused))
