/*
 * auth.c - reads the Authorization header and compares its key with the configured ones.
 */
#include "admin/auth.h"
#include "admin/csrf.h"

#include "grapevine/base/assert.h"
#include "grapevine/config/control.h"
#include "grapevine/crypto/token.h"
#include "grapevine/http/head.h"
#include "grapevine/proxy/tenants.h"
#include <string.h>

/* The key that the request shows, maybe an empty one; false: it shows none. */
static bool read_bearer(const struct gv_admin_request *request, struct gv_slice *given)
{
    *given = gv_head_bearer(gv_slice_text(request->authorization));
    return given->data != NULL;
}

static bool is_client_key(const struct gv_admin_parts *parts, struct gv_slice given)
{
    const struct gv_api_key *key = gv_tenants_find_key(parts->shared->tenants, given);
    return key != NULL && key->tenant == NULL;
}

static bool is_tenant_key(const struct gv_admin_parts *parts, struct gv_slice given)
{
    const struct gv_tenants *tenants = parts->shared->tenants;
    return tenants != NULL && gv_tenants_find(tenants, given) != NULL;
}

/* Do clients need a key for inference? */
static bool are_clients_checked(const struct gv_admin_parts *parts)
{
    const struct gv_proxy_shared *shared = parts->shared;
    return shared->config->api_keys.count > 0 || shared->tenants != NULL;
}

static void refuse_without_key(struct gv_response *response)
{
    response->authenticate = "Bearer realm=\"control-plane\"";
    gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED,
                        "a control-plane key is needed: 'Authorization: Bearer KEY'");
}

static bool admit_operator(const struct gv_config *config, const struct gv_admin_request *request,
                           enum gv_auth_need need, struct gv_auth_caller *caller,
                           struct gv_response *response)
{
    struct gv_slice given;
    struct gv_control_key key;
    if (!read_bearer(request, &given)) {
        refuse_without_key(response);
        return false;
    }
    if (!gv_control_key_find(&config->control_keys, given, &key)) {
        gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED, "Invalid authentication token");
        return false;
    }
    caller->id = key.id;
    caller->name = key.name;
    if (need == GV_AUTH_CHANGE && key.role != GV_CONTROL_ADMIN) {
        gv_response_problem(response, GV_PROBLEM_FORBIDDEN,
                            "Admin role required for control plane access; the role user may only "
                            "read");
        return false;
    }
    return true;
}

static void refuse_bearer(const struct gv_admin_request *request, struct gv_response *response)
{
    gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED,
                        "%.200s needs 'Authorization: Bearer KEY'", request->path);
}

/* Any key of this node lets its owner see models; so does none. */
static bool admit_to_models(const struct gv_admin_parts *parts,
                            const struct gv_admin_request *request, struct gv_response *response)
{
    const struct gv_config *config = parts->shared->config;
    struct gv_slice given;
    struct gv_control_key key;
    if (!are_clients_checked(parts) || !read_bearer(request, &given) ||
        is_client_key(parts, given) || is_tenant_key(parts, given) ||
        gv_control_key_find(&config->control_keys, given, &key)) {
        return true;
    }
    gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED, "%.200s", request->path);
    return false;
}

struct gv_allowlist gv_auth_allowlist(const struct gv_admin_parts *parts,
                                      const struct gv_admin_request *request)
{
    const struct gv_config *config = parts->shared->config;
    struct gv_slice given;
    bool has_bearer = read_bearer(request, &given); /* admit_to_models() has refused a wrong one */
    if (request->has_key || !are_clients_checked(parts)) {
        return gv_allowlist_of(config, request->tenant);
    }
    if (!has_bearer) {
        return gv_allowlist_default(config);
    }
    const struct gv_tenant *tenant = gv_tenants_find(parts->shared->tenants, given);
    return gv_allowlist_of(config, tenant != NULL ? gv_slice_text(tenant->name) : request->tenant);
}

static bool admit_to_metrics(const struct gv_admin_parts *parts,
                             const struct gv_admin_request *request, struct gv_response *response)
{
    const struct gv_config *config = parts->shared->config;
    bool needs_key = request->is_from_data_port
                         ? are_clients_checked(parts)
                         : parts->shared->config->prometheus_require_key != 0;
    struct gv_slice given;
    struct gv_control_key key;
    if (!needs_key) {
        return true;
    }
    if (!read_bearer(request, &given)) {
        refuse_bearer(request, response);
        return false;
    }
    if (is_client_key(parts, given) || gv_control_key_find(&config->control_keys, given, &key)) {
        return true;
    }
    if (is_tenant_key(parts, given)) {
        gv_response_problem(response, GV_PROBLEM_FORBIDDEN,
                            "metrics name all tenants; they need an --api-key or the key of an "
                            "operator");
    } else {
        refuse_bearer(request, response);
    }
    return false;
}

bool gv_auth_admit(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                   enum gv_auth_need need, struct gv_auth_caller *caller,
                   struct gv_response *response)
{
    const struct gv_config *config = parts->shared->config;
    *caller = (struct gv_auth_caller){.id = gv_slice_of(NULL, 0), .name = gv_slice_of(NULL, 0)};
    if (need == GV_AUTH_NOTHING) {
        return true;
    }
    if (need == GV_AUTH_NO_WRONG) {
        return admit_to_models(parts, request, response);
    }
    if (need == GV_AUTH_METRICS) {
        return admit_to_metrics(parts, request, response);
    }
    if (config->control_keys.count > 0) {
        return admit_operator(config, request, need, caller, response);
    }
    if (!are_clients_checked(parts)) {
        return need != GV_AUTH_CHANGE || gv_csrf_admit(parts->shared->config, request, response);
    }
    struct gv_slice given;
    if (read_bearer(request, &given) && is_client_key(parts, given)) {
        return true;
    }
    refuse_bearer(request, response);
    return false;
}
