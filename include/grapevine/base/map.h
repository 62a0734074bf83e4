/*
 * map.h - a hash table from byte strings to pointers.
 *
 * Keys may come from untrusted peers, so they are hashed by SipHash-2-4 (Aumasson and Bernstein,
 * 2012) with a random secret that the caller passes in. Keys are copied, values are borrowed.
 * One thread.
 */
#ifndef GV_BASE_MAP_H
#define GV_BASE_MAP_H

#include "grapevine/base/err.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/slice.h"

struct gv_map_slot;

struct gv_map {
    struct gv_map_slot *slots; /* owned */
    size_t room;               /* slots allocated: a power of two, or 0 */
    size_t count;              /* keys held */
    size_t dead_count;         /* tombstones: slots whose key was removed */
    size_t max_count;          /* limit on count */
    uint64_t secret[2];        /* the hash key */
    enum gv_mem_kind kind;
};

/**
 * Make an empty map for at most `max_count` keys. `secret` is copied; NULL selects a fixed one, for
 * tests.
 */
void gv_map_init(struct gv_map *map, enum gv_mem_kind kind, size_t max_count,
                 const uint64_t secret[2]);

/** Free the keys and the table. The values still belong to the caller. */
void gv_map_deinit(struct gv_map *map);

/** As gv_map_deinit(), but also free each value, which is one allocation of the kind `kind`. */
void gv_map_deinit_with_values(struct gv_map *map, enum gv_mem_kind kind);

/** The value of `key`, or NULL. */
void *gv_map_find(const struct gv_map *map, struct gv_slice key);

/**
 * Set `key` to `value`, which must not be NULL. An existing value is replaced.
 * Errors: GV_EFULL the map has max_count keys; GV_ENOMEM. Nothing changed then.
 */
GV_MUST_USE enum gv_err gv_map_put(struct gv_map *map, struct gv_slice key, void *value);

/** Remove `key` and return its value, or NULL when the map does not have it. */
void *gv_map_take(struct gv_map *map, struct gv_slice key);

/**
 * Give back the memory of a table that is mostly empty. gv_map_take() does not, since it may be
 * called in an iteration; this may not. Without memory for a smaller table nothing changes.
 */
void gv_map_shrink(struct gv_map *map);

/**
 * Iterate in no particular order: start with `*cursor` = 0 and call until it returns false. No key
 * may be added in the meantime; the current key may be removed.
 */
bool gv_map_next(const struct gv_map *map, size_t *cursor, struct gv_slice *key, void **value);

/** Like gv_map_next(), but return only the value; NULL at the end. No value may be NULL. */
void *gv_map_next_value(const struct gv_map *map, size_t *cursor);

/** The SipHash-2-4 of `bytes` under `secret`. */
uint64_t gv_siphash(const uint64_t secret[2], struct gv_slice bytes);

#endif
