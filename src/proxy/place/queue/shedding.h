/*
 * shedding.h - keeps the order of waiting requests when the node runs short of memory or
 * connections. grapevine/proxy/waiters.h decides who is refused; this measures the shortage. One
 * thread: the loop of the client.
 */
#ifndef GV_PROXY_SHEDDING_H
#define GV_PROXY_SHEDDING_H

#include "grapevine/proxy/waiters.h"

/* Limit of waiting: The part of `--max-buffer-memory` and of `--max-connections` that is left to
 * running requests, their answers and probes is one in so many. Beyond: For each request that
 * begins to wait, the newest of the lowest class gets 503 `overloaded`. */
#define GV_SHEDDING_RESERVE_PARTS 16u

struct gv_client;
struct gv_request;

/** The request begins to wait, or goes on. false: it was shed, and must be refused. */
bool gv_shedding_stay(struct gv_request *request);

/** The request no longer waits. */
void gv_shedding_leave(struct gv_request *request);

/** The request whose head has arrived lacks `need`. Can waiting ones of lower classes be shed for
 * it? Then they are. */
bool gv_shedding_make_room(const struct gv_client *client, struct gv_footprint need);

#endif
