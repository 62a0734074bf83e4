/*
 * test_metrics_api.c - GET /metrics shows the workers that there are, however many there were.
 */
#include "admin/admin_internal.h"
#include "grapevine/base/metric.h"
#include "grapevine/config/routing.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

#define ALIVE   300
#define WORKERS 20000 /* more than there are indexes */

static struct gv_proxy_shared shared;
static struct gv_config config;
static struct gv_admin_parts parts;

static void set_up(void)
{
    struct gv_tries_limits limits = {.max_bytes = 1 << 24, .max_keys = 16};
    shared = (struct gv_proxy_shared){.config = &config, .node_name = "unit"};
    config.cluster_id = "";
    parts = (struct gv_admin_parts){.shared = &shared};
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&shared.registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&shared.load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_breakers_new(gv_config_breaker_limits(&config), &shared.breakers),
                          GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &shared.tries), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_metric_register_rows(GV_SHOWN_FROM_START), GV_OK);
}

static void tear_down(void)
{
    gv_tries_free(shared.tries);
    gv_breakers_free(shared.breakers);
    gv_load_free(shared.load);
    gv_registry_free(shared.registry);
}

static void url_of(uint32_t number, char url[GV_WORKER_URL_MAX])
{
    (void)snprintf(url, GV_WORKER_URL_MAX, "http://worker-%06u:8000", number);
}

static void add(uint32_t number)
{
    struct gv_worker worker = {.pool = GV_POOL_REGULAR};
    struct gv_load_report report = {.at_ms = 1 + number, .running = 1};
    uint32_t index;
    url_of(number, worker.url);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(shared.registry, &worker), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(shared.registry, gv_slice_text(worker.url), &index),
                          GV_OK);
    gv_load_hear(shared.load, index, &report);
}

static void drop(uint32_t number)
{
    char url[GV_WORKER_URL_MAX];
    uint32_t index;
    url_of(number, url);
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(shared.registry, gv_slice_text(url), &index), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_registry_remove(shared.registry, gv_slice_text(url)), GV_OK);
    gv_load_reset(shared.load, index);
    CU_ASSERT_TRUE(gv_registry_free_index(shared.registry, index));
}

/* The number of bytes of the answer. `shown` is in it, `gone` is not. */
static size_t scrape(uint32_t shown, uint32_t gone)
{
    struct gv_response response;
    char url[GV_WORKER_URL_MAX];
    char line[GV_WORKER_URL_MAX + 64];
    gv_response_init(&response);
    gv_metrics_api_get(&parts, &(struct gv_admin_request){.path = "/metrics"}, &response);
    CU_ASSERT_EQUAL_FATAL(gv_buf_append(&response.body, gv_slice_of("", 1)), GV_OK);
    url_of(shown, url);
    (void)snprintf(line, sizeof line, "gv_engine_requests{worker=\"%s\",what=\"running\"} 1", url);
    GV_ASSERT_CONTAINS((const char *)response.body.data, line);
    url_of(gone, url);
    GV_ASSERT_LACKS((const char *)response.body.data, url);
    size_t bytes = response.body.len;
    gv_response_deinit(&response);
    return bytes;
}

static void metrics_have_every_worker_that_is_there_and_none_that_is_gone(void)
{
    size_t early = 0;
    size_t late = 0;
    set_up();
    for (uint32_t i = 0; i < WORKERS; i++) {
        if (i >= ALIVE) {
            drop(i - ALIVE);
        }
        add(i);
        if (i % 1000 == 999) {
            late = scrape(i, i - ALIVE);
            early = early == 0 ? late : early;
        }
    }
    GV_ASSERT_THAT(late, <, early + early / 20);
    tear_down();
}

GV_SUITE("admin/metrics_api",
         GV_CASE(metrics_have_every_worker_that_is_there_and_none_that_is_gone))
