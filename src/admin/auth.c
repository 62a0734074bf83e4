/* auth.c - see auth.h. */
#include "admin/auth.h"

#define OWN_KEY "the one in " GV_OPERATOR_KEY_FILE " in the node's state directory"

/* What a caller without an operator's key must do, as the end of the message. */
static const char *advice_for(const struct gv_config *config, const struct gv_principal *principal,
                              enum gv_auth_need need)
{
    if (principal->role == GV_ROLE_TENANT || principal->is_named_tenant) {
        return "; a tenant cannot use it";
    }
    if (need == GV_AUTH_METRICS) {
        return "; give scrapers a key of the role user in --control-plane-api-keys-file";
    }
    if (principal->origin == GV_FROM_PAGE) {
        return "; a web page always needs one";
    }
    if (principal->origin == GV_FROM_LOOPBACK_BY_NAME && !config->has_api_keys &&
        config->admin_access_mode == GV_ADMIN_ACCESS_LOCAL) {
        return "; without one, call the node as localhost or by its IP address";
    }
    return "; --admin-access clients lets clients administer too";
}

static void refuse_operator(const struct gv_config *config, const struct gv_admin_request *request,
                            enum gv_auth_need need, struct gv_response *response)
{
    /* With a 401, the other node would try its caller's key. */
    if (gv_slice_starts_with(gv_slice_text(request->key), GV_QUERY_KEY_PREFIX)) {
        gv_response_problem(response, GV_PROBLEM_FORBIDDEN,
                            "the query has expired, or is signed for another node or key ring");
        return;
    }
    bool is_anonymous = request->principal.role == GV_ROLE_ANONYMOUS;
    response->authenticate = is_anonymous ? "Bearer realm=\"control-plane\"" : NULL;
    gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED,
                        "%sthis path needs an operator's key, such as " OWN_KEY "%s",
                        is_anonymous ? "" : "Invalid authentication token: ",
                        advice_for(config, &request->principal, need));
}

/* vinectl needs the key for the other nodes even if this one asks for none. It is not told of it
 * after a wrong key, or one of a lesser operator or a tenant, since its user has meant that one. */
static void name_key_file(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, bool is_granted,
                          struct gv_response *response)
{
    const struct gv_principal *principal = &request->principal;
    bool is_outdated = principal->role == GV_ROLE_UNKNOWN &&
                       gv_slice_starts_with(gv_slice_text(request->key), GV_OPERATOR_KEY_PREFIX);
    bool lacks_key = principal->role == GV_ROLE_ANONYMOUS || is_outdated ||
                     (principal->role == GV_ROLE_CLIENT && !is_granted);
    if (principal->local.family != 0 && lacks_key &&
        !gv_own_keys_locate(parts->own_keys, &principal->local, response->key_file,
                            sizeof response->key_file)) {
        response->key_file[0] = '\0';
    }
}

bool gv_auth_admit(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                   enum gv_auth_need need, struct gv_response *response)
{
    const struct gv_config *config = parts->shared->config;
    enum gv_clearance clearance = gv_principal_check(config, &request->principal, need);
    if (gv_auth_is_admin(need)) {
        name_key_file(parts, request, clearance == GV_CLEARANCE_GRANTED, response);
    }
    switch (clearance) {
    case GV_CLEARANCE_GRANTED:
        return true;
    case GV_CLEARANCE_LACKS_KEY:
    case GV_CLEARANCE_NOT_FOR_TENANTS: /* Only paths of engines are refused in this way. */
        gv_response_problem(response, GV_PROBLEM_UNAUTHORIZED, "%.200s", request->path);
        break;
    case GV_CLEARANCE_LACKS_OPERATOR_KEY:
        refuse_operator(config, request, need, response);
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
    return gv_allowlist_of(config, principal->role == GV_ROLE_TENANT
                                       ? gv_slice_text(principal->tenant.name)
                                       : request->tenant);
}
