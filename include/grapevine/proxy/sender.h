/*
 * sender.h - finds the tenant, the priority class, the TTFT target and the wait limit of a request.
 * Header fields ask for them, and the operator's options bound what is granted (config/terms.h).
 *
 * These header fields are hints: a malformed value is ignored, and never causes an error. Pure.
 */
#ifndef GV_PROXY_SENDER_H
#define GV_PROXY_SENDER_H

#include "grapevine/api/isolation.h"
#include "grapevine/api/route.h"
#include "grapevine/config/terms.h"
#include "grapevine/http/head.h"

#define GV_SENDER_TTL_HEADER  "x-llm-d-inference-ttl"
#define GV_SENDER_TTFT_HEADER "x-llm-d-slo-ttft-ms"
/* Limit of queues, in ms: How long before the timeout that its client states a queued
 * start gets 429. Beyond: A timeout under four times this is cut by a quarter instead. */
#define GV_SENDER_TIMEOUT_LEAD_MS 1000u

struct gv_wait_limit {
    uint64_t ms;        /* the longest total wait; 0: no limit */
    const char *source; /* static: the name of the header field or option that sets the limit */
    bool is_clients;    /* a header field sets it */
};

/** The tenant that a header field names, borrowed from `head`. Empty without
 * --trust-tenant-header. */
struct gv_slice gv_sender_named_tenant(const struct gv_config *config, const struct gv_head *head);

/** The class that the header fields ask for; GV_PRIORITY_COUNT if they ask for none. */
enum gv_priority gv_sender_asked_class(const struct gv_config *config, const struct gv_head *head);

/** The TTFT target in a value of GV_SENDER_TTFT_HEADER, at most GV_TTFT_TARGET_MAX_MS; 0: none. */
uint32_t gv_sender_parse_target(struct gv_slice value);

/** The TTFT target in ms that the header fields ask for; 0: none. */
uint32_t gv_sender_asked_target(const struct gv_head *head);

/** The tenant, weight and class by which the queues order a request of `tenant` (empty: none). The
 * class is `asked`, or the highest class that the tenant may use if `asked` is above that, or
 * the tenant's usual one for GV_PRIORITY_COUNT. It has the operator's TTFT target; the caller adds
 * the client's. */
struct gv_sender gv_sender_of(const struct gv_config *config, struct gv_slice tenant,
                              enum gv_priority asked);

/** How long the request may wait: the shortest of the client's GV_SENDER_TTL_HEADER,
 * --tenant-max-wait-secs and --max-wait-secs. */
struct gv_wait_limit gv_sender_wait_limit(const struct gv_config *config, struct gv_slice tenant,
                                          const struct gv_head *head);

/** The time from the end of its body at which a request must be answered, for the answer to reach
 * the client before a timeout that the client's SDK states. `keep_alive_ms` is when the request
 * gets its first keep-alive, or 0 if it gets none. A timeout that this ends or resets sets no
 * limit. */
struct gv_wait_limit gv_sender_patience(const struct gv_head *head, uint64_t keep_alive_ms);

/** The routing key of the request's session; empty: it has none. Borrowed from `head`. */
struct gv_slice gv_sender_routing_key(const struct gv_config *config, const struct gv_head *head);

/** What keeps a request of `tenant`, which may be empty, at `route` apart from other tenants. */
struct gv_isolation gv_sender_isolation(const struct gv_config *config, struct gv_slice tenant,
                                        const struct gv_api_path *route);

#endif
