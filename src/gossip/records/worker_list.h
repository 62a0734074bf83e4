/*
 * worker_list.h - the workers that one node lists, and the message that they travel in.
 *
 * A list has hashes instead of URLs, 12 bytes for each worker, and always travels whole. Private to
 * gossip.
 */
#ifndef GV_GOSSIP_WORKER_LIST_H
#define GV_GOSSIP_WORKER_LIST_H

#include "gossip/codec.h"
#include "grapevine/gossip/worker_lists.h"

/* All zero: the list is not known. */
struct gv_worker_list {
    uint64_t *hashes;       /* owned; of the URLs, ascending */
    uint32_t *descriptions; /* of each; in the same allocation */
    uint32_t count;
    uint32_t silent_sources;
    uint64_t version; /* from 1; grows with each change while the node runs */
};

/** Make a list with room for `count` workers, which the caller fills in. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_worker_list_init(struct gv_worker_list *list, uint32_t count);
void gv_worker_list_deinit(struct gv_worker_list *list);

/** The description under which the list has the worker or its engine; 0: it has neither. */
uint32_t gv_worker_list_find(const struct gv_worker_list *list, struct gv_worker_list_key key);

/** The message borrows from the list. */
void gv_worker_list_encode(const struct gv_worker_list *list, Mesh__WorkerList *message);

/** Make a list of a message that the codec has checked. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_worker_list_decode(const Mesh__WorkerList *message,
                                              struct gv_worker_list *list);

#endif
