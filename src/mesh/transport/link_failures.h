/*
 * link_failures.h - why the last connection with each peer has failed, for the admin API.
 *
 * Refusals have slots of their own, so that the attempts at dead members do not displace them. When
 * all slots of a sort are taken, the oldest is reused. Private to mesh/. Pure: the caller passes
 * the time in.
 */
#ifndef GV_MESH_LINK_FAILURES_H
#define GV_MESH_LINK_FAILURES_H

#include "grapevine/mesh/view.h"
#include "mesh/transport/backoff.h"

/* Limit of clusters: Refused nodes that a node lists, and also peers whose last connection error it
 * keeps. Beyond: The oldest are dropped; the log has all refusals. */
#define GV_LINK_FAILURES_MAX 64
/* A node that was refused tries again within its longest backoff. */
#define GV_LINK_FAILURE_KEEP_MS (GV_BACKOFF_MOST_MS + 15000)

struct gv_link_failures {
    struct gv_link_failure slots[2 * GV_LINK_FAILURES_MAX]; /* all zero at first; refusals last */
};

/** Add a failure. It replaces the last one of its sort with the same name or, without one, address.
 */
void gv_link_failures_add(struct gv_link_failures *failures, const struct gv_link_failure *failure);

/** A session with `peer` has opened, which outdates its failures and those at `addr`. */
void gv_link_failures_clear(struct gv_link_failures *failures, const char *peer,
                            const struct gv_addr *addr);

/** Copy up to `room` recent failures; returns how many there are. */
uint32_t gv_link_failures_list(const struct gv_link_failures *failures, uint64_t now_ms,
                               struct gv_link_failure *list, uint32_t room);

#endif
