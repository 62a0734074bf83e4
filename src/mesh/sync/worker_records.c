/*
 * worker_records.c - workers as records of the mesh, and their way into the registry.
 *
 * A worker record is the only thing that adds a worker to the registry or removes it, whichever
 * node wrote the record. The API key and the source of a worker are not sent to other nodes; this
 * file remembers them by URL, or finds them in this node's list, and adds them when the record
 * arrives.
 *
 * The node that removes a worker also raises its watermark, so that no entry of the worker is live
 * on any node. A worker that is added again starts above that watermark.
 *
 * A worker whose record is deleted stays in the registry as draining until no node has a request
 * there, so that operators see when its engine may be stopped.
 */
#include "grapevine/routing/workers/labels.h"
#include "mesh/mesh_internal.h"

#include <stdio.h>
#include <string.h>

#define LEAVE_MIN_MS                                                                               \
    100 /* by then, requests that chose the worker before its removal are counted */
#define RECORDS_MAX (4 * GV_WORKERS_MAX) /* with those of workers that were removed lately */

/* What this node knows of a worker beside its record in the mesh. */
struct record {
    bool alive;             /* the record is not deleted */
    bool names_models;      /* it has models; else the engine is asked for them */
    bool has_stale_opinion; /* removed, but the others still have this node's opinion of it */
    bool is_saved;          /* saved_workers.c has it */
    bool is_unplaced;       /* alive, but the registry had no room */
    uint64_t leaves_at_ms;  /* removed, and in the registry at least until then; 0: it is not */
    uint64_t removed_at_ms; /* meaningful unless `alive` */
    bool is_ours;           /* the rest is meaningful, and goes before this node's list */
    enum gv_worker_source source;
    char api_key[sizeof((struct gv_worker *)NULL)->api_key];
    const char *node_key; /* borrowed; may be NULL */
};

static struct record *record_of(struct gv_mesh *mesh, struct gv_slice url)
{
    struct record *record = gv_map_find(&mesh->worker_records.by_url, url);
    if (record != NULL) {
        return record;
    }
    record = gv_mem_new(GV_MEM_GOSSIP, sizeof *record);
    if (record != NULL && gv_map_put(&mesh->worker_records.by_url, url, record) != GV_OK) {
        gv_mem_free(GV_MEM_GOSSIP, record);
        record = NULL;
    }
    return record;
}

static_assert((int)MESH__POOL__DECODE == (int)GV_POOL_DECODE, "pools travel as they are");

/* `worker` borrows the models. */
static void read_record(struct gv_worker *worker, struct gv_slice url, const Mesh__Worker *given)
{
    gv_slice_copy_text(url, worker->url, sizeof worker->url);
    worker->by_operator = given->by_operator != 0;
    worker->pool = (enum gv_pool)given->pool;
    worker->models = (const char *const *)given->models;
    worker->model_count = (uint32_t)given->n_models;
    worker->bootstrap_port = given->bootstrap_port;
    worker->priority = given->priority;
    worker->cost = given->cost;
    worker->capacity_tokens = given->capacity_tokens;
    gv_slice_copy_text(gv_slice_text(given->runtime), worker->runtime, sizeof worker->runtime);
    gv_slice_copy_text(gv_slice_text(given->labels), worker->labels, sizeof worker->labels);
    worker->health = (struct gv_worker_health){.timeout_ms = given->health_timeout_ms,
                                               .interval_ms = given->health_interval_ms,
                                               .success_threshold = given->health_successes,
                                               .failure_threshold = given->health_failures,
                                               .drain_settle_ms = given->drain_settle_ms,
                                               .is_off = given->unprobed != 0};
}

