/*
 * registry.h - all workers that this node knows, as an immutable snapshot.
 *
 * Writers (health checks, admin API, mesh) change the registry with its lock held, and each change
 * is a new version. Readers take a reference to the current view, which is made when the first of
 * them asks, by copying what has changed. A view is sorted by URL, so the order is the same on all
 * nodes. Any thread.
 */
#ifndef GV_ROUTING_REGISTRY_H
#define GV_ROUTING_REGISTRY_H

#include "grapevine/base/list.h"
#include "grapevine/routing/workers/providers.h"
#include "grapevine/routing/workers/worker.h"

/* Limit of workers: Places among `GV_WORKERS_MAX` that data-parallel ranks leave free for new
 * workers. Beyond: Engines choose among their ranks themselves; the log has `worker.ranks_unused`.
 */
#define GV_RANK_RESERVE 2048u

struct gv_departed_models;
struct gv_names;
struct gv_registry;

struct gv_registry_view {
    uint64_t version; /* rises with every change */
    uint32_t count;
    uint32_t ready_count[GV_POOL_COUNT];
    /* A Bloom filter of all models that each pool has ever listed; it saves searches of workers. */
    uint64_t model_bits[GV_POOL_COUNT];
    bool has_ranks; /* some worker has had `ranks`; otherwise no search needs to look at them */
    const struct gv_worker *workers;      /* sorted by url */
    const struct gv_names *names;         /* the rules for model names; NULL: there are none */
    const struct gv_providers *providers; /* NULL: there are none */
};

static inline uint64_t gv_registry_model_bit(uint32_t model_hash)
{
    return UINT64_C(1) << model_hash % 64;
}

/** The first worker of `pool` that lists `model`, in any state; NULL: there is none. */
static inline const struct gv_worker *gv_registry_find_listing(const struct gv_registry_view *view,
                                                               enum gv_pool pool,
                                                               struct gv_slice model)
{
    uint64_t bits = view->model_bits[pool];
    bool may_list = bits != 0 && (model.len == 0 || gv_slice_is(model, GV_MODEL_UNKNOWN) ||
                                  (bits & gv_registry_model_bit(gv_model_hash(model))) != 0);
    for (uint32_t i = 0; may_list && i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->pool == pool && worker->model_count > 0 && gv_worker_serves(worker, model)) {
            return worker;
        }
    }
    return NULL;
}

/* A subscription to changes. The memory belongs to the caller. */
struct gv_registry_watch {
    struct gv_list link;
    /** Called by the thread that changes the registry, with the lock held. It must only forward the
     * notification, and not call the registry. */
    void (*on_change)(void *owner);
    void *owner;
};

GV_MUST_USE enum gv_err gv_registry_new(struct gv_registry **registry);
void gv_registry_free(struct gv_registry *registry);

/** Call `watch` for each new view, until gv_registry_unwatch() returns. */
void gv_registry_watch(struct gv_registry *registry, struct gv_registry_watch *watch);
void gv_registry_unwatch(struct gv_registry *registry, struct gv_registry_watch *watch);

/** Get the current view, never NULL. Give it back with gv_registry_release(). */
const struct gv_registry_view *gv_registry_acquire(struct gv_registry *registry);
void gv_registry_release(struct gv_registry *registry, const struct gv_registry_view *view);

/** The version of the current view. Loops compare it to see whether they need a new view. */
uint64_t gv_registry_version(const struct gv_registry *registry);

/** Free the memory for views that was not needed since the last call. Call it now and then. */
void gv_registry_trim(struct gv_registry *registry);

/** How often a worker was copied into a view. This is nearly all the work that changes cause. */
uint64_t gv_registry_copy_count(struct gv_registry *registry);

/**
 * Get the index of `url`, or assign one. The worker need not be in the registry, because an
 * operation from another node may name it before its record arrives. Errors: GV_EFULL, GV_ETOOBIG,
 * GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_registry_index(struct gv_registry *registry, struct gv_slice url,
                                          uint32_t *index);

/** Assign the indexes that gv_registry_put() will need for `worker`, so that a request to add it
 * can be refused at once. Errors: GV_EFULL, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_registry_make_room(struct gv_registry *registry,
                                              const struct gv_worker *worker);

/** Get the URL of an index. false: it is not assigned. */
bool gv_registry_url(struct gv_registry *registry, uint32_t index, char url[GV_WORKER_URL_MAX]);

/** All assigned indexes are below this. */
uint32_t gv_registry_index_end(struct gv_registry *registry);

/** Free an index for reuse. The caller has made sure that nothing refers to it any more, and has
 * reset all state that is kept by index. Returns false, and changes nothing, if a worker of the
 * current view, its engine or one of its ranks still has the index. */
