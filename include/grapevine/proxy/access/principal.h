/*
 * principal.h - who has sent a request, and which routes they may call.
 *
 * The data port and the admin port both find the principal as soon as the head of a request has
 * arrived, and check it against the rule of the route before the request causes any work. No other
 * code grants access by a key. Pure.
 *
 * With --control-plane-api-keys only these keys open the admin API: every role may read, and only
 * admins may change anything. Without them the keys of clients (--api-key) may do both, and those
 * of tenants neither. A node without any keys admits every request.
 */
#ifndef GV_PROXY_PRINCIPAL_H
#define GV_PROXY_PRINCIPAL_H

#include "grapevine/http/head.h"
#include "grapevine/proxy/tenants.h"

enum gv_role {
    GV_ROLE_ANONYMOUS = 0, /* the request has no key */
    GV_ROLE_UNKNOWN,       /* its key is none of this node's */
    GV_ROLE_TENANT,
    GV_ROLE_CLIENT,
    GV_ROLE_USER, /* an operator who may only read */
    GV_ROLE_ADMIN
};

/* A principal outlasts a reload, which frees the table of keys but no configuration. */
struct gv_principal {
    enum gv_role role;
    bool needs_no_key;                          /* the node has no keys for tenants or clients */
    struct gv_tenant tenant;                    /* meaningful for GV_ROLE_TENANT */
    char key_name[GV_API_KEY_NAME_MAX];         /* of a tenant or client; otherwise "" */
    struct gv_slice operator_id, operator_name; /* borrowed from a configuration; may be empty */
};

/* Who may call a route. */
enum gv_auth_need {
    GV_AUTH_NOTHING = 0, /* probes and static files */
    GV_AUTH_NO_WRONG,  /* no key is needed, but a wrong one is refused: clients test theirs here */
    GV_AUTH_INFERENCE, /* tenants and clients */
    GV_AUTH_CLIENT,    /* only clients, since the path of an engine is not known to be harmless */
    /* Clients and operators, since metrics name all tenants. The admin port asks for a key only
     * with --prometheus-require-key, because scrapers have none by default. */
    GV_AUTH_METRICS,
    GV_AUTH_READ,
    GV_AUTH_CHANGE
};

/* What a call takes from the limits of a tenant. A request for one worker is also charged tokens,
 * by the `work` of its row in api/route.h. */
enum gv_route_charge {
    GV_CHARGE_FREE = 0, /* no engine works for it, or no tenant may call it */
    GV_CHARGE_REQUEST   /* it counts against limits of requests */
};

struct gv_route_rule {
    enum gv_auth_need need;
    enum gv_route_charge charge;
};

enum gv_clearance {
    GV_CLEARANCE_GRANTED = 0,
    GV_CLEARANCE_LACKS_KEY,          /* of a client, or of a tenant where that is enough */
    GV_CLEARANCE_LACKS_OPERATOR_KEY, /* no other key counts */
    GV_CLEARANCE_NOT_FOR_TENANTS,
    GV_CLEARANCE_READ_ONLY
};

/** The key that a request shows, borrowed from `head`. Empty: it shows none. */
struct gv_slice gv_principal_key(const struct gv_head *head);

/** `tenants` has the keys of `config`, or is NULL if that has none for tenants or clients. */
void gv_principal_find(const struct gv_config *config, const struct gv_tenants *tenants,
                       const struct gv_head *head, struct gv_principal *principal);

/** Has the request no key that this node knows? */
static inline bool gv_principal_is_stranger(const struct gv_principal *principal)
{
    return principal->role == GV_ROLE_ANONYMOUS || principal->role == GV_ROLE_UNKNOWN;
}

/** Is the principal trusted to name a tenant in a header? */
static inline bool gv_principal_is_trusted(const struct gv_principal *principal)
{
    return principal->needs_no_key || !gv_principal_is_stranger(principal);
}

/** Is `key` an operator's? */
bool gv_principal_is_operator_key(const struct gv_config *config, struct gv_slice key);

enum gv_clearance gv_principal_check(const struct gv_config *config,
                                     const struct gv_principal *principal, enum gv_auth_need need,
                                     bool is_at_data_port);

#endif