static void set_source_and_key(const struct gv_mesh *mesh, const struct record *record,
                               struct gv_worker *worker)
{
    const struct gv_worker *listed = gv_listed_workers_find(mesh, worker->url);
    worker->node_key = mesh->worker_records.default_key;
    if (record->is_ours) {
        worker->source = record->source;
        memcpy(worker->api_key, record->api_key, sizeof worker->api_key);
        /* A worker that was added here without a key gets the same one as at the other nodes. */
        worker->node_key = record->source == GV_SOURCE_API ? worker->node_key : record->node_key;
    } else if (listed != NULL) {
        worker->source = worker->by_operator ? GV_SOURCE_MESH : GV_SOURCE_FLAG;
        memcpy(worker->api_key, listed->api_key, sizeof worker->api_key);
        worker->node_key = listed->node_key != NULL ? worker->node_key : NULL;
    }
    if (worker->by_operator && listed == NULL && !mesh->worker_records.is_key_for_added) {
        worker->node_key = NULL;
    }
}

static void add_worker(struct gv_mesh *mesh, const struct gv_shared_record *from,
                       struct record *record)
{
    struct gv_worker worker = {.state = GV_WORKER_PENDING, .source = GV_SOURCE_MESH};
    read_record(&worker, from->key, from->worker);
    uint32_t beyond = gv_worker_hold(&worker);
    if (beyond > 0) {
        mesh->counters.numbers_beyond += beyond;
        if (gv_mesh_may_log(mesh, "worker.beyond", worker.url)) {
            /* Event: A worker's record from another node has numbers outside their range. They
             * count as not given. */
            gv_log(GV_LOG_WARN, "worker.beyond", GV_STR("worker", worker.url),
                   GV_UINT("numbers", beyond), GV_BYTES("origin", from->origin));
        }
    }
    set_source_and_key(mesh, record, &worker);
    gv_loopback_workers_complete(mesh, &worker);
    if (gv_overrides_has(mesh, GV_KIND_DRAIN, from->key)) {
        worker.state = GV_WORKER_DRAINING;
        memcpy(worker.reason, GV_MESH_REASON_DRAINED, sizeof GV_MESH_REASON_DRAINED);
    }
    /* Fields that the record leaves open keep the values that health checks have found. */
    enum gv_err err = gv_registry_put(mesh->options.registry, &worker);
    bool was_unplaced = record->is_unplaced;
    record->is_unplaced = err != GV_OK;
    mesh->worker_records.is_unsettled |= record->is_unplaced;
    if (err != GV_OK && !was_unplaced) {
        mesh->counters.apply_refused += 1;
        /* Event: A worker of the cluster could not be added at this node, which has too many or
         * lacks memory. */
        gv_log(GV_LOG_ERROR, "worker.unplaced", GV_STR("worker", worker.url), GV_ERR(err));
    } else if (err == GV_OK && (!record->alive || was_unplaced)) {
        /* Event: A worker was added to this node's table. `source` says how it became known. */
        gv_log(GV_LOG_INFO, "worker.added", GV_STR("worker", worker.url),
               GV_STR("pool", gv_pool_name(worker.pool)),
               GV_STR("source", gv_worker_origin_name(&worker)), GV_BYTES("origin", from->origin));
    }
}

bool gv_worker_records_add_again(struct gv_mesh *mesh, struct gv_slice url)
{
    struct record *record = gv_map_find(&mesh->worker_records.by_url, url);
    const struct gv_shared_record *from = gv_gossip_find_worker(mesh->gossip, url);
    if (record == NULL || !record->alive || from == NULL || from->deleted) {
        return false;
    }
    add_worker(mesh, from, record);
    return true;
}

static bool has_requests(struct gv_mesh *mesh, struct gv_slice url)
{
    uint32_t index;
    if (gv_registry_index(mesh->options.registry, url, &index) != GV_OK) {
        return false;
    }
    struct gv_load load = gv_load_get(mesh->options.load, index);
    return load.own_count > 0 || load.remote_count > 0;
}

