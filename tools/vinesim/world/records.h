/*
 * records.h - checks the records that nodes exchange besides operations: loads, health, workers and
 * settings. It remembers what each node published and what each received, and compares.
 *
 * Loads and health belong to the node that reports them and vanish with it. Records of workers and
 * settings belong to the cluster and are last-writer-wins registers: a node must never go back to
 * an older one.
 */
#ifndef VINESIM_RECORDS_H
#define VINESIM_RECORDS_H

#include "world_internal.h"

/** Attach the checks to a world that has not started yet, which owns them from here on. NULL: out
 * of memory. */
struct records *records_new(struct world *world);
void records_free(struct records *records);

/** Node `i` has started anew: it has published and received nothing. */
void records_start(struct records *records, uint32_t i);
/** Node `i` publishes one random change: mostly a load, sometimes health, a worker or a setting. */
void records_change_random(struct records *records, struct gv_prng *prng, uint32_t i);

/* Node `i` received a record. */
void records_receive_load(struct records *records, uint32_t i, uint32_t about, uint32_t worker,
                          uint32_t count);
void records_receive_health(struct records *records, uint32_t i, uint32_t about, uint32_t worker,
                            uint8_t state);
void records_receive_worker(struct records *records, uint32_t i, uint32_t worker,
                            const struct gv_shared_record *record);
void records_receive_setting(struct records *records, uint32_t i,
                             const struct gv_shared_record *setting);

/** Within `within_ms` every node has the loads and health of every running node, none of stopped
 * ones, and all have equal workers and settings. On false, world_fail() has been called. */
bool records_check(struct records *records, uint64_t within_ms);

#endif
