/*
 * ownership.h - lets a tenant use only the stored items that were made for it: responses, videos,
 * meshes and images, and what a provider keeps in its account (references.h).
 *
 * Where the node chooses an id, the id shows its owner (isolation.h). The other owners are in an
 * index (owner_index.h). An id that is not known to be the tenant's gets 404. One thread.
 */
#ifndef GV_PROXY_OWNERSHIP_H
#define GV_PROXY_OWNERSHIP_H

#include "proxy/request/request_internal.h"

/* Limit of tenants, in ms: How long a node in a cluster waits to learn from another that a stored
 * item belongs to the tenant that asks for it. Beyond: 404. */
#define GV_OWNERSHIP_WAIT_MS 500u

/**
 * May the request use all stored items that it names? It fails if not, and waits, to be woken
 * later, while the record of one may be on its way from another node. A request that only a
 * provider would look up more for is done, but gets `stored.stays_here`.
 */
enum gv_phase_result gv_ownership_check(struct gv_request *request);

static inline bool gv_ownership_is_waiting(const struct gv_request *request)
{
    return request->stored.waits_since_ms > 0;
}

#endif
