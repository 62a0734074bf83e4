/*
 * model.c - what the model writes: the turn of the script that the conversation has reached.
 *
 * It goes on with a turn only if the prompt is the conversation's own, followed by a beginning of
 * that turn's raw output. To any other prompt it says "WRONG:" and why, where a real model would
 * say something else than the first engine.
 */
#include "stages.h"

#define ASIDE (-1) /* the number of the turn that answers a request without tools */

const char *model_demanded_tool(const json_t *body)
{
    const json_t *choice = json_object_get(body, "tool_choice");
    const char *word = json_is_string(choice) ? json_string_value(choice) : text_at(choice, "type");
    const json_t *tool = json_array_get(json_object_get(body, "tools"), 0);
    const json_t *function = json_object_get(tool, "function"); /* of chats */
    bool is_demanded = *word != '\0' && strcmp(word, "auto") != 0 && strcmp(word, "none") != 0;
    return is_demanded ? json_string_value(json_object_get(function ? function : tool, "name"))
                       : NULL;
}

/* Runs of the assistant's messages since the user set the task. */
static int count_turns(const json_t *messages, const char *task)
{
    int count = 0;
    for (size_t i = 0; i < json_array_size(messages); i++) {
        const json_t *message = json_array_get(messages, i);
        if (says(message, "role", "assistant")) {
            count += says(json_array_get(messages, i - 1), "role", "assistant") ? 0 : 1;
        } else if (*task != '\0' && says(message, "role", "user") &&
                   strstr(text_at(message, "content"), task) != NULL) {
            count = 0;
        }
    }
    return count;
}

/* Whether a message behind the assistant's last one has `text`. */
static bool has_news(const json_t *messages, const char *text)
{
    for (size_t i = json_array_size(messages); i > 0; i--) {
        const json_t *message = json_array_get(messages, i - 1);
        if (says(message, "role", "assistant")) {
            break;
        }
        if (strstr(text_at(message, "content"), text) != NULL) {
            return true;
        }
    }
    return false;
}

/* The turn that follows the conversation; NULL: there is none, and `*why` says so. */
static json_t *make_turn(struct reply *reply, const struct conversation *asked, const char **why)
{
    const json_t *script = reply->job->worker->mock->turns.script;
    const char *answer = reply->job->worker->mock->options.answer;
    if (answer != NULL) {
        return json_pack("{s:s}", "content", answer);
    }
    if (script == NULL && model_demanded_tool(reply->job->body) == NULL) {
        return json_pack("{s:s}", "content", "A vine grows along the wall, and up to the roof.");
    }
    if (script == NULL) {
        return json_pack("{s:[{s:s,s:s}]}", "calls", "name", model_demanded_tool(reply->job->body),
                         "arguments", "{\"text\": \"a vine\"}");
    }
    bool is_aside = json_array_size(asked->tools) == 0 && *text_at(script, "aside") != '\0';
    int number = is_aside ? ASIDE : count_turns(asked->messages, text_at(script, "task"));
    json_object_set_new(reply->entry, "turn", json_integer(number));
    if (is_aside) {
        return json_pack("{s:s}", "content", text_at(script, "aside"));
    }
    json_t *turn = json_array_get(json_object_get(script, "turns"), (size_t)number);
    if (turn == NULL) {
        *why = "the script has no further turn";
    } else if (!has_news(asked->messages, "")) {
        *why = "the conversation ends with a finished message of the assistant";
    } else if (!has_news(asked->messages, text_at(turn, "expect"))) {
        *why = "the last messages lack what this turn expects";
    } else {
        return json_incref(turn);
    }
    return NULL;
}

/* Write the rest of the turn, if the prompt is that of `asked` and a beginning of the turn. */
static bool go_on(struct reply *reply, const struct conversation *asked, const json_t *turn,
                  bool thinks)
{
    struct gv_buf all;
    gv_buf_init(&all, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    template_put_prompt(&all, reply->job->worker, asked);
    size_t own_bytes = all.len;
    template_put_output(&all, reply->job->worker, turn, thinks);
    struct gv_slice text = gv_buf_slice(&all);
    struct gv_slice read = gv_buf_slice(&reply->prompt);
    GV_ASSERT(text.data != NULL);
    bool fits = read.len >= own_bytes && read.len + strlen(TURN_END) <= text.len &&
                gv_slice_equal(read, gv_slice_of(text.data, read.len));
    if (fits) {
        json_t *ids = tokenizer_encode(gv_slice_of(text.data + own_bytes, read.len - own_bytes));
        json_object_set_new(reply->entry, "from_token",
                            json_integer((json_int_t)json_array_size(ids)));
        json_decref(ids);
        GV_ASSERT(gv_buf_append(&reply->output,
                                gv_slice_of(text.data + read.len, text.len - read.len)) == GV_OK);
    }
    gv_buf_deinit(&all);
    return fits;
}

void model_answer(struct reply *reply, bool has_ids)
{
    struct conversation asked = reply->conversation;
    bool is_text = asked.continues && !has_ids;
    asked.messages = json_copy(asked.messages);
    if (asked.continues) {
        json_array_remove(asked.messages, json_array_size(asked.messages) - 1);
    }
    asked.continues = false;
    asked.opens_turn = true;
    reply->entry = json_pack("{s:i,s:s,s:i}", "turn", 0, "way",
                             has_ids   ? "ids"
                             : is_text ? "text"
                                       : "fresh",
                             "from_token", 0);
    const char *why = "the prompt is not this conversation and a beginning of this turn";
    json_t *turn = make_turn(reply, &asked, &why);
    /* SGLang has dropped the reasoning before a text, and a model goes on without it. */
    bool is_right =
        turn != NULL && (go_on(reply, &asked, turn, asked.thinks) ||
                         (is_text && reply_is_sglang(reply) && go_on(reply, &asked, turn, false)));
    if (!is_right) {
        PUT(&reply->output, "WRONG: %s." TURN_END, why);
    }
    json_object_set_new(reply->entry, "wrong", json_boolean(!is_right));
    json_decref(turn);
    json_decref(asked.messages);
}
