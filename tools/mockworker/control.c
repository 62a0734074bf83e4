/*
 * control.c - the control API: sets faults and reads statistics.
 *
 *    POST /_mock/fault {"kind":"error","count":2,"status":503}   the next two requests
 *    GET  /_mock/stats                                           counters, the last request
 *    POST /_mock/reset                                           no faults, counters at zero
 *    POST /_mock/restart                                         behave like a restarted engine
 *    POST /_mock/speed {"percent":20}                            slow down; 0 freezes the engine
 *    POST /_mock/store {"failed":true}                           the shared KV store; see README.md
 *    POST /_mock/kill                                            the process dies of SIGKILL
 *    POST /_mock/lose-events {"count":3,"replay":true}           the next three batches of KV cache
 *                                                                events are lost; can they be had
 *                                                                again?
 *    POST /_mock/turns, GET /_mock/turns, POST /_mock/break      see README.md
 *
 * "?port=N" addresses another engine of the process; an engine that refuses connections is reached
 * only like this. Faults are a queue, and each generating request consumes one count of the first;
 * "count":0 means until a reset. health_down applies to health checks only. Defaults: count 1,
 * status 503, after_bytes 64, ms 1000 (refuse: 0 means until a reset).
 */
#include "turns/turns.h"
#include <signal.h>
#include <stdio.h>

static const char *const kinds[] = {
    [MOCK_FAULT_NONE] = "none",
    [MOCK_FAULT_REFUSE] = "refuse",
    [MOCK_FAULT_ERROR] = "error",
    [MOCK_FAULT_HANG_BEFORE_HEAD] = "hang_before_head",
    [MOCK_FAULT_HANG_MID_STREAM] = "hang_mid_stream",
    [MOCK_FAULT_CLOSE_BEFORE_HEAD] = "close_before_head",
    [MOCK_FAULT_CLOSE_MID_STREAM] = "close_mid_stream",
    [MOCK_FAULT_SLOW] = "slow",
    [MOCK_FAULT_BAD_HTTP] = "bad_http",
    [MOCK_FAULT_HEALTH_DOWN] = "health_down",
    [MOCK_FAULT_BAD_LENGTH] = "garbage_length",
};

struct mock_fault control_take_fault(struct mock_worker *worker, bool health)
{
    for (size_t i = 0; i < worker->fault_count; i++) {
        struct mock_fault *fault = &worker->faults[i];
        if ((fault->kind == MOCK_FAULT_HEALTH_DOWN) != health) {
            continue;
        }
        struct mock_fault taken = *fault;
        if (fault->count != UINT64_MAX) {
            fault->count -= 1;
        }
        if (fault->count == 0) {
            memmove(fault, fault + 1, (worker->fault_count - i - 1) * sizeof *fault);
            worker->fault_count -= 1;
        }
        return taken;
    }
    return (struct mock_fault){.kind = MOCK_FAULT_NONE};
}

static enum mock_fault_kind kind_of(const char *text)
{
    for (int kind = MOCK_FAULT_REFUSE; text != NULL && kind < MOCK_FAULT_COUNT; kind++) {
        if (strcmp(kinds[kind], text) == 0) {
            return (enum mock_fault_kind)kind;
        }
    }
    return MOCK_FAULT_NONE;
}

static uint64_t field(const json_t *json, const char *name, uint64_t fallback)
{
    const json_t *value = json_object_get(json, name);
    return json_is_integer(value) && json_integer_value(value) >= 0
               ? (uint64_t)json_integer_value(value)
               : fallback;
}

static void reply_done(struct conn *conn)
{
    conn_reply_json(conn, 200, json_pack("{s:b}", "ok", 1));
}

static void add_fault(struct conn *conn, struct mock_worker *worker)
{
    struct gv_slice body = gv_buf_slice(&conn->body);
    json_t *json = json_loadb((const char *)body.data, body.len, 0, NULL);
    struct mock_fault fault = {
        .kind = kind_of(json_string_value(json_object_get(json, "kind"))),
        .count = field(json, "count", 1),
        .status = (uint16_t)field(json, "status", 503),
        .after_bytes = field(json, "after_bytes", 64),
        .ms = field(json, "ms", 1000),
    };
    json_decref(json);
    if (fault.kind == MOCK_FAULT_NONE || fault.status < 200 || fault.status > 599) {
        conn_error(conn, 400, "kind is unknown, or status is none");
        return;
    }
    if (fault.count == 0) {
        fault.count = UINT64_MAX;
    }
    if (fault.kind != MOCK_FAULT_REFUSE && worker->fault_count == MOCK_FAULTS_MAX) {
        conn_error(conn, 409, "too many faults are waiting");
        return;
    }
    if (fault.kind != MOCK_FAULT_REFUSE) {
        worker->faults[worker->fault_count++] = fault;
        reply_done(conn);
        return;
    }
    if (worker == conn->worker) {
        conn->keep_alive = false; /* this connection is closed, too, but after the answer */
    }
    reply_done(conn);
    worker_refuse(worker, fault.ms);
}

