/*
 * members.h - the members that this node knows, itself among them.
 *
 * Records from other nodes are merged here, in the order of SWIM (member.h). The status of a member
 * changes in one function, gv_members_set_status(), which reports it (events.h). Private to gossip.
 */
#ifndef GV_GOSSIP_MEMBERS_H
#define GV_GOSSIP_MEMBERS_H

#include "gossip/codec.h"
#include "grapevine/base/map.h"

struct gv_peer;

/* How many members have which status, this node included. */
struct gv_member_counts {
    uint32_t active;  /* alive or suspect */
    uint32_t suspect; /* of them */
    uint32_t gone;    /* dead or left */
};

struct gv_members {
    struct gv_peer **list; /* owned; sorted by name */
    uint32_t count, room;
    struct gv_map by_name;
    struct gv_map by_boot; /* boot id to peer */
    struct gv_member_counts counts;
    bool has_shared_boots; /* two members have claimed one boot: see gv_members_set_boot() */
};

void gv_members_init(struct gv_gossip *gossip);
void gv_members_deinit(struct gv_gossip *gossip);

/** The member that runs under this boot id, or NULL. */
struct gv_peer *gv_members_find_boot(const struct gv_gossip *gossip, uint64_t boot_id);

/**
 * The member of that name, created when it is unknown. When the table is full the member that has
 * been gone longest is removed. NULL: nobody could be removed, or out of memory.
 */
struct gv_peer *gv_members_open(struct gv_gossip *gossip, const char *name);

/** As gv_gossip_forget_member(). The record stays as a tombstone until gv_members_sweep(). */
GV_MUST_USE enum gv_err gv_members_forget(struct gv_gossip *gossip, const char *name);

/** Remove a member. It must not be this node, and no session with it may be open. */
void gv_members_remove(struct gv_gossip *gossip, struct gv_peer *peer);

/** The index of `name` in the order of names, or the index that it would have. */
uint32_t gv_members_index_of(const struct gv_gossip *gossip, const char *name);

struct gv_member_counts gv_members_counts(const struct gv_gossip *gossip);

/** Merge a record that came from another node, about any member or about this node. */
void gv_members_merge(struct gv_gossip *gossip, const Mesh__Member *message);

/** The record of `peer` as a message, with its accuser. It borrows from `peer` and `addr`. */
void gv_members_encode(const struct gv_peer *peer, Mesh__Address *addr, Mesh__Member *record);

/** Tell the store that something about `peer` changed: its status, readiness or session. */
void gv_members_notify(struct gv_gossip *gossip, struct gv_peer *peer);

/** A record has changed: the sums over all members and the neighbours must be computed again. */
void gv_members_invalidate(struct gv_gossip *gossip);

/**
 * `peer` now runs under `boot_id`; 0: it is about to be removed.
 *
 * Boot ids are random, so a member that claims the boot id of another one is lying. A message that
 * names only the boot id then means the member that had it first, until that one is gone.
 */
void gv_members_set_boot(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t boot_id);

/** Change the status, and everything that depends on it. The caller calls gv_members_notify(). */
void gv_members_set_status(struct gv_gossip *gossip, struct gv_peer *peer,
                           enum gv_member_status status);

/** Write the status and the counts only, without any consequence. */
void gv_members_write_status(struct gv_gossip *gossip, struct gv_peer *peer,
                             enum gv_member_status status);

/** Raise this node's incarnation above `above` and send the new record to everybody. */
void gv_members_refute(struct gv_gossip *gossip, uint64_t above);

/** A node that has started while its clock was far ahead has an incarnation that all others refuse.
 * Once the clock is right, it takes a new one. */
void gv_members_redate_self(struct gv_gossip *gossip);

/** Forget members that have been gone for longer than forget_after_s. */
void gv_members_sweep(struct gv_gossip *gossip);

/** Is the incarnation not absurdly far ahead of this node's clock? */
bool gv_members_is_incarnation_sane(const struct gv_gossip *gossip, uint64_t incarnation);

#endif
