/*
 * rule_sync.h - what the mesh thread does for grapevine/mesh/model_rules.h. Private to mesh.
 */
#ifndef GV_MESH_SYNC_RULE_SYNC_H
#define GV_MESH_SYNC_RULE_SYNC_H

#include "grapevine/mesh/model_rules.h"

/** Make the table of the options, and read the saved rules. */
GV_MUST_USE enum gv_err gv_model_rules_open(struct gv_mesh *mesh);
void gv_model_rules_free(struct gv_mesh *mesh);
/** If the engine's rules have changed, give the loops a new table, and save them. */
void gv_model_rules_refresh(struct gv_mesh *mesh);
/** Carry out the edit that another thread waits for, if there is one. */
void gv_model_rules_serve(struct gv_mesh *mesh);
/** Have the mesh thread call gv_model_rules_serve(). Any thread. In commands.c. */
GV_MUST_USE enum gv_err gv_commands_post_rules(struct gv_mesh *mesh);

#endif
