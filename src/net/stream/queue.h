/*
 * queue.h - the send queue of a stream.
 *
 * libuv may be writing the first chunk while more bytes are added. So chunks never move in memory,
 * and nothing is appended to a chunk that libuv holds. One thread. Private to net/.
 */
#ifndef GV_NET_QUEUE_H
#define GV_NET_QUEUE_H

#include "grapevine/base/err.h"
#include "grapevine/base/list.h"
#include "grapevine/base/slice.h"
#include <uv.h>

struct gv_queue {
    struct gv_list chunks; /* owned */
    size_t bytes;          /* in all chunks */
};

/** Make an empty queue. */
void gv_queue_init(struct gv_queue *queue);

/** Free all chunks; with `keep_first` all but the first one, which libuv still holds. */
void gv_queue_drop(struct gv_queue *queue, bool keep_first);

/**
 * Append a copy of `bytes` and of `more`. `first_is_held`: libuv holds the first chunk, which must
 * not change. Errors: GV_ENOMEM; a part may have been appended then.
 */
GV_MUST_USE enum gv_err gv_queue_add(struct gv_queue *queue, struct gv_slice bytes,
                                     struct gv_slice more, bool first_is_held);

/** Describe up to `max_count` chunks from the front in `buffers`. Returns their number. */
unsigned gv_queue_peek(const struct gv_queue *queue, uv_buf_t *buffers, unsigned max_count,
                       size_t *bytes);

/** Remove `bytes` from the front. */
void gv_queue_consume(struct gv_queue *queue, size_t bytes);

/** The length of the first chunk; 0 when the queue is empty. */
size_t gv_queue_first_bytes(const struct gv_queue *queue);

#endif
