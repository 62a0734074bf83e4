/*
 * node.c - opens the parts of a router process, lower layers first, and closes them in reverse.
 *
 * A part that fails to open logs the cause. Then the parts before it are closed in the same way as
 * at the end of a normal run, and the process ends with 1.
 */
#include "main/node.h"

#include "grapevine/base/log.h"
#include "grapevine/base/mem_limit.h"
#include "grapevine/config/port.h"
#include "grapevine/net/resident.h"
#include "main/node_internal.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

void gv_node_name(const struct gv_config *config, char *name, size_t size)
{
    char host[GV_NODE_NAME_MAX - 16] = "node";
    if (gv_node_is_given(config->node_name)) {
        (void)snprintf(name, size, "%s", config->node_name);
        return;
    }
    if (gethostname(host, sizeof host) != 0 || host[0] == '\0') {
        (void)snprintf(host, sizeof host, "node");
    }
    host[sizeof host - 1] = '\0';
    if (config->port != 0) {
        (void)snprintf(name, size, "%s:%u", host, (unsigned)config->port);
    } else { /* the port is not known yet, and several such nodes may share a host */
        (void)snprintf(name, size, "%s:p%ld", host, (long)getpid());
    }
}

/* ---- KV cache events ---------------------------------------------------------------------------
 */

/* An engine on loopback may publish its events only there. */
static bool listens_to(void *owner, const char *url)
{
    struct gv_node *node = owner;
    char beside[GV_NODE_NAME_MAX];
    const struct gv_registry_view *view = gv_registry_acquire(node->registry);
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(url));
    bool has_own_node = worker != NULL && gv_mesh_find_host_node(node->mesh, worker, beside);
    gv_registry_release(node->registry, view);
    return has_own_node ? strcmp(beside, node->name) == 0
                        : gv_mesh_is_chosen(node->mesh, gv_slice_text(url));
}

static void publish_eviction(void *owner, const struct gv_operation *operation)
{
    struct gv_node *node = owner;
    gv_mesh_publish(node->mesh, operation);
}

static enum gv_err open_kv_listener(struct gv_node *node)
{
    struct gv_kv_listener_options options = {.registry = node->registry,
                                             .tries = node->tries,
                                             .load = node->load,
                                             .is_chosen = listens_to,
                                             .publish = publish_eviction,
                                             .owner = node};
    if (strcmp(node->config->kv_events, "off") == 0) {
        return GV_OK;
    }
    (void)gv_kv_ports_parse(gv_slice_text(node->config->kv_events), &options.ports); /* or "auto" */
    enum gv_err err = gv_kv_listener_open(&options, &node->kv_listener);
    if (err != GV_OK) {
        /* Event: The thread that listens to KV cache events cannot be started. */
        gv_log(GV_LOG_ERROR, "kv_events.no_listener", GV_ERR(err));
    }
    return err;
}

/* ---- service -----------------------------------------------------------------------------------
 */

static enum gv_err open_service(struct gv_node *node)
{
    node->probe_shared = (struct gv_probe_shared){.config = node->shared.config,
                                                  .registry = node->registry,
                                                  .tries = node->tries,
                                                  .load = node->load,
                                                  .breakers = node->shared.breakers,
                                                  .activity = node->shared.activity,
                                                  .worker_tls = node->shared.worker_tls};
    enum gv_err err = gv_probe_open(node->service, &node->probe_shared, &gv_node_probe_events, node,
                                    &node->probe);
    struct gv_addr addr;
    if (err == GV_OK) {
        err = gv_node_read_host("prometheus-host", node->config->prometheus_host,
                                node->config->prometheus_port, &addr);
    }
    if (err != GV_OK) {
        return err;
    }
    struct gv_addr probe_addr = {.family = 0};
    if (node->config->health_check_port != 0) {
        err = gv_node_read_host("host", node->config->host, node->config->health_check_port,
                                &probe_addr);
        if (err != GV_OK) {
            return err;
        }
    }
    struct gv_admin_parts parts = {.shared = &node->shared,
                                   .discovery = node->discovery,
                                   .tls = node->admin_tls,
                                   .probe_addr = probe_addr,
                                   .mesh = node->mesh,
                                   .own_keys = node->own_keys,
                                   .probe = node->probe,
                                   .proxies = node->proxies,
                                   .http_url = node->http_url,
                                   .reload_hooks = {gv_reload, gv_node_find_setting, node},
                                   .started_wall_ms = gv_clock_wall_ms(),
                                   .started_at_ms = gv_clock_us() / 1000};
    err = gv_admin_open(node->service, &parts, &addr, &node->admin);
    if (err != GV_OK) {
        char text[GV_ADDR_TEXT_BYTES];
        /* Event: The admin port or the port for health checks cannot be opened. The node does not
         * start. */
        gv_log(GV_LOG_ERROR, "node.no_metrics",
               GV_STR("option", err == GV_EINVAL ? "--prometheus-host"
                                : node->config->health_check_port == 0
                                    ? "--prometheus-port"
                                    : "--prometheus-port or --health-check-port"),
               GV_STR("metrics", gv_addr_format(&addr, text)), GV_ERR(err),
               GV_STR("advice", gv_port_advice(err, addr.port)));
    }
    return err;
}

