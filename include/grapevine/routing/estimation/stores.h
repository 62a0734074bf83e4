/*
 * stores.h - which workers can load each other's prefixes, and what that costs.
 *
 * A store is a group of workers of one model and pool: those with the same label `kv_store`, those
 * that pull from each other, or else all the rest if an engine among them has a KV connector.
 *
 * One number describes a store: the time to get another member's prefix, as a share of the time to
 * compute it. A miss counts as a prefill. So a store that is slow, has failed or is not shared at
 * all has a cost near 1, at which routing is as without it.
 *
 * Each request that changes workers is a sample. Its node moves the cost towards it and gossips the
 * result, and the latest result holds on all nodes. No request is sent just to measure.
 *
 * But sessions seldom change workers unless the store is known to work. So while it is not, a
 * session that a working store would move is moved now and then. That is a trial.
 *
 * Pure. Any thread, unless noted.
 */
#ifndef GV_ROUTING_STORES_H
#define GV_ROUTING_STORES_H

#include "grapevine/routing/workers/worker.h"

/* Limit of workers: Shared KV stores, counted for each model and pool. Beyond: The workers of
 * further ones are routed as if they shared nothing. */
#define GV_STORES_MAX 1024u

/* Limit of routing, in ms: The pause after a session has changed workers without showing whether
 * their store works. Beyond: A session may be moved to try the store. */
#define GV_STORE_TRIAL_MS 10000u
/* Limit of routing, in ms: The age of a sample by which a store does not work. Beyond: A session
 * may be moved to try the store again. */
#define GV_STORE_RETRIAL_MS 600000u

struct gv_load_table;

enum gv_store_kind {
    GV_STORE_NONE = 0,
    GV_STORE_PRESUMED, /* it counts as not shared until a sample shows otherwise */
    GV_STORE_NAMED,
    GV_STORE_PEERS /* a prefix comes from the engine that the request names, and ends with it */
};

struct gv_store {
    enum gv_store_kind kind;
    bool is_measured;
    double cost; /* 0 to 1 */
};

/* The part of a prompt that a worker lacks, and another member of its store has computed. */
struct gv_transfer {
    struct gv_store store;
    uint32_t source; /* that member's worker index; for GV_STORE_PEERS it is live */
    uint64_t bytes;  /* behind those that the worker holds; 0: there is no such part */
    bool is_stored;  /* it is neither evicted nor still to be computed, as far as nodes know */
};

/** The store of a worker, also for some minutes after it was removed. */
struct gv_store gv_store_of(const struct gv_load_table *load, uint32_t worker);

/** The number of a worker's store in this process; 0: it has none. */
uint32_t gv_store_number(const struct gv_load_table *load, uint32_t worker);

/** May a session leave this worker to try its store? Pulls have their own trials (pulls.h). */
bool gv_store_is_due_for_trial(const struct gv_load_table *load, uint32_t worker, uint64_t wall_ms);

const char *gv_store_kind_name(enum gv_store_kind kind);

/** Is a prefix rather loaded from the store than computed again? */
static inline bool gv_store_works(struct gv_store store)
{
    return store.kind != GV_STORE_NONE && store.cost <= 0.5;
}

/** The bytes that the worker is expected to load. */
static inline uint64_t gv_transfer_loaded_bytes(const struct gv_transfer *transfer)
{
    return gv_store_works(transfer->store) ? transfer->bytes : 0;
}

#endif
