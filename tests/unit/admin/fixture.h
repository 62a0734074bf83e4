/*
 * fixture.h - a node without a data path, whose admin port is asked over loopback.
 *
 * For the tests of the admin layer, each of which is a program of its own.
 */
#ifndef GV_TESTS_UNIT_ADMIN_FIXTURE_H
#define GV_TESTS_UNIT_ADMIN_FIXTURE_H

#include "grapevine/admin/server.h"
#include "grapevine/config/routing.h"
#include "grapevine/proxy/tenants.h"
#include "support/process.h"
#include "support/suite.h"
#include "support/talk.h"
#include "support/usual_limits.h"

#include <stdio.h>
#include <string.h>

/* A node without a data path: registry, tries, loads, a mesh without sockets, and the admin
 * port. */
struct fixture {
    struct gv_config config;
    struct gv_proxy_shared shared;
    struct gv_admin_parts parts;
    struct gv_loop *loop;
    struct gv_mesh *mesh;
    struct gv_admin *admin;
    struct gv_fingerprint_secret secret;
    uint16_t port;
    bool ready;
    char words[16000]; /* the body of the last answer to ask() */
};

static inline void publish(void *owner, const struct gv_operation *operation)
{
    (void)owner;
    (void)operation;
}

static inline bool is_ready(void *owner, char reason[GV_PROXY_REASON_BYTES])
{
    const struct fixture *fixture = owner;
    snprintf(reason, GV_PROXY_REASON_BYTES, "syncing");
    return fixture->ready;
}

static const struct gv_proxy_events events = {.publish = publish, .is_ready = is_ready};

static inline void set_up(struct fixture *fixture, char *const *flags)
{
    char *argv[16] = {"grapevine", "--node-name", "unit", "--prometheus-port", "0"};
    char *environment[] = {NULL};
    int argc = 5;
    memset(fixture, 0, sizeof *fixture);
    for (; flags != NULL && *flags != NULL; flags++) {
        argv[argc++] = *flags;
    }
    CU_ASSERT_EQUAL_FATAL(gv_config_load(argc, argv, environment, &fixture->config), GV_CONFIG_RUN);
    struct gv_proxy_shared *shared = &fixture->shared;
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&shared->registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&shared->load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_breakers_new(gv_config_breaker_limits(&fixture->config), &shared->breakers), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(gv_usual_tries(1 << 24, 16, 1000), &shared->tries), GV_OK);
    for (int pool = 0; pool < GV_POOL_COUNT; pool++) {
        CU_ASSERT_EQUAL_FATAL(gv_policy_new("cache_aware",
                                            gv_usual_policy(fixture->config.block_bytes),
                                            shared->tries, shared->load, &shared->policies[pool]),
                              GV_OK);
    }
    if (fixture->config.api_keys.count + fixture->config.tenant_api_keys.count > 0) {
        CU_ASSERT_EQUAL_FATAL(gv_tenants_new(&fixture->config, NULL, &shared->tenants), GV_OK);
    }
    const uint8_t zeros[32] = {0};
    gv_fingerprint_secret_init(&fixture->secret, zeros);
    shared->config = &fixture->config;
    shared->secret = &fixture->secret;
    shared->node_name = "unit";
    shared->loop_count = 1;
    shared->events = &events;
    shared->owner = fixture;
    fixture->ready = true;
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("unit", &fixture->loop), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_open(fixture->loop,
                                       &(struct gv_mesh_options){.config = &fixture->config,
                                                                 .node = "unit",
                                                                 .http_url = "http://127.0.0.1:1",
                                                                 .registry = shared->registry,
                                                                 .tries = shared->tries,
                                                                 .load = shared->load},
                                       &fixture->mesh),
                          GV_OK);
    fixture->parts = (struct gv_admin_parts){.shared = shared,
                                             .mesh = fixture->mesh,
                                             .http_url = "http://127.0.0.1:1",
                                             .started_wall_ms = gv_clock_wall_ms()};
    struct gv_addr addr;
    CU_ASSERT_EQUAL_FATAL(gv_addr_parse(gv_slice_text("127.0.0.1:0"), 0, &addr), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_admin_open(fixture->loop, &fixture->parts, &addr, &fixture->admin),
                          GV_OK);
    fixture->port = gv_admin_address(fixture->admin).port;
    CU_ASSERT_EQUAL_FATAL(gv_loop_start(fixture->loop), GV_OK);
}

static inline void tear_down(struct fixture *fixture)
{
    gv_loop_stop(fixture->loop);
    gv_loop_join(fixture->loop);
    gv_admin_close(fixture->admin);
    gv_mesh_close(fixture->mesh);
    gv_loop_free(fixture->loop);
    for (int pool = 0; pool < GV_POOL_COUNT; pool++) {
        gv_policy_free(fixture->shared.policies[pool]);
    }
    gv_tenants_free(fixture->shared.tenants);
    gv_tries_free(fixture->shared.tries);
    gv_load_free(fixture->shared.load);
    gv_breakers_free(fixture->shared.breakers);
    gv_registry_free(fixture->shared.registry);
    gv_config_deinit(&fixture->config);
}

static inline int ask(struct fixture *fixture, const char *method, const char *path,
                      const char *headers, const char *body)
{
    struct gv_reply reply = gv_talk_ask(fixture->port, method, path, headers, body);
    int status = reply.status;
    CU_ASSERT_TRUE(reply.whole);
    snprintf(fixture->words, sizeof fixture->words, "%s", reply.body);
    return status;
}

/* Does the last answer contain `text`? */
static inline bool says(const struct fixture *fixture, const char *text)
{
    return strstr(fixture->words, text) != NULL;
}

static inline bool list_says(struct fixture *fixture, const char *words)
{
    ask(fixture, "GET", "/workers", NULL, NULL);
    return says(fixture, words);
}

#endif
