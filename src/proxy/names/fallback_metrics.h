/* fallback_metrics.h - counts what fallbacks serve in the place of which model, and why. Any
 * thread. */
#ifndef GV_PROXY_FALLBACK_METRICS_H
#define GV_PROXY_FALLBACK_METRICS_H

#include "grapevine/api/spent.h"
#include "proxy/names/model_plans.h"

/** A request has ended. `plans` may be NULL. */
void gv_fallback_metrics_count(const struct gv_model_plans *plans, const struct gv_spent *spent);

#endif
