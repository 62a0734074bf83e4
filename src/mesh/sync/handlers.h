/*
 * handlers.h - the handler of each kind of record, as its row in grapevine/gossip/record_kinds.def
 * declares it. apply.c calls them on the mesh thread.
 *
 * That of a shared record is called after every change, by whichever node. That of a node record is
 * called after a change by another `node`, and with an empty value when the record has ended. The
 * record is within the limits of its row, and is borrowed for the call, or until the handler writes
 * a shared record of the same kind.
 */
#ifndef GV_MESH_HANDLERS_H
#define GV_MESH_HANDLERS_H

#include "grapevine/gossip/records.h"

struct gv_mesh;

#define GV_SHARED_KIND(KIND, name, ...)                                                            \
    void gv_mesh_on_##name(struct gv_mesh *mesh, const struct gv_shared_record *record);
#define GV_NODE_KIND(KIND, name, ...)                                                              \
    void gv_mesh_on_##name(struct gv_mesh *mesh, const char *node,                                 \
                           const struct gv_node_record *record);
#include "grapevine/gossip/record_kinds.def"

#endif
