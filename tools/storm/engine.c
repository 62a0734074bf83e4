/*
 * engine.c - engines whose answers have faults: before the first byte, between any two bytes, and
 * after the last one.
 *
 * The faults are drawn from the id of the stream, and only the first attempts of a request have
 * them, so that every request is answered in the end. Sockets and requests are engine_socket.c's,
 * which says why this is not mockworker.
 */
#define _GNU_SOURCE
#include "engine_socket.h"
#include "storm.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define OUT_BYTES        (32 * 1024)
#define FAULTY_ATTEMPTS  3    /* of a request; later ones have no fault */
#define DYING_ATTEMPTS   2    /* may lose the engine; a router gives up after three of these */
#define FRAGMENTED_BYTES 1500 /* at the beginning of an answer are sent in very small pieces */
#define MS               UINT64_C(1000000)
#define EVENTS_MAX       24 /* encoded at a time */
#define FRAME_BYTES      64 /* of chunk headers around them */

enum framing {
    CHUNKED,
    LENGTH,
    UNTIL_CLOSE
};

enum break_off {
    NO_BREAK,
    BREAK_BY_RESET,
    BREAK_BY_END
};

/* A connection, and the answer that it sends. */
struct storm_answer {
    struct engine_socket socket;
    struct storm_answer *next, *previous; /* in `answers`; NULL: never had a stream */
    bool
        has_stray; /* the router may take the stray byte for a bad answer, and try another engine */
    uint64_t id;   /* of the stream */
    uint32_t event, event_count; /* the next event to encode */
    enum framing framing;
    enum break_off break_off;
    uint64_t break_at; /* bytes sent */
    uint64_t stall_at; /* bytes sent; UINT64_MAX: never */
    uint64_t stall_ns;
    uint64_t wake_ns; /* nothing is sent before; 0: no pause */
    uint64_t sent;    /* bytes of this answer */
    bool is_fragmented, is_event_by_event, is_encoded;
    char out[OUT_BYTES]; /* encoded, not yet sent */
    size_t out_from, out_to;
    uint64_t draws;
};

static struct storm_answer answers = {.next = &answers, .previous = &answers}; /* a ring */

static uint32_t draw_below(struct storm_answer *answer, uint32_t bound)
{
    answer->draws += 1;
    return (uint32_t)(storm_draw(answer->id, (UINT64_C(1) << 40) + answer->draws) % bound);
}

/* NULL: the client has another stream by now. */
static struct storm_stream *stream_of(const struct storm_answer *answer)
{
    struct storm_stream *stream = &storm_streams[answer->id % storm_options.clients];
    return stream->id == answer->id ? stream : NULL;
}

/* The answer has ended; `by_router`: because the router closed the connection. */
static void detach(struct storm_answer *answer, bool by_router)
{
    struct storm_stream *stream = answer->socket.is_answering ? stream_of(answer) : NULL;
    answer->socket.is_answering = false;
    if (stream == NULL || stream->answer != answer) {
        return;
    }
    stream->answer = NULL;
    if (by_router && stream->left_ns != 0) {
        storm_note_disconnect(harness_now_ns - stream->left_ns);
    } else if (by_router && !answer->has_stray) {
        storm_violation(answer->id, "an engine was closed on, its client was there; bytes sent",
                        answer->sent);
    }
}

/* The struct is freed by the next tick. */
static void close_answer(struct storm_answer *answer, bool reset)
{
    harness_close(&answer->socket.source, reset);
    answer->socket.is_answering = false;
}

/* ---- an answer ---- */

static void put(struct storm_answer *answer, const char *bytes, size_t len)
{
    memcpy(answer->out + answer->out_to, bytes, len);
    answer->out_to += len;
}

static void put_text(struct storm_answer *answer, const char *text)
{
    put(answer, text, strlen(text));
}

