/*
 * rl_api.h - the routes below /v1/rl, with which SMG lets a trainer find its engines and call any
 * of their paths. They need --enable-rl. Bodies and errors have the forms of SMG 1.13.
 */
#ifndef GV_ADMIN_RL_API_H
#define GV_ADMIN_RL_API_H

#include "admin/fan_out.h"

/** GET /v1/rl/workers, with or without an id. */
struct gv_fan_out *gv_rl_api_describe(const struct gv_admin_parts *,
                                      const struct gv_admin_request *, struct gv_response *);

/** /v1/rl/workers/{id}/engine/{path} */
struct gv_fan_out *gv_rl_api_call_one(const struct gv_admin_parts *,
                                      const struct gv_admin_request *, struct gv_response *);

/** /v1/rl/engine/{path}?selector= */
struct gv_fan_out *gv_rl_api_call_selected(const struct gv_admin_parts *,
                                           const struct gv_admin_request *, struct gv_response *);

#endif
