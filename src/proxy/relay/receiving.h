/*
 * receiving.h - the relay phase: takes the responses of the workers, and passes the answer on.
 *
 *     worker --> reader (api/answer_reader.h) --> filters (filter.h) --> relay.h --> client
 *
 * The reader holds a response until it has a verdict: output, or which kind of failure. So a
 * failure can be retried before the client has seen it.
 *
 * The workers' connections drive this phase, so it has no caller to return a result to. It reports
 * each outcome with gv_request_report(). One thread.
 */
#ifndef GV_PROXY_RECEIVING_H
#define GV_PROXY_RECEIVING_H

#include "proxy/request/request_internal.h"

/** The callbacks for the connection of a leg; their owner is the request. */
extern const struct gv_upstream_events gv_receiving_events;

/** Return whether the client has got the last event of its stream. If so, only the end of the
 * worker's response is missing, and this function ends the request after GV_RELAY_LINGER_MS. */
bool gv_receiving_linger(struct gv_request *request, uint64_t now_ms);

/** Check the timeouts of the legs, and move the request away from a worker that is silent, stalled
 * or drained. */
void gv_receiving_tick(struct gv_request *request, uint64_t now_ms);

#endif
