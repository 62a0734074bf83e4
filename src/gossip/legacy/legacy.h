/*
 * legacy.h - the edge towards nodes of releases 0.1.0 to 0.4.0, which do not announce
 * TYPED_RECORDS.
 *
 * Those send every record as a worker or a load (legacy.proto). On a session with one of them, each
 * message is translated as bytes: right after it arrives, and right before it leaves. So the stores
 * and the relay see only typed records, and sessions between newer nodes pay nothing.
 *
 *     legacy.c        which messages are translated, and what an old relay loses
 *     shared_forms.c  shared records, and the hashes over them
 *     node_forms.c    node records
 *
 * Kinds that came later have no old form, and do not pass an old node. Private to gossip.
 */
#ifndef GV_GOSSIP_LEGACY_H
#define GV_GOSSIP_LEGACY_H

#include "grapevine/base/arena.h"
#include "grapevine/gossip/engine.h"

struct gv_peer;
struct gv_peer_session;

/* What old nodes compare in their digests. */
struct gv_legacy_hashes {
    uint64_t workers, rules;
};

struct gv_legacy {
    /* A message mostly goes to several sessions, so the last translation is kept. */
    struct gv_arena arena;
    struct gv_slice typed, old;

    struct gv_legacy_hashes hashes;
    uint64_t hashed_sum; /* of the typed hashes from when those were computed */

    uint64_t look_at_ms;     /* the next look for old members */
    uint64_t seen_at_ms;     /* the last look that found one */
    uint64_t listless_at_ms; /* and the last that found one without a list */
    uint64_t repeat_at_ms;   /* when this node repeats what they may have lost; 0: no need */
    bool repeats_list;
};

void gv_legacy_init(struct gv_gossip *gossip);
void gv_legacy_deinit(struct gv_gossip *gossip);
void gv_legacy_tick(struct gv_gossip *gossip);

/** If the message of this session has an old form, replace `*bytes` by the typed one, in the arena
 * of the message. Errors: GV_EPROTO. */
GV_MUST_USE enum gv_err gv_legacy_receive(struct gv_gossip *gossip,
                                          const struct gv_peer_session *session,
                                          struct gv_slice *bytes);

/** The gv_wire_translator. */
bool gv_legacy_send(struct gv_gossip *gossip, const struct gv_peer_session *session,
                    struct gv_slice typed, struct gv_slice *old);

/** The part that shared records have in the digest which operators compare between nodes. It must
 * be equal on nodes of all releases, so it leaves out the rules, which some do not know; and
 * while an old release is a member, also the kinds that have no old form. */
uint64_t gv_legacy_records_digest(struct gv_gossip *gossip);

/** Does the member tell which of its worker records an operator has written? 0.1.0 does not. */
bool gv_legacy_marks_operators(const struct gv_peer *peer);

/** Is the member of a release that publishes a list of its workers? 0.1.0 and 0.2.0 are not. */
bool gv_legacy_publishes_list(const struct gv_peer *peer);

#endif
