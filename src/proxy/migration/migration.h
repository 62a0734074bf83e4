/*
 * migration.h - moves a request away from a worker that has stalled (stall.h) or is being drained.
 *
 * Such a worker may still finish the request, so a move makes before it breaks: the old attempt
 * stays connected as the standby (standby.h), and the new one is an ordinary retry or continuation.
 * If no other worker can take the request, it stays where it is. One thread.
 */
#ifndef GV_PROXY_MIGRATION_H
#define GV_PROXY_MIGRATION_H

#include "proxy/request/request_internal.h"

/** Begin a move if there is a reason for one, and another worker to go to. */
void gv_migration_tick(struct gv_request *request, uint64_t now_ms);

#endif
