/* routing.h - the options of the parts of routing, as configured: for a node and the laboratory. */
#ifndef GV_CONFIG_ROUTING_H
#define GV_CONFIG_ROUTING_H

#include "grapevine/config/config.h"
#include "grapevine/routing/estimation/demand.h"
#include "grapevine/routing/health/breaker.h"
#include "grapevine/routing/policy/policy.h"

struct gv_policy_options gv_config_policy_options(const struct gv_config *config);
struct gv_tries_limits gv_config_tries_limits(const struct gv_config *config);
struct gv_breaker_limits gv_config_breaker_limits(const struct gv_config *config);
struct gv_demand_options gv_config_demand_options(const struct gv_config *config);

#endif
