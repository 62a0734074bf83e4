/*
 * routes.c - the table of all paths that admin serves, with their handlers, who may call them,
 * and what a tenant is charged for them.
 *
 * tools/reference makes the OpenAPI document from this table. It fails until a new row is described
 * in tools/generators/admin/.
 */
#include "admin/api/model_lists_api.h"
#include "admin/api/openapi.h"
#include "admin/api/providers_api.h"
#include "admin/api/queue_state.h"
#include "admin/api/rl_api.h"
#include "admin/api/rollouts_api.h"
#include "admin/audit.h"
#include "admin/auth.h"
#include "admin/dashboard/dashboard.h"
#include "admin/doctor/doctor.h"
#include "admin/fan_out.h"
#include "admin/sessions/sessions_api.h"
#include "grapevine/admin/server.h"
#include "grapevine/api/path.h"
#include "grapevine/mesh/view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct route {
    enum gv_method method;
    const char *path; /* "{id}" stands for one segment, a trailing "{path}" for one or more */
    struct gv_route_rule rule;
    gv_handler_fn handle;
    gv_fan_out_handler_fn fan_out; /* in place of `handle`, when workers must be asked */
};

#define LOCAL(name, path, need, charge, handler)                                                   \
    {GV_METHOD_##name, path, {GV_AUTH_##need, GV_CHARGE_##charge}, handler, NULL}
#define FAN_OUT(name, path, need, charge, handler)                                                 \
    {GV_METHOD_##name, path, {GV_AUTH_##need, GV_CHARGE_##charge}, NULL, handler}

static const struct route routes[] = {
    LOCAL(GET, "/metrics", METRICS, FREE, gv_metrics_api_get),
    LOCAL(GET, "/health", NOTHING, FREE, gv_info_api_alive),
    LOCAL(GET, "/liveness", NOTHING, FREE, gv_info_api_alive),
    LOCAL(GET, "/readiness", NOTHING, FREE, gv_info_api_readiness),
    LOCAL(GET, "/v1/models", ANY_KEY, FREE, gv_info_api_models),
    LOCAL(GET, "/v1/models/{path}", ANY_KEY, FREE, gv_info_api_model),
    FAN_OUT(GET, "/get_model_info", ANY_KEY, REQUEST, gv_engine_api_model_info),
    FAN_OUT(GET, "/get_server_info", ANY_KEY, REQUEST, gv_engine_api_server_info),
    FAN_OUT(GET, "/health_generate", NOTHING, FREE, gv_engine_api_health_generate),
    FAN_OUT(POST, "/flush_cache", CHANGE, FREE, gv_engine_api_flush),
    FAN_OUT(GET, "/get_loads", READ, FREE, gv_engine_api_loads),
    FAN_OUT(GET, "/engine_metrics", METRICS, FREE, gv_engine_metrics_api_get),
    LOCAL(GET, "/workers", READ, FREE, gv_workers_api_list),
    LOCAL(POST, "/workers", CHANGE, FREE, gv_workers_api_add),
    LOCAL(GET, "/workers/{id}", READ, FREE, gv_workers_api_get),
    LOCAL(PUT, "/workers/{id}", CHANGE, FREE, gv_workers_api_replace),
    LOCAL(PATCH, "/workers/{id}", CHANGE, FREE, gv_workers_api_change),
    LOCAL(DELETE, "/workers/{id}", CHANGE, FREE, gv_workers_api_remove),
    LOCAL(POST, "/add_worker", CHANGE, FREE, gv_legacy_workers_api_add),
    LOCAL(POST, "/remove_worker", CHANGE, FREE, gv_legacy_workers_api_remove),
    LOCAL(GET, "/list_workers", READ, FREE, gv_legacy_workers_api_list),
    FAN_OUT(GET, "/v1/rl/workers", READ, FREE, gv_rl_api_describe),
    FAN_OUT(GET, "/v1/rl/workers/{id}", READ, FREE, gv_rl_api_describe),
    FAN_OUT(GET, "/v1/rl/workers/{id}/engine/{path}", CHANGE, FREE, gv_rl_api_call_one),
    FAN_OUT(POST, "/v1/rl/workers/{id}/engine/{path}", CHANGE, FREE, gv_rl_api_call_one),
    FAN_OUT(GET, "/v1/rl/engine/{path}", CHANGE, FREE, gv_rl_api_call_selected),
    FAN_OUT(POST, "/v1/rl/engine/{path}", CHANGE, FREE, gv_rl_api_call_selected),
    FAN_OUT(POST, "/finish_session", CHANGE, FREE, gv_rollouts_api_finish_session),
    LOCAL(POST, GV_FINISH_SESSION_PATH, CHANGE, FREE, gv_rollouts_api_finish_session_here),
    LOCAL(POST, GV_ABORT_WAITING_PATH, CHANGE, FREE, gv_rollouts_api_abort_here),
    LOCAL(GET, "/grapevine/v1/status", READ, FREE, gv_cluster_api_status),
    LOCAL(GET, "/grapevine/v1/nodes", READ, FREE, gv_cluster_api_nodes),
    LOCAL(POST, "/grapevine/v1/nodes/forget", CHANGE, FREE, gv_cluster_api_forget),
    LOCAL(GET, "/grapevine/v1/workers", READ, FREE, gv_cluster_api_workers),
    LOCAL(PUT, "/grapevine/v1/drained/{id}", CHANGE, FREE, gv_workers_api_drain),
    LOCAL(DELETE, "/grapevine/v1/drained/{id}", CHANGE, FREE, gv_workers_api_drain),
    LOCAL(GET, "/grapevine/v1/trees", READ, FREE, gv_cluster_api_trees),
    LOCAL(GET, "/grapevine/v1/queues", READ, FREE, gv_queue_state_get),
    LOCAL(GET, "/grapevine/v1/tenants", READ, FREE, gv_tenants_api_get),
    LOCAL(GET, "/grapevine/v1/providers", READ, FREE, gv_providers_api_get),
    LOCAL(GET, "/grapevine/v1/sessions", READ, FREE, gv_sessions_api_list),
    LOCAL(GET, "/grapevine/v1/sessions/{id}", READ, FREE, gv_sessions_api_get),
    LOCAL(GET, "/grapevine/v1/digest", READ, FREE, gv_cluster_api_digest),
    LOCAL(GET, "/grapevine/v1/doctor", READ, FREE, gv_doctor_check_node),
    FAN_OUT(POST, "/grapevine/v1/doctor", READ, FREE, gv_doctor_try_engines),
    LOCAL(GET, "/grapevine/v1/keys", READ, FREE, gv_keys_api_list),
    LOCAL(POST, "/grapevine/v1/keys/install", CHANGE, FREE, gv_keys_api_install),
    LOCAL(POST, "/grapevine/v1/keys/use", CHANGE, FREE, gv_keys_api_use),
    LOCAL(POST, "/grapevine/v1/keys/retire", CHANGE, FREE, gv_keys_api_retire),
    LOCAL(GET, "/grapevine/v1/config", READ, FREE, gv_config_api_get),
    LOCAL(POST, "/grapevine/v1/reload", CHANGE, FREE, gv_config_api_reload),
    LOCAL(GET, "/grapevine/v1/models", READ, FREE, gv_models_api_list),
    LOCAL(POST, "/grapevine/v1/models", CHANGE, FREE, gv_models_api_edit),
    LOCAL(GET, "/grapevine/v1/settings", READ, FREE, gv_settings_api_list),
    LOCAL(PUT, "/grapevine/v1/settings/{id}", CHANGE, FREE, gv_settings_api_put),
    LOCAL(DELETE, "/grapevine/v1/settings/{id}", CHANGE, FREE, gv_settings_api_delete),
    LOCAL(POST, "/grapevine/v1/explain", READ, FREE, gv_explain_api_run),
    FAN_OUT(GET, "/grapevine/v1/overview", READ, FREE, gv_dashboard_overview),
    LOCAL(GET, GV_LOCAL_REPORT_PATH, READ, FREE, gv_dashboard_report),
    LOCAL(GET, "/grapevine/v1/openapi.json", NOTHING, FREE, gv_openapi_get),
    LOCAL(GET, "/grapevine/dashboard", NOTHING, FREE, gv_dashboard_file),
    LOCAL(GET, "/grapevine/dashboard.css", NOTHING, FREE, gv_dashboard_file),
    LOCAL(GET, "/grapevine/dashboard.js", NOTHING, FREE, gv_dashboard_file),
    LOCAL(GET, "/grapevine/dashboard/{id}", NOTHING, FREE, gv_dashboard_file),
};

/* Any path of engines that goes to all workers. */
static const struct route all_workers = FAN_OUT(POST, "", CHANGE, FREE, gv_all_workers_api_ask);

/* Ollama's lists of models, which the data port merges from all workers. */
static const struct route model_lists =
    FAN_OUT(GET, "", INFERENCE, REQUEST, gv_model_lists_api_get);

/* llama.cpp's other name for /v1/models, where the data port cannot leave it to one engine. */
static const struct route short_model_list = LOCAL(GET, "", INFERENCE, FREE, gv_info_api_models);

/* NULL: the request is for no list of models that the data port may hand over. */
static const struct route *find_model_list(enum gv_method method, const char *path)
{
    if (gv_path_is_short_model_list(method, gv_slice_text(path))) {
        return &short_model_list;
    }
    return gv_path_is_model_list(method, gv_slice_text(path)) ? &model_lists : NULL;
}

static bool matches(const struct route *route, const char *path)
{
    const char *form = route->path;
    while (*form != '\0' && *path != '\0') {
        if (strcmp(form, "{path}") == 0) {
            return true;
        }
        if (*form == '{' && *path != '/') {
            form += strlen("{id}");
            path += strcspn(path, "/");
        } else if (*form++ != *path++) {
            return false;
        }
    }
    return *form == '\0' && *path == '\0';
}

/* ?node=NAME says which node a request is meant for. A load balancer, or an address that has passed
 * to another node, may deliver it elsewhere, where it must change nothing. Names repeat from
 * cluster to cluster, so &boot_id=N names the very process that the caller's cluster knows. */
static bool is_meant_for_us(const struct gv_admin_parts *parts,
                            const struct gv_admin_request *request, struct gv_response *response)
{
    const char *own = parts->shared->node_name;
    char text[GV_NODE_NAME_MAX];
    uint64_t boot_id;
    if (strncmp(request->path, "/grapevine/", 11) != 0) {
        return true;
    }
    if (gv_request_parameter(request, "node", text, sizeof text) && strcmp(text, own) != 0) {
        /* Error WRONG_NODE: The request has `?node=NAME` or `?boot_id=N` and has reached another
         * node. Nothing was changed. Remedy: Send it to the address of the node that it names. */
        gv_response_error(response, 421, "WRONG_NODE", "this is node %s, not %s", own, text);
        return false;
    }
    if (gv_request_parameter(request, "boot_id", text, sizeof text) &&
        (!gv_slice_to_u64(gv_slice_text(text), &boot_id) ||
         boot_id != gv_mesh_shown_boot_id(gv_mesh_boot_id(parts->mesh)))) {
        gv_response_error(response, 421, "WRONG_NODE",
                          "this is another node named %s: it is of another cluster, or has "
                          "restarted and not joined yet",
                          own);
        return false;
    }
    return true;
}

static struct gv_fan_out *call_handler(const struct route *route,
                                       const struct gv_admin_parts *parts,
                                       const struct gv_admin_request *request,
                                       struct gv_response *response)
{
    if (!is_meant_for_us(parts, request, response)) {
        return NULL;
    }
    if (route->fan_out != NULL) {
        return route->fan_out(parts, request, response);
    }
    route->handle(parts, request, response);
    return NULL;
}

/* Check the API key and call the handler. Changes are written to the audit log, refused ones too.
 */
static struct gv_fan_out *serve(const struct route *route, const struct gv_admin_parts *parts,
                                const struct gv_admin_request *request,
                                struct gv_response *response)
{
    bool is_admitted = gv_auth_admit(parts, request, route->rule.need, response);
    if (route->rule.need != GV_AUTH_CHANGE) {
        return is_admitted ? call_handler(route, parts, request, response) : NULL;
    }
    struct gv_audit audit;
    gv_audit_init(&audit, parts, request, is_admitted);
    struct gv_fan_out *fan_out = is_admitted ? call_handler(route, parts, request, response) : NULL;
    if (fan_out == NULL) {
        gv_audit_write(&audit, response);
    } else {
        fan_out->audit = audit;
    }
    return fan_out;
}

/* The route of a request; NULL: none. `*is_known`: the path has one for another method. */
static const struct route *find_route(enum gv_method method, const char *path, bool *is_known)
{
    *is_known = false;
    method = method == GV_METHOD_HEAD ? GV_METHOD_GET : method;
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        if (matches(&routes[i], path)) {
            *is_known = true;
            if (routes[i].method == method) {
                return &routes[i];
            }
        }
    }
    return NULL;
}

/* The same, with paths that only engines have. */
static const struct route *find_any_route(enum gv_method method, const char *path, bool *is_known)
{
    char normal[GV_PATH_BYTES_MAX];
    const struct route *route = find_route(method, path, is_known);
    if (*is_known || !gv_path_normalise(gv_slice_text(path), normal) ||
        gv_path_reach(method, normal) == GV_PATH_ONE) {
        return route;
    }
    return &all_workers;
}

/* For the Allow field of a 405: the methods that `path` has. */
static void list_methods(const char *path, char *text, size_t size)
{
    size_t len = 0;
    for (size_t i = 0; i < sizeof routes / sizeof routes[0] && len < size; i++) {
        if (matches(&routes[i], path)) {
            len += (size_t)snprintf(text + len, size - len, "%s%s%s", len > 0 ? ", " : "",
                                    gv_method_name(routes[i].method),
                                    routes[i].method == GV_METHOD_GET ? ", HEAD" : "");
        }
    }
}

struct gv_fan_out *gv_routes_handle(const struct gv_admin_parts *parts,
                                    const struct gv_admin_request *request,
                                    struct gv_response *response)
{
    bool is_known;
    const struct route *route = find_any_route(request->method, request->path, &is_known);
    if (gv_dashboard_redirect(request, response)) {
        return NULL;
    }
    const struct route *list = find_model_list(request->method, request->path);
    if (request->is_from_data_port && list != NULL) {
        route = list;
    }
    if (route == NULL) {
        list_methods(request->path, response->allow, sizeof response->allow);
        gv_response_problem(response, is_known ? GV_PROBLEM_BAD_METHOD : GV_PROBLEM_NO_ROUTE,
                            "%.200s", request->path);
        return NULL;
    }
    return serve(route, parts, request, response);
}

/* Paths below the router's own are its own, too, so that a mistyped one never reaches an engine. */
bool gv_admin_has_route(const char *path)
{
    bool is_known;
    (void)find_route(GV_METHOD_GET, path, &is_known);
    return is_known || strncmp(path, "/grapevine/", 11) == 0 || strncmp(path, "/workers/", 9) == 0;
}

/* A method that a path lacks has the rule of its GET, so that the caller gets a 405. Only those who
 * may read learn which other paths there are. */
struct gv_route_rule gv_admin_rule_of(enum gv_method method, const char *path)
{
    const struct route *list = find_model_list(method, path);
    if (list != NULL) {
        return list->rule;
    }
    bool is_known;
    const struct route *route = find_any_route(method, path, &is_known);
    if (route != NULL) {
        return route->rule;
    }
    route = find_route(GV_METHOD_GET, path, &is_known);
    return (struct gv_route_rule){route != NULL ? route->rule.need : GV_AUTH_READ, GV_CHARGE_FREE};
}

bool gv_admin_takes_body(enum gv_method method, const char *path)
{
    bool is_known;
    const struct route *route = find_any_route(method, path, &is_known);
    return route != NULL && route->method != GV_METHOD_GET;
}

bool gv_admin_asks_workers(enum gv_method method, const char *path)
{
    bool is_known;
    const struct route *route = find_route(method, path, &is_known);
    return route != NULL && (route->fan_out != NULL || route->handle == gv_info_api_models ||
                             route->handle == gv_info_api_model);
}

bool gv_routes_reads_body(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request)
{
    if (!gv_admin_takes_body(request->method, request->path)) {
        return false;
    }
    bool is_known;
    struct gv_response refusal;
    gv_response_init(&refusal);
    const struct route *route = find_any_route(request->method, request->path, &is_known);
    bool is_admitted = gv_auth_admit(parts, request, route->rule.need, &refusal);
    gv_response_deinit(&refusal);
    return is_admitted;
}

bool gv_routes_is_probe(const char *path)
{
    return strcmp(path, "/health") == 0 || strcmp(path, "/liveness") == 0 ||
           strcmp(path, "/readiness") == 0;
}
