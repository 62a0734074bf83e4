/*
 * operation.h - operations on tries. A trie only changes by an operation, whether it comes from
 * this node or from another.
 *
 * The set of tries is a CRDT. Operations are idempotent and commute, so the same operations in any
 * order give the same tries:
 *
 * - An entry (key, fingerprint, worker) keeps its highest stamp.
 * - A watermark keeps its highest stamp. An entry is live while its stamp is above both watermarks
 *   of its worker, the one for its key and the one for all keys.
 * - The stamp of a prefix is never below that of any longer prompt. So an insert or a touch raises
 *   the stamps of its whole path, even if parts of the path only become known later.
 *
 * A withdrawal is the exception. It undoes an insert or a touch of the same node, and must be
 * applied after it, as the order of that node's log ensures. If it overtakes another node's use of
 * the same blocks, nodes differ until anti-entropy has given the blocks back to all.
 */
#ifndef GV_ROUTING_OPERATION_H
#define GV_ROUTING_OPERATION_H

#include "grapevine/base/marks.h"
#include "grapevine/routing/fingerprint.h"
#include "grapevine/routing/workers/worker.h"

/*
 * Every GV_ANCHOR_BLOCKS-th block of a path is an anchor. Only anchors can be looked up by
 * fingerprint, so an operation refers to nothing else: an insert follows an anchor (or nothing, at
 * depth 0), and a touch names one. The blocks between the last anchor and the first new block are
 * repeated, which changes nothing.
 */
#define GV_ANCHOR_BLOCKS 4u

enum gv_operation_kind {
    GV_OPERATION_INSERT = 0, /* `count` fingerprints follow `parent`, one after the other */
    GV_OPERATION_TOUCH,      /* the anchor fingerprints[0] was used again; count is 1 */
    GV_OPERATION_REMOVE, /* raise the worker's watermark to `stamp`; key "*" stands for all keys;
                           count is 0 */
    /* Undo an insert or a touch. The path is given as for an insert, and its last `withdrawn`
     * blocks go back from `stamp` to `former_stamp`. */
    GV_OPERATION_WITHDRAW
};

enum gv_watermark_reason {
    GV_WATERMARK_REMOVED = 0, /* the worker was removed */
    GV_WATERMARK_RESTARTED,   /* its engine restarted: the KV cache is gone */
    GV_WATERMARK_CAPACITY,    /* the worker holds more than its engine's cache can */
    GV_WATERMARK_MEMORY,      /* this node is near its memory limit */
    GV_WATERMARK_REASON_COUNT
};

struct gv_operation {
    enum gv_operation_kind kind;
    char key[GV_KEY_MAX]; /* "pool::model", or "*" */
    uint32_t worker;      /* index in this process; a URL on the wire */
    uint32_t stamp;       /* seconds of the hybrid logical clock since 2020-01-01 00:00 UTC */
    enum gv_watermark_reason reason; /* REMOVE */
    uint32_t depth;  /* of fingerprints[0], from 0. INSERT: a multiple of GV_ANCHOR_BLOCKS; TOUCH:
                        one less than a multiple */
    uint64_t parent; /* INSERT: the anchor that fingerprints[0] follows; 0 at depth 0 */
    uint32_t count;  /* depth + count: at most GV_FINGERPRINTS_MAX */
    const uint64_t *fingerprints; /* borrowed for the call that takes the operation */
    uint32_t withdrawn;           /* WITHDRAW: number of blocks, 1 to depth + count */
    uint32_t former_stamp; /* WITHDRAW: below `stamp`; 0: the worker did not have the blocks */
    struct gv_marks marks; /* INSERT and TOUCH: for sessions.h and sightings.h */
};

/** Does the operation say that a worker was given a prompt? */
static inline bool gv_operation_is_use(const struct gv_operation *operation)
{
    return operation->kind == GV_OPERATION_INSERT || operation->kind == GV_OPERATION_TOUCH;
}

#define GV_STAMP_EPOCH_S UINT64_C(1577836800) /* 2020-01-01 in Unix seconds */

/** Convert Unix time in milliseconds to a stamp. */
uint32_t gv_stamp_from_wall_ms(uint64_t wall_ms);

/** Does the operation refer to an anchor, and stay within the maximum depth? */
bool gv_operation_is_anchored(const struct gv_operation *operation);

/** "removed" / "restarted" / ... */
const char *gv_watermark_reason_name(enum gv_watermark_reason reason);

#endif
