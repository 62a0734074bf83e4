/*
 * completion.h - what is recorded when a request ends: the access log, metrics, and what its
 * response says about the cache and the speed of its workers.
 *
 * One thread.
 */
#ifndef GV_PROXY_COMPLETION_H
#define GV_PROXY_COMPLETION_H

#include "proxy/request/request_internal.h"

/** Log the request, count it, and update the load table. Before its legs are released. One that
 * has not passed the gate is only logged and counted, and only if it got an answer. */
void gv_completion_record(struct gv_request *request, enum gv_outcome outcome);

/** Prompt tokens that the worker of `leg` has cached, as the trie predicts. */
uint64_t gv_completion_predicted(const struct gv_request *request, const struct gv_leg *leg);

#endif
