/* slices.h - operations on bytes and slices that the JSON scanners of this layer share. Pure. */
#ifndef GV_API_SLICES_H
#define GV_API_SLICES_H

#include "grapevine/base/slice.h"

static inline bool gv_is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

/** Remove the first `count` bytes from `*bytes`, which must have that many. */
static inline void gv_slice_skip(struct gv_slice *bytes, size_t count)
{
    *bytes = gv_slice_of(bytes->data + count, bytes->len - count);
}

/** Return the bytes from `from` up to, but not including, `to`. */
static inline struct gv_slice gv_slice_between(const uint8_t *from, const uint8_t *to)
{
    return gv_slice_of(from, (size_t)(to - from));
}

#endif