/* The record of a worker was deleted. One that was not in use goes at once. */
static void begin_leave(struct gv_mesh *mesh, struct gv_slice url, struct record *record)
{
    struct gv_registry *registry = mesh->options.registry;
    struct gv_now now = gv_mesh_now();
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    const struct gv_worker *worker = gv_registry_find(view, url);
    bool was_in_use =
        worker != NULL && (worker->state == GV_WORKER_READY ||
                           worker->state == GV_WORKER_DRAINING || has_requests(mesh, url));
    uint64_t settle_ms = was_in_use ? worker->health.drain_settle_ms : 0;
    gv_registry_release(registry, view);
    enum gv_err err = was_in_use ? gv_registry_set_state(registry, url, GV_WORKER_DRAINING,
                                                         GV_MESH_REASON_REMOVED, now.wall_ms)
                                 : gv_registry_remove(registry, url);
    if (was_in_use || err == GV_ENOMEM) {
        record->leaves_at_ms = now.now_ms + (settle_ms > LEAVE_MIN_MS ? settle_ms : LEAVE_MIN_MS);
        mesh->worker_records.is_unsettled = true;
    }
}

/* The key of a worker from the API is known only at the node where it was given. So when any node
 * splits an engine into its ranks, or joins them, this one passes the key on to the new workers. */
static void inherit_key(const struct gv_mesh *mesh, const struct gv_shared_record *from,
                        struct record *record)
{
    char url[GV_WORKER_URL_MAX], engine[GV_WORKER_URL_MAX], at[GV_WORKER_URL_MAX] = "";
    (void)gv_slice_copy_text(from->key, url, sizeof url);
    (void)gv_slice_copy_text(gv_worker_engine_url(url), engine, sizeof engine);
    bool is_whole = strcmp(url, engine) == 0;
    const struct gv_shared_record *other;
    while ((is_whole || from->worker->is_split) && !record->is_ours &&
           (other = gv_worker_records_next(mesh, engine, at)) != NULL) {
        const struct record *its = gv_map_find(&mesh->worker_records.by_url, other->key);
        if (its != NULL && its->alive && its->is_ours &&
            (other->worker->is_split || strcmp(at, engine) == 0)) {
            record->is_ours = true;
            record->source = its->source;
            memcpy(record->api_key, its->api_key, sizeof record->api_key);
            record->node_key = its->node_key;
        }
    }
}

/* The new tombstone replaces `from`, and comes back to gv_mesh_on_worker(). */
static void remove_again(struct gv_mesh *mesh, const struct gv_shared_record *from)
{
    char url[GV_WORKER_URL_MAX];
    (void)gv_slice_copy_text(from->key, url, sizeof url);
    /* Event: A node that was away for over a day has brought back a worker that an operator had
     * removed meanwhile. The removal holds. */
    gv_log(GV_LOG_INFO, "worker.removed_again", GV_STR("worker", url));
    gv_worker_records_delete(mesh, url, GV_DELETION_ORPHAN);
}

void gv_mesh_on_worker(struct gv_mesh *mesh, const struct gv_shared_record *from)
{
    if ((uint32_t)from->worker->pool >= GV_POOL_COUNT) {
        return;
    }
    if (gv_past_removals_outdate(&mesh->worker_records.past_removals, from)) {
        remove_again(mesh, from);
        return;
    }
    struct record *record = record_of(mesh, from->key);
    if (record == NULL) {
        /* Event: A worker that another node has announced was dropped, because this node has no
         * room for its record. */
        gv_log(GV_LOG_ERROR, "worker.unrecorded", GV_BYTES("worker", from->key));
        return;
    }
    if (record->is_saved || from->worker->by_operator) {
        gv_saved_workers_touch(mesh);
    }
    record->is_saved = from->worker->by_operator;
    if (!from->deleted) {
        if (from->worker->by_operator && !record->alive) {
            inherit_key(mesh, from, record);
        }
        add_worker(mesh, from, record);
        record->alive = true;
        record->leaves_at_ms = 0;
        record->names_models = from->worker->n_models > 0;
        record->has_stale_opinion = false;
        return;
    }
    mesh->listed_workers.has_new_removal |= from->worker->by_operator;
    gv_remote_state_remove_worker(mesh, from->key);
    record->has_stale_opinion = record->alive;
    mesh->worker_records.has_stale_opinions =
        mesh->worker_records.has_stale_opinions || record->alive;
    if (record->alive) {
        begin_leave(mesh, from->key, record);
        /* Event: A worker was deleted in the cluster. It finishes its requests; `worker.removed`
         * follows. */
        gv_log(GV_LOG_INFO, "worker.gone", GV_BYTES("worker", from->key),
               GV_BYTES("origin", from->origin));
    }
    record->alive = false;
    record->is_unplaced = false;
    record->removed_at_ms = gv_mesh_now().now_ms;
    record->is_ours = false;
    memset(record->api_key, 0, sizeof record->api_key);
    record->node_key = NULL;
}

