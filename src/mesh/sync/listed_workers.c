/*
 * listed_workers.c - the workers that this node's flags and service discovery name.
 *
 * The engine gets only their URLs and a hash of each, and decides when a record is written or
 * deleted (gossip/worker_lists.h). This file keeps the whole descriptions and does the writing.
 *
 * A worker of the flags that an operator has removed is kept here, but left out of the engine's
 * list for as long as that override holds.
 */
#include "grapevine/routing/workers/labels.h"
#include "mesh/mesh_internal.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#define OWNERS_PAUSE_MS 1000 /* between two looks at the owners of all workers */

struct listed {
    struct gv_worker worker;
    uint32_t description;
    uint64_t since_wall_ms;
    bool is_left_out;     /* of the engine's list */
    const char *models[]; /* the names of its models, followed by their texts */
};

static struct listed *find(const struct gv_mesh *mesh, struct gv_slice url)
{
    return gv_map_find(&mesh->listed_workers.by_url, url);
}

const struct gv_worker *gv_listed_workers_find(const struct gv_mesh *mesh, const char *url)
{
    const struct listed *listed = find(mesh, gv_slice_text(url));
    listed = listed != NULL ? listed : find(mesh, gv_worker_engine_url(url));
    return listed != NULL ? &listed->worker : NULL;
}

bool gv_listed_workers_is_configured(const struct gv_mesh *mesh, const char *url)
{
    const struct gv_worker *worker = gv_listed_workers_find(mesh, url);
    return worker != NULL && !gv_worker_is_discovered(worker);
}

/* ---- the list ---- */

static uint64_t hash_on(uint64_t hash, const char *text)
{
    const uint64_t secret[2] = {hash, 0};
    return gv_siphash(secret, gv_slice_text(text));
}

/* A hash of all that goes into the record. The key is no part of it. */
static uint32_t describe(const struct gv_worker *worker)
{
    const struct gv_worker_health *health = &worker->health;
    char numbers[160];
    (void)snprintf(numbers, sizeof numbers, "%d %d %d %a %u %u %u %u %u %d", (int)worker->pool,
                   worker->bootstrap_port, worker->priority, worker->cost, health->timeout_ms,
                   health->interval_ms, health->success_threshold, health->failure_threshold,
                   health->drain_settle_ms, (int)health->is_off);
    uint64_t hash = hash_on(hash_on(hash_on(0, numbers), worker->runtime), worker->labels);
    for (uint32_t i = 0; i < worker->model_count; i++) {
        hash = hash_on(hash, worker->models[i]);
    }
    return (uint32_t)(hash % UINT32_MAX) + 1;
}

static void log_unlisted(struct gv_mesh *mesh, const char *url, enum gv_err err)
{
    mesh->counters.apply_refused += 1;
    if (gv_mesh_may_log(mesh, "worker.not_listed", "")) {
        /* Event: A worker of the options or of discovery could not be put on this node's list,
         * which may be full. */
        gv_log(GV_LOG_ERROR, "worker.not_listed", GV_STR("worker", url), GV_ERR(err),
               GV_UINT("max_workers", GV_WORKER_LIST_MAX));
    }
}

static void tell_engine(struct gv_mesh *mesh, struct listed *listed)
{
    const char *url = listed->worker.url;
    listed->is_left_out =
        !gv_worker_is_discovered(&listed->worker) && gv_overrides_keeps_out(mesh, url);
    if (listed->is_left_out) {
        gv_gossip_unlist_worker(mesh->gossip, gv_slice_text(url));
        return;
    }
    enum gv_err err = gv_gossip_list_worker(mesh->gossip, gv_slice_text(url), listed->description);
    if (err != GV_OK) {
        log_unlisted(mesh, url, err);
    }
}

void gv_listed_workers_put(struct gv_mesh *mesh, const struct gv_worker *worker)
{
    struct gv_slice url = gv_slice_text(worker->url);
    struct listed *former = find(mesh, url);
    struct listed *listed =
        gv_mem_new(GV_MEM_GOSSIP, sizeof *listed + gv_worker_models_bytes(worker));
    enum gv_err err =
        listed == NULL ? GV_ENOMEM : gv_map_put(&mesh->listed_workers.by_url, url, listed);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_GOSSIP, listed);
        log_unlisted(mesh, worker->url, err);
        return;
    }
    gv_mem_free(GV_MEM_GOSSIP, former);
    gv_worker_copy(&listed->worker, listed->models, worker);
    listed->description = describe(worker);
    listed->since_wall_ms = gv_clock_wall_ms();
    tell_engine(mesh, listed);
    gv_worker_records_relist(mesh, worker->url, NULL);
}

