/* decision_headers.h - the header fields that tell a client where its request went, and why
 * (--decision-headers). */
#ifndef GV_PROXY_DECISION_HEADERS_H
#define GV_PROXY_DECISION_HEADERS_H

#include "proxy/request/request_internal.h"

/** Append the decision headers of the current attempt to `out`. While the request has no worker,
 * only x-grapevine-node is appended. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_decision_headers_append(const struct gv_request *request,
                                                   struct gv_buf *out);

#endif
