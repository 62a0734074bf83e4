/* transcript.c - see transcript.h. */
#include "grapevine/api/transcript.h"

#include "api/continuation/transcript_reading.h"
#include "grapevine/api/sse.h"

#define NAMES_BYTES 8192u

void gv_transcript_init(struct gv_transcript *transcript, enum gv_api api, size_t max_bytes)
{
    const struct gv_stream_format *format = gv_api_get(api)->stream;
    *transcript = (struct gv_transcript){
        .format = format, .api = api, .may_repeat = format != NULL && format->may_repeat};
    gv_buf_init(&transcript->unread, GV_MEM_BUFFER, SIZE_MAX / 2);
    gv_buf_init(&transcript->text, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->reasoning, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->pattern.bytes, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->ids, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->calls, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->items, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->block.events, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->names, GV_MEM_BUFFER, NAMES_BYTES);
}

bool gv_transcript_unshare(struct gv_transcript *transcript)
{
    struct gv_buf *const bufs[] = {
        &transcript->unread,        &transcript->text,         &transcript->reasoning,
        &transcript->pattern.bytes, &transcript->ids,          &transcript->calls,
        &transcript->items,         &transcript->block.events, &transcript->names};
    bool is_copied = true;
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        is_copied = gv_buf_unshare(bufs[i]) && is_copied;
    }
    return is_copied;
}

void gv_transcript_deinit(struct gv_transcript *transcript)
{
    gv_buf_deinit(&transcript->unread);
    gv_transcript_forget(transcript, GV_CUT_NONE);
    transcript->passed_bytes = 0;
    transcript->held_bytes = 0;
    gv_buf_deinit(&transcript->names);
}

void gv_transcript_forget(struct gv_transcript *transcript, enum gv_cut_reason reason)
{
    gv_cut_reason_note(&transcript->limit, reason);
    gv_buf_reset(&transcript->text);
    gv_buf_reset(&transcript->reasoning);
    gv_buf_reset(&transcript->pattern.bytes);
    gv_buf_reset(&transcript->ids);
    gv_buf_reset(&transcript->calls);
    gv_buf_reset(&transcript->items);
    gv_buf_reset(&transcript->block.events);
    transcript->solid_bytes = 0;
}

bool gv_transcript_is_reasoning(const struct gv_transcript *transcript)
{
    return transcript->reasoning.len > 0 && transcript->solid_bytes == 0 &&
           transcript->call_count == 0;
}

void gv_transcript_recount(struct gv_transcript *transcript, uint64_t solid_tokens)
{
    transcript->total_tokens += solid_tokens - transcript->solid_tokens;
    transcript->solid_tokens = solid_tokens;
}

size_t gv_transcript_room(const struct gv_transcript *transcript)
{
    return transcript->unread.room + transcript->text.room + transcript->ids.room +
           transcript->reasoning.room + transcript->pattern.bytes.room + transcript->names.room +
           transcript->calls.room + transcript->items.room + transcript->block.events.room;
}

bool gv_transcript_read(struct gv_transcript *transcript)
{
    struct gv_buf *unread = &transcript->unread;
    gv_transcript_read_events(transcript,
                              gv_slice_of(gv_buf_slice(unread).data, transcript->passed_bytes));
    gv_buf_consume(unread, transcript->passed_bytes);
    transcript->passed_bytes = 0;
    return transcript->limit == GV_CUT_NONE;
}

/* ---- holding ---- */

static void release(struct gv_transcript *transcript)
{
    transcript->passed_bytes += transcript->held_bytes;
    transcript->release_count += transcript->held_bytes > 0 ? 1 : 0;
    transcript->held_bytes = 0;
}

/* Discard the held events, which `event` follows in the buffer. It takes the sequence number of the
 * first of them, so that the client sees no gap. Returns the number of bytes removed. */
static size_t drop_held(struct gv_transcript *transcript, struct gv_slice event)
{
    struct gv_buf *unread = &transcript->unread;
    uint8_t *held = unread->data + unread->start + transcript->passed_bytes;
    size_t len = transcript->held_bytes;
    struct gv_slice rest = gv_slice_of(held, len);
    struct gv_slice bytes;
    struct gv_stream_event first = {.number = {NULL, 0}};
    struct gv_stream_event last;
    while (first.number.len == 0 && gv_sse_next(&rest, &bytes)) {
        (void)gv_stream_event_read(transcript->format, bytes, &first);
    }
    (void)gv_stream_event_read(transcript->format, event, &last);
    if (first.number.len > 0 && first.number.len <= last.number.len) {
        uint8_t *number = held + (last.number.data - held);
        memset(number, ' ', last.number.len);
        memcpy(number, first.number.data, first.number.len);
    }
    memmove(held, held + len, unread->len - transcript->passed_bytes - len);
    unread->len -= len;
    transcript->held_bytes = 0;
    return len;
}

