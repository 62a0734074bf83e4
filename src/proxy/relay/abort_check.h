/*
 * abort_check.h - finds out whether and why an engine has aborted an answer.
 *
 * If an operator has asked for the abort, the client should see it. If a shutdown has caused it,
 * the worker has failed, and another worker takes over. vLLM sends the same bytes in both cases,
 * and its health endpoint answers for a while after either. So the abort is held back while the
 * engine is sent a request that fails during a shutdown (abort_check_path in engine.h).
 *
 * In the Responses API, vLLM even reports an aborted answer as complete. There the end of every
 * answer is held back until the requests of end_check.h have shown whether it is a normal end.
 *
 * SGLang aborts a request for a data-parallel rank that it has lost, and most APIs do not show the
 * reason. So an abort without output is held back until the health check has asked that rank.
 *
 * If the engine has been restarted since it got the request, that counts as a shutdown, whatever
 * its new process answers. One thread.
 */
#ifndef GV_PROXY_ABORT_CHECK_H
#define GV_PROXY_ABORT_CHECK_H

#include "proxy/request/request_internal.h"

/* Limit of responses, in ms: The time for which an abort is held while its engine is asked whether
 * it shuts down or has lost a rank. Beyond: The first counts as a shutdown, and another worker
 * takes over. In the second case, the client gets the abort. */
#define GV_ABORT_CHECK_MS 10000u /* the engine may first have to finish a step of its model */

typedef void (*gv_abort_check_fn)(struct gv_request *request, uint32_t i);

/** Tell the reader of `leg` whether its engine may report an aborted answer as complete. Call
 * this after gv_answer_reader_begin(). */
void gv_abort_check_prepare(struct gv_leg *leg);

/**
 * Start a check if the reader of leg `i` holds back an abort, or an end that may be an abort.
 * Returns true if a check has started: `on_done` is called when the reader's verdict is final,
 * unless the leg is released first. Returns false if the verdict is already final.
 */
bool gv_abort_check_start(struct gv_request *request, uint32_t i, gv_abort_check_fn on_done);

/** Is a check in progress for this leg? */
bool gv_abort_check_is_running(const struct gv_leg *leg);

/** Send the next request of a check that is pausing, if the leg has such a check. This may call
 * `on_done` before it returns. */
void gv_abort_check_tick(struct gv_leg *leg);

/** Stop the leg's check without calling `on_done`. Harmless if there is no check. */
void gv_abort_check_cancel(struct gv_leg *leg);

/** Cancel and free the leg's check, if any. This invalidates leg->answer, which points into it. */
void gv_abort_check_free(struct gv_leg *leg);

#endif
