/*
 * loopback_workers.c - chooses the names of the workers on this host's loopback interface. See
 * routing/workers/loopback.h.
 *
 * Such a worker keeps its URL while all nodes share that interface. Once there is a node on another
 * host, it is named by the address that this node advertises, and follows that address.
 *
 * The URL also stays while it stands for the engines of all hosts, as with --loopback-workers
 * shared. If only some nodes renamed their engine, the others would see those engines beside one
 * worker with the load of all the rest, and overload them.
 */
#include "grapevine/mesh/view.h"
#include "grapevine/net/source.h"
#include "grapevine/routing/workers/labels.h"
#include "grapevine/routing/workers/loopback.h"
#include "mesh/mesh_internal.h"

#include <stdio.h>
#include <string.h>

/* A worker that this node's flags or file give with a loopback URL. */
struct given {
    struct gv_worker worker;
    char name[GV_WORKER_URL_MAX];   /* in this node's list; "": it is not listed yet */
    char former[GV_WORKER_URL_MAX]; /* listed too, until `name` has been checked; "": none */
    const char *obstacle;           /* static; as it was last logged, or NULL */
    bool is_changed;                /* the list has an earlier description */
    bool shares_port;               /* another one would get the same name */
    const char *models[];           /* the names of its models, followed by their texts */
};

static struct given *find(const struct gv_mesh *mesh, const char *url)
{
    return gv_map_find(&mesh->loopback_workers.by_url, gv_slice_text(url));
}

static bool add_label(struct gv_worker *worker, struct gv_slice loopback)
{
    char host[GV_WORKER_URL_MAX];
    (void)gv_slice_copy_text(loopback, host, sizeof host);
    return gv_listed_workers_set_label(worker->labels, GV_LABEL_LOOPBACK, host);
}

/* Name `worker`, which has a loopback URL, by `address`. false: there is no room for that. */
static bool name_by(struct gv_worker *worker, const char *address)
{
    char url[GV_WORKER_URL_MAX];
    if (!gv_url_with_host(worker->url, gv_slice_text(address), url) ||
        !add_label(worker, gv_url_host(worker->url))) {
        return false;
    }
    memcpy(worker->url, url, sizeof url);
    return true;
}

/* ---- what keeps a URL as it is ---- */

static bool is_drained(const struct gv_mesh *mesh, const char *url)
{
    char ranks[GV_WORKER_URL_MAX + 1];
    (void)snprintf(ranks, sizeof ranks, "%s@", url);
    const struct gv_shared_record *rank =
        gv_gossip_next_shared(mesh->gossip, GV_KIND_DRAIN, gv_slice_text(ranks));
    while (rank != NULL && rank->deleted && gv_slice_starts_with(rank->key, ranks)) {
        rank = gv_gossip_next_shared(mesh->gossip, GV_KIND_DRAIN, rank->key);
    }
    return (rank != NULL && gv_slice_starts_with(rank->key, ranks)) ||
           gv_overrides_has(mesh, GV_KIND_DRAIN, gv_slice_text(url));
}

/* A node without a list has only just joined, and has not sent its host either. */
static bool is_listed_for_all_hosts(const struct gv_mesh *mesh, const char *url)
{
    const struct gv_mesh_view *view = gv_view_last(mesh);
    for (const struct gv_member *at = view->members; at < view->members + view->member_count;
         at++) {
        if (!gv_node_hosts_has(mesh, at->name) && gv_listers_has(mesh, at->name, url)) {
            return true;
        }
    }
    return false;
}

/* Why the worker cannot be listed as `named` (static), or NULL. */
static const char *find_obstacle(const struct gv_mesh *mesh, const struct given *given,
                                 const struct gv_worker *named)
{
    const char *url = given->worker.url;
    const struct gv_worker *rival = gv_listed_workers_find(mesh, named->url);
    const struct gv_shared_record *record = gv_gossip_find_engine(mesh->gossip, gv_slice_text(url));
    bool is_renamed = given->name[0] != '\0' && strcmp(given->name, url) != 0;
    if (given->shares_port || (rival != NULL && gv_worker_loopback(rival).len == 0)) {
        return "another worker of this node would have the same URL; give each its own port";
    }
    if (!is_renamed && (is_drained(mesh, url) || gv_overrides_is_removed(mesh, url))) {
        return "an operator has drained or removed this URL for all hosts";
    }
    if (record != NULL && record->worker->by_operator &&
        strstr(record->worker->labels, GV_LABEL_LOOPBACK) == NULL) {
        return "an operator has added this URL for all hosts";
    }
    if (record != NULL && is_listed_for_all_hosts(mesh, url)) {
        return "a node with --loopback-workers shared lists it";
    }
    return NULL;
}

