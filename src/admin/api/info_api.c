/*
 * info_api.c - paths of the reference product that need no worker's reply: probes, the list of
 * models, and what the registry knows of a worker.
 */
#include "admin/admin_internal.h"
#include "grapevine/base/encoding.h"
#include "grapevine/proxy/readiness.h"
#include "grapevine/routing/names.h"

#include <string.h>

void gv_info_api_alive(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                       struct gv_response *response)
{
    (void)parts;
    (void)request;
    response->content_type = "text/plain; charset=utf-8";
    if (gv_buf_append_text(&response->body, "OK") != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    }
}

void gv_info_api_readiness(const struct gv_admin_parts *parts,
                           const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    char text[GV_READINESS_BYTES];
    bool ready = gv_readiness_judge(parts->shared, view, false, text);
    gv_registry_release(registry, view);
    response->status = ready ? 200 : 503;
    response->content_type = "application/json";
    if (gv_buf_append_text(&response->body, text) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
    }
}

static json_t *find_model(json_t *models, const char *id)
{
    size_t at;
    json_t *model;
    json_array_foreach(models, at, model)
    {
        if (strcmp(json_string_value(json_object_get(model, "id")), id) == 0) {
            return model;
        }
    }
    return NULL;
}

static json_t *bare_model(const char *id, const char *owner)
{
    return json_pack("{s:s, s:s, s:i, s:s}", "id", id, "object", "model", "created", 0, "owned_by",
                     owner);
}

/* As the engine describes the model, or the little that the registry knows. */
static json_t *make_model(const struct gv_admin_parts *parts, const struct gv_worker *worker,
                          const char *id)
{
    const char *entry = parts->probe != NULL ? gv_probe_model_entry(parts->probe, id) : NULL;
    json_t *model = entry != NULL ? gv_engine_api_parse(gv_slice_text(entry)) : NULL;
    if (model != NULL) {
        json_object_set_new(model, "id", json_string(id)); /* clients need it, whatever it is */
    }
    return model != NULL ? model
                         : bare_model(id, worker->runtime[0] ? worker->runtime : "grapevine");
}

/* The context that a client can rely on, whichever model it gets: the shortest of their longest
 * ones, since a long prompt finds the worker that can take it. 0: unknown. */
static uint32_t context_of(const struct gv_registry_view *view, const struct gv_name_rule *rule)
{
    struct gv_name_choices choices;
    uint32_t shortest = 0;
    gv_names_resolve(view->names, rule, 0, &choices);
    for (uint32_t c = 0; c < choices.count; c++) {
        uint32_t longest = 0;
        for (uint32_t i = 0; i < view->count; i++) {
            const struct gv_worker *worker = &view->workers[i];
            if (worker->context_tokens > longest &&
                gv_worker_serves(worker, gv_slice_text(choices.list[c].model))) {
                longest = worker->context_tokens;
            }
        }
        shortest = longest > 0 && (shortest == 0 || longest < shortest) ? longest : shortest;
    }
    return shortest;
}

/* The entry for the name of `rule`. `model` is that of a model with this name, or NULL. */
static json_t *describe_rule(const struct gv_registry_view *view, const struct gv_name_rule *rule,
                             json_t *model)
{
    if (model == NULL) {
        model = bare_model(rule->name, "grapevine");
    }
    uint32_t context_tokens = context_of(view, rule);
    if (context_tokens > 0) {
        json_object_set_new(model, "max_model_len", json_integer(context_tokens));
    }
    return model;
}

void gv_info_api_models(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    (void)request;
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    json_t *models = json_array();
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        for (uint32_t m = 0; m < worker->model_count; m++) {
            if (find_model(models, worker->models[m]) == NULL) {
                json_array_append_new(models, make_model(parts, worker, worker->models[m]));
            }
        }
    }
    const struct gv_config_list *known = &parts->shared->config->known_models;
    for (size_t i = 0; i < known->count; i++) {
        if (find_model(models, known->items[i]) == NULL) {
            json_array_append_new(models, bare_model(known->items[i], "grapevine"));
        }
    }
    for (uint32_t i = 0; i < gv_names_count(view->names); i++) {
        const struct gv_name_rule *rule = gv_names_get(view->names, i);
        json_t *listed = find_model(models, rule->name);
        json_t *model = describe_rule(view, rule, listed);
        if (listed == NULL) {
            json_array_append_new(models, model);
        }
    }
    gv_registry_release(registry, view);
    if (json_array_size(models) == 0) {
        json_decref(models);
        gv_response_problem(response, GV_PROBLEM_NO_MODELS, "%s", "");
        return;
    }
    gv_response_json(response, 200, json_pack("{s:s, s:o}", "object", "list", "data", models));
}

/* Is the rest of a path, which may be percent-encoded, the name of `model`? */
static bool is_name_of(const char *rest, const char *model)
{
    for (; *rest != '\0' && *model != '\0'; model++) {
        char c = *rest++;
        int high = c == '%' ? gv_encoding_hex_digit((uint8_t)rest[0]) : -1;
        int low = high >= 0 ? gv_encoding_hex_digit((uint8_t)rest[1]) : -1;
        if (low >= 0) {
            c = (char)(high * 16 + low);
            rest += 2;
        }
        if (c != *model) {
            return false;
        }
    }
    return *rest == '\0' && *model == '\0';
}

void gv_info_api_model(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                       struct gv_response *response)
{
    static const char stem[] = "/v1/models/";
    const char *name = request->path + sizeof stem - 1;
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    json_t *model = NULL;
    for (uint32_t i = 0; i < view->count && model == NULL; i++) {
        const struct gv_worker *worker = &view->workers[i];
        for (uint32_t m = 0; m < worker->model_count && model == NULL; m++) {
            if (is_name_of(name, worker->models[m])) {
                model = make_model(parts, worker, worker->models[m]);
            }
        }
    }
    const struct gv_config_list *known = &parts->shared->config->known_models;
    for (size_t i = 0; i < known->count && model == NULL; i++) {
        if (is_name_of(name, known->items[i])) {
            model = bare_model(known->items[i], "grapevine");
        }
    }
    for (uint32_t i = 0; i < gv_names_count(view->names); i++) {
        const struct gv_name_rule *rule = gv_names_get(view->names, i);
        if (is_name_of(name, rule->name)) {
            model = describe_rule(view, rule, model);
        }
    }
    gv_registry_release(registry, view);
    if (model != NULL) {
        gv_response_json(response, 200, model);
    } else {
        gv_response_problem(response, GV_PROBLEM_NO_MODEL, "%.200s", name);
    }
}

void gv_info_api_model_info(const struct gv_worker *worker, struct gv_response *response)
{
    const char *model = worker->model_count > 0 ? worker->models[0] : GV_MODEL_UNKNOWN;
    gv_response_json(response, 200,
                     json_pack("{s:s, s:s, s:b}", "model_path", model, "served_model_name", model,
                               "is_generation", 1));
}

void gv_info_api_server_info(const struct gv_worker *worker, struct gv_response *response)
{
    const char *model = worker->model_count > 0 ? worker->models[0] : GV_MODEL_UNKNOWN;
    static const char *const modes[GV_POOL_COUNT] = {"null", "prefill", "decode"};
    gv_response_json(response, 200,
                     json_pack("{s:s, s:s, s:s, s:s, s:I}", "served_model_name", model,
                               "model_path", model, "runtime", worker->runtime,
                               "disaggregation_mode", modes[worker->pool], "max_total_num_tokens",
                               (json_int_t)worker->capacity_tokens));
}
