/*
 * past_removals.h - the workers that operators have removed, for longer than their tombstones last.
 *
 * A node that was down or cut off for more than a day still has such a worker, whose address may
 * be somebody else's by now. Tombstones must expire alike on all versions, so each node keeps its
 * own memory, and removes the worker again when that old record comes back. Mesh thread.
 */
#ifndef GV_MESH_PAST_REMOVALS_H
#define GV_MESH_PAST_REMOVALS_H

#include "grapevine/base/map.h"
#include "grapevine/gossip/records.h"

/* Limit of workers: Removals of added workers that a node remembers. Beyond: The oldest is
 * forgotten, and a node that has been down since before it brings that worker back. */
#define GV_PAST_REMOVALS_MAX 4096

struct gv_past_removals {
    struct gv_map by_url; /* owned; the version of each removal, a uint64_t */
};

void gv_past_removals_init(struct gv_past_removals *removals);
void gv_past_removals_deinit(struct gv_past_removals *removals);

void gv_past_removals_add(struct gv_past_removals *removals, struct gv_slice url,
                          uint64_t version_ms);

/** Take note of a worker's record. true: it adds a worker that was removed later. */
bool gv_past_removals_outdate(struct gv_past_removals *removals,
                              const struct gv_shared_record *record);

#endif
