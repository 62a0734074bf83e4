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

/** Pass on the `bytes` that the reader of leg `i` has returned, and act on the reader's new state:
 * its first output, an error that it holds back, or the end of the response. */
void gv_receiving_follow_reader(struct gv_request *request, uint32_t i, struct gv_slice bytes);

/** Return whether the client has got the last event of its stream. If so, only the end of the
 * worker's response is missing, and this function ends the request after GV_RELAY_LINGER_MS. */
bool gv_receiving_linger(struct gv_request *request, uint64_t now_ms);

/** Check the timeouts of the legs. */
void gv_receiving_tick(struct gv_request *request, uint64_t now_ms);

#endif
