/*
 * auth.h - who may call which path of the control plane.
 *
 * With --control-plane-api-keys only these keys count: every role may read, only admins may change
 * anything. Without them the keys of clients (--api-key) may do both, and those of tenants neither.
 * Without any configured key every request is allowed. Keys are compared in constant time.
 */
#ifndef GV_ADMIN_AUTH_H
#define GV_ADMIN_AUTH_H

#include "admin/admin_internal.h"
#include "grapevine/config/tenant_models.h"

/* What a path needs, from the least to the most. */
enum gv_auth_need {
    GV_AUTH_NOTHING = 0, /* probes */
    GV_AUTH_NO_WRONG,    /* no key is needed, but a wrong one is refused, as it is for inference */
    GV_AUTH_METRICS,     /* see gv_auth_admit() */
    GV_AUTH_READ,
    GV_AUTH_CHANGE
};

struct gv_auth_caller {
    struct gv_slice id; /* borrowed from the configuration; empty: the key has no name */
    struct gv_slice name;
};

/**
 * Is this request allowed? false: `response` says why not.
 *
 * GV_AUTH_METRICS: the admin port asks for a key only with --prometheus-require-key, because
 * scrapers have none by default. The data port asks for one as soon as clients need one. Metrics
 * name all tenants, so the key of a tenant is never enough.
 */
bool gv_auth_admit(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                   enum gv_auth_need need, struct gv_auth_caller *caller,
                   struct gv_response *response);

/** The models that the caller is shown. Where inference needs a key, a caller without one sees the
 * default list, as a tenant without a list of its own does. */
struct gv_allowlist gv_auth_allowlist(const struct gv_admin_parts *parts,
                                      const struct gv_admin_request *request);

#endif
