/* test_readiness.c - when a node is ready, and what /readiness answers. */
#include "grapevine/proxy/readiness.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

static bool node_is_ready;
static const struct gv_worker unready[5] = {{.state = GV_WORKER_PENDING}};

static bool is_ready(void *owner, char reason[GV_PROXY_REASON_BYTES])
{
    (void)owner;
    snprintf(reason, GV_PROXY_REASON_BYTES, "syncing");
    return node_is_ready;
}

static const struct gv_proxy_events events = {.is_ready = is_ready};

struct case_row {
    uint32_t regular, prefill, decode;
    bool pd;
    bool ready;
};

static void node_is_ready_when_its_ready_workers_can_serve_requests(void)
{
    static const struct case_row rows[] = {
        {0, 0, 0, false, false}, {1, 0, 0, false, true}, {0, 1, 0, false, false},
        {0, 0, 1, false, false}, {0, 1, 1, false, true}, {0, 0, 0, true, false},
        {1, 0, 0, true, true},   {1, 1, 0, true, true},  {0, 1, 1, true, true},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_config config = {.pd_disaggregation = rows[i].pd ? 1 : 0};
        struct gv_registry_view view = {
            .count = 5,
            .workers = unready,
            .ready_count = {rows[i].regular, rows[i].prefill, rows[i].decode}};
        struct gv_proxy_shared shared = {.config = &config, .events = &events};
        CU_ASSERT_EQUAL_FATAL(gv_load_new(&shared.load), GV_OK);
        char text[GV_READINESS_BYTES];
        node_is_ready = true;
        CU_ASSERT_EQUAL(gv_readiness_has_workers(&view), rows[i].ready);
        CU_ASSERT_EQUAL(gv_readiness_judge(&shared, &view, false, text), rows[i].ready);
        CU_ASSERT_EQUAL(strstr(text, "\"status\":\"ready\"") != NULL, rows[i].ready);
        gv_load_free(shared.load);
    }
}

static void a_request_can_wait_for_the_first_health_check_of_the_only_workers(void)
{
    struct gv_worker workers[2] = {{.state = GV_WORKER_NOT_READY}, {.state = GV_WORKER_PENDING}};
    struct gv_registry_view view = {.count = 2, .workers = workers};
    CU_ASSERT_TRUE(gv_readiness_awaits_worker(&view));
    view.count = 1;
    CU_ASSERT_FALSE(gv_readiness_awaits_worker(&view));
    view.count = 2;
    workers[0].state = GV_WORKER_READY;
    view.ready_count[GV_POOL_REGULAR] = 1;
    CU_ASSERT_FALSE(gv_readiness_awaits_worker(&view));
}

static void response_gives_the_reason_when_not_ready(void)
{
    struct gv_config config = {.pd_disaggregation = 0};
    struct gv_registry_view view = {.count = 3, .workers = unready, .ready_count = {0, 1, 1}};
    struct gv_proxy_shared shared = {.config = &config, .events = &events};
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&shared.load), GV_OK);
    char text[GV_READINESS_BYTES];
    node_is_ready = false;
    CU_ASSERT_FALSE(gv_readiness_judge(&shared, &view, false, text));
    CU_ASSERT_STRING_EQUAL(text, "{\"status\":\"not ready\",\"reason\":\"syncing\"}");
    CU_ASSERT_FALSE(gv_readiness_judge(&shared, &view, true, text));
    CU_ASSERT_STRING_EQUAL(text, "{\"status\":\"not ready\",\"reason\":\"draining\"}");
    node_is_ready = true;
    CU_ASSERT_TRUE(gv_readiness_judge(&shared, &view, false, text));
    CU_ASSERT_STRING_EQUAL(text,
                           "{\"status\":\"ready\",\"healthy_workers\":2,\"total_workers\":3}");
    view.ready_count[GV_POOL_DECODE] = 0;
    CU_ASSERT_FALSE(gv_readiness_judge(&shared, &view, false, text));
    CU_ASSERT_STRING_EQUAL(
        text, "{\"status\":\"not ready\",\"reason\":\"insufficient healthy workers\"}");
    gv_load_free(shared.load);
}

GV_SUITE("proxy/readiness", GV_CASE(node_is_ready_when_its_ready_workers_can_serve_requests),
         GV_CASE(a_request_can_wait_for_the_first_health_check_of_the_only_workers),
         GV_CASE(response_gives_the_reason_when_not_ready))
