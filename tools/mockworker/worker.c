/*
 * worker.c - one simulated engine: its ports, and a single timer for everything that happens later.
 *
 * run_due() handles all that has become due: tokens, rooms, delayed requests, the end of a refusal.
 * Only the timer calls it, so it never runs inside another function of this program.
 */
#include "job.h"
#include "room.h"
#include <stdio.h>

#define EPHEMERAL_PORT_END 61000u /* by Linux's default, no connection gets a port from here on */

static void on_accept(void *owner, struct gv_stream *stream)
{
    conn_accept(owner, stream, false);
}

static void on_bootstrap_accept(void *owner, struct gv_stream *stream)
{
    conn_accept(owner, stream, true);
}

static enum gv_err listen_at(struct mock_worker *worker, uint16_t port, gv_accept_fn on_conn,
                             struct gv_listener **listener)
{
    struct gv_listener_options options = {.backlog = 0};
    enum gv_err err = gv_addr_parse(gv_slice_text(worker->mock->options.host), 1, &options.addr);
    if (err != GV_OK) {
        return err;
    }
    options.addr.port = port;
    options.tls = on_conn == on_accept ? worker->mock->tls : NULL;
    return gv_listener_open(worker->mock->loop, options, on_conn, worker, listener);
}

enum gv_err worker_listen(struct mock_worker *worker)
{
    if (worker->listener != NULL) {
        return GV_OK;
    }
    enum gv_err err = listen_at(worker, worker->port, on_accept, &worker->listener);
    if (err == GV_OK) {
        worker->refuse_until_us = 0;
        worker->port = gv_listener_addr(worker->listener).port;
    }
    return err;
}

static uint16_t port_at(uint16_t first, uint32_t index)
{
    return first == 0 ? 0 : (uint16_t)(first + index);
}

static uint64_t run_due(struct mock_worker *worker, uint64_t now_us);

static void on_timer(void *owner)
{
    struct mock_worker *worker = owner;
    uint64_t now_us = gv_clock_us();
    uint64_t due_at_us = run_due(worker, now_us);
    if (due_at_us == ENGINE_NEVER) {
        return; /* worker_wake() starts the timer again */
    }
    uint64_t wait_us = due_at_us > now_us ? due_at_us - now_us : 0;
    gv_timer_start(worker->timer, (wait_us + 999) / 1000, 0);
}

void worker_wake(struct mock_worker *worker)
{
    if (worker->timer != NULL) { /* NULL: closing */
        gv_timer_start(worker->timer, 0, 0);
    }
}

static void close_events(struct mock_worker *worker)
{
    for (uint32_t i = 0; i < worker->mock->options.dp_size; i++) {
        kv_events_close(worker->kv_events[i]);
        worker->kv_events[i] = NULL;
    }
}

/* A rank adds its number to the ports of the first. Only vLLM can leave those of each rank to the
 * kernel, since it tells them all. */
static enum gv_err bind_events(struct mock_worker *worker, uint16_t port)
{
    const struct mock_options *options = &worker->mock->options;
    uint16_t replay_port = port_at(port, options->dp_size);
    enum gv_err err = GV_OK;
    for (uint32_t i = 0; i < options->dp_size && err == GV_OK; i++) {
        struct kv_events_options events = {.host = options->host,
                                           .port = port_at(port, i),
                                           .replay_port = port_at(replay_port, i),
                                           .rank = i,
                                           .block_tokens = options->engine.block_tokens,
                                           .has_maps = options->kind != MOCK_SGLANG};
        err = kv_events_open(worker->mock->loop, events, &worker->ranks[i], &worker->kv_events[i]);
        if (err == GV_OK && options->kind == MOCK_SGLANG) {
            port = kv_events_port(worker->kv_events[0]);
            replay_port = kv_events_replay_port(worker->kv_events[0]);
        }
    }
    return err;
}

