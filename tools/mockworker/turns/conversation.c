/*
 * conversation.c - reads a chat, a request for a message or one for a response as one list of
 * messages. It joins blocks and items as vLLM does, since the same conversation must give the same
 * prompt in each API.
 */
#include "stages.h"

#include <stdlib.h>

#define BILLING_LINE "x-anthropic-billing-header"

static json_t *add_message(struct conversation *conversation, const char *role)
{
    json_t *message = json_pack("{s:s,s:[]}", "role", role, "calls");
    json_array_append_new(conversation->messages, message);
    return message;
}

/* Add to a text of a message; `joint` stands between two pieces. */
static void add_text(json_t *message, const char *name, const char *joint, const char *text)
{
    const char *before = text_at(message, name);
    json_object_set_new(message, name,
                        json_sprintf("%s%s%s", before, *before == '\0' ? "" : joint, text));
}

/* `content` is a string, or a list of parts of which only texts and images count. */
static void add_content(struct conversation *conversation, json_t *message, const json_t *content)
{
    if (json_is_string(content)) {
        add_text(message, "content", "\n", json_string_value(content));
    }
    for (size_t i = 0; i < json_array_size(content); i++) {
        const json_t *part = json_array_get(content, i);
        if (strstr(text_at(part, "type"), "image") != NULL) {
            conversation->has_images = true;
            add_text(message, "content", "\n", "<image>");
        } else if (*text_at(part, "text") != '\0') {
            add_text(message, "content", "\n", text_at(part, "text"));
        }
    }
}

static json_t *make_flat_name(const char *space, const char *name)
{
    return json_sprintf("%s%s%s", space, *space == '\0' ? "" : "__", name);
}

/* Engines parse the arguments, and templates write them again in their own spacing. */
json_t *conversation_make_call(const char *space, const char *name, const json_t *arguments)
{
    const char *given = json_string_value(arguments);
    json_t *parsed = given == NULL ? NULL : json_loads(given, 0, NULL);
    char *text = json_dumps(parsed != NULL ? parsed : arguments, 0);
    const char *unparsed = given != NULL && *given != '\0' ? given : "{}";
    json_t *call = json_pack("{s:o,s:s}", "name", make_flat_name(space, name), "arguments",
                             text != NULL ? text : unparsed);
    free(text);
    json_decref(parsed);
    return call;
}

static void add_call(json_t *message, const json_t *call, const json_t *arguments)
{
    json_array_append_new(
        json_object_get(message, "calls"),
        conversation_make_call(text_at(call, "namespace"), text_at(call, "name"), arguments));
}

static void add_tool(struct conversation *conversation, const char *space, const json_t *tool)
{
    const json_t *function = json_object_get(tool, "function"); /* of chats */
    tool = function != NULL ? function : tool;
    json_t *schema = json_object_get(tool, "input_schema"); /* of messages */
    if (*text_at(tool, "name") != '\0') {
        json_array_append_new(
            conversation->tools,
            json_pack("{s:o,s:s,s:O?}", "name", make_flat_name(space, text_at(tool, "name")),
                      "description", text_at(tool, "description"), "parameters",
                      schema != NULL ? schema : json_object_get(tool, "parameters")));
    }
}

static void read_tools(struct conversation *conversation, const json_t *tools)
{
    for (size_t i = 0; i < json_array_size(tools); i++) {
        const json_t *tool = json_array_get(tools, i);
        const json_t *members = json_object_get(tool, "tools");
        if (!says(tool, "type", "namespace")) {
            add_tool(conversation, "", tool);
        }
        for (size_t k = 0; k < json_array_size(members); k++) {
            add_tool(conversation, text_at(tool, "name"), json_array_get(members, k));
        }
    }
}

/* ---- /v1/chat/completions ---- */

static void read_chat(struct conversation *conversation, const json_t *body)
{
    const json_t *messages = json_object_get(body, "messages");
    for (size_t i = 0; i < json_array_size(messages); i++) {
        const json_t *given = json_array_get(messages, i);
        json_t *message = add_message(conversation, text_at(given, "role"));
        add_content(conversation, message, json_object_get(given, "content"));
        const char *reasoning = text_at(given, "reasoning");
        add_text(message, "reasoning", "",
                 *reasoning != '\0' ? reasoning : text_at(given, "reasoning_content"));
        const json_t *calls = json_object_get(given, "tool_calls");
        for (size_t k = 0; k < json_array_size(calls); k++) {
            const json_t *function = json_object_get(json_array_get(calls, k), "function");
            add_call(message, function, json_object_get(function, "arguments"));
        }
    }
    conversation->continues = json_is_true(json_object_get(body, "continue_final_message"));
    conversation->opens_turn = !json_is_false(json_object_get(body, "add_generation_prompt"));
}

/* ---- /v1/messages ---- */

static void read_system(struct conversation *conversation, const json_t *system, bool drops_billing)
{
    if (!json_is_string(system) && json_array_size(system) == 0) {
        return;
    }
    json_t *message = add_message(conversation, "system");
    if (json_is_string(system)) {
        add_content(conversation, message, system);
    }
    for (size_t i = 0; i < json_array_size(system); i++) {
        const char *text = text_at(json_array_get(system, i), "text");
        if (!drops_billing || !gv_slice_starts_with(gv_slice_text(text), BILLING_LINE)) {
            add_text(message, "content", drops_billing ? "" : "\n", text);
        }
    }
}

