/* snapshot.c - see snapshot.h. */
#include "routing/workers/registry/snapshot.h"

#include "grapevine/base/array.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/names/names.h"
#include "routing/workers/registry/model_list.h"
#include "routing/workers/registry/rank_list.h"

#define SPARE_BYTES sizeof(struct gv_registry_snapshot *)

/* Its version is 0, so it is behind any table. */
static struct gv_registry_snapshot *allocate(uint32_t room)
{
    struct gv_registry_snapshot *made =
        gv_mem_new(GV_MEM_REGISTRY, sizeof *made + (size_t)room * sizeof made->workers[0]);
    if (made != nullptr) {
        made->references = 1;
        made->room = room;
    }
    return made;
}

static void give_lists(const struct gv_worker *worker)
{
    gv_model_list_give(gv_model_list_of(worker));
    gv_rank_list_give(worker);
}

static void free_snapshot(struct gv_registry_snapshot *snapshot)
{
    for (uint32_t i = 0; i < snapshot->view.count; i++) {
        give_lists(&snapshot->workers[i]);
    }
    gv_names_free(snapshot->names);
    gv_mem_free(GV_MEM_REGISTRY, snapshot);
}

static struct gv_registry_snapshot *take_spare(struct gv_registry_snapshots *snapshots, uint32_t at)
{
    struct gv_registry_snapshot *spare = snapshots->pool[at];
    gv_array_remove((void *)snapshots->pool, &snapshots->spare_count, SPARE_BYTES, at);
    spare->references = 1;
    return spare;
}

enum gv_err gv_snapshots_init(struct gv_registry_snapshots *snapshots)
{
    *snapshots = (struct gv_registry_snapshots){.latest = allocate(0)};
    return snapshots->latest != nullptr ? GV_OK : GV_ENOMEM;
}

void gv_snapshots_deinit(struct gv_registry_snapshots *snapshots)
{
    GV_ASSERT(snapshots->latest->references == 1);
    free_snapshot(snapshots->latest);
    while (snapshots->spare_count > 0) {
        free_snapshot(take_spare(snapshots, 0));
    }
}

/* ---- memory ---- */

/* Does it have room for `count` workers, and not far too much? */
static bool fits(const struct gv_registry_snapshot *snapshot, uint32_t count)
{
    return count <= snapshot->room && count >= snapshot->room / 4;
}

void gv_snapshots_release(struct gv_registry_snapshots *snapshots,
                          struct gv_registry_snapshot *snapshot)
{
    GV_ASSERT(snapshot->references >= 1);
    snapshot->references -= 1;
    if (snapshot->references > 0) {
        return;
    }
    uint32_t at = 0;
    while (at < snapshots->spare_count &&
           snapshots->pool[at]->view.version < snapshot->view.version) {
        at += 1;
    }
    if (snapshots->spare_count == GV_SNAPSHOT_SPARES_MAX) {
        if (at == 0) {
            free_snapshot(snapshot);
            return;
        }
        free_snapshot(take_spare(snapshots, 0));
        at -= 1;
    }
    gv_names_free(snapshot->names);
    snapshot->names = nullptr;
    gv_array_insert((void *)snapshots->pool, &snapshots->spare_count, SPARE_BYTES, at,
                    (const void *)&snapshot);
}

enum gv_err gv_snapshots_reserve(struct gv_registry_snapshots *snapshots, uint32_t count)
{
    struct gv_registry_snapshot *former = snapshots->latest;
    if (former->references == 1 && fits(former, count)) {
        return GV_OK;
    }
    struct gv_registry_snapshot *next = nullptr;
    while (next == nullptr && snapshots->spare_count > 0) {
        next = take_spare(snapshots, snapshots->spare_count - 1);
        if (!fits(next, count)) {
            free_snapshot(next);
            next = nullptr;
        }
    }
    next = next != nullptr ? next : allocate(count + count / 4 + 1);
    if (next == nullptr) {
        return GV_ENOMEM;
    }
    snapshots->latest = next;
    if (former->references == 1) {
        free_snapshot(former);
    } else {
        former->references -= 1;
    }
    return GV_OK;
}

void gv_snapshots_trim(struct gv_registry_snapshots *snapshots, uint64_t version)
{
    while (snapshots->spare_count > 0 &&
           snapshots->pool[0]->view.version <= snapshots->trimmed_version) {
        free_snapshot(take_spare(snapshots, 0));
    }
    snapshots->trimmed_version = version;
}

/* ---- copying ---- */

static void copy_entry(struct gv_registry_snapshots *snapshots, const struct gv_worker_entry *entry)
{
    struct gv_registry_snapshot *snapshot = snapshots->latest;
    struct gv_worker *worker = &snapshot->workers[entry->place];
    if (entry->place < snapshot->view.count) {
        give_lists(worker);
    }
    *worker = entry->worker;
    (void)gv_model_list_take(gv_model_list_of(worker));
    gv_rank_list_take(worker);
    snapshots->copy_count += 1;
}

/* No worker has moved since the snapshot's version. The first snapshot after the last move has
 * therefore set all places. */
static void copy_changed(struct gv_registry_snapshots *snapshots,
                         const struct gv_worker_table *table)
{
    for (struct gv_list *at = table->changes.prev; at != &table->changes; at = at->prev) {
        const struct gv_worker_entry *entry = GV_CONTAINER(at, struct gv_worker_entry, link);
        if (entry->version <= snapshots->latest->view.version) {
            return;
        }
        copy_entry(snapshots, entry);
    }
}

/* A worker that has not changed since the snapshot's version is in it, with the same index. */
static void copy_moved(struct gv_registry_snapshots *snapshots, struct gv_worker_table *table)
{
    const struct gv_registry_snapshot *snapshot = snapshots->latest;
    for (uint32_t i = 0; i < table->head.count; i++) {
        struct gv_worker_entry *entry = table->entries[i];
        entry->place = i;
        if (i >= snapshot->view.count || entry->version > snapshot->view.version ||
            entry->worker.index != snapshot->workers[i].index) {
            copy_entry(snapshots, entry);
        }
    }
    for (uint32_t i = table->head.count; i < snapshot->view.count; i++) {
        give_lists(&snapshot->workers[i]);
    }
}

struct gv_registry_snapshot *gv_snapshots_acquire(struct gv_registry_snapshots *snapshots,
                                                  struct gv_worker_table *table)
{
    struct gv_registry_snapshot *snapshot = snapshots->latest;
    if (snapshot->view.version != table->head.version) {
        GV_ASSERT(snapshot->references == 1 && table->head.count <= snapshot->room);
        if (snapshot->view.version >= table->moved_version) {
            copy_changed(snapshots, table);
        } else {
            copy_moved(snapshots, table);
        }
        snapshot->view = table->head;
        snapshot->view.workers = snapshot->workers;
    }
    if (snapshot->names != table->names) {
        gv_names_free(snapshot->names);
        snapshot->names = gv_names_take(table->names);
    }
    snapshot->references += 1;
    return snapshot;
}
