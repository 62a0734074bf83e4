/*
 * late_side.h - gives a request the side of its model that has appeared after it was read, so that
 * it can go there if its own side is lost (side_choice.h). One thread.
 */
#ifndef GV_PROXY_LATE_SIDE_H
#define GV_PROXY_LATE_SIDE_H

#include "proxy/request/request_internal.h"

/** Give request->plan its other side, if it has none and workers of that kind serve it now. */
void gv_late_side_add(struct gv_request *request);

#endif
