/*
 * recording.h - puts the prompt of a leg into the tries of all nodes, and takes it back if the
 * engine does not compute it (gv_placement_settle()).
 *
 * Pure.
 */
#ifndef GV_ROUTING_RECORDING_H
#define GV_ROUTING_RECORDING_H

#include "grapevine/routing/placement/placement.h"

/** Record in the trie of `key`, here and on all other nodes, that the worker has these blocks.
 * Returns the stamp of the operation; 0: there was none. */
uint32_t gv_recording_add(const struct gv_placement *placement,
                          const struct gv_reservation *reservation, const char *key,
                          const uint64_t *chain, uint32_t count);

/** Record a prompt that is not computed yet, and its turn. reservation->recall must be set. */
void gv_recording_begin(const struct gv_placement *placement, const struct gv_plan *plan,
                        struct gv_reservation *reservation);

/** Count the turn of a prompt that goes into no trie. Only this node learns of it. */
void gv_recording_add_turn(const struct gv_placement *placement, const struct gv_plan *plan,
                           const struct gv_reservation *reservation);

#endif
