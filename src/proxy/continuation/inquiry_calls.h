/*
 * inquiry_calls.h - sends the questions of an inquiry (inquiry.h) to the worker that is to continue
 * an answer. Each question is an HTTP request with the client's header fields, one at a time.
 *
 * One thread.
 */
#ifndef GV_PROXY_INQUIRY_CALLS_H
#define GV_PROXY_INQUIRY_CALLS_H

#include "proxy/request/request_internal.h"

/** Ask the chosen worker how it can continue the answer. Returns DONE if the requests can be sent
 * now, as is always the case before an answer has broken. Returns WAITING if `on_inquiry_done` will
 * be called, and FAILED with `*failure` set if the worker cannot continue. */
enum gv_phase_result gv_inquiry_calls_start(struct gv_request *request,
                                            gv_inquiry_done_fn on_inquiry_done,
                                            struct gv_retry_event *failure);

/** Check the timeout of the question in progress. A question that generates a token may wait in the
 * engine's queue, so it has the first-byte timeout. Other questions have at most a minute, and
 * those that the inquiry can do without have --connect-timeout-secs. */
void gv_inquiry_calls_tick(struct gv_request *request, uint64_t now_ms);

#endif
