/*
 * partition.h - admission while the mesh is split, and both sides reach the engines.
 *
 * The turns of one session may arrive at either side. If each side chose a worker and a turn in the
 * queue for it, the session would be cached twice, and wait whenever it changes sides. So the
 * sides follow rules on which they agree without a message:
 *
 * - A session stays where it runs, and enters a working set only at the worker of its hash. It may
 *   pass requests that wait for other workers.
 * - If a side has missed the last turn of a session, the other side has admitted the session.
 * - Under contention, each side has half of the room for new sessions, and half of the swap share.
 * - If clients keep their side, each side sees only its own sessions, and has half of the limit.
 *
 * The rules balance worse than the policy does, so a node that has merely crashed must not start
 * them. They need evidence that the lost node still serves: turns of sessions that this side has
 * missed, or, while requests queue under contention, load at the engines that it does not know.
 *
 * Private to routing. Any thread.
 */
#ifndef GV_ROUTING_PARTITION_H
#define GV_ROUTING_PARTITION_H

#include "routing/policy/policy_internal.h"

#define GV_PARTITION_SIDES 2u

/** Do these rules apply to the request? Unless it is a dry run, its evidence is kept. */
bool gv_partition_applies(const struct gv_policy *policy, const struct gv_policy_request *request,
                          const struct gv_policy_facts *facts);

/** Do the turns of sessions alternate between the sides, so that each side knows all sessions? */
bool gv_partition_turns_alternate(const struct gv_policy *policy,
                                  const struct gv_policy_request *request,
                                  const struct gv_policy_facts *facts);

/** Does any worker thrash? That is enough while these rules keep sessions from moving. */
bool gv_partition_is_contended(const struct gv_policy *policy,
                               const struct gv_policy_request *request,
                               const struct gv_policy_facts *facts);

#endif
