/*
 * provider_sync.h - puts this node's providers into the registry, and shares their pauses.
 *
 * A refused key is not shared, because other nodes may have a better one. Mesh thread.
 */
#ifndef GV_MESH_PROVIDER_SYNC_H
#define GV_MESH_PROVIDER_SYNC_H

#include "mesh/mesh_internal.h"

/** Put `providers`, which may be NULL, into the registry. Only the mesh thread assigns indexes. */
void gv_provider_sync_set(struct gv_mesh *mesh, struct gv_providers *providers);

/** Publish the pauses that this node knows. Called in each round. */
void gv_provider_sync_publish(struct gv_mesh *mesh);

#endif
