/*
 * waiters.h - load shedding: lists the requests that wait at this node, on any loop and for any
 * model, and decides which of them are shed (refused) when memory or connections run short.
 *
 * The list is ordered by priority class and then by age, so the newest request of the lowest class
 * is shed first. Requests are shed in two cases:
 *
 * - A request begins to wait while the node is above its shedding threshold (shedding.h). Requests
 *   behind it in the list are shed, or else the request itself, so that the list stops growing.
 * - A request arrives while the node is at its hard limit, which running requests can still reach.
 *   Waiting requests of lower classes are shed to make room for it.
 *
 * A request that is shed is ended a moment later by its own thread. Its resources count as free at
 * once, so that one shortage does not cause shedding twice. A node has one instance. Any thread.
 */
#ifndef GV_PROXY_WAITERS_H
#define GV_PROXY_WAITERS_H

#include "grapevine/routing/admission/queues.h"

/* An amount of resources, as they count towards --max-buffer-memory and --max-connections. */
struct gv_footprint {
    uint64_t bytes;
    uint64_t connections;
};

/* One waiting request. The caller sets `priority`, `holds` and `on_shed`, zeroes the rest, and
 * keeps the memory in place until gv_waiters_leave(). */
struct gv_waiters_entry {
    enum gv_priority priority;
    bool is_shed;
    struct gv_footprint holds;
    /** The request was shed. Called on any thread, under the lock, so only post a message. */
    void (*on_shed)(struct gv_waiters_entry *waiter);
    struct gv_list link;
    uint64_t since_ms; /* wall time at which the wait began; 0: the request has not joined */
};

struct gv_waiters;

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_waiters_new(struct gv_waiters **waiters);
/** All requests must have left. NULL is fine. */
void gv_waiters_free(struct gv_waiters *waiters);

/** Add a request that has waited since `since_ms` to the list. If it has joined before, only move
 * it forward in case `since_ms` is earlier now. `excess` is by how much the node is above its
 * shedding threshold. This never sheds the first request of the list, so that a request of any size
 * can wait. Returns false if `waiter` was shed, now or earlier. */
bool gv_waiters_join(struct gv_waiters *waiters, struct gv_waiters_entry *waiter, uint64_t since_ms,
                     struct gv_footprint excess);

/** Remove the request from the list. Harmless if it has not joined. */
void gv_waiters_leave(struct gv_waiters *waiters, struct gv_waiters_entry *waiter);

/** Shed waiting requests of classes below `priority`, to free `need` for a request that arrives.
 * Returns false, and sheds nothing, if all those requests together hold less than that. */
bool gv_waiters_displace(struct gv_waiters *waiters, enum gv_priority priority,
                         struct gv_footprint need);

/** Accept a connection beyond --max-connections provisionally: its request may have a class that
 * displaces a waiting request, but that is not known before the head arrives. One provisional
 * connection is allowed for each connection that a waiting request holds. false: no more are
 * allowed. After true, gv_waiters_end_provisional() must follow. */
bool gv_waiters_begin_provisional(struct gv_waiters *waiters);
void gv_waiters_end_provisional(struct gv_waiters *waiters);

#endif
