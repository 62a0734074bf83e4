/*
 * blame.h - handles the failures of a prefill/decode pair that either worker may have caused.
 *
 * Such a failure is a status 500 or a timeout, before any output, of a leg that depends on the
 * other leg. blame_rules.h decides which worker is at fault. This file reports the result to the
 * circuit breakers and plans the retry. Except for gv_blame_defer(), the functions may also be
 * called for a request without a pair, and then do nothing. One thread.
 */
#ifndef GV_PROXY_BLAME_H
#define GV_PROXY_BLAME_H

#include "proxy/request/request_internal.h"

/**
 * Handle the failure of leg `i` by `cause`. Call this before gv_legs_find_alternatives(), because
 * it changes which workers the retry may use. Returns true if the other worker of the pair may be
 * at fault. Both circuit breakers have then got their reports, so the caller must make none.
 * Harmless when repeated.
 */
bool gv_blame_take_failure(struct gv_request *request, uint32_t i, enum gv_cause cause);

/** Postpone the report to the circuit breaker of the prefill worker, which has just answered: its
 * work is a success only once decode has got the KV cache. Call this before the leg is released. */
void gv_blame_defer(struct gv_request *request);

/** Call this when a worker begins or continues the answer. Output from a decode worker proves that
 * the handover has succeeded, and may show which worker caused the request's earlier failures. */
void gv_blame_on_answer(struct gv_request *request);

/** Reset the state of the attempt that has ended. A report that is still postponed counts as
 * neither a success nor a failure. Harmless when repeated. */
void gv_blame_end_attempt(struct gv_request *request);

#endif
