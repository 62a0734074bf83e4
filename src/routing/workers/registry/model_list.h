/*
 * model_list.h - the names of the models that a worker serves: an immutable list, which all
 * snapshots of the registry share.
 *
 * An engine may list hundreds of models, e.g. LoRA adapters. So a snapshot does not copy the names,
 * and a lookup compares hashes before texts. The names of a list are what gv_worker.models points
 * to; gv_model_list_of() leads back to the list.
 *
 * Private to routing. Not thread-safe: the registry's lock guards the reference counts. The names
 * may be read by any thread that holds a view with the list.
 */
#ifndef GV_ROUTING_MODEL_LIST_H
#define GV_ROUTING_MODEL_LIST_H

#include "grapevine/routing/workers/worker.h"

struct gv_model_list {
    uint32_t references;
    uint32_t count;
    const uint32_t *hashes; /* in the same allocation, as the texts; see gv_worker_serves() */
    const char *names[];
};

/**
 * Copy `count` names, of which names[0] to names[count - 1] are below GV_WORKER_MODEL_MAX bytes
 * long. Repeated ones are left out. Without any name, `*list` is NULL. Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_model_list_new(const char *const *names, uint32_t count,
                                          struct gv_model_list **list);

/** Take or give back one reference; the last one frees the list. NULL is fine. */
struct gv_model_list *gv_model_list_take(struct gv_model_list *list);
void gv_model_list_give(struct gv_model_list *list);

/** Are these the same names in the same order? */
bool gv_model_list_equals(const struct gv_model_list *list, const char *const *names,
                          uint32_t count);

/** The list of a worker in a snapshot; NULL: it has no models. */
struct gv_model_list *gv_model_list_of(const struct gv_worker *worker);

/** Make `worker` serve `list`, which may be NULL. No reference is counted. */
void gv_model_list_set(struct gv_worker *worker, const struct gv_model_list *list);

#endif
