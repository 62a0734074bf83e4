/*
 * words.c - an engine that continues any answer: it counts the words of the answer in the request's
 * last message, and goes on with the next one. The words depend only on the stream. Each event has
 * the process id as "engine", so that a client sees when its stream moves.
 */
#include "script.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define EVENT_BYTES 512
#define DELTA(members, reason)                                                                     \
    "\"choices\":[{\"index\":0,\"delta\":{" members "},\"finish_reason\":" reason "}]"

struct answer {
    struct script_conn conn;
    uint64_t stream;
    uint32_t from, at, to; /* words */
    uint64_t due_ns;
    int engine;
};

static struct gv_list answers = {&answers, &answers};

uint32_t words_word(uint64_t stream, uint32_t number)
{
    return (uint32_t)((stream * 100003 + number) * UINT64_C(0x9E3779B97F4A7C15) >> 44);
}

/* Send a chunk with one event; small ones always fit into the socket's buffer. */
static bool send_event(const struct answer *answer, const char *members)
{
    char event[EVENT_BYTES], chunk[EVENT_BYTES + 16];
    int len =
        snprintf(event, sizeof event,
                 "data: {\"id\":\"e%d-%llx\",\"created\":%d,\"model\":\"m\",\"engine\":%d,%s}\n\n",
                 answer->engine, (unsigned long long)answer->stream, answer->engine, answer->engine,
                 members);
    snprintf(chunk, sizeof chunk, "%x\r\n%s\r\n", (unsigned)len, event);
    return script_say(&answer->conn, chunk);
}

/* Send the next word, and after the last one the finish reason, the token counts and [DONE]. */
static bool send_word(struct answer *answer)
{
    char members[EVENT_BYTES / 2];
    snprintf(members, sizeof members, DELTA("\"content\":\" %x\"", "null"),
             words_word(answer->stream, answer->at++));
    bool is_sent = send_event(answer, members);
    if (!is_sent || answer->at < answer->to) {
        return is_sent;
    }
    answer->conn.is_answering = false;
    gv_list_remove(&answer->conn.turn);
    snprintf(members, sizeof members,
             "\"choices\":[],\"usage\":{\"prompt_tokens\":%u,\"completion_tokens\":%u,"
             "\"total_tokens\":%u}",
             WORDS_PROMPT_TOKENS + answer->from, answer->to - answer->from,
             WORDS_PROMPT_TOKENS + answer->to);
    return send_event(answer, DELTA("", "\"length\"")) && send_event(answer, members) &&
           script_say(&answer->conn, SCRIPT_STREAM_END);
}

static void send_due(struct answer *answer)
{
    if (poller_now_ns >= answer->due_ns) {
        answer->due_ns += script_options.token_us * UINT64_C(1000);
        if (!send_word(answer)) {
            script_close(&answer->conn, false);
        }
    }
}

void words_on_time(uint64_t gaps)
{
    (void)gaps;
    GV_LIST_EACH(&answers, at, following)
    {
        send_due(GV_CONTAINER(at, struct answer, conn.turn));
    }
}

/* The words in the JSON string that follows `name`. Each begins with a space. */
static uint32_t words_behind(const char *body, const char *name)
{
    const char *at = strstr(body, name);
    uint32_t count = 0;
    for (at = at == NULL ? "\"" : at + strlen(name); *at != '"' && *at != '\0'; at++) {
        count += *at == ' ' ? 1 : 0;
    }
    return count;
}

/* Answer POST /tokenize, if that is the request. */
static bool send_tokens(const struct script_conn *conn, const char *body)
{
    uint32_t count = words_behind(body, "\"prompt\":\"");
    if (count == 0) {
        return false;
    }
    char *json = allocate(count + 8, 2);
    char *at = stpcpy(json, "{\"tokens\":[");
    for (uint32_t i = 1; i <= count; i++) {
        at = stpcpy(at, i < count ? "1," : "1]}");
    }
    script_reply(conn, "200 OK", json);
    free(json);
    return true;
}

static bool on_request(struct script_conn *conn, const char *head, const char *body, size_t len)
{
    struct answer *answer = GV_CONTAINER(conn, struct answer, conn);
    (void)head, (void)len;
    answer->stream = script_number(body, SCRIPT_STREAM_MARK, UINT64_MAX);
    if (answer->stream == UINT64_MAX) {
        return send_tokens(conn, body);
    }
    answer->from = answer->at = words_behind(body, "\"role\":\"assistant\",\"content\":\"");
    answer->to = answer->from + (uint32_t)script_number(body, "\"max_tokens\":", 0);
    answer->due_ns = poller_now_ns;
    answer->engine = getpid();
    conn->is_answering = true;
    gv_list_add(&answers, &conn->turn);
    (void)script_say(conn, SCRIPT_STREAM_HEAD SCRIPT_CHUNKED);
    (void)send_event(answer, DELTA("\"role\":\"assistant\",\"content\":\"\"", "null"));
    send_due(answer);
    return true;
}

const struct script words_script = {.conn_bytes = sizeof(struct answer), .on_request = on_request};
