/*
 * member_auth.h - whether a record was signed by its own node, and which key holds a name.
 *
 * A node signs its own record. A relayed record carries the signature along, so it can
 * be trusted as much as one that came directly. Suspicions and deaths are statements about a signed
 * record and need no signature: the node refutes a wrong one. Private to gossip.
 */
#ifndef GV_GOSSIP_MEMBER_AUTH_H
#define GV_GOSSIP_MEMBER_AUTH_H

#include "grapevine/gossip/engine.h"

struct gv_peer;

struct gv_member_auth_peer {
    uint64_t checked_at_ms; /* when it was last dialed because another key claimed its name */
    uint8_t claimant[GV_GOSSIP_IDENTITY_BYTES]; /* the last such key */
};

/** Sign this node's own record. To be called after every change of it. */
void gv_member_auth_sign_self(struct gv_gossip *gossip);

/** Did the node itself sign this record? True for all when the mesh runs without signatures. */
bool gv_member_auth_is_signed(const struct gv_gossip *gossip, const struct gv_member *record);

/** Is the name known under the key of this record, or under none yet? */
bool gv_member_auth_has_same_key(const struct gv_gossip *gossip, const struct gv_peer *peer,
                                 const struct gv_member *record);

/**
 * May another key take the name of `holder`? Only when the holder is gone, or when the new key
 * answered at the holder's own address. `answered_at`: the address that this node dialed; NULL: the
 * record came in another way.
 */
bool gv_member_auth_may_take_over(const struct gv_gossip *gossip, const struct gv_peer *holder,
                                  const struct gv_addr *answered_at);

/** The name passes to another key: forget everything that was known about its last holder. */
void gv_member_auth_take_over(struct gv_gossip *gossip, struct gv_peer *peer);

/** Count and log a forged record. */
void gv_member_auth_reject(struct gv_gossip *gossip, const char *name);

/** The same for a `record` that claims the name of `holder` with another key. The holder's address
 * is dialed to find out who runs there, unless a session with it is open. */
void gv_member_auth_reject_claim(struct gv_gossip *gossip, struct gv_peer *holder,
                                 const struct gv_member *record);

/** A `record` with the name of `holder` has come from within the cluster, so its key is no
 * stranger's. */
void gv_member_auth_note_claim(struct gv_peer *holder, const struct gv_member *record);

#endif
