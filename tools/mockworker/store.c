/*
 * store.c - the responses that an engine has stored: /v1/responses/ID, /cancel, and those that are
 * generated in the background.
 *
 * Like SGLang and vLLM, an engine knows only its own, and loses them when it restarts.
 */
#include "mock.h"
#include <stdlib.h>

#define STORED_MAX     4096u /* then the first one is forgotten */
#define TOKEN_MS       10u   /* of a response in the background */
#define TOKENS_DEFAULT 20u   /* without max_output_tokens */

static json_t *responses_of(struct mock_worker *worker)
{
    if (worker->responses == NULL) {
        worker->responses = json_object();
    }
    return worker->responses;
}

static bool lacks_store(const struct mock_worker *worker)
{
    const struct mock_options *options = &worker->mock->options;
    return worker_is(worker, MOCK_VLLM) ? !options->has_store : options->lacks_store;
}

void store_put(struct mock_worker *worker, const char *id, struct gv_slice response,
               uint64_t ready_at_ms)
{
    if (lacks_store(worker)) {
        return;
    }
    json_t *json = json_loadb((const char *)response.data, response.len, JSON_ALLOW_NUL, NULL);
    GV_ASSERT(json != NULL);
    json_object_set_new(json, "ready_at_ms", json_integer((json_int_t)ready_at_ms));
    json_t *responses = responses_of(worker);
    if (json_object_size(responses) >= STORED_MAX) {
        json_object_del(responses, json_object_iter_key(json_object_iter(responses)));
    }
    json_object_set_new(responses, id, json);
}

void store_put_messages(struct mock_worker *worker, const char *id, json_t *messages)
{
    json_object_set(json_object_get(responses_of(worker), id), "messages", messages);
}

const json_t *store_find_messages(struct mock_worker *worker, const char *id)
{
    return json_object_get(json_object_get(responses_of(worker), id), "messages");
}

bool store_has(struct mock_worker *worker, const char *id)
{
    return json_object_get(responses_of(worker), id) != NULL;
}

void store_clear(struct mock_worker *worker)
{
    json_decref(worker->responses);
    worker->responses = NULL;
}

/* A copy as clients see it. */
static json_t *show(const json_t *stored)
{
    json_t *json = json_deep_copy(stored);
    json_int_t ready_at_ms = json_integer_value(json_object_get(json, "ready_at_ms"));
    const char *status = json_string_value(json_object_get(json, "status"));
    if (strcmp(status, "queued") == 0 && (json_int_t)gv_clock_wall_ms() >= ready_at_ms) {
        json_object_set_new(json, "status", json_string("completed"));
        json_object_set(json, "usage", json_object_get(json, "final_usage"));
    }
    json_object_del(json, "final_usage");
    json_object_del(json, "ready_at_ms");
    json_object_del(json, "messages");
    return json;
}

void store_reply_missing(struct conn *conn, const char *id)
{
    char message[256];
    (void)snprintf(message, sizeof message, "Response with id '%.128s' not found.", id);
    conn_error(conn, 404, message);
}

/* GET /v1/responses/ID, DELETE of the same, or POST /v1/responses/ID/cancel. `path` is what follows
 * /v1/responses/. */
void store_handle(struct conn *conn, struct gv_slice path)
{
    char id[160];
    const uint8_t *slash = memchr(path.data, '/', path.len);
    bool cancels = slash != NULL && conn->method == GV_METHOD_POST;
    (void)gv_slice_copy_text(
        gv_slice_of(path.data, slash == NULL ? path.len : (size_t)(slash - path.data)), id,
        sizeof id);
    json_t *stored = json_object_get(responses_of(conn->worker), id);
    conn->worker->stats.stored_requests += 1;
    if (stored == NULL) {
        store_reply_missing(conn, id);
        return;
    }
    json_t *shown = show(stored);
    bool is_done = strcmp(json_string_value(json_object_get(shown, "status")), "queued") != 0;
    if (cancels && is_done) {
        json_decref(shown);
        conn_error(conn, 400, "Cannot cancel a synchronous response.");
        return;
    }
    if (cancels) {
        json_object_set_new(stored, "status", json_string("cancelled"));
        json_object_set_new(shown, "status", json_string("cancelled"));
    } else if (conn->method == GV_METHOD_DELETE) {
        json_object_del(conn->worker->responses, id);
        json_decref(shown);
        shown = json_pack("{s:s,s:s,s:b}", "id", id, "object", "response", "deleted", 1);
    }
    conn_reply_json(conn, 200, shown);
}

