/*
 * departed_models.h - the models of workers that have gone lately.
 *
 * A model whose last worker has gone is unavailable, not unknown: its requests get 503 instead of
 * 404 or another model's answer, and its gauge of ready workers is 0. The registry notes here every
 * model that a worker stops serving, whether or not other workers still serve it. So readers look
 * at the workers first, and ask only about a model that none of them lists.
 *
 * An operator may also declare models that have no worker yet. They count as departed for as long
 * as they are declared.
 *
 * Pure. Any thread: the set has a lock of its own.
 */
#ifndef GV_ROUTING_DEPARTED_MODELS_H
#define GV_ROUTING_DEPARTED_MODELS_H

#include "grapevine/routing/workers/worker.h"

/* Limit of models: Pairs of pool and model that are remembered for --model-memory-secs after their
 * last worker. Beyond: The oldest is forgotten. */
#define GV_DEPARTED_MODELS_MAX 4096

struct gv_departed_models;

/** An empty set, which keeps nothing before its first tick. NULL: out of memory. */
struct gv_departed_models *gv_departed_models_new(void);
void gv_departed_models_free(struct gv_departed_models *models);

/** Forget each model `keep_ms` after the first tick that saw it. With `keep_ms` 0, none is kept. */
void gv_departed_models_tick(struct gv_departed_models *models, uint64_t now_ms, uint64_t keep_ms);

/** Record that a worker of `pool` no longer serves `model`, and restart the model's expiry. Does
 * nothing if there is no memory. */
void gv_departed_models_add(struct gv_departed_models *models, enum gv_pool pool,
                            struct gv_slice model);

/** Forget a model at once, because it was unloaded on purpose. */
void gv_departed_models_remove(struct gv_departed_models *models, enum gv_pool pool,
                               struct gv_slice model);

/** Apply a record of the mesh, which says that the model has departed or takes that back. If this
 * node saw the departure itself, its own entry and expiry stay. */
void gv_departed_models_apply_record(struct gv_departed_models *models, enum gv_pool pool,
                                     struct gv_slice model, bool has_departed);

/** Get the next departure that this node has seen and must publish. Each is returned once. false:
 * there is none. */
bool gv_departed_models_take_new(struct gv_departed_models *models, enum gv_pool *pool,
                                 char model[GV_WORKER_MODEL_MAX]);

/** Declare a model, up to GV_DEPARTED_MODELS_MAX. Does nothing without memory. */
void gv_departed_models_declare(struct gv_departed_models *models, enum gv_pool pool,
                                struct gv_slice model);

/** Withdraw the declarations that were not made or repeated since the last call. */
void gv_departed_models_end_declarations(struct gv_departed_models *models);

/** The `keep_ms` of the last gv_departed_models_tick(). */
uint64_t gv_departed_models_keep_ms(struct gv_departed_models *models);

/** Is `model` departed or declared in any pool? */
bool gv_departed_models_has(struct gv_departed_models *models, struct gv_slice model);

/** The same for one pool. */
bool gv_departed_models_has_in(struct gv_departed_models *models, enum gv_pool pool,
                               struct gv_slice model);

/** Is `model` declared in `pool`? */
bool gv_departed_models_is_declared(struct gv_departed_models *models, enum gv_pool pool,
                                    struct gv_slice model);

/** Copy the model at `*cursor`, which starts at 0, and advance. false: there are no more. A change
 * during the iteration may make it skip or repeat models, and a model that is both departed and
 * declared comes twice. */
bool gv_departed_models_next(struct gv_departed_models *models, size_t *cursor, enum gv_pool *pool,
                             char model[GV_WORKER_MODEL_MAX]);

#endif
