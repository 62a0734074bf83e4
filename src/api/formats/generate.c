/*
 * generate.c - SGLang's native /generate, which takes text or token ids.
 *
 * Its events are either cumulative, each with the whole answer so far, or deltas. From the second
 * event on, the ids distinguish them: a cumulative event has as many ids as output tokens. To
 * continue an answer, its text is appended to "text", or its token ids to "input_ids". An answer
 * with a seed is replayed.
 */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {{"/generate", POST, TEXT(sglang)}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("text"), GV_FIELD_PROMPT},
    {GV_SLICE("input_ids"), GV_FIELD_PROMPT},
    {GV_SLICE("stream"), GV_FIELD_STREAM},
    {GV_SLICE("sampling_params"), GV_FIELD_SAMPLING},
    {GV_SLICE("return_logprob"), GV_FIELD_LOGPROBS},
    {GV_SLICE("extra_key"), GV_FIELD_EXTRA_KEY},
    {GV_SLICE("image_data"), GV_FIELD_IMAGES},
    {GV_SLICE("audio_data"), GV_FIELD_AUDIO},
    {GV_SLICE("video_data"), GV_FIELD_VIDEO},
    {.field = GV_FIELD_NONE},
};

/* ---- reading events ---- */

static void read_meta(struct gv_stream_event *event, struct gv_slice meta)
{
    struct gv_slice name;
    struct gv_slice value;
    event->kind = GV_EVENT_PART;
    event->usage = meta;
    while (gv_splice_next_member(&meta, &name, &value)) {
        if (gv_escape_equals(name, "id")) {
            event->id = value;
        } else if (gv_escape_equals(name, "finish_reason") && !gv_slice_is(value, "null")) {
            event->finish = value;
        } else if (gv_escape_equals(name, "output_token_logprobs") ||
                   gv_escape_equals(name, "input_token_logprobs")) {
            gv_cut_reason_note(&event->limit, GV_CUT_LOGPROBS);
        }
    }
}

static void read_member(struct gv_stream_event *event, struct gv_slice name, struct gv_slice value)
{
    if (gv_escape_equals(name, "text")) {
        event->has_choice = true;
        gv_openai_read_text(event, value, &event->text);
    } else if (gv_escape_equals(name, "output_ids")) {
        event->ids = value;
    } else if (gv_escape_equals(name, "meta_info")) {
        read_meta(event, value);
    } else if (gv_escape_equals(name, "index") && !gv_slice_is(value, "0")) {
        gv_cut_reason_note(&event->limit, GV_CUT_SAMPLES);
    }
}

static void read_event(struct gv_stream_event *event)
{
    gv_openai_read(event, read_member);
}

/* Return "output_ids" without its brackets. The data is NULL if the event has no such array. */
static struct gv_slice ids_of(const struct gv_stream_event *event)
{
    bool is_array = event->ids.len >= 2 && event->ids.data[0] == '[';
    return is_array ? gv_splice_trim(gv_slice_of(event->ids.data + 1, event->ids.len - 2))
                    : gv_slice_of(NULL, 0);
}

/* Does the event have an id for every token of the answer, so that it is cumulative? */
static bool has_all_ids(const struct gv_stream_event *event)
{
    struct gv_slice ids = ids_of(event);
    uint64_t count = ids.len > 0 ? 1 : 0;
    for (size_t i = 0; i < ids.len; i++) {
        count += ids.data[i] == ',' ? 1 : 0;
    }
    return count == event->output_tokens;
}

static enum gv_cut_reason keep(struct gv_transcript *transcript,
                               const struct gv_stream_event *event)
{
    struct gv_slice ids = ids_of(event);
    if (transcript->ids.len > 0 && !transcript->is_delta && !transcript->is_cumulative) {
        transcript->is_cumulative = has_all_ids(event);
        transcript->is_delta = !transcript->is_cumulative;
    }
    if (!transcript->is_delta) {
        gv_buf_clear(&transcript->text);
        gv_buf_clear(&transcript->ids);
    }
    enum gv_err err = transcript->ids.len > 0 && ids.len > 0
                          ? gv_buf_append(&transcript->ids, gv_slice_of(",", 1))
                          : GV_OK;
    if (err == GV_OK) {
        err = gv_buf_append(&transcript->ids, ids);
    }
    err = err == GV_OK ? gv_buf_append(&transcript->text, event->text) : err;
    transcript->solid_bytes = transcript->text.len; /* as in `ids`, white space is not left out */
    transcript->solid_tokens = transcript->total_tokens;
    transcript->has_usage = true; /* each event has the token counts */
    return event->text.len > 0 && event->ids.len == 0 ? GV_CUT_FORMAT : gv_cut_reason_of(err);
}

/* ---- continuing ---- */

static bool extend(const struct gv_continued_body *continued,
                   const struct gv_transcript *transcript, struct gv_insertion *insertion)
{
    struct gv_slice base = gv_buf_slice(&continued->base);
    struct gv_slice value;
    if (!gv_splice_find_set(base, "input_ids", &value)) {
        return gv_splice_find(base, "text", &value) && value.data[0] == '"' &&
               gv_insertion_extend(insertion, value, gv_transcript_solid(transcript));
    }
    insertion->at = value.data + value.len - 1; /* before the closing bracket */
    insertion->parts[0] = gv_slice_text(transcript->ids.len > 0 ? "," : "");
    insertion->parts[1] = gv_buf_slice(&transcript->ids);
    struct gv_slice first;
    return value.data[0] == '[' && gv_splice_next(&value, &first) && first.data[0] != '[';
}

