/* resumed_blocks.c - see resumed_blocks.h. */
#include "api/continuation/resumed_blocks.h"

#include "api/continuation/resumed_output.h"

enum gv_err gv_resumed_blocks_init(struct gv_resumed_blocks *blocks,
                                   const struct gv_transcript *transcript)
{
    const struct gv_open_block *open = &transcript->block;
    *blocks = (struct gv_resumed_blocks){.open_kind = open->output,
                                         .open_index = open->index,
                                         .next_index = transcript->block_count,
                                         .next_number = transcript->next_number,
                                         .max_tokens = transcript->max_tokens};
    struct gv_buf *const bufs[] = {&blocks->open_events, &blocks->open_output, &blocks->opening,
                                   &blocks->closing, &blocks->items};
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        gv_buf_init(bufs[i], GV_MEM_BUFFER, SIZE_MAX / 2);
    }
    /* Only this buffer can grow without any output, so it needs a limit of its own. */
    blocks->opening.max_bytes = transcript->text.max_bytes;
    enum gv_err err = gv_buf_append(&blocks->items, gv_buf_slice(&transcript->items));
    if (err != GV_OK || open->output == GV_OUTPUT_NONE) {
        return err;
    }
    struct gv_slice all =
        gv_buf_slice(open->output == GV_OUTPUT_TEXT ? &transcript->text : &transcript->reasoning);
    if (all.len > open->from_bytes) {
        err = gv_buf_append(&blocks->open_output,
                            gv_slice_of(all.data + open->from_bytes, all.len - open->from_bytes));
    }
    return err == GV_OK ? gv_buf_append(&blocks->open_events, gv_buf_slice(&open->events)) : err;
}

void gv_resumed_blocks_deinit(struct gv_resumed_blocks *blocks)
{
    gv_buf_deinit(&blocks->open_events);
    gv_buf_deinit(&blocks->open_output);
    gv_buf_deinit(&blocks->opening);
    gv_buf_deinit(&blocks->closing);
    gv_buf_deinit(&blocks->items);
}

bool gv_resumed_blocks_find(const struct gv_resumed_stream *resumed, enum gv_block_step step,
                            struct gv_slice *bytes, struct gv_stream_event *event)
{
    for (struct gv_slice rest = gv_buf_slice(&resumed->blocks.open_events);
         gv_sse_next(&rest, bytes);) {
        if (gv_stream_event_read(resumed->format, *bytes, event) && event->step == step) {
            return true;
        }
    }
    return false;
}

/* ---- writing ---- */

static struct gv_slice output_of(const struct gv_stream_event *event)
{
    return event->output == GV_OUTPUT_TEXT ? event->text : event->reasoning;
}

/* Keep the block that the event `written` closes, because the FINAL event must list all blocks as
 * the client received them. */
static enum gv_err keep_item(struct gv_resumed_stream *resumed, struct gv_slice written)
{
    struct gv_buf *items = &resumed->blocks.items;
    struct gv_stream_event event;
    (void)gv_stream_event_read(resumed->format, written, &event);
    const struct gv_slice parts[] = {gv_slice_text(items->len > 0 ? "," : ""), event.item};
    return event.item.len > 0 ? gv_splice_append(parts, 2, items) : GV_OK;
}

/* Append the event with `edits`, the client's block `index`, and the next sequence number. */
static enum gv_err write_event(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                               const struct gv_stream_event *event, uint64_t index,
                               struct gv_edits *edits, struct gv_buf *out)
{
    size_t from = out->len;
    gv_edits_replace_number(edits, event->index, index);
    gv_edits_replace_number(edits, event->number, resumed->blocks.next_number++);
    gv_resumed_output_rename_call(resumed, event->call.id, edits);
    enum gv_err err = gv_edits_write(edits, bytes, out);
    if (err != GV_OK || event->step != GV_STEP_CLOSE) {
        return err;
    }
    return keep_item(resumed, gv_slice_of(gv_buf_slice(out).data + from, out->len - from));
}

enum gv_err gv_resumed_blocks_write(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                                    struct gv_buf *out)
{
    struct gv_stream_event event;
    (void)gv_stream_event_read(resumed->format, bytes, &event);
    return write_event(resumed, bytes, &event, resumed->blocks.open_index,
                       &(struct gv_edits){.count = 0}, out);
}

static enum gv_err close_open_block(struct gv_resumed_stream *resumed,
                                    const struct gv_stream_event *close, struct gv_buf *out)
{
    struct gv_resumed_blocks *blocks = &resumed->blocks;
    if (blocks->open_kind == GV_OUTPUT_NONE) {
        return GV_OK;
    }
    enum gv_err err = resumed->format->blocks->close(resumed, close, out);
    blocks->open_kind = GV_OUTPUT_NONE;
    gv_buf_reset(&blocks->open_events);
    gv_buf_reset(&blocks->open_output);
    return err;
}

/* Send `output` as a delta of the client's open block. The event is a copy of that block's first
 * delta, so that it keeps the ids and the form that the first engine used. */
static enum gv_err extend_open_block(struct gv_resumed_stream *resumed, struct gv_slice output,
                                     struct gv_buf *out)
{
    struct gv_slice bytes;
    struct gv_stream_event delta;
    struct gv_edits edits = {.count = 0};
    if (!gv_resumed_blocks_find(resumed, GV_STEP_DELTA, &bytes, &delta)) {
        return GV_EINVAL;
    }
    gv_edits_add(&edits, output_of(&delta), output, gv_slice_of(NULL, 0));
    enum gv_err err = gv_buf_append(&resumed->blocks.open_output, output);
    return err == GV_OK
               ? write_event(resumed, bytes, &delta, resumed->blocks.open_index, &edits, out)
               : err;
}

