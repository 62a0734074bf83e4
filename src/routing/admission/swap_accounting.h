/*
 * swap_accounting.h - what placement does for admission (admission.h) in the life of a reservation.
 *
 * Private to routing. Any thread.
 */
#ifndef GV_ROUTING_SWAP_ACCOUNTING_H
#define GV_ROUTING_SWAP_ACCOUNTING_H

#include "grapevine/routing/placement/placement.h"

/** The request is held, or has its worker: its history leaves the working set that it was in, or
 * comes back to it. */
void gv_swap_note_decision(const struct gv_placement *placement,
                           const struct gv_queue_status *queue_status,
                           const struct gv_decision *decision);

/** The request is sent, and reservation->kv_bytes count as load. */
void gv_swap_note_sent(const struct gv_placement *placement, const struct gv_plan *plan,
                       struct gv_reservation *reservation);

/** They no longer do. */
void gv_swap_note_ended(const struct gv_placement *placement,
                        const struct gv_reservation *reservation);

/** The first leg has its answer: the pause of its session begins, and the window learns whether the
 * engine had the history. */
void gv_swap_note_answer(const struct gv_placement *placement, const struct gv_plan *plan,
                         const struct gv_reservation *reservation,
                         const struct gv_placement_answer *answer);

#endif