/* Engines at 127.0.0.1:8000 and 127.0.0.2:8000 must not become one worker. */
static void find_shared_ports(struct gv_mesh *mesh)
{
    struct gv_map firsts;
    uint64_t secret[2];
    struct gv_slice url;
    void *value;
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&firsts, GV_MEM_GOSSIP, GV_WORKER_LIST_MAX, secret);
    for (size_t at = 0; gv_map_next(&mesh->loopback_workers.by_url, &at, &url, &value);) {
        struct given *given = value;
        char rest[GV_WORKER_URL_MAX];
        (void)gv_url_with_host(given->worker.url, gv_slice_text(""), rest);
        struct given *first = gv_map_find(&firsts, gv_slice_text(rest));
        given->shares_port =
            first != NULL || gv_map_put(&firsts, gv_slice_text(rest), given) != GV_OK;
        if (first != NULL) {
            first->shares_port = true;
        }
    }
    gv_map_deinit(&firsts);
}

/* ---- renaming ---- */

static void log_renaming(const char *former, const char *url)
{
    /* Event: The cluster has several hosts, so a worker on this host's loopback interface is named
     * by the host's address; or that address has changed. */
    gv_log(GV_LOG_INFO, "worker.renamed", GV_STR("worker", url), GV_STR("former", former));
}

/* A new name must not put a drained engine back into service. */
static void keep_drains(struct gv_mesh *mesh, const char *former, struct gv_slice host)
{
    char at[GV_WORKER_URL_MAX] = "";
    char url[GV_WORKER_URL_MAX];
    while (gv_worker_records_next(mesh, former, at) != NULL) {
        if (gv_overrides_has(mesh, GV_KIND_DRAIN, gv_slice_text(at)) &&
            gv_url_with_host(at, host, url)) {
            gv_overrides_set(mesh, GV_KIND_DRAIN, gv_slice_text(url), true);
        }
    }
}

/* Another source of this node may have taken the name over. */
static void unlist(struct gv_mesh *mesh, const struct given *given, char name[GV_WORKER_URL_MAX])
{
    const struct gv_worker *listed = gv_listed_workers_find(mesh, name);
    if (listed != NULL &&
        (gv_worker_loopback(listed).len > 0 || strcmp(name, given->worker.url) == 0)) {
        gv_listed_workers_remove(mesh, name);
    }
    name[0] = '\0';
}

static void list_as(struct gv_mesh *mesh, struct given *given, const struct gv_worker *named)
{
    if (strcmp(given->name, named->url) != 0) {
        unlist(mesh, given, given->former);
        memcpy(given->former, given->name, sizeof given->former);
        memcpy(given->name, named->url, sizeof given->name);
        if (gv_worker_loopback(named).len > 0) {
            log_renaming(given->former[0] != '\0' ? given->former : given->worker.url, named->url);
            keep_drains(mesh, given->former, gv_url_host(named->url));
            if (given->former[0] != '\0' && gv_overrides_is_removed(mesh, given->former)) {
                gv_overrides_set(mesh, GV_KIND_REMOVAL, gv_slice_text(named->url), true);
            }
        }
    }
    given->is_changed = false;
    gv_listed_workers_put(mesh, named);
}

/* Is the worker in the registry, or has an operator kept it out? */
static bool has_arrived(struct gv_mesh *mesh, const char *url, bool must_be_checked)
{
    const struct gv_shared_record *record = gv_gossip_find_engine(mesh->gossip, gv_slice_text(url));
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_worker *worker = record != NULL ? gv_registry_find(view, record->key) : NULL;
    bool is_there = worker != NULL && (!must_be_checked || worker->state != GV_WORKER_PENDING);
    gv_registry_release(mesh->options.registry, view);
    return is_there || gv_overrides_is_removed(mesh, url);
}

