/* view.h - the order of the workers in a view. Private to routing. */
#ifndef GV_ROUTING_WORKERS_VIEW_H
#define GV_ROUTING_WORKERS_VIEW_H

#include "grapevine/routing/workers/registry.h"

/** Compare a struct gv_worker with a URL, which is a struct gv_slice; see gv_array_compare_fn. */
int gv_view_compare_url(const void *worker, const void *url);

#endif
