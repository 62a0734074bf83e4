/*
 * budgets.h - the three resources that a request needs: a batch slot, KV memory and prefill time.
 *
 * Private to admission. Any thread.
 */
#ifndef GV_ROUTING_BUDGETS_H
#define GV_ROUTING_BUDGETS_H

#include "routing/admission/applicant.h"

/** The first budget that has no room for the request at `candidate`; NONE: all have room. TURN: it
 * needs memory and prefill time, but other requests wait ahead of it. */
enum gv_hold_reason gv_budgets_check(const struct gv_applicant *applicant, uint32_t candidate);

/** Is the request so short that it may pass the queue, without room in KV memory and prefill time?
 * Short requests have a bounded share of all candidates' time for that. */
bool gv_budgets_may_pass_as_short(const struct gv_applicant *applicant, uint32_t candidate);

#endif
