/* migration.c - see migration.h. */
#include "proxy/migration/migration.h"

#include "grapevine/routing/health/outlier.h"
#include "proxy/continuation/broken_answer.h"
#include "proxy/migration/stall.h"
#include "proxy/migration/standby.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/relay/abort_check.h"
#include "proxy/retry/blast_radius.h"

/* Return the MOVE event away from the worker or engine with the index `from`. */
static struct gv_retry_event plan_move(struct gv_request *request, struct gv_stall stall,
                                       uint32_t from)
{
    if (request->migration.standby == NULL) {
        request->migration.cause = stall.cause;
        request->migration.from = from;
    }
    return gv_broken_answer_move(request, stall.leg, stall.cause, from);
}

/* Returns whether another attempt has begun. */
static bool try_move(struct gv_request *request, struct gv_stall stall)
{
    const struct gv_leg *leg = &request->legs[stall.leg];
    /* A request has one standby at most, and a worker that is still being asked how it can resume
     * has no attempt to keep. In both cases the current attempt is simply replaced. */
    bool keeps_standby =
        request->migration.standby == NULL && !gv_continuation_awaits_inquiry(request, stall.leg);
    /* The ranks of an engine often stall together, so another rank is only the second choice. */
    struct gv_retry_event move = plan_move(request, stall, leg->endpoint->engine);
    bool has_other_rank =
        leg->worker != leg->endpoint->engine ||
        (gv_outlier_get(request->proxy->shared->load, gv_leg_target(leg)).is_ejected &&
         leg->reservation.has_rank && !request->placing.rank_terms.is_named);
    if (!move.has_another && keeps_standby && has_other_rank) {
        move = plan_move(request, stall, gv_leg_target(leg));
    }
    move.keeps_standby = keeps_standby;
    bool moves = gv_retry_may_move(&request->retry, &move) &&
                 (!keeps_standby || gv_standby_begin(request, stall.leg));
    if (moves) {
        gv_request_report(request, move);
    }
    if (request->migration.standby == NULL) {
        request->migration.cause = GV_CAUSE_NONE;
    }
    return moves;
}

/* Has a worker ended its response, so that only the verdict on that end is missing? */
static bool is_ending(const struct gv_request *request)
{
    return gv_abort_check_is_running(&request->legs[0]) ||
           gv_abort_check_is_running(gv_request_answer_leg(request));
}

void gv_migration_tick(struct gv_request *request, uint64_t now_ms)
{
    struct gv_migration *migration = &request->migration;
    if (request->upload.is_open) {
        return; /* the engine waits for the client */
    }
    struct gv_stall stall = gv_stall_find(request, now_ms);
    if (stall.is_hang) {
        gv_blast_radius_note_stall(request, stall.leg);
    }
    if (stall.cause != GV_CAUSE_NONE && migration->cause == GV_CAUSE_DRAINED) {
        gv_standby_return(request); /* the new worker has stalled, and the old one has not */
        return;
    }
    if (gv_retry_is_answering(&request->retry) && gv_continuation_is_drained(request, now_ms) &&
        stall.cause == GV_CAUSE_NONE) {
        stall = (struct gv_stall){.cause = GV_CAUSE_DRAINED, .leg = request->retry.answer_leg};
    }
    bool has_recovered = stall.cause == GV_CAUSE_NONE && !request->blast_radius.is_stalled;
    if (migration->stays_until_ms == UINT64_MAX &&
        (has_recovered || !request->retry.is_move_futile)) {
        migration->stays_until_ms = 0; /* the refusal was for an earlier stall or attempt */
    }
    if (stall.cause != GV_CAUSE_NONE && now_ms >= migration->stays_until_ms &&
        !is_ending(request) && !try_move(request, stall)) {
        migration->stays_until_ms = now_ms + GV_MOVE_PAUSE_MS;
    }
}
