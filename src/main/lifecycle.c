/*
 * lifecycle.c - a running node: readiness, drain and shutdown.
 *
 * All decisions are made on the service loop. Other threads post events to its inbox. What the data
 * loops must know without a delay (is this node draining?) is guarded by a lock.
 */
#include "main/node_internal.h"

#include "grapevine/base/access_output.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/log.h"
#include "grapevine/engines/pd_protocol.h"
#include "grapevine/http/uri.h"
#include "grapevine/proxy/readiness.h"
#include "main/notify.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define READY_MS     25
#define CLOSE_MS     5000 /* for connections to close; a longer time is a fault */
#define LEAVE_MS     2000
#define SPARE_MS     2000 /* for what has no limit of its own: the last lines of the log */
#define EVENTS_MAX   4096
#define EXIT_TROUBLE 1

/* An event has no content: the message is the address of its place in event_tokens. */
enum event {
    EVENT_SYNCED = 0,
    EVENT_CONFLICT,
    EVENT_DRAINED, /* one proxy */
    EVENT_LEFT,
    EVENT_CLOSED, /* one proxy */
    EVENT_COUNT
};
static char event_tokens[EVENT_COUNT];

static void post(struct gv_node *node, enum event event)
{
    enum gv_err err = gv_inbox_post(node->inbox, &event_tokens[event]);
    if (err != GV_OK) { /* events are few, so the inbox is only full when the loop has ended */
        /* Event: A message between the node's threads was lost, which happens only while the node
         * ends. */
        gv_log(GV_LOG_ERROR, "node.unheard", GV_UINT("news", event), GV_ERR(err));
    }
}

/* ---- called on other threads --------------------------------------------------------------------
 */

static void publish(void *owner, const struct gv_operation *operation)
{
    struct gv_node *node = owner;
    if (node->mesh != NULL) {
        gv_mesh_publish(node->mesh, operation);
    }
}

static bool is_ready(void *owner, char reason[GV_PROXY_REASON_BYTES])
{
    struct gv_node *node = owner;
    const char *why = NULL;
    gv_mutex_lock(&node->lock);
    bool draining = node->is_draining;
    gv_mutex_unlock(&node->lock);
    if (draining) {
        why = "this node is shutting down";
    } else if (node->mesh == NULL || !gv_mesh_is_synced(node->mesh)) {
        why = "this node has not synchronised with the mesh yet";
    } else if (!gv_start_is_over(node)) {
        why = "the workers of this node have not passed their first health checks yet";
    } else if (gv_start_awaits_own_engine(node, reason)) {
        return false;
    }
    if (why != NULL) {
        (void)snprintf(reason, GV_PROXY_REASON_BYTES, "%s", why);
    }
    return why == NULL;
}

static bool has_started(void *owner)
{
    return gv_start_is_over(owner);
}

void gv_node_answer_local(struct gv_node *node, struct gv_local_call *call)
{
    gv_mutex_lock(&node->lock); /* keeps close_admin() from closing it during the call */
    bool has_admin = node->admin != NULL;
    if (has_admin) {
        gv_admin_call(node->admin, call);
    }
    gv_mutex_unlock(&node->lock);
    if (!has_admin) {
        gv_local_reply_problem(call, GV_PROBLEM_DRAINING, NULL, NULL, 0);
    }
}

static void answer_local(void *owner, struct gv_local_call *call)
{
    if (!gv_start_hold(owner, call)) {
        gv_node_answer_local(owner, call);
    }
}

static enum gv_role own_role(void *owner, const struct gv_head *head, struct gv_slice key)
{
    const struct gv_node *node = owner;
    return node->own_keys != NULL ? gv_own_keys_role(node->own_keys, head, key) : GV_ROLE_UNKNOWN;
}

const struct gv_proxy_events gv_node_proxy_events = {.publish = publish,
                                                     .is_ready = is_ready,
                                                     .has_started = has_started,
                                                     .save_bills = gv_open_bills_save,
                                                     .load_bills = gv_open_bills_load,
                                                     .local = answer_local,
                                                     .has_route = gv_admin_has_route,
                                                     .rule_of = gv_admin_rule_of,
                                                     .own_role = own_role,
                                                     .takes_body = gv_admin_takes_body};

static void on_opinion(void *owner, const struct gv_worker *worker)
{
    struct gv_node *node = owner;
    gv_mesh_set_health(node->mesh, worker->url, worker->state, worker->reason);
}

static bool on_ranks(void *owner, const struct gv_worker *worker, struct gv_rank_numbers ranks)
{
    struct gv_node *node = owner;
    return gv_mesh_split_worker(node->mesh, worker->url, ranks) == GV_OK;
}

