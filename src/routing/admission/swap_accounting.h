/*
 * swap_accounting.h - keeps working sets (admission.h) up to date. Placement calls it
 * at each step of a reservation.
 *
 * Private to routing. Any thread.
 */
#ifndef GV_ROUTING_SWAP_ACCOUNTING_H
#define GV_ROUTING_SWAP_ACCOUNTING_H

#include "grapevine/routing/placement/placement.h"
#include "routing/estimation/cache/outcomes.h"

/** Apply a decision. The session's history leaves its working set if the request is held, other
 * than for a slot, or goes to another worker. It returns when a suspended session goes back. */
void gv_swap_note_decision(const struct gv_placement *placement,
                           const struct gv_queue_status *queue_status,
                           const struct gv_decision *decision);

/** The request is sent: count its traffic, and its KV memory as load (reservation->kv_bytes). These
 * blocks are excluded from what the tries add to the working set. */
void gv_swap_note_sent(const struct gv_placement *placement, const struct gv_plan *plan,
                       struct gv_reservation *reservation);

/** The request has ended: undo the load and the exclusion of gv_swap_note_sent(). */
void gv_swap_note_ended(const struct gv_placement *placement,
                        const struct gv_reservation *reservation);

/** The first leg has its answer. Refresh the prompt's stamp, because the session's pause begins
 * now, and add to `outcome` what a hit or miss means for admission. */
void gv_swap_note_answer(const struct gv_placement *placement, const struct gv_plan *plan,
                         const struct gv_reservation *reservation,
                         const struct gv_placement_answer *answer,
                         struct gv_cache_outcome *outcome);

#endif
