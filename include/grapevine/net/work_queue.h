/*
 * work_queue.h - runs one long function on another thread, while the loop serves its other clients.
 *
 * The process has a few such threads, which all loops share. Work waits for a free one. If the
 * system grants no thread at all, the loop does the work itself, inside gv_work_start().
 */
#ifndef GV_NET_WORK_QUEUE_H
#define GV_NET_WORK_QUEUE_H

#include "grapevine/base/buf.h"
#include "grapevine/net/loop.h"

typedef void (*gv_work_fn)(void *owner);

/**
 * Call `run` on another thread, and then `on_done` on the loop's thread. Both always run: work
 * cannot be cancelled, and gv_loop_free() waits for it. `owner` must stay valid until `on_done`.
 * Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_work_start(struct gv_loop *loop, gv_work_fn run, gv_work_fn on_done,
                                      void *owner);

/* A buffer with more memory is freed on another thread: the kernel takes back 10 GB a second. */
#define GV_WORK_FREE_BYTES (8u * 1024 * 1024)

/** As gv_buf_deinit(), for a buffer that may be large. */
void gv_work_free_buf(struct gv_loop *loop, struct gv_buf *buf);

#endif
