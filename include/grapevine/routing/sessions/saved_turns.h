/*
 * saved_turns.h - the records of sessions.h as bytes, so that they can outlive the process.
 *
 * This is version 2 of their format; release 0.5.0 wrote version 1. A change to the layout or the
 * meaning of a record needs another version, and a gv_state_kind for it. Pure; any thread.
 */
#ifndef GV_ROUTING_SAVED_TURNS_H
#define GV_ROUTING_SAVED_TURNS_H

#include "grapevine/base/buf.h"

#define GV_SAVED_TURN_BYTES 56u

struct gv_turn_table;

/** Copy the record number `at`. false: the table has fewer. */
bool gv_saved_turns_get(struct gv_turn_table *sessions, uint32_t at,
                        uint8_t saved[GV_SAVED_TURN_BYTES]);

/** Append `slots` of version 1 to the records in `saved`. Errors: those of gv_buf_append(). */
GV_MUST_USE enum gv_err gv_saved_turns_migrate(struct gv_slice slots, struct gv_buf *saved);

/** Replace the table's records by those in `saved`, if it has any, with their stamps lowered by
 * `back_s`. For each of the GV_WORKERS_MAX former indexes, `workers` has the present one plus 1, or
 * 0. A table that is too small evicts as usual. `saved` is overwritten. */
void gv_saved_turns_restore(struct gv_turn_table *sessions, struct gv_buf *saved,
                            const uint32_t *workers, uint32_t back_s);

#endif
