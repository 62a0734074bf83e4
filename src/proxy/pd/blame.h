/*
 * blame.h - the failures of a pair that either of its workers may have caused: status 500 or a
 * timeout, before any output, of a leg that depends on the other one. blame_rules.h decides; this
 * file tells the breakers and plans the retry. All functions are harmless for a request without a
 * pair. One thread.
 */
#ifndef GV_PROXY_BLAME_H
#define GV_PROXY_BLAME_H

#include "proxy/request/request_internal.h"

/**
 * Leg `i` has failed by `cause`; call this before the search for alternatives. true: the other
 * worker may be the cause, and both breakers have been told what there is to tell. Harmless when
 * repeated.
 */
bool gv_blame_take_failure(struct gv_request *request, uint32_t i, enum gv_cause cause);

/** Prefill has answered; call this before its leg is released. Its breaker hears of a success only
 * when decode has got the KV cache. */
void gv_blame_defer(struct gv_request *request);

/** The answer begins, or goes on at another worker: if it is one, the handover has succeeded. */
void gv_blame_on_answer(struct gv_request *request);

/** The attempt is over. Harmless when repeated. */
void gv_blame_end_attempt(struct gv_request *request);

#endif
