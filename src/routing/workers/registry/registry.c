/*
 * registry.c - the workers that this node knows: changes under a lock, and views for readers.
 *
 * worker_table.h has the workers, snapshot.h makes the views and view.c searches them,
 * worker_indexes.h assigns the indexes, model_list.h has the names of models, and rank_list.h the
 * ranks.
 */
#include "grapevine/routing/workers/registry.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/workers/departed_models.h"
#include "routing/workers/registry/model_list.h"
#include "routing/workers/registry/rank_list.h"
#include "routing/workers/registry/snapshot.h"
#include "routing/workers/registry/worker_indexes.h"
#include <stdatomic.h>

struct gv_registry {
    struct gv_mutex lock;         /* guards everything except `version` and `departed` */
    struct gv_mutex reclaim_lock; /* see gv_registry_begin_reclaim(); taken before `lock` */
    struct gv_worker_table table;
    struct gv_registry_snapshots snapshots;
    struct gv_worker_indexes indexes;
    struct gv_list watches;
    _Atomic uint64_t version;
    struct gv_departed_models *departed; /* owned; updated before a view loses a model */
};

enum gv_err gv_registry_new(struct gv_registry **registry)
{
    struct gv_registry *made = gv_mem_new(GV_MEM_REGISTRY, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->departed = gv_departed_models_new();
    enum gv_err err = made->departed != NULL ? gv_snapshots_init(&made->snapshots) : GV_ENOMEM;
    if (err != GV_OK) {
        gv_departed_models_free(made->departed);
        gv_mem_free(GV_MEM_REGISTRY, made);
        return err;
    }
    gv_worker_table_init(&made->table);
    atomic_store(&made->version, made->table.head.version);
    gv_mutex_init(&made->lock);
    gv_mutex_init(&made->reclaim_lock);
    gv_list_init(&made->watches);
    gv_worker_indexes_init(&made->indexes);
    *registry = made;
    return GV_OK;
}

void gv_registry_free(struct gv_registry *registry)
{
    if (registry == NULL) {
        return;
    }
    gv_departed_models_free(registry->departed);
    gv_snapshots_deinit(&registry->snapshots);
    gv_worker_table_deinit(&registry->table);
    gv_worker_indexes_deinit(&registry->indexes);
    gv_mutex_deinit(&registry->reclaim_lock);
    gv_mutex_deinit(&registry->lock);
    gv_mem_free(GV_MEM_REGISTRY, registry);
}

/* ---- readers ---- */

void gv_registry_watch(struct gv_registry *registry, struct gv_registry_watch *watch)
{
    gv_mutex_lock(&registry->lock);
    gv_list_init(&watch->link);
    gv_list_add(&registry->watches, &watch->link);
    gv_mutex_unlock(&registry->lock);
}

void gv_registry_unwatch(struct gv_registry *registry, struct gv_registry_watch *watch)
{
    gv_mutex_lock(&registry->lock);
    gv_list_remove(&watch->link);
    gv_mutex_unlock(&registry->lock);
}

const struct gv_registry_view *gv_registry_acquire(struct gv_registry *registry)
{
    gv_mutex_lock(&registry->lock);
    struct gv_registry_snapshot *current =
        gv_snapshots_acquire(&registry->snapshots, &registry->table);
    gv_mutex_unlock(&registry->lock);
    return &current->view;
}

void gv_registry_release(struct gv_registry *registry, const struct gv_registry_view *view)
{
    gv_mutex_lock(&registry->lock);
    gv_snapshots_release(&registry->snapshots, (struct gv_registry_snapshot *)(uintptr_t)view);
    gv_mutex_unlock(&registry->lock);
}

uint64_t gv_registry_version(const struct gv_registry *registry)
{
    return atomic_load(&registry->version);
}

void gv_registry_trim(struct gv_registry *registry)
{
    gv_mutex_lock(&registry->lock);
    gv_snapshots_trim(&registry->snapshots, registry->table.head.version);
    gv_mutex_unlock(&registry->lock);
}

uint64_t gv_registry_copy_count(struct gv_registry *registry)
{
    gv_mutex_lock(&registry->lock);
    uint64_t count = registry->snapshots.copy_count;
    gv_mutex_unlock(&registry->lock);
    return count;
}

/* ---- indexes ---- */

enum gv_err gv_registry_index(struct gv_registry *registry, struct gv_slice url, uint32_t *index)
{
    if (url.len == 0 || url.len >= GV_WORKER_URL_MAX) {
        return GV_ETOOBIG;
    }
    gv_mutex_lock(&registry->lock);
    enum gv_err err = gv_worker_indexes_get(&registry->indexes, url, index);
    gv_mutex_unlock(&registry->lock);
    return err;
}

enum gv_err gv_registry_make_room(struct gv_registry *registry, const struct gv_worker *worker)
{
    struct gv_worker indexed = *worker;
    gv_mutex_lock(&registry->lock);
    enum gv_err err = gv_worker_indexes_set(&registry->indexes, &indexed);
    gv_mutex_unlock(&registry->lock);
    return err;
}

bool gv_registry_url(struct gv_registry *registry, uint32_t index, char url[GV_WORKER_URL_MAX])
{
    gv_mutex_lock(&registry->lock);
    const char *known = gv_worker_indexes_url(&registry->indexes, index);
    if (known != NULL) {
        gv_slice_copy_text(gv_slice_text(known), url, GV_WORKER_URL_MAX);
    }
    gv_mutex_unlock(&registry->lock);
    return known != NULL;
}

uint32_t gv_registry_index_end(struct gv_registry *registry)
{
    gv_mutex_lock(&registry->lock);
    uint32_t end = registry->indexes.end;
    gv_mutex_unlock(&registry->lock);
    return end;
}

bool gv_registry_free_index(struct gv_registry *registry, uint32_t index)
{
    gv_mutex_lock(&registry->lock);
    const char *url = gv_worker_indexes_url(&registry->indexes, index);
    bool is_idle = url != NULL && !gv_worker_table_uses(&registry->table, url, index);
    if (is_idle) {
        gv_worker_indexes_remove(&registry->indexes, index);
    }
    gv_mutex_unlock(&registry->lock);
    return is_idle;
}

void gv_registry_begin_reclaim(struct gv_registry *registry)
{
    gv_mutex_lock(&registry->reclaim_lock);
}

void gv_registry_end_reclaim(struct gv_registry *registry)
{
    gv_mutex_unlock(&registry->reclaim_lock);
}

/* ---- departed models ---- */

struct gv_departed_models *gv_registry_departed_models(struct gv_registry *registry)
{
    return registry->departed;
}

/* Record the models of a worker that is removed or registered anew. The first is the base model and
 * the others are its adapters, so the first is added last and is the last to be forgotten. */
static void note_departure(struct gv_registry *registry, const struct gv_worker *worker)
{
    for (uint32_t i = worker->model_count; i-- > 0;) {
        gv_departed_models_add(registry->departed, worker->pool, gv_slice_text(worker->models[i]));
    }
}

/* The engine of `old` lists other models now. If its base model is among them, it has unloaded the
 * missing ones on purpose; otherwise another engine has taken its place. */
static void note_new_models(struct gv_registry *registry, const struct gv_worker *old,
                            const struct gv_model_list *models)
{
    struct gv_worker now = {.model_count = 0};
    gv_model_list_set(&now, models);
    if (old->model_count > 0 &&
        (now.model_count == 0 || !gv_worker_serves(&now, gv_slice_text(old->models[0])))) {
        note_departure(registry, old);
        return;
    }
    for (uint32_t i = 1; i < old->model_count; i++) {
        if (!gv_worker_serves(&now, gv_slice_text(old->models[i]))) {
            gv_departed_models_remove(registry->departed, old->pool, gv_slice_text(old->models[i]));
        }
    }
}

/* ---- changes ---- */

/* Count a worker that is ready, or (`sign` is -1) do so no more. */
static void count_ready(struct gv_registry *registry, const struct gv_worker *worker, int sign)
{
    if (worker->state == GV_WORKER_READY) {
        registry->table.head.ready_count[worker->pool] += (uint32_t)sign;
    }
}

static void add_model_bits(struct gv_registry *registry, const struct gv_worker *worker)
{
    uint64_t *bits = &registry->table.head.model_bits[worker->pool];
    for (uint32_t i = 0; i < worker->model_count; i++) {
        *bits |= gv_registry_model_bit(worker->model_hashes[i]);
    }
}

/* Begin a change that adds no worker. The lock is held. */
static enum gv_err begin(struct gv_registry *registry)
{
    return gv_snapshots_reserve(&registry->snapshots, registry->table.head.count);
}

/* Begin to change the worker at `url`. The lock is held. */
static enum gv_err begin_change(struct gv_registry *registry, struct gv_slice url,
                                struct gv_worker **worker)
{
    *worker = gv_worker_table_find(&registry->table, url);
    enum gv_err err = *worker != NULL ? begin(registry) : GV_ENOTFOUND;
    if (err == GV_OK) {
        gv_worker_table_touch(&registry->table, *worker);
    }
    return err;
}

/* End a change. The lock is held. */
static void publish(struct gv_registry *registry)
{
    registry->table.head.version += 1;
    /* A loop enables its watch and then reads the version, while this thread does the reverse. Only
     * sequential consistency ensures that one of them sees what the other has stored. */
    atomic_store(&registry->version, registry->table.head.version);
    GV_LIST_EACH(&registry->watches, at, following)
    {
        struct gv_registry_watch *watch = GV_CONTAINER(at, struct gv_registry_watch, link);
        watch->on_change(watch->owner);
    }
}

/* May the workers have `count` ranks more than they have? */
static bool has_room_for_ranks(const struct gv_worker_table *table, uint32_t count)
{
    return (uint64_t)table->head.count + table->rank_count + count + GV_RANK_RESERVE <=
           GV_WORKERS_MAX;
}

/* After an error the worker has no ranks. */
static enum gv_err renew_ranks(struct gv_registry *registry, struct gv_worker *worker,
                               uint32_t count)
{
    registry->table.rank_count -= worker->rank_count;
    bool fits = count == 0 || has_room_for_ranks(&registry->table, count);
    enum gv_err err = gv_rank_list_renew(worker, fits ? count : 0, &registry->indexes);
    registry->table.rank_count += worker->rank_count;
    if (!fits || err != GV_OK) {
        worker->rank_routing = GV_RANK_ROUTING_NONE;
    }
    return fits ? err : GV_EFULL;
}

/* A new worker has taken a place of the reserve. The last workers lose their ranks until it is
 * whole again, and their engines choose. The indexes are reclaimed later, as those of removed
 * workers. */
static void refill_reserve(struct gv_registry *registry)
{
    struct gv_worker_table *table = &registry->table;
    for (uint32_t i = table->head.count; table->rank_count > 0 && !has_room_for_ranks(table, 0);
         i--) {
        struct gv_worker *worker = &table->entries[i - 1]->worker;
        if (worker->rank_count > 0) {
            gv_worker_table_touch(table, worker);
            (void)renew_ranks(registry, worker, worker->rank_count); /* they no longer fit */
        }
    }
}

/* As publish(), after a change to `worker`. Its ranks are copies of it, so they are made anew. */
static void publish_worker(struct gv_registry *registry, struct gv_worker *worker)
{
    /* Its health check sees that they are gone, and sets them again. */
    (void)renew_ranks(registry, worker, worker->rank_count);
    publish(registry);
}

/* Get a list of these names: that of the worker at `place` or of a neighbour when it is equal, else
 * a new one. Engines of one service mostly list the same models. */
static enum gv_err share_models(const struct gv_worker_table *table, uint32_t place,
                                const char *const *names, uint32_t count,
                                struct gv_model_list **list)
{
    uint32_t first = place > 0 ? place - 1 : 0;
    for (uint32_t i = first; i < table->head.count && i <= place + 1; i++) {
        struct gv_model_list *known = gv_model_list_of(&table->entries[i]->worker);
        if (known != NULL && gv_model_list_equals(known, names, count)) {
            *list = gv_model_list_take(known);
            return GV_OK;
        }
    }
    return gv_model_list_new(names, count, list);
}

static bool is_same_service(const struct gv_worker *old, const struct gv_worker *now)
{
    return old->pool == now->pool &&
           (now->model_count == 0 || /* no models given: those from the metadata stay */
            gv_model_list_equals(gv_model_list_of(old), now->models, now->model_count));
}

/* When a worker is registered again, keep what has been learnt about it. */
static void keep_learnt(struct gv_worker *worker, const struct gv_worker *old)
{
    bool drains = worker->state == GV_WORKER_DRAINING;
    if (!drains && !is_same_service(old, worker)) {
        worker->state = GV_WORKER_PENDING;
        worker->ready_since_ms = 0;
        gv_slice_copy_text(gv_slice_text("pool or models changed"), worker->reason,
                           sizeof worker->reason);
        return;
    }
    if (!drains) {
        worker->state = old->state;
        worker->ready_since_ms = old->ready_since_ms;
        memcpy(worker->reason, old->reason, sizeof worker->reason);
    }
    if (worker->capacity_tokens == 0) {
        worker->capacity_tokens = old->capacity_tokens;
    }
    worker->context_tokens = old->context_tokens;
    worker->alias_count = old->alias_count;
    worker->first_adapter = old->first_adapter;
    if (worker->runtime[0] == '\0') {
        memcpy(worker->runtime, old->runtime, sizeof worker->runtime);
    }
}

/* Write `worker` to `place`, where it is new or replaces itself. `models` is moved on success. */
static enum gv_err put_at(struct gv_registry *registry, const struct gv_worker *worker,
                          uint32_t place, bool found, struct gv_model_list *models)
{
    struct gv_worker_table *table = &registry->table;
    enum gv_err err = gv_snapshots_reserve(&registry->snapshots, table->head.count + !found);
    if (err == GV_OK && !found) {
        err = gv_worker_table_insert(table, place);
    }
    if (err != GV_OK) {
        return err;
    }
    struct gv_worker *at = &table->entries[place]->worker;
    gv_worker_table_touch(table, at);
    struct gv_worker old = *at;
    *at = *worker;
    at->ranks = old.ranks;
    at->rank_count = old.rank_count;
    at->rank_routing = old.rank_routing;
    at->rank_apis = old.rank_apis;
    if (found) {
        count_ready(registry, &old, -1);
    }
    /* After draining, another engine may be behind the URL. */
    bool continues =
        found && (old.state != GV_WORKER_DRAINING || worker->state == GV_WORKER_DRAINING);
    if (continues) {
        keep_learnt(at, &old);
    }
    if (continues && worker->model_count == 0 && old.pool == worker->pool) {
        gv_model_list_set(at, gv_model_list_of(&old));
    } else {
        note_departure(registry, &old);
        gv_model_list_set(at, models);
        gv_model_list_give(gv_model_list_of(&old));
    }
    gv_worker_identify(at);
    count_ready(registry, at, 1);
    add_model_bits(registry, at);
    refill_reserve(registry);
    publish_worker(registry, at);
    return GV_OK;
}

static enum gv_err put(struct gv_registry *registry, const struct gv_worker *worker)
{
    struct gv_worker indexed = *worker;
    struct gv_slice url = gv_slice_text(worker->url);
    enum gv_err err = gv_worker_indexes_set(&registry->indexes, &indexed);
    if (err != GV_OK) {
        return err;
    }
    const struct gv_worker_table *table = &registry->table;
    bool found;
    uint32_t place = gv_worker_table_place_of(table, url, &found);
    struct gv_model_list *models;
    err = share_models(table, place, worker->models, worker->model_count, &models);
    if (err == GV_OK) {
        err = put_at(registry, &indexed, place, found, models);
        if (err != GV_OK) {
            gv_model_list_give(models);
        }
    }
    return err;
}

enum gv_err gv_registry_put(struct gv_registry *registry, const struct gv_worker *worker)
{
    if (worker->url[0] == '\0' || memchr(worker->url, '\0', sizeof worker->url) == NULL ||
        worker->pool >= GV_POOL_COUNT || worker->state >= GV_WORKER_STATE_COUNT ||
        worker->model_count > GV_WORKER_MODELS_MAX) {
        return GV_EINVAL;
    }
    gv_mutex_lock(&registry->lock);
    enum gv_err err = put(registry, worker);
    gv_mutex_unlock(&registry->lock);
    return err;
}

enum gv_err gv_registry_set_state(struct gv_registry *registry, struct gv_slice url,
                                  enum gv_worker_state state, const char *reason, uint64_t wall_ms)
{
    GV_ASSERT(state < GV_WORKER_STATE_COUNT);
    struct gv_worker *worker;
    gv_mutex_lock(&registry->lock);
    const struct gv_worker *known = gv_worker_table_find(&registry->table, url);
    bool is_late =
        known != NULL && known->state == GV_WORKER_DRAINING && state != GV_WORKER_DRAINING;
    enum gv_err err = is_late ? GV_ESTALE : begin_change(registry, url, &worker);
    if (err == GV_OK) {
        if (state != GV_WORKER_READY) {
            worker->ready_since_ms = 0;
        } else if (worker->state != GV_WORKER_READY) {
            worker->ready_since_ms = wall_ms;
        }
        count_ready(registry, worker, -1);
        worker->state = state;
        count_ready(registry, worker, 1);
        gv_slice_copy_text(gv_slice_text(reason != NULL ? reason : ""), worker->reason,
                           sizeof worker->reason);
        publish_worker(registry, worker);
    }
    gv_mutex_unlock(&registry->lock);
    return err;
}

/* Make the worker at `url` serve these models. No change, no new view. The lock is held. */
static enum gv_err set_models(struct gv_registry *registry, struct gv_slice url,
                              const char *const *names, uint32_t count)
{
    const struct gv_worker_table *table = &registry->table;
    bool found;
    uint32_t place = gv_worker_table_place_of(table, url, &found);
    if (!found) {
        return GV_ENOTFOUND;
    }
    if (gv_model_list_equals(gv_model_list_of(&table->entries[place]->worker), names, count)) {
        return GV_OK;
    }
    struct gv_model_list *models;
    struct gv_worker *worker;
    enum gv_err err = share_models(table, place, names, count, &models);
    if (err != GV_OK) {
        return err;
    }
    err = begin_change(registry, url, &worker);
    if (err != GV_OK) {
        gv_model_list_give(models);
        return err;
    }
    note_new_models(registry, worker, models);
    gv_model_list_give(gv_model_list_of(worker));
    gv_model_list_set(worker, models);
    add_model_bits(registry, worker);
    publish_worker(registry, worker);
    return GV_OK;
}

static enum gv_err set_runtime_and_capacity(struct gv_registry *registry, struct gv_slice url,
                                            const char *runtime, uint64_t capacity_tokens)
{
    struct gv_worker *worker;
    enum gv_err err = begin_change(registry, url, &worker);
    if (err != GV_OK) {
        return err;
    }
    if (runtime != NULL && runtime[0] != '\0') {
        gv_slice_copy_text(gv_slice_text(runtime), worker->runtime, sizeof worker->runtime);
    }
    if (capacity_tokens != 0) {
        worker->capacity_tokens = capacity_tokens;
    }
    publish_worker(registry, worker);
    return GV_OK;
}

/* Is there a name that is missing, and room for it? */
static bool is_addable(const struct gv_worker *worker, const char *model)
{
    return worker != NULL && model != NULL && model[0] != '\0' &&
           strlen(model) < GV_WORKER_MODEL_MAX && worker->model_count < GV_WORKER_MODELS_MAX &&
           (worker->model_count == 0 || !gv_worker_serves(worker, gv_slice_text(model)));
}

enum gv_err gv_registry_set_metadata(struct gv_registry *registry, struct gv_slice url,
                                     const char *model, const char *runtime,
                                     uint64_t capacity_tokens)
{
    const char *names[GV_WORKER_MODELS_MAX];
    enum gv_err err = GV_OK;
    gv_mutex_lock(&registry->lock);
    const struct gv_worker *worker = gv_worker_table_find(&registry->table, url);
    if (is_addable(worker, model)) {
        for (uint32_t i = 0; i < worker->model_count; i++) {
            names[i] = worker->models[i];
        }
        names[worker->model_count] = model;
        err = set_models(registry, url, names, worker->model_count + 1);
    }
    if (err == GV_OK) {
        err = set_runtime_and_capacity(registry, url, runtime, capacity_tokens);
    }
    gv_mutex_unlock(&registry->lock);
    return err;
}

enum gv_err gv_registry_set_context(struct gv_registry *registry, struct gv_slice url,
                                    uint32_t context_tokens)
{
    GV_ASSERT(context_tokens <= GV_WORKER_CONTEXT_MAX);
    struct gv_worker *worker;
    gv_mutex_lock(&registry->lock);
    enum gv_err err = begin_change(registry, url, &worker);
    if (err == GV_OK) {
        worker->context_tokens = context_tokens;
        publish_worker(registry, worker);
    }
    gv_mutex_unlock(&registry->lock);
    return err;
}

enum gv_err gv_registry_set_ranks(struct gv_registry *registry, struct gv_slice url,
                                  enum gv_rank_routing routing, struct gv_rank_numbers numbers,
                                  uint32_t apis)
{
    uint32_t count = numbers.count;
    GV_ASSERT((count > 0) == (routing == GV_RANK_ROUTING_ON));
    struct gv_worker *worker;
    gv_mutex_lock(&registry->reclaim_lock);
    gv_mutex_lock(&registry->lock);
    enum gv_err err = begin_change(registry, url, &worker);
    if (err == GV_OK) {
        worker->rank_routing = routing;
        worker->rank_apis = apis;
        worker->rank = numbers.first;
        err = renew_ranks(registry, worker, count);
        registry->table.head.has_ranks |= count > 0;
        publish(registry);
    }
    gv_mutex_unlock(&registry->lock);
    gv_mutex_unlock(&registry->reclaim_lock);
    return err;
}

enum gv_err gv_registry_classify_models(struct gv_registry *registry, struct gv_slice url,
                                        uint32_t alias_count, uint32_t first_adapter)
{
    struct gv_worker *worker;
    gv_mutex_lock(&registry->lock);
    enum gv_err err = begin_change(registry, url, &worker);
    if (err == GV_OK) {
        worker->alias_count = alias_count;
        worker->first_adapter = first_adapter;
        publish_worker(registry, worker);
    }
    gv_mutex_unlock(&registry->lock);
    return err;
}

enum gv_err gv_registry_set_models(struct gv_registry *registry, struct gv_slice url,
                                   const char *const *models, uint32_t count)
{
    gv_mutex_lock(&registry->lock);
    enum gv_err err = set_models(registry, url, models,
                                 count < GV_WORKER_MODELS_MAX ? count : GV_WORKER_MODELS_MAX);
    gv_mutex_unlock(&registry->lock);
    return err;
}

enum gv_err gv_registry_set_names(struct gv_registry *registry, struct gv_names *names)
{
    struct gv_worker_table *table = &registry->table;
    gv_mutex_lock(&registry->lock);
    enum gv_err err = begin(registry);
    gv_names_free(err == GV_OK ? table->names : names);
    if (err == GV_OK) {
        table->head.names = table->names = names;
        publish(registry);
    }
    gv_mutex_unlock(&registry->lock);
    return err;
}

enum gv_err gv_registry_set_providers(struct gv_registry *registry, struct gv_providers *providers)
{
    enum gv_err err = GV_OK;
    gv_mutex_lock(&registry->lock);
    for (uint32_t i = 0; i < gv_providers_model_count(providers) && err == GV_OK; i++) {
        struct gv_worker *worker = &providers->models[i]->worker;
        err = gv_worker_indexes_get(&registry->indexes, gv_slice_text(worker->url), &worker->index);
        worker->engine = worker->index;
    }
    err = err == GV_OK ? begin(registry) : err;
    if (err == GV_OK) {
        gv_providers_inherit(providers, registry->table.head.providers);
        registry->table.head.providers = providers;
        publish(registry);
    }
    gv_mutex_unlock(&registry->lock);
    return err;
}

enum gv_err gv_registry_remove(struct gv_registry *registry, struct gv_slice url)
{
    bool found;
    gv_mutex_lock(&registry->lock);
    uint32_t place = gv_worker_table_place_of(&registry->table, url, &found);
    enum gv_err err = found ? begin(registry) : GV_ENOTFOUND;
    if (err == GV_OK) {
        const struct gv_worker *gone = &registry->table.entries[place]->worker;
        note_departure(registry, gone);
        count_ready(registry, gone, -1);
        gv_worker_table_remove(&registry->table, place);
        publish(registry);
    }
    gv_mutex_unlock(&registry->lock);
    return err;
}
