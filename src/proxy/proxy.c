/*
 * proxy.c - the data path of one loop: opening, ticking, draining and closing it.
 */
#include "grapevine/proxy/proxy.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/proxy/concurrency_limit.h"
#include "proxy/finish/background.h"
#include "proxy/pd/mooncake.h"
#include "proxy/peer/peer_poll.h"
#include "proxy/place/queue/queueing.h"
#include "proxy/place/waiting.h"
#include "proxy/proxy_internal.h"
#include "proxy/read/limits/gate.h"
#include "proxy/request/lifetime.h"
#include "proxy/send/abort.h"
#include "proxy/telemetry/exporter.h"
#include <stdio.h>

/* gv_proxy_drain() or gv_proxy_close(), on its way to the loop. */
struct command {
    struct gv_proxy_message message; /* first */
    uint64_t settle_ms;
    gv_proxy_fn on_done;
    void *owner;
};

static void free_proxy(struct gv_proxy *proxy)
{
    gv_loop_remove_turn_hook(&proxy->turn_end);
    gv_proxy_release_view(proxy);
    gv_prompt_reader_free(proxy->reader);
    gv_buf_deinit(&proxy->prompt_text);
    gv_buf_deinit(&proxy->scratch);
    gv_buf_deinit(&proxy->frames);
    gv_buf_deinit(&proxy->corrected);
    gv_buf_deinit(&proxy->header_lines);
    gv_mem_free(GV_MEM_NET, proxy->placement.eligible);
    gv_requests_free(proxy);
    gv_wakeups_deinit(&proxy->wakeups);
    gv_series_cache_deinit(&proxy->series);
    gv_mem_free(GV_MEM_NET, proxy);
}

GV_METRIC(connections_family, GAUGE, "gv_client_connections", "Clients connected.",
          .labels = {"loop"});
GV_METRIC(exchanges_family, GAUGE, "gv_exchanges", "Requests in flight.", .labels = {"loop"});
GV_METRIC(taken_family, COUNTER, "gv_loop_requests_total", "Requests taken by a loop.",
          .labels = {"loop"});
GV_METRIC(idle_family, GAUGE, "gv_idle_upstreams", "Idle connections to workers.",
          .labels = {"loop"});
GV_METRIC(queued_family, GAUGE, "gv_client_queued_bytes",
          "Bytes of responses that are buffered because clients read them too slowly.",
          .labels = {"loop"});
GV_METRIC(http2_family, GAUGE, "gv_http2_connections",
          "Clients connected by HTTP/2; gv_client_connections counts them, too.",
          .labels = {"loop"});
GV_METRIC(
    continuation_family, GAUGE, "gv_stream_continuation_bytes",
    "Memory that is kept for mid-stream failover of responses: their requests, and what was sent.",
    .labels = {"loop"});

static void set_byte_gauges(struct gv_proxy *proxy)
{
    gv_metric_set(GV_CELL(queued_family, proxy->label), (double)proxy->queued_bytes);
    gv_metric_set(GV_CELL(continuation_family, proxy->label), (double)proxy->continuation_bytes);
}

static void set_gauges(struct gv_proxy *proxy)
{
    gv_metric_set(GV_CELL(connections_family, proxy->label), proxy->client_count);
    gv_metric_set(GV_CELL(exchanges_family, proxy->label), proxy->active_count);
    gv_metric_set(GV_CELL(taken_family, proxy->label), (double)proxy->request_count);
    gv_metric_set(GV_CELL(idle_family, proxy->label),
                  proxy->endpoints == NULL ? 0 : gv_endpoints_idle_count(proxy->endpoints));
    gv_metric_set(GV_CELL(http2_family, proxy->label), proxy->http2_count);
}

/* ---- the end of the loop's turn ---- */

