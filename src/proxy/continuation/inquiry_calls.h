/*
 * inquiry_calls.h - puts the questions of an inquiry (inquiry.h) to the worker that is to continue
 * an answer, one at a time, with the client's header fields.
 *
 * A trial is an inquiry while the answer is still at a worker that is being drained, or has stalled
 * but lives. That worker is left only for one that has shown that it can continue.
 *
 * One thread.
 */
#ifndef GV_PROXY_INQUIRY_CALLS_H
#define GV_PROXY_INQUIRY_CALLS_H

#include "proxy/request/request_internal.h"

/** Ask the chosen worker how it can continue the answer; a first answer needs no question. DONE:
 * the requests are written and can be sent. WAITING: `on_asked` follows. */
enum gv_phase_result gv_inquiry_calls_start(struct gv_request *request, gv_asked_fn on_asked,
                                            struct gv_retry_event *failure);

/** The answer has found no worker that it can leave for: begin a trial at one, unless a trial is
 * under way or has failed. */
void gv_inquiry_calls_start_trial(struct gv_request *request);

/** A request for a token may wait at a full engine, so it has as long as a first token. Others have
 * at most a minute, and a dispensable one has --connect-timeout-secs. */
void gv_inquiry_calls_tick(struct gv_request *request, uint64_t now_ms);

#endif
