/* client.c - the state of a client, and the responses that it gets; see client.h. */
#include "grapevine/api/quirk.h"
#include "grapevine/base/assert.h"
#include "grapevine/http/cors.h"
#include "grapevine/http/forward.h"
#include "grapevine/http/writer.h"
#include "grapevine/net/work_queue.h"
#include "grapevine/proxy/usage_totals.h"
#include "proxy/client/client_address.h"
#include "proxy/peer/peer.h"
#include "proxy/place/queue/shedding.h"
#include "proxy/proxy_internal.h"
#include "proxy/read/limits/tenant_limits.h"

#define BODY_BYTES_MAX     (64u * 1024) /* of an error response */
#define STATUS_CLIENT_GONE 499          /* for the log only, as in nginx */

void gv_client_move(struct gv_client *client, enum gv_client_state state)
{
    GV_ASSERT(client->state != GV_CLIENT_CLOSED || state == GV_CLIENT_CLOSED);
    client->state = state;
    client->since_ms = gv_loop_now_ms(client->proxy->loop);
}

struct gv_parser_limits gv_client_message_limits(const struct gv_config *config)
{
    return (struct gv_parser_limits){
        .head_bytes = config->max_head_bytes,
        .uri_bytes = config->max_uri_bytes,
        .header_count = config->max_header_count,
        .body_bytes = config->max_payload_bytes,
        .chunk_ext_bytes = config->max_chunk_ext_bytes,
        .trailer_bytes = config->max_trailer_bytes,
    };
}

void gv_client_init(struct gv_client *client, struct gv_client_connection *connection)
{
    struct gv_proxy *proxy = connection->proxy;
    client->protocol = connection->protocol;
    client->proxy = proxy;
    client->connection = connection;
    client->stream = connection->stream;
    client->since_ms = gv_loop_now_ms(proxy->loop);
    gv_buf_init(&client->body, GV_MEM_BUFFER, proxy->shared->config->max_payload_bytes);
}

void gv_client_deinit(struct gv_client *client)
{
    GV_ASSERT(client->request == NULL && client->call == NULL);
    gv_work_free_buf(client->proxy->loop, &client->body);
}

enum gv_access_protocol gv_client_protocol(const struct gv_client *client)
{
    bool is_old = client->has_head && client->head.version_minor == 0;
    return is_old ? GV_ACCESS_HTTP_1_0 : client->protocol->id;
}

/* ---- the end of a response ---- */

bool gv_client_must_close(const struct gv_client *client)
{
    return !client->has_head || !client->head.keep_alive || client->head.version_minor == 0 ||
           client->proxy->draining || client->proxy->closing || client->connection->is_refused ||
           (client->state == GV_CLIENT_BUSY && !client->is_complete); /* the body still arrives */
}

void gv_client_close(struct gv_client *client)
{
    if (client->state != GV_CLIENT_CLOSED) {
        gv_client_move(client, GV_CLIENT_CLOSED);
        client->protocol->close(client);
    }
}

void gv_client_reset(struct gv_client *client)
{
    if (client->state != GV_CLIENT_CLOSED) {
        gv_client_move(client, GV_CLIENT_CLOSED);
        client->protocol->reset(client);
    }
}

void gv_client_cut(struct gv_client *client)
{
    if (client->state != GV_CLIENT_CLOSED) {
        gv_client_move(client, GV_CLIENT_LINGERING);
        client->abort_at_ms = 0;
        client->protocol->cut(client);
    }
}

/* A stream has no length, so for HTTP/1.0 it ends with the connection. */
static void abort_now(struct gv_client *client)
{
    if (gv_client_protocol(client) == GV_ACCESS_HTTP_1_0) {
        gv_client_reset(client);
    } else {
        gv_client_cut(client);
    }
}

void gv_client_abort(struct gv_client *client)
{
    if (client->proxy->closing) { /* no tick follows */
        abort_now(client);
    } else if (client->state != GV_CLIENT_CLOSED) {
        gv_client_move(client, GV_CLIENT_LINGERING);
        client->abort_at_ms = client->since_ms + GV_CLIENT_ABORT_DELAY_MS;
    }
}

void gv_client_tick_abort(struct gv_client *client, uint64_t now_ms)
{
    if (client->abort_at_ms > 0 && now_ms >= client->abort_at_ms) {
        abort_now(client);
    }
}

void gv_client_done(struct gv_client *client, bool close)
{
    if (client->state != GV_CLIENT_CLOSED) {
        GV_ASSERT(client->request == NULL && client->call == NULL);
        client->protocol->done(client, close);
    }
}

/* ---- responses ---- */

