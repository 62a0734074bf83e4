/*
 * turn_logging.h - describes a request to the turn log (turn_log.h).
 *
 * A request in flight is recorded by the proxy's tick, and again only when its state has changed.
 * So the phases need not know of the log, and a quick request is recorded once. One thread.
 */
#ifndef GV_PROXY_TURN_LOGGING_H
#define GV_PROXY_TURN_LOGGING_H

#include <stdint.h>

struct gv_access_record;
struct gv_attribution;
struct gv_logged_turn;
struct gv_request;

struct gv_turn_logging {
    struct gv_logged_turn *open; /* borrowed from the log; NULL: the turn is not there */
    const char *queue_reason;    /* as last recorded, as the next two; only compared */
    uint32_t progress;           /* its attempt, whether it has output, and its state */
    uint32_t session;            /* a request that waits may be identified late */
};

void gv_turn_logging_tick(struct gv_request *request);

/** The request has ended as `record` says; `attribution` may be NULL. Call this for every request.
 */
void gv_turn_logging_end(struct gv_request *request, const struct gv_access_record *record,
                         const struct gv_attribution *attribution);

#endif
