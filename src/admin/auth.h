/*
 * auth.h - applies the rules of proxy/access/principal.h to a request of the admin API, and words
 * the refusals.
 */
#ifndef GV_ADMIN_AUTH_H
#define GV_ADMIN_AUTH_H

#include "admin/admin_internal.h"
#include "grapevine/config/tenant_models.h"

/** Is this request allowed? false: `response` says why not. */
bool gv_auth_admit(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                   enum gv_auth_need need, struct gv_response *response);

/** The models that the caller is shown. */
struct gv_allowlist gv_auth_allowlist(const struct gv_admin_parts *parts,
                                      const struct gv_admin_request *request);

#endif
