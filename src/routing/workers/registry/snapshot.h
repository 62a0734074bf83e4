/*
 * snapshot.h - one version of the registry's view, and how the next version is made from it.
 *
 * A view is immutable for everybody who holds it. But while nobody but the registry holds the
 * current snapshot, the next version may be written into the same memory. Otherwise the latest
 * snapshot that was given back is brought up to date: it mostly differs in a few workers, which a
 * ring of recent changes names. Only if there is none, the whole snapshot is copied. So a change of
 * one worker costs about the same with ten workers and with thousands.
 *
 * Private to routing. The registry's lock guards everything except what readers of a view see.
 */
#ifndef GV_ROUTING_SNAPSHOT_H
#define GV_ROUTING_SNAPSHOT_H

#include "grapevine/routing/workers/registry.h"

#define GV_SNAPSHOT_CHANGES_MAX 256u /* recent changes that are remembered */

struct gv_registry_snapshot {
    struct gv_registry_view view; /* first member, so a view can be cast back */
    uint32_t references;          /* the registry itself holds one to the current snapshot */
    uint32_t room;
    struct gv_names *names;     /* the counted reference behind view.names */
    struct gv_worker workers[]; /* each holds a reference to its gv_model_list */
};

struct gv_registry_snapshots {
    struct gv_registry_snapshot *current; /* owned */
    struct gv_registry_snapshot *spare;   /* owned; the latest one that was given back, or NULL */
    uint64_t moved_version;               /* the last version that added or removed a worker */
    uint32_t places[GV_SNAPSHOT_CHANGES_MAX]; /* by version: the position that it changed */
};

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_snapshots_init(struct gv_registry_snapshots *snapshots);
/** All views must have been released. */
void gv_snapshots_deinit(struct gv_registry_snapshots *snapshots);

/** Give back a reference to a snapshot. */
void gv_snapshots_release(struct gv_registry_snapshots *snapshots,
                          struct gv_registry_snapshot *snapshot);

/**
 * Start the next version, in which the worker at `place` will change. The caller changes
 * (*next)->workers[place] and must then call gv_snapshots_publish(). Errors: GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_snapshots_change(struct gv_registry_snapshots *snapshots, uint32_t place,
                                            struct gv_registry_snapshot **next);

/** The same with a new, zeroed worker at `place`, which those from there on make room for. */
GV_MUST_USE enum gv_err gv_snapshots_insert(struct gv_registry_snapshots *snapshots, uint32_t place,
                                            struct gv_registry_snapshot **next);

/** The same without the worker at `place`. */
GV_MUST_USE enum gv_err gv_snapshots_remove(struct gv_registry_snapshots *snapshots, uint32_t place,
                                            struct gv_registry_snapshot **next);

/** Make the next snapshot with the same workers and other rules for model names. It takes a
 * reference to `names`. */
GV_MUST_USE enum gv_err gv_snapshots_set_names(struct gv_registry_snapshots *snapshots,
                                               struct gv_names *names,
                                               struct gv_registry_snapshot **next);

/** Make `next` the current snapshot. Returns its version. */
uint64_t gv_snapshots_publish(struct gv_registry_snapshots *snapshots,
                              struct gv_registry_snapshot *next);

#endif
