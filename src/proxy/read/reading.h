/*
 * reading.h - the read phase: checks the head against the limits of the node (gate.h), makes a plan
 * from the body (planning.h), and checks the plan against the tenant's limits (tenant_limits.h).
 *
 * The body is read even while the request waits at the gate. The phase is done when the gate is
 * open and the body is read, which can happen in either order. One thread.
 */
#ifndef GV_PROXY_READING_H
#define GV_PROXY_READING_H

#include "proxy/request/request_internal.h"

/** Begin the phase. After WAITING, the event on_wake or on_body_read follows. */
enum gv_phase_result gv_reading_start(struct gv_request *request, struct gv_retry_event *failure);

/** The request was woken while the gate is closed: ask the gate again. */
enum gv_phase_result gv_reading_wake(struct gv_request *request, struct gv_retry_event *failure);

/** Another thread is done with the body: go on if the gate is open. */
enum gv_phase_result gv_reading_resume(struct gv_request *request, struct gv_retry_event *failure);

#endif
