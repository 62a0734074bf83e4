/*
 * worker_list.h - the workers that one node lists.
 *
 * A list has hashes instead of URLs, 12 bytes for each worker, and always travels whole. Private to
 * gossip.
 */
#ifndef GV_GOSSIP_WORKER_LIST_H
#define GV_GOSSIP_WORKER_LIST_H

#include "grapevine/gossip/records.h"
#include "grapevine/gossip/worker_lists.h"

/* All zero: the list is not known. */
struct gv_worker_list {
    uint64_t *hashes;       /* owned; of the URLs, ascending */
    uint32_t *descriptions; /* of each; in the same allocation */
    uint32_t count;
    uint32_t silent_sources;
    uint64_t version; /* from 1; grows with each change while the node runs */
};

void gv_worker_list_deinit(struct gv_worker_list *list);

/** The description under which the list has the worker or its engine; 0: it has neither. */
uint32_t gv_worker_list_find(const struct gv_worker_list *list, struct gv_worker_list_key key);

/** Make a list of a message that fits its kind. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_worker_list_decode(const Mesh__WorkerList *message,
                                              struct gv_worker_list *list);

#endif
