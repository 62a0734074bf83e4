/*
 * trie_internal.h - the data structures of a trie: runs, spans, and the table of runs.
 *
 * Writers hold the trie's lock: trie.c (operations), run.c (runs and the index), run_memory.c
 * (memory of runs), span.c (which worker holds how much of a run), sweep.c (eviction). Readers:
 * trie_read.c without a lock (see epoch.h), trie_walk.c and trie_part.c with it.
 *
 * A run is one array: a header of three words, then its fingerprints, or pointers to segments of
 * them (run_memory.c). Fingerprints below `count` never change. To cut a run, or to extend it
 * beyond its room, a new array is published in the table of runs.
 *
 * The index only contains the first block of each run and every anchor (GV_ANCHOR_BLOCKS), because
 * an operation refers to nothing else. A run is not freed while it has child runs, so a child
 * refers to its parent by place and needs no lookup.
 */
#ifndef GV_ROUTING_TRIE_INTERNAL_H
#define GV_ROUTING_TRIE_INTERNAL_H

#include "grapevine/base/assert.h"
#include "grapevine/routing/trie/trie.h"
#include "grapevine/routing/trie_set/tries.h"
#include "routing/trie/index.h"
#include "routing/trie/slabs.h"
#include "routing/trie_set/epoch.h"
#include <stdatomic.h>
#include <xxhash.h>

/* Blocks in a segment of a long run; a segment fills the largest array of slabs.h. */
#define GV_SEGMENT_BLOCKS 127u
/* Blocks in a run; a longer path continues in a child run. */
#define GV_RUN_MAX      (56u * GV_SEGMENT_BLOCKS)
#define GV_RUN_NONE     ((1u << 24) - 1)
#define GV_RUNS_IN_PAGE 512u

static_assert(GV_INDEX_RUNS_MAX <= GV_RUN_NONE, "no run has the number of none");
static_assert((GV_ANCHOR_BLOCKS & (GV_ANCHOR_BLOCKS - 1)) == 0, "a power of two");

struct gv_run {
    _Atomic uint64_t
        spans;      /* 0: none; odd: a single packed span; even: an owned pointer to a gv_spans */
    uint16_t depth; /* depth of the first block */
    _Atomic uint16_t count; /* number of blocks, with the flag GV_RUN_LONG; never shrinks */
    uint16_t room;
    uint16_t child_upto;  /* all child runs follow one of this many leading blocks */
    uint64_t parent : 24; /* a run's number; GV_RUN_NONE: depth 0, or an orphan (the parent is not
                             known yet) */
    uint64_t parent_offset : 14; /* the offset of the parent's block that the first block follows */
    uint64_t child_count : 25;
    uint64_t is_odd : 1; /* equal to gv_index.is_odd: a rebuild of the index has moved this run */
    uint64_t words[];    /* the blocks; in a long run the first one, then owned segments */
};
#define GV_RUN_WORDS 3u
#define GV_RUN_LONG  0x8000u
#define GV_SHORT_MAX (64u - GV_RUN_WORDS) /* blocks of a short run, which is one array */
static_assert(sizeof(struct gv_run) == GV_RUN_WORDS * sizeof(uint64_t), "a header of three words");
static_assert(GV_RUN_MAX < 1u << 14, "an offset fits");
static_assert(GV_SEGMENT_BLOCKS <= GV_SLAB_WORDS_MAX, "a segment is of the cells");
static_assert(GV_RUN_WORDS + 1 + GV_RUN_MAX / GV_SEGMENT_BLOCKS <= 64, "so is a long run's header");
static_assert(GV_FINGERPRINTS_MAX <= UINT16_MAX + 1, "a depth fits");

/* A worker holds the leading `upto` blocks of a run with at least this stamp. */
struct gv_span {
    uint32_t worker;
    uint32_t upto; /* 1..GV_RUN_MAX */
    uint32_t stamp;
};
static_assert(GV_WORKERS_MAX <= 1 << 15, "a worker fits a packed span");

/* Sorted by worker, then `upto`. The stamps of a worker fall strictly with depth. A single span may
 * be replaced in place; any other change makes a new array. */
struct gv_spans {
    uint32_t count;
    uint32_t room;
    _Atomic uint64_t packed[];
};

/* A reader's view of the spans of a run, however they are stored. */
struct gv_span_list {
    const _Atomic uint64_t *packed; /* NULL: the only span is `one` */
    uint64_t one;
    uint32_t count;
};

struct gv_run_page {
    _Atomic uintptr_t runs[GV_RUNS_IN_PAGE]; /* even: an owned pointer to a gv_run; odd: the next
                                                number in the free list */
};

struct gv_run_table {
    uint32_t room;                       /* number of pages */
    struct gv_run_page *_Atomic pages[]; /* owned; NULL: not allocated yet */
};

