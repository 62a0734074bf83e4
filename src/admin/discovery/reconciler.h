/*
 * reconciler.h - makes the cluster's workers follow the list that this node has discovered.
 *
 * Every node discovers for itself, while workers belong to the cluster. The lists of two nodes
 * differ for a moment after each change, and for longer when a node cannot reach its source or has
 * another one. If each node enforced its list, they would add and remove the same worker in turn.
 * So the cluster gets the union of the lists, by these rules:
 *
 *   1. A node applies each change of its own list once, immediately.
 *   2. The node that wrote a worker last is its owner (GV_LABEL_OWNER). When the owner is no longer
 *      a member, the nodes that list the worker write it again.
 *   3. A listed worker that the cluster does not have is added again.
 *   4. An unlisted worker is removed unless another member owns it.
 *
 * Rules 3 and 4 wait until the difference has lasted for `settle_ms` and the source has confirmed
 * the list after that, so a node with an outdated list undoes nothing. Only a worker that fails its
 * health checks is removed without confirmation. Workers that were not discovered are left alone.
 *
 * No clock and no socket: time and effects are arguments. One thread.
 */
#ifndef GV_ADMIN_DISCOVERY_RECONCILER_H
#define GV_ADMIN_DISCOVERY_RECONCILER_H

#include "grapevine/routing/registry.h"

#include <jansson.h>

/* When two sources list one URL, the first counts. */
enum gv_discovery_source {
    GV_DISCOVERY_FILE = 0,
    GV_DISCOVERY_KUBERNETES,
    GV_DISCOVERY_DNS,
    GV_DISCOVERY_COUNT
};

/** "file", "kubernetes" or "dns". */
const char *gv_discovery_source_name(enum gv_discovery_source source);

/* What one source lists. */
struct gv_listing {
    json_t *workers;          /* bodies of POST /workers, by canonical URL; NULL: not in use */
    uint64_t confirmed_at_ms; /* when it was last known to be complete and current; 0: never */
};

/* A write that fails needs no handling: rules 3 and 4 repeat it. */
struct gv_reconciler_cluster {
    void (*put)(void *owner, json_t *spec, enum gv_discovery_source source);
    void (*remove)(void *owner, const struct gv_worker *worker);
    bool (*is_member)(void *owner, struct gv_slice node);
    bool (*is_chosen)(void *owner, struct gv_slice url); /* see gv_mesh_is_chosen() */
};

/* The caller sets the first four fields and zeroes the rest. */
struct gv_reconciler {
    const struct gv_reconciler_cluster *cluster; /* borrowed */
    void *owner;                                 /* borrowed */
    const char *node;                            /* borrowed; the name of this node */
    uint64_t settle_ms;
    json_t *listed;        /* owned: the workers of all sources at the last step */
    json_t *differs_since; /* owned: by URL, since when rule 2, 3 or 4 applies */
};

/** Compare `listings` with `view` and write what is due. Their entries must not change later. */
void gv_reconciler_step(struct gv_reconciler *reconciler,
                        const struct gv_listing listings[GV_DISCOVERY_COUNT],
                        const struct gv_registry_view *view, uint64_t now_ms);

/** The workers stay in the cluster. */
void gv_reconciler_deinit(struct gv_reconciler *reconciler);

/** The worker with this URL or else a rank of it, unless it is being removed; NULL: none. */
const struct gv_worker *gv_reconciler_find(const struct gv_registry_view *view, const char *url);

/** Is the URL of the worker, or that of its engine, a key of `listed`? */
bool gv_reconciler_lists(const json_t *listed, const struct gv_worker *worker);

/** Was the worker removed, and is only listed until its requests have ended? */
bool gv_reconciler_is_removed(const struct gv_worker *worker);

#endif
