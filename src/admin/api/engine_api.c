/*
 * engine_api.c - paths whose responses come from the engines: their model and settings, a generated
 * token as a health check, loads, and the flush of all caches.
 */
#include "admin/api/call_effects.h"
#include "admin/auth.h"
#include "admin/fan_out.h"

#include "grapevine/api/description.h"
#include "grapevine/api/path.h"
#include "grapevine/base/log.h"
#include "grapevine/proxy/access/model_access.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define READ_TIMEOUT_MS     10000u
#define GENERATE_TIMEOUT_MS 30000u
#define FLUSH_TIMEOUT_MS    45000u
#define FLUSH_WAIT_MAX_S    3600 /* that ?timeout= adds */

static const struct gv_allowlist all_models = {.restricts_engines = false};

/* The first ready worker of `pool` whose models are all in `list`, or NULL. */
static const struct gv_worker *first_ready(const struct gv_registry_view *view, enum gv_pool pool,
                                           const struct gv_allowlist *list)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].pool == pool && view->workers[i].state == GV_WORKER_READY &&
            gv_model_access_allows_all(list, &view->workers[i])) {
            return &view->workers[i];
        }
    }
    return NULL;
}

/* These paths are open to clients, who get the worker's id; its URL is for the log. */
static void log_failure(const struct gv_fan_out_reply *reply)
{
    char what[64];
    gv_fan_out_reply_describe(reply, what);
    /* Event: A worker failed a call that the node passes on for an operator, such as /flush_cache
     * or /health_generate. */
    gv_log(GV_LOG_WARN, "engine.unanswered", GV_STR("worker", reply->worker->url),
           GV_STR("id", reply->worker->id), GV_STR("path", reply->fan_out->plan.path),
           GV_STR("why", what));
}

/* Respond with the worker's reply, without its secrets: clients may call these paths. */
static void forward_reply(struct gv_fan_out_reply *reply, struct gv_response *response)
{
    if (reply->cause != GV_CAUSE_NONE) {
        log_failure(reply);
        gv_response_problem(response,
                            reply->cause == GV_CAUSE_TIMEOUT   ? GV_PROBLEM_UPSTREAM_TIMEOUT
                            : reply->cause == GV_CAUSE_CONNECT ? GV_PROBLEM_UPSTREAM_CONNECT
                            : reply->cause == GV_CAUSE_TLS     ? GV_PROBLEM_UPSTREAM_CONNECT
                            : reply->cause == GV_CAUSE_BAD     ? GV_PROBLEM_UPSTREAM_BAD
                                                               : GV_PROBLEM_UPSTREAM_CLOSED,
                            "worker %s", reply->worker->id);
        return;
    }
    response->status = reply->status;
    response->content_type = "application/json";
    gv_buf_clear(&response->body);
    if (gv_description_answer(&response->status, gv_buf_slice(&reply->body), &response->body) !=
        GV_OK) {
        gv_buf_clear(&response->body);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    }
}

json_t *gv_engine_api_parse(struct gv_slice description)
{
    struct gv_buf filtered;
    gv_buf_init(&filtered, GV_MEM_BUFFER, GV_RESPONSE_BYTES_MAX);
    json_t *json = NULL;
    if (gv_description_filter(description, &filtered) == GV_OK) {
        struct gv_slice text = gv_buf_slice(&filtered);
        json = json_loadb((const char *)text.data, text.len, JSON_ALLOW_NUL, NULL);
    }
    gv_buf_deinit(&filtered);
    return json;
}

/* ---- /get_model_info and /get_server_info ---- */

/* For an engine without this path (vLLM), respond with what the health checks found out. */
static void finish_model_info(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct gv_fan_out_reply *reply = &fan_out->replies[0];
    if (reply->cause == GV_CAUSE_NONE && reply->status == 404) {
        gv_info_api_model_info(reply->worker, response);
    } else {
        forward_reply(reply, response);
    }
}

static void finish_server_info(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct gv_fan_out_reply *reply = &fan_out->replies[0];
    if (reply->cause == GV_CAUSE_NONE && reply->status == 404) {
        gv_info_api_server_info(reply->worker, response);
    } else {
        forward_reply(reply, response);
    }
}

/* The worker that describes the model to clients: a regular one, or else a prefill worker. */
static const struct gv_worker *find_describing(const struct gv_registry_view *view,
                                               const struct gv_allowlist *list)
{
    const struct gv_worker *worker = first_ready(view, GV_POOL_REGULAR, list);
    return worker != NULL ? worker : first_ready(view, GV_POOL_PREFILL, list);
}