/* Returns whether the list has changed. */
static bool follow_given(struct gv_mesh *mesh, struct given *given)
{
    struct gv_worker named = given->worker;
    const char *obstacle = NULL;
    if (mesh->hosts.name[0] != '\0') {
        obstacle = name_by(&named, mesh->hosts.name)
                       ? find_obstacle(mesh, given, &named)
                       : "its URL or its labels would become too long";
    }
    if (obstacle != NULL && obstacle != given->obstacle) {
        /* Event: A loopback URL stays one worker for the engines of all hosts, so requests do not
         * find their cache on another host. */
        gv_log(GV_LOG_WARN, "worker.not_renamed", GV_STR("worker", given->worker.url),
               GV_STR("why", obstacle));
    }
    given->obstacle = obstacle;
    const struct gv_worker *wanted = obstacle == NULL ? &named : &given->worker;
    if (given->is_changed || strcmp(given->name, wanted->url) != 0) {
        list_as(mesh, given, wanted);
        return true;
    }
    if (given->former[0] != '\0' && has_arrived(mesh, given->name, true)) {
        unlist(mesh, given, given->former);
        return true;
    }
    return false;
}

/* ---- workers that were added over this node's API ---- */

void gv_mesh_name_loopback_worker(struct gv_mesh *mesh, struct gv_worker *worker)
{
    char address[GV_WORKER_URL_MAX];
    struct gv_worker named = *worker;
    if (!gv_node_hosts_may_differ(mesh) || !gv_host_is_loopback(gv_url_host(worker->url))) {
        return;
    }
    gv_node_hosts_get_name(mesh, address);
    if (address[0] == '\0') { /* the labels let follow_added() rename it later */
        (void)gv_slice_copy_text(gv_url_host(worker->url), address, sizeof address);
    }
    if (name_by(&named, address) &&
        gv_listed_workers_set_label(named.labels, GV_LABEL_OWNER, mesh->node)) {
        *worker = named;
    }
}

static bool was_added_here(const struct gv_mesh *mesh, const struct gv_worker *worker)
{
    return worker->by_operator && gv_worker_loopback(worker).len > 0 &&
           gv_slice_is(gv_worker_label(worker, GV_LABEL_OWNER), mesh->node);
}

static void follow_added(struct gv_mesh *mesh)
{
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    struct gv_slice host = gv_slice_text(mesh->hosts.name);
    char url[GV_WORKER_URL_MAX];
    for (const struct gv_worker *at = view->workers; at < view->workers + view->count; at++) {
        if (!was_added_here(mesh, at) || gv_mesh_is_removed(at) ||
            !gv_url_with_host(at->url, host, url)) {
            continue;
        }
        const struct gv_shared_record *rival =
            gv_gossip_find_worker(mesh->gossip, gv_slice_text(url));
        if (rival == NULL || rival->deleted || !rival->worker->by_operator) {
            gv_worker_records_rename(mesh, at->url, url);
            log_renaming(at->url, url);
        }
    }
    mesh->loopback_workers.followed_version = view->version;
    gv_registry_release(mesh->options.registry, view);
}

/* ---- the registry ---- */

void gv_loopback_workers_complete(const struct gv_mesh *mesh, struct gv_worker *worker)
{
    const struct gv_worker *listed = gv_listed_workers_find(mesh, worker->url);
    struct gv_slice host = gv_url_host(worker->url);
    char url[GV_WORKER_URL_MAX];
    struct gv_addr addr;
    if (listed != NULL && gv_worker_loopback(listed).len > 0) {
        /* The record may be that of a node which lists the engine by its address. */
        worker->is_local = add_label(worker, gv_worker_loopback(listed));
        return;
    }
    if (!gv_worker_loopback_url(worker, url) || gv_host_is_loopback(host)) {
        return;
    }
    worker->is_local = was_added_here(mesh, worker) ||
                       (gv_addr_parse(host, 1, &addr) == GV_OK && gv_source_is_own(&addr));
    /* A file that is the same on all hosts gives the key of all their engines. */
    url[gv_worker_engine_url(url).len] = '\0';
    const struct given *alike = find(mesh, url);
    if (alike != NULL && worker->api_key[0] == '\0') {
        memcpy(worker->api_key, alike->worker.api_key, sizeof worker->api_key);
    }
}

static void complete_again(struct gv_mesh *mesh)
{
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    for (const struct gv_worker *at = view->workers; at < view->workers + view->count; at++) {
        if (gv_worker_loopback(at).len > 0 && !gv_mesh_is_removed(at)) {
            (void)gv_worker_records_add_again(mesh, gv_slice_text(at->url));
        }
    }
    gv_registry_release(mesh->options.registry, view);
}

/* ---- this node's list ---- */

