/*
 * lifetime.h - makes a request, gives back what it holds, and keeps its memory for the next one.
 *
 * Allocating a request and its head buffer anew takes a tenth of the instructions of a small one.
 * One thread.
 */
#ifndef GV_PROXY_LIFETIME_H
#define GV_PROXY_LIFETIME_H

#include "proxy/request/request_internal.h"

/** Set client->request; client->body is moved. `events` are static. NULL: no memory. */
struct gv_request *gv_request_new(struct gv_client *client, const struct gv_request_events *events);

/** End all that the request has begun, and give back all but its memory. Exactly once. */
void gv_request_end(struct gv_request *request);

/** Keep or free the memory of the requests that have ended. At the end of the loop's turn. */
void gv_requests_reap(struct gv_proxy *proxy);

/** Free the memory that is kept. */
void gv_requests_free(struct gv_proxy *proxy);

#endif