static enum gv_err open_warm_restart(struct gv_node *node)
{
    if (!gv_node_is_given(node->config->state_dir)) {
        return GV_OK;
    }
    struct gv_routing_state state = {
        .registry = node->registry,
        .swapper = {node->tries, node->load, node->config->block_bytes},
        .token_limiter = node->token_limiter};
    state.key_id = gv_files_fingerprint_id(node);
    return gv_warm_restart_open(node->service, node->config->state_dir, &state,
                                &node->warm_restart);
}

static enum gv_err open_discovery(struct gv_node *node)
{
    struct gv_discovery_options options = {.config = node->config,
                                           .node = node->name,
                                           .loop = node->service,
                                           .mesh = node->mesh,
                                           .registry = node->registry};
    return gv_discovery_open(&options, &node->discovery);
}

/* ---- opening and closing
 * ---------------------------------------------------------------------------------
 */

static enum gv_err open_parts(struct gv_node *node)
{
    enum gv_err err = gv_files_open_keyring(node);
    if (err == GV_OK) {
        err = gv_node_open_routing(node);
    }
    if (err == GV_OK) {
        err = gv_certs_open(node);
    }
    if (err == GV_OK) {
        err = gv_node_open_data(node);
    }
    if (err == GV_OK) {
        gv_node_find_url(node);
        err = gv_node_open_mesh(node);
    }
    if (err == GV_OK) {
        err = gv_own_keys_new(node->config, node->name, node->mesh, &node->own_keys);
    }
    if (err == GV_OK) {
        err = open_warm_restart(node);
    }
    if (err == GV_OK) {
        err = open_discovery(node);
    }
    if (err == GV_OK) {
        err = open_service(node);
    }
    if (err == GV_OK) {
        err = open_kv_listener(node);
    }
    if (err == GV_OK) {
        err = gv_watchdog_open(node);
    }
    return err;
}

/* The data loops are started even when the node failed to open, because closing a proxy needs
 * them. */
static enum gv_err start_threads(struct gv_node *node, bool with_mesh)
{
    for (uint32_t i = 0; i < node->proxy_count; i++) {
        enum gv_err err = gv_loop_start(node->data[i]);
        if (err != GV_OK) {
            return err;
        }
        node->loop_started += 1;
    }
    if (with_mesh) {
        enum gv_err err = gv_loop_start(node->mesh_loop);
        node->mesh_started = err == GV_OK;
        return err;
    }
    return GV_OK;
}

static void stop_threads(struct gv_node *node)
{
    for (uint32_t i = 0; i < node->loop_started; i++) {
        gv_loop_stop(node->data[i]);
        gv_loop_join(node->data[i]);
    }
    if (node->mesh_started) {
        gv_loop_stop(node->mesh_loop);
        gv_loop_join(node->mesh_loop);
    }
}

static void close_parts(struct gv_node *node)
{
    gv_discovery_close(node->discovery);
    gv_kv_listener_close(node->kv_listener);
    stop_threads(node);
    for (uint32_t i = 0; i < GV_NODE_LOOPS_MAX; i++) {
        gv_loop_free(node->data[i]);
    }
    gv_own_keys_free(node->own_keys);
    gv_mesh_close(node->mesh);
    gv_loop_free(node->mesh_loop);
    gv_loop_free(node->service);
    gv_warm_restart_free(node->warm_restart);
    gv_discovery_free(node->discovery);
    gv_watchdog_free(node->watchdog);
    gv_certs_close(node);
    gv_reload_free(node);
    gv_node_close_routing(node);
    gv_lifecycle_deinit(node);
}

int gv_node_run(const struct gv_config *config, gv_node_load_fn load_config)
{
    struct gv_node *node = gv_mem_new(GV_MEM_GENERAL, sizeof *node);
    if (node == NULL) {
        return 1;
    }
    node->config = config;
    node->load_config = load_config;
    gv_lifecycle_init(node);
    gv_node_name(config, node->name, sizeof node->name);
    enum gv_err err = gv_loop_new("gv-service", &node->service);
    if (err == GV_OK) {
        err = gv_lifecycle_open(node);
    }
    if (err == GV_OK) {
        err = open_parts(node);
        bool opened = err == GV_OK;
        gv_mem_limit_set(gv_memory_limit(), gv_resident_bytes);
        gv_mem_limit_favour_thread();
        enum gv_err started = start_threads(node, opened);
        if (opened && started == GV_OK) {
            gv_lifecycle_begin(node);
        } else {
            /* Event: The node could not start. An earlier line names the cause. */
            gv_log(GV_LOG_ERROR, "node.failed", GV_ERR(opened ? started : err));
            gv_lifecycle_abort(node, 1);
        }
        gv_loop_run(node->service);
    } else {
        node->exit_code = 1;
        /* Event: The node could not create its event loop, for lack of memory or file
         * descriptors. */
        gv_log(GV_LOG_ERROR, "node.no_loop", GV_ERR(err));
    }
    close_parts(node);
    int code = node->exit_code;
    gv_mem_free(GV_MEM_GENERAL, node);
    return code;
}
