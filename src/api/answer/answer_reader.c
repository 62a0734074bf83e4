/* answer_reader.c - see answer_reader.h. */
#include "grapevine/api/answer_reader.h"

#include "api/answer/answer_format.h"
#include "grapevine/api/sse.h"
#include "grapevine/http/splice.h"

static const struct gv_slice nothing = {NULL, 0};

static void note_output(struct gv_answer_reader *reader)
{
    reader->verdict.kind = GV_VERDICT_OUTPUT;
    reader->has_output = true;
}

static void note_failure(struct gv_answer_reader *reader, struct gv_verdict failure)
{
    reader->verdict = failure;
    reader->is_holding = true;
    reader->lacks_error = reader->form == GV_ANSWER_STREAM && failure.kind == GV_VERDICT_ABORTED;
}

/* The engine has reported `failure` in the event or body `json`. */
static void note_error(struct gv_answer_reader *reader, struct gv_verdict failure,
                       struct gv_slice json)
{
    reader->sign =
        gv_verdict_find_sign(reader->read_sign, json, reader->form == GV_ANSWER_ERROR, &failure);
    note_failure(reader, failure);
}

/* Hold the final event or body `json` back if it could hide an abort. Returns whether it is
 * held. */
static bool hold_if_ambiguous(struct gv_answer_reader *reader, struct gv_slice json)
{
    reader->is_end_unconfirmed = gv_api_get(reader->api)->answer->may_hide_abort(json);
    reader->is_holding = reader->is_end_unconfirmed;
    return reader->is_end_unconfirmed;
}

bool gv_answer_may_hide_abort(enum gv_api api)
{
    const struct gv_answer_format *format = gv_api_get(api)->answer;
    return format != NULL && format->may_hide_abort != NULL;
}

bool gv_answer_is_stream(const struct gv_head *head)
{
    return head->status == 200 &&
           gv_slice_starts_with(gv_head_find(head, "content-type"), "text/event-stream") &&
           gv_head_find(head, "content-encoding").data == NULL;
}

/* Audio and other media must reach the client as they arrive. */
static bool is_provided_json(const struct gv_head *head)
{
    if (!head->is_of_provider || head->status != 200) {
        return false;
    }
    struct gv_slice type = gv_head_find(head, "content-type");
    return (type.len == 0 || gv_slice_starts_with(type, "application/json")) &&
           gv_head_find(head, "content-encoding").data == NULL;
}

void gv_answer_reader_begin(struct gv_answer_reader *reader, enum gv_api api,
                            const struct gv_head *head, size_t whole_bytes_max)
{
    GV_ASSERT(reader->held.room == 0 && whole_bytes_max <= UINT32_MAX / 2);
    *reader = (struct gv_answer_reader){.api = api, .verdict = {GV_VERDICT_NONE, head->status}};
    gv_buf_init(&reader->held, GV_MEM_BUFFER, UINT32_MAX);
    bool is_stream = gv_api_get(api)->answer != NULL && gv_answer_is_stream(head);
    reader->is_provided = is_provided_json(head);
    if (head->status >= 400) {
        uint32_t most =
            head->is_of_provider ? GV_ANSWER_PROVIDER_ERROR_BYTES_MAX : GV_VERDICT_TEXT_BYTES;
        bool is_short = head->has_content_length && head->content_length < most;
        reader->form = GV_ANSWER_ERROR;
        reader->whole_bytes = is_short ? (uint32_t)head->content_length : most;
        reader->has_retry_after = gv_head_find(head, "retry-after").data != NULL;
    } else if (is_stream && (!head->has_content_length || head->content_length > whole_bytes_max)) {
        reader->form = GV_ANSWER_STREAM;
    } else if (reader->is_provided && !head->has_content_length) {
        reader->form = GV_ANSWER_PROVIDED;
        reader->whole_bytes = (uint32_t)whole_bytes_max;
    } else if (head->status / 100 == 2 && head->has_content_length &&
               head->content_length <= whole_bytes_max) {
        reader->form = is_stream ? GV_ANSWER_WHOLE_STREAM : GV_ANSWER_WHOLE;
        reader->whole_bytes = (uint32_t)head->content_length;
    } else {
        note_output(reader);
    }
}