/* The results of tools become messages of their own, before the rest of the user's message. */
static void read_blocks(struct conversation *conversation, const json_t *given)
{
    const json_t *content = json_object_get(given, "content");
    size_t result_count = 0;
    for (size_t i = 0; i < json_array_size(content); i++) {
        const json_t *block = json_array_get(content, i);
        if (says(block, "type", "tool_result")) {
            add_content(conversation, add_message(conversation, "tool"),
                        json_object_get(block, "content"));
            result_count += 1;
        }
    }
    if (result_count > 0 && result_count == json_array_size(content)) {
        return;
    }
    json_t *message = add_message(conversation, text_at(given, "role"));
    add_content(conversation, message, content);
    for (size_t i = 0; i < json_array_size(content); i++) {
        const json_t *block = json_array_get(content, i);
        if (says(block, "type", "thinking")) {
            add_text(message, "reasoning", "", text_at(block, "thinking"));
        } else if (says(block, "type", "tool_use")) {
            add_call(message, block, json_object_get(block, "input"));
        }
    }
}

/* ---- /v1/responses ---- */

/* The assistant's message that an item goes into: the last one, unless that has `member` already.
 */
static json_t *find_own_message(struct conversation *conversation, const char *member)
{
    json_t *last =
        json_array_get(conversation->messages, json_array_size(conversation->messages) - 1);
    bool joins = says(last, "role", "assistant") &&
                 (member == NULL || json_object_get(last, member) == NULL);
    return joins ? last : add_message(conversation, "assistant");
}

static void read_item(struct conversation *conversation, const json_t *item)
{
    const json_t *content = json_object_get(item, "content");
    if (says(item, "type", "function_call")) {
        add_call(find_own_message(conversation, NULL), item, json_object_get(item, "arguments"));
    } else if (says(item, "type", "custom_tool_call")) {
        json_t *arguments = json_pack("{s:s}", "input", text_at(item, "input"));
        add_call(find_own_message(conversation, NULL), item, arguments);
        json_decref(arguments);
    } else if (json_object_get(item, "output") != NULL) {
        add_content(conversation, add_message(conversation, "tool"),
                    json_object_get(item, "output"));
    } else if (says(item, "type", "reasoning")) {
        const json_t *texts =
            json_array_size(content) > 0 ? content : json_object_get(item, "summary");
        add_text(find_own_message(conversation, "reasoning"), "reasoning", "",
                 text_at(json_array_get(texts, 0), "text"));
    } else if (says(item, "role", "assistant")) {
        add_content(conversation, find_own_message(conversation, "content"), content);
    } else if (*text_at(item, "role") != '\0') {
        add_content(conversation, add_message(conversation, text_at(item, "role")), content);
    }
}

static void read_input(struct conversation *conversation, struct mock_worker *worker,
                       const json_t *body)
{
    read_system(conversation, json_object_get(body, "instructions"), false);
    const json_t *earlier = store_find_messages(worker, text_at(body, "previous_response_id"));
    for (size_t i = 0; i < json_array_size(earlier); i++) {
        if (!says(json_array_get(earlier, i), "role", "system")) {
            json_array_append_new(conversation->messages,
                                  json_deep_copy(json_array_get(earlier, i)));
        }
    }
    const json_t *input = json_object_get(body, "input");
    if (json_is_string(input)) {
        add_content(conversation, add_message(conversation, "user"), input);
    }
    for (size_t i = 0; i < json_array_size(input); i++) {
        read_item(conversation, json_array_get(input, i));
    }
    const json_t *last = json_array_get(input, json_array_size(input) - 1);
    conversation->continues =
        worker_is(worker, MOCK_VLLM) && json_object_get(last, "call_id") == NULL &&
        (says(last, "status", "incomplete") || says(last, "status", "in_progress"));
}

/* ---- all ---- */

static bool thinks(const json_t *body)
{
    const json_t *variables = json_object_get(body, "chat_template_kwargs");
    return !json_is_false(json_object_get(variables, "enable_thinking")) &&
           !says(body, "reasoning_effort", "none") &&
           !says(json_object_get(body, "reasoning"), "effort", "none") &&
           !says(json_object_get(body, "thinking"), "type", "disabled") &&
           !says(json_object_get(body, "thinking"), "type", "between_tools");
}

void conversation_read(struct conversation *conversation, struct mock_worker *worker,
                       enum gv_api api, const json_t *body)
{
    *conversation = (struct conversation){.messages = json_array(),
                                          .tools = json_array(),
                                          .thinks = thinks(body),
                                          .opens_turn = true};
    read_tools(conversation, json_object_get(body, "tools"));
    if (api == GV_API_MESSAGES) {
        const json_t *messages = json_object_get(body, "messages");
        read_system(conversation, json_object_get(body, "system"), worker_is(worker, MOCK_VLLM));
        for (size_t i = 0; i < json_array_size(messages); i++) {
            read_blocks(conversation, json_array_get(messages, i));
        }
    } else if (api == GV_API_RESPONSES) {
        read_input(conversation, worker, body);
    } else {
        read_chat(conversation, body);
    }
    const json_t *last =
        json_array_get(conversation->messages, json_array_size(conversation->messages) - 1);
    conversation->continues = conversation->continues && says(last, "role", "assistant");
}

void conversation_deinit(struct conversation *conversation)
{
    json_decref(conversation->messages);
    json_decref(conversation->tools);
}
