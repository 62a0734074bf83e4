/* freeze.c - see freeze.h. */
#include "grapevine/routing/health/freeze.h"

#include "grapevine/base/assert.h"

static uint64_t later_of(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

void gv_freeze_step(struct gv_freeze *freeze, const struct gv_freeze_facts *facts,
                    uint64_t limit_ms, uint64_t now_ms)
{
    GV_ASSERT(limit_ms > 0);
    if (facts->has_output || (facts->counters != 0 && facts->counters != freeze->counters)) {
        *freeze = (struct gv_freeze){.counters = freeze->counters};
    }
    if (facts->counters != 0) {
        /* An engine whose whole process was suspended may answer this poll just before the canary.
         */
        if (freeze->is_suspect && !freeze->is_confirmed &&
            facts->polled_at_ms > freeze->polled_at_ms) {
            freeze->is_confirmed = true;
            freeze->due_at_ms =
                later_of(freeze->due_at_ms, now_ms + limit_ms / GV_FREEZE_POLLS / 2);
        }
        freeze->counters = facts->counters;
        freeze->polled_at_ms = facts->polled_at_ms;
    }
    if (facts->has_requests && freeze->since_ms == 0) {
        freeze->since_ms = now_ms;
        freeze->due_at_ms = now_ms + limit_ms;
    }
    /* Prompts that queue up behind other requests or the canary cannot be what holds those up. */
    if (facts->has_requests && !freeze->had_requests && !freeze->is_suspect) {
        freeze->due_at_ms = later_of(freeze->due_at_ms, now_ms + facts->prefill_ms);
    }
    freeze->had_requests = facts->has_requests;
    if (freeze->since_ms != 0 && !freeze->is_suspect &&
        freeze->polled_at_ms >= freeze->since_ms + limit_ms / 2) {
        freeze->is_suspect = true;
    }
    freeze->is_frozen = freeze->is_confirmed && freeze->polled_at_ms >= freeze->due_at_ms;
}

uint64_t gv_freeze_poll_at_ms(const struct gv_freeze *freeze, uint64_t limit_ms)
{
    if (freeze->since_ms == 0) {
        return UINT64_MAX;
    }
    uint64_t at_ms = later_of(freeze->since_ms, freeze->polled_at_ms) + limit_ms / GV_FREEZE_POLLS;
    return freeze->polled_at_ms < freeze->due_at_ms && freeze->due_at_ms < at_ms ? freeze->due_at_ms
                                                                                 : at_ms;
}
