/*
 * watermark.h - for each worker in one trie: its eviction watermark, and how many blocks it holds.
 *
 * An entry is live while its stamp is above the watermark of its worker, and a watermark only
 * rises. That is the only way in which entries are evicted.
 *
 * Each worker also has a histogram of its live blocks by stamp, so that the watermark that keeps
 * the newest n blocks is found without a walk over the trie. The histogram has a fixed number of
 * slots of 2^shift seconds, and the slots become wider when the stamps spread. A proposed watermark
 * is always the last second of a slot, so nodes propose equal ones.
 *
 * Entries that exceed a worker's capacity by less than a certain share stay as ghosts. Their limit
 * may fall again. It follows from capacity and histogram, so nodes need not exchange it. The same
 * holds for the limits between the tiers of a cache.
 *
 * Memory comes from the byte budget of the tries. The trie's lock guards everything except the
 * array of watermarks, which matches read without a lock.
 */
#ifndef GV_ROUTING_WATERMARK_H
#define GV_ROUTING_WATERMARK_H

#include "grapevine/base/err.h"
#include "grapevine/routing/estimation/cache_tiers.h"
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define GV_WATERMARK_SLOTS 128 /* slots of a histogram */

#define GV_WATERMARK_PAST_S 5 /* minimum time between two entries of gv_watermark.past */

struct gv_mem_budget;
struct gv_limbo;

/* An earlier watermark. What is below `stamp` has been dead since `at_s` at the latest. */
struct gv_watermark_past {
    uint32_t stamp;
    uint32_t at_s; /* wall clock as a stamp */
};

struct gv_watermark {
    uint32_t own;         /* the worker's watermark for this key */
    uint32_t all;         /* the worker's watermark for all keys ("*") */
    uint32_t ghosts_upto; /* live entries up to this stamp are ghosts; 0: none are */
    uint32_t raised_at_s; /* wall clock as a stamp, when the higher of the two last rose */
    struct gv_watermark_past past[2]; /* newest first; see gv_watermarks_at() */
    uint32_t base;   /* number of the first slot, which begins at stamp base << shift */
    uint32_t shift;  /* a slot covers 2^shift seconds */
    uint32_t first;  /* the first used slot; `end` if there is none */
    uint32_t end;    /* all slots from here on are 0 */
    uint32_t newest; /* no live block has a higher stamp */
    uint32_t oldest; /* blocks in the first used slot; most evictions need no other */
    uint64_t live;   /* live blocks: the sum of all slots */
    uint32_t *slots; /* owned; NULL until the worker holds something */
    uint32_t offloaded_upto[GV_TIER_DISK]; /* entries up to this stamp have left the tier */
};

/* A dense copy of the stamps above which a worker's entries count, which matches read without a
 * lock. Each level is an array by worker index. The level of a tier is for entries in it or nearer
 * to the device; the last one is for all live entries, so it has the watermarks themselves. */
#define GV_WATERMARK_GHOSTS GV_TIER_COUNT
#define GV_WATERMARK_LEVELS (GV_TIER_COUNT + 1)
struct gv_watermark_array {
    uint32_t room;
    _Atomic uint32_t stamps[]; /* `room` for each level; 0: no watermark */
};

struct gv_watermarks {
    struct gv_watermark_array *_Atomic array; /* owned; NULL until there is a row */
    struct gv_mem_budget *budget;             /* borrowed */
    struct gv_limbo *limbo;     /* borrowed; replaced arrays wait there for readers to leave */
    struct gv_watermark **rows; /* owned; by worker index; NULL: nothing is known of the worker */
    uint32_t room;
    uint64_t live; /* live blocks of all workers */
};

void gv_watermarks_init(struct gv_watermarks *watermarks, struct gv_mem_budget *budget,
                        struct gv_limbo *limbo);
void gv_watermarks_deinit(struct gv_watermarks *watermarks);

/** The row of `worker`. NULL: nothing is known of it. */
const struct gv_watermark *gv_watermarks_find(const struct gv_watermarks *watermarks,
                                              uint32_t worker);

/** The watermark of `worker`: an entry is live if its stamp is above it. */
uint32_t gv_watermarks_of(const struct gv_watermarks *watermarks, uint32_t worker);

