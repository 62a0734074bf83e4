/* body_memory.h - frees the request body and the transcript of a long answer when they are no
 * longer needed to continue it, or exceed the limits on memory. One thread. */
#ifndef GV_PROXY_BODY_MEMORY_H
#define GV_PROXY_BODY_MEMORY_H

#include "proxy/request/request_internal.h"

/** Count the memory that is kept to continue the answer, and free it if it exceeds a limit, or if
 * requests use half of --max-buffer-memory: new requests are worth more than the end of a rare
 * failure. Free the request's body when no attempt can need it; short requests end before that. */
void gv_body_memory_tick(struct gv_request *request);

#endif
