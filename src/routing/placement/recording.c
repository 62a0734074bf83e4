/* recording.c - see recording.h. */
#include "routing/placement/recording.h"

#include "grapevine/routing/sessions/sessions.h"
#include "grapevine/routing/trie_set/sightings.h"

uint32_t gv_recording_add(const struct gv_placement *placement,
                          const struct gv_reservation *reservation, const char *key,
                          const uint64_t *chain, uint32_t count)
{
    struct gv_operation operation;
    if (!gv_tries_record(placement->tries, key, chain, count, reservation->decision.worker,
                         reservation->wall_ms, &operation)) {
        return 0;
    }
    placement->publish(placement->owner, &operation);
    return operation.stamp;
}

static bool add_turn(const struct gv_placement *placement, const struct gv_plan *plan,
                     const struct gv_reservation *reservation, struct gv_marks *marks)
{
    uint32_t stamp = reservation->recorded.stamp;
    return reservation->leg == 0 &&
           gv_sessions_add_turn(
               gv_tries_sessions(placement->tries), plan, reservation->decision.worker,
               stamp > 0 ? stamp : gv_tries_now(placement->tries, reservation->wall_ms), marks);
}

void gv_recording_add_turn(const struct gv_placement *placement, const struct gv_plan *plan,
                           const struct gv_reservation *reservation)
{
    struct gv_marks unsent = {.count = 0};
    (void)add_turn(placement, plan, reservation, &unsent);
}

/* Make an insert that changes no trie, because the worker has the whole prompt with that stamp. */
static void restate(const struct gv_plan_leg *leg, const struct gv_reservation *reservation,
                    struct gv_operation *operation)
{
    uint32_t depth = (leg->count - 1) / GV_ANCHOR_BLOCKS * GV_ANCHOR_BLOCKS;
    *operation = (struct gv_operation){.kind = GV_OPERATION_INSERT,
                                       .worker = reservation->decision.worker,
                                       .stamp = reservation->recall.stamp,
                                       .depth = depth,
                                       .parent = depth > 0 ? leg->chain[depth - 1] : 0,
                                       .count = leg->count - depth,
                                       .fingerprints = leg->chain + depth};
    (void)gv_slice_copy_text(gv_slice_text(leg->key), operation->key, sizeof operation->key);
}

void gv_recording_begin(const struct gv_placement *placement, const struct gv_plan *plan,
                        struct gv_reservation *reservation)
{
    const struct gv_plan_leg *leg = &plan->legs[reservation->leg];
    struct gv_recorded_prompt *recorded = &reservation->recorded;
    struct gv_marks marks = reservation->provenance.marks;
    struct gv_operation operation;
    *recorded = (struct gv_recorded_prompt){
        .withdrawals = gv_tries_withdrawals(placement->tries),
        .emptied_at = gv_tries_emptied_at(placement->tries, reservation->decision.worker),
        .is_in_trie = true};
    bool has_operation =
        gv_tries_record(placement->tries, leg->key, leg->chain, leg->count,
                        reservation->decision.worker, reservation->wall_ms, &operation);
    recorded->stamp = has_operation ? operation.stamp : 0;
    /* Another session may have just sent the same prompt. The note needs an operation anyway. */
    if (add_turn(placement, plan, reservation, &marks) && !has_operation &&
        reservation->recall.upto == leg->count) {
        restate(leg, reservation, &operation);
        has_operation = true;
    }
    if (has_operation) {
        operation.marks = marks;
        gv_sightings_note_marks(gv_tries_sightings(placement->tries), &operation);
        placement->publish(placement->owner, &operation);
    }
}

void gv_placement_note_rejection(const struct gv_placement *placement, struct gv_plan *plan,
                                 const struct gv_reservation *reservation, uint8_t session_bit)
{
    const struct gv_recorded_prompt *recorded = &reservation->recorded;
    struct gv_operation operation;
    struct gv_marks marks = reservation->provenance.marks;
    plan->session.rejections |= session_bit;
    (void)add_turn(placement, plan, reservation, &marks);
    if (recorded->is_in_trie && !recorded->is_settled && plan->session.id != 0) {
        restate(&plan->legs[reservation->leg], reservation, &operation);
        operation.stamp = recorded->stamp > 0 ? recorded->stamp : operation.stamp;
        operation.marks = marks;
        placement->publish(placement->owner, &operation);
    }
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
