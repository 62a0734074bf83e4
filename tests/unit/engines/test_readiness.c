/* test_readiness.c - when an engine that passes its probe can serve, and how long its context is.
 */
#include "engines/health_check.h"
#include "support/suite.h"

#define NAMED "{\"data\":[{\"id\":\"m\"}]}"
#define EMPTY "{\"data\":[]}"

static struct gv_worker workers[2] = {{.engine = 0}, {.engine = 1}};
static struct gv_registry_view view = {.count = 2, .workers = workers};
static struct gv_probe probe = {.view = &view};
static struct gv_health_check check;

/* The loop never runs, so its clock stands still. */
static void begin(void)
{
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &probe.loop), GV_OK);
    gv_model_entries_init(&probe.models);
    check =
        (struct gv_health_check){.probe = &probe, .learns_models = true, .learns_runtime = true};
}

static void end(void)
{
    gv_engine_info_clear_models(&check.info);
    gv_model_entries_deinit(&probe.models);
    gv_loop_free(probe.loop);
}

static bool can_serve_after(uint16_t status, const char *body)
{
    struct gv_http_call_response response = {.cause =
                                                 status == 0 ? GV_CAUSE_TIMEOUT : GV_CAUSE_NONE,
                                             .status = status,
                                             .body = gv_slice_text(body)};
    gv_readiness_read_listing(&check, &response);
    return gv_readiness_find_obstacle(&check, &workers[0]) == NULL;
}

static void only_a_failure_that_may_pass_is_waited_for(void)
{
    static const uint16_t passing[] = {0, 408, 429, 500, 502, 503};
    static const uint16_t lasting[] = {200, 400, 401, 404, 405, 501};
    begin();
    for (size_t i = 0; i < sizeof passing / sizeof passing[0]; i++) {
        CU_ASSERT_FALSE(can_serve_after(passing[i], ""));
        CU_ASSERT_TRUE(can_serve_after(lasting[i], "no list"));
    }
    end();
}

static void list_that_fails_is_waited_for_ten_seconds(void)
{
    begin();
    CU_ASSERT_FALSE(can_serve_after(500, ""));
    check.listing_failed_since_ms -= 9999;
    CU_ASSERT_FALSE(can_serve_after(500, ""));
    check.listing_failed_since_ms -= 1;
    CU_ASSERT_TRUE(can_serve_after(500, ""));
    end();
}

static void empty_list_counts_only_where_the_list_means_something(void)
{
    begin();
    CU_ASSERT_TRUE(can_serve_after(200, EMPTY));
    CU_ASSERT_TRUE(can_serve_after(200, NAMED));
    CU_ASSERT_FALSE(can_serve_after(200, EMPTY));
    check.has_ever_listed = false;
    gv_engine_info_set_runtime(&check.info, "ollama");
    CU_ASSERT_FALSE(can_serve_after(200, "{\"object\":\"list\",\"data\":null}"));
    check.learns_models = false;
    CU_ASSERT_TRUE(can_serve_after(200, EMPTY));
    end();
}

static void context_is_the_longest_listed_unless_the_cache_holds_less(void)
{
    struct gv_engine_info *info = &check.info;
    begin();
    (void)can_serve_after(200, "{\"data\":[{\"id\":\"a\",\"max_model_len\":1000000000},{\"id\":"
                               "\"b\",\"max_model_len\":1000000001}]}");
    CU_ASSERT_EQUAL(gv_engine_info_context(info), GV_WORKER_CONTEXT_MAX);
    (void)can_serve_after(200, "{\"data\":[{\"id\":\"a\",\"context_window\":4096},{\"id\":\"b\","
                               "\"max_model_len\":null}]}");
    CU_ASSERT_EQUAL(gv_engine_info_context(info), 4096);
    CU_ASSERT_TRUE(gv_sglang_read_server_info(info, gv_slice_text("{\"max_req_input_len\":4032}")));
    CU_ASSERT_EQUAL(gv_engine_info_context(info), 4096);
    CU_ASSERT_TRUE(gv_sglang_read_server_info(info, gv_slice_text("{\"max_req_input_len\":4031}")));
    CU_ASSERT_EQUAL(gv_engine_info_context(info), 4031);
    end();
}

GV_SUITE("engines/readiness", GV_CASE(only_a_failure_that_may_pass_is_waited_for),
         GV_CASE(list_that_fails_is_waited_for_ten_seconds),
         GV_CASE(empty_list_counts_only_where_the_list_means_something),
         GV_CASE(context_is_the_longest_listed_unless_the_cache_holds_less))
