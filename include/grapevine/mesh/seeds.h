/*
 * seeds.h - addresses of other nodes that service discovery has found.
 */
#ifndef GV_MESH_SEEDS_H
#define GV_MESH_SEEDS_H

#include "grapevine/mesh/mesh.h"

#define GV_MESH_SEEDS_MAX 256

/**
 * Look for nodes at `addrs` as well as at --seeds. They are copied and replace those of the last
 * call. The mesh must be enabled. Any thread; dropped when too much waits for the mesh thread.
 */
void gv_mesh_set_seeds(struct gv_mesh *mesh, const struct gv_addr *addrs, size_t count);

#endif