static void finish_close(struct gv_proxy *proxy)
{
    gv_backgrounds_end(proxy); /* those of requests that have ended since begin_close() */
    set_gauges(proxy);
    gv_registry_watcher_close(&proxy->watcher);
    gv_inbox_close(proxy->inbox);
    proxy->on_closed(proxy->close_owner);
    free_proxy(proxy);
}

/* No callback of this proxy is on the stack, so requests that have ended can be freed, and so can
 * the proxy when it is closing and nothing is left. */
static void on_turn_end(void *owner)
{
    struct gv_proxy *proxy = owner;
    if (proxy->has_release) {
        proxy->has_release = false;
        gv_wait_wake_all(proxy);
    }
    gv_http1_resume(proxy);
    gv_http2_flush(proxy);
    gv_requests_reap(proxy);
    gv_former_views_release(&proxy->former_views, proxy->shared->registry);
    if (proxy->client_count > 0 || proxy->call_count > 0 || proxy->ticket_count > 0 ||
        proxy->planning_count > 0) {
        return;
    }
    if (proxy->closing) {
        if (proxy->endpoints == NULL) {
            finish_close(proxy);
        }
    } else if (proxy->draining && proxy->listener_count == 0 && !proxy->drained &&
               !gv_backgrounds_delay_stop(proxy) && gv_exporter_flush(proxy->exporter)) {
        proxy->drained = true;
        proxy->on_drained(proxy->drain_owner);
    }
}

/* ---- draining ---- */

/* `end` is gv_listener_close() or gv_listener_finish(). */
static void end_listeners(struct gv_proxy *proxy, void (*end)(struct gv_listener *listener))
{
    for (; proxy->listener_count > 0; proxy->listener_count--) {
        end(proxy->listeners[proxy->listener_count - 1]);
    }
}

/* The settle time is over. The port is shut first, and closed when the connections that had begun
 * by then have arrived. */
static void on_drain_timer(void *owner)
{
    struct gv_proxy *proxy = owner;
    if (!proxy->is_port_shut && proxy->drain_timer != NULL) {
        proxy->is_port_shut = true;
        for (uint32_t i = 0; i < proxy->listener_count; i++) {
            gv_listener_shut(proxy->listeners[i]);
        }
        gv_timer_start(proxy->drain_timer, GV_PROXY_SHUT_MS, 0);
        return;
    }
    end_listeners(proxy, gv_listener_finish);
}

static void begin_drain(struct gv_proxy *proxy, const struct command *command)
{
    GV_ASSERT(!proxy->draining);
    if (proxy->closing) {
        return;
    }
    /* The queue has half of the grace period, and the last responses have the rest. */
    uint64_t queue_ms = command->settle_ms + proxy->shared->config->shutdown_grace_ms / 2;
    proxy->queue_ends_at_us = gv_clock_us() + queue_ms * 1000;
    if (proxy->shared->queues != NULL) {
        gv_queues_drain(proxy->shared->queues, gv_clock_wall_ms(), queue_ms);
    }
    proxy->draining = true;
    proxy->on_drained = command->on_done;
    proxy->drain_owner = command->owner;
    if (gv_timer_open(proxy->loop, on_drain_timer, proxy, &proxy->drain_timer) != GV_OK ||
        command->settle_ms == 0) {
        on_drain_timer(proxy);
        return;
    }
    gv_timer_start(proxy->drain_timer, command->settle_ms, 0);
}

/* ---- closing ---- */

static void on_endpoints_closed(void *owner)
{
    struct gv_proxy *proxy = owner;
    proxy->endpoints = NULL;
}

