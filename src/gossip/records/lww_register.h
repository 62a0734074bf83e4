/*
 * lww_register.h - the table of worker records: last writer wins.
 *
 * The record with the newest (version, origin) replaces the others. A deleted record stays in the
 * table for a time as a tombstone, so that the deletion wins too. Tombstones never keep a worker
 * out: the oldest ones make room, in an order that is the same on all nodes. Private to gossip.
 */
#ifndef GV_GOSSIP_LWW_REGISTER_H
#define GV_GOSSIP_LWW_REGISTER_H

#include "grapevine/gossip/engine.h"

struct gv_worker_entry; /* a copy of a record with its texts */

struct gv_worker_table {
    struct gv_worker_entry **entries;    /* owned; sorted by URL */
    struct gv_worker_entry **tombstones; /* the deleted ones of `entries`, oldest first */
    uint32_t count, tombstone_count;
    uint32_t room;     /* of both arrays */
    uint64_t hash_sum; /* of all records */
    size_t bytes;      /* of all records, as they travel */
};

void gv_worker_table_init(struct gv_worker_table *table);
void gv_worker_table_deinit(struct gv_worker_table *table);

/** Record `i`, below count; borrowed until the table changes. */
const struct gv_gossip_worker *gv_worker_table_at(const struct gv_worker_table *table, uint32_t i);
/** The record of `url`, or NULL. */
const struct gv_gossip_worker *gv_worker_table_find(const struct gv_worker_table *table,
                                                    struct gv_slice url);
/** The first record whose URL is above `url`, or NULL. */
const struct gv_gossip_worker *gv_worker_table_next(const struct gv_worker_table *table,
                                                    struct gv_slice url);

/**
 * Store a copy, if it is newer. Of a deleted record only URL, version and origin are kept.
 *
 * Errors: GV_ESTALE  the table has one that is as new or newer; or it deletes nothing,
 *                    and the table has GV_TOMBSTONES_MAX newer tombstones.
 *         GV_EFULL   GV_RECORDS_MAX or GV_RECORDS_BYTES; never for the deletion of a record that is
 *                    in the table.
 *         GV_EINVAL  a text is over its limit, or has characters that cannot be shown.
 *         GV_ENOMEM
 */
GV_MUST_USE enum gv_err gv_worker_table_put(struct gv_worker_table *table,
                                            const struct gv_gossip_worker *worker);

/** Change the version of record `i`. */
void gv_worker_table_redate(struct gv_worker_table *table, uint32_t i, uint64_t version_ms);

/** Drop deleted records of versions below `before_ms`, and those beyond GV_TOMBSTONES_MAX. */
void gv_worker_table_expire(struct gv_worker_table *table, uint64_t before_ms);

/**
 * Move the tombstones into one block of memory. Each was allocated among the short-lived memory
 * of its worker, and would keep a page of its own for a day. Without memory they stay.
 */
void gv_worker_table_compact(struct gv_worker_table *table);

/** A hash over all records, but for deleted ones of versions below `before_ms`. */
uint64_t gv_worker_table_digest(const struct gv_worker_table *table, uint64_t before_ms);

#endif
