/*
 * all_workers_api.c - paths of engines that concern all workers of a model: adapters to load,
 * caches to empty, requests to abort, and the administration that --open-engine-paths opens.
 *
 * The request goes to every engine as it came. The answer says what each one did. When all have
 * done it and answered with the same JSON object, its members are in the answer, too, so that
 * programs written for one engine find what they look for.
 */
#include "admin/api/all_workers_api.h"

#include "admin/api/rollouts_api.h"
#include "grapevine/api/path.h"
#include "grapevine/engines/admin_call.h"
#include <stdio.h>
#include <string.h>

/* ---- what the workers did ---- */

static struct gv_report_call_reply describe(struct gv_report_memory *memory,
                                            const struct gv_fan_out_reply *reply)
{
    struct gv_report_call_reply report = {
        .worker = reply->worker->url,
        .id = reply->worker->id,
        .answer = gv_report_keep(memory, gv_fan_out_reply_answer(reply)),
        .advice = gv_fan_out_reply_advice(reply)};
    if (reply->cause == GV_CAUSE_NONE) {
        report.status = gv_known_count(reply->status);
    } else {
        report.error = gv_cause_name(reply->cause);
    }
    return report;
}

/* After this time, no node refuses a new adapter by an old list of models (see model_wait.h in the
 * proxy). The tenth is for event loops whose clocks lag. */
uint64_t gv_all_workers_api_settle_ms(enum gv_method method, const char *normal)
{
    struct gv_call_effects effects =
        gv_admin_call_effects(NULL, gv_method_name(method), normal, gv_slice_text(""));
    return effects.adds_model ? GV_ACTIVITY_MODELS_AGE_MS + GV_ACTIVITY_MODELS_AGE_MS / 10 : 0;
}

/* 200: all did it. The status of the workers, if all refused with the same. Else 502. */
static uint16_t status_of(const struct gv_fan_out *fan_out, uint32_t done)
{
    uint16_t first = fan_out->replies[0].status;
    bool alike = done == 0 && first >= 400;
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        alike = alike && fan_out->replies[i].cause == GV_CAUSE_NONE &&
                fan_out->replies[i].status == first;
    }
    return done == fan_out->reply_count ? 200 : alike ? first : 502;
}

static const struct gv_report_call_error *describe_error(struct gv_report_memory *memory,
                                                         const struct gv_fan_out *fan_out,
                                                         const char *message)
{
    const struct gv_fan_out_reply *failed = fan_out->replies;
    while (gv_fan_out_reply_is_ok(failed)) {
        failed += 1;
    }
    char what[64];
    gv_fan_out_reply_describe(failed, what);
    const char *text = gv_report_print(memory, "%s; the first that did not: worker %s, %s", message,
                                       failed->worker->id, what);
    struct gv_report_call_error error = {.message = text, .type = "server_error"};
    /* Error workers_failed (502, or the workers'): A request for all workers has failed at some.
     * The body has OpenAI's form, and lists each worker's response. Remedy: Fix these workers, and
     * repeat the request. */
    error.code = "workers_failed";
    return GV_REPORT_COPY(memory, &error);
}

/* The object with which all workers have responded; NULL: there is none. */
static json_t *find_common_answer(struct gv_report_call_reply_list workers)
{
    json_t *common = workers.count > 0 ? workers.items[0].answer : nullptr;
    GV_EACH (worker, workers) {
        common = json_equal(common, worker->answer) ? common : nullptr;
    }
    return json_is_object(common) ? common : nullptr;
}

static void finish(struct gv_fan_out *fan_out, struct gv_response *response)
{
    struct gv_report_memory *memory = &response->memory;
    struct gv_report_call_replies report = {.told = gv_rollouts_api_told_nodes(memory, fan_out)};
    uint32_t done = 0;
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        struct gv_report_call_reply worker = describe(memory, &fan_out->replies[i]);
        GV_REPORT_APPEND(memory, &report.workers, &worker);
        done += gv_fan_out_reply_is_ok(&fan_out->replies[i]);
    }
    bool is_complete = done == fan_out->reply_count;
    report.message = gv_report_print(memory, "%u of %u workers did it", (unsigned)done,
                                     (unsigned)fan_out->reply_count);
    report.error = is_complete ? nullptr : describe_error(memory, fan_out, report.message);
    json_t *common = is_complete ? find_common_answer(report.workers) : nullptr;
    json_t *json = common != nullptr ? json_copy(common) : json_object();
    if (json_object_update_new(json, GV_REPORT_ENCODE(memory, call_replies, &report)) != 0) {
        json_decref(json);
        json = nullptr;
    }
    bool lacks_nodes = report.told.failed_nodes.count > 0;
    gv_response_json(response, is_complete && lacks_nodes ? 206 : status_of(fan_out, done), json);
}

