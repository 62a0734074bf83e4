/*
 * slabs.h - a slab allocator for small arrays of 8-byte words, within a shared byte budget.
 *
 * Runs and spans are allocated and freed by the million, in sizes of a few words. Each size class
 * has free lists over chunks. A chunk whose last array is freed can be used for any size, and
 * except for a few its memory returns to the system and to the budget. So memory use follows the
 * live data even when the mix of sizes changes. Arrays above GV_SLAB_WORDS_MAX are allocated
 * individually.
 *
 * All tries of a node share one budget, and every byte is taken from it before it is allocated. So
 * the limit holds at every moment.
 *
 * Private to routing. Each trie has its own slabs, guarded by the trie's lock; the budget is
 * atomic.
 */
#ifndef GV_ROUTING_SLABS_H
#define GV_ROUTING_SLABS_H

#include "grapevine/base/err.h"
#include "grapevine/base/list.h"
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define GV_SLAB_CLASSES   37
#define GV_SLAB_WORDS_MAX 127 /* larger arrays are allocated individually */

struct gv_mem_budget {
    _Atomic size_t used; /* bytes */
    size_t max;
    _Atomic bool
        was_refused; /* an allocation was refused; cleared by the sweep once it has freed memory */
    /* The part of `used` in free chunks, counted only where a page has several chunks. There, much
     * of what is evicted stays allocated, and the sweep must not evict more because of it. */
    _Atomic size_t spare;
};

/* Take `bytes` from the budget. false: it has less left, and nothing was taken. */
bool gv_mem_budget_take(struct gv_mem_budget *budget, size_t bytes);
void gv_mem_budget_give(struct gv_mem_budget *budget, size_t bytes);

/* Allocate zeroed memory and count it in the budget; large sizes are rounded up to whole pages.
 * NULL: the budget or the heap refused. Free it with the same `bytes`. */
void *gv_mem_budget_new(struct gv_mem_budget *budget, size_t bytes);
/* Give back the last `piece` bytes of memory that is at least twice as large; `piece` is a multiple
 * of 64 KiB. Returns how many bytes are left, which are then freed like all memory. */
size_t gv_mem_budget_free_end(struct gv_mem_budget *budget, void *memory, size_t bytes,
                              size_t piece);
void gv_mem_budget_free(struct gv_mem_budget *budget, void *memory, size_t bytes);

struct gv_slabs {
    struct gv_mem_budget *budget;              /* borrowed */
    struct gv_list with_room[GV_SLAB_CLASSES]; /* chunks with a free array, by size class */
    struct gv_list full[GV_SLAB_CLASSES];      /* chunks without one */
    struct gv_list slabs;                      /* all slabs */
    struct gv_list cold_slabs;                 /* slabs with free chunks that have no memory */
    struct gv_list warm_chunks;                /* free chunks that have memory */
    uint32_t warm_count;
    uint32_t chunk_count; /* chunks that have memory */
    size_t bytes;         /* in all slabs and large arrays */
};

void gv_slabs_init(struct gv_slabs *slabs, struct gv_mem_budget *budget);
/* Free all slabs, with the arrays that are still in use. Large arrays must have been given back. */
void gv_slabs_deinit(struct gv_slabs *slabs);

/* The real size of an array that is taken for `words` words; at least 1. */
uint32_t gv_slabs_room(uint32_t words);

/* Allocate an array of gv_slabs_room(words) words, not zeroed. NULL: the budget or the heap
 * refused. */
uint64_t *gv_slabs_take(struct gv_slabs *slabs, uint32_t words);
/* Free an array that was taken for `words` words, or for gv_slabs_room(words). */
void gv_slabs_give(struct gv_slabs *slabs, uint64_t *array, uint32_t words);

#endif