static void put_head(struct storm_answer *answer)
{
    char length[64];
    put_text(answer, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n");
    switch (answer->framing) {
    case CHUNKED:
        put_text(answer, "Transfer-Encoding: chunked\r\n\r\n");
        return;
    case LENGTH:
        snprintf(length, sizeof length, "Content-Length: %llu\r\n\r\n",
                 (unsigned long long)storm_total_bytes(answer->id));
        put_text(answer, length);
        return;
    case UNTIL_CLOSE:
        put_text(answer, "Connection: close\r\n\r\n");
        return;
    }
}

/* Bytes of the body; with CHUNKED framing as one chunk. */
static void put_body(struct storm_answer *answer, const char *bytes, size_t len)
{
    char size[32];
    if (answer->framing != CHUNKED) {
        put(answer, bytes, len);
        return;
    }
    put(answer, size, (size_t)snprintf(size, sizeof size, "%zx\r\n", len));
    put(answer, bytes, len);
    put_text(answer, "\r\n");
}

/* Encode events while there is room, in chunks that end anywhere in them. */
static void put_events(struct storm_answer *answer)
{
    char body[EVENTS_MAX * STORM_EVENT_MAX];
    bool goes_on = true;
    while (goes_on && answer->event < answer->event_count &&
           answer->out_to + sizeof body + FRAME_BYTES < OUT_BYTES) {
        size_t len = 0;
        uint32_t most = answer->is_event_by_event ? 1 : 1 + draw_below(answer, EVENTS_MAX);
        for (uint32_t i = 0; i < most && answer->event < answer->event_count; i++) {
            len += storm_event(answer->id, answer->event++, body + len);
        }
        size_t cut = 1 + draw_below(answer, (uint32_t)len - 1);
        put_body(answer, body, cut);
        put_body(answer, body + cut, len - cut);
        goes_on = !answer->is_event_by_event;
    }
    if (answer->event == answer->event_count && !answer->is_encoded) {
        answer->is_encoded = true;
        put_text(answer, answer->framing == CHUNKED ? "0\r\n\r\n" : "");
    }
}

/* The last byte is sent. */
static void finish(struct storm_answer *answer)
{
    detach(answer, false);
    if (answer->framing == UNTIL_CLOSE) {
        close_answer(answer, false);
    } else if (storm_options.faults && draw_below(answer, 50) == 0) {
        storm_counts.stray_bytes += 1;
        answer->has_stray = true;
        (void)!send(answer->socket.source.fd, "H", 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    }
}

/* Size of the next write: at most `len`, and not beyond the byte where a fault strikes. */
static size_t next_write(struct storm_answer *answer, size_t len)
{
    size_t most = len;
    if (answer->is_fragmented) {
        most = 1 + draw_below(answer, answer->sent < FRAGMENTED_BYTES ? 60 : 8000);
    }
    if (answer->break_off != NO_BREAK && answer->break_at - answer->sent < most) {
        most = (size_t)(answer->break_at - answer->sent);
    }
    if (answer->stall_at > answer->sent && answer->stall_at - answer->sent < most) {
        most = (size_t)(answer->stall_at - answer->sent);
    }
    return most < len ? most : len;
}

/* Break off or pause, if this is the byte for it. False: the answer has ended. */
static bool apply_faults(struct storm_answer *answer)
{
    if (answer->break_off != NO_BREAK && answer->sent >= answer->break_at) {
        struct storm_stream *stream = stream_of(answer);
        if (stream != NULL) {
            stream->was_cut = true;
        }
        detach(answer, false);
        close_answer(answer, answer->break_off == BREAK_BY_RESET);
        return false;
    }
    if (answer->sent == answer->stall_at) {
        answer->stall_at = UINT64_MAX;
        answer->wake_ns = harness_now_ns + answer->stall_ns;
    } else if (storm_options.pace_ms > 0) {
        answer->wake_ns = harness_now_ns + storm_options.pace_ms * MS;
    }
    return true;
}

/* One write per tick and connection, so that small pieces also arrive as such. */
static void send_some(struct storm_answer *answer)
{
    if (answer->out_from == answer->out_to) {
        answer->out_from = answer->out_to = 0;
        put_events(answer);
    }
    size_t len = next_write(answer, answer->out_to - answer->out_from);
    if (len > 0) {
        ssize_t took = send(answer->socket.source.fd, answer->out + answer->out_from, len,
                            MSG_NOSIGNAL | MSG_DONTWAIT);
        storm_counts.writes += 1;
        if (took < 0 && errno != EAGAIN) {
            detach(answer, true);
            close_answer(answer, true);
            return;
        }
        answer->wake_ns = took < 0 ? harness_now_ns + MS : 0; /* the router reads no more for now */
        answer->sent += took > 0 ? (size_t)took : 0;
        answer->out_from += took > 0 ? (size_t)took : 0;
        struct storm_stream *stream = stream_of(answer);
        if (took > 0 && answer->framing == LENGTH && stream != NULL) {
            stream->held_ns = harness_now_ns; /* until it is whole, so that it can be retried */
        }
    }
    if (apply_faults(answer) && answer->is_encoded && answer->out_from == answer->out_to) {
        finish(answer);
    }
}

/* ---- a request ---- */

/* Refuse or lose the request before the first byte of an answer. False: no fault this time. */
static bool fail_early(struct storm_answer *answer, uint32_t attempt)
{
    uint64_t draw = storm_draw(answer->id, 3 + attempt) % 100;
    if (!storm_options.faults || attempt >= FAULTY_ATTEMPTS || draw >= 6) {
        return false;
    }
    storm_counts.early_faults += 1;
    answer->socket.is_answering = false;
    bool may_die = attempt < DYING_ATTEMPTS;
    if (may_die && draw < 4) {
        close_answer(answer, draw < 2);
    } else {
        static const char busy[] =
            "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 4\r\n\r\nbusy";
        (void)!send(answer->socket.source.fd, busy, sizeof busy - 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    }
    return true;
}

static void draw_faults(struct storm_answer *answer, uint32_t attempt)
{
    uint64_t draw = storm_draw(answer->id, 9);
    uint64_t total = storm_total_bytes(answer->id);
    answer->break_off = NO_BREAK;
    answer->stall_at = UINT64_MAX;
    answer->is_fragmented = draw % 10 < 3;
    answer->is_event_by_event = draw % 10 == 3;
    answer->framing = draw / 10 % 10 < 6 ? CHUNKED : draw / 10 % 10 < 9 ? LENGTH : UNTIL_CLOSE;
    if (!storm_options.faults) {
        return;
    }
    /* An answer that ends with the connection is whole unless that is reset. */
    uint64_t kind = draw / 100 % 100;
    if (kind < 6 && attempt < DYING_ATTEMPTS) {
        answer->break_off =
            kind < 3 || answer->framing == UNTIL_CLOSE ? BREAK_BY_RESET : BREAK_BY_END;
        answer->break_at = 1 + storm_draw(answer->id, 10) % (total - 1);
    }
    if (draw / 10000 % 100 < 8) {
        answer->stall_at = draw / 1000000 % 4 == 0 ? 0 : storm_draw(answer->id, 11) % total;
        answer->stall_ns = (1 + storm_draw(answer->id, 12) % 40) * MS;
    }
}

/* Count the attempt. A stream must not be answered by two engines at the same time. */
static uint32_t count_attempt(struct storm_stream *stream)
{
    uint32_t attempt = stream->attempts++;
    if (stream->answer != NULL && stream->answer->has_stray) {
        detach(stream->answer, false); /* the router has given it up; its close will arrive */
    } else if (stream->answer != NULL) {
        storm_violation(stream->id, "a request reached two engines at once; attempts",
                        stream->attempts);
    }
    return attempt;
}

static void add_to_ring(struct storm_answer *answer)
{
    if (answer->next == NULL) {
        answer->next = &answers;
        answer->previous = answers.previous;
        answer->previous->next = answer;
        answers.previous = answer;
    }
}

static bool on_request(struct engine_socket *socket, const char *body)
{
    struct storm_answer *answer = (struct storm_answer *)(void *)socket;
    const char *id = strstr(body, "storm ");
    if (id == NULL) {
        return false;
    }
    add_to_ring(answer);
    answer->id = strtoull(id + 6, NULL, 16);
    answer->draws = 0;
    answer->socket.is_answering = true;
    struct storm_stream *stream = stream_of(answer);
    uint32_t attempt = stream != NULL ? count_attempt(stream) : 0;
    if (fail_early(answer, attempt)) {
        return true;
    }
    if (stream != NULL) {
        stream->answer = answer;
    }
    draw_faults(answer, attempt);
    answer->event = 0;
    answer->event_count = storm_event_count(answer->id);
    answer->sent = 0;
    answer->is_encoded = false;
    answer->out_from = answer->out_to = 0;
    answer->wake_ns = answer->stall_at == 0 ? harness_now_ns + answer->stall_ns : 0;
    answer->stall_at = answer->stall_at == 0 ? UINT64_MAX : answer->stall_at;
    put_head(answer);
    return true;
}

static void on_early_bytes(struct engine_socket *socket, size_t len)
{
    storm_violation(((struct storm_answer *)(void *)socket)->id,
                    "a second request came before the answer's end; bytes", len);
}

static void on_closed(struct engine_socket *socket)
{
    struct storm_answer *answer = (struct storm_answer *)(void *)socket;
    detach(answer, true);
    close_answer(answer, false);
    if (answer->next == NULL) {
        engine_socket_free(socket);
    }
}

uint16_t storm_engine_open(void)
{
    static const struct engine_events events = {.bytes = sizeof(struct storm_answer),
                                                .on_request = on_request,
                                                .on_early_bytes = on_early_bytes,
                                                .on_closed = on_closed};
    return engine_listen(&events);
}

void storm_engines_tick(void)
{
    for (struct storm_answer *answer = answers.next, *next; answer != &answers; answer = next) {
        next = answer->next;
        if (answer->socket.source.fd < 0) {
            answer->previous->next = answer->next;
            answer->next->previous = answer->previous;
            engine_socket_free(&answer->socket);
        } else if (answer->socket.is_answering && harness_now_ns >= answer->wake_ns) {
            send_some(answer);
        }
    }
}

uint32_t storm_engines_busy(void)
{
    uint32_t count = 0;
    for (const struct storm_answer *answer = answers.next; answer != &answers;
         answer = answer->next) {
        count += answer->socket.is_answering && answer->socket.source.fd >= 0 ? 1 : 0;
    }
    return count;
}
