/*
 * backlog.h - how many bytes of commands wait for the mesh thread, with a limit.
 *
 * A thread reserves the size of a command before it allocates and posts it. The mesh thread
 * releases the same size when the command is carried out. A mesh thread that falls behind thus
 * costs a bounded amount of memory.
 *
 * Any thread; atomic, without a lock, because the data loops publish operations through it.
 */
#ifndef GV_MESH_BACKLOG_H
#define GV_MESH_BACKLOG_H

#include <stdatomic.h>
#include <stddef.h>

struct gv_backlog {
    atomic_size_t bytes; /* reserved and not yet released; at most limit_bytes */
    size_t limit_bytes;  /* constant after the start */
};

void gv_backlog_init(struct gv_backlog *backlog, size_t limit_bytes);

/** Reserve `bytes`; false, and nothing reserved, when they would pass the limit. */
bool gv_backlog_reserve(struct gv_backlog *backlog, size_t bytes);

/** Release what one gv_backlog_reserve() has reserved. */
void gv_backlog_release(struct gv_backlog *backlog, size_t bytes);

/** Is less than half of the limit reserved? */
bool gv_backlog_is_half_empty(const struct gv_backlog *backlog);

#endif
