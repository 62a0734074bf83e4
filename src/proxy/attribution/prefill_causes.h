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

                             struct gv_reservation *reservation);

#define GV_RECOMPUTED_TEXT_BYTES 256 /* four causes, each with two numbers */

/** The request has ended as `record` says. If one of our engines has computed its prompt, count the
 * causes. Returns whether it has, and so has set `attribution`. `text` gets the field `recomputed`
 * of the access line. */
bool gv_prefill_causes_count(const struct gv_request *request,
                             const struct gv_access_record *record,
                             struct gv_attribution *attribution,
                             char text[GV_RECOMPUTED_TEXT_BYTES]);

#endif
