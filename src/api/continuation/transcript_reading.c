/* transcript_reading.c - see transcript_reading.h. */
#include "api/continuation/transcript_reading.h"

#include "grapevine/api/sse.h"
#include "grapevine/http/splice.h"

#define CALL_END "\"}}" /* closes a stored call after its arguments */

static void note_error(struct gv_transcript *transcript, enum gv_err err)
{
    gv_cut_reason_note(&transcript->limit, gv_cut_reason_of(err));
}

/* Keep the id, creation time, model and token limit of the first event that has an id. */
static void keep_names(struct gv_transcript *transcript, const struct gv_stream_event *event)
{
    struct gv_buf *names = &transcript->names;
    if (names->len > 0 || event->id.len == 0) {
        return;
    }
    (void)gv_slice_to_u64(event->max_tokens, &transcript->max_tokens);
    transcript->id_bytes = event->id.len;
    transcript->created_bytes = event->created.len;
    if (gv_buf_fit(names, event->id.len + event->created.len + event->model.len) != GV_OK ||
        gv_buf_append(names, event->id) != GV_OK || gv_buf_append(names, event->created) != GV_OK ||
        gv_buf_append(names, event->model) != GV_OK) {
        gv_cut_reason_note(&transcript->limit, GV_CUT_SIZE);
    }
}

static void count_token(struct gv_transcript *transcript)
{
    transcript->total_tokens += transcript->pending_tokens + 1;
    transcript->pending_tokens = 0;
}

/* Token counts in the event itself are exact. Without them, an event counts as one token. */
static void count_tokens(struct gv_transcript *transcript, const struct gv_stream_event *event)
{
    bool is_stop = event->finish.len > 0 && event->text.len == 0 && !event->is_at_limit;
    if (event->prompt_tokens > 0) {
        transcript->prompt_tokens = event->prompt_tokens;
    }
    if (event->output_tokens > 0) {
        transcript->total_tokens = event->output_tokens;
        transcript->pending_tokens = 0;
    } else if (event->text.len > 0 || event->reasoning.len > 0 || event->call.is_there || is_stop) {
        count_token(transcript);
    } else if (event->text.data != NULL && !event->has_role && event->finish.len == 0) {
        transcript->pending_tokens += 1;
    }
}

/* ---- output ---- */

/* Append text or reasoning whose tokens have already been added to total_tokens. */
static void add_text(struct gv_transcript *transcript, struct gv_slice text, bool is_reasoning)
{
    size_t trimmed = gv_json_trimmed_bytes(text);
    bool is_late = transcript->call_count > 0;
    if (text.len == 0 || (is_late && !is_reasoning && trimmed == 0 && !transcript->has_late_text)) {
        return; /* white space between calls is not part of the text */
    }
    enum gv_err err =
        gv_buf_append(is_reasoning ? &transcript->reasoning : &transcript->text, text);
    if (err != GV_OK) {
        note_error(transcript, err);
    } else if (is_late) {
        transcript->has_late_text |= !is_reasoning;
        transcript->has_output_after_call = true;
    } else if (is_reasoning && transcript->solid_bytes > 0) {
        /* A continued message cannot express reasoning that follows text. */
        gv_cut_reason_note(&transcript->limit, GV_CUT_REASONING);
    } else if (is_reasoning) {
        transcript->reasoning_tokens = transcript->total_tokens;
        transcript->solid_tokens = transcript->total_tokens;
    } else if (trimmed > 0) {
        /* One space begins the next token: vLLM splits tokens while it looks for stop strings. */
        transcript->solid_bytes = transcript->text.len - (text.len == trimmed + 1 ? 1 : 0);
        transcript->solid_tokens = transcript->total_tokens;
    }
}

/* Begin a new stored call, or extend the arguments of the last one. */
static void add_call_piece(struct gv_transcript *transcript, const struct gv_call_piece *piece)
{
    struct gv_buf *calls = &transcript->calls;
    if (gv_call_piece_opens(piece, transcript->call_key)) {
        const struct gv_slice parts[] = {
            gv_slice_text(",{\"id\":"),
            piece->id.len > 0 ? piece->id : gv_slice_text("\"\""),
            gv_slice_text(piece->is_custom ? ",\"type\":\"custom\"" : ",\"type\":\"function\""),
            gv_slice_text(piece->name_space.len > 0 ? ",\"namespace\":" : ""),
            piece->name_space,
            gv_slice_text(",\"function\":{\"name\":"),
            piece->name,
            gv_slice_text(",\"arguments\":\""),
            piece->arguments,
            gv_slice_text(CALL_END)};
        note_error(transcript, gv_splice_append(parts, sizeof parts / sizeof parts[0], calls));
        transcript->call_key = piece->key;
        transcript->call_count += 1;
    } else if (calls->len == 0 || (piece->key != 0 && piece->key != transcript->call_key)) {
        gv_cut_reason_note(&transcript->limit, GV_CUT_TOOLS);
    } else {
        const struct gv_slice parts[] = {piece->arguments, gv_slice_text(CALL_END)};
        calls->len -= sizeof CALL_END - 1;
        note_error(transcript, gv_splice_append(parts, 2, calls));
    }
}

/* ---- blocks ---- */

/* Track which block is open. Its opening events and its first delta are kept, because a
 * continuation writes the block's remaining events from them. */
