/*
 * checked.c - engines whose answers have faults: before the first byte, between any two bytes, and
 * after the last one. See checked.h.
 *
 * The faults are drawn from the id of the stream, and only the first attempts of a request have
 * them, so that every request is answered in the end.
 */
#include "checked.h"

#include "grapevine/base/buf.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define OUT_BYTES        (24 * 1024) /* no more events are encoded while so many wait */
#define FAULTY_ATTEMPTS  3           /* of a request; later ones have no fault */
#define DYING_ATTEMPTS   2    /* may lose the engine; a router gives up after three of these */
#define FRAGMENTED_BYTES 1500 /* at the beginning of an answer are sent in very small pieces */
#define EVENTS_MAX       24   /* encoded at a time */
#define NEVER            UINT64_MAX

enum framing {
    CHUNKED = 0,
    LENGTH,
    UNTIL_CLOSE
};

/* How one answer is sent, and how far that is. */
struct plan {
    enum framing framing;
    bool is_fragmented, is_event_by_event, breaks_by_reset;
    uint64_t break_at, stall_at; /* bytes sent; NEVER */
    uint64_t stall_ns;
    uint64_t wake_ns; /* nothing is sent before */
    uint64_t sent;    /* bytes */
    uint32_t event;   /* the next one to encode */
    uint64_t draws;
};

/* A connection, and the answer that it sends. */
struct checked_answer {
    struct script_conn conn;
    struct checked_text text;
    struct plan plan;
    struct gv_buf out; /* owned: encoded, not yet sent */
    bool has_stray;    /* the router may take that byte for a bad answer, and try another engine */
};

struct checked checked;

static struct gv_list busy = {&busy, &busy};

void checked_violation(const char *format, ...)
{
    va_list values;
    va_start(values, format);
    if (checked.violations++ < CHECKED_VIOLATIONS_SHOWN) {
        fprintf(stderr, "loadgen: BAD: ");
        vfprintf(stderr, format, values);
        fprintf(stderr, "\n");
    }
    va_end(values);
}

static uint32_t draw_below(struct checked_answer *answer, uint32_t bound)
{
    answer->plan.draws += 1;
    return (uint32_t)(checked_draw(answer->text.id, (UINT64_C(1) << 40) + answer->plan.draws) %
                      bound);
}

/* NULL: the client has another stream by now. */
static struct checked_stream *stream_of(const struct checked_answer *answer)
{
    struct checked_stream *stream = &checked.streams[answer->text.id % checked.stream_count];
    return stream->text.id == answer->text.id ? stream : NULL;
}

/* The answer has ended; `by_router`: because the router closed the connection. */
static void detach(struct checked_answer *answer, bool by_router)
{
    struct checked_stream *stream = answer->conn.is_answering ? stream_of(answer) : NULL;
    answer->conn.is_answering = false;
    gv_list_remove(&answer->conn.turn);
    gv_buf_reset(&answer->out);
    if (stream == NULL || stream->answer != answer) {
        return;
    }
    stream->answer = NULL;
    if (by_router && stream->left_ns != 0) {
        gv_hist_add(&checked.disconnect_us, (clock_ns() - stream->left_ns) / 1000);
    } else if (by_router && !answer->has_stray) {
        checked_violation("stream %" PRIu64 ": the router left its engine after %" PRIu64
                          " bytes, and its client was there",
                          answer->text.id, answer->plan.sent);
    }
}

/* ---- an answer ---- */

#define PUT(answer, ...) GV_ASSERT(gv_buf_append_format(&(answer)->out, __VA_ARGS__) == GV_OK)

static void put_head(struct checked_answer *answer)
{
    if (answer->plan.framing == LENGTH) {
        PUT(answer, SCRIPT_STREAM_HEAD "Content-Length: %" PRIu64 "\r\n\r\n",
            checked_total_bytes(&answer->text));
    } else {
        PUT(answer, SCRIPT_STREAM_HEAD "%s",
            answer->plan.framing == CHUNKED ? SCRIPT_CHUNKED : "Connection: close\r\n\r\n");
    }
}

/* Bytes of the body; with CHUNKED framing as one chunk. */
static void put_body(struct checked_answer *answer, const char *bytes, size_t len)
{
    if (answer->plan.framing != CHUNKED) {
        PUT(answer, "%.*s", (int)len, bytes);
    } else if (len > 0) {
        PUT(answer, "%zx\r\n%.*s\r\n", len, (int)len, bytes);
    }
}

