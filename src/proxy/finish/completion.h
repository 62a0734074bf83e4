/*
 * completion.h - what is recorded when a request ends: the access log, metrics, and what its
 * response says about the cache and the speed of its workers.
 *
 * One thread.
 */
#ifndef GV_PROXY_COMPLETION_H
#define GV_PROXY_COMPLETION_H

#include "proxy/request/request_internal.h"

/** Log the request, count it, and update the load table. Call this before its legs are released. A
 * request that has not passed the node's limits (gate.h) is only logged and counted. */
void gv_completion_record(struct gv_request *request, enum gv_outcome outcome);

/** Prompt tokens that the worker of `leg` has cached, as the trie predicts. */
uint64_t gv_completion_predicted(const struct gv_request *request, const struct gv_leg *leg);

#endif
