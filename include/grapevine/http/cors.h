/*
 * cors.h - the response headers for cross-origin requests of browsers (CORS, Fetch standard).
 *
 * When no origin is configured, every origin is allowed, as in the SMG router. Clients
 * authenticate by API keys and not by cookies, so a foreign page cannot act for its visitor. The
 * admin API may trust a caller for its address, so its responses get no such headers then.
 * Otherwise only the configured origins are allowed. Pure.
 */
#ifndef GV_HTTP_CORS_H
#define GV_HTTP_CORS_H

#include "grapevine/base/buf.h"
#include "grapevine/http/head.h"

struct gv_cors {
    char *const *origins; /* borrowed: "https://chat.example" each; compared byte by byte */
    size_t count;         /* 0: any origin */
};

/**
 * Append the CORS header lines of the response to `request`. There are none when the request has no
 * Origin header and every origin is allowed. Errors as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_cors_answer(const struct gv_cors *cors, const struct gv_head *request,
                                       struct gv_buf *out);

/** The same for a preflight request (OPTIONS): also allowed methods and headers, and max-age. */
GV_MUST_USE enum gv_err gv_cors_preflight(const struct gv_cors *cors, const struct gv_head *request,
                                          struct gv_buf *out);

/**
 * Must the header `name` of a worker's response be dropped, because the router adds its own CORS
 * headers to the response to `request`?
 */
bool gv_cors_is_ours(const struct gv_head *request, struct gv_slice name);

#endif