static enum gv_rank_routing get_rank_routing(void *owner, const struct gv_worker *worker)
{
    struct gv_node *node = owner;
    const struct gv_proxy_shared *shared = &node->shared;
    if (!gv_config_routes_to_ranks(shared->config)) {
        return GV_RANK_ROUTING_OFF;
    }
    if (!gv_policy_uses_prefix(shared->policies[worker->pool]) &&
        shared->keyed[worker->pool] == NULL && !gv_pd_protocol_needs_rank(shared->config, worker)) {
        return GV_RANK_ROUTING_POLICY;
    }
    return gv_mesh_routes_to_ranks(node->mesh) ? GV_RANK_ROUTING_ON : GV_RANK_ROUTING_CLUSTER;
}

static void on_run(void *owner, const struct gv_worker *worker, const struct gv_engine_run *run)
{
    struct gv_node *node = owner;
    struct gv_operation eviction;
    if (gv_warm_restart_note_run(node->warm_restart, worker, run, &eviction)) {
        publish(node, &eviction);
    }
}

static bool is_ready_at_its_host(void *owner, const struct gv_worker *worker)
{
    struct gv_node *node = owner;
    return gv_mesh_is_ready_at_its_host(node->mesh, worker);
}

static void on_digest(void *owner, const struct gv_worker *worker)
{
    struct gv_node *node = owner;
    gv_mesh_publish_digest(node->mesh, worker->url);
}

static struct gv_turns get_turns(void *owner)
{
    struct gv_node *node = owner;
    return gv_mesh_turns(node->mesh);
}

const struct gv_probe_events gv_node_probe_events = {.get_turns = get_turns,
                                                     .on_digest = on_digest,
                                                     .is_ready_at_its_host = is_ready_at_its_host,
                                                     .on_opinion = on_opinion,
                                                     .on_ranks = on_ranks,
                                                     .get_rank_routing = get_rank_routing,
                                                     .on_run = on_run,
                                                     .publish = publish};

void gv_lifecycle_on_synced(void *owner)
{
    post(owner, EVENT_SYNCED);
}

void gv_lifecycle_on_conflict(void *owner, const struct gv_addr *other)
{
    (void)other; /* mesh/ has logged it */
    post(owner, EVENT_CONFLICT);
}

static void on_left(void *owner)
{
    post(owner, EVENT_LEFT);
}

static void on_drained(void *owner)
{
    post(owner, EVENT_DRAINED);
}

static void on_proxy_closed(void *owner)
{
    post(owner, EVENT_CLOSED);
}

/* ---- readiness ---------------------------------------------------------------------------------
 */

static bool takes_requests(struct gv_node *node)
{
    const struct gv_registry_view *view = gv_registry_acquire(node->registry);
    bool takes = gv_readiness_takes_requests(node->shared.config, node->load, view);
    gv_registry_release(node->registry, view);
    return takes;
}

/* The start is complete once requests are answered without a wait. It does not depend on workers:
 * a supervisor would otherwise end the node while all engines are down. */
static void announce_start(struct gv_node *node)
{
    if (!node->announced_started) {
        node->announced_started = true;
        gv_notify("READY=1\nSTATUS=running, but no worker is ready");
    }
}

static void update_readiness(void *owner)
{
    struct gv_node *node = owner;
    gv_reload_reclaim(node);
    gv_start_update(node);
    if (gv_start_knows_workers(node)) {
        gv_start_release(node);
    }
    bool started = gv_start_is_over(node) && node->phase == GV_NODE_RUNNING;
    if (started) {
        announce_start(node);
    }
    char reason[GV_PROXY_REASON_BYTES];
    bool ready = started && !gv_start_awaits_own_engine(node, reason) && takes_requests(node);
    if (ready == node->announced_ready) {
        return;
    }
    node->announced_ready = ready;
    gv_mesh_set_ready(node->mesh, ready);
    gv_notify(ready ? "STATUS=ready" : "STATUS=running, but no worker is ready");
    /* Event node.ready: The node can route requests: /readiness returns 200.
     * Event node.unready: The node cannot route requests any more, usually because no worker is
     * ready: /readiness returns 503. */
    gv_log(GV_LOG_INFO, ready ? "node.ready" : "node.unready",
           GV_FLAG("synced", gv_mesh_is_synced(node->mesh)));
}

/* ---- phases ------------------------------------------------------------------------------------
 */

static void enter(struct gv_node *node, enum gv_node_phase phase, uint64_t timeout_ms)
{
    GV_ASSERT(phase > node->phase);
    node->phase = phase;
    if (timeout_ms > 0) {
        gv_timer_start(node->phase_timer, timeout_ms, 0);
    } else {
        gv_timer_stop(node->phase_timer);
    }
}

static void enter_gone(struct gv_node *node)
{
    enter(node, GV_NODE_GONE, 0);
    gv_probe_close(node->probe);
    node->probe = NULL;
    gv_loop_stop(node->service);
}

