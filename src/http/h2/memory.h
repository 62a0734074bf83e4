/*
 * memory.h - nghttp2's allocations, counted like all others. Pure. Private to http/h2/, for h2.c.
 */
#ifndef GV_HTTP_H2_MEMORY_H
#define GV_HTTP_H2_MEMORY_H

#include <nghttp2/nghttp2.h>

/** Static. */
nghttp2_mem *gv_h2_memory(void);

#endif
