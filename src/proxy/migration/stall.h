/*
 * stall.h - finds out whether the worker of a request has stopped making progress.
 *
 * - GV_CAUSE_SILENT: the engine responds to nothing (routing/health/silence.h), was ejected as
 *   frozen (freeze.h), has closed its port and is of a kind that then leaves requests hanging, or
 *   was paused before the request had output.
 * - GV_CAUSE_TIMEOUT: the engine is alive, but the stream has been idle for
 *   --stream-idle-timeout-secs. The engine may be loading weights, or have preempted the request.
 *
 * A stall is a reason to try another worker (migration.h), never to end a request. One thread.
 */
#ifndef GV_PROXY_STALL_H
#define GV_PROXY_STALL_H

#include "proxy/request/request_internal.h"

struct gv_stall {
    enum gv_cause cause; /* why the request should move; NONE: it should not */
    uint32_t leg;
    bool is_hang; /* the engine has stopped for no known reason, so the request may be the cause */
};

/** Does leg `i` wait for an engine that is probed? A leg that the router has paused does not. */
bool gv_stall_is_awaited(const struct gv_request *request, uint32_t i, uint64_t now_ms);

struct gv_stall gv_stall_find(const struct gv_request *request, uint64_t now_ms);

/** Must the idle timeout leave the answer alone, because its engine may still finish it? To find
 * that out, this pings an engine from which nothing has come for half of the timeout. */
bool gv_stall_suspends_idle_timeout(struct gv_request *request, uint64_t now_ms);

/** Is `worker` better than the one that the request is leaving? True unless it is moving. */
bool gv_stall_allows_target(const struct gv_request *request, const struct gv_worker *worker);

#endif
