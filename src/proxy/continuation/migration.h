/*
 * migration.h - moves an answer away from a worker that is still connected, because that worker is
 * drained, has stalled, or has sent an error. If no other worker can continue, the answer stays.
 *
 * One thread.
 */
#ifndef GV_PROXY_MIGRATION_H
#define GV_PROXY_MIGRATION_H

#include "proxy/request/request_internal.h"

/** Let another worker continue the answer because of `cause`, if that is possible now. true: the
 * answer has left its worker, or the request has finished. */
bool gv_migration_try(struct gv_request *request, enum gv_cause cause);

/** Run the timers of the continuation, and try to move the answer if its worker is drained or
 * `cause`, from gv_stall_judge(), is not NONE. */
void gv_migration_tick(struct gv_request *request, enum gv_cause cause, uint64_t now_ms);

#endif
