/*
 * fuzz_merge.c - joining the responses of prefill and decode, which a NUL separates in the input:
 * valid JSON stays valid, and the result does not depend on how it is split.
 */
#include "driver.h"
#include "grapevine/api/merge.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/splice.h"

static void join(struct gv_slice prefill, struct gv_slice decode, size_t step, struct gv_buf *out)
{
    struct gv_merge merge;
    gv_merge_init(&merge);
    gv_buf_init(out, GV_MEM_GENERAL, SIZE_MAX / 2);
    merge.stream = gv_slice_starts_with(decode, "data:");
    merge.echoes = true;
    gv_merge_prefill(&merge, prefill);
    gv_merge_prefill_end(&merge);
    for (size_t at = 0; at < decode.len; at += step) {
        size_t take = step < decode.len - at ? step : decode.len - at;
        GV_ASSERT(gv_merge_feed(&merge, gv_slice_of(decode.data + at, take), out) == GV_OK);
    }
    GV_ASSERT(gv_merge_end(&merge, out) == GV_OK);
    gv_merge_deinit(&merge);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *nul = size > 0 ? memchr(data, '\0', size) : NULL;
    if (nul == NULL || nul == data + size - 1) {
        return 0;
    }
    struct gv_slice prefill = gv_slice_of(data, (size_t)(nul - data));
    struct gv_slice decode = gv_slice_of(nul + 1, size - prefill.len - 1);
    struct gv_buf whole;
    struct gv_buf cut;
    join(prefill, decode, size, &whole);
    join(prefill, decode, 3, &cut);
    GV_ASSERT(whole.data != NULL && cut.data != NULL);
    GV_ASSERT(gv_slice_equal(gv_buf_slice(&whole), gv_buf_slice(&cut)));
    GV_ASSERT(gv_splice_error(decode) != SIZE_MAX ||
              gv_splice_error(gv_buf_slice(&whole)) == SIZE_MAX);
    gv_buf_deinit(&whole);
    gv_buf_deinit(&cut);
    return 0;
}
