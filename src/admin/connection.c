/*
 * connection.c - feeds the bytes of a client to the parser, and sends the responses.
 *
 * Requests are handled one at a time. While a fan-out is under way for a response, or while the
 * client does not read its responses, bytes that have arrived already are kept in `ahead`, and the
 * stream is paused.
 */
#include "admin/connection.h"
#include "admin/fan_out.h"

#include "grapevine/config/key_file.h"
#include "grapevine/http/charset.h"
#include "grapevine/http/coding.h"
#include "grapevine/http/parser.h"
#include "grapevine/http/writer.h"
#include "grapevine/proxy/proxy.h"

#define TARGET_MAX       8192u
#define HEADER_MAX       300u         /* of a short header */
#define SMALL_BODY_BYTES (64u * 1024) /* needs no budget: an overloaded node stays manageable */
#define LINGER_MS        1000u
#define QUEUE_HIGH       (1024u * 1024)      /* of responses that the client does not read */
#define AHEAD_MAX        (16u * 1024 * 1024) /* one read, and the rest of the one before it */

struct connection {
    struct gv_admin_connections *set; /* borrowed */
    struct gv_list in_list;           /* of set->list */
    struct gv_stream *stream;         /* owned until on_closed */
    struct gv_parser *parser;         /* owned */
    struct gv_buf body;               /* owned */
    struct gv_buf ahead;              /* owned; bytes that the parser has not had yet */
    struct gv_fan_out *fan_out;       /* borrowed; the response waits for it; may be NULL */
    uint64_t active_at_ms;            /* when a request began or got its response */
    uint64_t budget_bytes;            /* of all bodies of the node; meaningful if `keeps_body` */
    enum gv_method method;
    bool keep_alive;
    bool accepts_gzip;
    bool keeps_body;     /* a handler will read it; else it is dropped as it arrives */
    bool is_over_budget; /* the body was refused */
    bool ending;
    bool is_feeding;
    char path[TARGET_MAX];
    char query[TARGET_MAX];
    struct gv_principal principal;
    char key[GV_API_KEY_BYTES_MAX + 1];
    char content_type[HEADER_MAX];
};

/* Write the head of `response`. A problem gets its body here. */
static enum gv_err write_head(const struct connection *connection, struct gv_response *response,
                              struct gv_buf *head)
{
    enum gv_problem problem = response->problem;
    enum gv_err err = gv_writer_status(head, problem != GV_PROBLEM_NONE ? gv_problem_status(problem)
                                                                        : response->status);
    if (err == GV_OK && problem != GV_PROBLEM_NONE) {
        gv_buf_clear(&response->body);
        err = gv_problem_body(problem, response->detail, &response->body);
        err = err == GV_OK ? gv_problem_lines(problem, head) : err;
    } else if (err == GV_OK && response->content_type != NULL) {
        err = gv_writer_header(head, gv_slice_text("Content-Type"),
                               gv_slice_text(response->content_type));
    }
    struct gv_local_header headers[GV_RESPONSE_HEADERS_MAX];
    size_t count = gv_response_headers(response, headers);
    for (size_t i = 0; i < count && err == GV_OK; i++) {
        err =
            gv_writer_header(head, gv_slice_text(headers[i].name), gv_slice_text(headers[i].value));
    }
    return err == GV_OK ? gv_writer_end_head(head, response->body.len, !connection->keep_alive)
                        : err;
}

static void send_answer(struct connection *connection, struct gv_response *response)
{
    struct gv_buf head;
    gv_buf_init(&head, GV_MEM_BUFFER, 64 * 1024);
    if (write_head(connection, response, &head) != GV_OK) {
        gv_stream_close(connection->stream);
    }
    struct gv_slice first = gv_buf_slice(&head);
    struct gv_slice body = gv_buf_slice(&response->body);
    if (connection->method == GV_METHOD_HEAD) {
        first = gv_writer_head_alone(first);
        body.len = 0;
    }
    connection->active_at_ms = gv_loop_now_ms(connection->set->loop);
    enum gv_err err = gv_stream_send2(connection->stream, first, body);
    if ((err == GV_OK || err == GV_EFULL) && !connection->keep_alive) {
        connection->ending = true;
        gv_stream_finish(connection->stream, LINGER_MS);
    }
    gv_buf_deinit(&head);
}

static void resume_reading(struct connection *connection);

/* A value that does not fit is cut. What is left is longer than any that could be right. */
static void copy_header(const struct gv_head *head, const char *name, char *value, size_t size)
{
    (void)gv_slice_copy_text(gv_head_find(head, name), value, size);
}

