/*
 * operator.c - what an operator does to an engine: abort its requests, pause it, update its
 * weights, or send SIGTERM.
 */
#include "job.h"
#include <stdio.h>

static json_t *body_of(const struct conn *conn)
{
    struct gv_slice body = gv_buf_slice(&conn->body);
    return json_loadb((const char *)body.data, body.len, 0, NULL);
}

static void reply_status(struct conn *conn, const char *status)
{
    conn_reply_json(conn, 200, json_pack("{s:s}", "status", status));
}

/* SGLang's /abort_request. */
void operator_abort_one(struct conn *conn)
{
    json_t *json = body_of(conn);
    const char *rid = json_string_value(json_object_get(json, "rid"));
    if (rid != NULL || json_is_true(json_object_get(json, "abort_all"))) {
        job_abort_by_id(conn->worker, rid);
        conn->worker->stats.aborts += 1;
        services_reply_empty(conn);
    } else {
        conn_error(conn, 400, "rid or abort_all is needed");
    }
    json_decref(json);
}

/* vLLM makes a request's id from its X-Request-Id, or else from its "request_id". */
static bool has_vllm_id(const struct job *job, const char *id)
{
    const char *own = job->conn->request_id != NULL
                          ? job->conn->request_id
                          : json_string_value(json_object_get(job->body, "request_id"));
    bool is_completion = job->endpoint == GV_API_COMPLETIONS;
    char made[512];
    (void)snprintf(made, sizeof made, "%s-%s%s",
                   is_completion                    ? "cmpl"
                   : job->endpoint == GV_API_TOKENS ? "generate-tokens"
                                                    : "chatcmpl",
                   own != NULL ? own : "", is_completion ? "-0" : "");
    return own != NULL && job->endpoint != GV_API_RESPONSES && strcmp(made, id) == 0;
}

/* The mock's responses have ids of their own, which count too. */
static void abort_by_vllm_id(struct mock_worker *worker, const char *id)
{
    const char *mark = strpbrk(id, "-_");
    char own[sizeof((struct job *)NULL)->id] = "";
    GV_LIST_EACH(&worker->jobs, at, following)
    {
        const struct job *job = GV_CONTAINER(at, struct job, link);
        if (has_vllm_id(job, id)) {
            memcpy(own, job->id, sizeof own);
        }
    }
    job_abort_by_id(worker, own[0] != '\0' ? own : mark == NULL ? id : mark + 1);
}

/* vLLM's /abort_requests: all of them, unless the body names some. */
void operator_abort_many(struct conn *conn)
{
    json_t *json = body_of(conn);
    const json_t *ids = json_object_get(json, "request_ids");
    if (json_array_size(ids) == 0) {
        job_abort_by_id(conn->worker, NULL);
    }
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        if (id != NULL) {
            abort_by_vllm_id(conn->worker, id);
        }
    }
    json_decref(json);
    conn->worker->stats.aborts += 1;
    reply_status(conn, "aborted");
}

static bool asks_for_other_mode(const struct conn *conn)
{
    const char *in_query = strstr(conn->target, "mode=");
    json_t *json = body_of(conn);
    const char *in_body = json_string_value(json_object_get(json, "mode"));
    bool is_other = (in_query != NULL && strncmp(in_query, "mode=abort", 10) != 0) ||
                    (in_body != NULL && strcmp(in_body, "abort") != 0);
    json_decref(json);
    return is_other;
}

/* Requests under way are aborted, and new ones wait. Only /sleep shows in vLLM's metrics. */
void operator_pause(struct conn *conn)
{
    if (asks_for_other_mode(conn)) {
        conn_error(conn, 501, "mockworker pauses only in the mode \"abort\"");
        return;
    }
    bool sleeps = strncmp(conn->target, "/sleep", 6) == 0;
    job_abort_by_id(conn->worker, NULL);
    conn->worker->is_paused = true;
    conn->worker->is_asleep |= sleeps;
    reply_status(conn, sleeps ? "sleeping" : "paused");
}

void operator_resume(struct conn *conn)
{
    bool wakes = strncmp(conn->target, "/wake_up", 8) == 0;
    conn->worker->is_paused = false;
    conn->worker->is_asleep &= !wakes;
    worker_wake(conn->worker);
    reply_status(conn, wakes ? "awake" : "resumed");
}

