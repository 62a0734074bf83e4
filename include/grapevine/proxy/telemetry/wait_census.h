/*
 * wait_census.h - the requests that have had no output yet, by how long they have waited.
 *
 * Histograms learn of a request when it ends, so in an overload they show only the lucky ones.
 * Here each request that has waited for a second is counted once in every second, and readers get
 * the last whole second. Quicker requests take no lock. One census for the process; any thread.
 */
#ifndef GV_PROXY_WAIT_CENSUS_H
#define GV_PROXY_WAIT_CENSUS_H

#include "grapevine/base/fine_bounds.h"
#include "grapevine/proxy/telemetry/failure_tally.h"

/* Limit of monitoring: Combinations of model, sender and place that a node tells apart among its
 * queued requests. Beyond: Further requests count without their sender, and from twice as many on,
 * without their model. */
#define GV_WAIT_ROWS_MAX 64u
#define GV_WAIT_LEAST_MS 1000u

struct gv_request;

enum gv_wait_place {
    GV_WAIT_AT_LIMIT = 0, /* of the node: --max-concurrent-requests and its like */
    GV_WAIT_AT_NODE,      /* for a worker, or for room there */
    GV_WAIT_AT_ENGINE,    /* for the first event of a stream */
    GV_WAIT_FOR_WHOLE,    /* for an answer that is not streamed, which may be well under way */
    GV_WAIT_PLACE_COUNT
};

struct gv_wait_group {
    enum gv_wait_place place;
    char model[GV_WORKER_MODEL_MAX]; /* "" unknown, as the next one */
    char sender[GV_SENDER_NAME_BYTES];
};

struct gv_wait_row {
    struct gv_wait_group group;
    uint32_t count;
    uint64_t longest_ms;
    uint32_t buckets[GV_FINE_BOUND_COUNT + 1];
};

/** Count `request` if it waits and was not counted in this second. Call it at each tick. */
void gv_wait_census_tick(struct gv_request *request, uint64_t now_ms);

/** Count a request of `group` for the second of `now_ms`. */
void gv_wait_census_add(struct gv_wait_group group, uint64_t waited_ms, uint64_t now_ms);

/** The rows of the second before that of `now_ms`; the caller frees them (GV_MEM_GENERAL). May be
 * NULL. */
struct gv_wait_row *gv_wait_census_copy(uint64_t now_ms, uint32_t *count);

#endif
