/* store_table.h - the state of stores.h, which the load table holds. Private to routing. */
#ifndef GV_ROUTING_STORE_TABLE_H
#define GV_ROUTING_STORE_TABLE_H

#include "grapevine/routing/estimation/stores.h"
#include "grapevine/routing/workers/registry.h"
#include <stdatomic.h>

/* A reading is a cost with its time in one word, so the larger of two is the later; 0: none. */
struct gv_store_row {
    _Atomic uint64_t reading;
    _Atomic uint64_t trial_at_ms;  /* see GV_PULLS_TRIAL_MS */
    _Atomic uint64_t used_wall_ms; /* see GV_STORE_TRIAL_MS */
    _Atomic uint64_t promising;    /* the last reading whose sample was that of a working store */
    _Atomic uint32_t kind;
    uint64_t hash, seen_at_ms; /* only for the estimator's thread */
};

struct gv_store_table {
    _Atomic uint32_t count;
    struct gv_store_row rows[GV_STORES_MAX + 1]; /* row 0 stands for no store */
};

/** The highest number of a store. */
uint32_t gv_stores_count(const struct gv_load_table *load);

/** Find the workers that have the same address for pulls as another. The estimator's thread. */
void gv_stores_check_peer_ports(struct gv_load_table *load, const struct gv_registry_view *view);

/** Can the other members of its store get the worker's prefixes? Of several engines that are given
 * one address for pulls, at most one listens there, and none reports its port. So none of them is
 * named as a source, though each can still pull. */
bool gv_store_can_serve(const struct gv_load_table *load, uint32_t worker);

/** Put a worker into its store. `is_presumed`: an engine of its model and pool has a KV connector.
 * The estimator's thread. */
void gv_store_join(struct gv_load_table *load, const struct gv_worker *worker, bool is_presumed,
                   uint64_t now_ms);

/** A session has been moved to this worker from another member of its store. */
void gv_store_note_use(struct gv_load_table *load, uint32_t worker, uint64_t wall_ms);

/** Move the cost of a worker's store towards `sample`. `weight` is 1 for an exact sample. */
void gv_store_add_sample(struct gv_load_table *load, uint32_t worker, double sample, double weight,
                         uint64_t wall_ms);

/** The latest reading that this node has taken at a worker, to be gossiped. */
uint64_t gv_store_own_reading(const struct gv_load_table *load, uint32_t worker);
/** Merge such a reading of another node. The estimator's thread. */
void gv_store_receive(struct gv_load_table *load, uint32_t worker, uint64_t reading,
                      uint64_t wall_ms);

#endif
