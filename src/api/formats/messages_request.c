/*
 * messages_request.c - writes the request that continues an answer of the Messages API.
 *
 * Engines treat a last assistant message as finished, so only token ids can continue it. But this
 * API never returns the prompt's ids, and a stock vLLM has no path that renders it. So this file
 * translates the request to a chat exactly as vLLM does, and /tokenize gives the ids of that chat.
 */
#include "api/formats/openai_request.h"

#define BILLING_LINE "x-anthropic-billing-header"

/* A variant of the translation is a combination of these bits. */
#define MERGES_SYSTEM 1u /* all system messages are merged into a first one */
#define ALWAYS_THINKS 2u /* disabled thinking becomes a low effort */

static enum gv_err take_options(struct gv_buf *body, struct gv_buf *options)
{
    static const char *const names[] = {
        "max_tokens",  "stream",        "thinking",   "output_config",
        "tool_choice", "output_format", "min_tokens", "kv_transfer_params"};
    return gv_splice_take(body, names, sizeof names / sizeof names[0], options);
}

static bool has_type(struct gv_slice object, const char *type)
{
    return gv_escape_equals(gv_inside_of(gv_member_of(object, "type")), type);
}

/* vLLM cannot make a model think only between tool calls, so it turns thinking off for that. */
static bool is_thinking_disabled(const struct gv_continued_body *continued)
{
    struct gv_slice thinking = gv_member_of(gv_buf_slice(&continued->options), "thinking");
    return has_type(thinking, "disabled") || has_type(thinking, "between_tools");
}

static enum gv_cut_reason judge(struct gv_continued_body *continued)
{
    struct gv_slice config;
    struct gv_slice choice;
    struct gv_slice format;
    GV_MEMBERS(gv_buf_slice(&continued->options), {"output_config", &config},
               {"tool_choice", &choice}, {"output_format", &format});
    continued->effort = is_thinking_disabled(continued) ? gv_slice_text("\"none\"")
                                                        : gv_member_of(config, "effort");
    bool is_free = format.len == 0 && gv_member_of(config, "format").len == 0 &&
                   (choice.len == 0 || has_type(choice, "auto") || has_type(choice, "none"));
    return is_free ? GV_CUT_NONE : GV_CUT_STRUCTURED;
}

/* The event "message_start" has the token counts of the prompt. */
static void read_prompt(struct gv_slice json, struct gv_token_probe *probe)
{
    struct gv_slice usage = gv_member_of(gv_member_of(json, "message"), "usage");
    if (usage.len > 0) {
        probe->prompt_tokens = gv_messages_prompt_tokens(usage);
    }
}

/* ---- system messages ---- */

static bool next_block(struct gv_slice *content, struct gv_slice *block)
{
    return content->len > 0 && content->data[0] != '"' && gv_splice_next(content, block);
}

/* Append the text of `content`, a string or an array of blocks. Like vLLM, skip a text that starts
 * with the billing line, unless it is the top-level string "system". This matters only for a
 * spelling that gv_billing_line_remove() has left in the body. */
static void add_system_text(struct gv_slice content, bool is_inline, struct gv_pieces *pieces)
{
    struct gv_slice block;
    struct gv_slice text = gv_inside_of(content);
    if (!is_inline || !gv_escape_starts_with(text, BILLING_LINE)) {
        gv_pieces_add(pieces, text);
    }
    while (next_block(&content, &block)) {
        text = gv_inside_of(gv_member_of(block, "text"));
        if (!gv_escape_starts_with(text, BILLING_LINE)) {
            gv_pieces_add(pieces, text);
        }
    }
}

/* Append one system message with the text of `content` and of all system messages in the array
 * `merged`, unless it would be empty. `is_inline` says that `content` comes from "messages". */
static void add_system(struct gv_slice content, bool is_inline, struct gv_slice merged,
                       struct gv_pieces *pieces)
{
    struct gv_slice message;
    struct gv_slice role;
    size_t before = pieces->out->len;
    gv_pieces_next(pieces, "{\"role\":\"system\",\"content\":\"");
    size_t empty = pieces->out->len;
    add_system_text(content, is_inline, pieces);
    while (next_block(&merged, &message)) {
        GV_MEMBERS(message, {"role", &role}, {"content", &content});
        if (gv_escape_equals(role, "\"system\"")) {
            add_system_text(content, true, pieces);
        }
    }
    if (pieces->out->len == empty) {
        pieces->out->len = before;
    } else {
        gv_pieces_text(pieces, "\"}");
    }
}

