/* providers_api.h - GET /grapevine/v1/providers: the providers as this node sees them. */
#ifndef GV_ADMIN_PROVIDERS_API_H
#define GV_ADMIN_PROVIDERS_API_H

#include "admin/admin_internal.h"
#include "grapevine/routing/workers/providers.h"

/** It has no key and no password. */
struct gv_report_provider_list gv_providers_state(struct gv_report_memory *memory,
                                                  const struct gv_proxy_shared *shared);

void gv_providers_api_get(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response);

/** A clause that names the provider, counts its `rejections` and describes the last one. A new
 * reference. */
json_t *gv_providers_sum_up_rejections(const struct gv_provider_model *model,
                                       const struct gv_provider_rejections *rejections);

#endif