/* SGLang's /update_weights_from_disk, which also empties the cache unless it is told not to. */
void operator_update_weights(struct conn *conn)
{
    struct mock_worker *worker = conn->worker;
    json_t *json = body_of(conn);
    const char *version = json_string_value(json_object_get(json, "weight_version"));
    if (!json_is_string(json_object_get(json, "model_path"))) {
        conn_error(conn, 400, "model_path is needed");
    } else if (version != NULL && strpbrk(version, "\"\\") != NULL) {
        conn_error(conn, 501, "mockworker takes no weight_version that needs escapes");
    } else {
        if (version != NULL) {
            (void)gv_slice_copy_text(gv_slice_text(version), worker->weight_version,
                                     sizeof worker->weight_version);
        }
        if (!json_is_false(json_object_get(json, "flush_cache"))) {
            worker_flush(worker);
        }
        conn_reply_json(conn, 200,
                        json_pack("{s:b,s:s,s:i}", "success", 1, "message",
                                  "Succeeded to update model weights.", "num_paused_requests", 0));
    }
    json_decref(json);
}

void operator_reply_weight_info(struct conn *conn)
{
    conn_reply_json(conn, 200,
                    json_pack("{s:s}", "weight_version", operator_weight_version(conn->worker)));
}

/* vLLM scales for as long as its /scale_elastic_ep takes. Here {"scaling": false} ends that. */
void operator_set_scaling(struct conn *conn, struct mock_worker *worker)
{
    json_t *json = body_of(conn);
    worker->is_scaling = json_is_true(json_object_get(json, "scaling"));
    json_decref(json);
    reply_status(conn, "done");
}

bool operator_refuses_while_scaling(struct conn *conn, struct gv_slice path)
{
    bool refuses = conn->worker->is_scaling && !gv_slice_is(path, "/health");
    if (refuses) {
        conn_reply_json(
            conn, 503,
            json_pack("{s:s}", "error", "The model is currently scaling. Please try again later."));
    }
    return refuses;
}

const char *operator_weight_version(const struct mock_worker *worker)
{
    return worker->weight_version[0] != '\0' ? worker->weight_version : "default";
}

void operator_reply_is_paused(struct conn *conn)
{
    conn_reply_json(conn, 200, json_pack("{s:b}", "is_paused", conn->worker->is_paused));
}

void operator_reply_is_sleeping(struct conn *conn)
{
    conn_reply_json(conn, 200, json_pack("{s:b}", "is_sleeping", conn->worker->is_paused));
}

/* ---- SIGTERM ---- */

static void close_port(struct mock_worker *worker)
{
    gv_listener_close(worker->listener);
    worker->listener = NULL;
    worker->refuse_until_us = 0;
    conn_close_idle(worker);
}

static void cut_streams(struct mock_worker *worker)
{
    GV_LIST_EACH(&worker->jobs, at, following)
    {
        struct job *job = GV_CONTAINER(at, struct job, link);
        if (job->has_begun) {
            conn_send_raw(job->conn, gv_slice_of(NULL, 0), true);
        }
    }
}

void operator_shut_down(struct mock_worker *worker)
{
    worker->is_stopping = true;
    close_port(worker);
    worker_wake(worker);
}

void operator_terminate(struct mock *mock)
{
    enum sigterm_effect effect =
        mock->options.hangs_on_sigterm ? SIGTERM_FREEZES : dialect_of(mock->workers)->on_sigterm;
    if (effect == SIGTERM_CUTS) {
        gv_loop_stop(mock->loop);
        return;
    }
    for (uint32_t i = 0; i < mock->options.worker_count; i++) {
        struct mock_worker *worker = &mock->workers[i];
        worker->is_stopping = true;
        if (effect == SIGTERM_ABORTS) {
            job_abort_by_id(worker, NULL);
        } else if (effect != SIGTERM_DRAINS) {
            job_stop_all(worker);
        }
        if (effect == SIGTERM_CUTS_STREAMS) {
            cut_streams(worker);
        }
        if (effect != SIGTERM_DRAINS) {
            close_port(worker);
        }
        worker_wake(worker);
    }
}

void operator_end_if_done(struct mock_worker *worker)
{
    if (!worker->is_stopping || !gv_list_is_empty(&worker->jobs)) {
        return;
    }
    close_port(worker);
    struct mock *mock = worker->mock;
    for (uint32_t i = 0; i < mock->options.worker_count; i++) {
        if (!mock->workers[i].is_stopping || !gv_list_is_empty(&mock->workers[i].conns)) {
            return; /* each one that closes wakes its worker */
        }
    }
    gv_loop_stop(mock->loop);
}
