/*
 * sessions_api.h - GET /grapevine/v1/sessions and /grapevine/v1/sessions/{id}: what this node has
 * served of each session.
 *
 * vinectl merges the responses of all nodes. A node could do that too, but thousands of rows from
 * each of many nodes would hold up its service thread, which also checks the workers.
 */
#ifndef GV_ADMIN_SESSIONS_API_H
#define GV_ADMIN_SESSIONS_API_H

#include "admin/admin_internal.h"

void gv_sessions_api_list(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response);
void gv_sessions_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                         struct gv_response *response);

#endif
