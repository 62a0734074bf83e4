/*
 * operations.h - converts between the operations of the tries, which know a worker by its index,
 * and those of gossip, which know it by its URL. Any thread.
 */
#ifndef GV_MESH_OPERATIONS_H
#define GV_MESH_OPERATIONS_H

#include "grapevine/gossip/engine.h"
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

#endif