/* ---- other messages ---- */

struct block {
    struct gv_slice type; /* without quotes; the other fields are raw JSON */
    struct gv_slice text;
    struct gv_slice thinking;
    struct gv_slice id;
    struct gv_slice name;
    struct gv_slice input;
    struct gv_slice call_id;
    struct gv_slice content;
};

/* Advance `*content` to its next block of `type`, or of any type if that is NULL. */
static bool find_block(struct gv_slice *content, const char *type, struct block *block)
{
    struct gv_slice json;
    while (next_block(content, &json)) {
        GV_MEMBERS(json, {"type", &block->type}, {"text", &block->text},
                   {"thinking", &block->thinking}, {"id", &block->id}, {"name", &block->name},
                   {"input", &block->input}, {"tool_use_id", &block->call_id},
                   {"content", &block->content});
        block->type = gv_inside_of(block->type);
        if (type == NULL || gv_escape_equals(block->type, type)) {
            return true;
        }
    }
    return false;
}

/* Append a tool result as a message. Fails if it has an image, since vLLM then ignores token
 * ids. */
static bool add_result(const struct block *result, struct gv_pieces *pieces)
{
    struct gv_slice content = result->content;
    struct block block;
    bool is_first = true;
    gv_pieces_next(pieces, "{\"role\":\"tool\",\"content\":\"");
    gv_pieces_add(pieces, gv_inside_of(content));
    while (find_block(&content, NULL, &block)) {
        if (gv_escape_equals(block.type, "image")) {
            return false;
        }
        if (gv_escape_equals(block.type, "text")) {
            gv_pieces_text(pieces, is_first ? "" : "\\n");
            gv_pieces_add(pieces, gv_inside_of(block.text));
            is_first = false;
        }
    }
    gv_pieces_text(pieces, "\"");
    gv_pieces_member(pieces, "tool_call_id", result->call_id);
    gv_pieces_text(pieces, "}");
    return true;
}

/* Append the `count` text blocks as "content": a string for one, an array of parts for more. */
static void add_texts(struct gv_slice content, size_t count, struct gv_pieces *pieces)
{
    struct block block;
    if (count > 1) {
        gv_pieces_next(pieces, "\"content\":[");
    }
    while (find_block(&content, "text", &block)) {
        if (gv_inside_of(block.text).len > 0 && count == 1) {
            gv_pieces_member(pieces, "content", block.text);
        } else if (gv_inside_of(block.text).len > 0) {
            gv_pieces_next(pieces, "{\"type\":\"text\"");
            gv_pieces_member(pieces, "text", block.text);
            gv_pieces_text(pieces, "}");
        }
    }
    gv_pieces_text(pieces, count > 1 ? "]" : "");
}

static void add_reasoning(struct gv_slice content, struct gv_pieces *pieces)
{
    struct block block;
    gv_pieces_next(pieces, "\"reasoning\":\"");
    while (find_block(&content, "thinking", &block)) {
        gv_pieces_add(pieces, gv_inside_of(block.thinking));
    }
    gv_pieces_text(pieces, "\"");
}

static void add_calls(struct gv_slice content, struct gv_pieces *pieces)
{
    struct block block;
    gv_pieces_next(pieces, "\"tool_calls\":[");
    while (find_block(&content, "tool_use", &block)) {
        gv_pieces_next(pieces, "{\"type\":\"function\"");
        gv_pieces_member(pieces, "id", block.id);
        gv_pieces_next(pieces, "\"function\":{\"arguments\":");
        gv_pieces_quote(pieces, block.input.len > 0 ? block.input : gv_slice_text("{}"));
        gv_pieces_member(pieces, "name", block.name);
        gv_pieces_text(pieces, "}}");
    }
    gv_pieces_text(pieces, "]");
}

/* Translate one message. Its tool results become separate messages, which come first. Returns false
 * if it has an image. */
