/*
 * panic.h - panic mode: if no worker is healthy, some requests are sent to unhealthy ones.
 *
 * Health checks and circuit breakers can be wrong about all workers at once: the health endpoint
 * has moved, only the network of the checks is down, or a burst of errors has passed. Envoy and
 * HAProxy then use unhealthy workers, too, and Envoy calls this panic mode. Here it is limited to a
 * few requests per second: enough to notice that the workers answer, and few enough not to disturb
 * workers that are recovering. All other requests are refused at once.
 *
 * One instance is shared by all loops of a node. Any thread; all times are of the same monotonic
 * clock.
 */
#ifndef GV_ROUTING_PANIC_H
#define GV_ROUTING_PANIC_H

#include "grapevine/base/err.h"
#include <stdint.h>

/* Panic mode ends after this time without a request that needed it. */
#define GV_PANIC_MEMORY_MS 10000u

struct gv_panic;

struct gv_panic_stats {
    bool is_on;       /* a request needed it lately */
    uint64_t tried;   /* requests sent to unhealthy workers since the start */
    uint64_t refused; /* requests that were refused because of the rate */
};

/** Allow `per_second` requests, and as many at once after a pause; 0: none. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_panic_new(uint32_t per_second, struct gv_panic **panic);
void gv_panic_free(struct gv_panic *panic);

/** There is no healthy worker for a request, but there are others. May it be sent to one of them?
 * `*is_new`: panic mode has just started. */
bool gv_panic_admit(struct gv_panic *panic, uint64_t now_ms, bool *is_new);

/** Would gv_panic_admit() let a request through now? Changes nothing. */
bool gv_panic_can_admit(const struct gv_panic *panic, uint64_t now_ms);

struct gv_panic_stats gv_panic_stats(const struct gv_panic *panic, uint64_t now_ms);

#endif