void gv_answer_reader_reset(struct gv_answer_reader *reader)
{
    if (reader->held.room > 0) {
        gv_buf_deinit(&reader->held);
    }
    *reader = (struct gv_answer_reader){.form = GV_ANSWER_UNREAD};
}

/* ---- held bytes ---- */

/* Free the held bytes that the previous call has returned to the caller. */
static void drop_passed(struct gv_answer_reader *reader)
{
    if (reader->passed_bytes == reader->held.len && reader->held.room > 0) {
        gv_buf_reset(&reader->held);
    } else if (reader->passed_bytes > 0) {
        gv_buf_consume(&reader->held, reader->passed_bytes);
    }
    reader->passed_bytes = 0;
}

/* Set `*passed` to the first `len` bytes of `all`, and hold the rest. `all` is the content of
 * reader->held or, if that is empty, the caller's read. */
static enum gv_err split(struct gv_answer_reader *reader, struct gv_slice all, size_t len,
                         struct gv_slice *passed)
{
    *passed = gv_slice_of(all.data, len);
    if (reader->held.len > 0) {
        reader->passed_bytes = (uint32_t)len;
        return GV_OK;
    }
    return len == all.len
               ? GV_OK
               : gv_buf_append(&reader->held, gv_slice_of(all.data + len, all.len - len));
}

static struct gv_slice pass_held(struct gv_answer_reader *reader)
{
    reader->form = GV_ANSWER_UNREAD;
    reader->passed_bytes = (uint32_t)reader->held.len;
    return gv_buf_slice(&reader->held);
}

/* ---- events ---- */

static enum gv_event_role role_of(struct gv_answer_reader *reader, struct gv_slice event,
                                  struct gv_verdict *failure)
{
    const struct gv_answer_format *format = gv_api_get(reader->api)->answer;
    struct gv_slice json = gv_sse_data(event);
    if (json.len == 0) {
        return GV_ROLE_KEEP_ALIVE; /* clients ignore an event without data */
    }
    return gv_slice_is(json, "[DONE]") ? GV_ROLE_END
                                       : format->judge_event(reader->api, json, failure);
}

bool gv_answer_is_keep_alive(enum gv_api api, struct gv_slice events)
{
    struct gv_answer_reader reader = {.api = api};
    struct gv_verdict failure;
    struct gv_slice event;
    while (gv_sse_next(&events, &event)) {
        if (role_of(&reader, event, &failure) != GV_ROLE_KEEP_ALIVE) {
            return false;
        }
    }
    return events.len == 0;
}

static bool is_done(struct gv_slice event)
{
    return gv_slice_is(gv_sse_data(event), "[DONE]");
}

/* Classify one event, and update the verdict and the flags of the reader by it. */
static enum gv_event_role judge_event(struct gv_answer_reader *reader, struct gv_slice event)
{
    struct gv_verdict failure = GV_VERDICT_ABORT;
    enum gv_event_role role = role_of(reader, event, &failure);
    if (role == GV_ROLE_EMPTY_FINISH) {
        role = reader->has_output ? GV_ROLE_FINISH : GV_ROLE_END;
    }
    if (role == GV_ROLE_FAILURE || (role == GV_ROLE_END && !reader->has_output)) {
        note_error(reader, failure, gv_sse_data(event));
    } else if (role == GV_ROLE_FINISH && reader->checks_ends &&
               hold_if_ambiguous(reader, gv_sse_data(event))) {
        reader->has_last_event = true;
        return role;
    } else if (role != GV_ROLE_KEEP_ALIVE && role != GV_ROLE_PREAMBLE) {
        note_output(reader);
    }
    reader->is_known |= role == GV_ROLE_PREAMBLE || role == GV_ROLE_OUTPUT;
    if (role == GV_ROLE_FINISH || role == GV_ROLE_END) {
        reader->is_finished = true;
        reader->has_last_event =
            !reader->is_holding &&
            (role == GV_ROLE_END || gv_api_get(reader->api)->answer->ends_with_finish);
    }
    return role;
}

/* Judge and consume the complete events of `*events`, up to the last of the stream, stopping before
 * one that must be held. Returns the length of the last one if it is a keep-alive, or else 0. */
