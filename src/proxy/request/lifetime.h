/*
 * lifetime.h - creates and ends requests, and keeps their memory in a free list.
 *
 * Without the free list, allocating a request and its head buffer takes a tenth of all instructions
 * that a small request costs. One thread.
 */
#ifndef GV_PROXY_LIFETIME_H
#define GV_PROXY_LIFETIME_H

#include "proxy/request/request_internal.h"

/** Create a request, store it in client->request, and move client->body into it. `events` must be
 * static. Returns NULL if there is no memory. */
struct gv_request *gv_request_new(struct gv_client *client, const struct gv_request_events *events);

/** Cancel the request's legs, jobs and timers, and release everything but its own memory. Call this
 * exactly once. */
void gv_request_end(struct gv_request *request);

/** Move the requests that have ended to the free list, or free them. Call this at the end of the
 * event loop's iteration, when no caller holds a pointer to them any more. */
void gv_requests_reap(struct gv_proxy *proxy);

/** Free the memory that is kept. */
void gv_requests_free(struct gv_proxy *proxy);

#endif
