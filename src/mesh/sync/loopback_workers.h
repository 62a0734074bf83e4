/* loopback_workers.h - the functions of loopback_workers.c, for the mesh thread. */
#ifndef GV_MESH_LOOPBACK_WORKERS_H
#define GV_MESH_LOOPBACK_WORKERS_H

#include "grapevine/base/map.h"
#include "grapevine/gossip/engine.h"
#include "grapevine/routing/workers/worker.h"

struct gv_mesh;

struct gv_loopback_workers {
    struct gv_map by_url;      /* owned; by the URL that was given */
    bool has_change;           /* to that map */
    bool is_provisional;       /* it has such workers, and has seen no other node yet */
    uint64_t followed_version; /* of the registry, when its workers were last looked at */
};

void gv_loopback_workers_open(struct gv_mesh *mesh);
void gv_loopback_workers_free(struct gv_mesh *mesh);

/** See gv_mesh_list_worker(). Workers that are not on loopback go straight to this node's list. */
void gv_loopback_workers_list(struct gv_mesh *mesh, const struct gv_worker *worker);
void gv_loopback_workers_unlist(struct gv_mesh *mesh, const char *url);

/** If `url` is on loopback, delete the removal of the name that it has on this host. */
void gv_loopback_workers_readmit(struct gv_mesh *mesh, const char *url);

/** Bring the names up to date. Returns whether this node's list has changed. Not from inside the
 * engine. */
bool gv_loopback_workers_follow(struct gv_mesh *mesh, struct gv_now now);

/** Add what only this node knows to a worker from a record: `is_local`, and perhaps a key. */
void gv_loopback_workers_complete(const struct gv_mesh *mesh, struct gv_worker *worker);

#endif
