/*
 * provider_leg.h - which requests can go to a provider at all, and what a client gets while its
 * provider pauses. Whether a tenant may use a provider is not decided here. One thread.
 */
#ifndef GV_PROXY_PROVIDER_LEG_H
#define GV_PROXY_PROVIDER_LEG_H

#include "proxy/request/request_internal.h"

/* Limit of models: Attempts of one request at providers, beside those of --retry-max-retries.
 * Beyond: The request waits for the engines. */
#define GV_PROVIDER_ATTEMPTS_MAX 8

/** The value of gv_placement_query.public_api for this request. */
uint32_t gv_provider_leg_api(const struct gv_request *request);

/** The provider of the plan has not taken the request. Return the error for its pause, or else
 * `problem`. */
enum gv_problem gv_provider_leg_problem(struct gv_request *request, enum gv_problem problem);

#endif