static size_t judge_events(struct gv_answer_reader *reader, struct gv_slice *events)
{
    struct gv_slice event;
    size_t alive_bytes = 0;
    const struct gv_answer_format *format = gv_api_get(reader->api)->answer;
    for (struct gv_slice rest = *events; rest.len > 0 && gv_sse_next(&rest, &event);) {
        /* Ordinary output changes no state once these two flags are set. */
        bool is_token = format->is_token(event, &reader->may_have_usage) && reader->has_output &&
                        reader->is_known;
        bool had_output = reader->has_output;
        alive_bytes = !is_token && judge_event(reader, event) == GV_ROLE_KEEP_ALIVE ? event.len : 0;
        if (reader->is_holding) {
            break;
        }
        reader->event_count += alive_bytes == 0;
        if (had_output && alive_bytes == 0) {
            gv_event_tokens_add(&reader->tokens, reader->api, event, is_token);
        }
        *events = rest;
        if (reader->has_last_event) {
            reader->has_done = is_done(event);
            break;
        }
    }
    return alive_bytes;
}

/* Pass the first `len` bytes of `all`, which reach to the stream's last event. Of what follows,
 * only a first [DONE] passes, which some engines send in every API. Anything else is dropped: a
 * client that reads on would take an error there for the failure of a complete response. */
static enum gv_err read_beyond_end(struct gv_answer_reader *reader, struct gv_slice all, size_t len,
                                   struct gv_slice *passed)
{
    struct gv_slice rest = gv_slice_of(all.data + len, all.len - len);
    struct gv_slice event;
    bool has_event = !reader->has_done && rest.len > 0 && gv_sse_next(&rest, &event);
    len += has_event && is_done(event) ? event.len : 0;
    reader->judged_bytes = 0;
    reader->has_done |= has_event || all.len - len > GV_ANSWER_HELD_BYTES_MAX;
    if (reader->has_done) {
        reader->held.len = reader->held.len > 0 ? len : 0;
        all.len = len;
    }
    return split(reader, all, len, passed);
}

/* Could `tail` be the start of a server-sent event? Other bytes are not held, because the blank
 * line that would release them may never come. */
static bool begins_event(struct gv_slice tail)
{
    static const char *const starts[] = {"data:", "event:", ":", "id:", "retry:", "\r", "\n"};
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        size_t len = strlen(starts[i]);
        if (memcmp(tail.data, starts[i], len < tail.len ? len : tail.len) == 0) {
            return true;
        }
    }
    return false;
}

/* Is `tail` certainly no beginning of an event of the API, whose data would be one line of JSON? */
static bool is_foreign(struct gv_slice tail)
{
    return !begins_event(tail) || (tail.data[tail.len - 1] == '\n' && gv_sse_data(tail).len > 0);
}

/* Does `tail` lack no more than the blank line of an event? */
static bool has_whole_data(struct gv_slice tail)
{
    struct gv_slice json = tail.len > 0 ? gv_sse_data(tail) : nothing;
    return json.len > 0 && (gv_slice_is(json, "[DONE]") || gv_splice_error(json) == SIZE_MAX);
}

/* Add that line to the held bytes, since clients drop an event without it. */
static void end_last_event(struct gv_answer_reader *reader)
{
    struct gv_slice held = gv_buf_slice(&reader->held);
    struct gv_slice tail =
        gv_slice_of(held.data + reader->judged_bytes, held.len - reader->judged_bytes);
    if (has_whole_data(tail) &&
        gv_buf_append_text(&reader->held, tail.data[tail.len - 1] == '\n' ? "\n" : "\n\n") !=
            GV_OK) {
        reader->held.len = reader->judged_bytes;
    }
}

/* Judge the end of a stream. `tail` follows the last complete event, and may be an event that lacks
 * its blank line. Returns false if the tail must be held. */
static bool judge_end(struct gv_answer_reader *reader, struct gv_slice tail)
{
    /* A truncated event counts as output only in a stream that does not follow its API. */
    if (has_whole_data(tail) ||
        (tail.len > 0 && !reader->is_known && (reader->has_output || is_foreign(tail)))) {
        (void)judge_event(reader, tail);
    }
    bool is_empty = !reader->is_known && !reader->has_output;
    if (!reader->is_holding && (reader->is_known || is_empty) && !reader->is_finished) {
        note_failure(reader, (struct gv_verdict){GV_VERDICT_STOPPED, 502});
        reader->lacks_error = true;
    } else if (!reader->is_holding) {
        note_output(reader);
    }
    return !reader->is_holding;
}

