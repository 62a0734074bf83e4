/* memory.c - see memory.h. */
#include "http/h2/memory.h"

#include "grapevine/base/mem.h"
#include <stdckdint.h>

static void *allocate(size_t bytes, void *owner)
{
    (void)owner;
    return gv_mem_resize(GV_MEM_BUFFER, NULL, bytes == 0 ? 1 : bytes);
}

static void release(void *memory, void *owner)
{
    (void)owner;
    gv_mem_free(GV_MEM_BUFFER, memory);
}

static void *allocate_zeroed(size_t count, size_t bytes, void *owner)
{
    (void)owner;
    size_t total;
    return ckd_mul(&total, count, bytes) ? NULL : gv_mem_new(GV_MEM_BUFFER, total);
}

static void *resize(void *memory, size_t bytes, void *owner)
{
    (void)owner;
    return gv_mem_resize(GV_MEM_BUFFER, memory, bytes);
}

nghttp2_mem *gv_h2_memory(void)
{
    static nghttp2_mem functions = {NULL, allocate, release, allocate_zeroed, resize};
    return &functions;
}
