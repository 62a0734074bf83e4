/*
 * node_checks.c - the findings that need no request to an engine. vinectl asks every node for them,
 * because nodes can differ in their keys and networks.
 */
#include "admin/api/providers_api.h"
#include "admin/doctor/doctor.h"
#include "admin/observers/observers.h"
#include "grapevine/admin/discovery.h"
#include "grapevine/config/limit_rules.h"
#include "grapevine/config/tenant.h"
#include "grapevine/proxy/access/lockouts.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/workers/loopback.h"

#include <stdio.h>

static void add(void *owner, enum gv_finding_id problem, const char *subject, const char *detail)
{
    struct gv_findings *findings = owner;
    gv_observe(findings->memory, &findings->observations, problem, subject, detail);
}

/* A worker that wants a key stays ready if clients may bring that key. Only its reason shows it. */
static void check_workers(struct gv_load_table *load, const struct gv_registry_view *view,
                          struct gv_findings *findings)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->state == GV_WORKER_DRAINING) {
            continue;
        }
        if (strstr(worker->reason, "API key") != NULL) {
            add(findings, GV_FINDING_KEY, worker->url,
                gv_worker_key(worker)[0] != '\0' ? GV_DETAIL_REFUSES_KEY : GV_DETAIL_LACKS_KEY);
        } else if (gv_outlier_get(load, worker->index).is_frozen) {
            add(findings, GV_FINDING_FROZEN, worker->url, "");
        } else if (gv_worker_is_loopback_only(worker)) {
            add(findings, GV_FINDING_LOOPBACK_ONLY, worker->url, "");
        } else if (worker->state != GV_WORKER_READY) {
            add(findings, GV_FINDING_NOT_READY, worker->url,
                worker->reason[0] != '\0' ? worker->reason : gv_worker_state_name(worker->state));
        }
    }
}

/* A request to a provider costs money, so only what it has answered to clients is reported. */
static void check_providers(const struct gv_providers *providers, struct gv_findings *findings)
{
    for (uint32_t i = 0; i < gv_providers_model_count(providers); i++) {
        const struct gv_provider_model *model = providers->models[i];
        enum gv_provider_pause pause = gv_provider_condition(model, gv_clock_wall_ms()).pause;
        if (pause == GV_PAUSE_NO_CREDIT || pause == GV_PAUSE_REFUSED) {
            add(findings, GV_FINDING_PROVIDER, model->name,
                pause == GV_PAUSE_NO_CREDIT ? GV_DETAIL_NO_CREDIT : GV_DETAIL_PROVIDER_REFUSES);
        }
        struct gv_provider_rejections rejections =
            gv_provider_rejections(model, gv_clock_wall_ms());
        if (rejections.rejected_count > 0) {
            json_t *detail = gv_providers_sum_up_rejections(model, &rejections);
            add(findings, GV_FINDING_PROVIDER_REJECTS, model->name,
                detail != NULL ? json_string_value(detail) : "");
            json_decref(detail);
        }
    }
}

/* ---- limits ---- */

/* The names of all models, as the keys of a new object. NULL: a worker may serve any model. */
static json_t *list_models(const struct gv_registry_view *view)
{
    json_t *models = json_object();
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->model_count == 0) {
            json_decref(models);
            return NULL;
        }
        for (uint32_t m = 0; m < worker->model_count; m++) {
            json_object_set_new_nocheck(models, worker->models[m], json_true());
        }
    }
    for (uint32_t i = 0; i < gv_providers_model_count(view->providers); i++) {
        json_object_set_new_nocheck(models, view->providers->models[i]->name, json_true());
    }
    return models;
}

static bool has_model(const struct gv_limit_rule *rule, json_t *models)
{
    const char *name;
    json_t *value;
    if (json_object_size(models) == 0 || json_object_get(models, rule->model) != NULL) {
        return true;
    }
    json_object_foreach(models, name, value)
    {
        if (rule->is_prefix && gv_slice_starts_with(gv_slice_text(name), rule->model)) {
            return true;
        }
    }
    return false;
}

/* The names that a limit can have to reach a caller with a key, as the keys of a new object. */
static json_t *list_tenants(const struct gv_config *config)
{
    json_t *tenants = json_object();
    for (size_t i = 0; i < config->tenant_api_keys.count; i++) {
        char name[GV_TENANT_NAME_MAX];
        struct gv_slice key;
        if (gv_tenant_key_parse(config->tenant_api_keys.items[i], name, &key)) {
            json_object_set_new_nocheck(tenants, name, json_true());
            json_object_set_new(tenants, GV_LIMIT_DEFAULT, json_true());
        }
    }
    return tenants;
}

