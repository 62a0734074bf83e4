/*
 * heap_trim.h - when to give free memory back to the system after a peak of load.
 *
 * The C library keeps the memory of ended requests, because a few live pieces lie between them.
 * Giving it back takes milliseconds, in which loops may have to wait, so it is done only when much
 * less has been in use for a while.
 *
 *     used
 *       |   /\ peak
 *       |  /  \___  at least GV_HEAP_TRIM_BYTES lower, or halved, for GV_HEAP_TRIM_AFTER_MS: due
 *       | /
 *       +---------- time
 *
 * Pure. Only the first proxy of the process trims the heap.
 */
#ifndef GV_PROXY_HEAP_TRIM_H
#define GV_PROXY_HEAP_TRIM_H

#include <stddef.h>
#include <stdint.h>

#define GV_HEAP_TRIM_BYTES        (16u * 1024 * 1024)
#define GV_HEAP_TRIM_HALVED_BYTES (1024u * 1024) /* a smaller half is not worth it */
#define GV_HEAP_TRIM_AFTER_MS     5000u

struct gv_heap_trim {
    size_t peak_bytes;     /* since the last time it was due */
    uint64_t low_since_ms; /* 0: it is not much less than at the peak */
};

/** `used_bytes` are in use at `now_ms`, which is not 0. Is it time to give back what is free? */
bool gv_heap_trim_is_due(struct gv_heap_trim *trim, size_t used_bytes, uint64_t now_ms);

#endif
