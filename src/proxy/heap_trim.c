/* heap_trim.c - see heap_trim.h. */
#include "proxy/heap_trim.h"

bool gv_heap_trim_is_due(struct gv_heap_trim *trim, size_t used_bytes, uint64_t now_ms)
{
    if (used_bytes > trim->peak_bytes) {
        trim->peak_bytes = used_bytes;
    }
    size_t drop = trim->peak_bytes - used_bytes;
    bool is_halved = drop >= GV_HEAP_TRIM_HALVED_BYTES && drop >= used_bytes;
    if (drop < GV_HEAP_TRIM_BYTES && !is_halved) {
        trim->low_since_ms = 0;
        return false;
    }
    if (trim->low_since_ms == 0) {
        trim->low_since_ms = now_ms;
    }
    if (now_ms - trim->low_since_ms < GV_HEAP_TRIM_AFTER_MS) {
        return false;
    }
    *trim = (struct gv_heap_trim){.peak_bytes = used_bytes};
    return true;
}