/* The current request; its body may still be incomplete. */
static struct gv_admin_request request_of(const struct connection *connection)
{
    return (struct gv_admin_request){.method = connection->method,
                                     .path = connection->path,
                                     .query = connection->query,
                                     .key = connection->key,
                                     .principal = connection->principal,
                                     .content_type = connection->content_type,
                                     .body = gv_buf_slice(&connection->body),
                                     .peer = gv_stream_peer(connection->stream),
                                     .accepts_gzip = connection->accepts_gzip};
}

static enum gv_err on_head(void *owner, const struct gv_head *head)
{
    struct connection *connection = owner;
    connection->method = head->method;
    connection->keep_alive = head->keep_alive;
    connection->accepts_gzip = gv_coding_accepts_gzip(gv_head_find(head, "Accept-Encoding"));
    gv_buf_clear(&connection->body);
    const struct gv_proxy_shared *shared = connection->set->parts->shared;
    struct gv_addr peer = gv_stream_peer(connection->stream);
    struct gv_addr local = gv_stream_local(connection->stream);
    gv_principal_find(gv_proxy_known_keys(shared), head, &connection->principal);
    gv_principal_locate(&connection->principal, head, &peer, &local);
    (void)gv_slice_copy_text(gv_principal_key(head), connection->key, sizeof connection->key);
    copy_header(head, "Content-Type", connection->content_type, sizeof connection->content_type);
    if (!gv_slice_copy_text(head->path, connection->path, sizeof connection->path) ||
        !gv_slice_copy_text(head->query, connection->query, sizeof connection->query)) {
        return GV_ETOOBIG;
    }
    const struct gv_admin_request request = request_of(connection);
    connection->keeps_body =
        !connection->set->probes_only && gv_routes_reads_body(connection->set->parts, &request);
    if (connection->keeps_body) {
        connection->budget_bytes = gv_proxy_buffer_budget(shared->config);
    }
    if (head->expect_continue) {
        static const char go_on[] = "HTTP/1.1 100 Continue\r\n\r\n";
        enum gv_err err = gv_stream_send(connection->stream, gv_slice_text(go_on));
        return err == GV_EFULL ? GV_OK : err;
    }
    return GV_OK;
}

/* Bodies of this port share the budget of the data port. As there, one that is alone may grow. */
static bool is_memory_full(const struct connection *connection)
{
    size_t used = gv_mem_used(GV_MEM_BUFFER);
    return used > connection->body.room && used - connection->body.room >= connection->budget_bytes;
}

static enum gv_err on_body(void *owner, struct gv_slice bytes)
{
    struct connection *connection = owner;
    if (!connection->keeps_body) {
        return GV_OK;
    }
    size_t len = connection->body.len + bytes.len;
    connection->is_over_budget = len > SMALL_BODY_BYTES && is_memory_full(connection);
    return connection->is_over_budget ? GV_EREFUSED : gv_buf_append(&connection->body, bytes);
}

static void on_fan_out_done(void *owner, struct gv_response *response)
{
    struct connection *connection = owner;
    connection->fan_out = NULL;
    send_answer(connection, response);
    resume_reading(connection);
}

static enum gv_err on_message_end(void *owner)
{
    struct connection *connection = owner;
    enum gv_err err = gv_charset_to_utf8(&connection->body);
    if (err != GV_OK) {
        return err;
    }
    const struct gv_admin_request request = request_of(connection);
    struct gv_response response;
    gv_response_init(&response);
    if (connection->set->probes_only && !gv_routes_is_probe(connection->path)) {
        gv_response_problem(&response, GV_PROBLEM_NO_ROUTE, "this port serves probes only");
    } else {
        connection->fan_out = gv_routes_handle(connection->set->parts, &request, &response);
    }
    if (connection->fan_out == NULL) {
        send_answer(connection, &response);
    } else {
        connection->fan_out->on_done = on_fan_out_done;
        connection->fan_out->owner = connection;
    }
    gv_response_deinit(&response);
    gv_buf_reset(&connection->body);
    return GV_OK;
}

static const struct gv_parser_events parser_events = {
    .on_head = on_head, .on_body = on_body, .on_message_end = on_message_end};

static void refuse(struct connection *connection, enum gv_err err)
{
    struct gv_response response;
    gv_response_init(&response);
    enum gv_problem problem = gv_parser_problem(connection->parser);
    response.problem = problem != GV_PROBLEM_NONE ? problem
                       : err == GV_ETOOBIG        ? GV_PROBLEM_BODY_TOO_BIG
                                                  : GV_PROBLEM_INTERNAL;
    if (connection->is_over_budget) {
        gv_response_problem(&response, GV_PROBLEM_OVERLOADED,
                            "the requests in flight use all of --max-buffer-memory");
    }
    gv_buf_reset(&connection->body);
    connection->keep_alive = false;
    send_answer(connection, &response);
    gv_response_deinit(&response);
}

static bool can_handle_more(const struct connection *connection)
{
    return !connection->ending && connection->fan_out == NULL &&
           gv_stream_queued_bytes(connection->stream) <= QUEUE_HIGH;
}

