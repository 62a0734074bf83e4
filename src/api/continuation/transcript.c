/* transcript.c - see transcript.h. */
#include "grapevine/api/transcript.h"

#include "grapevine/api/sse.h"

#define NAMES_BYTES 8192u

void gv_transcript_init(struct gv_transcript *transcript, enum gv_api api, size_t max_bytes)
{
    const struct gv_stream_format *format = gv_api_get(api)->stream;
    *transcript =
        (struct gv_transcript){.api = api, .may_repeat = format != NULL && format->may_repeat};
    gv_buf_init(&transcript->unread, GV_MEM_BUFFER, SIZE_MAX / 2);
    gv_buf_init(&transcript->text, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->reasoning, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->pattern.bytes, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->ids, GV_MEM_BUFFER, max_bytes);
    gv_buf_init(&transcript->names, GV_MEM_BUFFER, NAMES_BYTES);
}

void gv_transcript_deinit(struct gv_transcript *transcript)
{
    gv_buf_deinit(&transcript->unread);
    gv_transcript_forget(transcript, GV_CUT_NONE);
    transcript->passed_bytes = 0;
    gv_buf_deinit(&transcript->names);
}

void gv_transcript_forget(struct gv_transcript *transcript, enum gv_cut_reason reason)
{
    gv_cut_reason_note(&transcript->limit, reason);
    gv_buf_reset(&transcript->text);
    gv_buf_reset(&transcript->reasoning);
    gv_buf_reset(&transcript->pattern.bytes);
    gv_buf_reset(&transcript->ids);
    transcript->solid_bytes = 0;
}

bool gv_transcript_is_reasoning(const struct gv_transcript *transcript)
{
    return transcript->reasoning.len > 0 && transcript->solid_bytes == 0;
}

void gv_transcript_recount(struct gv_transcript *transcript, uint64_t solid_tokens)
{
    transcript->total_tokens += solid_tokens - transcript->solid_tokens;
    transcript->solid_tokens = solid_tokens;
}

size_t gv_transcript_room(const struct gv_transcript *transcript)
{
    return transcript->unread.room + transcript->text.room + transcript->ids.room +
           transcript->reasoning.room + transcript->pattern.bytes.room + transcript->names.room;
}

/* ---- reading ---- */

/* Is the last character of JSON text white space? The number of its bytes, or 0. */
static size_t space_at_end(const uint8_t *text, size_t len)
{
    if (len > 0 && text[len - 1] == ' ') {
        return 1;
    }
    if (len < 2 || (text[len - 1] != 'n' && text[len - 1] != 'r' && text[len - 1] != 't')) {
        return 0;
    }
    size_t slashes = 0; /* an even number of them are escaped backslashes */
    while (slashes < len - 1 && text[len - 2 - slashes] == '\\') {
        slashes += 1;
    }
    return slashes % 2 == 1 ? 2 : 0;
}

size_t gv_transcript_trimmed_bytes(struct gv_slice text)
{
    for (size_t space; (space = space_at_end(text.data, text.len)) > 0;) {
        text.len -= space;
    }
    return text.len;
}

static void keep_names(struct gv_transcript *transcript, const struct gv_stream_event *event)
{
    struct gv_buf *names = &transcript->names;
    if (names->len > 0 || event->id.len == 0) {
        return;
    }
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
    } else if (event->text.len > 0 || event->reasoning.len > 0 || is_stop) {
        count_token(transcript);
    } else if (event->text.data != NULL && !event->has_role && event->finish.len == 0) {
        transcript->pending_tokens += 1;
    }
}

/* New text, whose tokens are in total_tokens. */
static void add_text(struct gv_transcript *transcript, struct gv_slice text, bool is_reasoning)
{
    if (text.len == 0) {
        return;
    }
    enum gv_err err =
        gv_buf_append(is_reasoning ? &transcript->reasoning : &transcript->text, text);
    size_t trimmed = gv_transcript_trimmed_bytes(text);
    if (err != GV_OK) {
        gv_cut_reason_note(&transcript->limit, gv_cut_reason_of(err));
    } else if (is_reasoning && transcript->solid_bytes > 0) {
        gv_cut_reason_note(&transcript->limit,
                           GV_CUT_REASONING); /* a message has no reasoning behind its text */
    } else if (is_reasoning) {
        transcript->reasoning_tokens = transcript->total_tokens;
        transcript->solid_tokens = transcript->total_tokens;
    } else if (trimmed > 0) {
        /* One space begins the next token: vLLM splits tokens while it looks for stop strings. */
        transcript->solid_bytes = transcript->text.len - (text.len == trimmed + 1 ? 1 : 0);
        transcript->solid_tokens = transcript->total_tokens;
    }
}

static bool is_inside_of_string(struct gv_slice text)
{
    size_t at = 0;
    while (at < text.len && text.data[at] != '"' && text.data[at] >= ' ') {
        at += text.data[at] == '\\' ? 2 : 1;
    }
    return at == text.len;
}

