/*
 * lost_operations.h - which operations of this node have not reached the mesh thread.
 *
 * An operation that finds no room in the backlog or the inbox is dropped; the tries of this node
 * have it already. It is enough to remember the lowest stamp among the dropped ones: publish.c
 * publishes everything in the tries from that stamp on again, which is safe because operations are
 * idempotent.
 *
 * Any thread; atomic, without a lock, because the data loops publish operations.
 */
#ifndef GV_MESH_LOST_OPERATIONS_H
#define GV_MESH_LOST_OPERATIONS_H

#include <stdatomic.h>
#include <stdint.h>

struct gv_lost_operations {
    _Atomic uint64_t count;        /* since the start */
    _Atomic uint32_t lowest_stamp; /* of those not taken yet; UINT32_MAX: none */
};

void gv_lost_operations_init(struct gv_lost_operations *lost);

/** An operation with this stamp was dropped. */
void gv_lost_operations_add(struct gv_lost_operations *lost, uint32_t stamp);

/** Take the lowest stamp that was added since the last call; false when there is none. */
bool gv_lost_operations_take(struct gv_lost_operations *lost, uint32_t *lowest_stamp);

/** How many operations were dropped since the start. */
uint64_t gv_lost_operations_count(const struct gv_lost_operations *lost);

#endif
