/*
 * data.c - the data port: one loop and one proxy for each thread, on a socket of their own or on
 * those that systemd passes.
 */
#include "grapevine/base/log.h"
#include "grapevine/config/port.h"
#include "grapevine/net/bind_test.h"
#include "grapevine/net/listener.h"
#include "grapevine/net/source.h"
#include "main/node_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FIRST_PASSED_FD 3 /* sd_listen_fds(3) */

enum gv_err gv_node_read_host(const char *option, const char *host, uint16_t port,
                              struct gv_addr *addr)
{
    enum gv_err err = gv_source_read(host, port, addr);
    if (err != GV_OK) {
        /* Event: The address to listen on is not valid. The node does not start. */
        gv_log(GV_LOG_ERROR, "node.no_such_host", GV_STR("option", option), GV_STR("value", host),
               GV_ERR(err), GV_STR("advice", "give an IP address of this host, or 0.0.0.0"));
    }
    return err;
}

/* Take the sockets that systemd's socket activation has passed to this process. The first one is
 * the node's address, so the start fails later if that one cannot be used. */
static void inherit_sockets(struct gv_proxy_shared *shared)
{
    const char *pid = getenv("LISTEN_PID");
    const char *count = getenv("LISTEN_FDS");
    if (pid == NULL || count == NULL || strtol(pid, NULL, 10) != (long)getpid() ||
        strtol(count, NULL, 10) < 1) {
        return;
    }
    /* Event: systemd has passed listening sockets, which are served in place of --port. */
    gv_log(GV_LOG_INFO, "node.activated", GV_STR("sockets", count));
    for (int i = 0; i < strtol(count, NULL, 10); i++) {
        if (shared->inherited_count == GV_PROXY_SOCKETS_MAX) {
            /* Event: systemd has passed more sockets than a node serves. */
            gv_log(GV_LOG_WARN, "node.sockets_ignored", GV_UINT("max", GV_PROXY_SOCKETS_MAX),
                   GV_STR("advice", "remove the further lines ListenStream= from the socket unit"));
            return;
        }
        if (i == 0 || gv_listener_can_inherit(FIRST_PASSED_FD + i)) {
            shared->inherited_fds[shared->inherited_count++] = FIRST_PASSED_FD + i;
        } else {
            /* Event: A socket that systemd has passed is not a listening TCP socket. */
            gv_log(GV_LOG_WARN, "node.socket_ignored", GV_INT("number", i + 1),
                   GV_STR("advice", "only TCP is served: remove this socket from the socket unit"));
        }
    }
}

static void fill_shared(struct gv_node *node, uint32_t loop_count)
{
    node->shared = (struct gv_proxy_shared){
        .config = node->config,
        .registry = node->registry,
        .tries = node->tries,
        .load = node->load,
        .breakers = node->breakers,
        .activity = node->activity,
        .recent = node->recent,
        .turn_log = node->turn_log,
        .panic = node->panic,
        .queues = node->queues,
        .waiters = node->waiters,
        .abort_log = node->abort_log,
        .secret = &node->secret,
        .concurrency = node->concurrency,
        .tenants = node->tenants,
        .latest = node->latest,
        .rate_limiter = node->rate_limiter,
        .token_limiter = node->token_limiter,
        .daily_tokens = node->daily_tokens,
        .node_name = node->name,
        .client_tls = node->client_tls,
        .worker_tls = node->worker_tls,
        .provider_tls = node->provider_tls != NULL ? node->provider_tls : node->worker_tls,
        .loop_count = loop_count,
        .connection_count = &node->connection_count,
        .events = &gv_node_proxy_events,
        .owner = node};
    inherit_sockets(&node->shared);
    memcpy(node->shared.policies, node->policies, sizeof node->policies);
    memcpy(node->shared.keyed, node->keyed, sizeof node->keyed);
    node->first_shared = node->shared;
}