/* Add `bytes` if they are one event like the pattern. That is much faster than reading its JSON. */
static bool add_alike(struct gv_transcript *transcript, struct gv_slice bytes)
{
    const struct gv_event_pattern *pattern = &transcript->pattern;
    struct gv_slice around = gv_buf_slice(&pattern->bytes);
    size_t at = pattern->text_at;
    if (around.len == 0 || bytes.len <= around.len) {
        return false;
    }
    struct gv_slice text = gv_slice_of(bytes.data + at, bytes.len - around.len);
    if (memcmp(bytes.data, around.data, at) != 0 ||
        memcmp(text.data + text.len, around.data + at, around.len - at) != 0 ||
        !is_inside_of_string(text)) {
        return false;
    }
    count_token(transcript);
    add_text(transcript, text, pattern->is_reasoning);
    return true;
}

static void learn(struct gv_event_pattern *pattern, struct gv_slice bytes,
                  const struct gv_stream_event *event)
{
    bool is_reasoning = event->reasoning.len > 0;
    if (is_reasoning == (event->text.len > 0) || event->finish.len > 0 || event->usage.len > 0) {
        return;
    }
    struct gv_slice text = is_reasoning ? event->reasoning : event->text;
    size_t at = (size_t)(text.data - bytes.data);
    size_t len = bytes.len - text.len;
    pattern->is_reasoning = is_reasoning;
    pattern->text_at = at;
    gv_buf_clear(&pattern->bytes);
    if (gv_buf_fit(&pattern->bytes, len) != GV_OK ||
        gv_buf_append(&pattern->bytes, gv_slice_of(bytes.data, at)) != GV_OK ||
        gv_buf_append(&pattern->bytes, gv_slice_of(text.data + text.len, len - at)) != GV_OK) {
        gv_buf_clear(&pattern->bytes);
    }
}

static void read_event(struct gv_transcript *transcript, struct gv_slice bytes)
{
    struct gv_stream_event event;
    if (add_alike(transcript, bytes) || !gv_stream_event_read(transcript->api, bytes, &event)) {
        return;
    }
    if (event.kind == GV_EVENT_END) {
        transcript->is_done = true;
        return;
    }
    gv_cut_reason_note(&transcript->limit,
                       event.kind == GV_EVENT_PART ? event.limit : GV_CUT_FORMAT);
    keep_names(transcript, &event);
    count_tokens(transcript, &event);
    if (transcript->may_repeat) {
        gv_cut_reason_note(&transcript->limit,
                           gv_api_get(transcript->api)->stream->keep(transcript, &event));
    } else {
        add_text(transcript, event.reasoning, true);
        add_text(transcript, event.text, false);
        learn(&transcript->pattern, bytes, &event);
    }
    transcript->has_finish = transcript->has_finish || event.finish.len > 0;
    transcript->has_usage = transcript->has_usage || (!event.has_choice && event.usage.len > 0);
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
    if (gv_stream_event_read(transcript->api, last, &event) && event.text.data != NULL) {
        return last;
    }
    return whole; /* such as the end */
}

bool gv_transcript_read(struct gv_transcript *transcript)
{
    struct gv_slice whole =
        gv_slice_of(gv_buf_slice(&transcript->unread).data, transcript->passed_bytes);
    struct gv_slice event;
    whole = skip_repeated(transcript, whole);
    while (transcript->limit == GV_CUT_NONE && gv_sse_next(&whole, &event)) {
        read_event(transcript, event);
    }
    gv_buf_consume(&transcript->unread, transcript->passed_bytes);
    transcript->passed_bytes = 0;
    return transcript->limit == GV_CUT_NONE;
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
    size_t held = transcript->unread.len - transcript->passed_bytes;
    read_if_due(transcript);
    if (held + bytes.len > transcript->text.max_bytes) {
        gv_cut_reason_note(&transcript->limit, GV_CUT_SIZE);
    }
    if (transcript->limit != GV_CUT_NONE) {
        return false;
    }
    if (transcript->unread.len == 0 && add_alike(transcript, bytes)) {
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
    struct gv_slice rest = gv_transcript_rest(transcript);
    size_t len = gv_sse_whole_bytes(rest, held);
    transcript->passed_bytes += len;
    *whole = gv_slice_of(held == 0 ? bytes.data : rest.data, len);
    return true;
}

struct gv_buf *gv_transcript_open(struct gv_transcript *transcript)
{
    GV_ASSERT(transcript->unread.len == transcript->passed_bytes);
    read_if_due(transcript);
    return &transcript->unread;
}

struct gv_slice gv_transcript_pass(struct gv_transcript *transcript)
{
    struct gv_slice added = gv_transcript_rest(transcript);
    transcript->passed_bytes = transcript->unread.len;
    return added;
}
