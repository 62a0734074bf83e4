/* auth.c - see auth.h. */
#include "admin/auth.h"
#include "admin/csrf.h"

static void refuse_operator(const struct gv_admin_request *request, struct gv_response *response)
{
    if (request->principal.role != GV_ROLE_ANONYMOUS) {
        gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED, "Invalid authentication token");
        return;
    }
    response->authenticate = "Bearer realm=\"control-plane\"";
    gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED,
                        "a control-plane key is needed: 'Authorization: Bearer KEY'");
}

bool gv_auth_admit(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                   enum gv_auth_need need, struct gv_response *response)
{
    const struct gv_principal *principal = &request->principal;
    switch (
        gv_principal_check(parts->shared->config, principal, need, request->is_from_data_port)) {
    case GV_CLEARANCE_GRANTED:
        /* A page of another site has no key, so only a node without keys would obey it. */
        return need != GV_AUTH_CHANGE || !gv_principal_is_stranger(principal) ||
               gv_csrf_admit(parts->shared->config, request, response);
    case GV_CLEARANCE_LACKS_KEY:
        gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED, "%.200s%s", request->path,
                            need == GV_AUTH_NO_WRONG ? "" : " needs 'Authorization: Bearer KEY'");
        break;
    case GV_CLEARANCE_LACKS_OPERATOR_KEY:
        refuse_operator(request, response);
        break;
    case GV_CLEARANCE_NOT_FOR_TENANTS:
        gv_response_problem(response, GV_PROBLEM_FORBIDDEN,
                            "metrics name all tenants; they need an --api-key or the key of an "
                            "operator");
        break;
    case GV_CLEARANCE_READ_ONLY:
        gv_response_problem(response, GV_PROBLEM_FORBIDDEN,
                            "Admin role required for control plane access; the role user may only "
                            "read");
        break;
    }
    return false;
}

struct gv_allowlist gv_auth_allowlist(const struct gv_admin_parts *parts,
                                      const struct gv_admin_request *request)
{
    const struct gv_principal *principal = &request->principal;
    const struct gv_config *config = parts->shared->config;
    if (!gv_principal_is_trusted(principal)) {
        return gv_allowlist_default(config);
    }
    return gv_allowlist_of(config, principal->role == GV_ROLE_TENANT
                                       ? gv_slice_text(principal->tenant.name)
                                       : request->tenant);
}
