/*
 * node_hosts.c - the hosts that the nodes run on, for the workers on their loopback interfaces.
 *
 * A node that names such workers by its host's address says so in a HOST record. Earlier releases
 * have none, and neither has a node with --loopback-workers shared, or one whose mesh listens on
 * loopback and so cannot have a peer on another host.
 *
 * Only the mesh thread changes what is kept here, so it takes the lock only to write.
 */
#include "grapevine/net/source.h"
#include "grapevine/routing/workers/loopback.h"
#include "mesh/mesh_internal.h"

#include <string.h>

#define LOOK_MS 1000 /* between two looks at members whose addresses were all of this host */

struct gv_node_host {
    struct gv_node_host *next; /* owned; by name */
    char node[GV_NODE_NAME_MAX];
    char address[GV_ADDR_TEXT_BYTES];
};

/* `address` "": the node has no record any more. */
static void set_host(struct gv_node_hosts *hosts, const char *node, const char *address)
{
    struct gv_node_host **link = &hosts->first;
    while (*link != NULL && strcmp((*link)->node, node) < 0) {
        link = &(*link)->next;
    }
    struct gv_node_host *former = *link != NULL && strcmp((*link)->node, node) == 0 ? *link : NULL;
    struct gv_node_host *rest = former != NULL ? former->next : *link;
    struct gv_node_host *fresh =
        address[0] != '\0' ? gv_mem_new(GV_MEM_GOSSIP, sizeof *fresh) : NULL;
    if (fresh != NULL) {
        fresh->next = rest;
        (void)gv_slice_copy_text(gv_slice_text(node), fresh->node, sizeof fresh->node);
        (void)gv_slice_copy_text(gv_slice_text(address), fresh->address, sizeof fresh->address);
    }
    gv_mutex_lock(&hosts->lock);
    *link = fresh != NULL ? fresh : rest;
    gv_mutex_unlock(&hosts->lock);
    gv_mem_free(GV_MEM_GOSSIP, former);
}

static const struct gv_node_host *find(const struct gv_node_hosts *hosts, const char *node)
{
    const struct gv_node_host *at = hosts->first;
    while (at != NULL && strcmp(at->node, node) != 0) {
        at = at->next;
    }
    return at;
}

bool gv_node_hosts_has(const struct gv_mesh *mesh, const char *node)
{
    return find(&mesh->hosts, node) != NULL;
}

/* A node may have died with its host. Its engines would stay in service until requests had failed
 * there, or until their next regular check. */
static void check_engines(struct gv_mesh *mesh, const char *address)
{
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    for (const struct gv_worker *at = view->workers; at < view->workers + view->count; at++) {
        if (gv_slice_is(gv_url_host(at->url), address) && gv_worker_loopback(at).len > 0) {
            gv_load_suspect(mesh->options.load, at->index);
        }
    }
    gv_registry_release(mesh->options.registry, view);
}

void gv_mesh_on_host(struct gv_mesh *mesh, const char *node, const struct gv_node_record *record)
{
    const struct gv_node_host *former = find(&mesh->hosts, node);
    if (former != NULL && record->host->address[0] == '\0') {
        check_engines(mesh, former->address);
    }
    set_host(&mesh->hosts, node, record->host->address);
    mesh->hosts.look_at_ms = 0;
}

bool gv_mesh_find_host_node(struct gv_mesh *mesh, const struct gv_worker *worker,
                            char node[GV_NODE_NAME_MAX])
{
    if (gv_worker_loopback(worker).len == 0) {
        return false;
    }
    struct gv_slice address = gv_url_host(worker->url);
    gv_mutex_lock(&mesh->hosts.lock);
    const struct gv_node_host *at = mesh->hosts.first;
    while (at != NULL && !gv_slice_is(address, at->address)) {
        at = at->next;
    }
    if (at != NULL) {
        memcpy(node, at->node, sizeof at->node);
    }
    gv_mutex_unlock(&mesh->hosts.lock);
    return at != NULL;
}

/* ---- this node's host ---- */

bool gv_node_hosts_may_differ(const struct gv_mesh *mesh)
{
    const char *choice = mesh->options.config->loopback_workers;
    return mesh->enabled && !gv_addr_is_loopback(&mesh->bound) &&
           (choice == NULL || strcmp(choice, "shared") != 0);
}

/* Behind NAT, nodes on one host advertise an address that none of its interfaces has. */
static bool is_elsewhere(const struct gv_mesh *mesh, struct gv_addr addr)
{
    addr.port = mesh->advertised.port;
    return addr.family != 0 && !gv_addr_equal(&addr, &mesh->advertised) && !gv_source_is_own(&addr);
}

/* Members that are dead count too, since the names of workers must outlast a partition. */
static bool has_member_elsewhere(const struct gv_mesh *mesh)
{
    const struct gv_mesh_view *view = gv_view_last(mesh);
    for (uint32_t i = 0; i < view->member_count; i++) {
        if (strcmp(view->members[i].name, mesh->node) != 0 &&
            is_elsewhere(mesh, view->members[i].gossip_addr)) {
            return true;
        }
    }
    return false;
}

void gv_node_hosts_follow(struct gv_mesh *mesh, struct gv_now now)
{
    struct gv_node_hosts *hosts = &mesh->hosts;
    char address[GV_ADDR_TEXT_BYTES];
    const char *with_port = gv_addr_format(&mesh->advertised, address);
    address[gv_url_host(with_port).len] = '\0';
    const struct gv_node_host *own = find(hosts, mesh->node);
    if (own == NULL || strcmp(own->address, address) != 0) {
        Mesh__Host host = MESH__HOST__INIT;
        host.address = address;
        struct gv_node_record record = {
            .kind = GV_KIND_HOST, .key = gv_slice_text(""), .host = &host};
        gv_gossip_put_own(mesh->gossip, &record, now);
        set_host(hosts, mesh->node, address);
    }
    bool has_several = hosts->name[0] != '\0';
    if (!has_several && mesh->synced && now.now_ms >= hosts->look_at_ms) {
        hosts->look_at_ms = now.now_ms + LOOK_MS;
        gv_view_refresh(mesh);
        hosts->has_seen_peer = gv_view_last(mesh)->member_count > 1;
        has_several = !gv_addr_is_loopback(&mesh->advertised) && has_member_elsewhere(mesh);
    }
    if (has_several && strcmp(hosts->name, address) != 0) {
        gv_mutex_lock(&hosts->lock);
        memcpy(hosts->name, address, sizeof address);
        gv_mutex_unlock(&hosts->lock);
    }
}

void gv_node_hosts_get_name(struct gv_mesh *mesh, char name[GV_ADDR_TEXT_BYTES])
{
    gv_mutex_lock(&mesh->hosts.lock);
    memcpy(name, mesh->hosts.name, GV_ADDR_TEXT_BYTES);
    gv_mutex_unlock(&mesh->hosts.lock);
}

void gv_node_hosts_init(struct gv_mesh *mesh)
{
    gv_mutex_init(&mesh->hosts.lock);
}

void gv_node_hosts_deinit(struct gv_mesh *mesh)
{
    while (mesh->hosts.first != NULL) {
        struct gv_node_host *first = mesh->hosts.first;
        mesh->hosts.first = first->next;
        gv_mem_free(GV_MEM_GOSSIP, first);
    }
    gv_mutex_deinit(&mesh->hosts.lock);
}
