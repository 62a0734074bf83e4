/*
 * snapshot.h - the whole live set, for nodes that join or are too far behind, and repairs of a
 * part.
 *
 * The receiver requests it; the donor first sends its position in every log and then walks its
 * store in chunks, as the session's queue allows. When the last chunk is in, the receiver has the
 * positions that the donor had at the beginning. Private to gossip.
 */
#ifndef GV_GOSSIP_SNAPSHOT_H
#define GV_GOSSIP_SNAPSHOT_H

#include "gossip/codec.h"
#include "gossip/limits.h"
#include "gossip/replication/intern.h"

#define GV_DONORS_MAX       3
#define GV_CHUNK_OPERATIONS 2048

struct gv_origin;
struct gv_peer_session;

/* What this node sends. */
struct gv_snapshot_out {
    bool active;
    uint64_t id, number; /* of the request; of the next chunk */
    uint32_t since_stamp;
    uint8_t cursor[32]; /* of the store */
    bool is_repair;     /* no snapshot, but entries for a peer whose live set differs */
    bool in_part;       /* only entries of: */
    char key[GV_GOSSIP_KEY_MAX + 1]; /* "" all keys */
    uint64_t buckets[GV_GOSSIP_BUCKETS / 64];
};

/* What one donor sends to this node. */
struct gv_snapshot_donor {
    uint64_t session; /* 0: no donor has been found yet */
    uint64_t id, number;
    uint64_t heard_at_ms;
    struct gv_origin *positions; /* owned: of the donor when it began */
    uint32_t position_count;
    bool done;
};

/* A snapshot that this node receives. */
struct gv_snapshot_in {
    struct gv_snapshot_donor donors[GV_DONORS_MAX];
    uint32_t donor_count;   /* 0: none is being received */
    uint64_t id;            /* of the last request */
    uint64_t heard_at_ms;   /* from any donor */
    uint64_t not_before_ms; /* earliest next request */
    uint32_t since_stamp;
    bool joining;
};

struct gv_snapshot {
    struct gv_snapshot_in in;
    struct gv_intern keys, workers; /* dictionary of the chunk that is being made */
};

struct gv_snapshot_session {
    struct gv_snapshot_out out, repair;
    uint64_t expected; /* joining: the peer's own log up to here comes by snapshot */
    bool is_donor;     /* it sent entries, some of them newer than its positions */
};

/* What a chunk is made from and in. All of it is borrowed. */
struct gv_chunk_source {
    const struct gv_gossip_store *store;
    struct gv_arena *arena;
    struct gv_intern *keys, *workers;
};

/** Fill the next chunk of `out` from the store. false: out of memory, and the snapshot ends. */
bool gv_chunk_fill(const struct gv_chunk_source *source, struct gv_snapshot_out *out,
                   Mesh__SnapshotChunk *chunk);

void gv_snapshot_init(struct gv_gossip *gossip);
void gv_snapshot_deinit(struct gv_gossip *gossip);
void gv_snapshot_tick(struct gv_gossip *gossip);

/** Is this node receiving a snapshot? */
bool gv_snapshot_is_receiving(const struct gv_gossip *gossip);

/** Does this session still get a snapshot or a repair from us? */
bool gv_snapshot_is_sending(const struct gv_peer_session *session);

/** This node has just started: take everything, a third from each of three donors at once. */
void gv_snapshot_join(struct gv_gossip *gossip);

/** Request all entries since a stamp from one peer. Ignored while a snapshot is being received, and
 * for 2 s afterwards. */
void gv_snapshot_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                         uint32_t since_stamp);

/** Joining: the peer's State message has the end of its log, which the snapshot covers. */
void gv_snapshot_expect(struct gv_peer_session *session, uint64_t sequence);

/** Entries that are older than this belong to the applied part of `origin`'s log. */
uint32_t gv_snapshot_since_stamp(const struct gv_origin *origin);

void gv_snapshot_on_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                            const Mesh__SnapshotRequest *request);

/** Errors: GV_EPROTO  a chunk is missing: the session must close, and another donor is found. */
GV_MUST_USE enum gv_err gv_snapshot_on_chunk(struct gv_gossip *gossip,
                                             struct gv_peer_session *session,
                                             const Mesh__SnapshotChunk *chunk);

/** Send the peer our entries of these buckets of `key`, whose live set differs there. */
void gv_snapshot_repair(struct gv_gossip *gossip, struct gv_peer_session *session,
                        struct gv_slice key, const uint64_t buckets[GV_GOSSIP_BUCKETS / 64]);

/** Send the next chunks, while the session's queue is short. */
void gv_snapshot_feed(struct gv_gossip *gossip, struct gv_peer_session *session);

/** `session` is about to be freed: its donor is replaced. */
void gv_snapshot_session_closed(struct gv_gossip *gossip, const struct gv_peer_session *session);

#endif