/* Requests end before the endpoints that they use are closed. on_turn_end() does the rest. */
static void begin_close(struct gv_proxy *proxy, const struct command *command)
{
    GV_ASSERT(!proxy->closing);
    proxy->closing = true;
    proxy->on_closed = command->on_done;
    proxy->close_owner = command->owner;
    end_listeners(proxy, gv_listener_close);
    gv_timer_close(proxy->drain_timer);
    gv_timer_close(proxy->tick);
    gv_timer_close(proxy->tick_slice);
    gv_timer_close(proxy->sweep_slice);
    gv_list_walk_stop(&proxy->tick_walk);
    proxy->drain_timer = NULL;
    proxy->tick = NULL;
    proxy->tick_slice = NULL;
    proxy->sweep_slice = NULL;
    GV_LIST_EACH(&proxy->connections, at, following)
    {
        struct gv_client_connection *connection =
            GV_CONTAINER(at, struct gv_client_connection, link);
        connection->protocol->shut(connection);
    }
    gv_backgrounds_end(proxy);
    gv_aborts_end(proxy);
    gv_exporter_close(proxy->exporter);
    proxy->exporter = NULL;
    gv_mooncake_close(proxy->mooncake);
    proxy->mooncake = NULL;
    gv_endpoints_close(proxy->endpoints, on_endpoints_closed, proxy);
}

/* ---- messages ---- */

static void on_message(void *owner, void *message)
{
    struct gv_proxy *proxy = owner;
    const struct gv_proxy_message *header = message;
    switch (header->kind) {
    case GV_MESSAGE_CALL:
        gv_pending_call_deliver(message);
        return;
    case GV_MESSAGE_ADMITTED:
        gv_gate_deliver(message);
        return;
    case GV_MESSAGE_REGISTRY:
        gv_registry_watcher_rearm(&proxy->watcher);
        gv_wait_wake_all(proxy);
        return;
    case GV_MESSAGE_WAKEUP:
        gv_queueing_deliver_wakeups(proxy);
        return;
    case GV_MESSAGE_DRAIN:
        begin_drain(proxy, message);
        gv_mem_free(GV_MEM_NET, message);
        return;
    case GV_MESSAGE_CLOSE:
        begin_close(proxy, message);
        gv_mem_free(GV_MEM_NET, message);
        return;
    }
}

static void send_command(struct gv_proxy *proxy, struct command command)
{
    struct command *message = gv_mem_new(GV_MEM_NET, sizeof *message);
    GV_ASSERT(message != NULL); /* a proxy that cannot be stopped is worse than none */
    *message = command;
    enum gv_err err = gv_inbox_post(proxy->inbox, message);
    GV_ASSERT(err == GV_OK); /* the inbox has room for one drain and one close */
}

void gv_proxy_drain(struct gv_proxy *proxy, uint64_t settle_ms, gv_proxy_fn on_drained, void *owner)
{
    send_command(proxy, (struct command){{GV_MESSAGE_DRAIN}, settle_ms, on_drained, owner});
}

void gv_proxy_close(struct gv_proxy *proxy, gv_proxy_fn on_closed, void *owner)
{
    send_command(proxy, (struct command){{GV_MESSAGE_CLOSE}, 0, on_closed, owner});
}

/* ---- the tick ---- */

/* What the requests of all loops use. */
static size_t used_by_requests(void)
{
    return gv_mem_used(GV_MEM_BUFFER) + gv_mem_used(GV_MEM_REQUEST) + gv_mem_used(GV_MEM_NET);
}

/* Another process may serve the port, or may yet inherit it. So this one takes no connection before
 * it can serve it: until then, its start may fail. */
static void open_port(struct gv_proxy *proxy)
{
    const struct gv_proxy_shared *shared = proxy->shared;
    if (proxy->listener_count == 0 || shared->events->has_started == NULL ||
        !shared->events->has_started(shared->owner)) {
        return;
    }
    /* An inherited socket cannot fail here. A socket that the proxy has opened can, but it is then
     * the only listener, so the next tick never begins a listener twice. */
    enum gv_err err = GV_OK;
    for (uint32_t i = 0; err == GV_OK && i < proxy->listener_count; i++) {
        err = gv_listener_begin(proxy->listeners[i]);
    }
    proxy->awaits_port = err != GV_OK;
    if (err != GV_OK) { /* the next tick tries again */
        /* Event: A thread could not begin to accept clients, and tries again. */
        gv_log(GV_LOG_WARN, "listener.unopened", GV_ERR(err));
    }
}

