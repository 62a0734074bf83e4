/* rl_api.c - see rl_api.h. */
#include "admin/api/rl_api.h"

#include "admin/api/all_workers_api.h"
#include "admin/api/rollouts_api.h"
#include "admin/api/selector.h"
#include "grapevine/api/path.h"
#include "grapevine/diagnosis/json.h"
#include "grapevine/mesh/view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WORKERS_PATH        "/v1/rl/workers"
#define DESCRIBE_TIMEOUT_MS 10000u

/* An error in SMG's form, which has the code in "error". */
static void refuse(struct gv_response *response, uint16_t status, const char *code,
                   const char *message)
{
    gv_response_json(response, status, json_pack("{s:s, s:s}", "error", code, "message", message));
}

static bool is_enabled(const struct gv_admin_parts *parts, struct gv_response *response)
{
    if (!parts->shared->config->enable_rl) {
        gv_response_problem(response, GV_PROBLEM_NO_ROUTE, "/v1/rl needs --enable-rl");
    }
    return parts->shared->config->enable_rl;
}

/* ---- which engines ---- */

/* The labels of a worker with the keys that every worker has for selectors; a new reference. */
static json_t *facts_of(const struct gv_admin_parts *parts, const struct gv_worker *worker)
{
    json_t *info = gv_workers_api_json(parts, worker);
    json_t *facts = json_copy(json_object_get(info, "labels"));
    struct gv_slice engine_url = gv_worker_engine_url(worker->url);
    json_object_update_new(
        facts,
        json_pack("{s:s, s:s, s:s%, s:s, s:s, s:s, s:s, s:s}", "id", worker->id, "url", worker->url,
                  "base_url", (const char *)engine_url.data, engine_url.len, "engine",
                  worker->runtime[0] != '\0' ? worker->runtime : "unknown", "model",
                  gv_worker_first_model(worker), "worker_type", gv_pool_name(worker->pool),
                  "connection_mode", "http", "health", gv_json_text(info, "status")));
    json_decref(info);
    return facts;
}

static int by_url(const void *first, const void *second)
{
    return strcmp((*(const struct gv_worker *const *)first)->url,
                  (*(const struct gv_worker *const *)second)->url);
}

static bool is_selected(const struct gv_admin_parts *parts, const struct gv_worker *worker,
                        const char *selector)
{
    json_t *facts = facts_of(parts, worker);
    bool matches = facts != NULL && gv_selector_match(selector, facts).matches;
    json_decref(facts);
    return matches;
}

/* Fill `workers` with one worker of each engine that has `id` or matches `selector`, of which one
 * or both are NULL. Returns how many. They are in the order of their URLs, which is the same at all
 * nodes, because trainers number the engines by this list. */
static uint32_t find_engines(const struct gv_admin_parts *parts,
                             const struct gv_registry_view *view, const char *id,
                             const char *selector, const struct gv_worker **workers)
{
    if (id != NULL) {
        workers[0] = gv_registry_find(view, gv_slice_text(id));
        return workers[0] != NULL ? 1 : 0;
    }
    uint32_t count = 0;
    for (uint32_t i = 0, all = gv_all_workers_api_gather(view, NULL, workers); i < all; i++) {
        if (!gv_mesh_is_removed(workers[i]) &&
            (selector == NULL || is_selected(parts, workers[i], selector))) {
            workers[count++] = workers[i];
        }
    }
    qsort(workers, count, sizeof *workers, by_url);
    return count;
}

struct target {
    const char *id;       /* of one worker, or NULL */
    const char *selector; /* a valid one, or NULL */
};

static struct gv_fan_out *ask(const struct gv_admin_parts *parts,
                              const struct gv_admin_request *request, struct gv_fan_out_plan plan,
                              struct target target, struct gv_response *response)
{
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    const struct gv_worker **workers =
        gv_mem_new(GV_MEM_GENERAL, (view->count + 1) * sizeof *workers);
    uint32_t count =
        workers != NULL ? find_engines(parts, view, target.id, target.selector, workers) : 0;
    struct gv_fan_out *fan_out = NULL;
    if (workers == NULL) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    } else if (count == 0 && target.id != NULL) {
        /* Error worker_not_found (404): No worker has the id in a path below `/v1/rl`. Remedy: Take
         * the id from `GET /v1/rl/workers`. */
        refuse(response, 404, "worker_not_found", "no worker has this id; see GET " WORKERS_PATH);
    } else if (count == 0 && target.selector != NULL) {
        /* Error no_workers_match (400): The `selector` of a call through `/v1/rl/engine` matches no
         * engine. Remedy: Compare it with `GET /v1/rl/workers`. */
        refuse(response, 400, "no_workers_match",
               "the selector matches no engine; see GET " WORKERS_PATH);
    } else {
        const struct gv_engine_selection engines = {view, workers, count, NULL};
        fan_out = gv_rollouts_api_call_engines(parts, request, plan, engines, response);
        view = NULL;
    }
    if (view != NULL) {
        gv_registry_release(parts->shared->registry, view);
    }
    gv_mem_free(GV_MEM_GENERAL, workers);
    return fan_out;
}