static bool add_message(struct gv_slice role, struct gv_slice content, struct gv_pieces *pieces)
{
    bool is_text = gv_slice_starts_with(content, "\"");
    bool has_reasoning = false;
    bool has_calls = false;
    size_t text_count = 0;
    struct block block;
    for (struct gv_slice rest = content; find_block(&rest, NULL, &block);) {
        if (gv_escape_equals(block.type, "image") ||
            (gv_escape_equals(block.type, "tool_result") && !add_result(&block, pieces))) {
            return false;
        }
        text_count +=
            gv_escape_equals(block.type, "text") && gv_inside_of(block.text).len > 0 ? 1 : 0;
        has_reasoning = has_reasoning || gv_escape_equals(block.type, "thinking");
        has_calls = has_calls || gv_escape_equals(block.type, "tool_use");
    }
    if (!is_text && text_count == 0 && gv_escape_equals(role, "\"user\"")) {
        return true;
    }
    gv_pieces_next(pieces, "{");
    gv_pieces_member(pieces, "role", role);
    if (is_text) {
        gv_pieces_member(pieces, "content", content);
    } else if (text_count > 0) {
        add_texts(content, text_count, pieces);
    }
    if (has_reasoning) {
        add_reasoning(content, pieces);
    }
    if (has_calls) {
        add_calls(content, pieces);
    }
    gv_pieces_text(pieces, "}");
    return true;
}

/* ---- the chat ---- */

/* Translate a tool to a function. As in vLLM, a schema without a type gets "type":"object". */
static void add_tool(struct gv_slice tool, struct gv_pieces *pieces)
{
    struct gv_slice name;
    struct gv_slice description;
    struct gv_slice schema;
    struct gv_slice strict;
    struct gv_slice defers;
    struct gv_slice type;
    GV_MEMBERS(tool, {"name", &name}, {"description", &description}, {"input_schema", &schema},
               {"strict", &strict}, {"defer_loading", &defers});
    gv_pieces_next(pieces, "{\"type\":\"function\",\"function\":{");
    gv_pieces_member(pieces, "name", name);
    gv_pieces_member(pieces, "description", description);
    if (gv_slice_starts_with(schema, "{") && !gv_splice_find(schema, "type", &type)) {
        struct gv_slice rest = schema;
        bool has_members = gv_splice_next_member(&rest, &name, &type);
        gv_pieces_member(pieces, "parameters", gv_slice_of(schema.data, schema.len - 1));
        gv_pieces_text(pieces, has_members ? ",\"type\":\"object\"}" : "\"type\":\"object\"}");
    } else {
        gv_pieces_member(pieces, "parameters", schema);
    }
    gv_pieces_member(pieces, "strict", strict);
    gv_pieces_member(pieces, "defer_loading", defers);
    gv_pieces_text(pieces, "}}");
}

static bool translate(const struct gv_continued_body *continued, unsigned variant,
                      struct gv_pieces *pieces)
{
    struct gv_slice system;
    struct gv_slice messages;
    struct gv_slice tools;
    struct gv_slice item;
    bool merges = (variant & MERGES_SYSTEM) != 0;
    bool thinks = (variant & ALWAYS_THINKS) != 0;
    bool has_inline = false;
    if (thinks && !is_thinking_disabled(continued)) {
        return false;
    }
    GV_MEMBERS(gv_buf_slice(&continued->base), {"system", &system}, {"messages", &messages},
               {"tools", &tools});
    gv_pieces_next(pieces, "\"messages\":[");
    add_system(system, false, merges ? messages : gv_slice_text(""), pieces);
    while (next_block(&messages, &item)) {
        struct gv_slice role;
        struct gv_slice content;
        GV_MEMBERS(item, {"role", &role}, {"content", &content});
        bool is_system = gv_escape_equals(role, "\"system\"");
        has_inline = has_inline || is_system;
        if (is_system && !merges) {
            add_system(content, true, gv_slice_text(""), pieces);
        } else if (!is_system && !add_message(role, content, pieces)) {
            return false;
        }
    }
    gv_pieces_text(pieces, "]");
    if (tools.len > 0) {
        gv_pieces_next(pieces, "\"tools\":[");
        while (next_block(&tools, &item)) {
            add_tool(item, pieces);
        }
        gv_pieces_text(pieces, "]");
    }
    gv_probing_write_template(continued, thinks ? gv_slice_text("\"low\"") : continued->effort,
                              pieces);
    return has_inline || !merges;
}

static const struct gv_probing probing = {
    .whole = {{"stream", GV_SLICE("false")}},
    .render_path = "/v1/messages/render",
    .read_prompt = read_prompt,
    .translate = translate,
};

const struct gv_request_format gv_messages_request = {
    .limits = {.max_names = {"max_tokens"},
               .default_name = "max_tokens",
               .min_name = "min_tokens",
               .budget = "thinking"},
    .take_options = take_options,
    .judge = judge,
    .probing = &probing,
};
