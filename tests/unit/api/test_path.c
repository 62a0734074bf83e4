/*
 * Which paths of engines go to one worker, to all, or nowhere, however they are written.
 */
#include "grapevine/api/path.h"
#include "support/suite.h"
#include <stdio.h>

static enum gv_path_reach reach_of(enum gv_method method, const char *path)
{
    char normal[GV_PATH_BYTES_MAX];
    CU_ASSERT_FATAL(gv_path_normalise(gv_slice_text(path), normal));
    return gv_path_reach(method, normal);
}

static void one_path_has_one_normal_form(void)
{
    static const struct {
        const char *path;
        const char *normal;
    } rows[] = {
        {"/", "/"},
        {"/v1/score", "/v1/score"},
        {"/V1//Score/", "/v1/score"},
        {"///", "/"},
        {"/a/./b/../c", "/a/c"},
        {"/../../a", "/a"},
        {"/..", "/"},
        {"/a/..", "/"},
        {"/a/...", "/a/..."},
        {"/%73%4Ceep", "/sleep"},
        {"/%2573leep", "/sleep"},
        {"/%25252573leep", "/sleep"},
        {"/a%2Fb%5Cc", "/a/b/c"},
        {"/x/%2e%2E/b", "/b"},
        {"/a%3Fb=c", "/a"},
        {"/a%00b", "/a"},
        {"/a%23", "/a"},
        {"/100%", "/100%"},
        {"/%zz%4", "/%zz%4"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char normal[GV_PATH_BYTES_MAX];
        CU_ASSERT_FATAL(gv_path_normalise(gv_slice_text(rows[i].path), normal));
        if (strcmp(normal, rows[i].normal) != 0) {
            printf("%s became %s\n", rows[i].path, normal);
        }
        CU_ASSERT_STRING_EQUAL(normal, rows[i].normal);
    }
}

static void a_path_that_is_too_long_has_no_normal_form(void)
{
    char path[GV_PATH_BYTES_MAX + 1];
    char normal[GV_PATH_BYTES_MAX];
    memset(path, '/', sizeof path);
    CU_ASSERT(gv_path_normalise(gv_slice_of(path, GV_PATH_BYTES_MAX - 1), normal));
    CU_ASSERT_FALSE(gv_path_normalise(gv_slice_of(path, GV_PATH_BYTES_MAX), normal));
    CU_ASSERT_FALSE(gv_path_normalise(gv_slice_text("*"), normal));
    CU_ASSERT_FALSE(gv_path_normalise(gv_slice_text(""), normal));
}

static void administration_of_engines_is_closed(void)
{
    static const char *const paths[] = {
        "/start_profile",
        "/stop_profile",
        "/update_weights_from_disk",
        "/update_weights",
        "/get_weights_by_name",
        "/release_memory_occupation",
        "/resume_memory_occupation",
        "/release_memory",
        "/sleep",
        "/wake_up",
        "/pause",
        "/resume",
        "/collective_rpc",
        "/pause_generation",
        "/scale_elastic_ep",
        "/set_internal_state",
        "/dumper/reset",
        "/load_lora_adapter_from_tensors",
        "/slots/0",
        "/props",
        "/lora-adapters",
        "/tools",
        "/cors-proxy",
        "/hicache/storage-backend",
        "/kv_cache_events",
        "/init_weight_transfer_engine",
        "/start_expert_distribution_record",
        "/models/unload",
        "/a_new_way_to_update_weights",
    };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        char odd[128];
        if (reach_of(GV_METHOD_POST, paths[i]) != GV_PATH_CLOSED) {
            printf("open: %s\n", paths[i]);
        }
        CU_ASSERT_EQUAL(reach_of(GV_METHOD_POST, paths[i]), GV_PATH_CLOSED);
        snprintf(odd, sizeof odd, "/engine/./base/%s/", paths[i]);
        CU_ASSERT_EQUAL(reach_of(GV_METHOD_POST, odd), GV_PATH_CLOSED);
        snprintf(odd, sizeof odd, "/%%%02x%s", paths[i][1], paths[i] + 2);
        CU_ASSERT_EQUAL(reach_of(GV_METHOD_POST, odd), GV_PATH_CLOSED);
    }
}

static void some_closed_paths_may_be_read(void)
{
    CU_ASSERT_EQUAL(reach_of(GV_METHOD_GET, "/props"), GV_PATH_ONE);
    CU_ASSERT_EQUAL(reach_of(GV_METHOD_HEAD, "/lora-adapters"), GV_PATH_ONE);
    CU_ASSERT_EQUAL(reach_of(GV_METHOD_DELETE, "/props"), GV_PATH_CLOSED);
    CU_ASSERT_EQUAL(reach_of(GV_METHOD_GET, "/start_profile"), GV_PATH_CLOSED); /* SGLang starts */
}

static void what_workers_must_have_alike_goes_to_all(void)
{
    static const char *const paths[] = {"/v1/load_lora_adapter", "/unload_lora_adapter",
                                        "/reset_prefix_cache",   "/adapters",
                                        "/adapters/ada",         "/reset_mm_cache",
                                        "/abort_request",        "/base/flush_cache"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        CU_ASSERT_EQUAL(reach_of(GV_METHOD_POST, paths[i]), GV_PATH_ALL);
    }
}

static void everything_else_goes_to_one_worker(void)
{
    static const char *const paths[] = {
        "/",
        "/v1/responses/resp_0f",
        "/v1/audio/transcriptions",
        "/tokenize",
        "/sleeper",
        "/sleep/well",
        "/asleep",
        "/tools/x",
        "/never/heard/of",
        "/v1/responses/resp_1/cancel",
    };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        CU_ASSERT_EQUAL(reach_of(GV_METHOD_POST, paths[i]), GV_PATH_ONE);
    }
}

GV_SUITE("api/path", GV_CASE(one_path_has_one_normal_form),
         GV_CASE(a_path_that_is_too_long_has_no_normal_form),
         GV_CASE(administration_of_engines_is_closed), GV_CASE(some_closed_paths_may_be_read),
         GV_CASE(what_workers_must_have_alike_goes_to_all),
         GV_CASE(everything_else_goes_to_one_worker))