/* Log why the data port cannot be opened, and what to do. */
static void log_unbound(const struct gv_addr *addr, enum gv_err err)
{
    char text[GV_ADDR_TEXT_BYTES];
    const char *advice = err == GV_EEXISTS
                             ? "another process has the port: stop it (ss -lntup shows it), choose "
                               "another port, or give both --reuse-port for a hand-over"
                             : gv_port_advice(err, addr->port);
    /* Event: The port for clients cannot be opened. The node does not start. */
    gv_log(GV_LOG_ERROR, "node.unbound", GV_STR("option", err == GV_EINVAL ? "--host" : "--port"),
           GV_STR("http", gv_addr_format(addr, text)), GV_ERR(err), GV_STR("advice", advice));
}

static enum gv_err open_data_loop(struct gv_node *node, struct gv_addr *addr)
{
    uint32_t i = node->proxy_count;
    char name[16];
    (void)snprintf(name, sizeof name, "gv-data-%u", (unsigned)(uint8_t)i);
    enum gv_err err = gv_loop_new(name, &node->data[i]);
    if (err == GV_OK) {
        gv_loop_measure_turns(node->data[i]);
        gv_loop_set_spin(node->data[i], node->config->spin_us);
        gv_loop_set_keepalive(node->data[i], node->config->tcp_keepalive_s);
        err = gv_proxy_open(node->data[i], &node->first_shared, addr, &node->proxies[i]);
    }
    if (err != GV_OK) {
        log_unbound(addr, err);
        return err;
    }
    *addr = gv_proxy_address(
        node->proxies[i]); /* with port 0, the others use the port that the first one got */
    node->proxy_count += 1;
    return GV_OK;
}

enum gv_err gv_node_open_data(struct gv_node *node)
{
    const struct gv_config *config = node->config;
    uint32_t count = config->threads != 0 ? config->threads : gv_loop_core_count();
    count = count > GV_NODE_LOOPS_MAX ? GV_NODE_LOOPS_MAX : count;
    fill_shared(node, count);
    struct gv_addr addr;
    enum gv_err err = gv_node_read_host("host", config->host, config->port, &addr);
    bool is_ours_alone = config->reuse_port == 0 && node->shared.inherited_count == 0;
    if (err == GV_OK && addr.port != 0 && is_ours_alone) {
        err = gv_bind_test(&addr);
        if (err != GV_OK) {
            log_unbound(&addr, err);
        }
    }
    for (uint32_t i = 0; err == GV_OK && i < count; i++) {
        err = open_data_loop(node, &addr);
    }
    return err;
}

/* The address that the mesh will advertise; for a host without a default route. */
static bool find_mesh_host(const struct gv_config *config, struct gv_addr *addr)
{
    bool is_bound = gv_node_is_given(config->mesh_host) &&
                    gv_source_read(config->mesh_host, 0, addr) == GV_OK &&
                    !gv_addr_is_unspecified(addr);
    return is_bound || gv_mesh_find_host(config, addr) == GV_OK;
}

void gv_node_find_url(struct gv_node *node)
{
    const struct gv_config *config = node->config;
    if (gv_node_is_given(config->advertise_url)) {
        (void)snprintf(node->http_url, sizeof node->http_url, "%s", config->advertise_url);
        return;
    }
    struct gv_addr addr = gv_proxy_address(node->proxies[0]);
    uint16_t port = addr.port;
    bool known = !gv_addr_is_unspecified(&addr);
    if (gv_node_is_given(config->mesh_advertise_host)) {
        bool is_read = gv_source_read(config->mesh_advertise_host, port, &addr) == GV_OK;
        if (is_read && !known) {
            (void)gv_mesh_replace_own_name(config, &addr);
        }
        known = known || is_read;
    } else if (!known) {
        known = gv_source_find(NULL, &addr) == GV_OK || find_mesh_host(config, &addr);
    }
    if (!known) { /* a host without a network */
        addr = (struct gv_addr){.family = 4, .ip = {127, 0, 0, 1}};
    }
    addr.port = port;
    char text[GV_ADDR_TEXT_BYTES];
    (void)snprintf(node->http_url, sizeof node->http_url, "%s://%s",
                   node->client_tls == NULL ? "http" : "https", gv_addr_format(&addr, text));
}
