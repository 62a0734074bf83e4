/*
 * worker_indexes.h - the small numbers by which a process addresses workers, and the URLs that they
 * stand for.
 *
 * An index is assigned when a URL is first named, and always the lowest free one, so that arrays by
 * index stay as short as the number of workers. It is free again after gv_worker_indexes_remove().
 *
 * The names of ranks ("url@3") get none of the last GV_RANK_RESERVE free indexes, whether this node
 * makes the ranks or another node mentions them. Those are left for workers.
 *
 * Private to routing. The registry's lock guards it.
 */
#ifndef GV_ROUTING_WORKER_INDEXES_H
#define GV_ROUTING_WORKER_INDEXES_H

#include "grapevine/base/map.h"
#include "grapevine/routing/workers/registry.h"

struct gv_worker_indexes {
    struct gv_map by_url;       /* from URL to index plus one */
    char *urls[GV_WORKERS_MAX]; /* owned; NULL: the index is free */
    uint32_t count;             /* in use */
    uint32_t end;               /* all indexes in use are below */
    uint32_t free_from;         /* all free indexes are at or above */
};

void gv_worker_indexes_init(struct gv_worker_indexes *indexes);
void gv_worker_indexes_deinit(struct gv_worker_indexes *indexes);

/** Get the index of `url`, or assign one. Errors: GV_ETOOBIG; GV_EFULL GV_WORKERS_MAX are in use,
 * or `url` names a rank and only the reserve is free; GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_worker_indexes_get(struct gv_worker_indexes *indexes,
                                              struct gv_slice url, uint32_t *index);

/** Get the indexes of a worker's URL and of its engine, or assign them. A rank that is a worker of
 * its own may use the reserve. Errors: as above. */
GV_MUST_USE enum gv_err gv_worker_indexes_set(struct gv_worker_indexes *indexes,
                                              struct gv_worker *worker);

/** The URL of an index; NULL: it is free. */
const char *gv_worker_indexes_url(const struct gv_worker_indexes *indexes, uint32_t index);

/** Free an index, which is in use. */
void gv_worker_indexes_remove(struct gv_worker_indexes *indexes, uint32_t index);

#endif