/* The port after one that the kernel has chosen may be taken. On a busy Linux it always is, since
 * listeners get the odd ports and connections the even ones. So further tries are above their
 * range. */
static enum gv_err open_events(struct mock_worker *worker, uint32_t index)
{
    const struct mock_options *options = &worker->mock->options;
    uint32_t count = 2 * options->dp_size;
    enum gv_err err = bind_events(worker, port_at(options->kv_events_port, index * count));
    for (uint32_t port = EPHEMERAL_PORT_END;
         err == GV_EEXISTS && options->kv_events_port == 0 && port + count <= UINT16_MAX;
         port += count) {
        close_events(worker);
        err = bind_events(worker, (uint16_t)port);
    }
    return err;
}

enum gv_err worker_open(struct mock_worker *worker, uint32_t index)
{
    const struct mock_options *options = &worker->mock->options;
    worker->ranks = gv_mem_new(GV_MEM_GENERAL, options->dp_size * sizeof *worker->ranks);
    GV_ASSERT(worker->ranks != NULL); /* a few kilobytes of a tool */
    for (uint32_t i = 0; i < options->dp_size; i++) {
        struct engine *rank = &worker->ranks[i];
        engine_init(rank, options->engine);
        rank->shared = options->shared_store_tokens > 0 ? &worker->mock->shared_store : NULL;
        if (i > 0) {
            sched_join(&worker->ranks->sched, &rank->sched);
        }
    }
    adapters_reset(worker);
    gv_list_init(&worker->conns);
    gv_list_init(&worker->jobs);
    gv_list_init(&worker->rooms);
    gv_buf_init(&worker->last_body, GV_MEM_BUFFER, MOCK_BODY_BYTES_MAX);
    worker->started_wall_ms = gv_clock_wall_ms();
    worker->used_at_us = gv_clock_us();
    worker->port = port_at(options->port, index);
    enum gv_err err = gv_timer_open(worker->mock->loop, on_timer, worker, &worker->timer);
    if (err == GV_OK) {
        err = worker_listen(worker);
    }
    if (err == GV_OK && options->role == MOCK_PREFILL) {
        err = listen_at(worker, port_at(options->bootstrap_port, index), on_bootstrap_accept,
                        &worker->bootstrap_listener);
    }
    if (err == GV_OK && options->has_kv_events) {
        err = open_events(worker, index);
    }
    if (err != GV_OK) {
        return err;
    }
    struct gv_addr addr = gv_listener_addr(worker->listener);
    char text[GV_ADDR_TEXT_BYTES];
    (void)snprintf(worker->name, sizeof worker->name, "%s", gv_addr_format(&addr, text));
    if (worker->bootstrap_listener != NULL) {
        worker->bootstrap_port = gv_listener_addr(worker->bootstrap_listener).port;
    }
    return GV_OK;
}

void worker_close(struct mock_worker *worker)
{
    gv_listener_close(worker->listener);
    gv_listener_close(worker->bootstrap_listener);
    gv_timer_close(worker->timer);
    close_events(worker);
    worker->listener = NULL;
    worker->bootstrap_listener = NULL;
    worker->timer = NULL;
}

void worker_deinit(struct mock_worker *worker)
{
    if (worker->mock == NULL) {
        return; /* never opened */
    }
    GV_ASSERT(gv_list_is_empty(&worker->jobs) && gv_list_is_empty(&worker->rooms));
    for (uint32_t i = 0; i < worker->mock->options.dp_size; i++) {
        engine_deinit(&worker->ranks[i]);
    }
    gv_mem_free(GV_MEM_GENERAL, worker->ranks);
    store_clear(worker);
    json_decref(worker->former_adapters);
    json_decref(worker->adapters);
    gv_mem_free(GV_MEM_GENERAL, worker->last_head);
    gv_buf_deinit(&worker->last_body);
}

