/* completions.c - OpenAI's completions of a text. An answer is continued as the end of the prompt.
 */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {{"/v1/completions", POST, TEXT(openai)},
                                           {"/completion", POST, TEXT(llamacpp)},
                                           {"/completions", POST, TEXT(llamacpp)},
                                           {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("prompt"), GV_FIELD_PROMPT},
    GV_OPENAI_FIELDS,
    {GV_SLICE("n_predict"), GV_FIELD_MAX_TOKENS},
    {.field = GV_FIELD_NONE},
};

static void read_output(struct gv_stream_event *event, struct gv_slice name, struct gv_slice value)
{
    if (gv_escape_equals(name, "text")) {
        gv_openai_read_text(event, value, &event->text);
    }
}

static void read_member(struct gv_stream_event *event, struct gv_slice name, struct gv_slice value)
{
    gv_openai_read_chunk(event, name, value, read_output);
}

static void read_event(struct gv_stream_event *event)
{
    gv_openai_read(event, read_member);
}

static bool extend(const struct gv_continued_body *continued,
                   const struct gv_transcript *transcript, struct gv_insertion *insertion)
{
    struct gv_slice prompt;
    return gv_splice_find(gv_buf_slice(&continued->base), "prompt", &prompt) &&
           gv_insertion_extend(insertion, prompt, gv_transcript_solid(transcript));
}

static enum gv_err edit(struct gv_resumed_stream *resumed, const struct gv_stream_event *event,
                        struct gv_edits *edits)
{
    struct gv_stream_event fresh = *event;
    if (!gv_resumed_output_skip_known(resumed, &fresh)) {
        return GV_EINVAL;
    }
    if (event->text.len > 0) {
        gv_edits_add(edits, event->text, fresh.text, gv_slice_of(NULL, 0));
    }
    return gv_openai_edit_chunk(resumed, event, fresh.text.len > 0, edits);
}

static const struct gv_stream_format stream = {
    .end = GV_OPENAI_END,
    .read = read_event,
    .edit = edit,
};

static const struct gv_request_format request = {
    .batch_max = 1,
    .limits = {GV_OPENAI_LIMITS, .default_tokens = 16},
    .take_options = gv_openai_take_options,
    .judge = gv_openai_judge,
    .extend = extend,
};

const struct gv_api_spec gv_api_completions = {
    .name = "completions",
    .operation = "text_completion",
    .id_prefix = "cmpl-",
    .is_prefix_added = true,
    .paths = paths,
    .fields = fields,
    .samples = GV_SAMPLES(N) | GV_SAMPLES(BEST_OF) | GV_SAMPLES(N_CMPL),
    .is_cached = true,
    .rank_api = GV_RANK_API_COMPLETIONS,
    .pair_use = GV_PAIR_USE_BOTH,
    .takes_kv_source = true,
    .takes_rid = true,
    .answer = &gv_openai_answer,
    .stream = &stream,
    .request = &request,
    .aborted = &gv_aborted_completions,
};
