/* retry_standby.c - see retry_standby.h. */
#include "proxy/retry/retry_standby.h"

#include "grapevine/base/assert.h"
#include "proxy/retry/retry_rules.h"
#include <string.h>

void gv_retry_keep_standby(struct gv_retry *retry)
{
    GV_ASSERT(!retry->has_standby);
    retry->has_standby = true;
    retry->standby = (struct gv_retry_standby){.leg_count = retry->leg_count,
                                               .answer_leg = retry->answer_leg,
                                               .attempts = gv_retry_attempts(retry),
                                               .crash_count = retry->crash_count,
                                               .state = gv_retry_state(retry),
                                               .is_held = retry->is_held,
                                               .is_at_provider = retry->is_at_provider};
    memcpy(retry->standby.legs, retry->legs, sizeof retry->legs);
    memset(retry->legs, 0, sizeof retry->legs);
}

void gv_retry_return(struct gv_retry *retry)
{
    const struct gv_retry_standby *standby = &retry->standby;
    GV_ASSERT(retry->has_standby);
    if (gv_retry_state(retry) != GV_RETRY_RETURNING) {
        gv_sm_move(&retry->sm, GV_RETRY_RETURNING);
    }
    gv_sm_move(&retry->sm, standby->state);
    /* A stream that still has its worker is not worth the risk of crashing a further one. */
    retry->is_move_futile = retry->is_move_futile || (standby->state == GV_RETRY_RELAYING &&
                                                      retry->crash_count > standby->crash_count);
    retry->has_standby = false;
    retry->leg_count = standby->leg_count;
    retry->answer_leg = standby->answer_leg;
    retry->past_count = retry->attempt - standby->attempts;
    retry->is_held = standby->is_held;
    retry->is_at_provider = standby->is_at_provider;
    memcpy(retry->legs, standby->legs, sizeof retry->legs);
}

void gv_retry_forget_standby(struct gv_retry *retry)
{
    GV_ASSERT(retry->has_standby && gv_retry_state(retry) != GV_RETRY_RETURNING);
    retry->has_standby = false;
}
