/* relay.c - see relay.h. */
#include "proxy/relay/relay.h"

#include "grapevine/api/quirk.h"
#include "grapevine/base/assert.h"
#include "proxy/relay/decision_headers.h"

/* The most bytes that are sent in one call. A filter may put out more than a protocol can frame at
 * once. */
#define PIECE_BYTES     (256u * 1024)
#define ERROR_BYTES_MAX (4u * GV_BUFFERED_RESPONSE_BODY_BYTES_MAX)

static uint64_t framing_of(const struct gv_head *request, const struct gv_head *answer)
{
    if (answer->status == 204 || answer->status == 304) {
        return GV_WRITER_NO_BODY;
    }
    if (answer->has_content_length) {
        return answer->content_length;
    }
    if (request->method == GV_METHOD_HEAD) {
        return GV_WRITER_NO_BODY;
    }
    return request->version_minor == 0 ? GV_WRITER_UNTIL_CLOSE : GV_WRITER_CHUNKED;
}

/* Handle `err`, the result of sending to the client: pause the worker if the client's queue is
 * full. After any other error, close the client and return false. */
static bool check_sent(struct gv_request *request, enum gv_err err)
{
    if (err == GV_EFULL) {
        gv_upstream_pause(&gv_request_answer_leg(request)->upstream);
        if (request->relay.stalled_since_ms == 0) {
            request->relay.stalled_since_ms = gv_request_now_ms(request);
        }
    } else if (err != GV_OK) {
        gv_client_close(request->client);
        return false;
    }
    return true;
}

/* Take the next piece off the front of `*bytes`. */
static struct gv_slice take_piece(struct gv_relay *relay, struct gv_slice *bytes)
{
    struct gv_slice piece = *bytes;
    bytes->len = 0;
    if (piece.len > PIECE_BYTES) {
        *bytes = gv_slice_of(piece.data + PIECE_BYTES, piece.len - PIECE_BYTES);
        piece.len = PIECE_BYTES;
    }
    relay->body_bytes += piece.len;
    return piece;
}

static void send_pieces(struct gv_request *request, struct gv_slice bytes)
{
    struct gv_client *client = request->client;
    struct gv_relay *relay = &request->relay;
    bool is_open = relay->framing != GV_WRITER_NO_BODY && !relay->has_error;
    while (bytes.len > 0 && is_open) {
        GV_ASSERT(relay->started);
        is_open = check_sent(request, client->protocol->send_body(client, relay->framing,
                                                                  take_piece(relay, &bytes)));
    }
}

static void advance(struct gv_request *request, struct gv_slice bytes)
{
    if (request->relay.has_events) {
        gv_stream_position_advance(&request->relay.position, request->client->api, bytes);
    }
}

static enum gv_err write_own_lines(const struct gv_request *request, const struct gv_head *answer,
                                   bool is_current, struct gv_buf *out)
{
    bool is_stream =
        !answer->has_content_length &&
        gv_slice_starts_with(gv_head_find(answer, "content-type"), "text/event-stream");
    gv_buf_clear(out);
    enum gv_err err = gv_request_head_lines(request->client, GV_PROBLEM_NONE, out);
    if (err == GV_OK && gv_head_find(answer, "date").data == NULL) {
        err = gv_request_head_date(request->proxy, out); /* RFC 9110, 6.6.1 */
    }
    if (err == GV_OK && is_stream && gv_head_find(answer, "x-accel-buffering").data == NULL) {
        /* Without this field, an nginx in front of the node would buffer the stream. */
        err = gv_buf_append_text(out, "X-Accel-Buffering: no\r\n");
    }
    if (err == GV_OK && is_current && answer->is_of_provider && request->legs[0].dropped != NULL) {
        err = gv_buf_append_format(out, "x-grapevine-dropped-fields: %s\r\n",
                                   request->legs[0].dropped);
    }
    if (err == GV_OK && is_current && request->proxy->shared->config->decision_headers) {
        err = gv_decision_headers_append(request, out);
    }
    return err;
}