/* A connection takes half a microsecond, so ten thousand of them would hold the loop for 5 ms. They
 * are visited in slices, a millisecond apart. */
#define TICK_SLICE_MIN  256u
#define TICK_SLICES_MAX 64u

static void tick_connections(void *owner)
{
    struct gv_proxy *proxy = owner;
    uint64_t now_ms = gv_loop_now_ms(proxy->loop);
    for (uint32_t i = 0; i < TICK_SLICE_MIN + proxy->client_count / TICK_SLICES_MAX; i++) {
        struct gv_list *at = gv_list_walk_next(&proxy->tick_walk);
        if (at == NULL) { /* the sums over all connections are complete */
            set_byte_gauges(proxy);
            return;
        }
        struct gv_client_connection *connection =
            GV_CONTAINER(at, struct gv_client_connection, link);
        connection->protocol->tick(connection, now_ms);
    }
    gv_timer_start(proxy->tick_slice, 1, 0);
}

static void sweep_endpoints(void *owner)
{
    struct gv_proxy *proxy = owner;
    if (!gv_endpoints_sweep(proxy->endpoints, gv_proxy_view(proxy))) {
        gv_timer_start(proxy->sweep_slice, 1, 0);
    }
}

static void on_tick(void *owner)
{
    struct gv_proxy *proxy = owner;
    gv_proxy_confirm_reload(proxy);
    if (proxy->awaits_port) {
        open_port(proxy);
    }
    if (proxy->restores_bills) {
        proxy->restores_bills = false;
        gv_backgrounds_restore(proxy);
    }
    uint64_t now_ms = gv_loop_now_ms(proxy->loop);
    if (proxy->trims_heap &&
        gv_heap_trim_is_due(&proxy->heap_trim, used_by_requests(), now_ms + 1)) {
        gv_mem_trim();
    }
    if (proxy->tick_walk.list == NULL) {
        proxy->queued_bytes = 0;
        proxy->continuation_bytes = 0;
        gv_list_walk_start(&proxy->tick_walk, &proxy->connections);
        tick_connections(proxy);
    }
    if (proxy->shared->concurrency != NULL) {
        gv_concurrency_tick(proxy->shared->concurrency, gv_clock_us());
    }
    gv_aborts_tick(proxy, now_ms);
    gv_backgrounds_tick(proxy, now_ms);
    gv_peer_poll_tick(proxy, now_ms);
    gv_exporter_tick(proxy->exporter);
    sweep_endpoints(proxy);
    if (proxy->active_count == 0 && proxy->worker_calls.count == 0 && proxy->mooncake == NULL) {
        gv_endpoints_shrink(proxy->endpoints, proxy->view); /* nothing holds an endpoint */
    }
    set_gauges(proxy);
}

/* ---- opening ---- */

static void on_accept(void *owner, struct gv_stream *stream)
{
    gv_proxy_follow_reload(owner);
    gv_http1_open(owner, stream);
}

