/*
 * leg_metrics.h - adds the legs of a request to the metrics of their workers.
 *
 * One thread.
 */
#ifndef GV_PROXY_LEG_METRICS_H
#define GV_PROXY_LEG_METRICS_H

#include "proxy/request/request_internal.h"

/** How a leg has ended. Call it before the upstream of the leg is cancelled. */
enum gv_attempt_outcome gv_leg_metrics_outcome(const struct gv_leg *leg);

/** Count a leg that has ended, with its times. Once per attempt, before its upstream is cancelled.
 */
void gv_leg_metrics_count(struct gv_request *request, const struct gv_leg *leg);

/** If the status was 200, count the request's bill: the prompt at the worker that computed it,
 * and the output at that of `leg`, which ended the response. */
void gv_leg_metrics_count_tokens(struct gv_request *request, const struct gv_leg *leg,
                                 const struct gv_access_record *record);

/** Count the time to the first token and between tokens of a request that `leg` has answered. */
void gv_leg_metrics_count_times(struct gv_request *request, const struct gv_leg *leg,
                                const struct gv_access_record *record);

#endif
