/* holdback.c - see holdback.h. */
#include "grapevine/api/holdback.h"
#include "api/slices.h"

#include "grapevine/http/escape.h"

/* Walk through the next fragment of a call's arguments. `text` is JSON inside a JSON string, so it
 * is decoded first, one character or escape at a time. */
static void follow_arguments(struct gv_holdback *holdback, struct gv_slice text)
{
    static const struct gv_walk_place none = {.meaning = 0};
    while (text.len > 0) {
        uint8_t decoded[sizeof "\\u0000"];
        size_t len = text.data[0] != '\\' ? 1 : text.len > 1 && text.data[1] == 'u' ? 6 : 2;
        struct gv_slice raw = gv_slice_of(text.data, len < text.len ? len : text.len);
        struct gv_slice bytes = gv_slice_of(decoded, gv_escape_decode(raw, decoded));
        struct gv_walk_find find;
        while (gv_member_walk_next(&holdback->arguments, &none, &bytes, &find)) {
            holdback->has_arguments |= find.kind == GV_WALK_TEXT_END;
        }
        gv_slice_skip(&text, raw.len);
    }
}

/* Judge a chunk with pieces of tool calls. No chunk marks the end of a call, so a call counts as
 * complete when the JSON of its arguments is closed. */
static enum gv_holdback_action judge_pieces(struct gv_holdback *holdback,
                                            const struct gv_stream_format *format,
                                            struct gv_stream_event *event)
{
    bool is_next = holdback->is_whole && gv_call_piece_opens(&event->call, holdback->call_key);
    do {
        if (gv_call_piece_opens(&event->call, holdback->call_key)) {
            holdback->is_interleaved |= holdback->call_key != 0 && !holdback->is_whole;
            holdback->arguments = (struct gv_member_walk){.state = 0};
            holdback->has_arguments = false;
        } else if (event->call.key != 0 && event->call.key != holdback->call_key) {
            holdback->is_interleaved = true;
        }
        holdback->call_key = event->call.key != 0 ? event->call.key : UINT64_MAX;
        follow_arguments(holdback, event->call.arguments);
        holdback->is_whole = !holdback->is_interleaved && holdback->has_arguments &&
                             gv_member_walk_is_outside(&holdback->arguments);
    } while (gv_stream_event_next_call(format, event));
    holdback->has_call = true;
    return is_next ? GV_HOLDBACK_NEXT_CALL : GV_HOLDBACK_HOLD;
}

/* Judge an event with text or reasoning. White space after a call only separates it from the next
 * call, and is held with it. */
static enum gv_holdback_action judge_output(const struct gv_holdback *holdback,
                                            const struct gv_stream_event *event)
{
    bool is_in_call = holdback->call_key != 0 && !holdback->is_whole;
    bool is_blank = gv_json_trimmed_bytes(event->text) == 0 && event->reasoning.len == 0;
    return holdback->has_call && (is_in_call || is_blank) ? GV_HOLDBACK_HOLD : GV_HOLDBACK_PASS;
}

static enum gv_holdback_action judge_chunk(struct gv_holdback *holdback,
                                           const struct gv_stream_format *format,
                                           struct gv_stream_event *event)
{
    if (event->call.is_there) {
        return judge_pieces(holdback, format, event);
    }
    if (!event->has_choice) {
        return event->usage.len > 0 && event->output_tokens > 0 ? GV_HOLDBACK_PASS
                                                                : GV_HOLDBACK_FOLLOW;
    }
    /* After a tool call, the finish reason is held until the token counts arrive, because no other
     * worker could supply the counts of that call. */
    return holdback->has_call && event->finish.len > 0 ? GV_HOLDBACK_HOLD
                                                       : judge_output(holdback, event);
}

static enum gv_holdback_action open_block(struct gv_holdback *holdback,
                                          const struct gv_stream_event *event)
{
    bool is_next = holdback->is_whole && holdback->open_blocks == 0;
    holdback->open_blocks += 1;
    if (event->output != GV_OUTPUT_CALL) {
        return GV_HOLDBACK_HOLD;
    }
    holdback->has_call = true;
    holdback->call_key = UINT64_MAX;
    holdback->is_whole = false;
    return is_next ? GV_HOLDBACK_NEXT_CALL : GV_HOLDBACK_HOLD;
}

static enum gv_holdback_action close_block(struct gv_holdback *holdback)
{
    holdback->open_blocks -= holdback->open_blocks > 0 ? 1 : 0;
    holdback->is_whole |= holdback->call_key != 0 && holdback->open_blocks == 0;
    return GV_HOLDBACK_HOLD;
}

static enum gv_holdback_action judge_step(struct gv_holdback *holdback,
                                          const struct gv_stream_event *event)
{
    switch (event->step) {
    case GV_STEP_NONE:
    case GV_STEP_BEGIN:
        return GV_HOLDBACK_FOLLOW;
    case GV_STEP_OPEN:
        return open_block(holdback, event);
    case GV_STEP_DELTA:
        return event->output == GV_OUTPUT_CALL ? GV_HOLDBACK_HOLD : judge_output(holdback, event);
    case GV_STEP_CLOSE:
        return close_block(holdback);
    case GV_STEP_OPEN_PART:
    case GV_STEP_CLOSE_PART:
        return GV_HOLDBACK_HOLD;
    case GV_STEP_FINAL:
        break;
    }
    return GV_HOLDBACK_PASS;
}

enum gv_holdback_action gv_holdback_judge(struct gv_holdback *holdback,
                                          const struct gv_stream_format *format,
                                          struct gv_slice event)
{
    struct gv_stream_event read;
    if (!holdback->has_call && format->is_plain(event)) {
        return GV_HOLDBACK_PASS;
    }
    if (!gv_stream_event_read(format, event, &read)) {
        return GV_HOLDBACK_FOLLOW;
    }
    if (read.kind == GV_EVENT_ERROR || read.is_aborted) {
        return holdback->has_call ? GV_HOLDBACK_DROP : GV_HOLDBACK_PASS;
    }
    if (read.kind != GV_EVENT_PART || read.limit != GV_CUT_NONE) {
        return GV_HOLDBACK_PASS; /* no continuation is possible after this event anyway */
    }
    return format->blocks != NULL ? judge_step(holdback, &read)
                                  : judge_chunk(holdback, format, &read);
}
