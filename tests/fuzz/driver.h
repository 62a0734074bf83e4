/* driver.h - what the fuzz drivers share. */
#ifndef GV_TESTS_FUZZ_DRIVER_H
#define GV_TESTS_FUZZ_DRIVER_H

#include "grapevine/base/slice.h"
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/** Take the bytes up to the next '|' from an input that has several parts. */
static inline struct gv_slice next_part(struct gv_slice *rest)
{
    const uint8_t *bar = memchr(rest->data, '|', rest->len);
    struct gv_slice part =
        gv_slice_of(rest->data, bar != NULL ? (size_t)(bar - rest->data) : rest->len);
    size_t used = part.len + (bar != NULL ? 1 : 0);
    *rest = gv_slice_of(rest->data + used, rest->len - used);
    return part;
}

#endif