static json_t *stats_of(const struct mock_worker *worker)
{
    const struct mock_stats *stats = &worker->stats;
    struct gv_slice body = gv_buf_slice(&worker->last_body);
    json_t *last = worker->last_head == NULL ? json_null() : json_loads(worker->last_head, 0, NULL);
    json_t *text = json_stringn(body.len > 0 ? (const char *)body.data : "", body.len);
    if (json_is_object(last)) {
        json_object_set_new(last, "body", text == NULL ? json_null() : text);
        json_object_set_new(last, "body_bytes", json_integer((json_int_t)body.len));
    } else {
        json_decref(text);
    }
    json_t *faults = json_array();
    for (size_t i = 0; i < worker->fault_count; i++) {
        json_array_append_new(faults, json_string(kinds[worker->faults[i].kind]));
    }
    json_t *ranks = json_array();
    uint64_t held_tokens = 0, preemptions = 0, adapter_loads = 0;
    for (uint32_t i = 0; i < worker->mock->options.dp_size; i++) {
        json_array_append_new(ranks, json_integer((json_int_t)stats->rank_requests[i]));
        held_tokens += engine_cached_tokens(&worker->ranks[i]);
        preemptions += worker->ranks[i].sched.preemption_count;
        adapter_loads += worker->ranks[i].sched.adapter_load_count;
    }
    json_t *json = json_pack(
        "{s:s,s:i,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:I,s:o,s:o,s:o}",
        "worker", worker->name, "port", (int)worker->port, "generation",
        (json_int_t)worker->generation, "start_time_ms", (json_int_t)worker->started_wall_ms,
        "requests", (json_int_t)stats->requests, "finished", (json_int_t)stats->finished, "aborted",
        (json_int_t)stats->aborted, "in_flight", (json_int_t)stats->in_flight, "prompt_tokens",
        (json_int_t)stats->prompt_tokens, "cached_tokens", (json_int_t)stats->cached_tokens,
        "output_tokens", (json_int_t)stats->output_tokens, "health_requests",
        (json_int_t)stats->health_requests, "connections", (json_int_t)stats->connections,
        "cache_tokens_held", (json_int_t)held_tokens, "preemptions", (json_int_t)preemptions,
        "aborts", (json_int_t)stats->aborts, "stored_requests", (json_int_t)stats->stored_requests,
        "rank_requests", ranks, "faults", faults, "last_request", last);
    json_object_set_new(json, "adapter_loads", json_integer((json_int_t)adapter_loads));
    json_object_set_new(json, "adapter_requests",
                        json_integer((json_int_t)stats->adapter_requests));
    json_object_set_new(json, "hangs", json_integer((json_int_t)stats->hangs));
    json_object_set_new(json, "rank_refusals", json_integer((json_int_t)stats->rank_refusals));
    json_object_set_new(json, "rank_tests", json_integer((json_int_t)stats->rank_tests));
    json_object_set_new(json, "loaded_tokens", json_integer((json_int_t)stats->loaded_tokens));
    json_object_set_new(json, "computed_tokens",
                        json_integer((json_int_t)(stats->prompt_tokens - stats->cached_tokens)));
    json_object_set_new(json, "pulled_tokens", json_integer((json_int_t)stats->pulled_tokens));
    const struct kv_events *events = worker->kv_events[0];
    if (events != NULL) {
        json_object_set_new(json, "kv_events_port", json_integer(kv_events_port(events)));
        json_object_set_new(json, "kv_replay_port", json_integer(kv_events_replay_port(events)));
        json_object_set_new(json, "kv_event_batches",
                            json_integer((json_int_t)kv_events_count(events)));
    }
    return json;
}

static void reset(struct mock_worker *worker)
{
    uint64_t in_flight = worker->stats.in_flight;
    worker->fault_count = 0;
    worker->stats = (struct mock_stats){.in_flight = in_flight};
    gv_mem_free(GV_MEM_GENERAL, worker->last_head);
    worker->last_head = NULL;
    gv_buf_clear(&worker->last_body);
    if (worker->refuse_until_us != 0) {
        worker->refuse_until_us = 1; /* in the past: run_due() listens again */
        worker_wake(worker);
    }
}

/* The engine of "?port=N", or without that the one that received the request; NULL: there is none.
 */
static struct mock_worker *find_engine(struct conn *conn, struct gv_slice query)
{
    uint64_t port = 0;
    if (query.len == 0) {
        return conn->worker;
    }
    if (!gv_slice_starts_with(query, "port=") ||
        !gv_slice_to_u64(gv_slice_of(query.data + 5, query.len - 5), &port)) {
        return NULL;
    }
    struct mock *mock = conn->worker->mock;
    for (uint32_t i = 0; i < mock->options.worker_count; i++) {
        if (mock->workers[i].port == port) {
            return &mock->workers[i];
        }
    }
    return NULL;
}

