/*
 * prefill_causes.h - tells routing/attribution/attribution.h what it needs of a request, and counts
 * the result for the request's sender. One thread.
 */
#ifndef GV_PROXY_PREFILL_CAUSES_H
#define GV_PROXY_PREFILL_CAUSES_H

#include "grapevine/routing/attribution/attribution.h"
#include "proxy/request/request_internal.h"

/** The request has its workers, and its prompt is about to be recorded. `reservation` is that of
 * its first leg. */
void gv_prefill_causes_trace(const struct gv_request *request,
                             const struct gv_queue_status *queue_status,
                             struct gv_reservation *reservation);

/** The request has ended as `record` says. Returns false, and leaves `attribution` unset, if none
 * of our engines is known to have computed its prompt. */
bool gv_prefill_causes_count(const struct gv_request *request,
                             const struct gv_access_record *record,
                             struct gv_attribution *attribution);

#endif
