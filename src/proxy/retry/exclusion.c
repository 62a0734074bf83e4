/* exclusion.c - see exclusion.h. */
#include "proxy/retry/exclusion.h"

#include "proxy/place/legs.h"

void gv_exclusion_add(struct gv_request *request, uint32_t index)
{
    if (gv_legs_may_reuse_worker(request, index)) {
        return;
    }
    for (uint32_t i = 0; i < request->failures.excluded_count; i++) {
        if (request->failures.excluded[i] == index) {
            return;
        }
    }
    if (request->failures.excluded == NULL) { /* without memory, a worker may be tried twice */
        request->failures.excluded =
            gv_mem_new(GV_MEM_REQUEST, GV_REQUEST_EXCLUDED_MAX * sizeof index);
    }
    if (request->failures.excluded != NULL &&
        request->failures.excluded_count < GV_REQUEST_EXCLUDED_MAX) {
        request->failures.excluded[request->failures.excluded_count++] = index;
    }
}

void gv_exclusion_remove(struct gv_request *request, uint32_t index)
{
    for (uint32_t i = 0; i < request->failures.excluded_count; i++) {
        if (request->failures.excluded[i] == index) {
            request->failures.excluded[i] =
                request->failures.excluded[--request->failures.excluded_count];
            return;
        }
    }
}
