/* ttft_reading.h - finds what is known about the first token of a request that has ended. */
#ifndef GV_PROXY_TTFT_READING_H
#define GV_PROXY_TTFT_READING_H

#include "grapevine/proxy/telemetry/attainment.h"
#include "proxy/request/request_internal.h"

/** `leg` is the one that generates the response. The result has no targets if the request has none,
 * needs no model, or was refused by the fault of its client. */
struct gv_ttft_reading gv_ttft_reading_of(const struct gv_request *request,
                                          const struct gv_leg *leg,
                                          const struct gv_access_record *record);

#endif