struct gv_trie {
    /* Read by all threads, rarely written. */
    struct gv_run_table *_Atomic table; /* owned */
    struct gv_watermarks watermarks;
    struct gv_index index;
    /* Written with every change. The second half of the index separates the cache lines. */
    struct gv_limbo limbo;
    struct gv_slabs slabs;
    struct gv_mem_budget *budget; /* borrowed */
    _Atomic uint64_t version;     /* odd during a write */
    uint32_t page_count;
    uint32_t free_run;  /* GV_RUN_NONE: none */
    uint32_t run_count; /* runs in use */
    uint32_t orphan_count;
    uint32_t sweep_left; /* runs that the current round of the sweep has not visited yet */
    uint64_t block_count;
    uint64_t key_hash;
    char key[GV_KEY_MAX];
};

struct gv_place {
    uint32_t run; /* GV_RUN_NONE: no place */
    uint32_t offset;
};

/* ---- reading ---- */

/* The run with this number. NULL: there is none. */
static inline struct gv_run *gv_trie_run(const struct gv_trie *trie, uint32_t number)
{
    const struct gv_run_table *table = atomic_load_explicit(&trie->table, memory_order_acquire);
    if (table == NULL || number / GV_RUNS_IN_PAGE >= table->room) {
        return NULL;
    }
    const struct gv_run_page *page =
        atomic_load_explicit(&table->pages[number / GV_RUNS_IN_PAGE], memory_order_acquire);
    if (page == NULL) {
        return NULL;
    }
    uintptr_t run =
        atomic_load_explicit(&page->runs[number % GV_RUNS_IN_PAGE], memory_order_acquire);
    return (run & 1) != 0 ? NULL : (struct gv_run *)run;
}

/* The same for a number that is in use. For writers. */
static inline struct gv_run *gv_trie_known(const struct gv_trie *trie, uint32_t number)
{
    struct gv_run *run = gv_trie_run(trie, number);
    GV_ASSERT(run != NULL);
    return run;
}

static inline uint32_t gv_trie_run_room(const struct gv_trie *trie)
{
    return trie->page_count * GV_RUNS_IN_PAGE;
}

static inline uint32_t gv_run_count(const struct gv_run *run)
{
    return atomic_load_explicit(&run->count, memory_order_acquire) & ~GV_RUN_LONG;
}

static inline bool gv_run_is_long(const struct gv_run *run)
{
    return (atomic_load_explicit(&run->count, memory_order_relaxed) & GV_RUN_LONG) != 0;
}

/* The address of the block at `offset`, which is below the count. */
static inline const uint64_t *gv_run_at(const struct gv_run *run, uint32_t offset)
{
    if (!gv_run_is_long(run)) {
        return &run->words[offset];
    }
    const _Atomic uint64_t *segment =
        (const _Atomic uint64_t *)&run->words[1 + offset / GV_SEGMENT_BLOCKS];
    return (const uint64_t *)(uintptr_t)atomic_load_explicit(segment, memory_order_acquire) +
           offset % GV_SEGMENT_BLOCKS;
}

static inline uint64_t gv_run_block(const struct gv_run *run, uint32_t offset)
{
    return offset == 0 ? run->words[0] : *gv_run_at(run, offset);
}

static inline bool gv_run_is_orphan(const struct gv_run *run)
{
    return run->parent == GV_RUN_NONE && run->depth > 0;
}

static inline struct gv_place gv_run_parent(const struct gv_run *run)
{
    return (struct gv_place){.run = run->parent, .offset = run->parent_offset};
}

static inline uint64_t gv_span_pack(struct gv_span span)
{
    return (uint64_t)span.stamp << 32 | (uint64_t)span.upto << 16 | (uint64_t)span.worker << 1 | 1;
}

static inline struct gv_span gv_span_unpack(uint64_t packed)
{
    return (struct gv_span){.worker = (uint32_t)(packed & 0xFFFF) >> 1,
                            .upto = (uint32_t)(packed >> 16) & 0xFFFF,
                            .stamp = (uint32_t)(packed >> 32)};
}

static inline struct gv_span_list gv_run_spans(const struct gv_run *run)
{
    uint64_t word = atomic_load_explicit(&run->spans, memory_order_acquire);
    if ((word & 1) != 0 || word == 0) {
        return (struct gv_span_list){.one = word, .count = word != 0};
    }
    const struct gv_spans *many = (const struct gv_spans *)(uintptr_t)word;
    return (struct gv_span_list){.packed = many->packed, .count = many->count};
}

static inline struct gv_span gv_span_at(const struct gv_span_list *list, uint32_t i)
{
    return gv_span_unpack(list->packed == NULL
                              ? list->one
                              : atomic_load_explicit(&list->packed[i], memory_order_relaxed));
}

/* The offset at which span `i` begins: the end of the previous span of the same worker. */
static inline uint32_t gv_span_from(const struct gv_span_list *list, uint32_t i)
{
    if (i == 0) {
        return 0;
    }
    struct gv_span before = gv_span_at(list, i - 1);
    return before.worker == gv_span_at(list, i).worker ? before.upto : 0;
}

/* The offset of the first block at or after `offset` that is in the index. */
static inline uint32_t gv_run_indexed(const struct gv_run *run, uint32_t offset)
{
    return offset == 0
               ? 0
               : offset + ((GV_ANCHOR_BLOCKS - 1 - run->depth - offset) & (GV_ANCHOR_BLOCKS - 1));
}

