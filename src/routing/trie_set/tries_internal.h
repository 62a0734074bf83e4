/*
 * tries_internal.h - the data structures of a set of tries, for tries.c (lookups and changes),
 * tries_table.c (creation and removal of tries), tries_sweep.c (eviction), tries_walk.c (statistics
 * and iteration) and tries_clock.c.
 *
 * A gv_keyed_trie is memory for the trie of one key. When its trie is removed, it holds the empty
 * trie `nothing`, until another key gets it. So a thread may keep a pointer to it without a lock,
 * but must then check, with its lock held, that it still belongs to the key: gv_tries_lock().
 */
#ifndef GV_ROUTING_TRIES_INTERNAL_H
#define GV_ROUTING_TRIES_INTERNAL_H

#include "grapevine/base/lock.h"
#include "grapevine/routing/trie/trie.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/trie_set/watermark.h"
#include "routing/scratch.h"
#include "routing/trie/slabs.h"
#include "routing/trie_set/epoch.h"
#include <stdatomic.h>

#define GV_TRIES_RUNS_PER_LOCK  256u /* runs that are read without releasing the lock */
#define GV_TRIES_STEPS_PER_LOCK 128u /* the same for steps of gv_trie_sweep() */

/* What the sweep knows of a trie, so that it need not look at one that has not changed. */
struct gv_sweep_state {
    uint64_t version;         /* of the trie after the last visit */
    uint64_t checked_version; /* when no worker had more than its capacity; 0: never */
    uint64_t checked_capacities;
    uint32_t ghosts_at_s;  /* when the limits of ghosts were set */
    uint32_t withdrawals;  /* gv_tries_withdrawals() at `ghosts_at_s` */
    uint32_t changed_at_s; /* when a visit last found another version */
    uint32_t round_began_at_s;
    bool is_clean; /* no dead entry is left, as of `version` */
    bool is_empty; /* the same: no entry at all */
};

struct gv_keyed_trie {
    struct gv_trie *_Atomic trie; /* owned, unless it is `nothing`; readers without the lock must be
                                     inside of an epoch */
    char key[GV_KEY_MAX];         /* changes only while nobody can find this */
    uint8_t apart[120]; /* padding: readers of the above do not share a cache line with users of the
                           lock */
    struct gv_rwlock lock;
    _Atomic uint32_t used_at_s; /* when a decision was last recorded or an operation arrived */
    _Atomic uint32_t unserved_since_s; /* no worker serves the model since then; 0: one does */
    _Atomic bool is_retired;         /* all entries are to be evicted, and then the trie removed */
    struct gv_sweep_state sweep;     /* guarded by `sweep_lock` */
    struct gv_keyed_trie *next_free; /* guarded by `lock` of the set */
};

/* struct gv_tier_ends by worker index. */
struct gv_tries_tier_table {
    _Atomic uint32_t blocks[GV_WORKERS_MAX][GV_TIER_DISK];
};

struct gv_tries {
    /* Constant. */
    uint64_t number; /* from 1 up; never used for another set of tries in this process */
    struct gv_tries_limits limits;
    struct gv_turn_table *sessions; /* owned; may be NULL */
    struct gv_sightings *sightings; /* owned; may be NULL */
    struct gv_keyed_trie *_Atomic
        *slots;          /* owned; a hash table by key, with open addressing and linear probing */
    uint32_t slot_count; /* a power of two, at least twice max_keys */
    struct gv_keyed_trie *_Atomic *keyed_tries; /* owned; the first trie_count are in use */
    struct gv_trie *nothing;                    /* owned; always empty */
    _Atomic uint32_t *star_watermarks; /* owned; by worker index: the watermarks for all keys ("*");
                                          written with `lock` held. A trie takes one over when it
                                          first hears of the worker. */
    _Atomic uint64_t *capacity;        /* owned; blocks by worker index; 0: limits.worker_blocks */
    struct gv_tries_tier_table *_Atomic tiers; /* owned; NULL until a worker has tiers */
    uint8_t apart[120];
    /* Variable. */
    struct gv_mem_budget budget;
    _Atomic uint32_t trie_count;
    _Atomic uint64_t removal_count; /* tries removed so far; cached lookups are valid for one */
    _Atomic uint64_t capacity_changes;
    _Atomic uint32_t withdrawals;
    struct gv_keyed_trie *free_keyed; /* owned; a list; guarded by `lock` */
    _Atomic uint32_t highest; /* the highest stamp seen: the hybrid clock never goes below it */
    struct gv_mutex lock;
    struct gv_mutex sweep_lock;
    uint32_t sweep_at; /* the trie with which the next sweep starts; guarded by `sweep_lock` */
    uint32_t check_at; /* the trie whose capacity is checked next; the same */
    _Atomic bool is_behind;
    uint32_t sweeps_due; /* tries to sweep completely before memory pressure may raise watermarks
                            again */
    _Atomic uint64_t applied, refused, refused_keys, swept, evictions;
    struct gv_epochs epochs;
    struct gv_scratch_pool scratch; /* for matches: gv_trie_workers.positions, all zero */
};

static inline void gv_tries_count(_Atomic uint64_t *counter, uint64_t n)
{
    atomic_fetch_add_explicit(counter, n, memory_order_relaxed);
}

/* Call this after the change. The sweep acquires the count: if it saw the new count with the old
 * capacity, it would not check an idle trie again. */
static inline void gv_tries_note_capacity_change(struct gv_tries *tries)
{
    atomic_fetch_add_explicit(&tries->capacity_changes, 1, memory_order_release);
}

static inline struct gv_trie *gv_keyed_trie_get(const struct gv_keyed_trie *keyed)
{
    return atomic_load_explicit(&keyed->trie, memory_order_acquire);
}

/* The keyed trie at `number`, below gv_tries_trie_count(). Tries that are removed meanwhile change
 * the order, and what is returned may have been removed. */
static inline struct gv_keyed_trie *gv_tries_at(const struct gv_tries *tries, uint32_t number)
{
    return atomic_load_explicit(&tries->keyed_tries[number], memory_order_acquire);
}

static inline uint32_t gv_tries_star_watermark(const struct gv_tries *tries, uint32_t worker)
{
    return atomic_load_explicit(&tries->star_watermarks[worker], memory_order_relaxed);
}

static inline uint64_t gv_tries_capacity(const struct gv_tries *tries, uint32_t worker)
{
    uint64_t own = atomic_load_explicit(&tries->capacity[worker], memory_order_relaxed);
    return own != 0 ? own : tries->limits.worker_blocks;
}

static inline uint32_t gv_tries_trie_count(struct gv_tries *tries)
{
    return atomic_load_explicit(&tries->trie_count, memory_order_acquire);
}

/* ---- tries_table.c ---- */

/* Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_tries_make_table(struct gv_tries *tries);
void gv_tries_free_table(struct gv_tries *tries);

/* Find the trie of a key. NULL: it has none. It may be removed at any time. */
struct gv_keyed_trie *gv_tries_find(struct gv_tries *tries, const char *key);

/* Find the trie of a key for a match, inside of an epoch: it stays valid until the epoch is left.
 * NULL: the key has none. */
const struct gv_trie *gv_tries_find_inside(struct gv_tries *tries, const char *key);

/* Find or create the trie of a key, and lock it to write. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_tries_lock(struct gv_tries *tries, const char *key,
                                      struct gv_keyed_trie **keyed);

/* Remove a trie if it is empty, whose `sweep_lock` is held. */
void gv_tries_remove_empty(struct gv_tries *tries, struct gv_keyed_trie *keyed);

#endif
