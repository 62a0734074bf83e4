/* flood.c - see flood.h. */
#include "http/h2/flood.h"

#include "grapevine/base/assert.h"

void gv_flood_init(struct gv_flood *flood, uint32_t resets_max, size_t head_bytes)
{
    GV_ASSERT(resets_max > 0 && head_bytes > 0);
    *flood = (struct gv_flood){
        .resets_max = resets_max,
        .head_bytes_max = head_bytes * GV_FLOOD_HEAD_FACTOR,
    };
}

enum gv_h2_end gv_flood_add_reset(struct gv_flood *flood)
{
    flood->resets += 1;
    return flood->resets > flood->resets_max ? GV_H2_END_RESETS : GV_H2_END_NONE;
}

static enum gv_h2_end add_control(struct gv_flood *flood)
{
    flood->control += 1;
    return flood->control > GV_FLOOD_CONTROL_MAX ? GV_H2_END_CONTROL : GV_H2_END_NONE;
}

static enum gv_h2_end add_empty(struct gv_flood *flood)
{
    flood->empty += 1;
    return flood->empty > GV_FLOOD_EMPTY_MAX ? GV_H2_END_EMPTY : GV_H2_END_NONE;
}

static enum gv_h2_end add_head(struct gv_flood *flood, size_t bytes, bool is_first)
{
    flood->head_bytes = (is_first ? 0 : flood->head_bytes) + bytes + GV_FRAME_HEADER_BYTES;
    if (flood->head_bytes > flood->head_bytes_max) {
        return GV_H2_END_HEAD;
    }
    return bytes == 0 ? add_empty(flood) : GV_H2_END_NONE;
}

void gv_flood_set_time(struct gv_flood *flood, uint64_t now_ms)
{
    if (now_ms - flood->period_from_ms >= GV_H2_PERIOD_MS) {
        flood->period_from_ms = now_ms;
        flood->resets = 0;
        flood->control = 0;
        flood->empty = 0;
    }
}

enum gv_h2_end gv_flood_add(struct gv_flood *flood, const struct gv_frame *frame)
{
    switch (frame->type) {
    case GV_FRAME_DATA:
        return frame->bytes == 0 && !frame->ends_stream ? add_empty(flood) : GV_H2_END_NONE;
    case GV_FRAME_HEADERS:
        return add_head(flood, frame->bytes, true);
    case GV_FRAME_CONTINUATION:
        return add_head(flood, frame->bytes, false);
    case GV_FRAME_RST_STREAM:
        return gv_flood_add_reset(flood);
    case GV_FRAME_WINDOW_UPDATE: /* one for each piece of an answer that the client has read */
        return GV_H2_END_NONE;
    default:
        return add_control(flood);
    }
}
