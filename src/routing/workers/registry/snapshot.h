/*
 * snapshot.h - the copies of the worker table (worker_table.h) that readers get as views.
 *
 * A view is immutable for everybody who holds it. Snapshots that were given back are kept as
 * spare ones, and are used again: only the workers that have changed since are copied into them.
 * That happens when a reader asks for a view, so changes that nobody reads in between copy nothing.
 *
 * A change of one worker is thus copied at most once into each snapshot, whatever the size of the
 * fleet. After additions or removals, however many, the workers behind them are copied once, since
 * a view is a sorted array.
 *
 * Private to routing. The registry's lock guards everything except what readers of a view see.
 */
#ifndef GV_ROUTING_SNAPSHOT_H
#define GV_ROUTING_SNAPSHOT_H

#include "routing/workers/registry/worker_table.h"

/* A health check holds a view for each change that one response causes, and the data loops give
 * theirs back at about the same time. */
#define GV_SNAPSHOT_SPARES_MAX 8u

struct gv_registry_snapshot {
    struct gv_registry_view view; /* first member, so a view can be cast back */
    uint32_t references;          /* the registry itself holds one to the latest snapshot */
    uint32_t room;                /* of `workers` */
    struct gv_names *names;       /* the counted reference behind view.names */
    struct gv_worker workers[];   /* each holds a reference to its models, and one to its ranks */
};

struct gv_registry_snapshots {
    /* Owned. While it is behind the table, no reader has it, and it has room for all workers. */
    struct gv_registry_snapshot *latest;
    struct gv_registry_snapshot *pool[GV_SNAPSHOT_SPARES_MAX]; /* owned; the oldest first */
    uint32_t spare_count;
    uint64_t trimmed_version; /* of the table, at the last gv_snapshots_trim() */
    uint64_t copy_count;      /* workers that were copied into snapshots, since the start */
};

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_snapshots_init(struct gv_registry_snapshots *snapshots);
/** All views must have been released. */
void gv_snapshots_deinit(struct gv_registry_snapshots *snapshots);

/**
 * Call this before each change of the table, which has at most `count` workers before and after. It
 * sets the memory of the next view aside, so that gv_snapshots_acquire() cannot fail. Errors:
 * GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_snapshots_reserve(struct gv_registry_snapshots *snapshots,
                                             uint32_t count);

/** Get a reference to a snapshot that equals `table`. */
struct gv_registry_snapshot *gv_snapshots_acquire(struct gv_registry_snapshots *snapshots,
                                                  struct gv_worker_table *table);

/** Give back a reference to a snapshot. */
void gv_snapshots_release(struct gv_registry_snapshots *snapshots,
                          struct gv_registry_snapshot *snapshot);

/** Free the spare snapshots that were not used since the last call. The table has `version` now. */
void gv_snapshots_trim(struct gv_registry_snapshots *snapshots, uint64_t version);

#endif