bool gv_worker_records_is_removed(const struct gv_mesh *mesh, struct gv_slice url)
{
    const struct record *record = gv_map_find(&mesh->worker_records.by_url, url);
    return record != NULL && !record->alive;
}

void gv_worker_records_withdraw_opinions(struct gv_mesh *mesh)
{
    struct gv_worker_records *records = &mesh->worker_records;
    struct gv_slice url;
    void *value;
    for (size_t at = 0;
         records->has_stale_opinions && gv_map_next(&records->by_url, &at, &url, &value);) {
        struct record *record = value;
        if (record->has_stale_opinion) {
            struct gv_node_record none = {.kind = GV_KIND_HEALTH, .key = url};
            gv_gossip_put_own(mesh->gossip, &none, gv_mesh_now());
            none.kind = GV_KIND_ENGINE_DIGEST;
            gv_gossip_put_own(mesh->gossip, &none, gv_mesh_now());
            record->has_stale_opinion = false;
        }
    }
    records->has_stale_opinions = false;
}

void gv_worker_records_expire(struct gv_mesh *mesh, uint64_t now_ms, uint64_t after_ms)
{
    struct gv_map *by_url = &mesh->worker_records.by_url;
    struct gv_slice url;
    void *value;
    for (size_t at = 0; gv_map_next(by_url, &at, &url, &value);) {
        const struct record *record = value;
        bool is_needed = record->alive || record->leaves_at_ms != 0;
        if (!is_needed && now_ms >= record->removed_at_ms + after_ms) {
            gv_mem_free(GV_MEM_GOSSIP, gv_map_take(by_url, url));
        }
    }
    gv_map_shrink(by_url);
}

static void forget_index(struct gv_mesh *mesh, uint32_t index)
{
    struct gv_operation watermark;
    gv_tries_forget(mesh->options.tries, "*", index, GV_WATERMARK_REMOVED, gv_clock_wall_ms(),
                    &watermark);
    if (mesh->enabled) {
        gv_publish_operation(mesh, &watermark);
    }
}

void gv_worker_records_forget(struct gv_mesh *mesh, const char *url)
{
    uint32_t index;
    if (gv_registry_index(mesh->options.registry, gv_slice_text(url), &index) != GV_OK) {
        return;
    }
    forget_index(mesh, index);
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(url));
    for (uint32_t i = 0; worker != NULL && i < worker->rank_count; i++) {
        forget_index(mesh, worker->ranks[i].index);
    }
    gv_registry_release(mesh->options.registry, view);
}

/* Does the worker only name what this node has learned from its engine, though its record names no
 * model? Then the new record must not either: a copy would be out of date when the engine gets
 * other models. */
static bool is_learned_from_engine(struct gv_mesh *mesh, const struct gv_worker *worker,
                                   const struct record *record)
{
    if (!record->alive || record->names_models || worker->model_count == 0) {
        return false;
    }
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_worker *known = gv_registry_find(view, gv_slice_text(worker->url));
    bool is_same = known != NULL && known->model_count == worker->model_count;
    for (uint32_t i = 0; is_same && i < known->model_count; i++) {
        is_same = strcmp(known->models[i], worker->models[i]) == 0;
    }
    gv_registry_release(mesh->options.registry, view);
    return is_same;
}

