/* rl_api.c - see rl_api.h. */
#include "admin/api/rl_api.h"

#include "admin/api/all_workers_api.h"
#include "admin/api/rollouts_api.h"
#include "admin/api/selector.h"
#include "admin/api/worker_info.h"
#include "grapevine/api/path.h"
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
    struct gv_report_rl_error error = {.error = code, .message = message};
    GV_RESPOND(response, status, rl_error, &error);
}

static bool is_enabled(const struct gv_admin_parts *parts, struct gv_response *response)
{
    if (!parts->shared->config->enable_rl) {
        gv_response_problem(response, GV_PROBLEM_NO_ROUTE, "/v1/rl needs --enable-rl");
    }
    return parts->shared->config->enable_rl;
}

/* ---- which engines ---- */

static const char *engine_kind(const struct gv_worker *worker)
{
    return worker->runtime[0] != '\0' ? worker->runtime : "unknown";
}

static int by_url(const void *first, const void *second)
{
    return strcmp((*(const struct gv_worker *const *)first)->url,
                  (*(const struct gv_worker *const *)second)->url);
}

/* A selector sees the labels of a worker, and some keys that every worker has. */
static bool is_selected(const struct gv_worker *worker, const char *selector)
{
    json_t *facts = json_loads(worker->labels[0] != '\0' ? worker->labels : "{}", 0, nullptr);
    json_object_update_new(facts,
                           json_pack("{s:s, s:s, s:s%, s:s, s:s, s:s, s:s, s:s}", "id", worker->id,
                                     "url", worker->url, "base_url", worker->url,
                                     gv_worker_engine_url(worker->url).len, "engine",
                                     engine_kind(worker), "model", gv_worker_first_model(worker),
                                     "worker_type", gv_pool_name(worker->pool), "connection_mode",
                                     "http", "health", gv_worker_info_status(worker->state)));
    bool matches = facts != NULL && gv_selector_match(selector, facts).matches;
    json_decref(facts);
    return matches;
}

/* Fill `workers` with one worker of each engine that has `id` or matches `selector`, of which one
 * or both are NULL. Returns how many. They are in the order of their URLs, which is the same at all
 * nodes, because trainers number the engines by this list. */