static enum gv_err open_parts(struct gv_proxy *proxy)
{
    proxy->placement.eligible = gv_mem_resize(GV_MEM_NET, NULL, GV_WORKERS_MAX * sizeof(void *));
    enum gv_err err =
        proxy->placement.eligible == NULL ? GV_ENOMEM : gv_prompt_reader_new(&proxy->reader);
    if (err == GV_OK) {
        err = gv_endpoints_open(proxy->loop, proxy->shared->config, proxy->shared->worker_tls,
                                proxy->shared->activity, &proxy->endpoints);
    }
    if (err == GV_OK) {
        gv_endpoints_set_provider_tls(proxy->endpoints, proxy->shared->provider_tls);
    }
    if (err == GV_OK && proxy->shared->config->enable_trace) {
        err = gv_exporter_open(proxy->loop, proxy->shared, &proxy->exporter);
    }
    if (err == GV_OK && gv_config_has_pd_protocol(proxy->shared->config, "vllm-mooncake")) {
        err = gv_mooncake_open(proxy, &proxy->mooncake);
    }
    if (err == GV_OK) {
        /* The 4 is for the messages REGISTRY, WAKEUP, DRAIN and CLOSE, one of each at most. */
        uint32_t most = GV_LOCAL_CALLS_MAX + GV_CONCURRENCY_WAITING_MAX + GV_TICKETS_EXTRA +
                        GV_TICKETS_REENTRY_MAX + 4;
        err = gv_inbox_open(proxy->loop, most, on_message, proxy, &proxy->inbox);
    }
    if (err == GV_OK) {
        proxy->wakeup_message.kind = GV_MESSAGE_WAKEUP;
        gv_wakeups_open(&proxy->wakeups, proxy->inbox, &proxy->wakeup_message);
        proxy->registry_message.kind = GV_MESSAGE_REGISTRY;
        gv_registry_watcher_open(&proxy->watcher, proxy->shared->registry, proxy->inbox,
                                 &proxy->registry_message);
        err = gv_timer_open(proxy->loop, on_tick, proxy, &proxy->tick);
    }
    if (err == GV_OK) {
        err = gv_timer_open(proxy->loop, tick_connections, proxy, &proxy->tick_slice);
    }
    if (err == GV_OK) {
        err = gv_timer_open(proxy->loop, sweep_endpoints, proxy, &proxy->sweep_slice);
    }
    return err;
}

/* Open a listener for each inherited socket, or a single one on `addr` if none was inherited. */
static enum gv_err open_listeners(struct gv_proxy *proxy, const struct gv_addr *addr)
{
    const struct gv_proxy_shared *shared = proxy->shared;
    bool is_shared = shared->config->reuse_port || shared->inherited_count > 0;
    proxy->awaits_port = is_shared && shared->events->has_started != NULL;
    do {
        uint32_t i = proxy->listener_count;
        struct gv_listener_options options = {.addr = *addr,
                                              .is_late = proxy->awaits_port,
                                              .share_port = shared->loop_count > 1 ||
                                                            shared->config->reuse_port,
                                              .tls = shared->client_tls,
                                              .inherited_fd = shared->inherited_fds[i]};
        enum gv_err err =
            gv_listener_open(proxy->loop, options, on_accept, proxy, &proxy->listeners[i]);
        if (err != GV_OK) {
            return err;
        }
        proxy->listener_count += 1;
    } while (proxy->listener_count < shared->inherited_count);
    return GV_OK;
}

static void ignore(void *owner)
{
    (void)owner;
}

/* Opening has failed: there are no clients and no connections yet. */
static void abandon(struct gv_proxy *proxy)
{
    end_listeners(proxy, gv_listener_close);
    gv_timer_close(proxy->tick);
    gv_timer_close(proxy->tick_slice);
    gv_timer_close(proxy->sweep_slice);
    gv_registry_watcher_close(&proxy->watcher);
    if (proxy->inbox != NULL) {
        gv_inbox_close(proxy->inbox);
    }
    gv_mooncake_close(proxy->mooncake);
    gv_exporter_close(proxy->exporter);
    if (proxy->endpoints != NULL) {
        gv_endpoints_close(proxy->endpoints, ignore, NULL);
    }
    free_proxy(proxy);
}

