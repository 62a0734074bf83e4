/* openai.c - see openai.h. */
#include "api/formats/openai.h"

/* ---- reading events ---- */

void gv_openai_read(struct gv_stream_event *event, gv_openai_member_fn on_member)
{
    struct gv_slice rest = event->json;
    struct gv_slice name;
    struct gv_slice value;
    bool has_error = false;
    while (gv_splice_next_member(&rest, &name, &value)) {
        if (!gv_escape_equals(name, "error")) {
            on_member(event, name, value);
        } else if (!gv_slice_is(value, "null")) {
            has_error = true;
        }
    }
    if (gv_slice_is(event->json, "[DONE]")) {
        event->kind = GV_EVENT_END;
    } else if (has_error) {
        event->kind = GV_EVENT_ERROR;
    }
    if (event->usage.len > 0) {
        event->prompt_tokens = gv_splice_number(event->usage, "prompt_tokens", 0);
        event->output_tokens = gv_splice_number(event->usage, "completion_tokens", 0);
    }
}

void gv_openai_read_text(struct gv_stream_event *event, struct gv_slice value,
                         struct gv_slice *text)
{
    if (value.data[0] == '"') {
        *text = gv_slice_of(value.data + 1, value.len - 2);
    } else {
        gv_cut_reason_note(&event->limit, GV_CUT_FORMAT);
    }
}

static void read_choice(struct gv_stream_event *event, struct gv_slice choice,
                        gv_openai_member_fn on_output)
{
    struct gv_slice name;
    struct gv_slice value;
    event->has_choice = true;
    while (gv_splice_next_member(&choice, &name, &value)) {
        if (gv_slice_is(value, "null")) {
            continue;
        }
        if (gv_escape_equals(name, "finish_reason")) {
            event->finish = value;
            event->is_aborted =
                gv_escape_equals(value, "\"abort\"") || gv_escape_equals(value, "\"error\"");
            event->is_at_limit = gv_escape_equals(value, "\"length\"");
        } else if (gv_escape_equals(name, "logprobs")) {
            gv_cut_reason_note(&event->limit, GV_CUT_LOGPROBS);
        } else if (gv_escape_equals(name, "index") && !gv_slice_is(value, "0")) {
            gv_cut_reason_note(&event->limit, GV_CUT_SAMPLES);
        } else {
            on_output(event, name, value);
        }
    }
}

void gv_openai_read_chunk(struct gv_stream_event *event, struct gv_slice name,
                          struct gv_slice value, gv_openai_member_fn on_output)
{
    struct gv_slice choice;
    if (gv_slice_is(value, "null")) {
        return;
    }
    if (gv_escape_equals(name, "choices")) {
        event->kind = GV_EVENT_PART;
        if (gv_splice_next(&value, &choice)) {
            read_choice(event, choice, on_output);
        }
        if (gv_splice_next(&value, &choice)) {
            gv_cut_reason_note(&event->limit, GV_CUT_SAMPLES);
        }
    } else if (gv_escape_equals(name, "id")) {
        event->id = value;
    } else if (gv_escape_equals(name, "created")) {
        event->created = value;
    } else if (gv_escape_equals(name, "model")) {
        event->model = value;
    } else if (gv_escape_equals(name, "usage")) {
        event->usage = value;
    }
}

/* ---- the events of the next worker ---- */

/* Correct the cached and reasoning tokens in `object`. Engines put them directly in "usage", in its
 * "..._details" objects, or in both. */
static void edit_details(const struct gv_resumed_stream *resumed, struct gv_slice object,
                         uint64_t prompt, struct gv_edits *edits)
{
    if (gv_splice_number(object, "cached_tokens", 0) > prompt) {
        gv_edits_set_number(edits, object, "cached_tokens", prompt);
    }
    /* vLLM counts the text that follows a finished reasoning as reasoning. */
    bool has_more = !resumed->has_text && !resumed->is_over;
    uint64_t more = has_more ? gv_splice_number(object, "reasoning_tokens", 0) : 0;
    gv_edits_set_number(edits, object, "reasoning_tokens", resumed->reasoning_tokens + more);
}

/* What this worker's prompt has of the answer counts as made. */
void gv_openai_edit_usage(const struct gv_resumed_stream *resumed,
                          const struct gv_stream_event *event, struct gv_edits *edits)
{
    static const char *const all_names[][4] = {
        {"prompt_tokens", "completion_tokens", "prompt_tokens_details",
         "completion_tokens_details"},
        {"input_tokens", "output_tokens", "input_tokens_details", "output_tokens_details"}};
    struct gv_slice details;
    const char *const *names =
        all_names[gv_splice_find(event->usage, "prompt_tokens", &details) ? 0 : 1];
    uint64_t prompt = gv_splice_number(event->usage, names[0], 0);
    if (prompt == 0) {
        return;
    }
    prompt = gv_resumed_output_prompt_tokens(resumed, prompt);
    uint64_t made = gv_resumed_output_tokens(resumed, gv_splice_number(event->usage, names[1], 0));
    gv_edits_set_number(edits, event->usage, names[0], prompt);
    gv_edits_set_number(edits, event->usage, names[1], made);
    gv_edits_set_number(edits, event->usage, "total_tokens", prompt + made);
    edit_details(resumed, event->usage, prompt, edits);
    for (size_t i = 2; i < 4; i++) {
        if (gv_splice_find_set(event->usage, names[i], &details)) {
            edit_details(resumed, details, prompt, edits);
        }
    }
}

enum gv_err gv_openai_edit_chunk(struct gv_resumed_stream *resumed,
                                 const struct gv_stream_event *event, bool has_new_output,
                                 struct gv_edits *edits)
{
    bool is_behind = gv_replay_is_behind(&resumed->replay);
    bool had_output = event->text.len > 0 || event->reasoning.len > 0 || event->call.is_there;
    bool finishes = event->finish.len > 0 && !resumed->has_finish;
    edits->is_dropped = event->has_choice && !finishes && !has_new_output &&
                        (had_output || event->has_role || resumed->is_over || is_behind);
    if (resumed->is_over) {
        gv_edits_replace(edits, event->finish, gv_slice_text("\"length\""));
    } else if (resumed->calls_in_prompt > 0 && gv_escape_equals(event->finish, "\"stop\"")) {
        gv_edits_replace(edits, event->finish, gv_slice_text("\"tool_calls\""));
    }
    gv_openai_edit_usage(resumed, event, edits);
    bool ends_elsewhere = is_behind ? event->finish.len > 0 : resumed->has_finish && has_new_output;
    return ends_elsewhere ? GV_EINVAL : GV_OK;
}
