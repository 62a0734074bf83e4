/*
 * client.c - see client.h.
 */
#include "vinectl/demo/client.h"

#include "vinectl/demo/cluster.h"
#include "vinectl/members.h"
#include "vinectl/visible.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/prng.h"
#include "grapevine/http/head.h"
#include "grapevine/net/loop.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define FIRST_TURN_LINES 700 /* about 8,400 tokens */
#define LATER_TURN_LINES 20
#define LINE_BYTES_MAX   80
#define AGENTS           12
#define SESSION_TURNS    20

static const struct fetch_options options = {.timeout_ms = 120000};

/* ---- prompts ---- */

/* Sessions differ in every line. Else the nodes would report one session whose history is edited.
 */
static json_t *make_question(unsigned session, unsigned turn)
{
    struct gv_prng prng;
    gv_prng_init(&prng, (uint64_t)session * SESSION_TURNS + turn);
    unsigned line_count = turn == 0 ? FIRST_TURN_LINES : LATER_TURN_LINES;
    char *text = new_array(line_count + 1, LINE_BYTES_MAX);
    int len = snprintf(text, LINE_BYTES_MAX, "Read part %u of the log of vineyard %u.\n", turn + 1,
                       session);
    for (unsigned row = 1; row <= line_count; row++) {
        len += snprintf(text + len, LINE_BYTES_MAX, "Row %u has yielded %u kg of grapes.\n", row,
                        100 + (unsigned)gv_prng_below(&prng, 900));
    }
    json_t *message = json_pack("{s:s, s:s}", "role", "user", "content", text);
    free(text);
    return message;
}

/* As with an agent, the prompt of a turn begins with that of the turn before. The caller owns it.
 */
static char *make_body(unsigned session, unsigned turn)
{
    json_t *messages = json_pack("[o]", make_question(session, 0));
    for (unsigned i = 1; i <= turn; i++) {
        json_array_append_new(messages,
                              json_pack("{s:s, s:s}", "role", "assistant", "content", "Go on."));
        json_array_append_new(messages, make_question(session, i));
    }
    json_t *json = json_pack("{s:s, s:b, s:{s:b}, s:o}", "model", DEMO_MODEL, "stream", true,
                             "stream_options", "include_usage", true, "messages", messages);
    char *body = json_dumps(json, 0);
    json_decref(json);
    GV_ASSERT(body != NULL);
    return body;
}

void client_print_request(void)
{
    char *body = make_body(1, 0);
    puts(body);
    free(body);
}

/* ---- one streamed chat ---- */

struct chat {
    char *body; /* owned */
    bool prints;
    bool kills;
    bool has_killed;
    bool is_whole; /* [DONE] has come */
    char node[64];
    char worker[128];
    size_t read_bytes; /* of the reply */
    uint64_t first_piece_at_us;
    uint64_t prompt_tokens;
    uint64_t cached_tokens;
};

static bool is_local(const char *url)
{
    return gv_slice_starts_with(gv_slice_text(url), DEMO_URL);
}

/* A simulated engine dies of this request without a response. Any other engine refuses it. */
static void kill_engine(struct chat *chat)
{
    if (!is_local(chat->worker)) {
        return;
    }
    struct fetch fetch = {.url = chat->worker, .path = "/_mock/kill", .body = gv_slice_text("{}")};
    fetch_all(&fetch, 1, &options);
    chat->has_killed = fetch.err != GV_OK;
    fetch_deinit(&fetch);
    if (chat->has_killed) {
        print_line(stdout, "[killed the engine at %s]", chat->worker);
    }
}

static uint64_t count_in(const json_t *object, const char *name)
{
    json_int_t count = json_integer_value(json_object_get(object, name));
    return count > 0 ? (uint64_t)count : 0;
}

