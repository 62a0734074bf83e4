/*
 * prompt_estimate.h - the tokens of a prompt that no engine has counted: what a limit reserves, and
 * what a bill has in place of a count. One thread.
 */
#ifndef GV_PROXY_PROMPT_ESTIMATE_H
#define GV_PROXY_PROMPT_ESTIMATE_H

#include "proxy/request/request_internal.h"

/** From the size of all its prompts. Valid once there is a plan, also before placement. */
uint64_t gv_prompt_estimate(const struct gv_request *request);

#endif
