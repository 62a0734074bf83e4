/*
 * recent.h - the last requests of a node with their routing decisions, for the dashboard.
 *
 * There are two ring buffers, so that good requests do not push out the failed ones. Each takes at
 * most as many requests in a second as it has room for. A quiet node thus keeps every request, a
 * busy one a sample, and a request that is left out costs one atomic read. No prompt is kept.
 *
 * Any thread.
 */
#ifndef GV_PROXY_RECENT_H
#define GV_PROXY_RECENT_H

#include "grapevine/routing/policy/decision.h"

#define GV_RECENT_ID_BYTES 132 /* of a request id with NUL; a longer one is cut */

struct gv_access_record;
struct gv_recent;

struct gv_recent_request {
    uint64_t ended_at_ms;   /* of the loops' clock */
    uint64_t first_byte_us; /* 0: none came */
    uint64_t total_us;
    const char *outcome;      /* static; as in the access log */
    const char *priority;     /* static; its priority class; NULL: it has none */
    const char *queue_reason; /* static; what it waited for; NULL: it did not wait */
    uint64_t queue_us;
    uint16_t status;
    bool has_failed;
    uint32_t retry_count;
    struct gv_decision decision; /* for the worker that computed the prompt; without candidates */
    char key[GV_KEY_MAX];        /* "pool::model"; "" without a worker, as the next two */
    char worker[GV_WORKER_URL_MAX];
    char prefill[GV_WORKER_URL_MAX];
    char request_id[GV_RECENT_ID_BYTES];
};

/** Keep `room` good requests and as many failed ones; 0: none. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_recent_new(uint32_t room, struct gv_recent **recent);

/** NULL is fine. */
void gv_recent_free(struct gv_recent *recent);

/** A request has ended. `recent` may be NULL. */
void gv_recent_add(struct gv_recent *recent, const struct gv_access_record *record,
                   uint64_t now_ms);

/**
 * A copy of all that are kept: the good ones, then the failed ones, each with the newest first.
 * Owned by the caller (GV_MEM_GENERAL). NULL: there are none, or no memory.
 */
struct gv_recent_request *gv_recent_copy(struct gv_recent *recent, uint32_t *count);

#endif