/* How many of the `count` blocks from `from` on equal those of `chain`. The first one must be
 * equal. */
uint32_t gv_run_agree(const struct gv_run *run, uint32_t from, const uint64_t *chain,
                      uint32_t count);

/* The contribution of an entry to a digest. It is the same on every node. */
static inline XXH128_hash_t gv_trie_entry_hash(const struct gv_trie *trie, uint64_t fingerprint,
                                               uint64_t url_hash, uint32_t stamp)
{
    const uint64_t entry[4] = {trie->key_hash, fingerprint, url_hash, stamp};
    return XXH3_128bits(entry, sizeof entry);
}

/* trie_part.c: find the next blocks of `run` in [*from, *upto) that are in one section and belong
 * to `part`. false: there are none. */
bool gv_trie_next_section(const struct gv_trie *trie, const struct gv_run *run,
                          const struct gv_tries_part *part, uint32_t *from, uint32_t *upto);

/* Find a fingerprint at `depth` that is the first of a run or an anchor. */
struct gv_place gv_trie_find(const struct gv_trie *trie, uint64_t fingerprint, uint32_t depth);

/* ---- run.c ---- */

/* Create a run of `count` (at most GV_RUN_MAX) blocks that follow `parent`. With GV_RUN_NONE as
 * parent and a depth above 0 it is an orphan. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_run_new(struct gv_trie *trie, struct gv_place parent, uint32_t depth,
                                   const uint64_t *blocks, uint32_t count, uint32_t *number);
/* Append blocks to a run; the new count must not exceed GV_RUN_MAX. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_run_extend(struct gv_trie *trie, uint32_t number, const uint64_t *blocks,
                                      uint32_t count);
/* Set the parent of an orphan. */
void gv_run_attach(struct gv_trie *trie, uint32_t number, struct gv_place parent);
/* Cut a run to its first `keep` (at least one) blocks. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_run_cut(struct gv_trie *trie, uint32_t number, uint32_t keep);
/* Free a run that has no child runs. */
void gv_run_free(struct gv_trie *trie, uint32_t number);
/* Free all runs. There must be no readers. */
void gv_run_free_all(struct gv_trie *trie);
/* Continue a rebuild of the index, if there is one, by about `blocks` entries. */
void gv_run_reindex_some(struct gv_trie *trie, uint64_t blocks);

void gv_run_publish(struct gv_trie *trie, uint32_t number, const struct gv_run *run);

/* ---- run_memory.c ---- */

/* Allocate a run with these blocks; the other fields are copied from `like`. It is not published.
 * NULL: no memory. */
struct gv_run *gv_run_alloc(struct gv_trie *trie, const struct gv_run *like, const uint64_t *blocks,
                            uint32_t count);
/* Append blocks to a published run. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_run_append(struct gv_trie *trie, uint32_t number, const uint64_t *blocks,
                                      uint32_t count);
/* Copy the first `keep` blocks to a new run that is not published. It may share segments with
 * `run`. NULL: no memory. */
struct gv_run *gv_run_alloc_cut(struct gv_trie *trie, struct gv_run *run, uint32_t keep);
/* After `cut` was published in the place of `old`: retire the memory that they do not share. */
void gv_run_retire_cut(struct gv_trie *trie, struct gv_run *old, const struct gv_run *cut);
/* Retire all memory of a run that is no longer published: it is freed when no reader can use it. */
void gv_run_retire(struct gv_trie *trie, struct gv_run *run);
/* Free the memory of a run at once. There must be no readers. */
void gv_run_dealloc(struct gv_trie *trie, struct gv_run *run);
/* Copy `count` blocks from offset `from` on to `out`. */
void gv_run_copy(const struct gv_run *run, uint32_t from, uint32_t count, uint64_t *out);

/* ---- span.c ---- */

/* Give `hold.worker` the first `hold.upto` blocks with at least `hold.stamp`. `*rose` is false if
 * that changes nothing. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_span_raise(struct gv_trie *trie, struct gv_run *run, struct gv_span hold,
                                      bool *rose);
/* Give the blocks of `hold.worker` from offset `from` to `hold.upto` that have `hold.stamp` their
 * `former_stamp` again. `*is_needed`: nothing was changed, because the worker has deeper blocks of
 * the run with that stamp. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_span_lower(struct gv_trie *trie, struct gv_run *run, struct gv_span hold,
                                      uint32_t from, uint32_t former_stamp, bool *is_needed);
/* Remove the spans that have been dead since `dead_since_s`. Returns how many leading blocks are
 * still held by any worker. */
uint32_t gv_span_reclaim(struct gv_trie *trie, struct gv_run *run, uint32_t dead_since_s);
/* The index of the first span of `worker`, or of the next higher worker. */
uint32_t gv_span_first(const struct gv_span_list *list, uint32_t worker);
/* Retire the memory of a run's spans. */
void gv_span_retire(struct gv_trie *trie, struct gv_run *run);

/* ---- sweep.c ---- */

/* trie.c: each change is enclosed by these two, with the trie's lock held. */
void gv_trie_begin_write(struct gv_trie *trie);
void gv_trie_end_write(struct gv_trie *trie);

#endif
