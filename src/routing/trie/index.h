/*
 * index.h - a hash table from a fingerprint to the run that contains it. Four bytes an entry.
 *
 * A slot holds a run's number (24 bits) and an 8-bit tag of the fingerprint, so about 1 in 254
 * lookups checks a wrong run. Sixteen slots form a bucket, which is one cache line, and their tags
 * are compared with one instruction. If a bucket is full, entries go to the next one (open
 * addressing by bucket), so a lookup reads one cache line, rarely two, however full the table is.
 * The index does not store where in its run a fingerprint is: that follows from its depth, which
 * every caller knows. So a run can move and grow without an update of the index. A result of the
 * index is only a candidate; the caller compares the fingerprint in the run.
 *
 * The table is rebuilt incrementally when it has to grow, to shrink, or to drop tombstones: each
 * write moves the entries of a few runs to a second table, so no write waits for a whole rebuild.
 * Meanwhile nothing is removed from the old table, so readers, who take no lock, find every entry
 * in one of the two.
 *
 * Private to routing. Writers hold the trie's lock.
 */
#ifndef GV_ROUTING_INDEX_H
#define GV_ROUTING_INDEX_H

#include "grapevine/base/err.h"
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

struct gv_mem_budget;
struct gv_limbo;

#define GV_INDEX_RUNS_MAX ((1u << 24) - 2) /* run numbers that fit in a slot */
#define GV_INDEX_NONE     UINT32_MAX

#define GV_INDEX_SLOTS 16u /* in a bucket */
/* Entries whose buckets are prefetched together before they are written. */
#define GV_INDEX_BATCH_MAX 32u

/* If a bucket has an empty slot it was never full, so no entry that belongs to it is in a later
 * bucket. */
struct gv_index_bucket {
    _Atomic uint64_t tags[GV_INDEX_SLOTS / 8]; /* one byte per slot; 0: empty, 1: tombstone */
    _Atomic uint16_t run_low[GV_INDEX_SLOTS];
    _Atomic uint8_t run_high[GV_INDEX_SLOTS];
};
static_assert(sizeof(struct gv_index_bucket) == 64, "a bucket is a line of the cache");

/* A table is immutable once it is published. It is stored in the first cache line of its memory. */
struct gv_index_table {
    struct gv_index_bucket *buckets; /* the cache lines after this one */
    uint64_t bucket_count;
    void *memory; /* owned */
    size_t bytes;
};

/* A reader's snapshot of both tables. */
struct gv_index_view {
    const struct gv_index_table *tables[2]; /* NULL: there is none */
};

/* The state of a lookup: an iterator over candidate runs. */
struct gv_index_probe {
    const struct gv_index_view *view;
    const struct gv_index_bucket *bucket; /* NULL: not yet in a bucket of `table` */
    uint64_t fingerprint;
    uint32_t hits;  /* a bit mask of matching slots in `bucket` that were not returned yet */
    uint32_t table; /* 0: the current table, 1: the old one, 2: the end */
};

struct gv_index {
    struct gv_index_table *_Atomic tables[2]; /* owned; current, and old during a rebuild */
    uint8_t apart[112];           /* padding: readers do not share a cache line with what follows */
    struct gv_mem_budget *budget; /* borrowed */
    struct gv_limbo *limbo;       /* borrowed */
    uint64_t used;       /* slots of the current table that are not empty, with tombstones */
    uint64_t count;      /* entries in the index */
    uint64_t waiting;    /* entries that a rebuild has not moved yet */
    uint32_t moved_runs; /* during a rebuild: all runs below this number have been moved */
    bool is_odd;         /* flips with every rebuild; compared with gv_run.is_odd */
};

void gv_index_init(struct gv_index *index, struct gv_mem_budget *budget, struct gv_limbo *limbo);
void gv_index_deinit(struct gv_index *index);

static inline struct gv_index_view gv_index_snapshot(const struct gv_index *index)
{
    /* The order matters: if tables[1] is NULL, then all entries had been moved to the table read
     * before. */
    const struct gv_index_table *current =
        atomic_load_explicit(&index->tables[0], memory_order_acquire);
    return (struct gv_index_view){
        {current, atomic_load_explicit(&index->tables[1], memory_order_acquire)}};
}

#ifndef __SSE2__
/* A bit mask of the bytes in `word` that equal `byte`. */
static inline uint32_t gv_index_equal(uint64_t word, uint64_t byte)
{
    const uint64_t low = UINT64_C(0x7F7F7F7F7F7F7F7F);
    uint64_t differs = word ^ byte * UINT64_C(0x0101010101010101);
    uint64_t equal = ~(((differs & low) + low) | differs | low);
    /* The multiplication collects the highest bit of each byte in the top byte. */
    return (uint32_t)(((equal >> 7) * UINT64_C(0x0102040810204080)) >> 56);
}
#endif

/* A bit mask of the slots in `bucket` whose tag is `tag`. */
static inline uint32_t gv_index_slots(const struct gv_index_bucket *bucket, uint64_t tag)
{
    uint64_t low = atomic_load_explicit(&bucket->tags[0], memory_order_acquire);
    uint64_t high = atomic_load_explicit(&bucket->tags[1], memory_order_acquire);
#ifdef __SSE2__
    __m128i tags = _mm_set_epi64x((long long)high, (long long)low);
    return (uint32_t)_mm_movemask_epi8(_mm_cmpeq_epi8(tags, _mm_set1_epi8((char)tag)));
#else
    return gv_index_equal(low, tag) | gv_index_equal(high, tag) << 8;
#endif
}