/* Send the error with `status` and `body` as an event, because the client already has the head of a
 * stream. */
static void send_as_event(struct gv_request *request, uint16_t status, struct gv_slice body)
{
    bool is_transient = status == 408 || status == 429 || status >= 500;
    if (is_transient && gv_quirk_applies(GV_QUIRK_RETRIES_ONLY_OVERLOAD, &request->client->head)) {
        status = 503;
    }
    struct gv_buf event;
    gv_buf_init(&event, GV_MEM_REQUEST, ERROR_BYTES_MAX);
    if (gv_verdict_write_error(request->client->api, status, body, &event) == GV_OK) {
        gv_relay_body(request, gv_buf_slice(&event));
    } else {
        gv_client_close(request->client);
    }
    request->relay.has_error = true;
    gv_buf_deinit(&event);
}

/* `is_current` is false for the buffered response of an earlier attempt. Such a response gets no
 * decision headers, since they describe the current attempt. */
static void send_head(struct gv_request *request, const struct gv_head *answer, bool is_current,
                      struct gv_slice first)
{
    struct gv_client *client = request->client;
    struct gv_relay *relay = &request->relay;
    struct gv_buf *lines = &request->proxy->header_lines;
    GV_ASSERT(!relay->started);
    relay->started = true;
    relay->status = answer->status;
    relay->framing = framing_of(&client->head, answer);
    relay->close = gv_client_must_close(client) || relay->framing == GV_WRITER_UNTIL_CLOSE;
    if (relay->framing == GV_WRITER_NO_BODY) {
        first.len = 0;
    }
    relay->has_events = !answer->has_content_length && gv_answer_is_stream(answer) &&
                        gv_api_get(client->api)->answer != NULL;
    advance(request, first);
    enum gv_err err = write_own_lines(request, answer, is_current, lines);
    if (err == GV_OK) {
        struct gv_client_response response = {.status = answer->status,
                                              .worker = answer,
                                              .lines = gv_buf_slice(lines),
                                              .framing = relay->framing,
                                              .close = relay->close};
        err = client->protocol->send_head(client, &response, take_piece(relay, &first));
    }
    if (check_sent(request, err)) {
        send_pieces(request, first);
    }
}

static void start(struct gv_request *request, bool is_current, struct gv_slice first)
{
    const struct gv_head *answer = request->filters.head;
    if (!request->relay.started) {
        send_head(request, answer, is_current, first);
    } else if (gv_answer_is_stream(answer)) {
        gv_relay_body(request, first);
    } else {
        send_as_event(request, answer->status >= 400 ? answer->status : 502, first);
    }
}

void gv_relay_keep_alive(struct gv_request *request, struct gv_slice event)
{
    if (request->relay.started) {
        gv_relay_body(request, event);
    } else {
        send_head(request, &gv_request_answer_leg(request)->answer, true, event);
    }
}

void gv_relay_own_event(struct gv_request *request, struct gv_slice event)
{
    static const struct gv_header fields[] = {
        {GV_SLICE("Content-Type"), GV_SLICE("text/event-stream; charset=utf-8")},
        {GV_SLICE("Cache-Control"), GV_SLICE("no-cache")},
    };
    static const struct gv_head head = {
        .status = 200, .headers = fields, .header_count = sizeof fields / sizeof fields[0]};
    if (request->relay.started) {
        gv_relay_body(request, event);
    } else {
        send_head(request, &head, true, event);
    }
}

void gv_relay_own_answer(struct gv_request *request, struct gv_slice body)
{
    static const struct gv_header json = {GV_SLICE("Content-Type"), GV_SLICE("application/json")};
    const struct gv_head head = {.status = 200,
                                 .headers = &json,
                                 .header_count = 1,
                                 .has_content_length = true,
                                 .content_length = body.len};
    if (request->plan.stream || request->relay.started) {
        gv_relay_own_event(request, body);
    } else {
        send_head(request, &head, true, body);
    }
    gv_relay_end(request);
}

