/*
 * request_fixture.h - a proxy without connections, and requests as they are once they have a plan.
 * For the tests of what guards, limits and bills a request.
 *
 * The loop never runs, so its clock stands still.
 */
#ifndef GV_TESTS_UNIT_PROXY_REQUEST_FIXTURE_H
#define GV_TESTS_UNIT_PROXY_REQUEST_FIXTURE_H

#include "grapevine/base/mem.h"
#include "grapevine/base/metric.h"
#include "grapevine/routing/tenants/daily_tokens.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "proxy/request/request_internal.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

#define LIST(...) ((const char *const[]){__VA_ARGS__, NULL})
#define CHAT      "/v1/chat/completions"

/* A request with all that it points to. */
struct call {
    struct gv_request request;
    struct gv_client client;
    struct gv_leg leg;
    struct gv_endpoint endpoint;
};

static struct gv_config config;
static struct gv_proxy_shared shared;
static struct gv_proxy proxy;
static struct call call; /* A case that needs only one request uses this. */
static struct gv_request *const request = &call.request;

static inline void begin(const char *const *flags)
{
    static const struct gv_proxy_events events = {.has_started = NULL};
    /* The flag's worker only avoids a warning; the registry has those of add_worker(). */
    static char usual[][32] = {"grapevine", "--trust-tenant-header", "--worker-urls=http://unused"};
    char *argv[32] = {usual[0], usual[1], usual[2]};
    int argc = 3;
    for (; flags != NULL && *flags != NULL; flags++) {
        argv[argc++] = (char *)(uintptr_t)*flags;
    }
    CU_ASSERT_EQUAL_FATAL(gv_config_load(argc, argv, NULL, &config), GV_CONFIG_RUN);
    shared = (struct gv_proxy_shared){.config = &config, .events = &events};
    proxy = (struct gv_proxy){.shared = &shared};
    gv_list_init(&proxy.backgrounds);
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&shared.registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_registry_set_providers(shared.registry, config.providers), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&shared.load), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_token_limiter_new(NULL, &shared.token_limiter), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_daily_tokens_new(1, &shared.daily_tokens), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &proxy.loop), GV_OK);
    gv_proxy_acquire_view(&proxy);
}

static inline void forget_detail(struct call *made)
{
    gv_mem_free(GV_MEM_REQUEST, made->request.detail);
    made->request.detail = NULL;
}

static inline void end(void)
{
    forget_detail(&call);
    gv_proxy_release_view(&proxy);
    gv_loop_free(proxy.loop);
    gv_daily_tokens_free(shared.daily_tokens);
    gv_token_limiter_free(shared.token_limiter);
    gv_load_free(shared.load);
    gv_registry_free(shared.registry);
    gv_config_deinit(&config);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST), 0);
}

/* The result is valid until the registry changes. */
static inline const struct gv_worker *worker_at(const char *url)
{
    return gv_registry_find(gv_proxy_view(&proxy), gv_slice_text(url));
}

static inline void set_state(const char *url, enum gv_worker_state state)
{
    CU_ASSERT_EQUAL(gv_registry_set_state(shared.registry, gv_slice_text(url), state, "", 1),
                    GV_OK);
}

/* Add a ready worker, and return its index. Without `models`, it takes any. */
static inline uint32_t add_worker(const char *url, const char *runtime, const char *const *models)
{
    struct gv_worker worker;
    gv_worker_blank(&worker);
    worker.state = GV_WORKER_READY;
    worker.models = models;
    while (models != NULL && models[worker.model_count] != NULL) {
        worker.model_count += 1;
    }
    (void)snprintf(worker.url, sizeof worker.url, "%s", url);
    (void)snprintf(worker.runtime, sizeof worker.runtime, "%s", runtime);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(shared.registry, &worker), GV_OK);
    return worker_at(url)->index;
}

/* From now on the worker computes 4 bytes of a prompt in a ms, and a token in `token_ms`. */
static inline void set_speed(uint32_t worker, double token_ms)
{
    struct gv_load_belief belief = gv_load_belief(shared.load, worker);
    belief.service.prefill_bytes_per_ms = 4;
    belief.service.token_ms = token_ms;
    gv_load_believe(shared.load, worker, belief);
}

/* Make a POST for one answer to a prompt of 100 tokens. `tenant` may be NULL, and `model` "". */
static inline void make_call(struct call *made, const char *tenant, const char *path,
                             const char *model)
{
    forget_detail(made);
    *made =
        (struct call){.request = {.client = &made->client,
                                  .proxy = &proxy,
                                  .route = gv_route_of(GV_METHOD_POST, gv_slice_text(path)),
                                  .legs = &made->leg,
                                  .prompt = {.size = {.input = {.tokens = 100}, .answer_count = 1}},
                                  .plan = {.model = gv_slice_text(model)}},
                      .client = {.proxy = &proxy,
                                 .head = {.path = gv_slice_text(path)},
                                 .principal.tenant = {.limit_index = GV_RATE_LIMITER_NONE},
                                 .state = GV_CLIENT_BUSY,
                                 .since_ms = gv_loop_now_ms(proxy.loop),
                                 .started_us = 1}};
    (void)gv_api_find(made->client.head.path, &made->client.api);
    made->request.plan.provider = gv_providers_find_model(config.providers, gv_slice_text(model));
    if (tenant != NULL) {
        (void)snprintf(made->client.principal.tenant.name,
                       sizeof made->client.principal.tenant.name, "%s", tenant);
        made->client.tenant = &made->client.principal.tenant;
    }
}

/* The request names no model, and its plan has `key`, which has the model of the workers. */
static inline void plan_for_key(const char *key)
{
    request->plan.leg_count = 1;
    request->plan.legs[0].key = (char *)(uintptr_t)key;
}

/* The request was sent to `worker` so long ago. */
static inline void send_to(uint32_t worker, uint64_t ago_ms)
{
    call.leg.worker = worker;
    call.leg.endpoint = &call.endpoint;
    call.leg.upstream.sent_us = gv_clock_us() - ago_ms * 1000;
}

static inline void assert_metric(const char *line)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_GENERAL, SIZE_MAX / 2);
    CU_ASSERT_EQUAL_FATAL(gv_metric_render(&out), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_buf_append(&out, gv_slice_of("", 1)), GV_OK);
    GV_ASSERT_CONTAINS((const char *)out.data, line);
    gv_buf_deinit(&out);
}

#endif