static void init(struct gv_proxy *proxy, struct gv_loop *loop, const struct gv_proxy_shared *shared)
{
    const struct gv_config *config = shared->config;
    proxy->loop = loop;
    gv_list_init(&proxy->connections);
    gv_list_init(&proxy->resuming);
    gv_list_init(&proxy->writing);
    gv_list_init(&proxy->waiting);
    gv_list_init(&proxy->ended);
    gv_wakeups_init(&proxy->wakeups);
    gv_http_calls_init(&proxy->worker_calls);
    gv_list_init(&proxy->backgrounds);
    gv_series_cache_init(&proxy->series, config->metrics_max_pairs);
    gv_buf_init(&proxy->prompt_text, GV_MEM_REQUEST, config->max_payload_bytes * 2);
    gv_buf_init(&proxy->scratch, GV_MEM_REQUEST, GV_PROXY_SCRATCH_BYTES);
    gv_buf_init(&proxy->frames, GV_MEM_REQUEST, GV_PROXY_SCRATCH_BYTES);
    gv_buf_init(&proxy->corrected, GV_MEM_REQUEST, GV_PROXY_SCRATCH_BYTES);
    gv_buf_init(&proxy->header_lines, GV_MEM_REQUEST, GV_PROXY_HEADER_LINES_BYTES);
    gv_proxy_use_shared(proxy, shared);
    gv_proxy_acquire_view(proxy);
    uint64_t seed;
    gv_random_bytes(&seed, sizeof seed);
    gv_prng_init(&proxy->prng, seed);
    struct gv_retry_budget_limits retries = {
        .retry_percent = (uint32_t)(config->retry_budget_ratio * 100 + 0.5),
        .reserve = GV_RETRY_RESERVE,
        .burst = GV_RETRY_BURST,
        .floor_per_s = GV_RETRY_FLOOR_PER_S,
    };
    gv_retry_budget_init(&proxy->budget, retries);
    proxy->turn_end = (struct gv_turn_hook){.run = on_turn_end, .owner = proxy};
    gv_loop_add_turn_hook(loop, &proxy->turn_end);
}

enum gv_err gv_proxy_open(struct gv_loop *loop, const struct gv_proxy_shared *shared,
                          const struct gv_addr *addr, struct gv_proxy **out)
{
    static unsigned opened_count; /* the label of the loop in metrics; proxies open one by one */
    GV_ASSERT(shared->loop_count >= 1);
    struct gv_proxy *proxy = gv_mem_new(GV_MEM_NET, sizeof *proxy);
    if (proxy == NULL) {
        return GV_ENOMEM;
    }
    init(proxy, loop, shared);
    proxy->trims_heap = opened_count == 0;
    proxy->restores_bills = opened_count == 0;
    snprintf(proxy->label, sizeof proxy->label, "%u", opened_count++);
    set_gauges(proxy);
    set_byte_gauges(proxy);
    gv_queue_metrics_init(&proxy->queue_metrics, proxy->label);
    enum gv_err err = open_parts(proxy);
    if (err == GV_OK) {
        err = open_listeners(proxy, addr);
    }
    if (err != GV_OK) {
        abandon(proxy);
        return err;
    }
    proxy->addr = gv_listener_addr(proxy->listeners[0]);
    gv_timer_start(proxy->tick, GV_PROXY_TICK_MS, GV_PROXY_TICK_MS);
    *out = proxy;
    return GV_OK;
}

struct gv_addr gv_proxy_address(const struct gv_proxy *proxy)
{
    return proxy->addr;
}

void gv_proxy_stats(const struct gv_proxy *proxy, struct gv_proxy_stats *stats)
{
    *stats = (struct gv_proxy_stats){
        .connections = (uint64_t)gv_metric_value(GV_CELL(connections_family, proxy->label)),
        .exchanges = (uint64_t)gv_metric_value(GV_CELL(exchanges_family, proxy->label)),
        .requests = (uint64_t)gv_metric_value(GV_CELL(taken_family, proxy->label)),
        .idle_upstreams = (uint64_t)gv_metric_value(GV_CELL(idle_family, proxy->label)),
        .queued_bytes = (uint64_t)gv_metric_value(GV_CELL(queued_family, proxy->label)),
        .http2_connections = (uint64_t)gv_metric_value(GV_CELL(http2_family, proxy->label)),
    };
}