static bool put_record(struct gv_mesh *mesh, const struct gv_shared_record *record)
{
    enum gv_err err = gv_gossip_put_shared(mesh->gossip, record, gv_mesh_now());
    if (err != GV_OK) {
        mesh->counters.apply_refused += 1;
        /* Event: The addition, change or deletion of a worker could not be recorded for the
         * cluster. */
        gv_log(GV_LOG_ERROR, "worker.unwritten", GV_BYTES("worker", record->key),
               GV_FLAG("deleted", record->deleted), GV_ERR(err));
    }
    return err == GV_OK;
}

static void write_record(struct gv_mesh *mesh, const struct gv_worker *worker, bool is_learned,
                         uint32_t listed_as)
{
    Mesh__Worker value = MESH__WORKER__INIT;
    value.by_operator = worker->by_operator;
    value.listed_as = listed_as;
    const struct gv_shared_record *own =
        gv_gossip_find_worker(mesh->gossip, gv_slice_text(worker->url));
    value.is_split = own != NULL && !own->deleted && own->worker->is_split;
    value.pool = (Mesh__Pool)worker->pool;
    value.models = (char **)(uintptr_t)worker->models; /* it is only read */
    value.n_models = is_learned ? 0 : worker->model_count;
    value.bootstrap_port = worker->bootstrap_port;
    value.priority = worker->priority;
    value.cost = worker->cost;
    value.capacity_tokens = worker->capacity_tokens;
    value.runtime = gv_record_text(worker->runtime);
    value.labels = gv_record_text(worker->labels);
    value.health_timeout_ms = worker->health.timeout_ms;
    value.health_interval_ms = worker->health.interval_ms;
    value.health_successes = worker->health.success_threshold;
    value.health_failures = worker->health.failure_threshold;
    value.drain_settle_ms = worker->health.drain_settle_ms;
    value.unprobed = worker->health.is_off;
    struct gv_shared_record record = {
        .kind = GV_KIND_WORKER, .key = gv_slice_text(worker->url), .worker = &value};
    (void)put_record(mesh, &record);
}

static void keep_key(struct record *record, const struct gv_worker *worker)
{
    record->is_ours = true;
    record->source = worker->source;
    memcpy(record->api_key, worker->api_key, sizeof record->api_key);
    record->node_key = worker->node_key;
}

void gv_worker_records_put(struct gv_mesh *mesh, const struct gv_worker *given)
{
    struct gv_worker worker = *given;
    struct gv_slice url = gv_slice_text(worker.url);
    bool was_removed = gv_worker_records_is_removed(mesh, url);
    struct record *record = record_of(mesh, url);
    if (record == NULL) {
        /* Event: A worker could not be added, because this node has no room for its record. */
        gv_log(GV_LOG_ERROR, "worker.refused", GV_STR("worker", worker.url), GV_ERR(GV_EFULL));
        return;
    }
    if (worker.source == GV_SOURCE_API) {
        worker.by_operator = true;
        gv_overrides_readmit(mesh, worker.url);
        if (!record->alive) { /* a drain may have outlasted its removal */
            gv_overrides_set(mesh, GV_KIND_DRAIN, url, false);
        }
    } else if (!record->alive && !worker.by_operator && !gv_worker_is_discovered(&worker) &&
               gv_overrides_keeps_out(mesh, worker.url)) {
        return;
    }
    keep_key(record, &worker);
    if (was_removed) {
        gv_worker_records_forget(mesh, worker.url);
    }
    const struct gv_shared_record *former = gv_gossip_find_worker(mesh->gossip, url);
    write_record(mesh, &worker, is_learned_from_engine(mesh, &worker, record),
                 former != NULL && !worker.by_operator ? former->worker->listed_as : 0);
}

