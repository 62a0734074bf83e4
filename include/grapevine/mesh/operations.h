/*
 * operations.h - converts between the operations of the tries, which know a worker by its index,
 * and those of gossip, which know it by its URL. Any thread.
 */
#ifndef GV_MESH_OPERATIONS_H
#define GV_MESH_OPERATIONS_H

#include "grapevine/gossip/chunk.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/registry.h"

/* The caller sets the two pointers, which are borrowed. The rest holds the last result. */
struct gv_operation_reader {
    struct gv_registry *registry;
    struct gv_tries *tries;
    uint64_t scratch[1024]; /* fingerprints */
    char url[GV_WORKER_URL_MAX];
    struct gv_operation operation;
};

/** gv_gossip_store.snapshot_next for an `owner` that is a struct gv_operation_reader. */
bool gv_operations_next(void *owner, uint8_t cursor[32], const struct gv_gossip_part *part,
                        uint32_t since_stamp, struct gv_gossip_operation *operation);

/** `to` borrows from `from`. An unknown worker gets an index, so while the mesh thread runs, only
 * it may call this. false: a limit of this node refuses the operation. */
bool gv_operations_translate(struct gv_registry *registry, const struct gv_gossip_operation *from,
                             struct gv_operation *to);

/** Append the next chunk of a snapshot of the tries to `bytes`. Errors: as gv_chunk_encode(). */
GV_MUST_USE enum gv_err gv_operations_encode(struct gv_operation_reader *reader,
                                             struct gv_chunk_cursor *cursor, struct gv_buf *bytes);

struct gv_operation_sink {
    struct gv_registry *registry;                              /* borrowed, as `owner` */
    void (*take)(void *owner, struct gv_operation *operation); /* it may change the operation */
    void *owner;
};

/** Translate the operations of such a chunk, and pass them to `sink`. Errors: as gv_chunk_apply().
 */
GV_MUST_USE enum gv_err gv_operations_decode(struct gv_operation_sink sink, struct gv_slice bytes);

#endif