/* Apply the holdback's decision to `event`, which follows the held events in the buffer. Returns
 * the number of bytes that were removed before it. */
static size_t hold_or_pass(struct gv_transcript *transcript, struct gv_slice event)
{
    struct gv_holdback *holdback = &transcript->holdback;
    enum gv_holdback_action action = transcript->limit == GV_CUT_NONE
                                         ? gv_holdback_judge(holdback, transcript->format, event)
                                         : GV_HOLDBACK_PASS;
    size_t dropped = action == GV_HOLDBACK_DROP ? drop_held(transcript, event) : 0;
    bool passes = action == GV_HOLDBACK_PASS || action == GV_HOLDBACK_DROP ||
                  (action == GV_HOLDBACK_FOLLOW && transcript->held_bytes == 0);
    if (action == GV_HOLDBACK_NEXT_CALL) {
        release(transcript);
    }
    transcript->held_bytes += event.len;
    if (!passes && holdback->has_call && transcript->held_bytes > transcript->held_bytes_max) {
        gv_cut_reason_note(&transcript->limit, GV_CUT_TOOLS);
        passes = true;
    }
    if (passes) {
        release(transcript);
    }
    return dropped;
}

/* Judge the complete events after the held ones, and return the bytes that may go to the client. No
 * event ends within the first `searched` bytes after the held ones. */
static struct gv_slice pass_events(struct gv_transcript *transcript, size_t searched)
{
    size_t from = transcript->passed_bytes;
    size_t judged = from + transcript->held_bytes;
    struct gv_slice unread = gv_buf_slice(&transcript->unread);
    if (unread.len == 0) {
        return unread;
    }
    struct gv_slice events = gv_slice_of(unread.data + judged, unread.len - judged);
    struct gv_slice event;
    events.len = gv_sse_whole_bytes(events, searched);
    if (transcript->format->is_plain == NULL) {
        transcript->passed_bytes += events.len;
    } else {
        while (gv_sse_next(&events, &event)) {
            events.data -= hold_or_pass(transcript, event);
        }
    }
    return gv_slice_of(unread.data + from, transcript->passed_bytes - from);
}

/* ---- relaying ---- */

struct gv_slice gv_transcript_rest(const struct gv_transcript *transcript)
{
    struct gv_slice unread = gv_buf_slice(&transcript->unread);
    return unread.len == 0 ? unread
                           : gv_slice_of(unread.data + transcript->passed_bytes,
                                         unread.len - transcript->passed_bytes);
}

void gv_transcript_rewind(struct gv_transcript *transcript)
{
    transcript->unread.len = transcript->passed_bytes;
    transcript->held_bytes = 0;
    (void)gv_transcript_read(transcript);
    transcript->holdback = (struct gv_holdback){
        .open_blocks = transcript->block.output != GV_OUTPUT_NONE ? 1 : 0,
        .has_call = transcript->call_count > 0,
    };
}

static void read_if_due(struct gv_transcript *transcript)
{
    size_t due_bytes = transcript->may_repeat ? GV_TRANSCRIPT_UNREAD_BYTES : 1;
    if (transcript->passed_bytes >= due_bytes) {
        (void)gv_transcript_read(transcript);
    }
}

bool gv_transcript_add(struct gv_transcript *transcript, struct gv_slice bytes,
                       struct gv_slice *whole)
{
    size_t rest = transcript->unread.len - transcript->passed_bytes;
    read_if_due(transcript);
    if (rest + bytes.len > transcript->text.max_bytes) {
        gv_cut_reason_note(&transcript->limit, GV_CUT_SIZE);
    }
    if (transcript->limit != GV_CUT_NONE) {
        return false;
    }
    if (transcript->unread.len == 0 && !transcript->holdback.has_call &&
        gv_transcript_read_by_pattern(transcript, bytes)) {
        if (transcript->unread.room > 0) {
            gv_buf_reset(&transcript->unread);
        }
        *whole = bytes;
        return true;
    }
    if (gv_buf_append(&transcript->unread, bytes) != GV_OK) {
        gv_cut_reason_note(&transcript->limit, GV_CUT_MEMORY);
        return false;
    }
    *whole = pass_events(transcript, rest - transcript->held_bytes);
    return true;
}

struct gv_buf *gv_transcript_open(struct gv_transcript *transcript)
{
    GV_ASSERT(transcript->unread.len == transcript->passed_bytes + transcript->held_bytes);
    read_if_due(transcript);
    return &transcript->unread;
}

struct gv_slice gv_transcript_pass(struct gv_transcript *transcript)
{
    return pass_events(transcript, 0);
}

struct gv_slice gv_transcript_flush(struct gv_transcript *transcript)
{
    struct gv_slice rest = gv_transcript_rest(transcript);
    transcript->held_bytes = rest.len;
    release(transcript);
    return rest;
}
