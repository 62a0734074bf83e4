/*
 * epoch.h - epoch-based reclamation (Fraser 2004): memory that lock-free readers may use is not
 * freed before they have left.
 *
 * A writer publishes a change by one pointer or one word. The memory that it replaced goes to a
 * limbo list with the current epoch. The epoch may advance when no reader is left from the previous
 * one, so memory that was retired in epoch e can be freed in epoch e + 2. It stays counted in the
 * budget until then.
 *
 * Readers enter and leave by changing a counter. The counters are striped: each of the first
 * threads of the process has a stripe of its own, which only it writes, so it needs a store and no
 * atomic addition. All later threads share the last stripe. In both cases the count is visible
 * before the reader checks the epoch again (sequentially consistent), and is taken back after its
 * last read (release), which the writer that sees the zero acquires.
 *
 * Private to routing. All tries of a node share the epochs; each trie has a limbo list, guarded by
 * its lock.
 */
#ifndef GV_ROUTING_EPOCH_H
#define GV_ROUTING_EPOCH_H

#include "grapevine/base/err.h"
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define GV_EPOCHS_STRIPES 16u /* all except the last one belong to a single thread */

struct gv_slabs;
struct gv_mem_budget;

struct gv_epochs_stripe {
    _Atomic uint32_t
        inside[2];      /* readers inside, by the parity of the epoch in which they entered */
    uint8_t apart[120]; /* padding: a cache line is written by one thread */
};

struct gv_epochs {
    _Atomic uint64_t epoch;
    uint8_t apart[120];
    struct gv_epochs_stripe stripes[GV_EPOCHS_STRIPES];
};

/* The number of the calling thread: 0 and up, in the order in which threads first ask. */
uint32_t gv_thread_number(void);

/* Start reading. Never waits for a writer. Pass the result to gv_epochs_leave() on the same thread.
 */
uint32_t gv_epochs_enter(struct gv_epochs *epochs);
void gv_epochs_leave(struct gv_epochs *epochs, uint32_t token);

/* Wait until all readers that are inside now have left. Rarely used, because the caller blocks. */
void gv_epochs_wait(struct gv_epochs *epochs);

struct gv_limbo_item {
    void *memory;
    size_t bytes;
    uint64_t epoch; /* the memory was unlinked in this epoch or an earlier one */
    uint32_t words; /* the memory is an array of `slabs` of this size; 0: it is `bytes` from the
                       budget's heap */
};

struct gv_limbo {
    struct gv_epochs *epochs;     /* borrowed */
    struct gv_slabs *slabs;       /* borrowed */
    struct gv_mem_budget *budget; /* borrowed */
    struct gv_limbo_item *items;  /* owned; a ring buffer */
    uint32_t room;
    uint32_t first;
    uint32_t count;
    uint32_t undated; /* the newest items, whose epoch is not set yet */
};

/* Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_limbo_init(struct gv_limbo *limbo, struct gv_epochs *epochs,
                                      struct gv_slabs *slabs, struct gv_mem_budget *budget);
/* Free everything. There must be no readers. */
void gv_limbo_deinit(struct gv_limbo *limbo);

/* Retire memory that new readers can no longer reach. It is freed when the readers inside have
 * left. */
void gv_limbo_put(struct gv_limbo *limbo, void *memory, size_t bytes);
void gv_limbo_put_array(struct gv_limbo *limbo, uint64_t *array, uint32_t words);

/* Free what can be freed now. Called at the end of every write. */
void gv_limbo_settle(struct gv_limbo *limbo);

#endif
