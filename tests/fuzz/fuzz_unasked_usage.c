/*
 * fuzz_unasked_usage.c - as a stream, the input gives the client the same bytes however it is
 * split. As a request that is JSON, it still is that when it asks for the counts.
 */
#include "driver.h"
#include "grapevine/api/unasked_usage.h"
#include "grapevine/http/splice.h"

static void pass(struct gv_slice all, size_t step, struct gv_buf *got)
{
    struct gv_unasked_usage unasked;
    gv_buf_init(got, GV_MEM_GENERAL, SIZE_MAX / 2);
    gv_unasked_usage_init(&unasked, all.len % 2 ? GV_API_CHAT : GV_API_COMPLETIONS,
                          all.len % 4 < 2);
    for (size_t at = 0; at < all.len; at += step) {
        bool is_last = step >= all.len - at;
        struct gv_slice bytes = gv_slice_of(all.data + at, is_last ? all.len - at : step);
        enum gv_unasked_keeping keeping =
            is_last ? GV_UNASKED_KEEP_NOTHING : GV_UNASKED_KEEP_FINISH;
        GV_ASSERT(gv_unasked_usage_feed(&unasked, &bytes, keeping) == GV_OK);
        GV_ASSERT(gv_buf_append(got, bytes) == GV_OK);
    }
    GV_ASSERT(gv_unasked_usage_is_empty(&unasked));
    gv_unasked_usage_deinit(&unasked);
}

static void ask(struct gv_slice text)
{
    struct gv_buf body;
    struct gv_buf options;
    struct gv_slice value;
    gv_buf_init(&body, GV_MEM_GENERAL, text.len);
    gv_buf_init(&options, GV_MEM_GENERAL, text.len);
    GV_ASSERT(gv_buf_append(&body, text) == GV_OK);
    GV_ASSERT(gv_stream_options_take(&body, &options) == GV_OK);
    enum gv_err err = gv_stream_options_put_asking(&body, gv_buf_slice(&options), text.len % 2);
    if (text.data[0] == '{' && gv_splice_error(text) == SIZE_MAX) {
        GV_ASSERT(err == GV_OK && gv_splice_find(gv_buf_slice(&body), "stream_options", &value));
        GV_ASSERT(gv_splice_find(value, "include_usage", &value) && gv_slice_is(value, "true"));
    }
    gv_buf_deinit(&body);
    gv_buf_deinit(&options);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct gv_slice bytes = gv_slice_of(data, size);
    struct gv_buf whole;
    pass(bytes, size, &whole);
    size_t steps[] = {1, 2u + data[size - 1] % 61u};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct gv_buf cut;
        pass(bytes, steps[i], &cut);
        GV_ASSERT(gv_slice_equal(gv_buf_slice(&whole), gv_buf_slice(&cut)));
        gv_buf_deinit(&cut);
    }
    gv_buf_deinit(&whole);
    ask(bytes);
    return 0;
}