/* Encode the next events, in chunks that end anywhere in them unless the stream is held. */
static void put_events(struct checked_answer *answer)
{
    char body[EVENTS_MAX * CHECKED_EVENT_MAX];
    struct plan *plan = &answer->plan;
    do {
        size_t len = 0;
        uint32_t most = plan->is_event_by_event ? 1 : 1 + draw_below(answer, EVENTS_MAX);
        for (uint32_t i = 0; i < most && plan->event < answer->text.count; i++) {
            len += checked_event(&answer->text, plan->event++, body + len);
        }
        size_t cut = checked.holds || len < 2 ? len : 1 + draw_below(answer, (uint32_t)len - 1);
        put_body(answer, body, cut);
        put_body(answer, body + cut, len - cut);
    } while (!plan->is_event_by_event && plan->event < answer->text.count &&
             answer->out.len < OUT_BYTES);
    if (plan->event == answer->text.count && !answer->text.is_open && plan->framing == CHUNKED) {
        PUT(answer, "0\r\n\r\n");
    }
}

/* All events that the text has are sent. */
static void finish(struct checked_answer *answer)
{
    if (answer->text.is_open) {
        gv_list_remove(&answer->conn.turn);
        gv_buf_reset(&answer->out);
        return;
    }
    detach(answer, false);
    if (answer->plan.framing == UNTIL_CLOSE) {
        script_close(&answer->conn, false);
    } else if (checked.has_faults && draw_below(answer, 50) == 0) {
        checked.stray_bytes += 1;
        answer->has_stray = true;
        (void)script_say(&answer->conn, "H");
    }
}

/* Size of the next write: not beyond the byte where a fault strikes. */
static size_t next_write(struct checked_answer *answer)
{
    const struct plan *plan = &answer->plan;
    uint64_t most =
        (plan->break_at < plan->stall_at ? plan->break_at : plan->stall_at) - plan->sent;
    if (plan->is_fragmented) {
        uint64_t piece = 1 + draw_below(answer, plan->sent < FRAGMENTED_BYTES ? 60 : 8000);
        most = piece < most ? piece : most;
    }
    return most < answer->out.len ? (size_t)most : answer->out.len;
}

/* One write per turn and connection, so that small pieces also arrive as such. */
static void send_some(struct checked_answer *answer)
{
    struct plan *plan = &answer->plan;
    struct checked_stream *stream = stream_of(answer);
    if (answer->out.len == 0) {
        put_events(answer);
    }
    long took = script_send(&answer->conn, gv_buf_slice(&answer->out).data, next_write(answer));
    checked.writes += 1;
    if (took < 0) {
        detach(answer, true);
        script_close(&answer->conn, true);
        return;
    }
    gv_buf_consume(&answer->out, (size_t)took);
    plan->sent += (uint64_t)took;
    /* After a write of nothing, the router reads no more for now. */
    plan->wake_ns = poller_now_ns + (checked.pace_ms > 0 ? checked.pace_ms : took == 0) * MS_NS;
    if (took > 0 && plan->framing == LENGTH && stream != NULL) {
        stream->held_ns = poller_now_ns; /* until it is whole, so that it can be retried */
    }
    if (plan->sent == plan->stall_at) {
        plan->stall_at = NEVER;
        plan->wake_ns = poller_now_ns + plan->stall_ns;
    }
    if (plan->sent == plan->break_at) {
        if (stream != NULL) {
            stream->was_cut = true;
        }
        detach(answer, false);
        script_close(&answer->conn, plan->breaks_by_reset);
    } else if (answer->out.len == 0 && plan->event == answer->text.count) {
        finish(answer);
    }
}

void checked_poll(int wait_ms)
{
    poller_wait(gv_list_is_empty(&busy) || checked.pace_ms > 0 ? wait_ms : 0);
    GV_LIST_EACH(&busy, at, following)
    {
        struct checked_answer *answer = GV_CONTAINER(at, struct checked_answer, conn.turn);
        if (poller_now_ns >= answer->plan.wake_ns) {
            send_some(answer);
        }
    }
}

