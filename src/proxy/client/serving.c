/*
 * serving.c - dispatches a client's request to a worker, a probe or the admin API; see client.h.
 *
 * A request is judged by its head. The body of a refused request is not stored, nor is one that no
 * handler would read. If a refused request has arrived whole, the connection can be used again.
 */
#include "proxy/finish/ending.h"
#include "proxy/read/upload.h"

enum gv_err gv_client_take_head(struct gv_client *client, const struct gv_head *head)
{
    gv_proxy_follow_reload(client->proxy);
    client->head = *head;
    client->has_head = true;
    client->owes_access_line = true;
    client->since_ms = gv_loop_now_ms(client->proxy->loop);
    gv_minimum_rate_begin(&client->body_rate, client->since_ms);
    client->request_problem = gv_request_head_judge(client);
    gv_request_head_name(client, head);
    /* A health probe is answered even beyond --max-connections: a node must not be restarted
     * because its queue is full. */
    if (client->connection->is_provisional && client->request_problem == GV_PROBLEM_NONE &&
        client->route != GV_ROUTE_PROBE && !gv_client_connection_confirm(client)) {
        client->request_problem = GV_PROBLEM_OVERLOADED;
        client->problem_detail = "it has reached --max-connections";
    }
    bool is_awaited = head->expect_continue && head->version_minor >= 1;
    return is_awaited && client->request_problem == GV_PROBLEM_NONE
               ? client->protocol->send_continue(client)
               : GV_OK;
}

enum gv_err gv_client_take_body(struct gv_client *client, struct gv_slice bytes)
{
    gv_minimum_rate_add(&client->body_rate, bytes.len, gv_loop_now_ms(client->proxy->loop));
    bool is_open = client->state == GV_CLIENT_READING || client->state == GV_CLIENT_BUSY;
    bool is_read = is_open && client->request_problem == GV_PROBLEM_NONE && client->keeps_body;
    return is_read ? gv_client_store_body(client, bytes) : GV_OK;
}

enum gv_err gv_client_end_upload(struct gv_client *client)
{
    return client->request != NULL ? gv_upload_end(client->request) : GV_OK;
}

/* What request_problem leaves open, for the client; NULL: nothing. */
static const char *detail_of(const struct gv_client *client, char coding[64])
{
    bool is_named = client->request_problem == GV_PROBLEM_COMPRESSED &&
                    gv_slice_copy_text(gv_head_find(&client->head, "content-encoding"), coding, 64);
    return is_named ? coding : client->problem_detail;
}

void gv_client_refuse(struct gv_client *client, enum gv_problem problem, const char *detail)
{
    char coding[64];
    if (client->request_problem != GV_PROBLEM_NONE) {
        problem = client->request_problem;
        detail = detail_of(client, coding);
    }
    struct gv_request *request = client->request; /* under way already: gv_client_can_start() */
    if (request != NULL && request->relay.started) {
        gv_client_cancel(client);
        gv_client_close(client);
        return;
    }
    if (request != NULL) {
        gv_ending_note_refusal(request, problem);
    }
    client->is_complete = false;
    gv_client_answer(client, problem, detail);
    gv_client_cancel(client);
    gv_client_done(client, true);
}

/* The refused request has arrived whole, so it is known where the next one begins. */
static void refuse_complete(struct gv_client *client)
{
    char coding[64];
    enum gv_problem problem = client->request_problem;
    const char *detail = detail_of(client, coding);
    client->request_problem = GV_PROBLEM_NONE;
    gv_client_end_with(client, problem, detail);
}

void gv_client_serve(struct gv_client *client)
{
    client->started_us = gv_clock_us();
    client->proxy->request_count += 1;
    gv_client_move(client, GV_CLIENT_BUSY);
    if (client->request_problem != GV_PROBLEM_NONE) {
        refuse_complete(client);
        return;
    }
    switch (client->route) {
    case GV_ROUTE_WORKER:
        client->owes_access_line = false;
        gv_request_start(client);
        return;
    case GV_ROUTE_PROBE:
        gv_readiness_probe(client);
        return;
    case GV_ROUTE_LOCAL:
        gv_pending_call_start(client);
        return;
    case GV_ROUTE_OPTIONS: {
        struct gv_slice none = {.data = NULL, .len = 0};
        gv_client_reply(client, 200, NULL, none, none);
        return;
    }
    }
}

void gv_client_cancel(struct gv_client *client)
{
    gv_client_log_disconnect(client);
    if (client->request != NULL) {
        gv_request_client_gone(client->request);
    }
    if (client->call != NULL) {
        gv_pending_call_detach(client->call);
        client->call = NULL;
    }
}

void gv_client_drained(struct gv_client *client)
{
    if (client->request != NULL) {
        gv_relay_resume(client->request);
    }
}

static bool is_body_late(const struct gv_client *client, uint64_t now_ms)
{
    const struct gv_config *config = client->proxy->shared->config;
    struct gv_minimum_rate_limits limits = {config->client_body_timeout_ms,
                                            config->client_body_min_rate};
    return client->has_head && !client->is_complete && !client->is_paused &&
           gv_minimum_rate_is_violated(&client->body_rate, limits, now_ms);
}

void gv_client_tick(struct gv_client *client, uint64_t now_ms)
{
    if (client->state != GV_CLIENT_READING && client->state != GV_CLIENT_BUSY) {
        gv_client_tick_abort(client, now_ms);
        return;
    }
    if (is_body_late(client, now_ms)) {
        client->request_problem = GV_PROBLEM_REQUEST_TIMEOUT;
        gv_client_refuse(client, GV_PROBLEM_REQUEST_TIMEOUT, NULL);
    } else if (client->request != NULL) {
        gv_request_tick(client->request, now_ms);
    }
}