/** The same for readers without the lock. They get the array once and then look up many workers. */
static inline const struct gv_watermark_array *
gv_watermarks_array(const struct gv_watermarks *watermarks)
{
    return atomic_load_explicit(&watermarks->array, memory_order_acquire);
}
static inline uint32_t gv_watermark_array_at(const struct gv_watermark_array *array,
                                             uint32_t worker, uint32_t level)
{
    return array != NULL && worker < array->room
               ? atomic_load_explicit(&array->stamps[level * array->room + worker],
                                      memory_order_relaxed)
               : 0;
}
static inline uint32_t gv_watermark_array_get(const struct gv_watermark_array *array,
                                              uint32_t worker)
{
    return gv_watermark_array_at(array, worker, GV_TIER_DISK);
}

/** The highest watermark that was in force at `since_s`, as far as is known. Entries below it have
 * been dead since then. Earlier watermarks are kept for this, because under load a watermark can
 * rise every second. */
uint32_t gv_watermarks_at(const struct gv_watermarks *watermarks, uint32_t worker,
                          uint32_t since_s);

/** Make sure that `worker` has a row with a histogram. Errors: GV_EFULL no budget, or no memory. */
GV_MUST_USE enum gv_err gv_watermarks_open(struct gv_watermarks *watermarks, uint32_t worker);

/** Count `count` blocks of `worker` with `stamp`. Dead ones are ignored. gv_watermarks_open() came
 * before. */
void gv_watermarks_add(struct gv_watermarks *watermarks, uint32_t worker, uint32_t stamp,
                       uint32_t count);
/** Undo gv_watermarks_add() for blocks whose stamp has changed. */
void gv_watermarks_remove(struct gv_watermarks *watermarks, uint32_t worker, uint32_t stamp,
                          uint32_t count);

/**
 * Raise the worker's watermark for this key, or (`for_all`) for all keys. `*recount` is set if the
 * watermark is inside of a slot, or if the slots could be much narrower. The caller must then
 * rebuild the histogram: gv_watermarks_clear(), and gv_watermarks_add() for everything that the
 * worker holds. Errors: GV_EFULL.
 */
GV_MUST_USE enum gv_err gv_watermarks_raise(struct gv_watermarks *watermarks, uint32_t worker,
                                            uint32_t stamp, bool for_all, uint32_t now_s,
                                            bool *recount);
void gv_watermarks_clear(struct gv_watermarks *watermarks, uint32_t worker);

/**
 * Find the lowest watermark that leaves at most `keep` live blocks, but not above `newest`. false:
 * the worker holds no more than that, or everything it holds is newer.
 */
bool gv_watermarks_cut_below(const struct gv_watermarks *watermarks, uint32_t worker, uint64_t keep,
                             uint32_t newest, uint32_t *stamp);

/**
 * Find the watermark that leaves the number of live blocks nearest to `keep`, but not above
 * `newest`. false: the worker holds no more than `keep`, or to evict nothing comes nearest.
 *
 * All blocks of a prompt have the same stamp and are evicted together, whereas an engine evicts the
 * oldest prompt block by block. Strictly at most `keep` blocks would therefore evict half a prompt
 * too much on average.
 */
bool gv_watermarks_cut_near(const struct gv_watermarks *watermarks, uint32_t worker, uint64_t keep,
                            uint32_t newest, uint32_t *stamp);

/**
 * Find the watermark that evicts what is not newer than `newest`, as far as whole slots go. false:
 * there is nothing. So eviction never needs a recount.
 */
bool gv_watermarks_cut_at(const struct gv_watermarks *watermarks, uint32_t worker, uint32_t newest,
                          uint32_t *stamp);

/** Set the limits between a worker's tiers; entries above `newest` stay on the device. It must have
 * a row. */
void gv_watermarks_set_tiers(struct gv_watermarks *watermarks, uint32_t worker,
                             struct gv_tier_ends ends, uint32_t newest);

/** Set up to which stamp a worker's entries are ghosts. It must have a row. */
void gv_watermarks_set_ghosts(struct gv_watermarks *watermarks, uint32_t worker, uint32_t upto);

/** Count the live blocks with a stamp above `stamp`. If it is inside of a slot, half of that slot
 * is counted. */
uint64_t gv_watermark_newer(const struct gv_watermark *row, uint32_t stamp);

/** Count the live blocks in the histogram slots that are newer than the slot of `stamp`. `*same`
 * gets the count of that slot itself. */
uint64_t gv_watermark_split(const struct gv_watermark *row, uint32_t stamp, uint64_t *same);

/** An upper bound for the stamps of the worker's live blocks: the end of the last used slot. 0:
 * there is none. */
uint32_t gv_watermarks_newest(const struct gv_watermarks *watermarks, uint32_t worker);

#endif
