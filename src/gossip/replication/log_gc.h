/*
 * log_gc.h - when the log of a node that is gone is forgotten.
 *
 * Every start of a node begins a log of its own (name and boot id). A log of an earlier start
 * matters to nodes that still lack some of it, until its newest operation is older than
 * forget_after_s. Private to gossip.
 */
#ifndef GV_GOSSIP_LOG_GC_H
#define GV_GOSSIP_LOG_GC_H

#include "gossip/replication/vector.h"

struct gv_peer;

struct gv_log_gc {
    uint64_t sweep_at_ms; /* next sweep of members and logs */
};

void gv_log_gc_init(struct gv_gossip *gossip);

/** Every few seconds: forget members and logs that have been gone for long, and old operations. */
void gv_log_gc_tick(struct gv_gossip *gossip);
uint64_t gv_log_gc_wake_at(const struct gv_gossip *gossip);

/** The wall clock was set: which logs are old must be decided again. */
void gv_log_gc_sweep_soon(struct gv_gossip *gossip);

/** Does everybody forget the log of (name, boot_id), whose newest operation has this stamp? */
bool gv_log_gc_is_expired(const struct gv_gossip *gossip, const char *name, uint64_t boot_id,
                          uint32_t stamp);

/**
 * The position in this log, created when it is unknown. A member that is alive always finds room,
 * if necessary instead of one that is gone. NULL: no room, or out of memory.
 */
struct gv_origin *gv_log_gc_open(struct gv_gossip *gossip, const char *name, uint64_t boot_id);

/** The log of that boot: of the member that runs under it, or of one that did; or NULL. */
struct gv_origin *gv_log_gc_find_boot(const struct gv_gossip *gossip, uint64_t boot_id);

/** The stamp of the log's newest operation, as far as this node knows. */
uint32_t gv_log_gc_newest_stamp(const struct gv_origin *origin);

/** A peer has an operation of this log with this stamp; it may be missing here. */
void gv_log_gc_note_stamp(struct gv_origin *origin, uint32_t stamp);

/**
 * A stamp that a peer sent, but at most the present time. A later one is a lie or comes from a
 * wrong clock; it would keep the log for ever, and make what is missing of it look too young.
 */
uint32_t gv_log_gc_clamp_stamp(const struct gv_gossip *gossip, uint32_t stamp);

/** The member was gone and is alive: its log counts again. */
void gv_log_gc_revive(struct gv_gossip *gossip, const struct gv_peer *peer);

/**
 * Nobody has the missing part of this log. No position covers what we have above the gap, so
 * live sets may differ although positions agree.
 */
void gv_log_gc_abandon_gap(struct gv_gossip *gossip, const struct gv_origin *origin);

#endif
