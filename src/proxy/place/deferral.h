/*
 * deferral.h - sends a request back to the node's queue when its engine has said "not now"
 * (api/sign.h), and records what the refusal shows about the worker (routing/health/not_now.h).
 *
 * Such an attempt is free: it counts neither against the limit of attempts nor against the retry
 * budget, and the worker is not excluded. A request that cannot wait, or has waited for too long,
 * is retried as after any other refusal. One thread.
 */
#ifndef GV_PROXY_DEFERRAL_H
#define GV_PROXY_DEFERRAL_H

#include "proxy/request/request_internal.h"

/** Set `is_deferred` in the HEAD event `head` if the request is to be placed again, and may wait.
 */
void gv_deferral_judge(struct gv_request *request, struct gv_retry_event *head);

#endif
