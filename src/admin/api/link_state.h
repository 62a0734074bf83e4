/* link_state.h - the health of the mesh's links as JSON, which diagnosis/links.h judges. */
#ifndef GV_ADMIN_LINK_STATE_H
#define GV_ADMIN_LINK_STATE_H

#include "grapevine/mesh/view.h"

#include <jansson.h>

/** The record of the link to `member`, as a new reference. NULL: nothing is known of it. */
json_t *gv_link_state_json(const struct gv_mesh_view *view, const struct gv_member *member);

/** A new array of the nodes that were refused lately. */
json_t *gv_link_state_refused(const struct gv_mesh_view *view);

/** The newest failure with a peer that is no member, such as a seed, or NULL. Borrowed. */
const struct gv_link_failure *gv_link_state_join_failure(const struct gv_mesh_view *view);

/** The same as a new string with the peer's address, or NULL. */
json_t *gv_link_state_join_error(const struct gv_mesh_view *view);

#endif