void checked_release(struct checked_stream *stream, bool is_last)
{
    if (stream->answer != NULL) {
        stream->text.count += is_last ? 2 : 1;
        stream->text.is_open = !is_last;
        stream->answer->text = stream->text;
        gv_list_remove(&stream->answer->conn.turn);
        gv_list_add(&busy, &stream->answer->conn.turn);
    }
}

/* ---- a request ---- */

/* Refuse or lose the request before the first byte of an answer. False: no fault this time. */
static bool fail_early(struct checked_answer *answer, uint32_t attempt)
{
    uint64_t draw = checked_draw(answer->text.id, 3 + attempt) % 100;
    if (!checked.has_faults || attempt >= FAULTY_ATTEMPTS || draw >= 6) {
        return false;
    }
    checked.early_faults += 1;
    if (attempt < DYING_ATTEMPTS && draw < 4) {
        script_close(&answer->conn, draw < 2);
    } else {
        script_reply(&answer->conn, "503 Service Unavailable", "\"busy\"");
    }
    return true;
}

static struct plan draw_plan(const struct checked_text *text, uint32_t attempt)
{
    struct plan plan = {.is_event_by_event = true, .break_at = NEVER, .stall_at = NEVER};
    if (checked.holds) {
        return plan;
    }
    uint64_t draw = checked_draw(text->id, 9);
    uint64_t total = checked_total_bytes(text);
    plan.is_fragmented = draw % 10 < 3;
    plan.is_event_by_event = draw % 10 == 3;
    plan.framing = draw / 10 % 10 < 6 ? CHUNKED : draw / 10 % 10 < 9 ? LENGTH : UNTIL_CLOSE;
    if (checked.has_faults && draw / 100 % 100 < 6 && attempt < DYING_ATTEMPTS) {
        /* An answer that ends with the connection is whole unless that is reset. */
        plan.breaks_by_reset = draw / 100 % 100 < 3 || plan.framing == UNTIL_CLOSE;
        plan.break_at = 1 + checked_draw(text->id, 10) % (total - 1);
    }
    if (checked.has_faults && draw / 10000 % 100 < 8) {
        plan.stall_at = draw / 1000000 % 4 == 0 ? 0 : checked_draw(text->id, 11) % total;
        plan.stall_ns = (1 + checked_draw(text->id, 12) % 40) * MS_NS;
    }
    return plan;
}

/* Count the attempt. A stream must not be answered by two engines at the same time. */
static uint32_t count_attempt(struct checked_stream *stream)
{
    if (stream->answer != NULL && stream->answer->has_stray) {
        detach(stream->answer, false); /* the router has given it up; its close will arrive */
    } else if (stream->answer != NULL) {
        checked_violation("stream %" PRIu64 " reached two engines at once", stream->text.id);
    }
    return stream->attempts++;
}

static bool on_request(struct script_conn *conn, const char *head, const char *body, size_t len)
{
    struct checked_answer *answer = GV_CONTAINER(conn, struct checked_answer, conn);
    uint64_t id = script_number(body, SCRIPT_STREAM_MARK, NEVER);
    (void)head, (void)len;
    if (id == NEVER) {
        return false;
    }
    answer->text = checked_text_of(id);
    struct checked_stream *stream = stream_of(answer);
    uint32_t attempt = stream != NULL ? count_attempt(stream) : 0;
    if (stream == NULL && checked.holds) {
        checked_violation("a request came garbled, for stream %" PRIu64, id);
    }
    if (fail_early(answer, attempt)) {
        return true;
    }
    if (stream != NULL) {
        stream->answer = answer;
    }
    conn->is_answering = true;
    gv_list_add(&busy, &conn->turn);
    answer->plan = draw_plan(&answer->text, attempt);
    gv_buf_init(&answer->out, GV_MEM_BUFFER, 2 * OUT_BYTES);
    put_head(answer);
    return true;
}

static void on_early_bytes(struct script_conn *conn, size_t len)
{
    checked_violation("stream %" PRIu64 ": %zu bytes of a request came before the answer's end",
                      GV_CONTAINER(conn, struct checked_answer, conn)->text.id, len);
}

static void on_closed(struct script_conn *conn)
{
    detach(GV_CONTAINER(conn, struct checked_answer, conn), true);
}

const struct script checked_script = {.conn_bytes = sizeof(struct checked_answer),
                                      .on_request = on_request,
                                      .on_early_bytes = on_early_bytes,
                                      .on_closed = on_closed};