static struct gv_fan_out *ask_one(const struct gv_admin_parts *parts, struct gv_allowlist list,
                                  const struct gv_fan_out_plan *plan, struct gv_response *response)
{
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    const struct gv_worker *worker = find_describing(view, &list);
    if (worker != NULL) {
        return gv_fan_out_new(parts, plan, view, &worker, 1, response);
    }
    if (find_describing(view, &all_models) != NULL) {
        gv_response_problem(response, GV_PROBLEM_NO_MODEL, GV_MODEL_ACCESS_DETAIL);
    } else {
        gv_response_problem(response, GV_PROBLEM_NO_WORKERS, "%u are known", view->count);
    }
    gv_registry_release(registry, view);
    return NULL;
}

struct gv_fan_out *gv_engine_api_model_info(const struct gv_admin_parts *parts,
                                            const struct gv_admin_request *request,
                                            struct gv_response *response)
{
    /* SGLang logs a warning when it is asked by the old name. */
    static const struct gv_fan_out_plan plan = {.method = "GET",
                                                .path = "/model_info",
                                                .second_path = "/get_model_info",
                                                .timeout_ms = READ_TIMEOUT_MS,
                                                .finish = finish_model_info,
                                                .is_shared = true};
    return ask_one(parts, gv_auth_allowlist(parts, request), &plan, response);
}

struct gv_fan_out *gv_engine_api_server_info(const struct gv_admin_parts *parts,
                                             const struct gv_admin_request *request,
                                             struct gv_response *response)
{
    static const struct gv_fan_out_plan plan = {.method = "GET",
                                                .path = "/server_info",
                                                .second_path = "/get_server_info",
                                                .timeout_ms = READ_TIMEOUT_MS,
                                                .finish = finish_server_info,
                                                .is_shared = true};
    return ask_one(parts, gv_auth_allowlist(parts, request), &plan, response);
}

/* ---- /health_generate ---- */

/* Success is told by the status alone. */
static void forward_health(struct gv_fan_out_reply *reply, struct gv_response *response)
{
    if (gv_fan_out_reply_is_ok(reply)) {
        response->status = reply->status;
    } else {
        forward_reply(reply, response);
    }
}

static void finish_generate(struct gv_fan_out *fan_out, struct gv_response *response)
{
    if (fan_out->reply_count == 1) {
        forward_health(&fan_out->replies[0], response);
        return;
    }
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        const struct gv_fan_out_reply *reply = &fan_out->replies[i];
        if (!gv_fan_out_reply_is_ok(reply)) {
            char what[64];
            gv_fan_out_reply_describe(reply, what);
            log_failure(reply);
            /* Error health_generate_failed: A prefill or decode worker has failed
             * `/health_generate`. Remedy: Look at the log of the engine that the message names. */
            gv_response_error(response, 503, "health_generate_failed", "%s worker %s: %s",
                              gv_pool_name(reply->worker->pool), reply->worker->id, what);
            return;
        }
    }
    forward_health(&fan_out->replies[fan_out->reply_count - 1], response);
}

struct gv_fan_out *gv_engine_api_health_generate(const struct gv_admin_parts *parts,
                                                 const struct gv_admin_request *request,
                                                 struct gv_response *response)
{
    static const struct gv_fan_out_plan plan = {.method = "GET",
                                                .path = "/health_generate",
                                                .timeout_ms = GENERATE_TIMEOUT_MS,
                                                .finish = finish_generate,
                                                .is_shared = true};
    (void)request;
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    if (view->ready_count[GV_POOL_REGULAR] > 0 || !gv_proxy_has_pairs(parts->shared, view)) {
        gv_registry_release(parts->shared->registry, view);
        return ask_one(parts, all_models, &plan, response);
    }
    const struct gv_worker *pair[2] = {first_ready(view, GV_POOL_PREFILL, &all_models),
                                       first_ready(view, GV_POOL_DECODE, &all_models)};
    if (pair[0] == NULL || pair[1] == NULL) {
        /* Error no_healthy_worker_pair: `/health_generate` finds no ready prefill worker, or no
         * ready decode worker. Remedy: See in `vinectl workers` why. */
        gv_response_error(response, 503, "no_healthy_worker_pair", "no %s worker is ready",
                          gv_pool_name(pair[0] == NULL ? GV_POOL_PREFILL : GV_POOL_DECODE));
        gv_registry_release(parts->shared->registry, view);
        return NULL;
    }
    return gv_fan_out_new(parts, &plan, view, pair, 2, response);
}

