/*
 * mesh.c - opens the gossip engine and the other parts of mesh/ in order, gives them their ticks,
 * and closes them in reverse.
 */
#include "grapevine/mesh/mesh.h"

#include "grapevine/base/metric.h"
#include "grapevine/config/port.h"
#include "grapevine/crypto/identity.h"
#include "grapevine/crypto/keyring.h"
#include "mesh/mesh_internal.h"
#include "mesh/sync/departures.h"
#include "mesh/sync/provider_sync.h"
#include "mesh/sync/rule_sync.h"
#include "mesh/transport/address.h"

#include <stdio.h>
#include <string.h>

#define REFRESH_MS     100 /* what is checked regularly, and the view */
#define BIND_TRIES_MAX 16  /* ports chosen by the kernel that UDP must have too */

static_assert(REFRESH_MS <= GV_RECONCILE_EVERY_MS, "a refresh calls the reconciler");

static void on_wake(void *owner)
{
    struct gv_mesh *mesh = owner;
    mesh->wake_at_ms = 0;
    gv_gossip_tick(mesh->gossip, gv_mesh_now());
    gv_mesh_settle(mesh);
}

static void on_refresh_time(void *owner)
{
    struct gv_mesh *mesh = owner;
    if (mesh->links != NULL) {
        gv_links_expire(mesh->links);
    }
    if (mesh->datagrams != NULL) {
        gv_datagrams_expire(mesh->datagrams);
    }
    gv_clock_follow_cluster(mesh);
    gv_keys_follow(mesh);
    gv_announcement_apply(mesh);
    gv_worker_records_settle(mesh, gv_mesh_now().now_ms);
    gv_listed_workers_reconcile(mesh, gv_mesh_now());
    gv_mesh_settle(mesh);
    gv_clock_check(mesh);
    gv_alarms_refresh(mesh);
    gv_view_refresh(mesh);
    gv_mesh_metrics_refresh(mesh);
    gv_saved_state_save(mesh);
    gv_saved_workers_save(mesh);
    gv_model_rules_refresh(mesh);
}

/* ---- opening -----------------------------------------------------------------------------------
 */

/* With port 0 the kernel chooses a TCP port. UDP needs the same number, which another program may
 * have; then try another port. */
static enum gv_err bind_both(struct gv_mesh *mesh, struct gv_addr addr)
{
    enum gv_err err = GV_EEXISTS;
    int tries = addr.port == 0 ? BIND_TRIES_MAX : 1;
    for (int i = 0; i < tries && err == GV_EEXISTS; i++) {
        err = gv_links_open(mesh, addr, &mesh->links);
        if (err == GV_OK) {
            mesh->bound = gv_links_addr(mesh->links);
            err = gv_datagrams_open(mesh, mesh->bound, &mesh->datagrams);
            if (err != GV_OK) {
                gv_links_close(mesh->links);
                mesh->links = NULL;
            }
        }
    }
    return err;
}

static enum gv_err open_identity(struct gv_mesh *mesh)
{
    const char *dir = mesh->options.config->state_dir;
    char path[1024];
    if (dir != NULL && dir[0] != '\0' &&
        (size_t)snprintf(path, sizeof path, "%s/node.key", dir) < sizeof path) {
        enum gv_err err = gv_identity_load(path, &mesh->identity);
        if (err == GV_OK) {
            return GV_OK;
        }
        /* Event: The node's identity key in --state-dir cannot be used, so it takes a new one for
         * this run. */
        gv_log(GV_LOG_WARN, "state.no_identity", GV_STR("path", path), GV_ERR(err),
               GV_STR("instead", "a new one for this run"),
               GV_STR("advice", err == GV_EREFUSED ? "others may read it: chmod 600"
                                : err == GV_EINVAL
                                    ? "it is not a node key: remove it, or restore it"
                                    : "is the folder there, and may we write in it?"));
    }
    mesh->identity = gv_identity_new();
    return mesh->identity == NULL ? GV_ENOMEM : GV_OK;
}

static enum gv_err open_mesh(struct gv_mesh *mesh)
{
    const struct gv_config *config = mesh->options.config;
    struct gv_addr addr;
    bool has_keys = mesh->options.keyring != NULL;
    enum gv_err err = gv_address_bind(config, has_keys || config->mesh_insecure != 0, &addr);
    if (err == GV_OK && !has_keys && !gv_addr_is_loopback(&addr) && config->mesh_insecure == 0) {
        char text[GV_ADDR_TEXT_BYTES];
        /* Event: The mesh would be reachable from other hosts without a key ring. The node does not
         * start. */
        gv_log(GV_LOG_ERROR, "mesh.unprotected", GV_STR("addr", gv_addr_format(&addr, text)),
               GV_STR("advice", "give --mesh-keyring, or bind to loopback, or --mesh-insecure"));
        return GV_EAUTH;
    }
    if (err == GV_OK) {
        err = open_identity(mesh);
    }
    if (err != GV_OK) {
        return err;
    }
    err = bind_both(mesh, addr);
    if (err != GV_OK) {
        char text[GV_ADDR_TEXT_BYTES];
        /* Event: The mesh port cannot be opened for TCP and UDP. The node does not start. */
        gv_log(GV_LOG_ERROR, "mesh.unbound",
               GV_STR("option", err == GV_EINVAL ? "--mesh-host" : "--mesh-port"),
               GV_STR("addr", gv_addr_format(&addr, text)), GV_ERR(err),
               GV_STR("advice", gv_port_advice(err, addr.port)));
        return err;
    }
    return gv_address_advertise(config, &mesh->bound, &mesh->advertised);
}

