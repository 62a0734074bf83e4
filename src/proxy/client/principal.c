/* principal.c - see principal.h. */
#include "grapevine/proxy/access/principal.h"

#include "grapevine/config/control.h"
#include "grapevine/crypto/operator_key.h"
#include "grapevine/http/origin.h"
#include "grapevine/proxy/sender.h"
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
    return gv_slice_starts_with(key, GV_OWN_KEY_PREFIX) ||
           gv_control_key_find(&config->control_keys, key, &found);
}

static void find_by_own_key(struct gv_known_keys keys, const struct gv_head *head,
                            struct gv_slice given, struct gv_principal *principal)
{
    principal->role = keys.own_role != NULL && gv_slice_starts_with(given, GV_OWN_KEY_PREFIX)
                          ? keys.own_role(keys.owner, head, given)
                          : GV_ROLE_UNKNOWN;
    if (principal->role != GV_ROLE_UNKNOWN) {
        principal->operator_id = gv_slice_text("own");
        principal->operator_name =
            gv_slice_text(principal->role == GV_ROLE_NODE ? "node" : GV_OPERATOR_KEY_FILE);
    }
}

void gv_principal_find(struct gv_known_keys keys, const struct gv_head *head,
                       struct gv_principal *principal)
{
    const struct gv_config *config = keys.config;
    *principal =
        (struct gv_principal){.role = GV_ROLE_ANONYMOUS,
                              .needs_no_key = config->api_keys.count == 0 && keys.tenants == NULL,
                              .is_named_tenant = gv_sender_named_tenant(config, head).len > 0};
    struct gv_slice given = gv_principal_key(head);
    if (given.len == 0) {
        /* An empty bearer token is a key that the client has failed to fill in. */
        bool has_scheme = gv_head_bearer(gv_head_find(head, "authorization")).data != NULL;
        principal->role = has_scheme ? GV_ROLE_UNKNOWN : GV_ROLE_ANONYMOUS;
        return;
    }
    const struct gv_api_key *key = gv_tenants_find_key(keys.tenants, given);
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
        find_by_own_key(keys, head, given, principal);
    }
}

void gv_principal_locate(struct gv_principal *principal, const struct gv_head *head,
                         const struct gv_addr *peer, const struct gv_addr *local)
{
    bool is_direct = !gv_origin_is_proxied(head);
    bool is_loopback = is_direct && gv_addr_is_loopback(peer);
    struct gv_addr host = *peer;
    host.port = local->port;
    if (gv_origin_is_foreign_page(head)) {
        principal->origin = GV_FROM_PAGE;
        return;
    }
    if (is_loopback) {
        principal->origin =
            gv_origin_has_fixed_host(head) ? GV_FROM_LOOPBACK : GV_FROM_LOOPBACK_BY_NAME;
    }
    if (is_loopback || (is_direct && gv_addr_equal(&host, local))) {
        principal->local = *local;
    }
}

/* ---- clearance ---- */

static bool is_operator(enum gv_role role)
{
    return role == GV_ROLE_USER || role == GV_ROLE_ADMIN || role == GV_ROLE_NODE;
}

static bool is_tenant(const struct gv_principal *principal)
{
    return principal->role == GV_ROLE_TENANT || principal->is_named_tenant;
}

static bool may_infer(const struct gv_principal *principal)
{
    return principal->needs_no_key || principal->role == GV_ROLE_TENANT ||
           principal->role == GV_ROLE_CLIENT;
}

/* Does --admin-access admit the principal without an operator's key? */
static bool is_admitted_by_mode(const struct gv_config *config,
                                const struct gv_principal *principal)
{
    switch (config->admin_access_mode) {
    case GV_ADMIN_ACCESS_LOCAL:
        return !config->has_api_keys && principal->origin == GV_FROM_LOOPBACK;
    case GV_ADMIN_ACCESS_CLIENTS:
        return principal->role == GV_ROLE_CLIENT ||
               (principal->needs_no_key && principal->origin != GV_FROM_PAGE);
    case GV_ADMIN_ACCESS_OPERATORS:
        return false;
    }
    return false;
}

static enum gv_clearance check_admin(const struct gv_config *config,
                                     const struct gv_principal *principal, enum gv_auth_need need)
{
    bool is_admitted = is_admitted_by_mode(config, principal);
    if (need == GV_AUTH_METRICS) {
        is_admitted = config->prometheus_require_key != 0
                          ? is_admitted && principal->role == GV_ROLE_CLIENT
                          : is_admitted || !config->has_api_keys;
    }
    if (is_admitted && !is_tenant(principal)) {
        return GV_CLEARANCE_GRANTED;
    }
    if (!is_operator(principal->role)) {
        return GV_CLEARANCE_LACKS_OPERATOR_KEY;
    }
    return need == GV_AUTH_CHANGE && principal->role == GV_ROLE_USER ? GV_CLEARANCE_READ_ONLY
                                                                     : GV_CLEARANCE_GRANTED;
}

static enum gv_clearance granted_if(bool has_key)
{
    return has_key ? GV_CLEARANCE_GRANTED : GV_CLEARANCE_LACKS_KEY;
}

enum gv_clearance gv_principal_check(const struct gv_config *config,
                                     const struct gv_principal *principal, enum gv_auth_need need)
{
    switch (need) {
    case GV_AUTH_NOTHING:
        return GV_CLEARANCE_GRANTED;
    case GV_AUTH_ANY_KEY:
        return granted_if(may_infer(principal) || is_operator(principal->role));
    case GV_AUTH_INFERENCE:
        return granted_if(may_infer(principal));
    case GV_AUTH_CLIENT:
        return may_infer(principal) && is_tenant(principal) ? GV_CLEARANCE_NOT_FOR_TENANTS
                                                            : granted_if(may_infer(principal));
    case GV_AUTH_METRICS:
    case GV_AUTH_READ:
    case GV_AUTH_CHANGE:
        return check_admin(config, principal, need);
    }
    return GV_CLEARANCE_LACKS_KEY;
}
