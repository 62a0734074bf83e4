/*
 * daily_token_sync.h - shares the daily count of providers' tokens (routing/tenants/daily_tokens.h)
 * with the other nodes, and keeps it in "<state-dir>/provider-tokens.state".
 * Mesh thread.
 */
#ifndef GV_MESH_DAILY_TOKEN_SYNC_H
#define GV_MESH_DAILY_TOKEN_SYNC_H

#include "mesh/mesh_internal.h"

/** Read the saved count, if there is one. */
void gv_daily_token_sync_restore(struct gv_mesh *mesh);

/** Publish what has changed. Save it every few seconds, and at once when the mesh is closing. */
void gv_daily_token_sync_exchange(struct gv_mesh *mesh);

#endif
