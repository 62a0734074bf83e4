/* skipping.c - see skipping.h. */
#include "grapevine/routing/placement/skipping.h"

#include "grapevine/base/assert.h"

bool gv_skipping_is_possible(const struct gv_plan *plan, struct gv_skipping skipping)
{
    return plan->leg_count == 2 && skipping.most_tokens > 0 && plan->batch_size <= 1 &&
           plan->legs[1].count > 0;
}

static void exchange_legs(struct gv_plan *plan)
{
    struct gv_plan_leg first = plan->legs[0];
    plan->legs[0] = plan->legs[1];
    plan->legs[1] = first;
}

void gv_skipping_force(struct gv_plan *plan)
{
    exchange_legs(plan);
    plan->leg_count = 1;
    plan->skip = GV_SKIP_HELD;
}

bool gv_skipping_apply(struct gv_plan *plan, struct gv_skipping skipping,
                       const struct gv_decision *decode)
{
    GV_ASSERT(plan->leg_count == 2 && decode->held_bytes <= plan->text_bytes);
    uint64_t missing_bytes = plan->text_bytes - decode->held_bytes;
    /* Engines cache whole blocks. */
    if (decode->held_bytes < skipping.block_bytes ||
        missing_bytes * GV_SKIPPING_PART > plan->text_bytes ||
        (double)missing_bytes >
            skipping.most_tokens * gv_load_belief(skipping.load, decode->worker).bytes_per_token) {
        return false;
    }
    gv_skipping_force(plan);
    return true;
}

void gv_skipping_undo(struct gv_plan *plan)
{
    if (plan->skip == GV_SKIP_HELD) {
        exchange_legs(plan);
        plan->leg_count = 2;
        plan->skip = GV_SKIP_NONE;
    }
}
