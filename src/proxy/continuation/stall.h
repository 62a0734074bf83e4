/*
 * stall.h - an answer has begun, and its worker sends no more of it.
 *
 * - The engine is gone: it answers nothing at all (routing/health/silence.h), or it has closed its
 * port and is of a kind that leaves requests hanging then. The answer moves at once if it can, and
 * fails after --stream-idle-timeout-secs otherwise.
 * - The engine answers probes or other requests. After that timeout the answer moves to an engine
 *   that is not stalled too, or else stays.
 *
 * The second case is a pause for new weights, or a request that a full engine has preempted. It
 * goes on by itself, so cutting it would only lose it. One thread.
 */
#ifndef GV_PROXY_STALL_H
#define GV_PROXY_STALL_H

#include "proxy/request/request_internal.h"

/** Has the worker of `leg` sent nothing for so long that its engine should be watched? */
bool gv_stall_is_quiet(const struct gv_leg *leg, uint64_t now_ms);

/** Is the engine of `leg` silent, or has it stopped without ending its requests? */
bool gv_stall_is_gone(const struct gv_request *request, const struct gv_leg *leg, uint64_t now_ms);

/**
 * Time has passed: ask the engine of a quiet answer whether it lives, if nothing has come from it
 * for half of the idle timeout. true: it still has time to reply, so that timeout must not end the
 * leg. Call it before gv_stall_judge(), so that a reply that another loop notes in between is not
 * missed.
 */
bool gv_stall_awaits_ping(struct gv_request *request, uint64_t now_ms);

/**
 * Why the answer that is being relayed or held should move now: GV_CAUSE_SILENT, GV_CAUSE_TIMEOUT,
 * or GV_CAUSE_NONE. With GV_CAUSE_TIMEOUT its engine lives, so the idle timeout must not end its
 * leg.
 */
enum gv_cause gv_stall_judge(const struct gv_request *request, uint64_t now_ms);

/** Do requests wait at the engine of `worker`, and has none of them got anything for long? */
bool gv_stall_is_at(const struct gv_request *request, const struct gv_worker *worker);

#endif
