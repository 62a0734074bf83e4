/*
 * array.h - sorted arrays. The caller has the memory and the count. Pure.
 */
#ifndef GV_BASE_ARRAY_H
#define GV_BASE_ARRAY_H

#include <stdint.h>
#include <string.h>

/** Below, at or above 0 when the item at `item` comes before `key`, has it, or comes after it. */
typedef int (*gv_array_compare_fn)(const void *item, const void *key);

/** Binary search in items whose keys ascend: the index of `key`, or the index that it would have.
 * Inline, so that `compare` is, too. */
static inline uint32_t gv_array_search(const void *items, uint32_t count, size_t item_bytes,
                                       gv_array_compare_fn compare, const void *key, bool *found)
{
    uint32_t low = 0, high = count;
    *found = false;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int order = compare((const char *)items + middle * item_bytes, key);
        if (order == 0) {
            *found = true;
            return middle;
        }
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/** Insert a copy of `item` at index `at`. There must be room for it. */
static inline void gv_array_insert(void *items, uint32_t *count, size_t item_bytes, uint32_t at,
                                   const void *item)
{
    char *place = (char *)items + at * item_bytes;
    memmove(place + item_bytes, place, (*count - at) * item_bytes);
    memcpy(place, item, item_bytes);
    *count += 1;
}

static inline void gv_array_remove(void *items, uint32_t *count, size_t item_bytes, uint32_t at)
{
    char *place = (char *)items + at * item_bytes;
    *count -= 1;
    memmove(place, place + item_bytes, (*count - at) * item_bytes);
}

#endif
