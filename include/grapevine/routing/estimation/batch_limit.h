/*
 * batch_limit.h - how many requests an engine runs at a time.
 *
 * The prior is what the engine states, else the operator, else the mean of the workers of its model
 * and pool. It is doubled until it holds the largest recent batch, so a prior that is too low never
 * hides what the engine can run.
 *
 * Two reports in a row with the same batch and a queue measure the limit, until a larger batch
 * refutes it. The measurement is *firm* if neither memory, prefills nor chance explain the queue,
 * so that it would also hold under another load. All nodes get the same reports, and one that joins
 * later adopts their firm limits. A limit that is not firm is needed too: by it, tenants wait in
 * the nodes while an engine's memory is full, where they get their shares, and not in the engine.
 *
 * Every new request waits for the engine's next step, so reports can show a queue by chance, and
 * always do if clients are in lockstep with the polls. Routing would keep the batch within the
 * false limit. So a report's queue is refuted as soon as more streams have output than it had
 * running. Other responses do not show that. Therefore an unexplained queue counts only at the
 * largest recent batch, and a limit that is not firm lapses when the engine runs at it without a
 * queue.
 *
 * Atomics in the load table, by worker index. Any thread.
 */
#ifndef GV_ROUTING_BATCH_LIMIT_H
#define GV_ROUTING_BATCH_LIMIT_H

#include "grapevine/routing/estimation/source.h"
#include <stdint.h>

struct gv_load_table;

struct gv_batch_limit {
    uint32_t requests; /* GV_LOAD_SLOTS_UNKNOWN with GV_SOURCE_DEFAULT */
    enum gv_source source;
    bool is_firm;
    bool is_own; /* it was stated for this worker or measured there, so peers may start from it */
    bool is_by_memory; /* it was measured at full KV memory, so more requests may fit */
};

struct gv_batch_limit gv_batch_limit_of(const struct gv_load_table *table, uint32_t worker);

/** Did a request lack a slot beside `others`, or memory for the `kv_bytes` of them all? */
bool gv_batch_lacks_room(const struct gv_load_table *table, uint32_t worker, uint32_t others,
                         uint64_t kv_bytes);

/** Set what `source` says: the peers, the operator or the engine. 0: it says nothing. */
void gv_batch_limit_set_prior(struct gv_load_table *table, uint32_t worker, enum gv_source source,
                              uint32_t requests);

/** Take another node's firm limit, unless this node has ever had one of its own. */
void gv_batch_limit_adopt(struct gv_load_table *table, uint32_t worker, uint32_t requests);

/** A request has got its first output. If none is left without, they all run at once. */
void gv_batch_limit_note_output(struct gv_load_table *table, uint32_t worker);

/** Learn from a new report. `is_explained`: its queue would be there without a batch limit too. */
void gv_batch_limit_observe(struct gv_load_table *table, uint32_t worker, uint32_t running,
                            uint32_t waiting, bool is_explained);

#endif