bool gv_client_gets_header(const struct gv_client *client, const struct gv_head *worker,
                           size_t index)
{
    struct gv_slice name = worker->headers[index].name;
    return !(client->request != NULL && gv_tenant_limits_replaces(client->request, name)) &&
           gv_forward_response_header(worker, index) && !gv_cors_is_ours(&client->head, name) &&
           !gv_slice_equal_nocase(name, gv_slice_text("x-request-id")) &&
           !(gv_slice_equal_nocase(name, gv_slice_text("request-id")) &&
             gv_quirk_applies(GV_QUIRK_READS_REQUEST_ID, &client->head));
}

struct gv_header gv_client_header(const struct gv_client *client, const struct gv_head *worker,
                                  size_t index)
{
    struct gv_header header = worker->headers[index];
    /* A client that went to the worker itself would leave every rule of the node behind. */
    if (client->request != NULL && gv_slice_equal_nocase(header.name, gv_slice_text("location"))) {
        const struct gv_endpoint *endpoint = gv_request_answer_leg(client->request)->endpoint;
        if (endpoint != NULL) {
            header.value = gv_forward_location(header.value, &endpoint->uri);
        }
    }
    return header;
}

static void write_access_log(struct gv_client *client, uint16_t status, enum gv_problem problem,
                             size_t bytes)
{
    struct gv_head none = {.method = GV_METHOD_OTHER};
    const struct gv_head *head = client->has_head ? &client->head : &none;
    bool to_worker = client->has_head && client->route == GV_ROUTE_WORKER;
    uint64_t now_us = gv_clock_us();
    enum gv_outcome outcome = problem == GV_PROBLEM_NONE ? GV_OUTCOME_OK : GV_OUTCOME_PROBLEM;
    client->owes_access_line = false;
    struct gv_access_record record = {
        .api = to_worker ? (uint32_t)client->api : (uint32_t)GV_ACCESS_LOCAL,
        .method = head->method_text,
        .path = head->path,
        .status = status,
        .outcome = status == STATUS_CLIENT_GONE ? GV_OUTCOME_CLIENT_GONE : outcome,
        .problem = problem,
        .worker = "",
        .prefill = "",
        .total_us = client->is_complete ? now_us - client->started_us : 0,
        .body_bytes = bytes,
        .request_id = client->request_id,
        .tenant = gv_request_head_tenant(client),
        .api_key = gv_request_head_key_name(client),
        .client = gv_client_address(client),
        .is_routine =
            client->has_head && status == 200 &&
            (client->route == GV_ROUTE_PROBE || gv_slice_is(head->path, GV_LOCAL_REPORT_PATH) ||
             (gv_slice_is(head->path, GV_PEER_POLL_PATH) && gv_peer_has_sent(head))),
        .protocol = gv_client_protocol(client),
    };
    gv_access_write(&record);
    /* Count even a request that used no tokens, so that operators see which keys are still in
     * use. */
    if (to_worker || record.tenant[0] != '\0') {
        const struct gv_usage_totals_request ended = {.tenant = gv_slice_text(record.tenant),
                                                      .key = gv_slice_text(record.api_key)};
        gv_usage_totals_add(&ended, client->proxy->shared->config->tenant_metrics_max,
                            gv_loop_now_ms(client->proxy->loop));
    }
}

void gv_client_log_disconnect(struct gv_client *client)
{
    if (client->owes_access_line) {
        write_access_log(client, STATUS_CLIENT_GONE, GV_PROBLEM_NONE, 0);
    }
}

/* Send a response whose body is known. HEAD gets the head that GET would get (RFC 9110, 9.3.2). */
static void send_whole(struct gv_client *client, struct gv_client_response response,
                       struct gv_slice body)
{
    bool is_head = client->has_head && client->head.method == GV_METHOD_HEAD;
    response.framing = response.status == 204 ? GV_WRITER_NO_BODY : body.len;
    if (is_head || response.status == 204) {
        body.len = 0;
    }
    enum gv_err err = client->protocol->send_head(client, &response, body);
    if (err == GV_OK || err == GV_EFULL) {
        err = client->protocol->send_end(client, response.framing);
    }
    if (err != GV_OK && err != GV_EFULL) {
        gv_client_close(client);
    }
}

void gv_client_answer(struct gv_client *client, enum gv_problem problem, const char *detail)
{
    if (client->state == GV_CLIENT_CLOSED) {
        return;
    }
    if (!client->has_head) {
        gv_request_head_name(client, NULL); /* the id is that of the previous request */
    }
    struct gv_buf *lines = &client->proxy->header_lines;
    struct gv_buf body;
    gv_buf_clear(lines);
    gv_buf_init(&body, GV_MEM_REQUEST, BODY_BYTES_MAX);
    enum gv_err err = gv_problem_lines(problem, lines);
    if (err == GV_OK) {
        err = gv_request_head_date(client->proxy, lines);
    }
    if (err == GV_OK) {
        err = gv_request_head_lines(client, problem, lines);
    }
    if (err == GV_OK) {
        err = gv_problem_body(problem, detail, &body);
    }
    if (err != GV_OK) {
        gv_client_close(client);
    } else {
        uint16_t status = gv_problem_status(problem);
        if (client->request == NULL) {
            write_access_log(client, status, problem, 0);
        }
        struct gv_client_response response = {
            .status = status,
            .lines = gv_buf_slice(lines),
            .close = gv_client_must_close(client) || !client->is_complete,
        };
        send_whole(client, response, gv_buf_slice(&body));
    }
    gv_buf_deinit(&body);
}

