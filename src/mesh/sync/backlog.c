/*
 * backlog.c - a counter of bytes. The commands themselves are handed over by the inbox, so it needs
 * no order of memory.
 */
#include "mesh/sync/backlog.h"

#include "grapevine/base/assert.h"

void gv_backlog_init(struct gv_backlog *backlog, size_t limit_bytes)
{
    atomic_init(&backlog->bytes, 0);
    backlog->limit_bytes = limit_bytes;
}

bool gv_backlog_reserve(struct gv_backlog *backlog, size_t bytes)
{
    size_t reserved = atomic_load_explicit(&backlog->bytes, memory_order_relaxed);
    do {
        GV_ASSERT(reserved <= backlog->limit_bytes);
        if (bytes > backlog->limit_bytes - reserved) {
            return false;
        }
    } while (!atomic_compare_exchange_weak_explicit(&backlog->bytes, &reserved, reserved + bytes,
                                                    memory_order_relaxed, memory_order_relaxed));
    return true;
}

void gv_backlog_release(struct gv_backlog *backlog, size_t bytes)
{
    size_t reserved = atomic_fetch_sub_explicit(&backlog->bytes, bytes, memory_order_relaxed);
    GV_ASSERT(reserved >= bytes);
}

bool gv_backlog_is_half_empty(const struct gv_backlog *backlog)
{
    return atomic_load_explicit(&backlog->bytes, memory_order_relaxed) < backlog->limit_bytes / 2;
}