/* The tag is 2 to 255, because 0 and 1 mark empty slots and tombstones. */
static inline uint64_t gv_index_tag(uint64_t fingerprint)
{
    uint64_t tag = fingerprint & 0xFF;
    return tag > 1 ? tag : tag + 2;
}

__extension__ typedef unsigned __int128 gv_wide;

static inline struct gv_index_bucket *gv_index_home(const struct gv_index_table *table,
                                                    uint64_t fingerprint)
{
    uint64_t mixed = fingerprint * UINT64_C(0x9E3779B97F4A7C15);
    return &table->buckets[(uint64_t)(((gv_wide)mixed * table->bucket_count) >> 64)];
}

static inline struct gv_index_bucket *gv_index_next_bucket(const struct gv_index_table *table,
                                                           const struct gv_index_bucket *bucket)
{
    uint64_t at = (uint64_t)(bucket - table->buckets) + 1;
    return &table->buckets[at < table->bucket_count ? at : 0];
}

static inline uint32_t gv_index_run(const struct gv_index_bucket *bucket, uint32_t slot)
{
    return atomic_load_explicit(&bucket->run_low[slot], memory_order_relaxed) |
           (uint32_t)atomic_load_explicit(&bucket->run_high[slot], memory_order_relaxed) << 16;
}

/* Start a lookup of `fingerprint`. Each gv_index_next() returns the number of a run that may
 * contain it, and GV_INDEX_NONE at the end. While a writer is active a number may belong to no run.
 */
static inline struct gv_index_probe gv_index_find(const struct gv_index_view *view,
                                                  uint64_t fingerprint)
{
    return (struct gv_index_probe){.view = view, .fingerprint = fingerprint};
}

static inline uint32_t gv_index_next(struct gv_index_probe *probe)
{
    uint64_t tag = gv_index_tag(probe->fingerprint);
    for (; probe->table < 2; probe->table++, probe->bucket = NULL) {
        const struct gv_index_table *table = probe->view->tables[probe->table];
        while (table != NULL) {
            if (probe->hits != 0) {
                uint32_t slot = (uint32_t)__builtin_ctz(probe->hits);
                probe->hits &= probe->hits - 1;
                return gv_index_run(probe->bucket, slot);
            }
            if (probe->bucket == NULL) {
                probe->bucket = gv_index_home(table, probe->fingerprint);
            } else if (gv_index_slots(probe->bucket, 0) != 0) {
                break;
            } else {
                probe->bucket = gv_index_next_bucket(table, probe->bucket);
            }
            probe->hits = gv_index_slots(probe->bucket, tag);
        }
    }
    return GV_INDEX_NONE;
}

/* Prefetch the cache lines that gv_index_find() will read. */
static inline void gv_index_prefetch(const struct gv_index_view *view, uint64_t fingerprint)
{
    for (uint32_t i = 0; i < 2; i++) {
        if (view->tables[i] != NULL) {
            __builtin_prefetch(gv_index_home(view->tables[i], fingerprint));
        }
    }
}

/* Prefetch the cache line that gv_index_add() will write. */
static inline void gv_index_prefetch_add(const struct gv_index *index, uint64_t fingerprint)
{
    const struct gv_index_table *table =
        atomic_load_explicit(&index->tables[0], memory_order_relaxed);
    if (table != NULL) {
        __builtin_prefetch(gv_index_home(table, fingerprint), 1);
    }
}

/* An entry that will be added to the current table, and whose bucket is being prefetched. */
struct gv_index_insertion {
    struct gv_index_bucket *home;
    uint32_t run;
    uint32_t tag;
};

/* Prepare an entry for gv_index_add() or gv_index_readd(). Room for it must have been reserved. It
 * becomes invalid when a rebuild starts. */
static inline struct gv_index_insertion gv_index_prepare(const struct gv_index *index,
                                                         uint64_t fingerprint, uint32_t run)
{
    const struct gv_index_table *table =
        atomic_load_explicit(&index->tables[0], memory_order_relaxed);
    struct gv_index_bucket *home = gv_index_home(table, fingerprint);
    __builtin_prefetch(home, 1);
    return (struct gv_index_insertion){
        .home = home, .run = run, .tag = (uint32_t)gv_index_tag(fingerprint)};
}

/* Reserve room for `more` entries. This may start a rebuild. Errors: GV_EFULL no budget; GV_EAGAIN
 * a rebuild is in progress and must be finished first. */
GV_MUST_USE enum gv_err gv_index_reserve(struct gv_index *index, uint64_t more);

/* Add an entry that is not in the index yet. */
void gv_index_add(struct gv_index *index, struct gv_index_insertion insertion);
/* Remove an entry that is in the current table. */
void gv_index_remove(struct gv_index *index, uint64_t fingerprint, uint32_t run);

/* Is a rebuild in progress? Then the caller re-adds the entries of all runs, in the order of their
 * numbers. */
bool gv_index_is_rebuilding(const struct gv_index *index);
/* Add an entry of the old table to the current one. The number of entries stays the same. */
void gv_index_readd(struct gv_index *index, struct gv_index_insertion insertion);
/* End a rebuild after all runs have been re-added: retire the old table. */
void gv_index_finish_rebuild(struct gv_index *index);

/* Start a rebuild if the table is far too large or has many tombstones. If there is no memory for
 * it, nothing happens. */
void gv_index_shrink(struct gv_index *index);

uint64_t gv_index_bytes(const struct gv_index *index);

#endif
