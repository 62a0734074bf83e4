/*
 * provider_answer.h - acts on an error that a provider has sent.
 *
 * An error that concerns all requests pauses the model (routing/workers/providers.h). A
 * rejection of one request is recorded there for the views. The provider's key and headers are
 * masked wherever the error quotes them. One thread.
 */
#ifndef GV_PROXY_PROVIDER_ANSWER_H
#define GV_PROXY_PROVIDER_ANSWER_H

#include "proxy/request/request_internal.h"

/** Judge the error that the reader of `leg` holds, correct its verdict, and set leg->is_rejected.
 * Returns true if the error is about the node's account. The client must not get that, and would
 * take it for its own.
 */
bool gv_provider_answer_judge(const struct gv_request *request, struct gv_leg *leg);

#endif