static void lose_events(struct conn *conn, struct mock_worker *worker)
{
    struct gv_slice body = gv_buf_slice(&conn->body);
    json_t *json = json_loadb((const char *)body.data, body.len, 0, NULL);
    uint64_t rank = field(json, "rank", 0);
    if (!worker->mock->options.has_kv_events) {
        conn_error(conn, 409, "it publishes no events; start it with --kv-events");
    } else if (rank >= worker->mock->options.dp_size) {
        conn_error(conn, 400, "it has no such rank; see --dp-size");
    } else {
        kv_events_lose(worker->kv_events[rank], field(json, "count", 1),
                       !json_is_false(json_object_get(json, "replay")));
        reply_done(conn);
    }
    json_decref(json);
}

static void set_speed(struct conn *conn, struct mock_worker *worker)
{
    struct gv_slice body = gv_buf_slice(&conn->body);
    json_t *json = json_loadb((const char *)body.data, body.len, 0, NULL);
    worker_set_speed(worker, field(json, "percent", 100));
    json_decref(json);
    reply_done(conn);
}

static void set_ranks(struct conn *conn, struct mock_worker *worker)
{
    struct gv_slice body = gv_buf_slice(&conn->body);
    json_t *json = json_loadb((const char *)body.data, body.len, 0, NULL);
    if (ranks_control(worker, json)) {
        reply_done(conn);
    } else {
        conn_error(conn, 400, "it has no such rank; see --dp-size");
    }
    json_decref(json);
}

static void set_store(struct conn *conn, struct shared_store *store)
{
    if (store == NULL) {
        conn_error(conn, 409, "it has no shared store; start it with --shared-store-tokens");
        return;
    }
    struct gv_slice body = gv_buf_slice(&conn->body);
    json_t *json = json_loadb((const char *)body.data, body.len, 0, NULL);
    store->has_failed = json_is_true(json_object_get(json, "failed"));
    store->delay_us_per_token = (double)field(json, "delay_us_per_token", 0);
    json_decref(json);
    reply_done(conn);
}

static void set_hold(struct conn *conn, struct mock_worker *worker)
{
    struct gv_slice body = gv_buf_slice(&conn->body);
    json_t *json = json_loadb((const char *)body.data, body.len, 0, NULL);
    uint64_t rank = field(json, "rank", 0);
    if (rank >= worker->mock->options.dp_size) {
        conn_error(conn, 400, "it has no such rank; see --dp-size");
    } else {
        worker->holds[rank] = json_is_true(json_object_get(json, "frozen")) ? MOCK_HOLD_FROZEN
                              : json_is_true(json_object_get(json, "full")) ? MOCK_HOLD_FULL
                                                                            : MOCK_HOLD_NONE;
        worker_wake(worker);
        reply_done(conn);
    }
    json_decref(json);
}

void control_handle(struct conn *conn, struct gv_slice path, struct gv_slice query)
{
    struct mock_worker *worker = find_engine(conn, query);
    if (worker == NULL) {
        conn_error(conn, 404, "no engine of this process has that port");
        return;
    }
    if (gv_slice_is(path, "/_mock/stats")) {
        conn_reply_json(conn, 200, stats_of(worker));
        return;
    }
    if (gv_slice_is(path, "/_mock/turns")) {
        turns_control(conn);
    } else if (conn->method != GV_METHOD_POST) {
        conn_error(conn, 405, "Method Not Allowed");
    } else if (gv_slice_is(path, "/_mock/fault")) {
        add_fault(conn, worker);
    } else if (gv_slice_is(path, "/_mock/break")) {
        turns_add_break(conn);
    } else if (gv_slice_is(path, "/_mock/reset")) {
        reset(worker);
        reply_done(conn);
    } else if (gv_slice_is(path, "/_mock/lose-events")) {
        lose_events(conn, worker);
    } else if (gv_slice_is(path, "/_mock/speed")) {
        set_speed(conn, worker);
    } else if (gv_slice_is(path, "/_mock/store")) {
        set_store(conn, worker->ranks->shared);
    } else if (gv_slice_is(path, "/_mock/scaling")) {
        operator_set_scaling(conn, worker);
    } else if (gv_slice_is(path, "/_mock/hold")) {
        set_hold(conn, worker);
    } else if (gv_slice_is(path, "/_mock/ranks")) {
        set_ranks(conn, worker);
    } else if (gv_slice_is(path, "/_mock/kill")) {
        (void)raise(SIGKILL);
    } else if (gv_slice_is(path, "/_mock/restart")) {
        conn->keep_alive = false;
        reply_done(conn);
        worker_restart(worker);
    } else {
        conn_error(conn, 404, "Not Found");
    }
}