static void read_event(struct chat *chat, const json_t *event)
{
    const json_t *usage = json_object_get(event, "usage");
    if (json_is_object(usage)) {
        chat->prompt_tokens = count_in(usage, "prompt_tokens");
        chat->cached_tokens =
            count_in(json_object_get(usage, "prompt_tokens_details"), "cached_tokens");
    }
    const json_t *choice = json_array_get(json_object_get(event, "choices"), 0);
    const char *piece = gv_or_empty(
        json_string_value(json_object_get(json_object_get(choice, "delta"), "content")));
    if (!chat->prints || piece[0] == '\0') {
        return;
    }
    if (chat->first_piece_at_us == 0) {
        chat->first_piece_at_us = gv_clock_us();
    }
    char *shown = visible_text(piece, GV_ENCODING_LINES);
    fputs(shown, stdout);
    free(shown);
    if (chat->kills && !chat->has_killed && strchr(piece, '\n') != NULL) {
        kill_engine(chat);
    }
    (void)fflush(stdout);
}

static void on_head(const struct fetch *fetch, const struct gv_head *head)
{
    struct chat *chat = fetch->owner;
    (void)gv_slice_copy_text(gv_head_find(head, "x-grapevine-node"), chat->node, sizeof chat->node);
    (void)gv_slice_copy_text(gv_head_find(head, "x-grapevine-worker"), chat->worker,
                             sizeof chat->worker);
}

/* Each event of a chat is one line. */
static void on_reply(const struct fetch *fetch)
{
    static const char field[] = "data: ";
    struct chat *chat = fetch->owner;
    struct gv_slice reply = gv_buf_slice(&fetch->reply);
    while (chat->read_bytes < reply.len) {
        const char *begin = (const char *)reply.data + chat->read_bytes;
        const char *end = memchr(begin, '\n', reply.len - chat->read_bytes);
        if (end == NULL) {
            return;
        }
        struct gv_slice line = gv_slice_of(begin, (size_t)(end - begin));
        chat->read_bytes += line.len + 1;
        if (gv_slice_is(line, "data: [DONE]")) {
            chat->is_whole = true;
        } else if (gv_slice_starts_with(line, field)) {
            json_t *event = json_loadb(begin + strlen(field), line.len - strlen(field), 0, NULL);
            read_event(chat, event);
            json_decref(event);
        }
    }
}

static struct fetch prepare_chat(struct chat *chat, const char *url)
{
    return (struct fetch){.url = url,
                          .path = "/v1/chat/completions",
                          .body = gv_slice_text(chat->body),
                          .on_head = on_head,
                          .on_reply = on_reply,
                          .owner = chat};
}

/* Free what the chat and its request own. If it has failed, `error` gets the reason. */
static void finish_chat(struct chat *chat, struct fetch *fetch, char error[ERROR_BYTES])
{
    if (!chat->is_whole && fetch->status == 200) {
        snprintf(error, ERROR_BYTES, "the response was truncated; the nodes' log says why");
    } else if (!chat->is_whole) {
        enum outcome outcome;
        json_decref(request_read(fetch, error, &outcome));
    }
    fetch_deinit(fetch);
    free(chat->body);
}

/* ---- commands ---- */

/* After OUTCOME_OK, the caller owns `nodes`. */
static enum outcome find_demo(const struct context *context, struct answers *nodes)
{
    enum outcome outcome = OUTCOME_OK;
    if (!members_list(context, nodes, &outcome)) {
        print_error(
            "%s",
            outcome == OUTCOME_REFUSED
                ? "this command sends no key; it is for a 'vinectl demo' without one"
                : "start 'vinectl demo' in another terminal, and use the commands that it prints");
        return outcome;
    }
    bool is_demo = nodes->count == DEMO_NODES;
    for (size_t i = 0; is_demo && i < DEMO_NODES; i++) {
        is_demo =
            strcmp(nodes->items[i].node, demo_node_names[i]) == 0 && is_local(nodes->items[i].url);
    }
    if (!is_demo) {
        print_error("%s is not a node of 'vinectl demo'; give one with --endpoint",
                    context->endpoint);
        answers_deinit(nodes);
    }
    return is_demo ? OUTCOME_OK : OUTCOME_USAGE;
}

