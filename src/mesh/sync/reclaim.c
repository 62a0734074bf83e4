/*
 * reclaim.c - what workers and models leave behind when they are gone: the index of a worker, with
 * everything that is kept by index, and the trie of a model.
 *
 * In a year a cluster meets many more workers and models than it has at any time: pods get new
 * addresses, LoRA adapters are loaded and unloaded. An index is given back only after
 * GV_RECLAIM_AFTER_MS, because much refers to it for a while: requests that are retried, operations
 * that arrive late, views of the registry. With requests in flight it is never given back.
 * When many workers go at once, the time is GV_RECLAIM_SOON_MS, so that new ones get an index.
 */
#include "mesh/mesh_internal.h"
#include "mesh/sync/departures.h"

#define INTERVAL_MS   1000
#define KEYS_PER_LOOK 32 /* a model that nobody serves is compared with those of all workers */
#define TRIM_COUNT    64 /* freed indexes and tries that make it worth trimming the heap */
#define TRIM_QUIET_MS 30000

static_assert(GV_RECLAIM_IDLE_MAX < GV_RANK_RESERVE,
              "the indexes that ranks give up return before new workers have used up the reserve");

/* ---- workers ---- */

/* Note since when each index belongs to no worker, nor to its engine or its ranks. */
static void find_idle(struct gv_reclaim *reclaim, const struct gv_registry_view *view, uint32_t end,
                      uint64_t now_ms)
{
    for (uint32_t i = 0; i < end; i++) {
        reclaim->idle_since_ms[i] =
            reclaim->idle_since_ms[i] == 0 ? now_ms : reclaim->idle_since_ms[i];
    }
    for (uint32_t i = 0; i < view->count; i++) {
        GV_EACH_WITH_RANKS(&view->workers[i], at)
        {
            reclaim->idle_since_ms[at->index] = 0;
        }
        reclaim->idle_since_ms[view->workers[i].engine] = 0;
    }
    for (uint32_t i = 0; i < gv_providers_model_count(view->providers); i++) {
        reclaim->idle_since_ms[view->providers->models[i]->worker.index] = 0;
    }
}

static uint64_t choose_delay(struct gv_mesh *mesh, uint32_t end)
{
    char url[GV_WORKER_URL_MAX];
    uint32_t idle_count = 0;
    for (uint32_t i = 0; end > GV_RECLAIM_IDLE_MAX && i < end; i++) {
        if (mesh->reclaim.idle_since_ms[i] != 0 &&
            !gv_registry_url(mesh->options.registry, i, url)) {
            mesh->reclaim.idle_since_ms[i] = 0; /* free: the time of its next worker starts anew */
        }
        idle_count += mesh->reclaim.idle_since_ms[i] != 0;
    }
    return idle_count > GV_RECLAIM_IDLE_MAX ? GV_RECLAIM_SOON_MS : GV_RECLAIM_AFTER_MS;
}

static bool is_reclaimable(struct gv_mesh *mesh, uint32_t index, uint64_t now_ms)
{
    uint64_t since_ms = mesh->reclaim.idle_since_ms[index];
    char url[GV_WORKER_URL_MAX];
    return since_ms != 0 && now_ms >= since_ms + mesh->reclaim.after_ms &&
           gv_load_get(mesh->options.load, index).own_count == 0 &&
           gv_registry_url(mesh->options.registry, index, url);
}

/* Evict what the tries still have of this worker, and what arrives late. The watermark stays for
 * the next worker with this index. So it is half the time in the past: above all entries of the old
 * worker, and below those of the next one, even if another node whose clock is behind made them. */
static enum gv_err evict(struct gv_mesh *mesh, uint32_t index, uint64_t wall_ms)
{
    struct gv_operation watermark = {
        .kind = GV_OPERATION_REMOVE,
        .key = "*",
        .worker = index,
        .stamp = gv_stamp_from_wall_ms(wall_ms - mesh->reclaim.after_ms / 2),
        .reason = GV_WATERMARK_REMOVED};
    return gv_tries_apply(mesh->options.tries, &watermark, wall_ms);
}

/* Make everything that is kept by this index as it is for a new worker. */
static void give_back(struct gv_mesh *mesh, uint32_t index, struct gv_now now)
{
    char url[GV_WORKER_URL_MAX];
    if (evict(mesh, index, now.wall_ms) != GV_OK ||
        !gv_registry_url(mesh->options.registry, index, url)) {
        return; /* no memory: it is tried again in a second */
    }
    gv_tries_set_capacity(mesh->options.tries, index, 0);
    gv_load_reset(mesh->options.load, index);
    mesh->own_loads.published[index] = (struct gv_published_load){.count = 0};
    mesh->reclaim.idle_since_ms[index] = 0;
    gv_remote_state_remove_worker(mesh, gv_slice_text(url));
    if (mesh->gossip != NULL) {
        gv_gossip_forget_key(mesh->gossip, GV_KIND_LOAD, gv_slice_text(url));
        gv_gossip_forget_key(mesh->gossip, GV_KIND_HEALTH, gv_slice_text(url));
    }
    bool is_free = gv_registry_free_index(mesh->options.registry, index);
    GV_ASSERT(is_free); /* only this thread adds workers, so it was idle still */
}

