/*
 * server.c - opens and closes the ports, closes idle clients, and handles the calls that the data
 * port hands over.
 */
#include "grapevine/admin/server.h"
#include "grapevine/base/metric.h"

#include "admin/admin_internal.h"
#include "admin/api/scaling.h"
#include "admin/connection.h"
#include "admin/dashboard/pressures.h"
#include "admin/dashboard/recorder.h"
#include "admin/dashboard/window.h"
#include "admin/fan_out.h"
#include "admin/jobs.h"
#include "admin/setting_writes.h"
#include "grapevine/net/inbox.h"
#include "grapevine/net/listener.h"
#include "grapevine/net/timer.h"

#define SWEEP_MS 1000u

/* One port and its connections. */
struct port {
    struct gv_listener *listener; /* owned */
    struct gv_admin_connections connections;
};

struct gv_admin {
    struct gv_loop *loop; /* borrowed */
    struct gv_admin_parts parts;
    struct gv_fan_outs fan_outs;
    struct gv_jobs jobs;
    struct gv_scaling scaling;
    struct gv_window window;
    struct gv_pressures pressures;
    struct gv_recorder recorder;
    struct gv_setting_writes setting_writes;
    struct gv_inbox *inbox; /* owned; calls of the data port */
    struct gv_timer *sweep; /* owned */
    struct port main;
    struct port probes; /* without a listener when it is not configured */
    bool closing;
};

static void reply(void *owner, struct gv_response *response)
{
    struct gv_local_call *call = owner;
    struct gv_local_header headers[GV_RESPONSE_HEADERS_MAX];
    size_t count = gv_response_headers(response, headers);
    if (response->problem != GV_PROBLEM_NONE) {
        gv_local_reply_problem(call, response->problem, response->detail, headers, count);
        return;
    }
    gv_local_reply(call, &(struct gv_local_answer){.status = response->status,
                                                   .content_type = response->content_type,
                                                   .headers = headers,
                                                   .header_count = count,
                                                   .body = gv_buf_slice(&response->body)});
}

static void on_call(void *owner, void *message)
{
    struct gv_admin *admin = owner;
    struct gv_local_call *call = message;
    const struct gv_admin_request request = {.method = call->method,
                                             .path = call->path,
                                             .query = call->query,
                                             .key = call->key,
                                             .content_type = call->content_type,
                                             .tenant = gv_slice_text(call->tenant),
                                             .principal = call->principal,
                                             .hides_key = call->hides_key,
                                             .body = call->body,
                                             .peer = call->peer,
                                             .is_from_data_port = true,
                                             .accepts_gzip = call->accepts_gzip};
    struct gv_response response;
    gv_response_init(&response);
    if (admin->closing) { /* the inbox delivers what waits before it closes */
        gv_response_problem(&response, GV_PROBLEM_DRAINING, "%.200s", call->path);
        reply(call, &response);
    } else {
        struct gv_fan_out *fan_out = gv_routes_handle(&admin->parts, &request, &response);
        if (fan_out == NULL) {
            reply(call, &response);
        } else {
            fan_out->on_done = reply;
            fan_out->owner = call;
        }
    }
    gv_response_deinit(&response);
}

void gv_admin_call(struct gv_admin *admin, struct gv_local_call *call)
{
    if (gv_inbox_post(admin->inbox, call) != GV_OK) {
        gv_local_reply_problem(call, GV_PROBLEM_OVERLOADED,
                               "too many administrative requests are waiting", NULL, 0);
    }
}

static void on_accept(void *owner, struct gv_stream *stream)
{
    struct port *port = owner;
    if (port->connections.count >= GV_ADMIN_CONNECTIONS_MAX) {
        gv_stream_close(stream);
        return;
    }
    gv_admin_connection_open(&port->connections, stream);
}

/* Called when a connection has closed: each points to `admin`, so the last one frees it. */
static void free_if_unused(void *owner)
{
    struct gv_admin *admin = owner;
    if (admin->closing && admin->main.connections.count == 0 &&
        admin->probes.connections.count == 0) {
        gv_mem_free(GV_MEM_GENERAL, admin);
    }
}

static void on_sweep(void *owner)
{
    struct gv_admin *admin = owner;
    uint64_t now_ms = gv_loop_now_ms(admin->loop);
    gv_admin_connection_sweep(&admin->main.connections, now_ms, GV_ADMIN_IDLE_MS);
    gv_admin_connection_sweep(&admin->probes.connections, now_ms, GV_ADMIN_IDLE_MS);
    gv_http_client_sweep(admin->fan_outs.client);
    gv_http_client_sweep(admin->fan_outs.node_client);
    gv_window_tick(&admin->window, admin->parts.shared->config->dashboard_window_ms, now_ms);
    gv_pressures_tick(&admin->pressures, &admin->parts);
    gv_recorder_tick(&admin->recorder, &admin->parts);
    gv_metrics_api_sweep(&admin->parts, now_ms);
    gv_own_keys_follow_ring(admin->parts.own_keys);
}