void gv_listed_workers_remove(struct gv_mesh *mesh, const char *url)
{
    struct listed *listed = gv_map_take(&mesh->listed_workers.by_url, gv_slice_text(url));
    if (listed != NULL) {
        gv_gossip_unlist_worker(mesh->gossip, gv_slice_text(url));
        gv_worker_records_relist(mesh, url, &listed->worker);
        gv_mem_free(GV_MEM_GOSSIP, listed);
    }
}

/* A list whose names may yet change says that it is incomplete. A seed that restarts is alone at
 * first, and the others would take its list for a withdrawal of the worker that they know. */
static void publish(struct gv_mesh *mesh)
{
    gv_gossip_publish_list(mesh->gossip, mesh->loopback_workers.is_provisional
                                             ? GV_DISCOVERY_ALL
                                             : mesh->listed_workers.silent_sources);
}

void gv_listed_workers_publish(struct gv_mesh *mesh, uint32_t silent_sources)
{
    mesh->listed_workers.silent_sources = silent_sources;
    gv_map_shrink(&mesh->listed_workers.by_url);
    publish(mesh);
    gv_listed_workers_reconcile(mesh, gv_mesh_now());
}

/* ---- removals by operators ---- */

/* The node that removes a worker sets the override only if it knows that flags name the worker. */
static bool lacks_override(const struct gv_mesh *mesh, const struct listed *listed)
{
    struct gv_slice url = gv_slice_text(listed->worker.url);
    const struct gv_shared_record *record = gv_gossip_find_worker(mesh->gossip, url);
    return !listed->is_left_out && record != NULL && record->deleted &&
           record->worker->by_operator && record->version_ms > listed->since_wall_ms &&
           gv_gossip_find_engine(mesh->gossip, url) == NULL;
}

static void follow_removals(struct gv_mesh *mesh)
{
    struct gv_listed_workers *own = &mesh->listed_workers;
    struct gv_slice url;
    void *value;
    for (size_t at = 0; gv_map_next(&own->by_url, &at, &url, &value);) {
        struct listed *listed = value;
        if (gv_worker_is_discovered(&listed->worker)) {
            continue;
        }
        if (lacks_override(mesh, listed)) {
            gv_overrides_set(mesh, GV_KIND_REMOVAL, url, true);
        }
        gv_worker_actions_enforce_removal(mesh, listed->worker.url);
        if (gv_overrides_is_removed(mesh, listed->worker.url) != listed->is_left_out) {
            listed->since_wall_ms = gv_clock_wall_ms();
            tell_engine(mesh, listed);
            publish(mesh);
        }
    }
    own->has_new_removal = false;
}

/* ---- the owner label, which names a node that lists a discovered worker ---- */

bool gv_listed_workers_set_label(char labels[GV_WORKER_LABELS_MAX], const char *name,
                                 const char *value)
{
    char text[GV_WORKER_LABELS_MAX];
    json_t *object = json_loads(labels[0] != '\0' ? labels : "{}", 0, NULL);
    size_t len = json_object_set_new(object, name, json_string(value)) == 0
                     ? json_dumpb(object, text, sizeof text, JSON_COMPACT | JSON_SORT_KEYS)
                     : 0;
    json_decref(object);
    return len > 0 && len < sizeof text &&
           gv_slice_copy_text(gv_slice_of(text, len), labels, GV_WORKER_LABELS_MAX);
}

/* The first of the nodes that list the worker takes it over from an owner that does not. */
static void take_over(struct gv_mesh *mesh, const struct gv_worker *worker, struct gv_now now)
{
    struct gv_slice url = gv_slice_text(worker->url);
    struct gv_slice owner = gv_worker_label(worker, GV_LABEL_OWNER);
    char node[1][GV_NODE_NAME_MAX];
    (void)gv_slice_copy_text(owner, node[0], sizeof node[0]);
    if (owner.len == 0 || worker->by_operator || gv_gossip_may_list(mesh->gossip, node[0], url) ||
        gv_mesh_listers(mesh, worker->url, node, 1) == 0 || strcmp(node[0], mesh->node) != 0) {
        return;
    }
    const struct gv_shared_record *known = gv_gossip_find_worker(mesh->gossip, url);
    char labels[GV_WORKER_LABELS_MAX];
    memcpy(labels, worker->labels, sizeof labels);
    if (known != NULL && !known->deleted &&
        gv_listed_workers_set_label(labels, GV_LABEL_OWNER, mesh->node)) {
        Mesh__Worker owned = *known->worker;
        struct gv_shared_record record = {.kind = GV_KIND_WORKER, .key = url, .worker = &owned};
        owned.labels = labels;
        mesh->counters.apply_refused += gv_gossip_put_shared(mesh->gossip, &record, now) != GV_OK;
    }
}

