/*
 * budgets.h - the three resources that a request needs: a batch slot, KV memory and prefill time.
 *
 * Private to admission. Any thread.
 */
#ifndef GV_ROUTING_BUDGETS_H
#define GV_ROUTING_BUDGETS_H

#include "routing/admission/applicant.h"

/** The first budget that has no room for the request at `candidate`; NONE: all have room. */
enum gv_hold_reason gv_budgets_check(const struct gv_applicant *applicant, uint32_t candidate);

/** May the request pass the queue without KV memory and prefill time, in the share that short
 * requests have of all candidates' time? */
bool gv_budgets_let_pass(const struct gv_applicant *applicant, uint32_t candidate);

#endif
