/*
 * records.h - what nodes tell each other besides members and trie operations: typed records, in two
 * stores. record_kinds.def lists their kinds, and docs/internals/protocol.md has the rules.
 *
 *     shared records  Any node may write one, and the last writer wins. A record outlives its
 *                     writer, and a deletion is kept as a tombstone for a day.
 *     node records    Only one node writes them, about itself. They expire with that node, or at
 *                     the end of their lifetime. An empty value deletes one.
 *
 * A value is a protobuf message. The engine keeps it as it was packed, so kinds and fields that
 * only newer nodes know are relayed like all others. One thread, that of the engine.
 */
#ifndef GV_GOSSIP_RECORDS_H
#define GV_GOSSIP_RECORDS_H

#include "grapevine/gossip/engine.h"

#include <node_records.pb-c.h>
#include <records.pb-c.h>
#include <shared_records.pb-c.h>

/* Limit of clusters: Kinds of shared records that only newer nodes know, and that a node keeps and
 * relays. Beyond: Further ones are refused; `gv_mesh_records_refused_total` counts them. */
#define GV_UNKNOWN_KINDS_MAX 8
/* Limit of clusters: Records of one kind that only newer nodes know, of the cluster or of one node.
 * Beyond: Further ones are refused; `gv_mesh_records_refused_total` counts them. */
#define GV_UNKNOWN_RECORDS_MAX 4096
/* Limit of clusters, in bytes: The value of a record whose kind only newer nodes know. Beyond: It
 * is refused; `gv_mesh_records_refused_total` counts it. */
#define GV_UNKNOWN_VALUE_MAX 4096

#define GV_RECORD_KEY_MAX          511          /* bytes, of all kinds */
#define GV_WORKER_MODELS_BYTES_MAX (128 * 1024) /* the names in a Worker, each with its NUL */
#define GV_NOTICE_ITEMS_MAX        64           /* flows in a Queue, and places in KeptPlaces */
#define GV_NOTICE_LIFETIME_MS      2000         /* of those two kinds */

/* A kind that this version does not know has a number, too. */
enum gv_record_kind {
#define GV_SHARED_KIND(KIND, ...) GV_KIND_##KIND = MESH__KIND__##KIND,
#define GV_NODE_KIND(KIND, ...)   GV_KIND_##KIND = MESH__KIND__##KIND,
#include "grapevine/gossip/record_kinds.def"
};

/** For the texts of a message that is only packed: protobuf-c has no const members. */
static inline char *gv_record_text(const char *text)
{
    return (char *)(uintptr_t)text;
}

/** For writing a message within a value: `part`, or NULL if it is empty and need not travel. */
static inline void *gv_record_part(void *part)
{
    return protobuf_c_message_get_packed_size(part) > 0 ? part : NULL;
}

/** For reading a message without texts within a value: `part`, or zeros if it is NULL. */
const void *gv_record_or_zeros(const void *part);

/* ---- shared records ---- */

struct gv_shared_record {
    uint32_t kind;
    struct gv_slice key; /* printable, and not empty; the engine's own end with a NUL */
    bool deleted;
    uint64_t version_ms;    /* the highest (version_ms, origin) wins */
    struct gv_slice origin; /* the node that wrote it */
    /* The member with the name of the kind. A writer may leave it NULL for an empty message. For a
     * reader it is NULL only if the kind is unknown. */
    union {
        const void *value;
#define GV_SHARED_KIND(KIND, name, Message, ...) const Mesh__##Message *name;
#define GV_NODE_KIND(...)
#include "grapevine/gossip/record_kinds.def"
    };
    struct gv_slice packed; /* the value as it travels; the engine sets it */
};

/**
 * Write or delete a record on all nodes. Version and origin are set here. The store's
 * shared_changed() is called from inside, as it is for the records of other nodes.
 *
 * Errors: GV_EINVAL  the key or the value is outside the limits of the kind.
 *         GV_EFULL   the kind has its most records, or their most bytes.
 *         GV_ENOMEM
 */
GV_MUST_USE enum gv_err gv_gossip_put_shared(struct gv_gossip *gossip,
                                             const struct gv_shared_record *record,
                                             struct gv_now now);

/** Merge a record that was saved, with its version and origin; a version in the future counts as
 * now. Errors: as above; GV_ESTALE it has expired, or a newer one is known. */
GV_MUST_USE enum gv_err gv_gossip_restore_shared(struct gv_gossip *gossip,
                                                 const struct gv_shared_record *record,
                                                 struct gv_now now);

/** The record of `key`; and the one that follows `key` in byte order. It may be a deleted one, and
 * is borrowed until the engine changes. NULL: there is none. The store may call these. */
const struct gv_shared_record *gv_gossip_find_shared(const struct gv_gossip *gossip, uint32_t kind,
                                                     struct gv_slice key);
const struct gv_shared_record *gv_gossip_next_shared(const struct gv_gossip *gossip, uint32_t kind,
                                                     struct gv_slice key);

/** Move the tombstones together in memory, so that pages can be given back. */
void gv_gossip_compact_shared(struct gv_gossip *gossip);

/* ---- node records ---- */

struct gv_node_record {
    uint32_t kind;
    struct gv_slice key;
    union { /* as in a shared record */
        const void *value;
#define GV_SHARED_KIND(...)
#define GV_NODE_KIND(KIND, name, Message, ...) const Mesh__##Message *name;
#include "grapevine/gossip/record_kinds.def"
    };

    /* A writer may set these two. */
    bool is_major;        /* the change is sent soon, even if its kind calls it minor */
    uint32_t lifetime_ms; /* in place of that of the kind */

    /* The engine sets these for a reader. */
    struct gv_slice packed; /* empty: the record is deleted or has expired, and has only zeros */
    uint64_t age_ms;        /* since it was written, without the time on its way */
    bool is_withdrawn;      /* it is empty because its node is gone, or has restarted */
};

/**
 * Write a record of this node. It is sent at once if its kind is urgent, within a second if the
 * change is minor, and otherwise when the pause between two messages is over. Writing the same
 * value again sends nothing, unless the record has a lifetime, which is renewed. Only other nodes
 * get it in their store's node_changed(). One outside the limits of its kind is counted as refused.
 */
void gv_gossip_put_own(struct gv_gossip *gossip, const struct gv_node_record *record,
                       struct gv_now now);

/**
 * Is that pause over since the last notice, which is a record with a lifetime? Then any number of
 * them may be written. An urgent one is never held, and takes all changes with it that are not
 * minor.
 */
bool gv_gossip_may_send_notices(const struct gv_gossip *gossip, struct gv_now now);

/** Forget this record of every node, this one included, and tell nobody. */
void gv_gossip_forget_key(struct gv_gossip *gossip, uint32_t kind, struct gv_slice key);

#endif
