/*
 * instant.c - an engine that answers without delay and at almost no cost, for benchmarks.
 *
 * A chat request gets a fixed answer. With "stream":true it gets "max_tokens" copies of one event,
 * each with one '~', by which a client can count them.
 */
#include "script.h"

#include <string.h>

#define CHUNK_BYTES (4 + SCRIPT_EVENT_BYTES + 2)
#define TAIL_BYTES  512 /* of a body, where its parameters are looked for */
#define GAPS_MAX    64  /* a process that has fallen further behind does not catch up */

struct answer {
    struct script_conn conn;
    uint64_t sent, due, total; /* bytes of the events */
    size_t end_sent;           /* bytes of SCRIPT_STREAM_END */
};

static struct gv_list streams = {&streams, &streams}; /* the next one to write is first */
static uint64_t stream_count;

#define WHOLE_HEAD                                                                                 \
    "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 411\r\n\r\n"
static const char whole_answer[] = WHOLE_HEAD
    "{\"id\":\"chatcmpl-1\",\"object\":\"chat.completion\",\"created\":1700000000,"
    "\"model\":\"bench-model\",\"choices\":[{\"index\":0,\"message\":{\"role\":\"assistant\","
    "\"content\":\"A vine climbs along a wall and bears its fruit late in the warm light of "
    "autumn, and whoever passes may take some.\"},\"logprobs\":null,\"finish_reason\":"
    "\"stop\"}],\"usage\":{\"prompt_tokens\":512,\"completion_tokens\":25,"
    "\"total_tokens\":537,\"prompt_tokens_details\":null}}";
static_assert(sizeof whole_answer - sizeof WHOLE_HEAD == 411, "Content-Length");

/* The same chunk repeated, often enough for a batch that begins inside the first one. */
static const char *chunks(void)
{
    static const char chunk[] =
        "dc\r\ndata: {\"id\":\"chatcmpl-aaaaaaaaaaaaaaaaaaaaaaaaaaaaa\","
        "\"object\":\"chat.completion.chunk\",\"created\":1700000000,\"model\":\"bench-model\","
        "\"choices\":[{\"index\":0,\"delta\":{\"content\":\"~vine\"},\"logprobs\":null,"
        "\"finish_reason\":null}]}\n\n\r\n";
    static_assert(sizeof chunk - 1 == CHUNK_BYTES, "the id fills the event");
    static char all[SCRIPT_BATCH_MAX + 1][CHUNK_BYTES];
    for (size_t i = 0; all[SCRIPT_BATCH_MAX][0] == '\0'; i++) {
        memcpy(all[i], chunk, CHUNK_BYTES);
    }
    return (const char *)all;
}

static void end_stream(struct script_conn *conn)
{
    stream_count -= conn->is_answering ? 1 : 0;
    conn->is_answering = false;
    gv_list_remove(&conn->turn);
    poller_watch(&conn->source, EPOLLIN);
}

/* Send the next batch of a stream, or the rest of the last one, or its end. The poller reports a
 * broken connection. */
static void feed(struct script_conn *conn)
{
    static const char end[] = SCRIPT_STREAM_END;
    struct answer *answer = GV_CONTAINER(conn, struct answer, conn);
    if (answer->sent == answer->total) {
        long took = script_send(conn, &end[answer->end_sent], sizeof end - 1 - answer->end_sent);
        answer->end_sent += took > 0 ? (size_t)took : 0;
        if (answer->end_sent == sizeof end - 1) {
            end_stream(conn);
        }
        return;
    }
    if (answer->due == answer->sent) {
        answer->due += (uint64_t)script_options.batch * CHUNK_BYTES;
        answer->due = answer->due > answer->total ? answer->total : answer->due;
    }
    long took =
        script_send(conn, chunks() + answer->sent % CHUNK_BYTES, answer->due - answer->sent);
    answer->sent += took > 0 ? (uint64_t)took : 0;
}

void instant_on_time(uint64_t gaps)
{
    static uint64_t owed_us; /* summed over all streams */
    uint64_t count = gaps > GAPS_MAX ? GAPS_MAX : gaps;
    if (script_options.token_us > 0) {
        owed_us += count * script_options.gap_us * stream_count;
        count = owed_us / script_options.token_us;
        owed_us %= script_options.token_us;
    }
    for (; count > 0 && stream_count > 0; count--) {
        struct gv_list *turn = streams.next;
        gv_list_remove(turn);
        gv_list_add(&streams, turn);
        feed(GV_CONTAINER(turn, struct script_conn, turn));
    }
}

static void begin_stream(struct script_conn *conn, uint64_t events)
{
    struct answer *answer = GV_CONTAINER(conn, struct answer, conn);
    answer->sent = answer->due = answer->end_sent = 0;
    answer->total = events * CHUNK_BYTES;
    conn->is_answering = true;
    stream_count += 1;
    gv_list_add(&streams, &conn->turn);
    (void)script_say(conn, SCRIPT_STREAM_HEAD "Cache-Control: no-cache\r\n" SCRIPT_CHUNKED);
    poller_watch(&conn->source, script_options.gap_us == 0 ? EPOLLIN | EPOLLOUT : EPOLLIN);
}

static bool begins(const char *head, const char *text)
{
    return strncmp(head, text, strlen(text)) == 0;
}

static bool on_request(struct script_conn *conn, const char *head, const char *body, size_t len)
{
    const char *tail = body + (len > TAIL_BYTES ? len - TAIL_BYTES : 0);
    if (begins(head, "POST /v1/chat/completions ") || begins(head, "POST /v1/completions ")) {
        if (strstr(tail, "\"stream\":true") != NULL) {
            begin_stream(conn, script_number(tail, "\"max_tokens\":", 16));
        } else {
            (void)script_send(conn, whole_answer, sizeof whole_answer - 1);
        }
    } else if (begins(head, "GET /v1/models")) {
        script_reply(conn, "200 OK",
                     "{\"object\":\"list\",\"data\":[{\"id\":\"bench-model\",\"object\":\"model\","
                     "\"owned_by\":\"bench\"}]}");
    } else {
        script_reply(conn, begins(head, "GET /health") ? "200 OK" : "404 Not Found", "");
    }
    return true;
}

const struct script instant_script = {.conn_bytes = sizeof(struct answer),
                                      .on_request = on_request,
                                      .on_writable = feed,
                                      .on_closed = end_stream};
