/*
 * fuzz_kv_events.c - batches of KV cache events: whatever an engine sends, the table of its blocks
 * stays within its limit and consistent.
 */
#include "driver.h"
#include "grapevine/base/assert.h"
#include "kvevents/kv_blocks.h"

#define BLOCKS_MAX 64

struct run {
    struct gv_kv_blocks blocks;
    uint32_t now_s;
    uint32_t event_count;
};

static void on_event(void *owner, const struct gv_kv_event *event)
{
    struct run *run = owner;
    GV_ASSERT(event->count <= GV_KV_HASHES_MAX && event->medium < GV_TIER_COUNT);
    for (uint32_t i = 0; i < event->count; i++) {
        GV_ASSERT(event->hashes[i] != 0);
    }
    run->event_count += 1;
    gv_kv_blocks_apply(&run->blocks, event, run->now_s);
    GV_ASSERT(run->blocks.count <= BLOCKS_MAX);
}

/* The input is one batch, which comes three times. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct run run = {.now_s = 1000};
    uint32_t stamp;
    gv_kv_blocks_init(&run.blocks);
    run.blocks.max = BLOCKS_MAX;
    for (int i = 0; i < 3; i++) {
        struct gv_kv_batch batch;
        uint32_t before = run.event_count;
        gv_kv_blocks_begin(&run.blocks);
        enum gv_err err = gv_kv_decode(gv_slice_of(data, size), on_event, &run, &batch);
        GV_ASSERT(err == GV_OK || err == GV_EINVAL);
        GV_ASSERT(run.event_count - before <= size); /* each takes a byte or more */
        run.now_s += 10;
    }
    if (gv_kv_blocks_watermark(&run.blocks, &stamp)) {
        GV_ASSERT(stamp >= 1000 && stamp < run.now_s);
    }
    gv_kv_blocks_clear(&run.blocks);
    GV_ASSERT(gv_kv_blocks_tokens(&run.blocks, GV_TIER_DEVICE) == 0);
    gv_kv_blocks_deinit(&run.blocks);
    return 0;
}
