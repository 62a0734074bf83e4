/*
 * provider_sync.h - the providers of this node's configuration, as the mesh thread keeps them.
 */
#ifndef GV_MESH_PROVIDER_SYNC_H
#define GV_MESH_PROVIDER_SYNC_H

#include "mesh/mesh_internal.h"

/** Put `providers`, which may be NULL, into the registry. Only the mesh thread assigns indexes. */
void gv_provider_sync_set(struct gv_mesh *mesh, struct gv_providers *providers);

#endif