void gv_client_end_with(struct gv_client *client, enum gv_problem problem, const char *detail)
{
    gv_client_answer(client, problem, detail);
    gv_client_done(client, gv_client_must_close(client));
}

void gv_client_reply(struct gv_client *client, uint16_t status, const char *content_type,
                     struct gv_slice headers, struct gv_slice body)
{
    struct gv_buf *lines = &client->proxy->header_lines;
    bool close = gv_client_must_close(client);
    enum gv_err err = GV_OK;
    gv_buf_clear(lines);
    if (content_type != NULL) {
        err = gv_writer_header(lines, gv_slice_text("Content-Type"), gv_slice_text(content_type));
    }
    if (err == GV_OK) {
        err = gv_request_head_date(client->proxy, lines);
    }
    if (err == GV_OK) {
        err = gv_request_head_lines(client, GV_PROBLEM_NONE, lines);
    }
    if (err == GV_OK) {
        err = gv_buf_append(lines, headers);
    }
    if (err != GV_OK) {
        gv_client_close(client);
        return;
    }
    write_access_log(client, status, GV_PROBLEM_NONE, body.len);
    send_whole(
        client,
        (struct gv_client_response){.status = status, .lines = gv_buf_slice(lines), .close = close},
        body);
    gv_client_done(client, close);
}

/* ---- flow control of the request body ---- */

void gv_client_pause_body(struct gv_client *client)
{
    if (!client->is_paused && !client->is_complete) {
        client->is_paused = true;
        client->protocol->pause(client);
    }
}

void gv_client_resume_body(struct gv_client *client)
{
    if (client->is_paused && !client->is_complete) {
        client->is_paused = false;
        gv_minimum_rate_begin(&client->body_rate, gv_loop_now_ms(client->proxy->loop));
        client->protocol->resume(client);
    }
}

/* ---- connections ---- */

/* One count for all loops, since the kernel spreads connections unevenly. Those that are refused
 * linger for a while; if they counted, clients that retry would keep each other out. */
bool gv_client_connection_count(struct gv_client_connection *connection)
{
    const struct gv_proxy_shared *shared = connection->proxy->shared;
    connection->proxy->client_count += 1;
    unsigned count = atomic_load(shared->connection_count);
    while (count < shared->config->max_connections) {
        if (atomic_compare_exchange_weak(shared->connection_count, &count, count + 1)) {
            return true;
        }
    }
    connection->is_refused = true;
    connection->is_provisional =
        shared->waiters != NULL && gv_waiters_begin_provisional(shared->waiters);
    return connection->is_provisional;
}

bool gv_client_connection_confirm(struct gv_client *client)
{
    const struct gv_proxy_shared *shared = client->proxy->shared;
    uint64_t count = (uint64_t)atomic_fetch_add(shared->connection_count, 1) + 1;
    uint64_t max_count = shared->config->max_connections;
    if (count > max_count &&
        !gv_shedding_make_room(client, (struct gv_footprint){.connections = count - max_count})) {
        atomic_fetch_sub(shared->connection_count, 1);
        return false;
    }
    client->connection->is_refused = false;
    client->connection->is_provisional = false;
    gv_waiters_end_provisional(shared->waiters);
    return true;
}

void gv_client_connection_shed(struct gv_client_connection *connection)
{
    if (!connection->is_refused) {
        connection->is_refused = true;
        atomic_fetch_sub(connection->proxy->shared->connection_count, 1);
    }
}

void gv_client_connection_uncount(const struct gv_client_connection *connection)
{
    connection->proxy->client_count -= 1;
    if (connection->is_provisional) {
        gv_waiters_end_provisional(connection->proxy->shared->waiters);
    }
    if (!connection->is_refused) {
        atomic_fetch_sub(connection->proxy->shared->connection_count, 1);
    }
}

/* The loop runs timers before it reads sockets, so a request may have arrived. It is read before
 * the next tick; what is still unread then, is none. */
bool gv_client_connection_has_news(struct gv_client_connection *connection)
{
    if (connection->was_spared || !gv_stream_has_news(connection->stream)) {
        return false;
    }
    connection->was_spared = true;
    return true;
}