/* Without a store, vLLM refuses only the background, and SGLang a previous response too. */
static void refuse_without_store(struct conn *conn, bool has_previous)
{
    bool is_sglang = worker_is(conn->worker, MOCK_SGLANG);
    const char *message =
        is_sglang
            ? "Response store is disabled. Stateful Responses require --enable-response-store."
            : "This vLLM engine does not support `store=True` and therefore does not support "
              "the background mode.";
    conn_reply_json(conn, 400,
                    json_pack("{s:{s:s,s:s,s:s,s:i}}", "error", "message", message, "type",
                              "invalid_request_error", "param",
                              is_sglang && has_previous ? "previous_response_id" : "background",
                              "code", 400));
}

const char *store_chosen_id(const struct mock_worker *worker, const json_t *body)
{
    const char *id = json_string_value(json_object_get(body, "request_id"));
    bool takes_it = worker_is(worker, MOCK_VLLM) || worker_is(worker, MOCK_SGLANG);
    return takes_it && id != NULL && strncmp(id, "resp_", 5) == 0 ? id + 5 : NULL;
}

/* Its counts are shown only once it is completed. Four bytes of the body are a token. */
static void start_background(struct conn *conn, const json_t *body)
{
    char id[64];
    struct mock_worker *worker = conn->worker;
    const char *chosen = store_chosen_id(worker, body);
    if (chosen != NULL) {
        (void)snprintf(id, sizeof id, "resp_%s", chosen);
    } else {
        (void)snprintf(id, sizeof id, "resp_%08x%016llx", (unsigned)worker->port,
                       (unsigned long long)++worker->mock->next_id);
    }
    json_int_t wanted = json_integer_value(json_object_get(body, "max_output_tokens"));
    json_int_t tokens = wanted > 0 ? wanted : TOKENS_DEFAULT;
    json_t *response =
        json_pack("{s:s,s:s,s:s,s:b,s:[],s:n,s:{s:I,s:I}}", "id", id, "object", "response",
                  "status", "queued", "background", 1, "output", "usage", "final_usage",
                  "input_tokens", (json_int_t)(conn->body.len / 4), "output_tokens", tokens);
    char *text = json_dumps(response, JSON_COMPACT);
    store_put(worker, id, gv_slice_text(text), gv_clock_wall_ms() + (uint64_t)tokens * TOKEN_MS);
    free(text);
    json_object_del(response, "final_usage");
    conn_reply_json(conn, 200, response);
}

bool store_takes(struct conn *conn)
{
    struct gv_slice body = gv_buf_slice(&conn->body);
    json_t *json = json_loadb((const char *)body.data, body.len, JSON_ALLOW_NUL, NULL);
    const char *previous = json_string_value(json_object_get(json, "previous_response_id"));
    bool is_missing = previous != NULL && !store_has(conn->worker, previous);
    bool is_background = json_is_true(json_object_get(json, "background"));
    if (lacks_store(conn->worker) &&
        (is_background || (is_missing && worker_is(conn->worker, MOCK_SGLANG)))) {
        refuse_without_store(conn, is_missing);
    } else if (is_missing) {
        store_reply_missing(conn, previous);
    } else if (is_background) {
        start_background(conn, json);
    }
    json_decref(json);
    return is_missing || is_background;
}
