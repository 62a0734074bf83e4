/* snapshot.c - see snapshot.h. */
#include "routing/workers/registry/snapshot.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/names/names.h"
#include "routing/workers/registry/model_list.h"
#include "routing/workers/registry/rank_list.h"
#include <string.h>

static struct gv_registry_snapshot *allocate(uint32_t room)
{
    struct gv_registry_snapshot *made =
        gv_mem_new(GV_MEM_REGISTRY, sizeof *made + (size_t)room * sizeof made->workers[0]);
    if (made != NULL) {
        made->references = 1;
        made->room = room;
        made->view.workers = made->workers;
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
    for (uint32_t i = 0; snapshot != NULL && i < snapshot->view.count; i++) {
        give_lists(&snapshot->workers[i]);
    }
    gv_names_free(snapshot != NULL ? snapshot->names : NULL);
    gv_mem_free(GV_MEM_REGISTRY, snapshot);
}

enum gv_err gv_snapshots_init(struct gv_registry_snapshots *snapshots)
{
    *snapshots = (struct gv_registry_snapshots){.current = allocate(0)};
    if (snapshots->current == NULL) {
        return GV_ENOMEM;
    }
    snapshots->current->view.version = 1;
    snapshots->moved_version = 1;
    return GV_OK;
}

void gv_snapshots_deinit(struct gv_registry_snapshots *snapshots)
{
    GV_ASSERT(snapshots->current->references == 1);
    free_snapshot(snapshots->current);
    free_snapshot(snapshots->spare);
}

void gv_snapshots_release(struct gv_registry_snapshots *snapshots,
                          struct gv_registry_snapshot *snapshot)
{
    GV_ASSERT(snapshot->references >= 1);
    snapshot->references -= 1;
    if (snapshot->references > 0) {
        return;
    }
    struct gv_registry_snapshot *spare = snapshots->spare;
    bool is_newer = spare == NULL || spare->view.version < snapshot->view.version;
    if (snapshot->view.version < snapshots->moved_version || !is_newer) {
        free_snapshot(snapshot);
        return;
    }
    snapshots->spare = snapshot;
    free_snapshot(spare);
}

/* Copy workers, each with a reference to its models and ranks. The places in `to` hold none. */
static void copy_workers(struct gv_worker *to, const struct gv_worker *from, uint32_t count)
{
    if (count > 0) {
        memcpy(to, from, count * sizeof *to);
    }
    for (uint32_t i = 0; i < count; i++) {
        (void)gv_model_list_take(gv_model_list_of(&from[i]));
        gv_rank_list_take(&from[i]);
    }
}

/* Bring the spare snapshot up to date. NULL: there is none, or too much has changed since. */
static struct gv_registry_snapshot *take_spare(struct gv_registry_snapshots *snapshots)
{
    const struct gv_registry_snapshot *current = snapshots->current;
    struct gv_registry_snapshot *spare = snapshots->spare;
    if (spare == NULL || spare->view.version < snapshots->moved_version ||
        current->view.version - spare->view.version > GV_SNAPSHOT_CHANGES_MAX) {
        return NULL;
    }
    for (uint64_t version = spare->view.version + 1; version <= current->view.version; version++) {
        uint32_t place = snapshots->places[version % GV_SNAPSHOT_CHANGES_MAX];
        give_lists(&spare->workers[place]);
        copy_workers(&spare->workers[place], &current->workers[place], 1);
    }
    memcpy(spare->view.ready_count, current->view.ready_count, sizeof spare->view.ready_count);
    memcpy(spare->view.model_bits, current->view.model_bits, sizeof spare->view.model_bits);
    spare->view.has_ranks = current->view.has_ranks;
    spare->view.version = current->view.version;
    spare->references = 1;
    snapshots->spare = NULL;
    return spare;
}

/* Copy the current snapshot for `count` workers: those before `upto`, and from `to` on those from
 * `from` on. */
static struct gv_registry_snapshot *copy_around(const struct gv_registry_snapshots *snapshots,
                                                uint32_t count, uint32_t upto, uint32_t to,
                                                uint32_t from)
{
    const struct gv_registry_snapshot *current = snapshots->current;
    struct gv_registry_snapshot *made = allocate(count + count / 4 + 1);
    if (made != NULL) {
        copy_workers(made->workers, current->workers, upto);
        copy_workers(made->workers + to, current->workers + from, current->view.count - from);
        memcpy(made->view.ready_count, current->view.ready_count, sizeof made->view.ready_count);
        memcpy(made->view.model_bits, current->view.model_bits, sizeof made->view.model_bits);
        made->names = gv_names_take(current->names);
        made->view.names = made->names;
        made->view.providers = current->view.providers;
        made->view.has_ranks = current->view.has_ranks;
        made->view.count = count;
        made->view.version = current->view.version;
    }
    return made;
}

enum gv_err gv_snapshots_change(struct gv_registry_snapshots *snapshots, uint32_t place,
                                struct gv_registry_snapshot **next)
{
    struct gv_registry_snapshot *current = snapshots->current;
    GV_ASSERT(place < current->view.count);
    *next = current->references == 1 ? current : take_spare(snapshots);
    if (*next == NULL) {
        *next = copy_around(snapshots, current->view.count, place, place, place);
    }
    if (*next == NULL) {
        return GV_ENOMEM;
    }
    snapshots->places[(current->view.version + 1) % GV_SNAPSHOT_CHANGES_MAX] = place;
    return GV_OK;
}

enum gv_err gv_snapshots_insert(struct gv_registry_snapshots *snapshots, uint32_t place,
                                struct gv_registry_snapshot **next)
{
    struct gv_registry_snapshot *current = snapshots->current;
    uint32_t count = current->view.count;
    GV_ASSERT(place <= count);
    if (current->references == 1 && count < current->room) {
        struct gv_worker *workers = current->workers;
        memmove(workers + place + 1, workers + place, (count - place) * sizeof *workers);
        memset(workers + place, 0, sizeof *workers);
        current->view.count = count + 1;
        *next = current;
    } else {
        *next = copy_around(snapshots, count + 1, place, place + 1, place);
    }
    if (*next == NULL) {
        return GV_ENOMEM;
    }
    snapshots->moved_version = current->view.version + 1;
    return GV_OK;
}

enum gv_err gv_snapshots_remove(struct gv_registry_snapshots *snapshots, uint32_t place,
                                struct gv_registry_snapshot **next)
{
    struct gv_registry_snapshot *current = snapshots->current;
    uint32_t left = current->view.count - 1;
    GV_ASSERT(place < current->view.count);
    if (current->references == 1 && left >= current->room / 4) {
        struct gv_worker *workers = current->workers;
        give_lists(&workers[place]);
        memmove(workers + place, workers + place + 1, (left - place) * sizeof *workers);
        current->view.count = left;
        *next = current;
    } else {
        *next = copy_around(snapshots, left, place, place, place + 1);
    }
    if (*next == NULL) {
        return GV_ENOMEM;
    }
    snapshots->moved_version = current->view.version + 1;
    return GV_OK;
}

enum gv_err gv_snapshots_set_names(struct gv_registry_snapshots *snapshots, struct gv_names *names,
                                   struct gv_registry_snapshot **next)
{
    uint32_t count = snapshots->current->view.count;
    *next = copy_around(snapshots, count, count, count, count);
    if (*next == NULL) {
        return GV_ENOMEM;
    }
    gv_names_free((*next)->names);
    (*next)->names = gv_names_take(names);
    (*next)->view.names = names;
    /* The spare snapshot has the old rules, so it must not be reused. */
    snapshots->moved_version = snapshots->current->view.version + 1;
    return GV_OK;
}

uint64_t gv_snapshots_publish(struct gv_registry_snapshots *snapshots,
                              struct gv_registry_snapshot *next)
{
    struct gv_registry_snapshot *old = snapshots->current;
    uint64_t version = old->view.version + 1;
    next->view.version = version;
    if (next != old) {
        snapshots->current = next;
        gv_snapshots_release(snapshots, old);
    }
    if (snapshots->spare != NULL && snapshots->spare->view.version < snapshots->moved_version) {
        free_snapshot(snapshots->spare);
        snapshots->spare = NULL;
    }
    return version;
}
