/*
 * standby.h - the attempt that a request is moving away from. It stays connected until the new
 * attempt has proved itself, and exactly one of the two goes on:
 *
 *     the new attempt has output for the client      the standby is aborted
 *     the new attempt fails, and cannot be retried   the request returns to the standby
 *     the standby has output                         the request returns to the standby
 *     the standby fails                              the new attempt goes on alone
 *
 * The standby at a worker that is being drained has output all the time. That output is buffered,
 * and the request returns only if the response ends there first.
 *
 * The standby's response goes through its reader, which tells output from errors, but no further.
 * So neither the client nor the bill gets anything of the loser. One thread.
 */
#ifndef GV_PROXY_STANDBY_H
#define GV_PROXY_STANDBY_H

#include "proxy/request/request_internal.h"

/* The pause between two tries to move. It doubles with each return, up to about a minute. */
#define GV_MOVE_PAUSE_MS 1000u
/* Limit of responses, in bytes: The output of a draining worker that is buffered while its stream
 * moves. Beyond: That worker is not read until the move has failed. */
#define GV_STANDBY_BUFFER_BYTES (256u * 1024)
/* Limit of responses, in ms: How long a stalled PD pair keeps a request without output that has
 * begun to move. Beyond: That attempt is aborted, because it occupies memory at the healthy worker
 * of the pair, for which the new attempt may be waiting. */
#define GV_STANDBY_PAIR_MS 20000u

/** Make the current attempt the standby, because of the worker of leg `i`. The caller has set
 * migration.cause, and reports the MOVE next. Returns false if there is no memory. */
GV_MUST_USE bool gv_standby_begin(struct gv_request *request, uint32_t i);

/** Abort the standby, because the new attempt has won (`has_lost`) or the request has ended. */
void gv_standby_drop(struct gv_request *request, bool has_lost);

/** Abort the new attempt, and go on with the standby. Not from a callback of the new attempt. */
void gv_standby_return(struct gv_request *request);

/** Check the standby's time limits, if there is one. Returns true if the request has returned to
 * it, and may have ended. */
bool gv_standby_tick(struct gv_request *request, uint64_t now_ms);

#endif
