/*
 * chat.c - OpenAI's chat completions.
 *
 * An answer is continued as the last message, with "continue_final_message": true and
 * "add_generation_prompt": false, as vLLM, SGLang and llama.cpp understand it.
 */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {{"/v1/chat/completions", POST},
                                           {"/v1/chat/completions/batch", POST},
                                           {"/chat/completions", POST},
                                           {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("messages"), GV_FIELD_MESSAGES},
    GV_OPENAI_FIELDS,
    {GV_SLICE("input_ids"), GV_FIELD_PROMPT},
    {GV_SLICE("reasoning_effort"), GV_FIELD_EFFORT},
    {GV_SLICE("reasoning"), GV_FIELD_REASONING},
    {GV_SLICE("chat_template"), GV_FIELD_TEMPLATE},
    {GV_SLICE("chat_template_kwargs"), GV_FIELD_TEMPLATE_ARGS},
    {GV_SLICE("documents"), GV_FIELD_DOCUMENTS},
    {GV_SLICE("tools"), GV_FIELD_TOOLS},
    {GV_SLICE("functions"), GV_FIELD_FUNCTIONS},
    {.field = GV_FIELD_NONE},
};

static void read_delta(struct gv_stream_event *event, struct gv_slice delta)
{
    struct gv_slice name;
    struct gv_slice value;
    event->delta = delta;
    while (gv_splice_next_member(&delta, &name, &value)) {
        if (gv_slice_is(value, "null") || gv_slice_is(value, "\"\"") || gv_slice_is(value, "[]")) {
            if (gv_slice_is(name, "content") && value.len == 2) {
                event->text = gv_slice_of(value.data + 1, 0);
            }
        } else if (gv_slice_is(name, "content")) {
            gv_openai_read_text(event, value, &event->text);
        } else if (gv_slice_is(name, "role")) {
            event->has_role = true;
        } else if (gv_slice_is(name, "reasoning_content") || gv_slice_is(name, "reasoning")) {
            gv_openai_read_text(event, value, &event->reasoning);
        } else if (gv_slice_is(name, "tool_calls") || gv_slice_is(name, "function_call")) {
            gv_cut_reason_note(&event->limit, GV_CUT_TOOLS);
        }
    }
}

static void read_output(struct gv_stream_event *event, struct gv_slice name, struct gv_slice value)
{
    if (gv_slice_is(name, "delta")) {
        read_delta(event, value);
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

/* The client's last message is the beginning of the answer. */
static bool extend_last(struct gv_slice messages, struct gv_slice text,
                        struct gv_insertion *insertion)
{
    struct gv_slice last = {NULL, 0};
    struct gv_slice content;
    while (gv_splice_next(&messages, &last)) {
    }
    return last.len > 0 && gv_splice_find(last, "content", &content) && content.data[0] == '"' &&
           gv_insertion_extend(insertion, content, text);
}

static bool extend(const struct gv_continued_body *continued,
                   const struct gv_transcript *transcript, struct gv_insertion *insertion)
{
    static const struct gv_splice_field options[] = {{"continue_final_message", GV_SLICE("true")},
                                                     {"add_generation_prompt", GV_SLICE("false")}};
    struct gv_slice base = gv_buf_slice(&continued->base);
    struct gv_slice text = gv_transcript_solid(transcript);
    struct gv_slice reasoning = gv_buf_slice(&transcript->reasoning);
    struct gv_slice value;
    bool is_prefilled =
        gv_splice_find(gv_buf_slice(&continued->options), options[0].name, &value) &&
        gv_slice_is(value, "true");
    if (!is_prefilled && text.len == 0 && reasoning.len == 0) {
        /* It is asked as the client did: templates render an empty message in different ways. */
        insertion->at = base.data + base.len;
        return true;
    }
    insertion->options = options;
    insertion->option_count = sizeof options / sizeof options[0];
    if (!gv_splice_find_set(base, "messages", &value)) {
        return false;
    }
    if (is_prefilled) {
        return reasoning.len == 0 && extend_last(value, text, insertion);
    }
    /* Engines and their versions know the reasoning of a message by one name or the other. */
    const struct gv_slice message[GV_INSERTION_PARTS_MAX] = {
        gv_slice_text(",{\"role\":\"assistant\",\"content\":\""),
        text,
        gv_slice_text(reasoning.len > 0 ? "\",\"reasoning_content\":\"" : ""),
        reasoning,
        gv_slice_text(reasoning.len > 0 ? "\",\"reasoning\":\"" : ""),
        reasoning,
        gv_slice_text("\"}"),
    };
    memcpy(insertion->parts, message, sizeof message);
    insertion->at = value.data + value.len - 1; /* before the closing bracket */
    return true;
}

static const struct gv_stream_format stream = {
    .end = GV_OPENAI_END,
    .is_templated = true,
    .limits = {GV_OPENAI_LIMITS},
    .read = read_event,
    .take_options = gv_openai_take_options,
    .judge = gv_openai_judge,
    .extend = extend,
    .edit = gv_openai_edit_chunk,
};

const struct gv_api_spec gv_api_chat = {
    .name = "chat",
    .operation = "chat",
    .id_prefix = "chatcmpl-",
    .is_prefix_added = true,
    .paths = paths,
    .fields = fields,
    .is_cached = true,
    .pair_use = GV_PAIR_USE_BOTH,
    .takes_rid = true,
    .usage = &gv_openai_usage,
    .answer = &gv_openai_answer,
    .stream = &stream,
};