static_assert(GV_GOSSIP_IDENTITY_BYTES == GV_IDENTITY_BYTES &&
                  GV_GOSSIP_SIGNATURE_BYTES == GV_SIGNATURE_BYTES,
              "the engine's signer is the node's identity");

static void sign(void *owner, struct gv_slice text, uint8_t signature[GV_SIGNATURE_BYTES])
{
    const struct gv_mesh *mesh = owner;
    gv_identity_sign(mesh->identity, text, signature);
}

static bool verify(void *owner, const uint8_t identity[GV_IDENTITY_BYTES], struct gv_slice text,
                   const uint8_t signature[GV_SIGNATURE_BYTES])
{
    (void)owner;
    return gv_identity_verify(identity, text, signature) == GV_OK;
}

/* Identifies the key that fingerprints of prompts are made with; 0: no key ring. It is the same in
 * all rings of a cluster. */
static uint64_t fingerprint_key_id(const struct gv_keyring *ring)
{
    struct gv_key_id id = gv_keyring_fingerprint_id(ring);
    uint64_t name;
    static_assert(sizeof name == sizeof id.bytes, "an id is a number");
    memcpy(&name, id.bytes, sizeof name);
    return name;
}

static enum gv_err open_engine(struct gv_mesh *mesh)
{
    const struct gv_config *config = mesh->options.config;
    struct gv_now now = gv_mesh_now();
    struct gv_gossip_options options = {.boot_id = mesh->boot_id,
                                        .incarnation = mesh->incarnation,
                                        .block_bytes = config->block_bytes,
                                        .fingerprint = fingerprint_key_id(mesh->options.keyring),
                                        .gossip_addr = mesh->advertised,
                                        .expects_seeds =
                                            mesh->enabled && gv_config_has_seeds(config),
                                        .sync_timeout_ms = (uint32_t)config->mesh_sync_timeout_ms};
    gv_random_bytes(&options.seed, sizeof options.seed);
    options.seed_ids = gv_seeds_identify(config);
    if (config->router_selector.count > 0) {
        /* The same selector finds other pods in another namespace, so it has an id of its own. */
        gv_seed_ids_add(&options.seed_ids, gv_slice_of(&mesh->boot_id, sizeof mesh->boot_id), true);
    }
    if (mesh->enabled) {
        options.signer = (struct gv_gossip_signer){.owner = mesh, .sign = sign, .verify = verify};
        memcpy(options.signer.identity, gv_identity_public(mesh->identity), GV_IDENTITY_BYTES);
    }
    gv_slice_copy_text(gv_slice_text(mesh->node), options.node, sizeof options.node);
    gv_slice_copy_text(gv_slice_text(config->cluster_id), options.cluster_id,
                       sizeof options.cluster_id);
    gv_slice_copy_text(gv_slice_text(mesh->http_url), options.http_url, sizeof options.http_url);
    gv_slice_copy_text(gv_slice_text(GV_VERSION), options.version, sizeof options.version);
    mesh->store = gv_apply_store(mesh);
    return gv_gossip_new(&options, &mesh->store, now.now_ms, &mesh->gossip);
}

static enum gv_err open_timers(struct gv_mesh *mesh)
{
    enum gv_err err = gv_timer_open(mesh->loop, on_wake, mesh, &mesh->wake_timer);
    if (err == GV_OK) {
        err = gv_timer_open(mesh->loop, on_refresh_time, mesh, &mesh->refresh_timer);
    }
    if (err == GV_OK) {
        gv_timer_start(mesh->refresh_timer, REFRESH_MS, REFRESH_MS);
    }
    return err;
}

/* What the engine's first effects need. */
static enum gv_err open_sync(struct gv_mesh *mesh)
{
    gv_departures_open(mesh);
    gv_provider_sync_set(mesh, mesh->options.config->providers);
    gv_listed_workers_open(mesh);
    gv_loopback_workers_open(mesh);
    gv_worker_records_open(mesh);
    enum gv_err err = gv_remote_state_open(mesh);
    if (err == GV_OK) {
        err = gv_tenant_limit_sync_open(mesh);
    }
    if (err == GV_OK) {
        gv_capacity_open(mesh);
        err = gv_own_loads_open(mesh);
    }
    if (err == GV_OK) {
        err = gv_reclaim_open(mesh);
    }
    if (err == GV_OK) {
        err = gv_saved_state_open(mesh);
    }
    return err;
}

