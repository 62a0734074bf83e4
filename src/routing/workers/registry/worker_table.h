/*
 * worker_table.h - the workers as they are now. Writers change this table, and readers get copies
 * of it (snapshot.h).
 *
 * Each worker has an allocation of its own, so a change touches no other worker, and an addition or
 * a removal moves only pointers. The entries are also listed in the order of their last change,
 * which tells a copy of any age what it lacks.
 *
 * Private to routing. The registry's lock guards it.
 */
#ifndef GV_ROUTING_WORKER_TABLE_H
#define GV_ROUTING_WORKER_TABLE_H

#include "grapevine/routing/workers/registry.h"

struct gv_worker_entry {
    struct gv_worker worker; /* holds a reference to its models, and one to its ranks */
    struct gv_list link;     /* in `changes` */
    uint64_t version;        /* that of its last change */
    uint32_t place;          /* in `entries`, when a snapshot last went through all of them */
};

struct gv_worker_table {
    struct gv_registry_view head;     /* what a view has beside `workers`, which is NULL here */
    struct gv_names *names;           /* the counted reference behind head.names */
    struct gv_worker_entry **entries; /* owned; head.count of them, sorted by URL */
    uint32_t room;                    /* of `entries` */
    uint32_t rank_count;              /* the sum over all workers */
    struct gv_list changes;           /* all entries, the one that has changed last at the end */
    uint64_t moved_version;           /* the last version that added or removed a worker */
};

void gv_worker_table_init(struct gv_worker_table *table);
void gv_worker_table_deinit(struct gv_worker_table *table);

/** The position of `url` among the entries, or where it would be inserted. */
uint32_t gv_worker_table_place_of(const struct gv_worker_table *table, struct gv_slice url,
                                  bool *found);

/** The worker with this URL. NULL: there is none. */
struct gv_worker *gv_worker_table_find(const struct gv_worker_table *table, struct gv_slice url);

/** Is `url`, which has `index`, that of a worker, of its engine or of one of its ranks? */
bool gv_worker_table_uses(const struct gv_worker_table *table, const char *url, uint32_t index);

/* The following calls belong to the next version. The caller ends it by raising head.version. */

/** Add a zeroed worker at `place`, for the caller to fill. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_worker_table_insert(struct gv_worker_table *table, uint32_t place);

/** Note that `worker`, which is in the table, changes. */
void gv_worker_table_touch(struct gv_worker_table *table, struct gv_worker *worker);

/** Remove the worker at `place`. */
void gv_worker_table_remove(struct gv_worker_table *table, uint32_t place);

#endif