bool gv_registry_free_index(struct gv_registry *registry, uint32_t index);

/** Between these two calls, no rank gets an index. The thread that adds workers can then find an
 * idle index, reset its state and free it, though ranks come from another thread. */
void gv_registry_begin_reclaim(struct gv_registry *registry);
void gv_registry_end_reclaim(struct gv_registry *registry);

/**
 * Add a worker, or replace the one with the same URL. The names of its models are copied. index,
 * engine and id are set here, and its ranks stay as they are. A worker
 * that is there already keeps its state, reason and ready_since, unless its pool or models change:
 * then it is PENDING. The state DRAINING is always taken; any other one replaces a draining worker
 * as if it were new. Other workers lose their ranks if these would take places of GV_RANK_RESERVE.
 * Errors: GV_EFULL, GV_ENOMEM, GV_EINVAL.
 */
GV_MUST_USE enum gv_err gv_registry_put(struct gv_registry *registry,
                                        const struct gv_worker *worker);

/** Set a worker's state, reason and ready_since. Errors: GV_ESTALE it is draining, which only
 * gv_registry_put() ends; GV_ENOTFOUND, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_registry_set_state(struct gv_registry *registry, struct gv_slice url,
                                              enum gv_worker_state state, const char *reason,
                                              uint64_t wall_ms);

/** Set what the engine's metadata says: add a model, set runtime and capacity, each if given.
 * Errors: GV_ENOTFOUND, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_registry_set_metadata(struct gv_registry *registry, struct gv_slice url,
                                                 const char *model, const char *runtime,
                                                 uint64_t capacity_tokens);

/** Set the length of a worker's context, up to GV_WORKER_CONTEXT_MAX; 0: unknown. Errors:
 * GV_ENOTFOUND, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_registry_set_context(struct gv_registry *registry, struct gv_slice url,
                                                uint32_t context_tokens);

/** Set a worker's `rank_routing` and `rank_apis`, and give it ranks with these `numbers`, or none
 * unless the routing is ON. After an error it has none. Errors: GV_ENOTFOUND, GV_ENOMEM; GV_EFULL
 * there are too few indexes; GV_ETOOBIG the URL has no room for a rank. */
GV_MUST_USE enum gv_err gv_registry_set_ranks(struct gv_registry *registry, struct gv_slice url,
                                              enum gv_rank_routing routing,
                                              struct gv_rank_numbers numbers, uint32_t apis);

/** Set a worker's `alias_count` and `first_adapter`. Errors: GV_ENOTFOUND, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_registry_classify_models(struct gv_registry *registry,
                                                    struct gv_slice url, uint32_t alias_count,
                                                    uint32_t first_adapter);

/**
 * Replace a worker's models by these `count`, in this order; those beyond GV_WORKER_MODELS_MAX and
 * repeated ones are ignored. The names are copied. If nothing differs there is no new view. Errors:
 * GV_ENOTFOUND, GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_registry_set_models(struct gv_registry *registry, struct gv_slice url,
                                               const char *const *models, uint32_t count);

/** Replace the rules for model names, which makes a new view. `names` is moved, also on an error;
 * NULL removes all rules. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_registry_set_names(struct gv_registry *registry, struct gv_names *names);

/** Replace the providers, which makes a new view, and give their workers indexes. `providers` is
 * borrowed for the life of the registry, and may be NULL. Errors: GV_EFULL, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_registry_set_providers(struct gv_registry *registry,
                                                  struct gv_providers *providers);

/** Remove a worker. Errors: GV_ENOTFOUND, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_registry_remove(struct gv_registry *registry, struct gv_slice url);

/** The models that workers have stopped serving lately; see departed_models.h. Borrowed. */
struct gv_departed_models *gv_registry_departed_models(struct gv_registry *registry);

/** Find a worker in a view by URL or by id. NULL: there is none. */
const struct gv_worker *gv_registry_find(const struct gv_registry_view *view,
                                         struct gv_slice url_or_id);

/** The provider's model that has this name here. NULL: there is none, or an engine lists the same
 * name. Engines come first, so that a clash of names sends no prompt away. */
const struct gv_provider_model *gv_registry_find_provider_model(const struct gv_registry_view *view,
                                                                struct gv_slice name);

/** Find a worker in a view by its index or that of one of its `ranks`, or a provider's model. NULL:
 * there is none. */
const struct gv_worker *gv_registry_find_index(const struct gv_registry_view *view, uint32_t index);

/** Find the one of any worker's `ranks` that has this index. NULL: there is none. */
const struct gv_worker *gv_registry_find_rank(const struct gv_registry_view *view, uint32_t index);

#endif