/* Judge a stream. `all` consists of the held bytes and the `new_bytes` that have just arrived. */
static enum gv_err read_stream(struct gv_answer_reader *reader, struct gv_slice all,
                               size_t new_bytes, struct gv_slice *passed)
{
    struct gv_slice rest =
        gv_slice_of(all.data + reader->judged_bytes, all.len - reader->judged_bytes);
    /* A long event is not searched again from its start with each read. */
    bool has_event = new_bytes == rest.len || gv_sse_whole_bytes(rest, rest.len - new_bytes) > 0;
    size_t alive_bytes = has_event && !reader->has_last_event ? judge_events(reader, &rest) : 0;
    if (reader->has_last_event && !reader->is_holding) {
        return read_beyond_end(reader, all, all.len - rest.len, passed);
    }
    size_t held_bytes = reader->has_output ? rest.len : all.len;
    if (held_bytes > 0 && !reader->is_holding &&
        (held_bytes > GV_ANSWER_HELD_BYTES_MAX || (rest.len > 0 && !begins_event(rest)))) {
        note_output(reader);
        reader->form = GV_ANSWER_UNREAD;
        held_bytes = 0;
    }
    if (reader->has_output || reader->is_holding) {
        reader->judged_bytes = 0;
        return split(reader, all, all.len - held_bytes, passed);
    }
    enum gv_err err = split(reader, all, 0, passed);
    if (err == GV_OK && rest.len == 0) { /* a final keep-alive is sent, not held */
        reader->held.len -= alive_bytes;
        *passed = gv_slice_of(all.data + all.len - alive_bytes, alive_bytes);
    }
    reader->judged_bytes = err == GV_OK ? (uint32_t)(reader->held.len - rest.len) : 0;
    return err;
}

/* ---- bodies ---- */

/* An object with an id is an answer, even if it is a stored response that tells of its error. */
static bool is_bare_error(struct gv_slice body, struct gv_verdict *failure)
{
    struct gv_slice id;
    return gv_verdict_find_error(body, failure) && !gv_splice_find(body, "id", &id);
}

/* Judge a body that is not read as a stream. A 503 with Retry-After is always a refusal. */
static void judge_whole(struct gv_answer_reader *reader, struct gv_slice body)
{
    const struct gv_answer_format *format = gv_api_get(reader->api)->answer;
    struct gv_verdict verdict = reader->verdict;
    if (reader->form == GV_ANSWER_ERROR) {
        bool is_later = verdict.status == 503 && reader->has_retry_after;
        verdict.kind = GV_VERDICT_REFUSED;
        uint16_t status =
            reader->is_provided ? verdict.status : gv_verdict_engine_status(verdict.status, body);
        note_error(reader, is_later ? verdict : gv_verdict_of_error(status, body), body);
    } else if (reader->form == GV_ANSWER_WHOLE_STREAM) {
        (void)judge_events(reader, &body);
        reader->has_output =
            !reader->is_holding && judge_end(reader, reader->has_last_event ? nothing : body);
    } else if (reader->is_provided && gv_splice_trim(body).len == 0) {
        note_failure(reader, (struct gv_verdict){GV_VERDICT_STOPPED, 502});
        reader->lacks_error = true;
    } else if ((format != NULL && body.len > 0 && format->judge_body(body, &verdict)) ||
               (reader->is_provided && is_bare_error(body, &verdict))) {
        note_error(reader, verdict, body);
    } else if (!reader->checks_ends || body.len == 0 || !hold_if_ambiguous(reader, body)) {
        note_output(reader);
    }
    reader->form = GV_ANSWER_UNREAD;
}

static enum gv_err read_whole(struct gv_answer_reader *reader, struct gv_slice all,
                              struct gv_slice *passed)
{
    if (all.len >= reader->whole_bytes) {
        judge_whole(reader, all);
    } else if (reader->held.len == 0 && gv_buf_fit(&reader->held, reader->whole_bytes) != GV_OK &&
               reader->form != GV_ANSWER_ERROR) {
        note_output(reader); /* there is no memory to hold the body, so it passes unread */
        reader->form = GV_ANSWER_UNREAD;
    }
    return split(reader, all, reader->has_output ? all.len : 0, passed);
}