void worker_advance(struct mock_worker *worker, uint64_t now_us)
{
    for (uint32_t i = 0; i < worker->mock->options.dp_size; i++) {
        engine_advance(&worker->ranks[i], now_us);
    }
}

void worker_flush(struct mock_worker *worker)
{
    for (uint32_t i = 0; i < worker->mock->options.dp_size; i++) {
        engine_flush(&worker->ranks[i]);
        kv_events_clear(worker->kv_events[i]);
    }
}

void worker_refuse(struct mock_worker *worker, uint64_t ms)
{
    worker->refuse_until_us = ms == 0 ? ENGINE_NEVER : gv_clock_us() + ms * 1000;
    gv_listener_close(worker->listener);
    worker->listener = NULL;
    conn_reset_all(worker);
    worker_wake(worker);
}

void worker_set_speed(struct mock_worker *worker, uint64_t percent)
{
    const uint64_t year_us = UINT64_C(365) * 86400 * 1000000;
    uint64_t now_us = gv_clock_us();
    if (percent == 0) {
        sched_stall(&worker->ranks->sched, now_us, now_us + year_us);
        for (uint32_t i = 0; i < worker->mock->options.dp_size; i++) {
            worker->frozen_loads[i] = lookups_load(worker, i);
            worker->frozen_lookups[i] = lookups_of(worker, i);
        }
    } else {
        struct sched_limits limits =
            sched_limits_slowed(worker->ranks->limits.batch, 100 / (double)percent);
        sched_resume(&worker->ranks->sched, limits, now_us);
    }
    worker->is_frozen = percent == 0;
    worker_wake(worker);
}

void worker_restart(struct mock_worker *worker)
{
    conn_reset_all(worker);
    job_stop_all(worker);
    worker_set_speed(worker, 100);
    worker_flush(worker);
    memset(worker->lookups, 0, sizeof worker->lookups);
    memset(worker->is_connected, 0, sizeof worker->is_connected);
    store_clear(worker);
    adapters_reset(worker);
    for (uint32_t i = 0; i < worker->mock->options.dp_size; i++) {
        kv_events_restart(worker->kv_events[i]);
    }
    worker->started_wall_ms = gv_clock_wall_ms();
    worker->generation += 1;
    worker->is_paused = false;
    worker->is_asleep = false;
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Start delayed requests that are due. Returns when the next one is. */
static uint64_t run_delayed(struct mock_worker *worker, uint64_t now_us)
{
    uint64_t due_at_us = ENGINE_NEVER;
    GV_LIST_EACH(&worker->conns, at, following)
    {
        struct conn *conn = GV_CONTAINER(at, struct conn, link);
        if (conn->state != CONN_DELAYED) {
            continue;
        }
        if (conn->resume_at_us <= now_us) {
            api_resume(conn);
        } else {
            due_at_us = earlier(due_at_us, conn->resume_at_us);
        }
    }
    return due_at_us;
}

static uint64_t run_due(struct mock_worker *worker, uint64_t now_us)
{
    if (worker->refuse_until_us != 0 && worker->refuse_until_us <= now_us &&
        worker_listen(worker) != GV_OK) {
        worker->refuse_until_us = now_us + 100 * 1000; /* the port is in use; try again */
    }
    uint64_t due_at_us = run_delayed(worker, now_us);
    worker_advance(worker, now_us);
    job_run_all(worker, now_us);
    due_at_us = earlier(due_at_us, room_run_due(worker, now_us));
    due_at_us = earlier(due_at_us, job_due_at_us(worker, now_us));
    operator_end_if_done(worker);
    if (worker->refuse_until_us != 0) {
        due_at_us = earlier(due_at_us, worker->refuse_until_us);
    }
    return due_at_us;
}

const char *mock_role_name(enum mock_role role)
{
    switch (role) {
    case MOCK_REGULAR:
        return "null";
    case MOCK_PREFILL:
        return "prefill";
    case MOCK_DECODE:
        return "decode";
    }
    return "null";
}
