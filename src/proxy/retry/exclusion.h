/*
 * exclusion.h - the workers that a request avoids because it has failed at them. One thread.
 */
#ifndef GV_PROXY_EXCLUSION_H
#define GV_PROXY_EXCLUSION_H

#include "proxy/request/request_internal.h"

/** Do not choose this worker or engine for the request again. */
void gv_exclusion_add(struct gv_request *request, uint32_t index);

/** Undo gv_exclusion_add(). */
void gv_exclusion_remove(struct gv_request *request, uint32_t index);

/** Let the request choose among all workers again, including those at which it has failed. */
static inline void gv_exclusion_clear(struct gv_request *request)
{
    request->failures.excluded_count = 0;
}

#endif
