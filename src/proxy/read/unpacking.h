/*
 * unpacking.h - unpacks the compressed body of a request before it is read.
 *
 * A few bytes can unpack to many megabytes, so this always runs in the thread pool, where each
 * thread unpacks one body at a time. Afterwards the request is treated as if it had arrived
 * uncompressed. The functions are called on the loop of the request.
 */
#ifndef GV_PROXY_UNPACKING_H
#define GV_PROXY_UNPACKING_H

#include "proxy/request/request_internal.h"

static inline bool gv_unpacking_is_needed(const struct gv_request *request)
{
    return request->client->coding != GV_CODING_IDENTITY && !request->reading.is_unpacked;
}

/** Unpack request->body, then call `on_unpacked`, and then the event on_body_read. A failure sets
 * request->reading.problem and skips `on_unpacked`; if the job cannot begin, neither is called. */
void gv_unpacking_start(struct gv_request *request, gv_request_fn on_unpacked);

/** The request ends: no callback follows. */
void gv_unpacking_cancel(struct gv_request *request);

#endif