static void check_limits(const struct gv_config *config, const struct gv_registry_view *view,
                         struct gv_findings *findings)
{
    json_t *models = list_models(view);
    json_t *tenants = list_tenants(config);
    char last[GV_TENANT_NAME_MAX + GV_LIMIT_MODEL_MAX + 32] = "";
    for (size_t i = 0; i < config->limit_rule_count; i++) {
        const struct gv_limit_rule *rule = &config->limit_rules[i];
        enum gv_finding_id problem = GV_FINDING_LIMIT_WITHOUT_TENANT;
        char subject[sizeof last];
        if (!gv_tenant_can_be_named(config) && json_object_get(tenants, rule->tenant) == NULL) {
            (void)snprintf(subject, sizeof subject, "tenant %s", rule->tenant);
        } else if (!has_model(rule, models)) {
            problem = GV_FINDING_LIMIT_WITHOUT_MODEL;
            (void)snprintf(subject, sizeof subject, "tenant %s, model %s%s", rule->tenant,
                           rule->model, rule->is_prefix ? "*" : "");
        } else {
            continue;
        }
        if (strcmp(subject, last) != 0) { /* the rules are sorted, and each unit has its own */
            add(findings, problem, subject, "");
            memcpy(last, subject, strlen(subject) + 1);
        }
    }
    json_decref(tenants);
    json_decref(models);
}

/* ---- allowlists ---- */

static void check_refusals(const struct gv_config *config, const struct gv_registry_view *view,
                           struct gv_findings *findings)
{
    struct gv_lockout recent[GV_LOCKOUTS_MAX];
    uint32_t count = gv_lockouts_recent(gv_clock_us() / 1000, recent);
    for (const struct gv_lockout *at = recent; at < recent + count; at++) {
        struct gv_allowlist list = gv_allowlist_of(config, gv_slice_text(at->tenant));
        char detail[GV_TENANT_NAME_MAX + 32];
        (void)snprintf(detail, sizeof detail, "tenant %.*s has asked for it", GV_TENANT_NAME_MAX,
                       at->tenant);
        if (gv_lockout_holds(&list, view, at->name)) {
            add(findings, GV_FINDING_LOCKED_OUT, at->name, detail);
        }
    }
}

/* A name that some tenants cannot use may be another team's, and is worth only a note. One that
 * no caller can use is a fault. */
static void check_name(const struct gv_config *config, const struct gv_registry_view *view,
                       const char *name, struct gv_findings *findings)
{
    bool has_user = config->api_keys.count > 0 || config->tenant_api_keys.count == 0;
    struct gv_slice excluded = {};
    for (size_t i = 0; i < config->allowlist_count && !(has_user && excluded.len > 0); i++) {
        struct gv_slice tenant = gv_allowlist_tenant(config, i);
        struct gv_allowlist list = gv_allowlist_of(config, tenant);
        if (!gv_lockout_holds(&list, view, name)) {
            has_user = true;
        } else if (excluded.len == 0) {
            excluded = tenant;
        }
    }
    if (excluded.len > 0) {
        char detail[GV_TENANT_NAME_MAX + 32];
        (void)snprintf(detail, sizeof detail, "for example, not tenant %.*s", (int)excluded.len,
                       (const char *)excluded.data);
        add(findings, has_user ? GV_FINDING_NOT_FOR_ALL : GV_FINDING_LOCKED_OUT, name,
            has_user ? detail : GV_DETAIL_NO_TENANT);
    }
}

void gv_doctor_check_node(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    const struct gv_proxy_shared *shared = parts->shared;
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    struct gv_findings findings = {.memory = &response->memory};
    if (view->count == 0 && gv_providers_model_count(view->providers) == 0) {
        add(&findings, GV_FINDING_NO_WORKERS, shared->node_name, "");
    }
    gv_discovery_diagnose(parts->discovery, add, &findings);
    gv_findings_diagnose_ports(shared, view, add, &findings);
    gv_findings_diagnose_ranks(shared, view, add, &findings);
    check_workers(shared->load, view, &findings);
    check_providers(view->providers, &findings);
    check_limits(shared->config, view, &findings);
    check_refusals(shared->config, view, &findings);
    for (uint32_t i = 0; i < gv_names_count(view->names); i++) {
        check_name(shared->config, view, gv_names_get(view->names, i)->name, &findings);
    }
    gv_registry_release(shared->registry, view);
    const struct gv_report_node_check report = {.responder.node = shared->node_name,
                                                .findings = findings.observations};
    GV_RESPOND(response, 200, node_check, &report);
}
