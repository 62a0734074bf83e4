/* view.h - the searches in a view that only the registry needs. Private to routing. */
#ifndef GV_ROUTING_WORKERS_VIEW_H
#define GV_ROUTING_WORKERS_VIEW_H

#include "grapevine/routing/workers/registry.h"

/** The position of `url` in the sorted workers, or where it would be inserted. */
uint32_t gv_view_place_of(const struct gv_registry_view *view, struct gv_slice url, bool *found);

/** Is `url`, which has `index`, that of a worker, of its engine or of one of its ranks? */
bool gv_view_uses(const struct gv_registry_view *view, const char *url, uint32_t index);

#endif