static enum gv_err open_parts(struct gv_mesh *mesh)
{
    enum gv_err err = gv_metric_register_rows(GV_SHOWN_WITH_MESH);
    if (err == GV_OK) {
        err = open_sync(mesh);
    }
    if (err == GV_OK) {
        mesh->incarnation = gv_saved_state_incarnation(mesh, gv_clock_wall_ms());
        err = mesh->enabled ? open_mesh(mesh) : GV_OK;
    }
    if (err == GV_OK) {
        err = open_timers(mesh);
    }
    if (err == GV_OK) {
        err = open_engine(mesh);
    }
    if (err == GV_OK) {
        err = gv_announcement_open(mesh);
    }
    if (err == GV_OK) {
        err = gv_commands_open(mesh);
    }
    if (err == GV_OK) {
        err = gv_rounds_open(mesh);
    }
    if (err == GV_OK && mesh->enabled) {
        err = gv_seeds_open(mesh);
    }
    return err;
}

enum gv_err gv_mesh_open(struct gv_loop *loop, const struct gv_mesh_options *options,
                         struct gv_mesh **mesh)
{
    struct gv_slice name = gv_slice_text(options->node);
    struct gv_slice id = gv_slice_text(options->config->cluster_id);
    if (name.len == 0 || name.len >= GV_NODE_NAME_MAX || id.len >= GV_MESH_ID_MAX ||
        options->config->block_bytes == 0) {
        /* Event: The node's name is empty or too long, or the cluster's id is too long. The node
         * does not start. */
        gv_log(GV_LOG_ERROR, "mesh.misnamed", GV_STR("node", options->node),
               GV_STR("cluster_id", options->config->cluster_id),
               GV_UINT("longest", GV_NODE_NAME_MAX - 1));
        return GV_EINVAL;
    }
    struct gv_mesh *made = gv_mem_new(GV_MEM_GOSSIP, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->options = *options;
    made->loop = loop;
    made->enabled = options->config->enable_mesh != 0;
    gv_slice_copy_text(name, made->node, sizeof made->node);
    gv_slice_copy_text(gv_slice_text(options->http_url), made->http_url, sizeof made->http_url);
    made->options.node = made->node;
    made->options.http_url = made->http_url;
    gv_random_bytes(&made->boot_id, sizeof made->boot_id);
    gv_announcement_init(made);
    gv_listers_init(made);
    gv_node_hosts_init(made);
    gv_rank_sync_init(made);
    enum gv_err err = gv_view_open(made);
    if (err == GV_OK) {
        err = gv_keys_open(made);
    }
    if (err == GV_OK) {
        err = open_parts(made);
    }
    if (err == GV_OK) {
        err = gv_model_rules_open(made);
    }
    if (err != GV_OK) {
        /* Event: The mesh could not be set up. The node does not start. */
        gv_log(GV_LOG_ERROR, "mesh.unopened", GV_ERR(err));
        gv_mesh_close(made);
        return err;
    }
    gv_saved_workers_restore(made);
    gv_mesh_settle(made);
    gv_view_refresh(made);
    gv_saved_state_save(made);
    *mesh = made;
    return GV_OK;
}

struct gv_addr gv_mesh_addr(const struct gv_mesh *mesh)
{
    return mesh->bound;
}

void gv_mesh_close(struct gv_mesh *mesh)
{
    if (mesh == NULL) {
        return;
    }
    mesh->closing = true;
    gv_saved_workers_save(mesh);
    gv_model_rules_free(mesh);
    gv_seeds_close(mesh->seeds);
    gv_rounds_close(mesh);
    gv_commands_close(mesh);
    gv_announcement_close(mesh);
    gv_timer_close(mesh->refresh_timer);
    gv_timer_close(mesh->wake_timer);
    gv_datagrams_close(mesh->datagrams);
    gv_links_close(mesh->links);
    if (mesh->gossip != NULL) {
        gv_gossip_free(mesh->gossip);
    }
    gv_identity_free(mesh->identity);
    gv_saved_state_close(mesh);
    gv_reclaim_free(mesh);
    gv_own_loads_free(mesh);
    gv_tenant_limit_sync_free(mesh);
    gv_remote_state_free(mesh);
    gv_worker_records_free(mesh);
    gv_listed_workers_free(mesh);
    gv_loopback_workers_free(mesh);
    gv_rank_sync_deinit(mesh);
    gv_node_hosts_deinit(mesh);
    gv_listers_deinit(mesh);
    gv_view_free(mesh);
    gv_announcement_deinit(mesh);
    gv_keys_close(mesh);
    gv_mem_free(GV_MEM_GOSSIP, mesh);
}
