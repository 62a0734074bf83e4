/*
 * chat_request.c - the request that continues a chat completion.
 *
 * An answer is continued as the last message, with "continue_final_message": true and
 * "add_generation_prompt": false, as vLLM, SGLang and llama.cpp understand it. SGLang appends the
 * content of that message to the prompt as it is, so there it may have reasoning and tool calls.
 */
#include "api/formats/openai_request.h"

static const struct gv_splice_field options[] = {{"continue_final_message", GV_SLICE("true")},
                                                 {"add_generation_prompt", GV_SLICE("false")}};

/* The client has prefilled the answer in its last message, so `text` is appended to that
 * message. */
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
    struct gv_slice base = gv_buf_slice(&continued->base);
    struct gv_slice text = gv_transcript_solid(transcript);
    struct gv_slice reasoning = gv_buf_slice(&transcript->reasoning);
    struct gv_slice value;
    bool is_prefilled =
        gv_splice_find(gv_buf_slice(&continued->options), options[0].name, &value) &&
        gv_slice_is(value, "true");
    if (!is_prefilled && text.len == 0 && reasoning.len == 0) {
        /* The request stays unchanged, because templates differ in how they render an empty
         * message. */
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

static enum gv_cut_reason judge(struct gv_continued_body *continued)
{
    struct gv_slice continues;
    struct gv_slice opens;
    GV_MEMBERS(gv_buf_slice(&continued->options), {options[0].name, &continues},
               {options[1].name, &opens});
    continued->has_unseen_tokens |= gv_slice_is(continues, "true") || gv_slice_is(opens, "false");
    return gv_openai_judge(continued);
}

static void read_prompt(struct gv_slice json, struct gv_token_probe *probe)
{
    struct gv_slice usage;
    GV_MEMBERS(json, {"usage", &usage}, {"prompt_token_ids", &probe->ids});
    if (usage.len > 0) {
        probe->prompt_tokens = gv_splice_number(usage, "prompt_tokens", 0);
    }
}

static bool wrap(const struct gv_continued_body *continued, struct gv_slice raw,
                 struct gv_insertion *insertion)
{
    struct gv_slice messages = gv_member_of(gv_buf_slice(&continued->base), "messages");
    if (gv_first_of(messages).len == 0) {
        return false;
    }
    *insertion = (struct gv_insertion){
        .at = messages.data + messages.len - 1, /* before the closing bracket */
        .parts = {GV_SLICE(",{\"role\":\"assistant\",\"content\":\""), raw, GV_SLICE("\"}")},
        .options = options,
        .option_count = sizeof options / sizeof options[0],
    };
    return true;
}

static const struct gv_probing probing = {
    .whole = {{"stream", GV_SLICE("false")}, {"stream_options", GV_SLICE("null")}},
    .streamed = {{"stream_options", GV_SLICE("{\"include_usage\":true}")}},
    .ids_switch = "return_token_ids",
    .read_prompt = read_prompt,
    .wrap = wrap,
};

const struct gv_request_format gv_chat_request = {
    .limits = {GV_OPENAI_LIMITS},
    .take_options = gv_openai_take_options,
    .judge = judge,
    .extend = extend,
    .probing = &probing,
};
