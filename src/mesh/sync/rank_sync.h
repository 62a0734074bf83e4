/*
 * rank_sync.h - whether all nodes route to the data-parallel ranks of workers.
 *
 * A node that does not route to ranks would find no prefix that the others record for a rank, and
 * its own requests would evict sessions at ranks where nobody counts them. So the cluster routes to
 * ranks only while every member says that it does, in a RANK_ROUTING record. Split workers are
 * joined (rank_workers.h) once every member says there that it lacks --dp-aware.
 *
 * Mesh thread, but for gv_mesh_routes_to_ranks().
 */
#ifndef GV_MESH_RANK_SYNC_H
#define GV_MESH_RANK_SYNC_H

#include "grapevine/base/lock.h"
#include "grapevine/base/map.h"
#include "grapevine/gossip/engine.h"

struct gv_mesh;

struct gv_rank_sync {
    struct gv_map routing_nodes; /* a set of the names of those that route to ranks */
    struct gv_map whole_nodes;   /* likewise, of those that lack --dp-aware */
    uint64_t lacking_since_ms;   /* some member has not routed to ranks since then; 0: all do */
    uint64_t joins_at_ms;        /* the earliest next gv_rank_workers_join() */
    struct gv_mutex lock;        /* guards `is_vetoed` */
    bool is_vetoed;
};

void gv_rank_sync_init(struct gv_mesh *mesh);
void gv_rank_sync_deinit(struct gv_mesh *mesh);

/** Publish this node's record, and act on those of all members. */
void gv_rank_sync_follow(struct gv_mesh *mesh, struct gv_now now);

#endif