/* ---- which workers ---- */

/* The model whose workers are meant: from the query, else from the body. false: all are. */
static bool find_model(const struct gv_admin_request *request, char model[GV_WORKER_MODEL_MAX])
{
    static const char *const names[] = {"model", "base_model_name"};
    if (gv_request_parameter(request, "model", model, GV_WORKER_MODEL_MAX)) {
        return true;
    }
    json_t *json = json_loadb((const char *)request->body.data, request->body.len, 0, NULL);
    const char *found = NULL;
    for (size_t i = 0; i < sizeof names / sizeof names[0] && found == NULL; i++) {
        found = json_string_value(json_object_get(json, names[i]));
    }
    if (found != NULL) {
        (void)snprintf(model, GV_WORKER_MODEL_MAX, "%s", found);
    }
    json_decref(json);
    return found != NULL;
}

uint32_t gv_all_workers_api_gather(const struct gv_registry_view *view, const char *model,
                                   const struct gv_worker **workers)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        bool is_meant = model == NULL || gv_worker_serves(worker, gv_slice_text(model));
        for (uint32_t j = 0; j < count && is_meant; j++) {
            is_meant = workers[j]->engine != worker->engine;
        }
        if (is_meant) {
            workers[count++] = worker;
        }
    }
    return count;
}

static struct gv_fan_out *ask(const struct gv_admin_parts *parts,
                              const struct gv_admin_request *request,
                              const struct gv_fan_out_plan *plan, const char *model,
                              struct gv_response *response)
{
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    const struct gv_worker **workers =
        gv_mem_new(GV_MEM_GENERAL, (view->count == 0 ? 1 : view->count) * sizeof *workers);
    uint32_t count = workers == NULL ? 0 : gv_all_workers_api_gather(view, model, workers);
    struct gv_fan_out *fan_out = NULL;
    /* With --worker-wait-secs, requests also wait for a model that has no worker. */
    bool aborts_waits = workers != NULL && parts->shared->config->worker_wait_ms > 0 &&
                        gv_rollouts_api_is_abort(plan);
    if (count > 0 || aborts_waits) {
        const struct gv_engine_selection engines = {view, workers, count, model};
        fan_out = gv_rollouts_api_call_engines(parts, request, *plan, engines, response);
    } else {
        if (workers == NULL) {
            gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        } else if (model != NULL && view->count > 0) {
            gv_response_problem(response, GV_PROBLEM_NO_MODEL, "%.128s", model);
        } else {
            gv_response_problem(response, GV_PROBLEM_NO_AVAILABLE, "no worker is known");
        }
        gv_registry_release(registry, view);
    }
    gv_mem_free(GV_MEM_GENERAL, workers);
    return fan_out;
}

/* The path comes from the client as it is written, so the admin port checks it here, too. */
struct gv_fan_out *gv_all_workers_api_ask(const struct gv_admin_parts *parts,
                                          const struct gv_admin_request *request,
                                          struct gv_response *response)
{
    const struct gv_config *config = parts->shared->config;
    char normal[GV_PATH_BYTES_MAX];
    char model[GV_WORKER_MODEL_MAX];
    char target[GV_PATH_BYTES_MAX];
    if (!gv_path_normalise(gv_slice_text(request->path), normal) ||
        (gv_path_reach(request->method, normal) == GV_PATH_CLOSED && !config->enable_rl &&
         !gv_path_is_any(normal, config->open_engine_paths.items,
                         config->open_engine_paths.count))) {
        gv_response_problem(response, GV_PROBLEM_CLOSED_PATH, "%.200s", request->path);
        return NULL;
    }
    int len = snprintf(target, sizeof target, "%s%s%s", request->path,
                       request->query[0] != '\0' ? "?" : "", request->query);
    if (len < 0 || (size_t)len >= sizeof target) {
        gv_response_problem(response, GV_PROBLEM_URI_TOO_LONG,
                            "paths that go to all workers may have %d bytes",
                            GV_PATH_BYTES_MAX - 1);
        return NULL;
    }
    bool has_body = request->method != GV_METHOD_GET && request->method != GV_METHOD_HEAD;
    const struct gv_fan_out_plan plan = {
        .method = gv_method_name(request->method),
        .path = target,
        .timeout_ms = config->request_timeout_ms,
        .settle_ms = gv_all_workers_api_settle_ms(request->method, normal),
        .finish = finish,
        .is_admin = true,
        .body = has_body ? request->body : gv_slice_of(NULL, 0),
    };
    return ask(parts, request, &plan, find_model(request, model) ? model : NULL, response);
}
