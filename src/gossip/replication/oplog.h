/*
 * oplog.h - this node's own operations, numbered from 1; the newest are kept for peers that lag.
 *
 * The log is a ring with limits in operations, in bytes and in age. What has been dropped at its
 * old end can only be had by snapshot. Private to gossip.
 */
#ifndef GV_GOSSIP_OPLOG_H
#define GV_GOSSIP_OPLOG_H

#include "gossip/replication/pack.h"

struct gv_oplog_entry;

struct gv_oplog {
    struct gv_oplog_entry **ring;   /* owned; the entry of sequence s is at s % room */
    struct gv_intern keys, workers; /* texts that the entries name */
    uint64_t oldest;                /* sequence of the oldest entry; last + 1 when there is none */
    uint64_t last;                  /* sequence of the newest entry; 0 at first */
    size_t bytes;                   /* of all entries */
    size_t max_bytes;
    uint32_t room; /* entries */
};

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_oplog_init(struct gv_oplog *log, uint32_t room, size_t max_bytes);
void gv_oplog_deinit(struct gv_oplog *log);

/** Append a copy as sequence last + 1. Errors: GV_EINVAL not valid; GV_ENOMEM. */
GV_MUST_USE enum gv_err
gv_oplog_append(struct gv_oplog *log, const struct gv_gossip_operation *operation, uint64_t now_ms);

/** Drop the operations that were appended before `before_ms`. */
void gv_oplog_expire(struct gv_oplog *log, uint64_t before_ms);

/** The estimated size of a message with all from sequence `first` on, counted up to `enough`. */
size_t gv_oplog_bytes_from(const struct gv_oplog *log, uint64_t first, size_t enough);

/**
 * Fill `batch` with sequences first, first + 1, ... up to `last` or about `max_bytes`, at least
 * one. `first` must be in the log. Returns the last sequence in the batch, 0: out of memory.
 * `batch` borrows from `arena`, and from the log until the next append.
 */
GV_MUST_USE uint64_t gv_oplog_pack(struct gv_oplog *log, struct gv_arena *arena, uint64_t first,
                                   uint64_t last, size_t max_bytes, Mesh__Batch *batch);

#endif