static void reclaim_indexes(struct gv_mesh *mesh, uint32_t end, struct gv_now now)
{
    bool *is_gone = mesh->reclaim.is_gone;
    bool any = false;
    for (uint32_t i = 0; i < end; i++) {
        is_gone[i] = is_reclaimable(mesh, i, now.now_ms);
        any = any || is_gone[i];
    }
    if (!any) {
        return;
    }
    gv_remote_state_remove_indexes(mesh, is_gone, end);
    for (uint32_t i = end; i > 0; i--) {
        if (is_gone[i - 1]) {
            give_back(mesh, i - 1, now);
            mesh->reclaim.freed_count += 1;
            mesh->reclaim.freed_at_ms = now.now_ms;
        }
    }
}

/* ---- models ---- */

static bool is_served(const struct gv_registry_view *view, const char *key)
{
    enum gv_pool pool;
    struct gv_slice model;
    if (gv_key_split(gv_slice_text(key), &pool, &model) != GV_OK) {
        return false;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].pool == pool && gv_worker_serves(&view->workers[i], model)) {
            return true;
        }
    }
    return gv_providers_find_model(view->providers, model) != NULL;
}

/* All tries were visited, so `next_key` is about their number. */
static void count_keys(struct gv_reclaim *reclaim, uint64_t now_ms)
{
    if (reclaim->next_key < reclaim->key_count) {
        reclaim->freed_count += reclaim->key_count - reclaim->next_key;
        reclaim->freed_at_ms = now_ms;
    }
    reclaim->key_count = reclaim->next_key;
}

/* Tell the tries whose models nobody serves, a few in each call. */
static void check_keys(struct gv_mesh *mesh, const struct gv_registry_view *view, struct gv_now now)
{
    char key[GV_KEY_MAX];
    for (uint32_t i = 0; i < KEYS_PER_LOOK; i++) {
        if (!gv_tries_key(mesh->options.tries, mesh->reclaim.next_key, key)) {
            count_keys(&mesh->reclaim, now.now_ms);
            mesh->reclaim.next_key = 0;
            return;
        }
        gv_tries_set_served(mesh->options.tries, key, is_served(view, key), now.wall_ms);
        mesh->reclaim.next_key += 1;
    }
}

/* ---- overrides ---- */

/* After a start, other nodes and service discovery get time to show that a lease is needed. */
static void look_at_leases(struct gv_mesh *mesh, struct gv_now now)
{
    uint64_t due_ms = mesh->reclaim.leases_expire_at_ms;
    if (now.now_ms >= due_ms) {
        mesh->reclaim.leases_expire_at_ms = now.now_ms + GV_RECLAIM_AFTER_MS;
        gv_overrides_renew(mesh, now, due_ms != 0);
    }
}

/* ---- all ---- */

/* The C library keeps freed pages that lie between live ones. Giving them back takes milliseconds,
 * so it is done once, when a wave of removals is over. */
static void trim_memory(struct gv_mesh *mesh, uint64_t now_ms)
{
    struct gv_reclaim *reclaim = &mesh->reclaim;
    if (reclaim->freed_count < TRIM_COUNT || now_ms < reclaim->freed_at_ms + TRIM_QUIET_MS) {
        return;
    }
    reclaim->freed_count = 0;
    if (mesh->gossip != NULL) {
        gv_gossip_compact_shared(mesh->gossip);
    }
    gv_registry_begin_reclaim(mesh->options.registry); /* no index is assigned meanwhile */
    gv_load_trim(mesh->options.load, gv_registry_index_end(mesh->options.registry));
    gv_registry_end_reclaim(mesh->options.registry);
    gv_mem_trim();
}

void gv_reclaim_look(struct gv_mesh *mesh, struct gv_now now)
{
    if (now.now_ms < mesh->reclaim.looked_at_ms + INTERVAL_MS) {
        return;
    }
    mesh->reclaim.looked_at_ms = now.now_ms;
    gv_registry_begin_reclaim(mesh->options.registry);
    uint32_t end = gv_registry_index_end(mesh->options.registry);
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    find_idle(&mesh->reclaim, view, end, now.now_ms);
    check_keys(mesh, view, now);
    gv_registry_release(mesh->options.registry, view);
    mesh->reclaim.after_ms = choose_delay(mesh, end);
    reclaim_indexes(mesh, end, now);
    gv_registry_end_reclaim(mesh->options.registry);
    gv_worker_records_expire(mesh, now.now_ms, mesh->reclaim.after_ms);
    trim_memory(mesh, now.now_ms);
    if (mesh->synced) {
        look_at_leases(mesh, now);
    }
    if (mesh->synced && mesh->enabled) {
        gv_departures_publish(mesh, now);
    }
}

enum gv_err gv_reclaim_open(struct gv_mesh *mesh)
{
    struct gv_reclaim *reclaim = &mesh->reclaim;
    reclaim->idle_since_ms =
        gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof reclaim->idle_since_ms[0]);
    reclaim->is_gone = gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof reclaim->is_gone[0]);
    return reclaim->idle_since_ms != NULL && reclaim->is_gone != NULL ? GV_OK : GV_ENOMEM;
}

void gv_reclaim_free(struct gv_mesh *mesh)
{
    gv_mem_free(GV_MEM_GOSSIP, mesh->reclaim.idle_since_ms);
    gv_mem_free(GV_MEM_GOSSIP, mesh->reclaim.is_gone);
}
