/*
 * responses_request.c - writes the request that continues an answer of the Responses API.
 *
 * With "enable_response_messages", vLLM returns the token ids of the prompt. If it ignores ids in a
 * request, it can still continue a last message whose status is "incomplete".
 */
#include "api/formats/openai_request.h"

static enum gv_err take_options(struct gv_buf *body, struct gv_buf *options)
{
    static const char *const names[] = {
        "max_output_tokens",
        "min_tokens",
        "stream",
        "store",
        "background",
        "request_id",
        "text",
        "tool_choice",
        "structured_outputs",
        "include",
        "reasoning",
        "kv_transfer_params",
        "enable_response_messages",
    };
    return gv_splice_take(body, names, sizeof names / sizeof names[0], options);
}

static bool is_structured(struct gv_slice options)
{
    struct gv_slice text;
    struct gv_slice grammar;
    GV_MEMBERS(options, {"text", &text}, {"structured_outputs", &grammar});
    struct gv_slice type = gv_member_of(gv_member_of(text, "format"), "type");
    return grammar.len > 0 || (type.len > 0 && !gv_escape_equals(type, "\"text\"")) ||
           gv_openai_forces_tool(options);
}

/* A request with "previous_response_id" or "background" cannot move to another worker: only its own
 * engine has the previous response, or keeps working on the background one. */
static enum gv_cut_reason judge(struct gv_continued_body *continued)
{
    struct gv_slice options = gv_buf_slice(&continued->options);
    struct gv_slice store;
    struct gv_slice background;
    struct gv_slice include;
    struct gv_slice reasoning;
    GV_MEMBERS(options, {"store", &store}, {"background", &background}, {"include", &include},
               {"reasoning", &reasoning});
    continued->wants_store = !gv_slice_is(store, "false");
    continued->effort = gv_member_of(reasoning, "effort");
    if (gv_slice_is(background, "true") ||
        gv_member_of(gv_buf_slice(&continued->base), "previous_response_id").len > 0) {
        return GV_CUT_STORED;
    }
    if (gv_escape_find(include, "logprobs\"") != NULL) {
        return GV_CUT_LOGPROBS;
    }
    return is_structured(options) ? GV_CUT_STRUCTURED : GV_CUT_NONE;
}

static void read_prompt(struct gv_slice json, struct gv_token_probe *probe)
{
    struct gv_slice response;
    struct gv_slice usage;
    struct gv_slice inputs;
    GV_MEMBERS(json, {"response", &response}, {"usage", &usage}, {"input_messages", &inputs});
    usage = usage.len > 0 ? usage : gv_member_of(response, "usage");
    if (usage.len > 0) {
        probe->prompt_tokens = gv_splice_number(usage, "input_tokens", 0);
        probe->ids = gv_member_of(gv_first_of(inputs), "tokens");
    }
}

static bool wrap(const struct gv_continued_body *continued, struct gv_slice raw,
                 struct gv_insertion *insertion)
{
    struct gv_slice input = gv_member_of(gv_buf_slice(&continued->base), "input");
    bool is_text = gv_slice_starts_with(input, "\"");
    if (!is_text && gv_first_of(input).len == 0) {
        return false;
    }
    const struct gv_slice parts[GV_INSERTION_PARTS_MAX] = {
        gv_slice_text(is_text ? "[{\"role\":\"user\",\"content\":" : ""),
        gv_slice_of(input.data, is_text ? input.len : input.len - 1),
        gv_slice_text(is_text ? "}" : ""),
        gv_slice_text(",{\"type\":\"message\",\"id\":\"msg_0\",\"role\":\"assistant\",\"status\":"
                      "\"incomplete\",\"content\":[{\"type\":\"output_text\",\"annotations\":[],"
                      "\"text\":\""),
        raw,
        gv_slice_text("\"}]}]"),
    };
    memcpy(insertion->parts, parts, sizeof parts);
    insertion->at = input.data;
    insertion->replaced_bytes = input.len;
    return true;
}

static const struct gv_probing probing = {
    .whole = {{"stream", GV_SLICE("false")}, {"store", GV_SLICE("false")}},
    .streamed = {{"store", GV_SLICE("false")}},
    .ids_switch = "enable_response_messages",
    .read_prompt = read_prompt,
    .wrap = wrap,
};

const struct gv_request_format gv_responses_request = {
    .limits = {.max_names = {"max_output_tokens"},
               .default_name = "max_output_tokens",
               .min_name = "min_tokens"},
    .take_options = take_options,
    .judge = judge,
    .probing = &probing,
};
