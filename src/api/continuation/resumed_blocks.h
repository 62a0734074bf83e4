/*
 * resumed_blocks.h - the part of resumed_stream.h for streams of blocks (Messages, Responses).
 *
 * The next worker numbers its blocks from 0. If its first new output is of the same kind as the
 * client's open block, it is added to that block. The router writes the events that close this
 * block, because they must contain the output of both workers. Later blocks are only renumbered.
 *
 *     client has    OPEN 0  "Let"  CLOSE 0  OPEN 1  "Here"
 *     worker sends                          OPEN 0         " it is"  CLOSE 0  OPEN 1 ...
 *     client gets                                          " it is"  CLOSE 1  OPEN 2 ...
 *
 * Pure.
 */
#ifndef GV_API_RESUMED_BLOCKS_H
#define GV_API_RESUMED_BLOCKS_H

#include "grapevine/api/resumed_stream.h"

/* The part of a stream format that only APIs with blocks have. */
struct gv_block_format {
    /* Append the events that close the client's open block, each with gv_resumed_blocks_write().
     * `close` is the worker's event that closes its part of that block; NULL: it had none. */
    enum gv_err (*close)(struct gv_resumed_stream *resumed, const struct gv_stream_event *close,
                         struct gv_buf *out);
};

/** Copy the client's open and closed blocks from `transcript`. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_resumed_blocks_init(struct gv_resumed_blocks *blocks,
                                               const struct gv_transcript *transcript);
void gv_resumed_blocks_deinit(struct gv_resumed_blocks *blocks);

/** Append what the client gets for `event`, which was read from `bytes`. Errors: as
 * gv_resumed_stream_feed(). */
GV_MUST_USE enum gv_err gv_resumed_blocks_pass(struct gv_resumed_stream *resumed,
                                               struct gv_slice bytes,
                                               const struct gv_stream_event *event,
                                               struct gv_buf *out);

/** Find the stored event of the client's open block that has `step`. false: there is none. */
bool gv_resumed_blocks_find(const struct gv_resumed_stream *resumed, enum gv_block_step step,
                            struct gv_slice *bytes, struct gv_stream_event *event);

/** Append the event `bytes` for the client's open block, with the index of that block and the next
 * number. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_resumed_blocks_write(struct gv_resumed_stream *resumed,
                                                struct gv_slice bytes, struct gv_buf *out);

#endif