/* ---- blocks that are new to the client ---- */

/* Pass on an event of a new block, renumbered. `output`, if set, replaces a delta's text. */
static enum gv_err pass_new_block(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                                  const struct gv_stream_event *event, struct gv_slice output,
                                  struct gv_buf *out)
{
    struct gv_resumed_blocks *blocks = &resumed->blocks;
    struct gv_edits edits = {.count = 0};
    uint64_t index = gv_stream_event_index(event);
    if (index < blocks->worker_index) { /* the router has already closed that block */
        return event->step == GV_STEP_DELTA ? GV_EINVAL : GV_OK;
    }
    if (output.data != NULL) {
        gv_edits_add(&edits, output_of(event), output, gv_slice_of(NULL, 0));
    }
    return write_event(resumed, bytes, event, blocks->next_index + (index - blocks->worker_index),
                       &edits, out);
}

/* The worker's current block has output that does not belong in the client's open block. Close that
 * one, and send the held events that open the new one. */
static enum gv_err begin_new_blocks(struct gv_resumed_stream *resumed, struct gv_buf *out)
{
    struct gv_resumed_blocks *blocks = &resumed->blocks;
    struct gv_slice rest = gv_buf_slice(&blocks->opening);
    struct gv_slice bytes;
    struct gv_stream_event event;
    enum gv_err err = rest.len > 0 ? close_open_block(resumed, NULL, out) : GV_EINVAL;
    blocks->has_new_blocks = true;
    while (err == GV_OK && gv_sse_next(&rest, &bytes)) {
        (void)gv_stream_event_read(resumed->format, bytes, &event);
        err = pass_new_block(resumed, bytes, &event, gv_slice_of(NULL, 0), out);
    }
    gv_buf_reset(&blocks->opening);
    return err;
}

/* ---- events before the first new block ---- */

/* Hold the event that opens a block, until it is known whether the block is new to the client. */
static enum gv_err take_open(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                             const struct gv_stream_event *event, struct gv_buf *out)
{
    struct gv_resumed_blocks *blocks = &resumed->blocks;
    blocks->worker_index = gv_stream_event_index(event);
    blocks->worker_kind = event->output;
    gv_buf_clear(&blocks->opening);
    gv_buf_clear(&blocks->closing);
    enum gv_err err = gv_buf_append(&blocks->opening, bytes);
    if (err != GV_OK || event->output != GV_OUTPUT_CALL || resumed->is_over) {
        return err;
    }
    enum gv_replay_result result = gv_replay_skip_call(&resumed->replay, &event->call);
    return result == GV_REPLAY_NEW     ? begin_new_blocks(resumed, out)
           : result == GV_REPLAY_KNOWN ? GV_OK
                                       : GV_EINVAL;
}

/* Skip the output that the client has. The rest extends its open block, or begins a new one. */
static enum gv_err take_delta(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                              const struct gv_stream_event *event, struct gv_buf *out)
{
    struct gv_resumed_blocks *blocks = &resumed->blocks;
    struct gv_stream_event fresh = *event;
    if (event->output == GV_OUTPUT_CALL) {
        return resumed->is_over ||
                       gv_replay_skip_call(&resumed->replay, &event->call) == GV_REPLAY_KNOWN
                   ? GV_OK
                   : GV_EINVAL;
    }
    if (!gv_resumed_output_skip_known(resumed, &fresh)) {
        return GV_EINVAL;
    }
    if (output_of(&fresh).len == 0) {
        return GV_OK;
    }
    if (event->output == blocks->open_kind) {
        return extend_open_block(resumed, output_of(&fresh), out);
    }
    enum gv_err err = begin_new_blocks(resumed, out);
    return err == GV_OK ? pass_new_block(resumed, bytes, event, output_of(&fresh), out) : err;
}

static enum gv_err take_final(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                              const struct gv_stream_event *event, struct gv_buf *out)
{
    struct gv_edits edits = {.count = 0};
    enum gv_err err =
        gv_replay_is_behind(&resumed->replay) ? GV_EINVAL : close_open_block(resumed, NULL, out);
    err = err == GV_OK ? resumed->format->edit(resumed, event, &edits) : err;
    gv_resumed_output_keep_names(resumed, event, &edits);
    return err == GV_OK ? write_event(resumed, bytes, event, 0, &edits, out) : err;
}

enum gv_err gv_resumed_blocks_pass(struct gv_resumed_stream *resumed, struct gv_slice bytes,
                                   const struct gv_stream_event *event, struct gv_buf *out)
{
    struct gv_resumed_blocks *blocks = &resumed->blocks;
    if (blocks->has_new_blocks && event->step >= GV_STEP_OPEN && event->step <= GV_STEP_CLOSE) {
        return pass_new_block(resumed, bytes, event, gv_slice_of(NULL, 0), out);
    }
    switch (event->step) {
    case GV_STEP_NONE:
    case GV_STEP_BEGIN:
        break;
    case GV_STEP_OPEN:
        return take_open(resumed, bytes, event, out);
    case GV_STEP_OPEN_PART:
        return gv_buf_append(&blocks->opening, bytes);
    case GV_STEP_DELTA:
        return take_delta(resumed, bytes, event, out);
    case GV_STEP_CLOSE_PART:
        gv_buf_clear(&blocks->closing);
        return gv_buf_append(&blocks->closing, bytes);
    case GV_STEP_CLOSE:
        if (blocks->worker_kind == blocks->open_kind && !gv_replay_is_behind(&resumed->replay)) {
            return close_open_block(resumed, event, out);
        }
        break;
    case GV_STEP_FINAL:
        return take_final(resumed, bytes, event, out);
    }
    return GV_OK;
}