static void look_at_owners(struct gv_mesh *mesh, struct gv_now now)
{
    struct gv_listed_workers *own = &mesh->listed_workers;
    if (!own->has_new_list || !mesh->synced || now.now_ms < own->owners_at_ms) {
        return;
    }
    own->has_new_list = false;
    own->owners_at_ms = now.now_ms + OWNERS_PAUSE_MS;
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    for (uint32_t i = 0; i < view->count; i++) {
        take_over(mesh, &view->workers[i], now);
    }
    gv_registry_release(mesh->options.registry, view);
}

/* ---- what the reconciler asks for ---- */

/* An engine that its ranks have replaced is described anew in their records. A record of the engine
 * would reach them only through a health check, which fails if the engine is down. false: it has a
 * record itself, or no ranks. */
static bool write_ranks(struct gv_mesh *mesh, const struct gv_worker *engine, uint32_t description)
{
    const struct gv_shared_record *record =
        gv_gossip_find_engine(mesh->gossip, gv_slice_text(engine->url));
    if (record == NULL || gv_slice_is(record->key, engine->url)) {
        return false;
    }
    struct gv_worker rank = *engine;
    while (record != NULL) {
        (void)gv_slice_copy_text(record->key, rank.url, sizeof rank.url);
        if (!record->deleted && !record->worker->by_operator) {
            gv_worker_records_write_listed(mesh, &rank, description);
        }
        record =
            gv_gossip_next_rank(mesh->gossip, gv_slice_text(engine->url), gv_slice_text(rank.url));
    }
    return true;
}

static void write_listed(void *owner, const char *url)
{
    struct gv_mesh *mesh = owner;
    const struct listed *listed = find(mesh, gv_slice_text(url));
    struct gv_worker worker = listed->worker;
    if (gv_worker_is_discovered(&worker)) {
        (void)gv_listed_workers_set_label(worker.labels, GV_LABEL_OWNER, mesh->node);
    }
    if (!write_ranks(mesh, &worker, listed->description)) {
        gv_worker_records_write_listed(mesh, &worker, listed->description);
    }
}

/* After a restart a node does not know what its silent source would list. The workers from such a
 * source stay for as long as they pass their health checks. */
static bool awaits_source(struct gv_mesh *mesh, const char *url, uint32_t silent_sources)
{
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(url));
    bool awaits = worker != NULL && worker->state != GV_WORKER_NOT_READY &&
                  (silent_sources & (1U << gv_worker_discovery(worker))) != 0;
    gv_registry_release(mesh->options.registry, view);
    return awaits;
}

static void remove_unlisted(void *owner, const char *url, bool is_orphan, uint32_t silent_sources)
{
    struct gv_mesh *mesh = owner;
    if (is_orphan && awaits_source(mesh, url, silent_sources)) {
        return;
    }
    /* Event: A worker is removed because no node lists it any more. It is a warning if the nodes
     * that listed it are gone. */
    gv_log(is_orphan ? GV_LOG_WARN : GV_LOG_INFO, "worker.unlisted", GV_STR("worker", url),
           GV_STR("why", is_orphan ? "no node has listed it for --discovery-settle-secs"
                                   : "the last node has taken it off its list"));
    gv_worker_records_delete(mesh, url, is_orphan ? GV_DELETION_ORPHAN : GV_DELETION_PLAIN);
}

void gv_listed_workers_reconcile(struct gv_mesh *mesh, struct gv_now now)
{
    const struct gv_reconciler_actions actions = {.owner = mesh,
                                                  .settle_ms =
                                                      mesh->options.config->discovery_settle_ms,
                                                  .write = write_listed,
                                                  .remove = remove_unlisted};
    if (gv_loopback_workers_follow(mesh, now)) {
        publish(mesh);
    }
    if (mesh->listed_workers.has_new_removal) {
        follow_removals(mesh);
    }
    gv_gossip_reconcile(mesh->gossip, &actions, now);
    look_at_owners(mesh, now);
}

/* ---- start and end ---- */

void gv_listed_workers_open(struct gv_mesh *mesh)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&mesh->listed_workers.by_url, GV_MEM_GOSSIP, GV_WORKER_LIST_MAX, secret);
    mesh->listed_workers.silent_sources = GV_DISCOVERY_ALL;
}

void gv_listed_workers_free(struct gv_mesh *mesh)
{
    gv_map_deinit_with_values(&mesh->listed_workers.by_url, GV_MEM_GOSSIP);
}