void gv_worker_records_write_listed(struct gv_mesh *mesh, const struct gv_worker *worker,
                                    uint32_t description)
{
    if (gv_worker_records_is_removed(mesh, gv_slice_text(worker->url))) {
        gv_worker_records_forget(mesh, worker->url);
    }
    write_record(mesh, worker, false, description);
}

bool gv_worker_records_copy(struct gv_mesh *mesh, const char *from, const char *url, bool is_split)
{
    if (gv_worker_records_is_removed(mesh, gv_slice_text(url))) {
        gv_worker_records_forget(mesh, url);
    }
    const struct gv_shared_record *known = gv_gossip_find_worker(mesh->gossip, gv_slice_text(from));
    GV_ASSERT(known != NULL && !known->deleted);
    Mesh__Worker value = *known->worker;
    value.is_split = is_split;
    return put_record(mesh, &(struct gv_shared_record){.kind = GV_KIND_WORKER,
                                                       .key = gv_slice_text(url),
                                                       .worker = &value});
}

void gv_worker_records_delete(struct gv_mesh *mesh, const char *url, enum gv_deletion deletion)
{
    const struct gv_shared_record *known = gv_gossip_find_worker(mesh->gossip, gv_slice_text(url));
    if (known == NULL || known->deleted) {
        return;
    }
    Mesh__Worker rest = MESH__WORKER__INIT;
    rest.by_operator = (known->worker->by_operator && deletion != GV_DELETION_RENAMED) ||
                       deletion == GV_DELETION_BY_OPERATOR;
    rest.pool = known->worker->pool;
    struct gv_shared_record tombstone = {
        .kind = GV_KIND_WORKER, .key = gv_slice_text(url), .deleted = true, .worker = &rest};
    if (put_record(mesh, &tombstone) && deletion != GV_DELETION_ORPHAN) {
        gv_worker_records_forget(mesh, url);
        gv_overrides_set(mesh, GV_KIND_DRAIN, gv_slice_text(url), false);
    }
}

void gv_worker_records_rename(struct gv_mesh *mesh, const char *former, const char *url)
{
    const struct gv_shared_record *known =
        gv_gossip_find_worker(mesh->gossip, gv_slice_text(former));
    const struct record *from = gv_map_find(&mesh->worker_records.by_url, gv_slice_text(former));
    if (known == NULL || known->deleted || from == NULL) {
        return;
    }
    struct gv_worker worker = {.source = GV_SOURCE_API,
                               .node_key = from->is_ours ? from->node_key
                                                         : mesh->worker_records.default_key};
    read_record(&worker, gv_slice_text(url), known->worker);
    memcpy(worker.api_key, from->api_key, sizeof worker.api_key);
    bool is_drained = gv_overrides_has(mesh, GV_KIND_DRAIN, gv_slice_text(former));
    gv_worker_records_put(mesh, &worker);
    gv_overrides_set(mesh, GV_KIND_DRAIN, gv_slice_text(url), is_drained);
    if (gv_gossip_find_engine(mesh->gossip, gv_slice_text(url)) != NULL) {
        gv_worker_records_delete(mesh, former, GV_DELETION_RENAMED);
    }
}

const struct gv_shared_record *
gv_worker_records_next(const struct gv_mesh *mesh, const char *engine, char url[GV_WORKER_URL_MAX])
{
    const struct gv_shared_record *from =
        url[0] == '\0' ? gv_gossip_find_worker(mesh->gossip, gv_slice_text(engine)) : NULL;
    if (from == NULL) {
        from = gv_gossip_next_rank(mesh->gossip, gv_slice_text(engine), gv_slice_text(url));
    }
    if (from != NULL) {
        gv_slice_copy_text(from->key, url, GV_WORKER_URL_MAX);
    }
    return from;
}

