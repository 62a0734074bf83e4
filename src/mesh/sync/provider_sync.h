/*
 * provider_sync.h - puts this node's providers into the registry, and shares their pauses.
 *
 * A pause is sent as a load record with the subject "tenant:!1:ID", where 1 is the version and ID
 * the id of the model's worker. The count is its gv_provider_pause, and the bytes are its end on
 * the wall clock. Nodes up to 0.3.0 take it for the demand of a tenant without a limit, since no
 * name has a '!'. A refused key is not shared, because other nodes may have a better one. Mesh
 * thread.
 */
#ifndef GV_MESH_PROVIDER_SYNC_H
#define GV_MESH_PROVIDER_SYNC_H

#include "mesh/mesh_internal.h"

/** Put `providers`, which may be NULL, into the registry. Only the mesh thread assigns indexes. */
void gv_provider_sync_set(struct gv_mesh *mesh, struct gv_providers *providers);

/** Publish the pauses that this node knows. Called in each round. */
void gv_provider_sync_publish(struct gv_mesh *mesh);

/** Apply a record of another node. false: it is not about a provider. */
bool gv_provider_sync_receive(struct gv_mesh *mesh, const struct gv_gossip_load *load);

#endif