/* ---- descriptions ---- */

/* A new reference. The abilities are those of SGLang 1.0, and of vLLM 0.32 in its development
 * mode. */
static json_t *capabilities_of(const struct gv_worker *worker)
{
    static const struct {
        const char *engine;
        const char *json;
    } known[] = {
        {"sglang", "{\"pause_modes\":[\"abort\",\"retract\",\"in_place\"],"
                   "\"update_from\":[\"disk\",\"tensor\",\"distributed\"],\"abort\":true,"
                   "\"flush_cache\":true,\"sleep_wake\":true,\"reports_weight_version\":true}"},
        {"vllm", "{\"pause_modes\":[\"abort\",\"wait\",\"keep\"],"
                 "\"update_from\":[\"disk\",\"distributed\"],\"sleep_wake\":true}"},
    };
    json_t *json = json_pack("{s:s, s:[], s:[], s:b, s:b, s:b, s:b}", "source", "static",
                             "pause_modes", "update_from", "abort", 0, "flush_cache", 0,
                             "sleep_wake", 0, "reports_weight_version", 0);
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (strcmp(known[i].engine, worker->runtime) == 0) {
            json_object_update_new(json, json_loads(known[i].json, 0, NULL));
        }
    }
    return json;
}

/* The text `name` from the worker's labels, else from the engine's description; borrowed, or
 * NULL. */
static const char *text_of(const json_t *labels, const json_t *description, const char *name)
{
    const char *label = json_string_value(json_object_get(labels, name));
    return label != NULL ? label : json_string_value(json_object_get(description, name));
}

/* The same for a number of ranks; a new reference, which is null if it is unknown. */
static json_t *size_of(const json_t *labels, const json_t *description, const char *name)
{
    const char *label = json_string_value(json_object_get(labels, name));
    json_int_t size = label != NULL ? strtoll(label, NULL, 10)
                                    : json_integer_value(json_object_get(description, name));
    return size > 0 ? json_integer(size) : json_null();
}

static json_t *describe(const struct gv_fan_out_reply *reply)
{
    const struct gv_worker *worker = reply->worker;
    const struct gv_registry_view *view = reply->fan_out->view;
    json_t *said =
        gv_fan_out_reply_is_ok(reply) ? gv_engine_api_parse(gv_buf_slice(&reply->body)) : NULL;
    const json_t *model = json_object_get(reply->fan_out->plan.notes, worker->id);
    json_t *facts = facts_of(reply->fan_out->parts, worker);
    json_t *labels = json_loads(worker->labels[0] != '\0' ? worker->labels : "{}", 0, NULL);
    int ranks = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        ranks += view->workers[i].engine == worker->engine;
    }
    json_t *json = json_pack(
        "{s:s, s:s, s:s, s:s, s:s, s:s?, s:s, s:s, s:s, s:o, s:o, s:o, s:i, s:s?, s:s, s:s?, s:O, "
        "s:o}",
        "id", worker->id, "url", worker->url, "base_url", gv_json_text(facts, "base_url"),
        "control_url", gv_json_text(facts, "base_url"), "engine", gv_json_text(facts, "engine"),
        "engine_version", text_of(labels, said, "version"), "model_id",
        gv_json_text(facts, "model"), "worker_type", gv_pool_name(worker->pool), "connection_mode",
        "http", "tp_size", size_of(labels, said, "tp_size"), "dp_size",
        size_of(labels, said, "dp_size"), "pp_size", size_of(labels, said, "pp_size"), "dp_ranks",
        ranks, "role", text_of(labels, NULL, "role"), "health", gv_json_text(facts, "health"),
        "weight_version", text_of(labels, model, "weight_version"), "labels", labels,
        "capabilities", capabilities_of(worker));
    json_decref(labels);
    json_decref(facts);
    json_decref(said);
    return json;
}

static void finish_one_description(struct gv_fan_out *fan_out, struct gv_response *response)
{
    gv_response_json(response, 200, describe(&fan_out->replies[0]));
}

static void finish_descriptions(struct gv_fan_out *fan_out, struct gv_response *response)
{
    json_t *workers = json_array();
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        json_array_append_new(workers, describe(&fan_out->replies[i]));
    }
    gv_response_json(response, 200,
                     json_pack("{s:i, s:o, s:i}", "protocol_version", 1, "workers", workers,
                               "total", (int)fan_out->reply_count));
}

