/*
 * wanted_models.h - the model names of recent requests, on their way from the data loops to the
 * thread that has engines load LoRA adapters (engines/adapter_loading.c).
 *
 * A name is added, taken, and then settled, which removes it. While no engine can load adapters,
 * the set is closed, and costs a request no lock.
 *
 * Pure. Any thread: the set has a lock of its own.
 */
#ifndef GV_ROUTING_WANTED_MODELS_H
#define GV_ROUTING_WANTED_MODELS_H

#include "grapevine/routing/workers/worker.h"

/* Limit of models: Names that wait at a node to be tried as LoRA adapters. Half are reserved for
 * names that no worker serves. Beyond: The request is routed by the engines' present lists. */
#define GV_WANTED_MODELS_MAX 256

struct gv_wanted_models;

/** An empty, closed set. NULL: out of memory. */
struct gv_wanted_models *gv_wanted_models_new(void);
void gv_wanted_models_free(struct gv_wanted_models *wanted);

void gv_wanted_models_set_open(struct gv_wanted_models *wanted, bool is_open);
bool gv_wanted_models_is_open(const struct gv_wanted_models *wanted);

/** Note whether the last health check of `worker` has shown that its engine has no LoRA resolver.
 */
void gv_wanted_models_note_worker(struct gv_wanted_models *wanted, const struct gv_worker *worker,
                                  bool lacks_resolver);
/** false also for a worker that was never checked. */
bool gv_wanted_models_lacks_resolver(const struct gv_wanted_models *wanted,
                                     const struct gv_worker *worker);

/** Add `name`, unless it is there already, and return the ticket of its entry. `is_urgent` means
 * that no worker serves it. Returns 0 if there is no room, or no model can have this name. */
uint64_t gv_wanted_models_add(struct gv_wanted_models *wanted, struct gv_slice name,
                              bool is_urgent);

/** Copy the oldest name that was not taken yet, and return its ticket; 0: there is none. */
uint64_t gv_wanted_models_take(struct gv_wanted_models *wanted, char name[GV_WORKER_MODEL_MAX]);

void gv_wanted_models_settle(struct gv_wanted_models *wanted, uint64_t ticket);
bool gv_wanted_models_is_pending(struct gv_wanted_models *wanted, uint64_t ticket);

#endif