static void follow_block(struct gv_transcript *transcript, struct gv_slice bytes,
                         const struct gv_stream_event *event)
{
    struct gv_open_block *block = &transcript->block;
    bool is_of_block =
        block->output != GV_OUTPUT_NONE && gv_stream_event_index(event) == block->index;
    if (event->step == GV_STEP_OPEN && block->output != GV_OUTPUT_NONE) {
        /* Overlapping blocks cannot be continued. llama.cpp closes all its blocks at the end. */
        gv_cut_reason_note(&transcript->limit, GV_CUT_FORMAT);
    } else if (event->step == GV_STEP_OPEN) {
        gv_buf_clear(&block->events);
        block->output = event->output;
        block->index = gv_stream_event_index(event);
        block->from_bytes =
            event->output == GV_OUTPUT_TEXT ? transcript->text.len : transcript->reasoning.len;
        block->has_delta = false;
        transcript->block_count += 1;
        note_error(transcript, gv_buf_append(&block->events, bytes));
    } else if (event->step == GV_STEP_CLOSE) {
        const struct gv_slice parts[] = {gv_slice_text(transcript->items.len > 0 ? "," : ""),
                                         event->item};
        block->output = is_of_block ? GV_OUTPUT_NONE : block->output;
        if (event->item.len > 0) {
            note_error(transcript, gv_splice_append(parts, 2, &transcript->items));
        }
    } else if (event->step == GV_STEP_OPEN_PART || event->step == GV_STEP_DELTA) {
        bool is_delta = event->step == GV_STEP_DELTA;
        if (!is_of_block || (is_delta ? event->output != block->output : block->has_delta)) {
            gv_cut_reason_note(&transcript->limit, GV_CUT_FORMAT); /* interleaved output */
        } else if (!block->has_delta) {
            block->has_delta = is_delta;
            note_error(transcript, gv_buf_append(&block->events, bytes));
        }
    }
}

/* ---- events ---- */

bool gv_transcript_read_by_pattern(struct gv_transcript *transcript, struct gv_slice bytes)
{
    struct gv_slice text;
    if (!gv_event_pattern_take(&transcript->pattern, bytes, &text)) {
        return false;
    }
    transcript->next_number += 1;
    count_token(transcript);
    add_text(transcript, text, transcript->pattern.is_reasoning);
    return true;
}

static void keep_output(struct gv_transcript *transcript, struct gv_slice bytes,
                        struct gv_stream_event *event)
{
    if (event->step != GV_STEP_NONE) {
        follow_block(transcript, bytes, event);
    }
    add_text(transcript, event->reasoning, true);
    add_text(transcript, event->text, false);
    gv_event_pattern_learn(&transcript->pattern, bytes, event);
    if (event->step == GV_STEP_CLOSE) {
        gv_buf_clear(&transcript->pattern.bytes);
    }
    for (bool has_piece = event->call.is_there; has_piece && transcript->limit == GV_CUT_NONE;
         has_piece = gv_stream_event_next_call(transcript->format, event)) {
        add_call_piece(transcript, &event->call);
    }
}

static void read_event(struct gv_transcript *transcript, struct gv_slice bytes)
{
    const struct gv_stream_format *format = transcript->format;
    struct gv_stream_event event;
    if (gv_transcript_read_by_pattern(transcript, bytes) ||
        !gv_stream_event_read(transcript->format, bytes, &event)) {
        return;
    }
    if (gv_slice_to_u64(event.number, &transcript->next_number)) {
        transcript->next_number += 1;
    }
    if (event.kind == GV_EVENT_END || (event.step == GV_STEP_FINAL && format->end.len == 0)) {
        transcript->is_done = true;
        return;
    }
    gv_cut_reason_note(&transcript->limit,
                       event.kind == GV_EVENT_PART ? event.limit : GV_CUT_FORMAT);
    keep_names(transcript, &event);
    count_tokens(transcript, &event);
    if (transcript->may_repeat) {
        gv_cut_reason_note(&transcript->limit, format->keep(transcript, &event));
    } else {
        keep_output(transcript, bytes, &event);
    }
    transcript->has_finish |= event.finish.len > 0;
    transcript->is_at_limit |= event.is_at_limit;
    transcript->has_usage |=
        !event.has_choice && event.usage.len > 0 && event.step != GV_STEP_BEGIN;
}

/* Of events that repeat everything, only the last one counts. */
static struct gv_slice skip_repeated(const struct gv_transcript *transcript, struct gv_slice whole)
{
    if (!transcript->is_cumulative || whole.len < 3) {
        return whole;
    }
    size_t before = gv_sse_whole_bytes(gv_slice_of(whole.data, whole.len - 2), 0);
    struct gv_slice last = gv_slice_of(whole.data + before, whole.len - before);
    struct gv_stream_event event;
    if (gv_stream_event_read(transcript->format, last, &event) && event.text.data != NULL) {
        return last;
    }
    return whole; /* the last event has no text; it may be [DONE] */
}

void gv_transcript_read_events(struct gv_transcript *transcript, struct gv_slice events)
{
    struct gv_slice event;
    events = skip_repeated(transcript, events);
    while (transcript->limit == GV_CUT_NONE && gv_sse_next(&events, &event)) {
        read_event(transcript, event);
    }
}
