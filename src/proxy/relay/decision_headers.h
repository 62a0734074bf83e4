/* decision_headers.h - the header fields that tell a client where its request went, and why
 * (--decision-headers). */
#ifndef GV_PROXY_DECISION_HEADERS_H
#define GV_PROXY_DECISION_HEADERS_H

#include "proxy/request/request_internal.h"

/** Append those of the present attempt; while the request waits, only the node. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_decision_headers_append(const struct gv_request *request,
                                                   struct gv_buf *out);

#endif