/* Keep what each engine says about its model, under the id of its worker. */
static void finish_models(struct gv_fan_out *fan_out, struct gv_response *response)
{
    (void)response;
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        const struct gv_fan_out_reply *reply = &fan_out->replies[i];
        if (gv_fan_out_reply_is_ok(reply)) {
            json_object_set_new(fan_out->plan.notes, reply->worker->id,
                                gv_engine_api_parse(gv_buf_slice(&reply->body)));
        }
    }
}

/* The registry has neither the sizes of an engine nor the version of its weights, which changes
 * with every step. So the engines are asked, twice: /server_info has only the first version. */
struct gv_fan_out *gv_rl_api_describe(const struct gv_admin_parts *parts,
                                      const struct gv_admin_request *request,
                                      struct gv_response *response)
{
    if (!is_enabled(parts, response)) {
        return NULL;
    }
    bool is_list = strcmp(request->path, WORKERS_PATH) == 0;
    const struct target target = {.id = is_list ? NULL : gv_request_id(request)};
    struct gv_fan_out_plan plan = {.method = "GET",
                                   .path = "/model_info",
                                   .second_path = "/get_model_info",
                                   .timeout_ms = DESCRIBE_TIMEOUT_MS,
                                   .finish = finish_models,
                                   .notes = json_object()};
    struct gv_response unused; /* an error recurs in the second call */
    gv_response_init(&unused);
    plan.after = ask(parts, request, plan, target, &unused);
    gv_response_deinit(&unused);
    plan.path = "/server_info";
    plan.second_path = "/get_server_info";
    plan.finish = is_list ? finish_descriptions : finish_one_description;
    struct gv_fan_out *fan_out = ask(parts, request, plan, target, response);
    json_decref(plan.notes);
    return fan_out;
}

/* ---- calls ---- */

/* What the engine has replied, without the secrets of its settings; a new reference. */
static json_t *take_outcome(const struct gv_fan_out_reply *reply)
{
    char normal[GV_PATH_BYTES_MAX];
    bool is_description = gv_path_normalise(gv_slice_text(reply->fan_out->plan.path), normal) &&
                          gv_path_is_description(GV_METHOD_GET, normal);
    json_t *body = is_description ? gv_engine_api_parse(gv_buf_slice(&reply->body))
                                  : gv_fan_out_reply_answer(reply);
    return json_pack("{s:s, s:s, s:i, s:I, s:o?}", "worker_id", reply->worker->id, "url",
                     reply->worker->url, "status", (int)reply->status, "latency_ms",
                     (json_int_t)(reply->took_us / 1000), "body", body);
}

/* A new reference. */
static json_t *failure_of(const struct gv_fan_out_reply *reply)
{
    char what[64];
    char message[320];
    const char *advice = gv_fan_out_reply_advice(reply);
    bool has_replied = reply->cause == GV_CAUSE_NONE;
    gv_fan_out_reply_describe(reply, what);
    (void)snprintf(message, sizeof message, "%s%s%s", what, advice != NULL ? "; " : "",
                   advice != NULL ? advice : "");
    return json_pack("{s:s, s:s, s:s, s:s, s:o*}", "worker_id", reply->worker->id, "url",
                     reply->worker->url, "error",
                     has_replied                        ? "upstream_error"
                     : reply->cause == GV_CAUSE_TIMEOUT ? "upstream_timeout"
                                                        : "upstream_unreachable",
                     "message", message, "status",
                     has_replied ? json_integer(reply->status) : NULL);
}

static void finish_one(struct gv_fan_out *fan_out, struct gv_response *response)
{
    const struct gv_fan_out_reply *reply = &fan_out->replies[0];
    if (reply->cause != GV_CAUSE_NONE) {
        gv_response_json(response, reply->cause == GV_CAUSE_TIMEOUT ? 504 : 502, failure_of(reply));
        return;
    }
    json_t *json = take_outcome(reply);
    bool has_all_nodes = gv_rollouts_api_describe_nodes(fan_out, json);
    uint16_t status = reply->status;
    if (status == 204 || status == 304) { /* these may not have a body */
        status = 200;
    }
    gv_response_json(response, status == 200 && !has_all_nodes ? 207 : status, json);
}

static void finish_selected(struct gv_fan_out *fan_out, struct gv_response *response)
{
    json_t *results = json_object();
    json_t *failed = json_array();
    int done = 0;
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        const struct gv_fan_out_reply *reply = &fan_out->replies[i];
        if (reply->cause == GV_CAUSE_NONE) {
            json_object_set_new(results, reply->worker->id, take_outcome(reply));
        }
        if (gv_fan_out_reply_is_ok(reply)) {
            done += 1;
        } else {
            json_array_append_new(failed, failure_of(reply));
        }
    }
    json_t *json = json_pack("{s:o, s:o, s:i, s:i}", "results", results, "failed", failed, "total",
                             (int)fan_out->reply_count, "succeeded", done);
    bool has_all_nodes = gv_rollouts_api_describe_nodes(fan_out, json);
    gv_response_json(response, has_all_nodes && done == (int)fan_out->reply_count ? 200 : 207,
                     json);
}