static void init_port(struct gv_admin *admin, struct port *port, bool probes_only)
{
    port->connections = (struct gv_admin_connections){.loop = admin->loop,
                                                      .parts = &admin->parts,
                                                      .probes_only = probes_only,
                                                      .on_closed = free_if_unused,
                                                      .owner = admin};
    gv_list_init(&port->connections.list);
}

static enum gv_err listen_on(struct gv_admin *admin, struct port *port, const struct gv_addr *addr,
                             struct gv_tls *tls)
{
    return gv_listener_open(admin->loop, (struct gv_listener_options){.addr = *addr, .tls = tls},
                            on_accept, port, &port->listener);
}

static enum gv_err open_parts(struct gv_admin *admin, const struct gv_addr *addr)
{
    enum gv_err err = gv_metric_register_rows(GV_SHOWN_FROM_START);
    if (err == GV_OK) {
        err = gv_fan_outs_open(&admin->fan_outs, admin->loop, admin->parts.shared);
    }
    if (err == GV_OK) {
        err = gv_scaling_open(&admin->scaling, admin->loop, &admin->parts);
        admin->parts.demand = admin->scaling.demand;
    }
    if (err == GV_OK) {
        err = listen_on(admin, &admin->main, addr, admin->parts.tls);
    }
    if (err == GV_OK && admin->parts.probe_addr.family != 0) {
        err = listen_on(admin, &admin->probes, &admin->parts.probe_addr, NULL);
    }
    if (err == GV_OK) {
        err = gv_inbox_open(admin->loop, GV_ADMIN_CALLS_MAX, on_call, admin, &admin->inbox);
    }
    return err == GV_OK ? gv_timer_open(admin->loop, on_sweep, admin, &admin->sweep) : err;
}

static void close_ports(struct gv_admin *admin)
{
    gv_listener_close(admin->main.listener);
    gv_listener_close(admin->probes.listener);
}

enum gv_err gv_admin_open(struct gv_loop *loop, const struct gv_admin_parts *parts,
                          const struct gv_addr *addr, struct gv_admin **out)
{
    struct gv_admin *admin = gv_mem_new(GV_MEM_GENERAL, sizeof *admin);
    if (admin == NULL) {
        return GV_ENOMEM;
    }
    admin->loop = loop;
    admin->parts = *parts;
    admin->parts.fan_outs = &admin->fan_outs;
    admin->parts.jobs = &admin->jobs;
    admin->parts.setting_writes = &admin->setting_writes;
    admin->parts.window = &admin->window;
    gv_window_init(&admin->window, gv_loop_now_ms(loop));
    admin->parts.pressures = &admin->pressures;
    gv_pressures_init(&admin->pressures);
    admin->parts.recorder = &admin->recorder;
    gv_events_init(&admin->recorder.events);
    gv_list_init(&admin->fan_outs.list);
    init_port(admin, &admin->main, false);
    init_port(admin, &admin->probes, true);
    enum gv_err err = open_parts(admin, addr);
    if (err != GV_OK) {
        close_ports(admin);
        gv_scaling_close(&admin->scaling);
        gv_fan_outs_close(&admin->fan_outs);
        if (admin->inbox != NULL) {
            gv_inbox_close(admin->inbox);
        }
        gv_events_deinit(&admin->recorder.events);
        gv_window_deinit(&admin->window);
        gv_mem_free(GV_MEM_GENERAL, admin);
        return err;
    }
    gv_timer_start(admin->sweep, SWEEP_MS, SWEEP_MS);
    *out = admin;
    return GV_OK;
}

struct gv_addr gv_admin_address(const struct gv_admin *admin)
{
    return gv_listener_addr(admin->main.listener);
}

void gv_admin_close(struct gv_admin *admin)
{
    if (admin == NULL) {
        return;
    }
    admin->closing = true; /* calls that still wait get a 503 */
    close_ports(admin);
    gv_timer_close(admin->sweep);
    gv_inbox_close(admin->inbox);
    gv_fan_outs_close(&admin->fan_outs);
    gv_events_deinit(&admin->recorder.events);
    gv_scaling_close(&admin->scaling);
    admin->parts.demand = NULL;
    gv_pressures_deinit(&admin->pressures);
    gv_window_deinit(&admin->window);
    gv_admin_connection_sweep(&admin->main.connections, 0, 0);
    gv_admin_connection_sweep(&admin->probes.connections, 0, 0);
    free_if_unused(admin);
}
