/*
 * chunk.h - the messages of a snapshot without a session, so that a file can hold them.
 *
 * Of the store, only `snapshot_next` and `apply` are used. Pure; any thread.
 */
#ifndef GV_GOSSIP_CHUNK_H
#define GV_GOSSIP_CHUNK_H

#include "grapevine/base/buf.h"
#include "grapevine/gossip/engine.h"

/* Zeros are the start. */
struct gv_chunk_cursor {
    uint8_t at[32];
    bool is_done;
};

/** Append the store's next chunk to `bytes`. Errors: GV_ENOMEM; GV_ETOOBIG `bytes` is full. */
GV_MUST_USE enum gv_err gv_chunk_encode(const struct gv_gossip_store *store,
                                        struct gv_chunk_cursor *cursor, struct gv_buf *bytes);

/** Apply the operations of a chunk. Errors: GV_EPROTO it is none, and nothing was applied. */
GV_MUST_USE enum gv_err gv_chunk_apply(const struct gv_gossip_store *store, struct gv_slice bytes);

#endif
