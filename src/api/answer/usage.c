/* usage.c - see usage.h. */
#include "grapevine/api/usage.h"

void gv_usage_feed(struct gv_usage *usage, enum gv_api api, struct gv_slice bytes)
{
    struct gv_scan_part part;
    usage->piece_count += 1;
    while (gv_scan_next(&usage->scan, gv_api_get(api)->usage, &bytes, &part)) {
        for (size_t i = 0; i < part.bytes.len && usage->number < UINT32_MAX; i++) {
            usage->number = usage->number * 10 + (uint64_t)(part.bytes.data[i] - '0');
        }
        if (part.is_last) {
            usage->found[part.name] = true;
            usage->tokens[part.name] = usage->number;
            usage->number = 0;
        }
    }
}
