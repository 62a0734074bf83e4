/*
 * admit.h - may a request go now, and to which workers? admission.h explains the design,
 * and docs/internals/scheduler.md lists the steps of the decision, with examples.
 *
 * Private to routing. Any thread.
 */
#ifndef GV_ROUTING_ADMIT_H
#define GV_ROUTING_ADMIT_H

#include "routing/policy/policy_internal.h"

/** The gv_admit_fn (admission_hook.h) that placement gives to policies. Only a policy that seeks
 * cache hits is asked to choose again. Any other has its own reasons for a worker, so the request
 * waits for that one. No shared state changes here; swap_accounting.h applies the result. */
bool gv_admission_decide(const struct gv_policy *policy, const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts, uint32_t chosen, bool *is_open,
                         struct gv_hold *hold);

#endif
