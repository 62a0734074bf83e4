/*
 * working_set.h - admission: may a request go to a worker now, or should it wait in the router?
 *
 * An agent's history lies in an engine's cache while the agent runs a tool. If the histories
 * outgrow the cache, each is evicted just before its next turn, and the engine does little but
 * compute them again. As with thrashing in virtual memory, the cure is to admit only as many as
 * fit (Denning, 1968). No session has to be named for that: the working set of a worker is what the
 * trie says it was given within the horizon (reuse.h).
 *
 * A request that is warm or small at a worker goes there at once. A cold one goes when it is first
 * in the queue and
 *
 *   - some worker is not busy with other long prompts, and
 *   - it fits beside the working set of a worker, or that worker has time to spare,
 *
 * or else when its credit covers its prefill. A worker whose size is not known takes everything.
 *
 * Private to routing. Any thread.
 */
#ifndef GV_ROUTING_WORKING_SET_H
#define GV_ROUTING_WORKING_SET_H

#include "routing/policy/policy_internal.h"

/**
 * Sessions grow, so a working set may exceed its cache after all. The tries evict nothing that is
 * young, and would let every turn go on as warm. Take the history out of the facts of the worker at
 * `place` if its engine will have evicted it before it comes to this request. The session then
 * waits or moves, and the others fit again. Returns whether the facts have changed.
 */
bool gv_working_set_discount(const struct gv_policy *policy,
                             const struct gv_policy_request *request, struct gv_policy_facts *facts,
                             uint32_t place);

/**
 * Judge the request, for which the policy has chosen the worker at `place`. If it may go, but only
 * to other workers, all the rest are marked in facts->is_full, and true is returned: the policy has
 * to choose again. That happens only if `may_move`.
 */
bool gv_working_set_judge(const struct gv_policy *policy, const struct gv_policy_request *request,
                          struct gv_policy_facts *facts, uint32_t place, bool may_move,
                          struct gv_hold *hold);

#endif
