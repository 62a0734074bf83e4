/*
 * models_api.c - the models and the rules for their names over HTTP: list them, edit one rule.
 *
 * The name of a rule is in the body, because names of models have slashes.
 */
#include "admin/admin_internal.h"
#include "admin/dashboard/targets.h"
#include "admin/json_input.h"
#include "grapevine/base/log.h"
#include "grapevine/mesh/model_rules.h"
#include "grapevine/proxy/access/lockouts.h"
#include "grapevine/routing/estimation/demand.h"
#include "grapevine/routing/workers/departed_models.h"

/* The sum over the pools in which the model is measured. */
static void add_need(const struct gv_demand *demand, const char *model, json_t *json)
{
    json_int_t sum = 0;
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        const struct gv_need *need =
            gv_demand_find(demand, (enum gv_pool)pool, gv_slice_text(model));
        if (need != NULL) {
            sum += need->engines;
            json_object_set_new(json, "engines_needed", json_integer(sum));
        }
    }
    struct gv_report_ttft_estimate estimate;
    if (gv_targets_estimate(demand, model, &estimate)) {
        json_object_set_new(json, "ttft_estimate",
                            GV_REPORT_ENCODE(nullptr, ttft_estimate, &estimate));
    }
}

/* By the name of each known model: its workers, the ready ones, and the engines that it needs. */
static json_t *models_json(const struct gv_admin_parts *parts)
{
    struct gv_registry *registry = parts->shared->registry;
    json_t *models = json_object();
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        for (uint32_t j = 0; j < worker->model_count; j++) {
            const json_t *old = json_object_get(models, worker->models[j]);
            json_int_t count = json_integer_value(json_object_get(old, "workers"));
            json_int_t ready = json_integer_value(json_object_get(old, "ready"));
            json_object_set_new(models, worker->models[j],
                                json_pack("{s:I, s:I}", "workers", count + 1, "ready",
                                          ready + (worker->state == GV_WORKER_READY)));
        }
    }
    gv_registry_release(registry, view);
    struct gv_departed_models *departed = gv_registry_departed_models(registry);
    char model[GV_WORKER_MODEL_MAX];
    enum gv_pool pool;
    for (size_t at = 0; gv_departed_models_next(departed, &at, &pool, model);) {
        if (json_object_get(models, model) == NULL) {
            json_object_set_new(models, model, json_pack("{s:i, s:i}", "workers", 0, "ready", 0));
        }
    }
    for (void *at = json_object_iter(models); at != NULL; at = json_object_iter_next(models, at)) {
        add_need(parts->demand, json_object_iter_key(at), json_object_iter_value(at));
    }
    return models;
}

void gv_models_api_list(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    (void)request;
    gv_response_json(response, 200,
                     json_pack("{s:s, s:o, s:o}", "node", parts->shared->node_name, "models",
                               models_json(parts), "rules", gv_mesh_model_rules(parts->mesh)));
}

/* A misspelt member would silently leave the rule as it is. */
static bool has_known_members(json_t *edit, struct gv_response *response)
{
    static const char *const known[] = {"name",  "targets", "fallbacks", "fallback_wait_ms",
                                        "unset", "force",   "revoke"};
    size_t count = 0;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        count += json_object_get(edit, known[i]) != NULL;
    }
    if (count != json_object_size(edit)) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD,
                            "the body may only have name, targets, fallbacks, fallback_wait_ms, "
                            "unset, force and revoke");
    }
    return count == json_object_size(edit);
}

/* With "unset": "true" in quotes, the rule would be kept and reported as set. */
static bool is_switch(const json_t *edit, const char *name, struct gv_response *response)
{
    const json_t *value = json_object_get(edit, name);
    if (value != NULL && !json_is_boolean(value)) {
        gv_response_problem(response, GV_PROBLEM_BAD_FIELD,
                            "'%s' must be true or false, without quotes", name);
        return false;
    }
    return true;
}

/* An edit that is wrong in itself passes here, so that it gets the more telling error. */
static bool spares_tenants(const struct gv_admin_parts *parts, const json_t *edit,
                           struct gv_response *response)
{
    struct gv_names *next;
    char why[GV_NAMES_WHY_BYTES];
    if (json_is_true(json_object_get(edit, "revoke")) ||
        !gv_mesh_preview_edit(parts->mesh, edit, &next)) {
        return true;
    }
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    bool locks_out = gv_lockout_would_follow(parts->shared->config, view, next, why);
    gv_registry_release(parts->shared->registry, view);
    gv_names_free(next);
    if (locks_out) {
        /* Error tenant_locked_out: With this rule, a tenant could no longer use a name or its
         * fallback. Remedy: Add the model to the tenant's `--tenant-models` first, or send
         * `revoke`. */
        gv_response_error(response, 400, "tenant_locked_out",
                          "%s, or give --revoke if that is meant", why);
    }
    return !locks_out;
}

void gv_models_api_edit(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    char why[GV_NAMES_WHY_BYTES];
    uint64_t version_ms;
    json_t *edit = gv_request_json(request, response);
    if (edit == NULL || !has_known_members(edit, response) || !is_switch(edit, "unset", response) ||
        !is_switch(edit, "force", response) || !is_switch(edit, "revoke", response) ||
        !spares_tenants(parts, edit, response)) {
        json_decref(edit);
        return;
    }
    enum gv_err err = gv_mesh_edit_rule(parts->mesh, edit, &version_ms, why);
    if (err == GV_EINVAL) {
        /* Error rule_refused: A rule for a model name is not valid: it has an unknown target, makes
         * a cycle, or exceeds a limit. Remedy: Correct what the message names. */
        gv_response_error(response, 400, "rule_refused", "%s", why);
    } else if (err != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "%s", why);
    } else {
        const char *name = json_string_value(json_object_get(edit, "name"));
        const char *status = json_is_true(json_object_get(edit, "unset")) ? "unset" : "set";
        /* Event: An operator has set or unset the rule for a model name at this node. */
        gv_log(GV_LOG_INFO, "models.edited", GV_STR("name", name), GV_STR("status", status));
        gv_response_json(response, 200,
                         json_pack("{s:s, s:s, s:I, s:s*}", "name", name, "status", status,
                                   "version_ms", (json_int_t)version_ms, "warning",
                                   why[0] != '\0' ? why : NULL));
    }
    json_decref(edit);
}