/* Put `text` and `ids` in front of those of the event. */
static void put_in_front(const struct gv_stream_event *event, struct gv_slice text,
                         struct gv_slice ids, struct gv_edits *edits)
{
    struct gv_slice own = ids_of(event);
    gv_edits_add(edits, gv_slice_of(event->text.data, 0), text, gv_slice_of(NULL, 0));
    if (ids.len > 0 && own.data != NULL) {
        gv_edits_add(edits, gv_slice_of(own.data, 0), ids,
                     own.len > 0 ? gv_slice_text(",") : gv_slice_of(NULL, 0));
    }
}

/* Drop what the client has of a replay. Once the worker has caught up, its events fit as they are.
 */
static enum gv_err edit_replayed(struct gv_resumed_stream *resumed,
                                 const struct gv_stream_event *event, struct gv_edits *edits)
{
    struct gv_replay *replay = &resumed->replay;
    if (!gv_replay_is_behind(replay)) {
        return GV_OK;
    }
    /* A first event has all ids in either form, so it does not show which one the client reads. */
    bool is_first = replay->ids.len == replay->all_ids.len;
    bool is_cumulative = is_first ? resumed->is_cumulative : has_all_ids(event);
    struct gv_stream_event fresh = *event;
    struct gv_slice ids = ids_of(event);
    if (is_cumulative) {
        gv_replay_rewind(replay);
    }
    if (!gv_replay_skip_ids(replay, &ids) || !gv_replay_skip_text(replay, &fresh)) {
        return GV_EINVAL;
    }
    if (ids.len + fresh.text.len + event->finish.len == 0) {
        edits->is_dropped = true;
        return GV_OK;
    }
    if (gv_replay_is_behind(replay) || (is_first && resumed->is_unknown)) {
        return GV_EINVAL;
    }
    if (!is_cumulative && event->text.len > 0) {
        gv_edits_add(edits, event->text, fresh.text, gv_slice_of(NULL, 0));
    }
    if (!is_cumulative && ids_of(event).len > 0) {
        gv_edits_add(edits, ids_of(event), ids, gv_slice_of(NULL, 0));
    }
    return GV_OK;
}

static enum gv_err edit(struct gv_resumed_stream *resumed, const struct gv_stream_event *event,
                        struct gv_edits *edits)
{
    if (resumed->replay.is_on) {
        return edit_replayed(resumed, event, edits);
    }
    gv_openai_edit_usage(resumed, event, edits);
    if (event->finish.len > 0) { /* a finish reason of the type "length" has the answer's length */
        gv_edits_set_number(edits, event->finish, "length",
                            gv_resumed_output_tokens(resumed, event->output_tokens));
    }
    if (event->text.data == NULL) {
        return GV_OK;
    }
    if (resumed->is_over) { /* the token that this worker made is one too many */
        bool repeats = !resumed->is_unknown && resumed->is_cumulative;
        struct gv_slice none = {NULL, 0};
        gv_edits_add(edits, event->text, repeats ? gv_buf_slice(&resumed->known) : none, none);
        if (ids_of(event).data != NULL) {
            gv_edits_add(edits, ids_of(event), repeats ? gv_buf_slice(&resumed->known_ids) : none,
                         none);
        }
        return GV_OK;
    }
    if (resumed->is_unknown && resumed->held_ids.len == 0 && event->finish.len == 0) {
        edits->is_dropped = true; /* held until the second event shows if they are cumulative */
        gv_buf_clear(&resumed->held);
        gv_buf_clear(&resumed->held_ids);
        enum gv_err err = gv_buf_append(&resumed->held, event->text);
        return err == GV_OK ? gv_buf_append(&resumed->held_ids, ids_of(event)) : err;
    }
    if (resumed->is_unknown) {
        resumed->is_unknown = false;
        resumed->is_cumulative = has_all_ids(event);
    }
    if (resumed->is_cumulative) {
        put_in_front(event, gv_buf_slice(&resumed->known), gv_buf_slice(&resumed->known_ids),
                     edits);
    } else {
        put_in_front(event, gv_buf_slice(&resumed->held), gv_buf_slice(&resumed->held_ids), edits);
    }
    return GV_OK;
}

static const struct gv_stream_format stream = {
    .end = GV_OPENAI_END,
    .may_repeat = true,
    .read = read_event,
    .keep = keep,
    .edit = edit,
};

static const struct gv_request_format request = {
    .limits = {.inside = "sampling_params",
               .max_names = {"max_new_tokens"},
               .default_name = "max_new_tokens",
               .min_name = "min_new_tokens",
               .default_tokens = 128},
    .take_options = gv_openai_take_options,
    .judge = gv_openai_judge,
    .extend = extend,
};

const struct gv_api_spec gv_api_generate = {
    .name = "generate",
    .operation = "text_completion",
    .id_prefix = "gnt-",
    .paths = paths,
    .fields = fields,
    .samples = GV_SAMPLES(NESTED_N) | GV_SAMPLES(BEAM_WIDTH),
    .is_cached = true,
    .rank_api = GV_RANK_API_COMPLETIONS,
    .pair_use = GV_PAIR_USE_BOTH,
    .takes_rid = true,
    .explains_aborts = true,
    .answer = &gv_openai_answer,
    .stream = &stream,
    .request = &request,
    .aborted = &gv_aborted_generate,
};
