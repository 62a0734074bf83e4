/* link_state.h - reports the health of the mesh's links, which diagnosis/links.h judges. */
#ifndef GV_ADMIN_LINK_STATE_H
#define GV_ADMIN_LINK_STATE_H

#include "grapevine/mesh/view.h"
#include "grapevine/report/report.h"

const char *gv_link_state_address(struct gv_report_memory *memory, const struct gv_addr *addr);

/** The link to `member`. NULL: nothing is known of it. */
const struct gv_report_link *gv_link_state_describe(struct gv_report_memory *memory,
                                                    const struct gv_mesh_view *view,
                                                    const struct gv_member *member);

/** Set the nodes that were refused lately, and why joining has failed. */
void gv_link_state_add_failures(struct gv_report_memory *memory, const struct gv_mesh_view *view,
                                struct gv_report_mesh *mesh);

/** The newest failure with a peer that is no member, such as a seed, or NULL. Borrowed. */
const struct gv_link_failure *gv_link_state_join_failure(const struct gv_mesh_view *view);

#endif