/* Write `path` and the query without its selector to `target`. false: the response is an error. */
static bool write_target(const char *path, const char *query, char target[GV_PATH_BYTES_MAX],
                         struct gv_response *response)
{
    char normal[GV_PATH_BYTES_MAX];
    size_t len = (size_t)snprintf(target, GV_PATH_BYTES_MAX, "%s", path);
    char separator = '?';
    for (const char *at = query; *at != '\0' && len < GV_PATH_BYTES_MAX;) {
        size_t one = strcspn(at, "&");
        if (one > 0 && strncmp(at, "selector=", 9) != 0) {
            len += (size_t)snprintf(target + len, GV_PATH_BYTES_MAX - len, "%c%.*s", separator,
                                    (int)one, at);
            separator = '&';
        }
        at += one + (at[one] == '&' ? 1 : 0);
    }
    if (len >= GV_PATH_BYTES_MAX || !gv_path_normalise(gv_slice_text(path), normal) ||
        !gv_slice_equal_nocase(gv_slice_text(path), gv_slice_text(normal))) {
        /* Error invalid_engine_path (400): The engine's path in a call through `/v1/rl` has an
         * escape, an empty segment or dots as a segment, or has more than 1,023 bytes with its
         * query. Remedy: Write it as the engine documents it. */
        refuse(response, 400, "invalid_engine_path",
               "the engine's path must have no escapes, empty segments or '..', and at most 1023 "
               "bytes with its query");
        return false;
    }
    return true;
}

static struct gv_fan_out *call(const struct gv_admin_parts *parts,
                               const struct gv_admin_request *request, const char *path,
                               struct target target, struct gv_response *response)
{
    const struct gv_config *config = parts->shared->config;
    char path_and_query[GV_PATH_BYTES_MAX];
    if (!write_target(path, request->query, path_and_query, response)) {
        return NULL;
    }
    bool is_post = request->method == GV_METHOD_POST;
    const struct gv_fan_out_plan plan = {.method = is_post ? "POST" : "GET",
                                         .path = path_and_query,
                                         .body = is_post ? request->body : gv_slice_of(NULL, 0),
                                         .timeout_ms = config->rl_timeout_ms,
                                         .settle_ms =
                                             gv_all_workers_api_settle_ms(request->method, path),
                                         .pending_max = config->rl_concurrency,
                                         .finish = target.id != NULL ? finish_one : finish_selected,
                                         .is_admin = true};
    return ask(parts, request, plan, target, response);
}

struct gv_fan_out *gv_rl_api_call_one(const struct gv_admin_parts *parts,
                                      const struct gv_admin_request *request,
                                      struct gv_response *response)
{
    char id[64]; /* longer than any id, so that a cut one names no worker */
    const char *rest = request->path + strlen(WORKERS_PATH "/");
    size_t len = strcspn(rest, "/");
    (void)snprintf(id, sizeof id, "%.*s", (int)len, rest);
    const char *path = rest + len + strlen("/engine");
    return is_enabled(parts, response)
               ? call(parts, request, path, (struct target){.id = id}, response)
               : NULL;
}

struct gv_fan_out *gv_rl_api_call_selected(const struct gv_admin_parts *parts,
                                           const struct gv_admin_request *request,
                                           struct gv_response *response)
{
    char selector[GV_SELECTOR_BYTES];
    if (!is_enabled(parts, response)) {
        return NULL;
    }
    if (!gv_request_parameter(request, "selector", selector, sizeof selector) ||
        selector[0] == '\0') {
        /* Error selector_required (400): A call through `/v1/rl/engine` has no `selector`. Remedy:
         * Name the engines, as with `?selector=engine=sglang`. */
        refuse(response, 400, "selector_required",
               "name the engines, as with ?selector=engine=sglang");
        return NULL;
    }
    struct gv_selector_result checked = gv_selector_match(selector, NULL);
    if (checked.expected != NULL) {
        char message[160];
        (void)snprintf(message, sizeof message,
                       "the selector needs %s at byte %zu, and may have up to %d bytes",
                       checked.expected, checked.offset, GV_SELECTOR_BYTES - 1);
        /* Error invalid_selector (400): The `selector` of a call through `/v1/rl/engine` is
         * malformed. Remedy: Correct it at the place that the message names. */
        refuse(response, 400, "invalid_selector", message);
        return NULL;
    }
    return call(parts, request, request->path + strlen("/v1/rl/engine"),
                (struct target){.selector = selector}, response);
}
