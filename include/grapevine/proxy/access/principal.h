/*
 * principal.h - who has sent a request, and which routes they may call.
 *
 * The data port and the admin port both find the principal as soon as the head of a request has
 * arrived, and check it against the rule of the route before the request causes any work. No other
 * code grants access by a key. Pure.
 *
 * The keys of clients and tenants open inference, and those of operators the admin API: every role
 * may read, and only admins may change anything. --admin-access says who else may use that API.
 *
 * A key never takes away what its holder would get without it. That is why callers on loopback
 * administer only a node without any configured key: otherwise a client would just leave its key
 * out. A web page can send requests from its visitor's host, and so never counts as that host.
 */
#ifndef GV_PROXY_PRINCIPAL_H
#define GV_PROXY_PRINCIPAL_H

#include "grapevine/base/addr.h"
#include "grapevine/http/head.h"
#include "grapevine/proxy/tenants.h"

enum gv_role {
    GV_ROLE_ANONYMOUS = 0, /* the request has no key */
    GV_ROLE_UNKNOWN,       /* its key is none of this node's */
    GV_ROLE_TENANT,
    GV_ROLE_CLIENT,
    GV_ROLE_USER, /* an operator who may only read */
    GV_ROLE_ADMIN,
    GV_ROLE_NODE /* another node of the cluster, which has signed this very request */
};

/* Where a request is from. It matters only to the admin API, and only without an operator's key. */
enum gv_caller_place {
    GV_FROM_NETWORK = 0, /* another host, or a proxy on this one */
    GV_FROM_LOOPBACK,
    GV_FROM_LOOPBACK_BY_NAME, /* its Host is a name, which anybody may point at loopback */
    GV_FROM_PAGE              /* a web page that may be another site's */
};

/* A principal outlasts a reload, which frees the table of keys but no configuration. */
struct gv_principal {
    enum gv_role role;
    bool needs_no_key;           /* the node has no keys for tenants or clients */
    bool is_named_tenant;        /* a trusted header makes it a tenant */
    enum gv_caller_place origin; /* set by gv_principal_locate(), as the next one */
    struct gv_addr local; /* the address that a caller on this host has reached; otherwise unset */
    struct gv_tenant tenant;                    /* meaningful for GV_ROLE_TENANT */
    char key_name[GV_API_KEY_NAME_MAX];         /* of a tenant or client; otherwise "" */
    struct gv_slice operator_id, operator_name; /* borrowed from a configuration; may be empty */
};

/* Who may call a route. */
enum gv_auth_need {
    GV_AUTH_NOTHING = 0, /* probes and static files */
    GV_AUTH_ANY_KEY,     /* all who may send inference requests, and operators */
    GV_AUTH_INFERENCE,   /* tenants and clients */
    GV_AUTH_CLIENT,      /* only clients, since the path of an engine is not known to be harmless */
    /* The admin API begins here. Metrics are read as the rest of it is, and also by anybody while
     * the node has no configured key. */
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

/** The role that a key with GV_OWN_KEY_PREFIX gives to the request `head`. */
typedef enum gv_role (*gv_own_role_fn)(void *owner, const struct gv_head *head,
                                       struct gv_slice key);

/* The keys that a node knows. Everything is borrowed. */
struct gv_known_keys {
    const struct gv_config *config;
    const struct gv_tenants *tenants; /* NULL: `config` has none of tenants or clients */
    gv_own_role_fn own_role;          /* NULL: the node has made none */
    void *owner;
};

void gv_principal_find(struct gv_known_keys keys, const struct gv_head *head,
                       struct gv_principal *principal);

/** For a route of the admin API: note where the request is from, by the ends of its connection. */
void gv_principal_locate(struct gv_principal *principal, const struct gv_head *head,
                         const struct gv_addr *peer, const struct gv_addr *local);

static inline bool gv_auth_is_admin(enum gv_auth_need need)
{
    return need >= GV_AUTH_METRICS;
}

/** Has the request no key that this node knows? */
static inline bool gv_principal_is_stranger(const struct gv_principal *principal)
{
    return principal->role == GV_ROLE_ANONYMOUS || principal->role == GV_ROLE_UNKNOWN;
}

/** Is `key` an operator's, or one that a node has made? */
bool gv_principal_is_operator_key(const struct gv_config *config, struct gv_slice key);

enum gv_clearance gv_principal_check(const struct gv_config *config,
                                     const struct gv_principal *principal, enum gv_auth_need need);

#endif
