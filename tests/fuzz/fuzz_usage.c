/* fuzz_usage.c - on every route, the input has the same token counts however it is split. */
#include "driver.h"
#include "grapevine/api/usage.h"
#include "grapevine/base/assert.h"

/* Every event is walked, whether or not the input is JSON. */
static struct gv_usage count(struct gv_usage_format format, struct gv_slice all, size_t step)
{
    struct gv_usage usage = {.piece_count = 0};
    format.is_under_usage = false;
    for (size_t at = 0; at < all.len; at += step) {
        size_t len = step < all.len - at ? step : all.len - at;
        gv_usage_feed(&usage, &format, gv_slice_of(all.data + at, len));
    }
    GV_ASSERT(usage.counted_events <= usage.event_count);
    return usage;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gv_slice bytes = gv_slice_of(data, size);
    const struct gv_usage_format *last = NULL;
    for (int api = 0; api < GV_API_COUNT && size > 0; api++) {
        for (const struct gv_api_path *row = gv_api_specs[api]->paths; row->path != NULL; row++) {
            if (row->usage == NULL || row->usage == last) {
                continue;
            }
            last = row->usage;
            struct gv_usage whole = count(*last, bytes, size);
            struct gv_usage cut = count(*last, bytes, 1u + data[size - 1] % 7u);
            GV_ASSERT(memcmp(whole.tokens, cut.tokens, sizeof cut.tokens) == 0);
            GV_ASSERT(whole.event_count == cut.event_count);
        }
    }
    return 0;
}
