/*
 * provider_head.h - the head of a request to a provider.
 *
 * It is written anew, with the provider's key and the operator's headers. Of the client's head,
 * only the few fields pass that select features of the API. One thread.
 */
#ifndef GV_PROXY_PROVIDER_HEAD_H
#define GV_PROXY_PROVIDER_HEAD_H

#include "proxy/request/request_internal.h"

/** Write leg->head for leg->body. Errors: as gv_writer_header(). */
GV_MUST_USE enum gv_err gv_provider_head_write(const struct gv_request *request,
                                               struct gv_leg *leg);

/** As gv_http_call_start(), for a GET of call.path at a provider. If that is a peer, it also gets
 * `field`, unless its value is empty. */
GV_MUST_USE enum gv_err gv_provider_head_get(struct gv_proxy *proxy, struct gv_endpoint *endpoint,
                                             struct gv_http_call_request call,
                                             struct gv_header field, struct gv_http_call **handle);

#endif
