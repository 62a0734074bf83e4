/*
 * fuzz_sse.c - server-sent events: the same events however the input is split.
 */
#include "driver.h"
#include "grapevine/api/sse.h"
#include "grapevine/base/assert.h"

#define TRACE_BYTES_MAX ((size_t)4 << 20)

static enum gv_err on_event(void *owner, struct gv_slice event)
{
    struct gv_slice data = gv_sse_data(event);
    GV_ASSERT(gv_sse_whole_bytes(event, 0) == event.len);
    GV_ASSERT(gv_buf_append_format(owner, "[%zu %zu]", event.len, data.len) == GV_OK);
    return gv_buf_append(owner, data);
}

/* Parse everything in pieces of `step` bytes. */
static void watch(struct gv_slice bytes, size_t step, struct gv_buf *trace)
{
    struct gv_sse sse;
    gv_buf_init(trace, GV_MEM_GENERAL, TRACE_BYTES_MAX);
    gv_sse_init(&sse, bytes.len);
    for (size_t at = 0; at < bytes.len; at += step) {
        size_t take = step < bytes.len - at ? step : bytes.len - at;
        GV_ASSERT(gv_sse_feed(&sse, gv_slice_of(bytes.data + at, take), on_event, trace) == GV_OK);
    }
    GV_ASSERT(gv_buf_append(trace, gv_buf_slice(&sse.pending)) == GV_OK);
    gv_sse_deinit(&sse);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct gv_slice bytes = gv_slice_of(data, size);
    struct gv_buf whole;
    watch(bytes, size == 0 ? 1 : size, &whole);
    size_t steps[] = {1, 2, size == 0 ? 1 : 3u + data[0] % 29u};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct gv_buf cut;
        watch(bytes, steps[i], &cut);
        GV_ASSERT(gv_slice_equal(gv_buf_slice(&whole), gv_buf_slice(&cut)));
        gv_buf_deinit(&cut);
    }
    gv_buf_deinit(&whole);
    return 0;
}
