/*
 * records.h - writes records of every kind, and checks them. It remembers what each node wrote and
 * what each received, and compares.
 *
 * Node records vanish with their node, or at the end of their lifetime. Shared records are
 * last-writer-wins registers: a node must never go back to an older one.
 */
#ifndef VINESIM_RECORDS_H
#define VINESIM_RECORDS_H

#include "record_values.h"

/** Attach the checks to a world that has not started yet, which owns them from here on. NULL: out
 * of memory. */
struct records *records_new(struct world *world);
void records_free(struct records *records);

/** Node `i` has started anew: it has written and received nothing. */
void records_start(struct records *records, uint32_t i);
/** Node `i` writes or deletes one record, of any kind. */
void records_change_random(struct records *records, struct gv_prng *prng, uint32_t i);
/** Node `i` writes one record of each kind. */
void records_write_each_kind(struct records *records, struct gv_prng *prng, uint32_t i);

/* Node `i` received a record. */
void records_receive_node(struct records *records, uint32_t i, uint32_t about,
                          const struct gv_node_record *record);
void records_receive_shared(struct records *records, uint32_t i,
                            const struct gv_shared_record *record);

/* When a check returns false, world_fail() has been called. */

/** Within `within_ms` every node has the node records of every running node, and none that has
 * ended; and all have equal shared records. */
bool records_check(struct records *records, uint64_t within_ms);
/** Node records that were written just now are everywhere before a lifetime is over, and those with
 * a lifetime are gone after it. */
bool records_check_lifetimes(struct records *records);

#endif