static enum gv_err read_provided(struct gv_answer_reader *reader, struct gv_slice all,
                                 struct gv_slice *passed)
{
    const uint8_t *start = gv_splice_trim(all).data;
    all = gv_slice_of(start, all.len - (size_t)(start - all.data));
    if (all.len > reader->whole_bytes) {
        judge_whole(reader, all);
    }
    return split(reader, all, reader->has_output ? all.len : 0, passed);
}

/* ---- public functions ---- */

enum gv_err gv_answer_reader_feed(struct gv_answer_reader *reader, struct gv_slice *bytes)
{
    struct gv_slice all = *bytes;
    size_t new_bytes = bytes->len;
    if (reader->passed_bytes > 0) {
        drop_passed(reader);
    }
    if (reader->is_holding) {
        *bytes = nothing;
        return reader->held.len > (size_t)reader->whole_bytes + 2 * (size_t)GV_ANSWER_HELD_BYTES_MAX
                   ? GV_ETOOBIG
                   : gv_buf_append(&reader->held, all);
    }
    if (reader->form == GV_ANSWER_UNREAD || new_bytes == 0) {
        return GV_OK;
    }
    if (reader->held.len > 0) {
        enum gv_err err = gv_buf_append(&reader->held, all);
        if (err != GV_OK) {
            return err;
        }
        all = gv_buf_slice(&reader->held);
    }
    GV_ASSERT(all.data != NULL);
    if (reader->form == GV_ANSWER_STREAM) {
        return read_stream(reader, all, new_bytes, bytes);
    }
    return reader->form == GV_ANSWER_PROVIDED ? read_provided(reader, all, bytes)
                                              : read_whole(reader, all, bytes);
}

struct gv_slice gv_answer_reader_end(struct gv_answer_reader *reader)
{
    drop_passed(reader);
    reader->has_end = true;
    struct gv_slice held = gv_buf_slice(&reader->held);
    if (reader->is_holding || reader->form == GV_ANSWER_UNREAD) {
        return nothing;
    }
    if (reader->form != GV_ANSWER_STREAM) {
        judge_whole(reader, held);
    } else if (reader->has_last_event) {
        reader->held.len = held.len > 0 && is_done(held) ? held.len : 0;
    } else if (held.len > reader->judged_bytes) {
        end_last_event(reader);
        held = gv_buf_slice(&reader->held);
        (void)judge_end(
            reader, gv_slice_of(held.data + reader->judged_bytes, held.len - reader->judged_bytes));
    } else {
        (void)judge_end(reader, nothing);
    }
    return reader->is_holding ? nothing : pass_held(reader);
}

void gv_answer_reader_flush(struct gv_answer_reader *reader)
{
    drop_passed(reader);
    if (reader->form == GV_ANSWER_ERROR) {
        judge_whole(reader, gv_buf_slice(&reader->held));
    }
}

void gv_answer_reader_settle(struct gv_answer_reader *reader, bool is_cut)
{
    GV_ASSERT(reader->is_end_unconfirmed);
    reader->is_end_unconfirmed = false;
    if (is_cut) {
        reader->verdict = (struct gv_verdict){GV_VERDICT_STOPPED, 503};
        reader->lacks_error = true;
        reader->has_last_event = false;
    } else {
        note_output(reader);
        reader->is_finished = true;
    }
}

struct gv_slice gv_answer_reader_release(struct gv_answer_reader *reader)
{
    GV_ASSERT(reader->is_holding && !reader->is_end_unconfirmed);
    drop_passed(reader);
    reader->is_holding = false;
    if (reader->form == GV_ANSWER_STREAM && reader->verdict.kind == GV_VERDICT_OUTPUT) {
        /* The confirmed end is read again as an ordinary one, so that nothing follows it either. */
        struct gv_slice held = gv_buf_slice(&reader->held);
        reader->checks_ends = false;
        reader->has_last_event = false;
        (void)judge_events(reader, &held);
        size_t len = reader->held.len - held.len;
        if (reader->has_last_event &&
            read_beyond_end(reader, gv_buf_slice(&reader->held), len, &held) == GV_OK) {
            return held;
        }
    }
    reader->has_last_event = reader->form == GV_ANSWER_STREAM && !reader->lacks_error;
    return pass_held(reader);
}