/* Admin reads from the proxies, so it is closed before them. Calls that wait get a response. */
static void close_admin(struct gv_node *node)
{
    gv_mutex_lock(&node->lock);
    struct gv_admin *admin = node->admin;
    node->admin = NULL;
    gv_mutex_unlock(&node->lock);
    gv_start_release(node);
    gv_admin_close(admin);
}

static void enter_closing(struct gv_node *node)
{
    enter(node, GV_NODE_CLOSING, CLOSE_MS);
    close_admin(node);
    node->awaited = node->proxy_count;
    if (node->awaited == 0) {
        enter_gone(node);
        return;
    }
    for (uint32_t i = 0; i < node->proxy_count; i++) {
        gv_proxy_close(node->proxies[i], on_proxy_closed, node);
    }
}

static void enter_leaving(struct gv_node *node)
{
    enter(node, GV_NODE_LEAVING, LEAVE_MS);
    gv_mesh_leave(node->mesh, on_left, node);
}

static void enter_draining(struct gv_node *node)
{
    const struct gv_config *config = node->shared.config;
    uint64_t settle_ms = config->drain_settle_ms;
    gv_warm_restart_drain(node->warm_restart);
    enter(node, GV_NODE_DRAINING, settle_ms + config->shutdown_grace_ms + 1);
    /* Event: The node begins to stop. It serves new requests for `settle_ms`, then gives running
     * ones `grace_ms` to end. */
    gv_log(GV_LOG_INFO, "node.draining", GV_UINT("settle_ms", settle_ms),
           GV_UINT("grace_ms", config->shutdown_grace_ms));
    gv_mutex_lock(&node->lock);
    node->is_draining = true;
    gv_mutex_unlock(&node->lock);
    update_readiness(node);
    gv_notify_stopping(settle_ms + config->shutdown_grace_ms + LEAVE_MS + CLOSE_MS + SPARE_MS);
    node->awaited = node->proxy_count;
    for (uint32_t i = 0; i < node->proxy_count; i++) {
        gv_proxy_drain(node->proxies[i], settle_ms, on_drained, node);
    }
}

static void on_phase_time(void *owner)
{
    struct gv_node *node = owner;
    switch (node->phase) {
    case GV_NODE_DRAINING:
        /* Event: Requests have outlasted --shutdown-grace-period-secs, and are terminated. */
        gv_log(GV_LOG_WARN, "node.drain_cut", GV_UINT("loops_busy", node->awaited),
               GV_UINT("grace_ms", node->shared.config->shutdown_grace_ms));
        enter_leaving(node);
        break;
    case GV_NODE_LEAVING:
        enter_closing(node);
        break;
    case GV_NODE_CLOSING:
        /* Event: A thread has not closed its connections in time while the node stops. Please
         * report this. */
        gv_log(GV_LOG_ERROR, "node.stuck", GV_UINT("loops_busy", node->awaited));
        gv_log_close();
        _exit(EXIT_TROUBLE);
    case GV_NODE_OPENING:
    case GV_NODE_RUNNING:
    case GV_NODE_GONE:
        break;
    }
}

void gv_lifecycle_abort(struct gv_node *node, int exit_code)
{
    node->exit_code = exit_code;
    if (node->phase < GV_NODE_CLOSING) {
        enter_closing(node);
    }
}

static void on_event(void *owner, void *message)
{
    struct gv_node *node = owner;
    enum event event = (enum event)((char *)message - event_tokens);
    switch (event) {
    case EVENT_SYNCED:
        if (gv_warm_restart_is_restored(node->warm_restart)) {
            gv_mesh_compare(node->mesh); /* the file may have had entries that the others lack */
        }
        update_readiness(node);
        break;
    case EVENT_CONFLICT:
        gv_lifecycle_abort(node, EXIT_TROUBLE);
        break;
    case EVENT_DRAINED:
        node->awaited -= node->phase == GV_NODE_DRAINING ? 1 : 0;
        if (node->phase == GV_NODE_DRAINING && node->awaited == 0) {
            /* Event: All requests of the stopping node have ended. */
            gv_log(GV_LOG_INFO, "node.drained", GV_UINT("loops", node->proxy_count));
            enter_leaving(node);
        }
        break;
    case EVENT_LEFT:
        if (node->phase == GV_NODE_LEAVING) {
            enter_closing(node);
        }
        break;
    case EVENT_CLOSED:
        GV_ASSERT(node->phase == GV_NODE_CLOSING && node->awaited > 0);
        node->awaited -= 1;
        if (node->awaited == 0) {
            node->proxy_count = 0;
            enter_gone(node);
        }
        break;
    case EVENT_COUNT:
        break;
    }
}

