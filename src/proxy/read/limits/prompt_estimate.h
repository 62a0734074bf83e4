/*
 * prompt_estimate.h - estimates the number of tokens in a prompt. Token limits reserve this number
 * before the request is sent, and billing uses it if the engine reports no count. One thread.
 */
#ifndef GV_PROXY_PROMPT_ESTIMATE_H
#define GV_PROXY_PROMPT_ESTIMATE_H

#include "proxy/request/request_internal.h"

/** The estimated tokens of all prompts of the request, from their size. The request needs a plan,
 * but not yet a worker. */
uint64_t gv_prompt_estimate(const struct gv_request *request);

#endif
