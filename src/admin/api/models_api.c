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
static void add_need(struct gv_report_memory *memory, const struct gv_demand *demand,
                     struct gv_report_known_model *model)
{
    struct gv_report_model_supply *supply = &model->supply;
    for (unsigned pool = 0; pool < GV_POOL_COUNT; pool++) {
        const struct gv_need *need =
            gv_demand_find(demand, (enum gv_pool)pool, gv_slice_text(model->name));
        if (need != NULL) {
            supply->engines_needed = gv_known_count(supply->engines_needed.value + need->engines);
        }
    }
    struct gv_report_ttft_estimate estimate;
    if (gv_targets_estimate(demand, model->name, &estimate)) {
        supply->ttft_estimate = GV_REPORT_COPY(memory, &estimate);
    }
}

/* An item for each model of each worker, and for each model that has lost its workers. */
static struct gv_report_known_model_list list_models(struct gv_report_memory *memory,
                                                     struct gv_registry *registry,
                                                     const struct gv_registry_view *view)
{
    struct gv_report_known_model_list models = {};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        for (uint32_t j = 0; j < worker->model_count; j++) {
            const struct gv_report_known_model model = {
                .name = worker->models[j],
                .supply = {.workers = 1, .ready = worker->state == GV_WORKER_READY}};
            GV_REPORT_APPEND(memory, &models, &model);
        }
    }
    struct gv_departed_models *departed = gv_registry_departed_models(registry);
    char name[GV_WORKER_MODEL_MAX];
    enum gv_pool pool;
    for (size_t at = 0; gv_departed_models_next(departed, &at, &pool, name);) {
        GV_REPORT_APPEND(memory, &models,
                         &(struct gv_report_known_model){.name = gv_report_string(memory, name)});
    }
    return models;
}

void gv_models_api_list(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    (void)request;
    struct gv_report_memory *memory = &response->memory;
    struct gv_registry *registry = parts->shared->registry;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    struct gv_report_models all = {.node = parts->shared->node_name,
                                   .models = list_models(memory, registry, view),
                                   .rules = gv_mesh_model_rules(parts->mesh, memory)};
    all = GV_REPORT_JOIN(memory, models, &all);
    GV_EACH (model, all.models) {
        add_need(memory, parts->demand, model);
    }
    GV_RESPOND(response, 200, models, &all);
    gv_registry_release(registry, view);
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
        const struct gv_report_rule_change change = {
            .name = json_string_value(json_object_get(edit, "name")),
            .status = json_is_true(json_object_get(edit, "unset")) ? "unset" : "set",
            .version_ms = version_ms,
            .warning = why[0] != '\0' ? why : nullptr};
        /* Event: An operator has set or unset the rule for a model name at this node. */
        gv_log(GV_LOG_INFO, "models.edited", GV_STR("name", change.name),
               GV_STR("status", change.status));
        GV_RESPOND(response, 200, rule_change, &change);
    }
    json_decref(edit);
}
