/*
 * stall.h - decides what happens when a worker stops sending in the middle of an answer.
 *
 * - The engine is gone: it answers nothing at all (routing/health/silence.h), it was ejected as
 *   frozen (freeze.h), or it has closed its port and is of a kind that then leaves requests
 *   hanging. The answer moves at once if it can, and otherwise fails after
 *   --stream-idle-timeout-secs.
 * - The engine still answers probes or other requests. After --stream-idle-timeout-secs the answer
 *   moves to an engine that is not stalled, and stays if there is none.
 *
 * In the second case the engine has paused to load new weights, or is full and has preempted the
 * request. It will resume the answer by itself, so the answer is not cut. One thread.
 */
#ifndef GV_PROXY_STALL_H
#define GV_PROXY_STALL_H

#include "proxy/request/request_internal.h"

/** Has the worker of `leg` begun its response, and then sent nothing for GV_ACTIVITY_TICK_MS? A leg
 * that the router has paused is not quiet. */
bool gv_stall_is_quiet(const struct gv_leg *leg, uint64_t now_ms);

/** Is the engine of `leg` silent or ejected, or has it stopped without ending its requests? */
bool gv_stall_is_gone(const struct gv_request *request, const struct gv_leg *leg, uint64_t now_ms);

/**
 * Ping the engine of a quiet answer if nothing at all has come from that engine for half of the
 * idle timeout. Returns true while the engine still has time to reply; the idle timeout must not
 * end the leg then. Call this before gv_stall_judge(), so that a reply which another event loop
 * records between the two calls is not missed.
 */
bool gv_stall_awaits_ping(struct gv_request *request, uint64_t now_ms);

/**
 * Why the answer should move to another worker now: GV_CAUSE_SILENT if its engine is gone,
 * GV_CAUSE_TIMEOUT if the engine is alive but the answer has been idle for too long, and otherwise
 * GV_CAUSE_NONE. With GV_CAUSE_TIMEOUT, the caller must not let the idle timeout end the leg.
 */
enum gv_cause gv_stall_judge(const struct gv_request *request, uint64_t now_ms);

/** Is the engine of `worker` stalled? It is if requests wait for it, and none of them has got
 * output for half of --stream-idle-timeout-secs. */
bool gv_stall_affects_worker(const struct gv_request *request, const struct gv_worker *worker);

#endif
