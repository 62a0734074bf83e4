/*
 * admit.h - may a request go now, and to which workers? The rules are explained in admission.h.
 *
 * Private to routing. Any thread.
 */
#ifndef GV_ROUTING_ADMIT_H
#define GV_ROUTING_ADMIT_H

#include "routing/policy/policy_internal.h"

/**
 * Judge the request, for which the policy has chosen the worker at `place`. If it may go, but only
 * to other workers, all the rest are marked in facts->is_full, and true is returned: the policy has
 * to choose again. A policy that does not seek cache hits has other reasons for its worker, so its
 * requests wait for that one. No shared state changes here; swap_accounting.h carries the verdict
 * out.
 */
bool gv_admission_decide(const struct gv_policy *policy, const struct gv_policy_request *request,
                         struct gv_policy_facts *facts, uint32_t place, struct gv_hold *hold);

#endif
