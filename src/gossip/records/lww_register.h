/*
 * lww_register.h - the table of the shared records of one kind: last writer wins.
 *
 * The record with the newest (version, origin) replaces the others. A deleted record stays in the
 * table for a time as a tombstone, so that the deletion wins too. Tombstones never keep a record
 * out: the oldest ones make room, in an order that is the same on all nodes. Private to gossip.
 */
#ifndef GV_GOSSIP_LWW_REGISTER_H
#define GV_GOSSIP_LWW_REGISTER_H

#include "gossip/records/kinds.h"

struct gv_lww_entry; /* a copy of a record with its texts and its value */

/* An empty table has only `number` and `kind`. */
struct gv_lww_table {
    uint32_t number;                  /* of the kind */
    const struct gv_kind *kind;       /* static */
    struct gv_lww_entry **entries;    /* owned; sorted by key */
    struct gv_lww_entry **tombstones; /* the deleted ones of `entries`, oldest first */
    uint32_t count, tombstone_count;
    uint32_t room;     /* of both arrays */
    uint64_t hash_sum; /* of all records */
    size_t bytes;      /* of all records, as they travel */
};

void gv_lww_table_deinit(struct gv_lww_table *table);

/** Record `i`, below count; borrowed until the table changes. */
const struct gv_shared_record *gv_lww_table_at(const struct gv_lww_table *table, uint32_t i);
/** The record of `key`, or NULL. */
const struct gv_shared_record *gv_lww_table_find(const struct gv_lww_table *table,
                                                 struct gv_slice key);
/** The first record whose key is above `key`, or NULL. */
const struct gv_shared_record *gv_lww_table_next(const struct gv_lww_table *table,
                                                 struct gv_slice key);

/**
 * Store a copy, if it is newer. Its value is made from `packed`, which the caller has checked.
 *
 * Errors: GV_ESTALE  the table has one that is as new or newer; or it deletes nothing,
 *                    and the table has GV_TOMBSTONES_MAX newer tombstones.
 *         GV_EFULL   the kind's most records, or GV_RECORDS_BYTES; never for the deletion of a
 *                    record that is in the table.
 *         GV_ENOMEM
 */
GV_MUST_USE enum gv_err gv_lww_table_put(struct gv_lww_table *table,
                                         const struct gv_shared_record *record);

/** Change the version of record `i`. */
void gv_lww_table_redate(struct gv_lww_table *table, uint32_t i, uint64_t version_ms);

/** Drop deleted records of versions below `before_ms`, and those beyond GV_TOMBSTONES_MAX. */
void gv_lww_table_expire(struct gv_lww_table *table, uint64_t before_ms);

/**
 * Move the tombstones into one block of memory. Each was allocated among the short-lived memory
 * of its worker, and would keep a page of its own for a day. Without memory they stay.
 */
void gv_lww_table_compact(struct gv_lww_table *table);

/** A hash over all records, but for deleted ones of versions below `before_ms`. */
uint64_t gv_lww_table_digest(const struct gv_lww_table *table, uint64_t before_ms);

#endif
