/*
 * turns.c - the script of turns, the breaks that wait for an answer, and the log of answers, with
 * their part of the control API.
 */
#include "stages.h"

#define BREAKS_MAX  64   /* that wait */
#define ANSWERS_MAX 4096 /* in the log; then the oldest is forgotten */

/* ---- the script ---- */

/* A turn as a message; NULL: it is malformed. */
static json_t *make_message(json_t *turn)
{
    const char *reasoning = "";
    const char *text = "";
    const char *expect = "";
    json_t *given = NULL;
    if (json_unpack(turn, "{s?s,s?s,s?s,s?o!}", "reasoning", &reasoning, "text", &text, "expect",
                    &expect, "calls", &given) != 0 ||
        (given != NULL && !json_is_array(given)) || json_array_size(given) > PARTS_MAX - 2) {
        return NULL;
    }
    json_t *calls = json_array();
    for (size_t i = 0; i < json_array_size(given); i++) {
        const char *name;
        const char *space = "";
        json_t *arguments = NULL;
        if (json_unpack(json_array_get(given, i), "{s:s,s?s,s?o!}", "name", &name, "namespace",
                        &space, "arguments", &arguments) != 0) {
            json_decref(calls);
            return NULL;
        }
        json_array_append_new(calls, conversation_make_call(space, name, arguments));
    }
    return json_pack("{s:s,s:s,s:s,s:o}", "reasoning", reasoning, "content", text, "expect", expect,
                     "calls", calls);
}

/* Lengths by bytes are the default because they are fast, although they contradict /tokenize. */
bool turns_apply_to(const struct conn *conn)
{
    const struct mock_worker *worker = conn->worker;
    bool has_turns = worker_is(worker, MOCK_VLLM) || worker_is(worker, MOCK_SGLANG);
    return worker->mock->turns.script != NULL || (has_turns && worker->mock->options.exact_tokens);
}

const char *turns_load(struct turns *turns, json_t *script)
{
    json_t *given;
    const char *text;
    int flag;
    if (json_unpack(script, "{s:o,s?s,s?s,s?b!}", "turns", &given, "task", &text, "aside", &text,
                    "newlines", &flag) != 0 ||
        !json_is_array(given)) {
        json_decref(script);
        return "a script is a JSON object with the list turns, and perhaps task, aside, newlines";
    }
    for (size_t i = 0; i < json_array_size(given); i++) {
        if (json_array_set_new(given, i, make_message(json_array_get(given, i))) != 0) {
            json_decref(script);
            return "a turn has only the texts reasoning, text and expect, and up to 64 calls, each "
                   "with a name and perhaps arguments and namespace";
        }
    }
    turns_deinit(turns);
    *turns = (struct turns){.script = script, .breaks = json_array(), .answers = json_array()};
    return NULL;
}

void turns_deinit(struct turns *turns)
{
    json_decref(turns->script);
    json_decref(turns->breaks);
    json_decref(turns->answers);
}

/* ---- the log ---- */

void turns_log(struct turns *turns, json_t *entry)
{
    if (turns->script == NULL) {
        return;
    }
    if (json_array_size(turns->answers) == ANSWERS_MAX) {
        json_array_remove(turns->answers, 0);
    }
    json_array_append(turns->answers, entry);
}

static int count_answers(const struct turns *turns, const char *flag)
{
    int count = 0;
    for (size_t i = 0; i < json_array_size(turns->answers); i++) {
        count += json_is_true(json_object_get(json_array_get(turns->answers, i), flag)) ? 1 : 0;
    }
    return count;
}

static json_t *body_of(const struct conn *conn)
{
    struct gv_slice body = gv_buf_slice(&conn->body);
    return json_loadb((const char *)body.data, body.len, 0, NULL);
}

