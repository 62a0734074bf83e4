/*
 * abort_check.h - finds out whether and why an engine has aborted an answer.
 *
 * An abort that an operator has asked for is the client's to see. One that comes from a shutdown is
 * a failure of the worker, and another one takes over. vLLM sends the same bytes for both, and its
 * health endpoint answers for a while after either. So the abort is held, and the engine is asked a
 * question that tells them apart (abort_check_path in engine.h).
 *
 * In one API vLLM does not even say that it has aborted. There every end is held, and the engine is
 * asked the questions of end_check.h.
 *
 * An engine that has been restarted since it got the request has shut down, whatever its new
 * process answers. One thread.
 */
#ifndef GV_PROXY_ABORT_CHECK_H
#define GV_PROXY_ABORT_CHECK_H

#include "proxy/request/request_internal.h"

/* Limit of answers, in ms: The time for which an abort is held while its engine is asked whether
 * it shuts down. Beyond: It counts as a shutdown, and another worker takes over. */
#define GV_ABORT_CHECK_MS 10000u /* the engine may first have to finish a step of its model */

typedef void (*gv_abort_check_fn)(struct gv_request *request, uint32_t i);

/** The reader of leg `i` has begun: tell it whether the engine may hide an abort. */
void gv_abort_check_prepare(struct gv_request *request, uint32_t i);

/**
 * The reader of leg `i` holds something. true: the engine is being asked, and `on_done` follows
 * unless the leg is released. Then, or at once, the verdict of the reader is final.
 */
bool gv_abort_check_start(struct gv_request *request, uint32_t i, gv_abort_check_fn on_done);

/** Is the engine of this leg being asked? */
bool gv_abort_check_is_running(const struct gv_leg *leg);

/** Time has passed. `on_done` may come from inside. Harmless without a question. */
void gv_abort_check_tick(struct gv_leg *leg);

/** End the question without a callback. Harmless without one. */
void gv_abort_check_cancel(struct gv_leg *leg);

/** The same, and free its memory. leg->answer is no longer valid then. */
void gv_abort_check_free(struct gv_leg *leg);

#endif
