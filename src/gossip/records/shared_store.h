/*
 * shared_store.h - the shared records: a table for each kind, in which the last writer wins.
 *
 * A node that learns something new from a record passes it on, so a record also reaches nodes that
 * its writer cannot reach. Whatever is lost is found by the hashes in digests. Private to gossip.
 */
#ifndef GV_GOSSIP_SHARED_STORE_H
#define GV_GOSSIP_SHARED_STORE_H

#include "gossip/codec.h"
#include "gossip/records/lww_register.h"

struct gv_peer_session;

enum {
    GV_SHARED_TABLES_MAX = GV_UNKNOWN_KINDS_MAX
#define GV_SHARED_KIND(...) +1 /* NOLINT(bugprone-macro-parentheses): the rows are counted */
#define GV_NODE_KIND(...)
#include "grapevine/gossip/record_kinds.def"
};

struct gv_shared_store {
    struct gv_lww_table tables[GV_SHARED_TABLES_MAX]; /* those of the known kinds come first */
    uint32_t count;
};

/* Room for the hashes of a digest. */
struct gv_shared_hashes {
    Mesh__KindHash hashes[GV_SHARED_TABLES_MAX];
    Mesh__KindHash *list[GV_SHARED_TABLES_MAX];
    size_t count;
};

void gv_shared_store_init(struct gv_gossip *gossip);
void gv_shared_store_deinit(struct gv_gossip *gossip);

/** Forget tombstones that are old enough. */
void gv_shared_store_expire(struct gv_gossip *gossip);

/** The tombstones of this table whose version is below the result count as forgotten. */
uint64_t gv_shared_store_expiry_ms(const struct gv_gossip *gossip,
                                   const struct gv_lww_table *table);

/** The message borrows from the record, whose key and origin end with a NUL. */
void gv_shared_store_encode(const struct gv_shared_record *record, Mesh__SharedRecord *message);

void gv_shared_store_on_records(struct gv_gossip *gossip, struct gv_peer_session *session,
                                const Mesh__SharedRecords *message);

/** Write a record of the store again as this node's, with a version above `above_ms`, too. */
void gv_shared_store_rewrite(struct gv_gossip *gossip, const struct gv_shared_record *record,
                             uint64_t above_ms);

/** This node's clock was set back by `back_ms`: redate the records that it wrote in the future. */
void gv_shared_store_redate(struct gv_gossip *gossip, uint64_t back_ms);

/** The hash of each kind that has records. */
void gv_shared_store_hashes(const struct gv_gossip *gossip, struct gv_shared_hashes *hashes);

/** One hash over those of all kinds. */
uint64_t gv_shared_hashes_sum(const struct gv_shared_hashes *hashes);

/** Send the records of all kinds whose hash in `digest` is not this node's; NULL: of all kinds. */
void gv_shared_store_send(struct gv_gossip *gossip, struct gv_peer_session *session,
                          const Mesh__Digest *digest);

#endif
