/*
 * limits.h - every limit of the mesh's wire format and tables. Private to gossip.
 *
 * codec.c checks them right after unpacking. Unpacking itself runs in an arena of
 * GV_UNPACK_BYTES_MAX, so no message can take more memory than that.
 */
#ifndef GV_GOSSIP_LIMITS_H
#define GV_GOSSIP_LIMITS_H

#include "grapevine/gossip/engine.h"

/* ---- clocks and sequences ---- */

#define GV_LOG_EPOCH_S UINT64_C(1577836800) /* stamps are seconds since 2020-01-01 */
/* Limit of clusters, in seconds: How far the clock of another node may be ahead. Beyond: Its
 * operations are refused until the clock is right. */
#define GV_STAMP_AHEAD_MAX_S 60
#define GV_SEQUENCE_MAX      (UINT64_MAX / 4) /* so that sums of sequences never overflow */

/* ---- texts, in bytes without NUL ---- */

#define GV_GOSSIP_URL_MAX     511 /* of a worker */
#define GV_GOSSIP_KEY_MAX     279 /* "pool::model" */
#define GV_GOSSIP_MODEL_MAX   255
#define GV_GOSSIP_REASON_MAX  255
#define GV_GOSSIP_RUNTIME_MAX 15
#define GV_GOSSIP_LABELS_MAX  511

/* ---- messages ---- */

#define GV_UNPACK_BYTES_MAX      (16 * 1024 * 1024) /* memory of one unpacked message */
#define GV_BATCH_OPERATIONS_MAX  16384              /* operations in one batch or chunk */
#define GV_OPERATION_PRINTS_MAX  16384              /* fingerprints in one operation */
#define GV_DICTIONARY_MAX        16384              /* keys, or workers, in one batch or chunk */
#define GV_STATE_MEMBERS_MAX     256                /* members in one State or Members */
#define GV_MEMBERS_SUMS          32                 /* sums in one Roster */
#define GV_DISSEMINATION_MAX     16          /* members that one packet carries besides its own */
#define GV_MESSAGE_RECORDS_MAX   2048        /* in one SharedRecords or NodeState */
#define GV_MESSAGE_RECORDS_BYTES (64 * 1024) /* of them, unless a single one is larger */
#define GV_RANGE_BYTES           (32 * 1024) /* of operations in one message of a range */
#define GV_SNAPSHOT_CHUNK_BYTES  (64 * 1024) /* of operations in one chunk */

/* ---- tables ---- */

#define GV_VECTOR_MAX        4096 /* positions: one for each (node, boot) */
#define GV_GOSSIP_MODELS_MAX 1024 /* of one worker */
#define GV_RULE_NAMES_MAX    16   /* targets of one rule for a model name, and fallbacks */

/* Deleted shared records of one kind; the oldest is forgotten first. It is no option, because nodes
 * that keep different numbers would have different digests. */
/* Limit of workers: Deleted records of one kind that nodes gossip, each for a day. Beyond: The
 * oldest are dropped. */
#define GV_TOMBSTONES_MAX 4096

#define GV_TOMBSTONE_VALUE_MAX 32 /* bytes */

/* All shared records of one kind together, as they travel. A new session is sent all of them at
 * once, so those of all kinds, with the unknown ones, must fit into its queue of 64 MiB. */
#define GV_RECORDS_BYTES   (4 * 1024 * 1024)
#define GV_RECORD_OVERHEAD 32 /* of one record, besides its key, value and origin */

#define GV_NODE_RECORDS_MAX 65536 /* of one node, of all kinds together */

/*
 * The memory for the records of all other nodes together: enough for 1,000 nodes with 1,000 workers
 * each. When it is used up, a node still gets its equal share of it. So one node cannot take the
 * room of the others, and they never take more than twice as much.
 */
#define GV_NODE_RECORDS_BYTES_MAX ((size_t)512 * 1024 * 1024)

/* A deleted node record is kept for this time, for nodes that have missed the deletion. */
#define GV_NODE_DELETION_KEEP_MS 600000

/* ---- sessions ---- */

#define GV_FEED_QUEUE_BYTES        (512 * 1024) /* ranges and chunks wait while more is queued */
#define GV_SILENT_SESSION_MS       30000 /* without a message; one of 256 KiB may take as long */
#define GV_STUCK_SESSION_MS        4000  /* the same, when the node still sends datagrams */
#define GV_DOUBTED_LINK_MS         15000 /* after a silent session, its link is a last resort */
#define GV_SESSIONS_PER_MEMBER_MAX 4

#endif
