/*
 * model_lists_api.h - Ollama's /api/tags and /api/ps for the whole cluster.
 *
 * Each host lists only its own models, but a client can use those of all. The lists are fetched for
 * each request, because /api/ps changes whenever a model is loaded.
 */
#ifndef GV_ADMIN_MODEL_LISTS_API_H
#define GV_ADMIN_MODEL_LISTS_API_H

#include "admin/fan_out.h"

/** Respond with the models that any ready engine lists at the request's path, and that the caller
 * may use. The data port has checked the caller's key. */
struct gv_fan_out *gv_model_lists_api_get(const struct gv_admin_parts *parts,
                                          const struct gv_admin_request *request,
                                          struct gv_response *response);

#endif