/* A worker that other nodes still list keeps the key that it had here. */
void gv_worker_records_relist(struct gv_mesh *mesh, const char *url, const struct gv_worker *former)
{
    char at[GV_WORKER_URL_MAX] = "";
    while (gv_worker_records_next(mesh, url, at) != NULL) {
        struct record *record = gv_map_find(&mesh->worker_records.by_url, gv_slice_text(at));
        if (record == NULL || !record->alive ||
            (record->is_ours && record->source == GV_SOURCE_API)) {
            continue;
        }
        if (former == NULL) {
            record->is_ours = false;
        } else if (!record->is_ours) {
            keep_key(record, former);
            record->node_key = former->node_key != NULL ? mesh->worker_records.default_key : NULL;
        }
        record->source = GV_SOURCE_MESH;
        (void)gv_worker_records_add_again(mesh, gv_slice_text(at));
    }
}

void gv_worker_records_set_key(struct gv_mesh *mesh, const char *key, bool is_for_added)
{
    struct gv_worker_records *records = &mesh->worker_records;
    struct gv_slice url;
    void *value;
    records->default_key = key;
    records->is_key_for_added = is_for_added;
    for (size_t at = 0; gv_map_next(&records->by_url, &at, &url, &value);) {
        struct record *record = value;
        record->node_key = record->node_key != NULL ? key : NULL;
        (void)gv_worker_records_add_again(mesh, url);
    }
}

void gv_worker_records_settle(struct gv_mesh *mesh, uint64_t now_ms)
{
    struct gv_worker_records *records = &mesh->worker_records;
    struct gv_slice url;
    void *value;
    bool has_work = records->is_unsettled;
    records->is_unsettled = false;
    for (size_t at = 0; has_work && gv_map_next(&records->by_url, &at, &url, &value);) {
        struct record *record = value;
        if (record->is_unplaced) {
            (void)gv_worker_records_add_again(mesh, url);
        } else if (record->leaves_at_ms != 0 && now_ms >= record->leaves_at_ms &&
                   !has_requests(mesh, url) &&
                   gv_registry_remove(mesh->options.registry, url) != GV_ENOMEM) {
            record->leaves_at_ms = 0;
            /* Event: A deleted worker has no requests any more, and has left this node's table. */
            gv_log(GV_LOG_INFO, "worker.removed", GV_BYTES("worker", url), GV_FLAG("quiet", true));
        }
        records->is_unsettled |= record->leaves_at_ms != 0;
    }
}

/* ---- start and end ---- */

const char *gv_worker_records_own_key(const struct gv_mesh *mesh, struct gv_slice url)
{
    const struct record *record = gv_map_find(&mesh->worker_records.by_url, url);
    return record != NULL && record->is_ours && record->source == GV_SOURCE_API ? record->api_key
                                                                                : NULL;
}

enum gv_err gv_worker_records_restore(struct gv_mesh *mesh, const struct gv_shared_record *saved,
                                      const char *api_key)
{
    struct record *record = api_key != NULL ? record_of(mesh, saved->key) : NULL;
    if (record != NULL) {
        record->is_ours = true;
        record->source = GV_SOURCE_API;
        gv_slice_copy_text(gv_slice_text(api_key), record->api_key, sizeof record->api_key);
    }
    return gv_gossip_restore_shared(mesh->gossip, saved, gv_mesh_now());
}

void gv_worker_records_open(struct gv_mesh *mesh)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&mesh->worker_records.by_url, GV_MEM_GOSSIP, RECORDS_MAX, secret);
    gv_past_removals_init(&mesh->worker_records.past_removals);
    if (mesh->options.config != NULL) {
        gv_worker_records_set_key(mesh, gv_config_worker_key(mesh->options.config),
                                  gv_config_added_workers_get_key(mesh->options.config));
    }
}

void gv_worker_records_free(struct gv_mesh *mesh)
{
    gv_map_deinit_with_values(&mesh->worker_records.by_url, GV_MEM_GOSSIP);
    gv_past_removals_deinit(&mesh->worker_records.past_removals);
}
