/*
 * daily_token_sync.h - shares the daily count of providers' tokens (routing/tenants/daily_tokens.h)
 * with the other nodes, and keeps it in "<state-dir>/provider-tokens.state".
 *
 * A report travels as a load record with the subject "tenant:@1:KEY", where 1 is the version. The
 * bytes are the tokens, the count is the sequence, and the watched bytes are 1 at the origin. Nodes
 * up to 0.3.0 take it for the demand of a tenant without a limit. Mesh thread.
 */
#ifndef GV_MESH_DAILY_TOKEN_SYNC_H
#define GV_MESH_DAILY_TOKEN_SYNC_H

#include "mesh/mesh_internal.h"

/** Read the saved count, if there is one. */
void gv_daily_token_sync_restore(struct gv_mesh *mesh);

/** Returns whether the load record was a report. */
bool gv_daily_token_sync_receive(struct gv_mesh *mesh, const char *node,
                                 const struct gv_gossip_load *load);

/** Publish what has changed. Save it every few seconds, and at once when the mesh is closing. */
void gv_daily_token_sync_exchange(struct gv_mesh *mesh);

#endif