static uint32_t find_engines(const struct gv_registry_view *view, const char *id,
                             const char *selector, const struct gv_worker **workers)
{
    if (id != NULL) {
        workers[0] = gv_registry_find(view, gv_slice_text(id));
        return workers[0] != NULL ? 1 : 0;
    }
    uint32_t count = 0;
    for (uint32_t i = 0, all = gv_all_workers_api_gather(view, NULL, workers); i < all; i++) {
        if (!gv_mesh_is_removed(workers[i]) &&
            (selector == NULL || is_selected(workers[i], selector))) {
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
    uint32_t count = workers != NULL ? find_engines(view, target.id, target.selector, workers) : 0;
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

static void add_words(struct gv_report_memory *memory, struct gv_report_line_list *list,
                      const char *const *words)
{
    for (; *words != nullptr; words++) {
        gv_report_add_line(memory, list, *words);
    }
}

/* The abilities are those of SGLang 1.0, and of vLLM 0.32 in its development mode. */
static struct gv_report_rl_capabilities capabilities_of(struct gv_report_memory *memory,
                                                        const char *engine)
{
    struct gv_report_rl_capabilities can = {.source = "static"};
    if (strcmp(engine, "sglang") == 0) {
        add_words(memory, &can.pause_modes,
                  (const char *[]){"abort", "retract", "in_place", nullptr});
        add_words(memory, &can.update_from,
                  (const char *[]){"disk", "tensor", "distributed", nullptr});
        can.abort = can.flush_cache = can.sleep_wake = can.reports_weight_version = true;
    } else if (strcmp(engine, "vllm") == 0) {
        add_words(memory, &can.pause_modes, (const char *[]){"abort", "wait", "keep", nullptr});
        add_words(memory, &can.update_from, (const char *[]){"disk", "distributed", nullptr});
        can.sleep_wake = true;
    }
    return can;
}

/* The text `name` from the worker's labels, else from the engine's description; borrowed, or
 * NULL. */
static const char *find_text(struct gv_report_named_text_list labels, const json_t *description,
                             const char *name)
{
    const struct gv_report_named_text *label = GV_REPORT_FIND(labels, name, name);
    return label != nullptr ? label->text : json_string_value(json_object_get(description, name));
}

/* The same for a number of ranks. */
static struct gv_maybe_count find_size(struct gv_report_named_text_list labels,
                                       const json_t *description, const char *name)
{
    const char *label = find_text(labels, nullptr, name);
    json_int_t size = label != NULL ? strtoll(label, NULL, 10)
                                    : json_integer_value(json_object_get(description, name));
    return size > 0 ? gv_known_count((uint64_t)size) : (struct gv_maybe_count){};
}

static struct gv_report_rl_worker describe(struct gv_report_memory *memory,
                                           const struct gv_fan_out_reply *reply)
{
    const struct gv_worker *worker = reply->worker;
    const struct gv_registry_view *view = reply->fan_out->view;
    json_t *said = gv_fan_out_reply_is_ok(reply)
                       ? gv_report_keep(memory, gv_engine_api_parse(gv_buf_slice(&reply->body)))
                       : nullptr;
    const json_t *model = json_object_get(reply->fan_out->plan.notes, worker->id);
    struct gv_report_worker_info info =
        gv_worker_info_describe(memory, reply->fan_out->parts, worker);
    const char *base_url = gv_worker_info_engine_url(memory, worker);
    uint64_t ranks = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        ranks += view->workers[i].engine == worker->engine;
    }
    return (struct gv_report_rl_worker){.id = info.id,
                                        .url = info.url,
                                        .base_url = base_url,
                                        .control_url = base_url,
                                        .engine = engine_kind(worker),
                                        .engine_version = find_text(info.labels, said, "version"),
                                        .model_id = info.model_id,
                                        .worker_type = info.worker_type,
                                        .connection_mode = info.connection_mode,
                                        .tp_size = find_size(info.labels, said, "tp_size"),
                                        .dp_size = find_size(info.labels, said, "dp_size"),
                                        .pp_size = find_size(info.labels, said, "pp_size"),
                                        .dp_ranks = ranks,
                                        .role = find_text(info.labels, nullptr, "role"),
                                        .health = info.status,
                                        .weight_version =
                                            find_text(info.labels, model, "weight_version"),
                                        .labels = info.labels,
                                        .capabilities = capabilities_of(memory, worker->runtime)};
}

static void finish_one_description(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct gv_report_rl_worker worker = describe(&response->memory, &fan_out->replies[0]);
    GV_RESPOND(response, 200, rl_worker, &worker);
}

static void finish_descriptions(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct gv_report_rl_workers list = {.protocol_version = 1, .total = fan_out->reply_count};
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        struct gv_report_rl_worker worker = describe(&response->memory, &fan_out->replies[i]);
        GV_REPORT_APPEND(&response->memory, &list.workers, &worker);
    }
    GV_RESPOND(response, 200, rl_workers, &list);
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

/* What the engine has replied, without the secrets of its settings. */
static struct gv_report_rl_outcome outcome_of(struct gv_report_memory *memory,
                                              const struct gv_fan_out_reply *reply)
{
    char normal[GV_PATH_BYTES_MAX];
    bool is_description = gv_path_normalise(gv_slice_text(reply->fan_out->plan.path), normal) &&
                          gv_path_is_description(GV_METHOD_GET, normal);
    json_t *body = is_description ? gv_engine_api_parse(gv_buf_slice(&reply->body))
                                  : gv_fan_out_reply_answer(reply);
    return (struct gv_report_rl_outcome){.worker_id = reply->worker->id,
                                         .url = reply->worker->url,
                                         .status = reply->status,
                                         .latency_ms = reply->took_us / 1000,
                                         .body = body != nullptr ? gv_report_keep(memory, body)
                                                                 : json_null()};
}

static struct gv_report_rl_failure failure_of(struct gv_report_memory *memory,
                                              const struct gv_fan_out_reply *reply)
{
    char what[64];
    const char *advice = gv_fan_out_reply_advice(reply);
    bool has_replied = reply->cause == GV_CAUSE_NONE;
    gv_fan_out_reply_describe(reply, what);
    return (struct gv_report_rl_failure){
        .worker_id = reply->worker->id,
        .url = reply->worker->url,
        .error = has_replied                        ? "upstream_error"
                 : reply->cause == GV_CAUSE_TIMEOUT ? "upstream_timeout"
                                                    : "upstream_unreachable",
        .message = gv_report_print(memory, "%s%s%s", what, advice != NULL ? "; " : "",
                                   gv_or_empty(advice)),
        .status = {has_replied ? reply->status : 0, has_replied}};
}

static void finish_one(struct gv_fan_out *fan_out, struct gv_response *response)
{
    const struct gv_fan_out_reply *reply = &fan_out->replies[0];
    if (reply->cause != GV_CAUSE_NONE) {
        struct gv_report_rl_failure failure = failure_of(&response->memory, reply);
        GV_RESPOND(response, reply->cause == GV_CAUSE_TIMEOUT ? 504 : 502, rl_failure, &failure);
        return;
    }
    struct gv_report_rl_outcome outcome = outcome_of(&response->memory, reply);
    outcome.told = gv_rollouts_api_told_nodes(&response->memory, fan_out);
    uint16_t status = reply->status;
    if (status == 204 || status == 304) { /* these may not have a body */
        status = 200;
    }
    GV_RESPOND(response, status == 200 && outcome.told.failed_nodes.count > 0 ? 207 : status,
               rl_outcome, &outcome);
}

static void finish_selected(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct gv_report_memory *memory = &response->memory;
    struct gv_report_rl_outcomes report = {.total = fan_out->reply_count,
                                           .told = gv_rollouts_api_told_nodes(memory, fan_out)};
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        const struct gv_fan_out_reply *reply = &fan_out->replies[i];
        if (reply->cause == GV_CAUSE_NONE) {
            struct gv_report_rl_result result = {reply->worker->id, outcome_of(memory, reply)};
            GV_REPORT_APPEND(memory, &report.results, &result);
        }
        if (gv_fan_out_reply_is_ok(reply)) {
            report.succeeded += 1;
        } else {
            struct gv_report_rl_failure failure = failure_of(memory, reply);
            GV_REPORT_APPEND(memory, &report.failed, &failure);
        }
    }
    bool is_complete = report.failed.count == 0 && report.told.failed_nodes.count == 0;
    GV_RESPOND(response, is_complete ? 200 : 207, rl_outcomes, &report);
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
