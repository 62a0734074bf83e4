/*
 * waiters.h - the requests that wait at this node, on any loop and for any model, and which of them
 * is refused when the node runs short of memory or connections.
 *
 * They stand in a line, by class and then by rank, and the last is shed first. There are two
 * occasions. A request that joins takes the place of those behind it if the node is above the mark
 * for waiting, or is shed itself; so the line stops growing there. And at the node's limit, which
 * other requests can still reach, one that arrives takes the place of those of lower classes.
 *
 * The thread of a request ends it a moment after it was shed. What it holds counts as free from the
 * start, so that one shortage is not made up for twice. A node has one instance. Any thread.
 */
#ifndef GV_PROXY_WAITERS_H
#define GV_PROXY_WAITERS_H

#include "grapevine/routing/admission/queues.h"

/* Bytes of --max-buffer-memory, and connections of --max-connections. */
struct gv_footprint {
    uint64_t bytes;
    uint64_t connections;
};

/* The caller sets `priority`, `holds` and `on_shed`, zeroes the rest, and keeps the memory in place
 * until the request has left. */
struct gv_waiters_entry {
    enum gv_priority priority;
    bool is_shed;
    struct gv_footprint holds;
    /** It was shed. Called on any thread, under the lock: it may only post a message. */
    void (*on_shed)(struct gv_waiters_entry *waiter);
    struct gv_list link;
    uint64_t since_ms; /* 0: it has not joined */
};

struct gv_waiters;

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_waiters_new(struct gv_waiters **waiters);
/** All requests must have left. NULL is fine. */
void gv_waiters_free(struct gv_waiters *waiters);

/** Join the line with the rank `since_ms`, while the node is above its mark by `excess`; or stay in
 * it, perhaps with a better rank. The first of the line is not shed for this, so that a request of
 * any size can wait. false: the request was shed, now or before. */
bool gv_waiters_stay(struct gv_waiters *waiters, struct gv_waiters_entry *waiter, uint64_t since_ms,
                     struct gv_footprint excess);

/** Nothing happens unless it has joined. */
void gv_waiters_leave(struct gv_waiters *waiters, struct gv_waiters_entry *waiter);

/** A request of the class `priority` arrives and lacks `need`: shed requests of lower classes.
 * false: they do not hold so much, and none was shed. */
bool gv_waiters_displace(struct gv_waiters *waiters, enum gv_priority priority,
                         struct gv_footprint need);

/** The class of a new connection is not known before its request. So beyond the limit, a node takes
 * one on trial for each connection that waits. false: there are so many already. */
bool gv_waiters_begin_trial(struct gv_waiters *waiters);
void gv_waiters_end_trial(struct gv_waiters *waiters);

#endif
