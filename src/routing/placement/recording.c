/* recording.c - see recording.h. */
#include "routing/placement/recording.h"

#include "grapevine/routing/trie_set/sightings.h"

static uint32_t record(const struct gv_placement *placement,
                       const struct gv_reservation *reservation, const char *key,
                       const uint64_t *chain, uint32_t count, struct gv_marks marks)
{
    struct gv_operation operation;
    if (!gv_tries_record(placement->tries, key, chain, count, reservation->decision.worker,
                         reservation->wall_ms, &operation)) {
        return 0;
    }
    operation.marks = marks;
    gv_sightings_note_marks(gv_tries_sightings(placement->tries), &operation);
    placement->publish(placement->owner, &operation);
    return operation.stamp;
}

uint32_t gv_recording_add(const struct gv_placement *placement,
                          const struct gv_reservation *reservation, const char *key,
                          const uint64_t *chain, uint32_t count)
{
    return record(placement, reservation, key, chain, count, (struct gv_marks){.count = 0});
}

void gv_recording_begin(const struct gv_placement *placement, const struct gv_plan_leg *leg,
                        struct gv_reservation *reservation)
{
    struct gv_recorded_prompt *recorded = &reservation->recorded;
    *recorded = (struct gv_recorded_prompt){
        .withdrawals = gv_tries_withdrawals(placement->tries),
        .emptied_at = gv_tries_emptied_at(placement->tries, reservation->decision.worker),
        .is_in_trie = true};
    recorded->stamp = record(placement, reservation, leg->key, leg->chain, leg->count,
                             reservation->provenance.marks);
}

static void withdraw(const struct gv_placement *placement, const struct gv_plan_leg *leg,
                     const struct gv_reservation *reservation, struct gv_tries_given given)
{
    struct gv_operation operation;
    given.worker = reservation->decision.worker;
    given.stamp = reservation->recorded.stamp;
    if (given.from < given.upto && given.former_stamp < given.stamp &&
        gv_tries_withdraw(placement->tries, leg->key, leg->chain, &given, reservation->wall_ms,
                          &operation)) {
        placement->publish(placement->owner, &operation);
    }
}

/* Do the tries lack a part of the prompt, because one with the same beginning was withdrawn? */
static bool is_incomplete(const struct gv_placement *placement, const struct gv_plan_leg *leg,
                          const struct gv_reservation *reservation)
{
    struct gv_tries_recall recall;
    return reservation->recorded.withdrawals != gv_tries_withdrawals(placement->tries) &&
           (!gv_tries_recall(placement->tries, leg->key, leg->chain, leg->count,
                             reservation->decision.worker, &recall) ||
            recall.upto < leg->count);
}

void gv_placement_settle(const struct gv_placement *placement, const struct gv_plan *plan,
                         struct gv_reservation *reservation, bool is_computed)
{
    struct gv_recorded_prompt *recorded = &reservation->recorded;
    if (!recorded->is_in_trie || recorded->is_settled) {
        return;
    }
    recorded->is_settled = true;
    if (recorded->emptied_at !=
        gv_tries_emptied_at(placement->tries, reservation->decision.worker)) {
        return; /* the worker has lost all prompts meanwhile, and may be gone */
    }
    const struct gv_plan_leg *leg = &plan->legs[reservation->leg];
    const struct gv_tries_recall *known = &reservation->recall;
    if (!is_computed) {
        withdraw(placement, leg, reservation,
                 (struct gv_tries_given){.from = known->upto, .upto = leg->count});
        withdraw(placement, leg, reservation,
                 (struct gv_tries_given){
                     .from = known->from, .upto = known->upto, .former_stamp = known->stamp});
    } else if (is_incomplete(placement, leg, reservation)) {
        (void)gv_recording_add(placement, reservation, leg->key, leg->chain, leg->count);
    }
}