enum outcome client_ask(const struct context *context, bool kills)
{
    struct answers nodes;
    enum outcome outcome = find_demo(context, &nodes);
    if (outcome != OUTCOME_OK) {
        return outcome;
    }
    answers_deinit(&nodes);
    char error[ERROR_BYTES] = "";
    struct chat chat = {.body = make_body(1, 0), .prints = true, .kills = kills};
    struct fetch fetch = prepare_chat(&chat, context->endpoint);
    uint64_t sent_at_us = gv_clock_us();
    fetch_all(&fetch, 1, &options);
    finish_chat(&chat, &fetch, error);
    if (chat.first_piece_at_us != 0) {
        fputs("\n\n", stdout);
    }
    if (!chat.is_whole || kills != chat.has_killed) {
        print_error("%s",
                    chat.is_whole ? "only the engines of 'vinectl demo' can be killed" : error);
        return OUTCOME_DEGRADED;
    }
    if (kills) {
        print_line(stdout, "%s delivered the whole response in one stream.", chat.node);
    } else {
        print_line(stdout,
                   "%s chose %s: %" PRIu64 " of %" PRIu64 " tokens cached, first token in %.2f s",
                   chat.node, chat.worker, chat.cached_tokens, chat.prompt_tokens,
                   ((double)chat.first_piece_at_us - (double)sent_at_us) / 1e6);
    }
    return OUTCOME_OK;
}

struct traffic {
    struct answers nodes; /* owned */
    unsigned first_session;
    unsigned round_count;
    unsigned failed_count;
    uint64_t prompt_tokens;
    uint64_t cached_tokens;
    char error[ERROR_BYTES]; /* of the last request that failed */
};

/* Every agent takes one turn. false: none got an answer. */
static bool play_round(struct traffic *traffic)
{
    struct chat chats[AGENTS];
    struct fetch fetches[AGENTS];
    for (unsigned agent = 0; agent < AGENTS; agent++) {
        unsigned step = traffic->round_count + agent; /* so sessions end in different rounds */
        unsigned session = traffic->first_session + step / SESSION_TURNS * AGENTS + agent;
        chats[agent] = (struct chat){.body = make_body(session, step % SESSION_TURNS)};
        fetches[agent] = prepare_chat(&chats[agent], traffic->nodes.items[step % DEMO_NODES].url);
    }
    fetch_all(fetches, AGENTS, &options);
    unsigned failed_count = 0;
    for (unsigned agent = 0; agent < AGENTS; agent++) {
        finish_chat(&chats[agent], &fetches[agent], traffic->error);
        failed_count += !chats[agent].is_whole;
        traffic->prompt_tokens += chats[agent].prompt_tokens;
        traffic->cached_tokens += chats[agent].cached_tokens;
    }
    traffic->round_count += 1;
    traffic->failed_count += failed_count;
    return failed_count < AGENTS;
}

enum outcome client_send_traffic(const struct context *context, uint64_t seconds)
{
    /* The clock numbers the sessions, so that a second run does not find its prompts cached. */
    struct traffic traffic = {.first_session = (unsigned)gv_clock_us()};
    enum outcome outcome = find_demo(context, &traffic.nodes);
    if (outcome != OUTCOME_OK) {
        return outcome;
    }
    print_line(stdout, "%d agents send each turn to another node, for %" PRIu64 " s.", AGENTS,
               seconds);
    (void)fflush(stdout);
    uint64_t end_at_us = gv_clock_us() + seconds * 1000000;
    bool goes_on = true;
    while (goes_on) {
        goes_on = play_round(&traffic) && gv_clock_us() < end_at_us;
    }
    answers_deinit(&traffic.nodes);
    print_line(stdout, "%u requests, %u failed; %" PRIu64 " %% of the prompt tokens were cached.",
               traffic.round_count * AGENTS, traffic.failed_count,
               traffic.prompt_tokens == 0 ? 0
                                          : 100 * traffic.cached_tokens / traffic.prompt_tokens);
    if (traffic.failed_count > 0) {
        print_error("the last failure: %s", traffic.error);
    }
    return traffic.failed_count == 0 ? OUTCOME_OK : OUTCOME_DEGRADED;
}
