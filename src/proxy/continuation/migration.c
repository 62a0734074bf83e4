/* migration.c - see migration.h. */
#include "proxy/continuation/migration.h"

#include "proxy/continuation/body_memory.h"
#include "proxy/continuation/broken_answer.h"
#include "proxy/continuation/inquiry_calls.h"

bool gv_migration_try(struct gv_request *request, enum gv_cause cause)
{
    if (!gv_retry_is_answering(&request->retry)) {
        return false;
    }
    request->continuation.avoids_stalls = cause == GV_CAUSE_TIMEOUT;
    gv_request_report(request, gv_broken_answer_move(request, cause));
    if (gv_retry_is_answering(&request->retry)) {
        gv_inquiry_calls_start_dry_run(request);
    }
    request->continuation.avoids_stalls = false;
    return !gv_retry_is_answering(&request->retry);
}

void gv_migration_tick(struct gv_request *request, enum gv_cause cause, uint64_t now_ms)
{
    gv_inquiry_calls_tick(request, now_ms);
    gv_continuation_tick(request, now_ms);
    gv_body_memory_tick(request);
    if (gv_continuation_is_drained(request, now_ms)) {
        cause = GV_CAUSE_DRAINED;
    }
    if (cause != GV_CAUSE_NONE && gv_continuation_may_move(request, now_ms) &&
        !gv_migration_try(request, cause)) {
        gv_continuation_stay(request, now_ms);
    }
}