void gv_relay_problem(struct gv_request *request, enum gv_problem problem)
{
    struct gv_buf body;
    gv_buf_init(&body, GV_MEM_REQUEST, ERROR_BYTES_MAX);
    if (gv_problem_body(problem, request->detail, &body) != GV_OK) {
        gv_buf_clear(&body); /* the event then reports only the status */
    }
    send_as_event(request, gv_problem_status(problem), gv_buf_slice(&body));
    gv_buf_deinit(&body);
}

bool gv_relay_can_add_event(const struct gv_request *request)
{
    const struct gv_relay *relay = &request->relay;
    return relay->has_events && !relay->has_error && request->client->state == GV_CLIENT_BUSY &&
           gv_stream_position_is_between_events(&relay->position);
}

bool gv_relay_cut(struct gv_request *request, enum gv_cut_reason reason)
{
    struct gv_relay *relay = &request->relay;
    struct gv_buf events;
    gv_buf_init(&events, GV_MEM_REQUEST, ERROR_BYTES_MAX);
    if (gv_relay_can_add_event(request) &&
        gv_verdict_write_cut(request->client->api, reason, &relay->position, &events) == GV_OK) {
        send_pieces(request, gv_buf_slice(&events));
        relay->has_error = true;
    }
    gv_buf_deinit(&events);
    return relay->has_error;
}

void gv_relay_start(struct gv_request *request, struct gv_slice first)
{
    /* If no filter has replaced the head, the time that the leg has recorded for its first output
     * is used, which saves reading the clock again. */
    const struct gv_leg *leg = gv_request_answer_leg(request);
    bool is_timed = request->filters.head == &leg->answer && leg->first_byte_us > 0;
    uint64_t now_us = is_timed ? leg->upstream.sent_us + leg->first_byte_us : gv_clock_us();
    request->relay.first_byte_us = now_us - request->client->started_us;
    start(request, true, first);
}

void gv_relay_buffered(struct gv_request *request, struct gv_buffered_response *buffered)
{
    struct gv_slice body;
    if (gv_filters_whole(&request->filters, request, buffered, &body)) {
        start(request, false, body);
    } else {
        gv_client_close(request->client);
    }
}

void gv_relay_body(struct gv_request *request, struct gv_slice bytes)
{
    advance(request, bytes);
    send_pieces(request, bytes);
}

void gv_relay_note_last_event(struct gv_request *request)
{
    const struct gv_answer_reader *reader = &gv_request_answer_leg(request)->reader;
    if (reader->has_last_event && !reader->is_holding && request->relay.has_events &&
        request->relay.last_event_at_ms == 0 && request->client->state == GV_CLIENT_BUSY) {
        request->relay.last_event_at_ms = gv_request_now_ms(request);
    }
}

void gv_relay_end(struct gv_request *request)
{
    struct gv_client *client = request->client;
    GV_ASSERT(request->relay.started);
    if (client->state == GV_CLIENT_CLOSED) {
        return;
    }
    enum gv_err err = client->protocol->send_end(client, request->relay.framing);
    if (err != GV_OK && err != GV_EFULL) {
        gv_client_close(client);
    }
}

void gv_relay_resume(struct gv_request *request)
{
    request->relay.stalled_since_ms = 0;
    if (request->relay.started) {
        gv_upstream_resume(&gv_request_answer_leg(request)->upstream, gv_request_now_ms(request));
    }
}

bool gv_relay_is_stalled(const struct gv_request *request, uint64_t now_ms)
{
    uint64_t idle_ms = request->proxy->shared->config->stream_idle_timeout_ms;
    uint64_t since_ms = request->relay.stalled_since_ms;
    return since_ms > 0 && idle_ms > 0 && now_ms >= since_ms + idle_ms;
}
