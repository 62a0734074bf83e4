/*
 * shedding.h - sheds (refuses) the least urgent waiting requests when the node runs short of memory
 * or connections. This file measures the shortage, and grapevine/proxy/waiters.h chooses the
 * requests. The shedding threshold is the node's limit less the reserve defined below. One thread:
 * the loop of the client.
 */
#ifndef GV_PROXY_SHEDDING_H
#define GV_PROXY_SHEDDING_H

#include "grapevine/proxy/waiters.h"

/* Limit of queues: `--max-buffer-memory` and `--max-connections`, divided by this number, are
 * reserved for running requests, their responses and probes. Beyond: For each request that is newly
 * queued, the newest of the lowest class gets 503 `overloaded`. */
#define GV_SHEDDING_RESERVE_PARTS 16u

struct gv_client;
struct gv_request;

/** Call this whenever the request begins or continues to wait. false: the request was shed, and the
 * caller must refuse it. */
bool gv_shedding_may_wait(struct gv_request *request);

/** The request no longer waits. */
void gv_shedding_leave(struct gv_request *request);

/** Shed waiting requests of lower classes to free `need` for the client's request, whose head has
 * arrived. false: that would not free enough, so no request was shed. */
bool gv_shedding_make_room(const struct gv_client *client, struct gv_footprint need);

#endif
