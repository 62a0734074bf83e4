/* model_lists_api.c - see model_lists_api.h. */
#include "admin/api/model_lists_api.h"

#include "admin/auth.h"
#include "grapevine/config/key_file.h"
#include "grapevine/engines/engine.h"
#include "grapevine/proxy/access/model_access.h"

/* Limit of models, in ms: How long `/api/tags` and `/api/ps` wait for an engine. Beyond: The
 * response lacks the models that only this engine has. */
#define GV_MODEL_LISTS_WAIT_MS 3000

/* Copies of what is known about the caller, since a reload may free the originals. */
struct caller {
    char key[GV_API_KEY_BYTES_MAX + 1];
    struct gv_allowlist list;
    char patterns[];
};

static void add_models(const struct gv_fan_out *fan_out, const json_t *listed, json_t *names,
                       json_t *models)
{
    const struct caller *caller = fan_out->plan.state;
    for (size_t i = 0; i < json_array_size(listed); i++) {
        json_t *model = json_array_get(listed, i);
        const char *name = json_string_value(json_object_get(model, "name"));
        if (name != NULL && json_object_get(names, name) == NULL &&
            gv_model_access_allows(&caller->list, fan_out->view, gv_slice_text(name))) {
            json_object_set_new(names, name, json_true());
            json_array_append(models, model);
        }
    }
}

/* No engine has given a list, so the client learns why the first has not. */
static void report_failure(const struct gv_fan_out *fan_out, struct gv_response *response)
{
    if (fan_out->reply_count == 0) {
        gv_response_problem(response, GV_PROBLEM_NO_AVAILABLE, "no ready worker has this path");
        return;
    }
    const struct gv_fan_out_reply *reply = &fan_out->replies[0];
    char what[64];
    gv_fan_out_reply_describe(reply, what);
    gv_response_problem(response,
                        reply->status == 401   ? GV_PROBLEM_UNAUTHORIZED
                        : reply->status == 404 ? GV_PROBLEM_NO_ROUTE
                                               : GV_PROBLEM_UPSTREAM_BAD,
                        "no engine has listed its models; worker %s: %s", reply->worker->id, what);
}

static void finish(struct gv_fan_out *fan_out, struct gv_response *response)
{
    json_t *names = json_object();
    json_t *models = json_array();
    bool has_list = false;
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        const struct gv_fan_out_reply *reply = &fan_out->replies[i];
        json_t *json =
            gv_fan_out_reply_is_ok(reply) ? gv_json_parse(gv_buf_slice(&reply->body)) : NULL;
        const json_t *listed = json_object_get(json, "models");
        has_list = has_list || listed != NULL;
        add_models(fan_out, listed, names, models);
        json_decref(json);
    }
    if (has_list) {
        gv_response_json(response, 200, json_pack("{s:O}", "models", models));
    } else {
        report_failure(fan_out, response);
    }
    json_decref(names);
    json_decref(models);
}

/* As with any path of an engine, a worker without a key gets one that the node has not checked. */
static struct caller *new_caller(const struct gv_admin_parts *parts,
                                 const struct gv_admin_request *request)
{
    struct gv_allowlist list = gv_auth_allowlist(parts, request);
    size_t len = list.patterns.len;
    struct caller *caller = gv_mem_new(GV_MEM_GENERAL, sizeof *caller + len + 1);
    if (caller == NULL) {
        return NULL;
    }
    (void)gv_slice_copy_text(list.patterns, caller->patterns, len + 1);
    caller->list = list;
    caller->list.patterns = gv_slice_of(caller->patterns, len);
    if (!request->hides_key) {
        (void)gv_slice_copy_text(gv_slice_text(request->key), caller->key, sizeof caller->key);
    }
    return caller;
}

struct gv_fan_out *gv_model_lists_api_get(const struct gv_admin_parts *parts,
                                          const struct gv_admin_request *request,
                                          struct gv_response *response)
{
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    const struct gv_worker **workers =
        gv_mem_new(GV_MEM_GENERAL, (view->count + 1) * sizeof *workers);
    struct caller *caller = workers != NULL ? new_caller(parts, request) : NULL;
    if (caller == NULL) {
        gv_mem_free(GV_MEM_GENERAL, workers);
        gv_registry_release(parts->shared->registry, view);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        /* The ranks of an engine are adjacent, and have the same models. */
        if (gv_engine_offers_model_lists(worker) &&
            (count == 0 || workers[count - 1]->engine != worker->engine)) {
            workers[count++] = worker;
        }
    }
    const struct gv_fan_out_plan plan = {.method = "GET",
                                         .path = request->path,
                                         .timeout_ms = GV_MODEL_LISTS_WAIT_MS,
                                         .finish = finish,
                                         .client_key = caller->key[0] != '\0' ? caller->key : NULL,
                                         .state = caller};
    struct gv_fan_out *fan_out = gv_fan_out_new(parts, &plan, view, workers, count, response);
    gv_mem_free(GV_MEM_GENERAL, workers);
    return fan_out;
}