/* DNS and Kubernetes give the same answer on every host, so their addresses are left alone. */
static bool is_of_this_host(const struct gv_mesh *mesh, const struct gv_worker *worker)
{
    return gv_node_hosts_may_differ(mesh) && gv_host_is_loopback(gv_url_host(worker->url)) &&
           (!gv_worker_is_discovered(worker) || gv_worker_discovery(worker) == GV_DISCOVERY_FILE);
}

void gv_loopback_workers_unlist(struct gv_mesh *mesh, const char *url)
{
    struct given *given = gv_map_take(&mesh->loopback_workers.by_url, gv_slice_text(url));
    if (given == NULL) {
        gv_listed_workers_remove(mesh, url);
        return;
    }
    unlist(mesh, given, given->name);
    unlist(mesh, given, given->former);
    gv_mem_free(GV_MEM_GOSSIP, given);
    mesh->loopback_workers.has_change = true;
}

void gv_loopback_workers_list(struct gv_mesh *mesh, const struct gv_worker *worker)
{
    struct given *former = find(mesh, worker->url);
    struct given *given =
        is_of_this_host(mesh, worker)
            ? gv_mem_new(GV_MEM_GOSSIP, sizeof *given + gv_worker_models_bytes(worker))
            : NULL;
    if (given == NULL ||
        gv_map_put(&mesh->loopback_workers.by_url, gv_slice_text(worker->url), given) != GV_OK) {
        gv_mem_free(GV_MEM_GOSSIP, given);
        if (former != NULL) {
            gv_loopback_workers_unlist(mesh, worker->url);
        }
        gv_listed_workers_put(mesh, worker);
        return;
    }
    if (former != NULL) {
        *given = *former;
        gv_mem_free(GV_MEM_GOSSIP, former);
    }
    gv_worker_copy(&given->worker, given->models, worker);
    given->is_changed = true;
    mesh->loopback_workers.has_change = true;
    gv_view_note_loopback_workers(mesh, true);
}

void gv_loopback_workers_readmit(struct gv_mesh *mesh, const char *url)
{
    char named[GV_WORKER_URL_MAX];
    if (mesh->hosts.name[0] != '\0' && gv_host_is_loopback(gv_url_host(url)) &&
        gv_url_with_host(url, gv_slice_text(mesh->hosts.name), named)) {
        gv_overrides_readmit(mesh, named);
    }
}

/* Nothing is listed before the other nodes are known. A node that restarts would otherwise give the
 * whole cluster a worker at the loopback URL. */
bool gv_loopback_workers_follow(struct gv_mesh *mesh, struct gv_now now)
{
    struct gv_loopback_workers *own = &mesh->loopback_workers;
    char former_name[GV_ADDR_TEXT_BYTES];
    struct gv_slice url;
    void *value;
    if (!gv_node_hosts_may_differ(mesh)) {
        return false;
    }
    memcpy(former_name, mesh->hosts.name, sizeof former_name);
    gv_node_hosts_follow(mesh, now);
    if (!mesh->synced) {
        return false;
    }
    if (own->has_change) {
        own->has_change = false;
        find_shared_ports(mesh);
        complete_again(mesh);
    }
    bool is_provisional = own->by_url.count > 0 && !mesh->hosts.has_seen_peer;
    bool has_new_list = is_provisional != own->is_provisional;
    own->is_provisional = is_provisional;
    bool were_under_way = gv_mesh_has_loopback_worker_under_way(mesh);
    bool are_under_way = false;
    for (size_t at = 0; gv_map_next(&own->by_url, &at, &url, &value);) {
        struct given *given = value;
        has_new_list = follow_given(mesh, given) || has_new_list;
        are_under_way = are_under_way || (were_under_way && !has_arrived(mesh, given->name, false));
    }
    gv_view_note_loopback_workers(mesh, are_under_way);
    if (mesh->hosts.name[0] != '\0' &&
        (strcmp(former_name, mesh->hosts.name) != 0 ||
         own->followed_version != gv_registry_version(mesh->options.registry))) {
        follow_added(mesh);
    }
    return has_new_list;
}

void gv_loopback_workers_open(struct gv_mesh *mesh)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&mesh->loopback_workers.by_url, GV_MEM_GOSSIP, GV_WORKER_LIST_MAX, secret);
}

void gv_loopback_workers_free(struct gv_mesh *mesh)
{
    gv_map_deinit_with_values(&mesh->loopback_workers.by_url, GV_MEM_GOSSIP);
}
