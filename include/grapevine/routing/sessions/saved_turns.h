/*
 * saved_turns.h - the table of sessions.h, slot by slot, so that it can outlive the process.
 *
 * A slot has only a part of its key, and its position is the rest. So it fits only into a table of
 * the same size. Pure; any thread.
 */
#ifndef GV_ROUTING_SAVED_TURNS_H
#define GV_ROUTING_SAVED_TURNS_H

#include <stdbool.h>
#include <stdint.h>

struct gv_turn_table;

/* Files hold this as it is. A change to it, or to the meaning of an entry, needs a new
 * GV_STATE_FILE_VERSION. */
struct gv_saved_turn {
    uint32_t slot, tag, stamp, number;
    uint8_t entry[36];
};

uint32_t gv_saved_turns_slot_count(const struct gv_turn_table *sessions);

/** Copy a slot. false: it is free. */
bool gv_saved_turns_get(struct gv_turn_table *sessions, uint32_t slot, struct gv_saved_turn *saved);

/** Free all slots. */
void gv_saved_turns_clear(struct gv_turn_table *sessions);

/** Put a slot back, with its stamps lowered by `back_s`. For each of the GV_WORKERS_MAX former
 * indexes, `workers` has the present one plus 1, or 0. What does not fit is ignored. */
void gv_saved_turns_put(struct gv_turn_table *sessions, const struct gv_saved_turn *saved,
                        const uint32_t *workers, uint32_t back_s);

#endif