/* The first signal starts a drain, the second ends the process at once. */
static void on_signal(void *owner, int signum)
{
    struct gv_node *node = owner;
    if (node->signaled) {
        /* Event: A second signal ends the process at once, without waiting for requests. */
        gv_log(GV_LOG_WARN, "node.forced", GV_INT("signal", signum));
        gv_log_close();
        _exit(EXIT_TROUBLE);
    }
    node->signaled = true;
    /* Event: The node has got a signal to stop. */
    gv_log(GV_LOG_INFO, "node.signaled", GV_INT("signal", signum));
    if (node->phase == GV_NODE_RUNNING) {
        enter_draining(node);
    }
}

/* Apart from the reload, because a log is rotated also while the configuration has errors. */
static void on_rotation(void *owner, int signum)
{
    (void)owner;
    (void)signum;
    gv_access_output_reopen();
}

/* ---- set-up ------------------------------------------------------------------------------------
 */

void gv_lifecycle_init(struct gv_node *node)
{
    gv_mutex_init(&node->lock);
}

void gv_lifecycle_deinit(struct gv_node *node)
{
    gv_mutex_deinit(&node->lock);
}

enum gv_err gv_lifecycle_open(struct gv_node *node)
{
    enum gv_err err = gv_inbox_open(node->service, EVENTS_MAX, on_event, node, &node->inbox);
    if (err == GV_OK) {
        err = gv_timer_open(node->service, update_readiness, node, &node->ready_timer);
    }
    if (err == GV_OK) {
        err = gv_timer_open(node->service, on_phase_time, node, &node->phase_timer);
    }
    if (err == GV_OK) {
        err = gv_signal_open(node->service, SIGTERM, on_signal, node);
    }
    if (err == GV_OK) {
        err = gv_signal_open(node->service, SIGINT, on_signal, node);
    }
    if (err == GV_OK) {
        err = gv_signal_open(node->service, SIGHUP, on_rotation, NULL);
    }
    return err;
}

/* Both ports serve the admin API. */
void gv_lifecycle_warn_of_open_ports(const struct gv_node *node)
{
    const struct gv_config *config = node->shared.config;
    struct gv_addr http = gv_proxy_address(node->proxies[0]);
    struct gv_addr metrics = gv_admin_address(node->admin);
    bool needs_certificate =
        config->tls_client_ca_paths.count > 0 && strcmp(config->tls_client_auth, "required") == 0;
    bool is_http_open = !gv_addr_is_loopback(&http) && !needs_certificate;
    bool is_metrics_open =
        !gv_addr_is_loopback(&metrics) && config->admin_tls_client_ca_paths.count == 0;
    char text[GV_ADDR_TEXT_BYTES];
    if (config->admin_access_mode == GV_ADMIN_ACCESS_CLIENTS && node->shared.tenants == NULL &&
        (is_http_open || is_metrics_open)) {
        /* Event: With `--admin-access clients`, the admin API can be reached from other hosts and
         * requires no key. */
        gv_log(GV_LOG_WARN, "admin.open",
               GV_STR("addr", gv_addr_format(is_http_open ? &http : &metrics, text)),
               GV_STR("why", "with --admin-access clients, whoever reaches this port can add and "
                             "remove workers"),
               GV_STR("advice", "keep the node on a private network, or give --api-key-file"));
    }
}

void gv_lifecycle_begin(struct gv_node *node)
{
    char http[GV_ADDR_TEXT_BYTES];
    char mesh[GV_ADDR_TEXT_BYTES];
    char metrics[GV_ADDR_TEXT_BYTES];
    struct gv_addr http_addr = gv_proxy_address(node->proxies[0]);
    struct gv_addr mesh_addr = gv_mesh_addr(node->mesh);
    struct gv_addr metrics_addr = gv_admin_address(node->admin);
    (void)gv_addr_format(&http_addr, http);
    (void)gv_addr_format(&mesh_addr, mesh);
    (void)gv_addr_format(&metrics_addr, metrics);
    /* Event: The node has opened its ports. `encrypted` tells whether the mesh has a key ring, and
     * `tls` whether clients get HTTPS. */
    gv_log(GV_LOG_INFO, "node.listening", GV_STR("http", http), GV_STR("mesh", mesh),
           GV_STR("metrics", metrics), GV_UINT("threads", node->proxy_count),
           GV_FLAG("encrypted", node->keyring != NULL), GV_FLAG("tls", node->client_tls != NULL));
    (void)printf("grapevine %s: node %s http=%s mesh=%s metrics=%s\n", GV_VERSION, node->name, http,
                 mesh, metrics);
    (void)fflush(stdout);
    gv_lifecycle_warn_of_open_ports(node);
    enter(node, GV_NODE_RUNNING, 0);
    gv_start_begin(node);
    gv_timer_start(node->ready_timer, 0, READY_MS);
}
