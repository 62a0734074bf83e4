/*
 * pulling.h - names the peer from which the engine of an attempt's first leg pulls its prefix.
 *
 * Each attempt chooses anew, and the client's body is never changed, so no other worker gets the
 * name. One thread.
 */
#ifndef GV_PROXY_PULLING_H
#define GV_PROXY_PULLING_H

#include "proxy/request/request_internal.h"

/** Set the first leg's `pull` and correct its `decision`, once the workers of the attempt are
 * picked. */
void gv_pulling_choose(struct gv_request *request, struct gv_decision *decision);

/** Add that leg's source, if it has one, to `object`: a body for its worker, or some of its
 * members. Errors: as gv_kv_pull_add(). */
GV_MUST_USE enum gv_err gv_pulling_write(struct gv_request *request, struct gv_buf *object);

#endif
