/*
 * abort.h - asks an engine to stop computing a request whose answer is no longer wanted.
 *
 * Closing the connection comes first, and is enough for most engines. Those that abort by request
 * id (abort_path in engine.h) are also sent that id. This is best effort: the number and the time
 * of these calls are bounded, the body of the answer is ignored, and every outcome is counted.
 *
 * One thread.
 */
#ifndef GV_PROXY_ABORT_H
#define GV_PROXY_ABORT_H

#include "proxy/proxy_internal.h"

#define GV_ABORTS_MAX       256u  /* in progress per loop; more are only counted */
#define GV_ABORT_TIMEOUT_MS 2000u /* for one call */

/**
 * Send POST {"rid": rid} to the abort path of the engine of `worker`, if it has one.
 *
 * `rid` is a raw JSON value. An empty one means that the request was sent without an id, and
 * nothing is sent.
 */
void gv_abort_send(struct gv_proxy *proxy, struct gv_endpoint *endpoint, uint32_t worker,
                   struct gv_slice rid);

/** Send `json` to `path` at the engine of `worker`. An empty body is only counted as dropped. */
void gv_abort_post(struct gv_proxy *proxy, struct gv_endpoint *endpoint, uint32_t worker,
                   const char *path, struct gv_slice json);

/** Time has passed: end the calls that have timed out. */
void gv_aborts_tick(struct gv_proxy *proxy, uint64_t now_ms);

/** End all calls, before the endpoints close. */
void gv_aborts_end(struct gv_proxy *proxy);

#endif