void turns_control(struct conn *conn)
{
    struct turns *turns = &conn->worker->mock->turns;
    const char *problem = conn->method == GV_METHOD_POST ? turns_load(turns, body_of(conn)) : NULL;
    if (problem != NULL) {
        conn_error(conn, 400, problem);
        return;
    }
    conn_reply_json(conn, 200,
                    json_pack("{s:i,s:i,s:i,s:O?}", "breaks_waiting",
                              (int)json_array_size(turns->breaks), "broken",
                              count_answers(turns, "broken"), "wrong",
                              count_answers(turns, "wrong"), "answers", turns->answers));
}

/* ---- breaks ---- */

static bool is_among(const char *word, const char *const *words)
{
    while (*words != NULL && strcmp(*words, word) != 0) {
        words += 1;
    }
    return *words != NULL;
}

static bool is_break(json_t *order)
{
    static const char *const places[] = {"start", "reasoning", "text", "call", "event", NULL};
    static const char *const manners[] = {"close", "error", "hang", "abort", NULL};
    const char *at;
    const char *how = "close";
    int turn = 0;
    int call = 0;
    int events = 0;
    int count = 1;
    return json_unpack(order, "{s:s,s?s,s?i,s?i,s?i,s?i!}", "at", &at, "how", &how, "turn", &turn,
                       "call", &call, "events", &events, "count", &count) == 0 &&
           is_among(at, places) && is_among(how, manners) && turn >= 0 && call >= 0 &&
           events >= 0 && count >= 1;
}

void turns_add_break(struct conn *conn)
{
    struct turns *turns = &conn->worker->mock->turns;
    json_t *order = body_of(conn);
    if (json_is_true(json_object_get(order, "release"))) {
        struct mock *mock = conn->worker->mock;
        for (uint32_t i = 0; i < mock->options.worker_count; i++) {
            conn_close_stopped(&mock->workers[i]);
        }
        conn_reply_json(conn, 200, json_pack("{s:b}", "ok", 1));
    } else if (!is_break(order)) {
        conn_error(conn, 400,
                   "a break has at (start, reasoning, text, call or event), and perhaps how "
                   "(close, error, hang or abort) and the numbers turn, call, events and count");
    } else if (turns->script == NULL) {
        conn_error(conn, 409, "there is no script; give one with --turns or at /_mock/turns");
    } else if (json_array_size(turns->breaks) == BREAKS_MAX) {
        conn_error(conn, 409, "too many breaks are waiting");
    } else {
        json_array_append(turns->breaks, order);
        conn_reply_json(conn, 200, json_pack("{s:b}", "ok", 1));
    }
    json_decref(order);
}

static json_int_t number_at(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

/* Set where the answer breaks. false: it is of another turn, or has no such place. */
static bool place(const json_t *order, struct reply *reply)
{
    static const char *const names[] = {
        [PART_REASONING] = "reasoning", [PART_TEXT] = "text", [PART_CALL] = "call"};
    json_int_t turn = number_at(reply->entry, "turn");
    if (turn < 0 || (json_object_get(order, "turn") != NULL && number_at(order, "turn") != turn)) {
        return false;
    }
    if (says(order, "at", "event")) {
        reply->break_at_event = (uint32_t)number_at(order, "events");
        return true;
    }
    if (says(order, "at", "start")) {
        reply->break_at_byte = 0;
        return true;
    }
    for (uint32_t i = 0; i < reply->part_count; i++) {
        const struct part *part = &reply->parts[i];
        if (says(order, "at", names[part->kind]) &&
            (part->kind != PART_CALL || part->call == number_at(order, "call"))) {
            reply->break_at_byte = (part->begin + part->end + 1) / 2;
            return true;
        }
    }
    return false;
}

void turns_take_break(struct turns *turns, struct reply *reply)
{
    for (size_t i = 0; i < json_array_size(turns->breaks); i++) {
        json_t *order = json_array_get(turns->breaks, i);
        if (place(order, reply)) {
            reply->order = json_incref(order);
            json_int_t left = number_at(order, "count") - 1;
            json_object_set_new(order, "count", json_integer(left));
            if (left <= 0) {
                json_array_remove(turns->breaks, i);
            }
            return;
        }
    }
}