/* ---- all workers ---- */

static struct gv_fan_out *ask_all(const struct gv_admin_parts *parts,
                                  const struct gv_fan_out_plan *plan, struct gv_response *response)
{
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    const struct gv_worker **workers =
        gv_mem_new(GV_MEM_GENERAL, (view->count == 0 ? 1 : view->count) * sizeof *workers);
    if (workers == NULL) {
        gv_registry_release(parts->shared->registry, view);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        workers[i] = &view->workers[i];
    }
    struct gv_fan_out *fan_out = gv_fan_out_new(parts, plan, view, workers, view->count, response);
    gv_mem_free(GV_MEM_GENERAL, workers);
    return fan_out;
}

/* ---- /flush_cache ---- */

static void finish_flush(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct gv_report_memory *memory = &response->memory;
    struct gv_report_line_list successful = {.is_known = true};
    struct gv_report_flushed report = {.total_http_workers = fan_out->reply_count,
                                       .total_workers = fan_out->reply_count};
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        const struct gv_fan_out_reply *reply = &fan_out->replies[i];
        if (gv_fan_out_reply_is_ok(reply)) {
            gv_call_effects_forget_cache(fan_out->parts->shared, reply->worker);
            gv_report_add_line(memory, &successful, reply->worker->url);
        } else {
            char what[64];
            gv_fan_out_reply_describe(reply, what);
            struct gv_report_flush_failure failure = {
                .worker = reply->worker->url,
                .error = gv_report_string(memory, what),
                .answer = gv_report_keep(memory, gv_fan_out_reply_answer(reply)),
                .advice = gv_fan_out_reply_advice(reply)};
            GV_REPORT_APPEND(memory, &report.failed, &failure);
        }
    }
    bool is_complete = report.failed.count == 0;
    report.status = is_complete ? "success" : "partial_success";
    report.message = gv_report_print(memory, "%zu of %u workers flushed their cache",
                                     successful.count, (unsigned)fan_out->reply_count);
    report.workers_flushed = successful.count;
    if (!is_complete) {
        report.successful = successful;
    }
    GV_RESPOND(response, is_complete ? 200 : 206, flushed, &report);
}

/* With ?timeout=SECONDS an engine waits that long for its requests to end before it answers. */
static uint64_t flush_timeout_ms(const struct gv_admin_request *request)
{
    char text[32];
    double seconds =
        gv_request_parameter(request, "timeout", text, sizeof text) ? strtod(text, NULL) : 0;
    seconds = seconds > FLUSH_WAIT_MAX_S ? FLUSH_WAIT_MAX_S : seconds;
    return FLUSH_TIMEOUT_MS + (seconds > 0 ? (uint64_t)(seconds * 1000) : 0);
}

struct gv_fan_out *gv_engine_api_flush(const struct gv_admin_parts *parts,
                                       const struct gv_admin_request *request,
                                       struct gv_response *response)
{
    char target[GV_PATH_BYTES_MAX];
    int len = snprintf(target, sizeof target, "/flush_cache%s%s",
                       request->query[0] != '\0' ? "?" : "", request->query);
    if (len < 0 || (size_t)len >= sizeof target) {
        gv_response_problem(response, GV_PROBLEM_URI_TOO_LONG,
                            "/flush_cache may have %d bytes with its query", GV_PATH_BYTES_MAX - 1);
        return NULL;
    }
    const struct gv_fan_out_plan plan = {.method = "POST",
                                         .path = target,
                                         .timeout_ms = flush_timeout_ms(request),
                                         .finish = finish_flush,
                                         .is_admin = true};
    return ask_all(parts, &plan, response);
}

/* ---- /get_loads ---- */

struct gv_fan_out *gv_engine_api_loads(const struct gv_admin_parts *parts,
                                       const struct gv_admin_request *request,
                                       struct gv_response *response)
{
    static const struct gv_fan_out_plan plan = {.method = "GET",
                                                .path = "/v1/loads",
                                                .second_path = "/get_load",
                                                .timeout_ms = READ_TIMEOUT_MS,
                                                .finish = gv_loads_summary_finish};
    (void)request;
    return ask_all(parts, &plan, response);
}