/* Feed the parser while requests may be handled; returns how many bytes were used. */
static size_t feed(struct connection *connection, struct gv_slice bytes)
{
    size_t at = 0;
    connection->is_feeding = true;
    while (at < bytes.len && can_handle_more(connection)) {
        size_t used = 0;
        if (gv_parser_is_idle(connection->parser)) {
            connection->active_at_ms = gv_loop_now_ms(connection->set->loop);
        }
        enum gv_err err =
            gv_parser_feed(connection->parser, gv_slice_of(bytes.data + at, bytes.len - at), &used);
        at += used;
        if (err != GV_OK) {
            refuse(connection, err);
            connection->ending = true;
        }
    }
    connection->is_feeding = false;
    return at;
}

/* Go on with the bytes in `ahead`; when none are left, with the stream. */
static void resume_reading(struct connection *connection)
{
    if (connection->is_feeding) {
        return;
    }
    if (connection->ahead.len > 0) {
        size_t used = feed(connection, gv_buf_slice(&connection->ahead));
        gv_buf_consume(&connection->ahead, used);
    }
    if (connection->ahead.len == 0 && can_handle_more(connection)) {
        gv_buf_reset(&connection->ahead);
        gv_stream_resume(connection->stream);
    }
}

static void on_data(void *owner, struct gv_slice bytes)
{
    struct connection *connection = owner;
    if (connection->ending) {
        return;
    }
    size_t used = connection->ahead.len == 0 ? feed(connection, bytes) : 0;
    if (used < bytes.len && !connection->ending) {
        bytes = gv_slice_of(bytes.data + used, bytes.len - used);
        if (gv_buf_append(&connection->ahead, bytes) != GV_OK) {
            gv_stream_close(connection->stream);
            return;
        }
        gv_stream_pause(connection->stream);
    }
}

static void on_drain(void *owner)
{
    resume_reading(owner);
}

static void on_end(void *owner)
{
    struct connection *connection = owner;
    gv_stream_finish(connection->stream, LINGER_MS);
}

static void on_closed(void *owner, enum gv_err why)
{
    struct connection *connection = owner;
    (void)why;
    struct gv_admin_connections *set = connection->set;
    if (connection->fan_out != NULL) {
        gv_fan_out_forget(connection->fan_out);
    }
    gv_list_remove(&connection->in_list);
    set->count -= 1;
    gv_buf_deinit(&connection->ahead);
    gv_parser_free(connection->parser);
    gv_buf_deinit(&connection->body);
    gv_mem_free(GV_MEM_NET, connection);
    set->on_closed(set->owner);
}

static const struct gv_stream_events stream_events = {
    .on_data = on_data, .on_end = on_end, .on_drain = on_drain, .on_closed = on_closed};

static const struct gv_parser_limits parser_limits = {
    .head_bytes = 64 * 1024,
    .uri_bytes = TARGET_MAX - 1,
    .header_count = 128,
    .body_bytes = GV_ADMIN_BODY_MAX,
    .chunk_ext_bytes = 1024,
    .trailer_bytes = 4096,
};

void gv_admin_connection_open(struct gv_admin_connections *set, struct gv_stream *stream)
{
    struct connection *connection = gv_mem_new(GV_MEM_NET, sizeof *connection);
    if (connection == NULL || gv_parser_new(GV_PARSER_REQUEST, parser_limits, &parser_events,
                                            connection, &connection->parser) != GV_OK) {
        gv_mem_free(GV_MEM_NET, connection);
        gv_stream_close(stream);
        return;
    }
    connection->set = set;
    connection->stream = stream;
    connection->active_at_ms = gv_loop_now_ms(set->loop);
    gv_buf_init(&connection->body, GV_MEM_BUFFER, GV_ADMIN_BODY_MAX);
    gv_buf_init(&connection->ahead, GV_MEM_BUFFER, AHEAD_MAX);
    gv_list_init(&connection->in_list);
    gv_list_add(&set->list, &connection->in_list);
    set->count += 1;
    gv_stream_adopt(
        stream, &stream_events, connection,
        (struct gv_stream_limits){.high_mark_bytes = QUEUE_HIGH, .low_mark_bytes = QUEUE_HIGH / 2});
}

void gv_admin_connection_sweep(struct gv_admin_connections *set, uint64_t now_ms, uint64_t idle_ms)
{
    GV_LIST_EACH(&set->list, at, following)
    {
        struct connection *connection = GV_CONTAINER(at, struct connection, in_list);
        bool is_waiting = connection->fan_out != NULL; /* which has a time limit of its own */
        if (idle_ms == 0 || (!is_waiting && now_ms - connection->active_at_ms >= idle_ms)) {
            gv_stream_close(connection->stream);
        }
    }
}
