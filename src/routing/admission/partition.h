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

#include "routing/admission/applicant.h"

/** Set applicant->is_partitioned if these rules apply. Sessions cannot move then, so one worker
 * that thrashes sets `is_contended`. Returns the number of sides that divide the limit of a working
 * set. Unless the request is a dry run, its evidence is kept. */
uint32_t gv_partition_detect(struct gv_applicant *applicant);

/** Open only the candidate that the other side would choose too, make it the session's home, and
 * return it. */
uint32_t gv_partition_pin(struct gv_applicant *applicant, bool *is_open);

/** The sides that divide the room for new sessions, and the swap share. */
static inline uint32_t gv_partition_sides(const struct gv_applicant *applicant)
{
    return applicant->is_partitioned ? 2 : 1;
}

#endif
