/* principal.c - see principal.h. */
#include "grapevine/proxy/access/principal.h"

#include "grapevine/config/control.h"
#include "proxy/peer/peer.h"
#include <string.h>

/* Clients of /v1/messages have a header of their own for the key. */
struct gv_slice gv_principal_key(const struct gv_head *head)
{
    struct gv_slice key = gv_head_bearer(gv_head_find(head, "authorization"));
    return key.len > 0 ? key : gv_head_find(head, "x-api-key");
}

bool gv_principal_is_operator_key(const struct gv_config *config, struct gv_slice key)
{
    struct gv_control_key found;
    return gv_control_key_find(&config->control_keys, key, &found);
}

void gv_principal_find(const struct gv_config *config, const struct gv_tenants *tenants,
                       const struct gv_head *head, struct gv_principal *principal)
{
    *principal = (struct gv_principal){
        .role = GV_ROLE_ANONYMOUS, .needs_no_key = config->api_keys.count == 0 && tenants == NULL};
    if (principal->needs_no_key && config->control_keys.count == 0) {
        return;
    }
    struct gv_slice given = gv_principal_key(head);
    if (given.len == 0) {
        /* An empty bearer token is a key that the client has failed to fill in. */
        bool has_scheme = gv_head_bearer(gv_head_find(head, "authorization")).data != NULL;
        principal->role = has_scheme ? GV_ROLE_UNKNOWN : GV_ROLE_ANONYMOUS;
        return;
    }
    const struct gv_api_key *key = gv_tenants_find_key(tenants, given);
    struct gv_control_key control;
    if (key != NULL) {
        principal->role = key->tenant != NULL ? GV_ROLE_TENANT : GV_ROLE_CLIENT;
        memcpy(principal->key_name, key->name, sizeof principal->key_name);
        if (key->tenant != NULL) {
            principal->tenant = *key->tenant;
            gv_peer_take_tenant(config, head, &principal->tenant);
        }
    } else if (gv_control_key_find(&config->control_keys, given, &control)) {
        principal->role = control.role == GV_CONTROL_ADMIN ? GV_ROLE_ADMIN : GV_ROLE_USER;
        principal->operator_id = control.id;
        principal->operator_name = control.name;
    } else {
        principal->role = GV_ROLE_UNKNOWN;
    }
}

static bool is_operator(enum gv_role role)
{
    return role == GV_ROLE_USER || role == GV_ROLE_ADMIN;
}

static enum gv_clearance granted_if(bool has_key)
{
    return has_key ? GV_CLEARANCE_GRANTED : GV_CLEARANCE_LACKS_KEY;
}

static enum gv_clearance check_operator(enum gv_role role, enum gv_auth_need need)
{
    if (!is_operator(role)) {
        return GV_CLEARANCE_LACKS_OPERATOR_KEY;
    }
    return need == GV_AUTH_CHANGE && role != GV_ROLE_ADMIN ? GV_CLEARANCE_READ_ONLY
                                                           : GV_CLEARANCE_GRANTED;
}

enum gv_clearance gv_principal_check(const struct gv_config *config,
                                     const struct gv_principal *principal, enum gv_auth_need need,
                                     bool is_at_data_port)
{
    enum gv_role role = principal->role;
    bool is_open = principal->needs_no_key;
    switch (need) {
    case GV_AUTH_NOTHING:
        return GV_CLEARANCE_GRANTED;
    case GV_AUTH_NO_WRONG:
        return granted_if(is_open || role != GV_ROLE_UNKNOWN);
    case GV_AUTH_INFERENCE:
        return granted_if(is_open || role == GV_ROLE_TENANT || role == GV_ROLE_CLIENT);
    case GV_AUTH_CLIENT:
        return role == GV_ROLE_TENANT ? GV_CLEARANCE_NOT_FOR_TENANTS
                                      : granted_if(is_open || role == GV_ROLE_CLIENT);
    case GV_AUTH_METRICS:
        if (is_at_data_port ? is_open : config->prometheus_require_key == 0) {
            return GV_CLEARANCE_GRANTED;
        }
        return role == GV_ROLE_TENANT ? GV_CLEARANCE_NOT_FOR_TENANTS
                                      : granted_if(role == GV_ROLE_CLIENT || is_operator(role));
    case GV_AUTH_READ:
    case GV_AUTH_CHANGE:
        return config->control_keys.count > 0 ? check_operator(role, need)
                                              : granted_if(is_open || role == GV_ROLE_CLIENT);
    }
    return GV_CLEARANCE_LACKS_KEY;
}
