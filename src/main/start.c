/*
 * start.c - the time between the start of a node and its first requests.
 *
 * The data port is open before the node can choose a worker well: the other nodes have not sent
 * their tries yet, and no worker had its first health check. What comes in this time waits:
 * requests for workers in the proxies, which ask gv_start_is_over(); questions about workers, such
 * as GET /v1/models, here.
 *
 *     begin --------> workers known ------------> over
 *             ^                          ^
 *             each had a health check,   the mesh is synchronised, and the workers that
 *             and one of them is ready   other nodes use have been checked here, too
 *
 * Both steps have a time limit, and neither is taken back: what happens to workers later is not
 * part of the start.
 */
#include "main/node_internal.h"

#include "grapevine/base/assert.h"
#include "grapevine/mesh/view.h"
#include "grapevine/proxy/readiness.h"
#include "grapevine/routing/workers/loopback.h"

#include <stdio.h>
#include <unistd.h>

#define CHECK_MS 2000  /* the longest wait for the first health check of each worker */
#define READY_MS 10000 /* the longest wait for engines that were started together with the node */

/* Limit of clusters, in ms: The time for which a starting node awaits its own health checks of
 * workers that are ready at other nodes. Beyond: It serves requests without those workers. */
#define CATCH_UP_MS 30000

void gv_start_update(struct gv_node *node)
{
    gv_mutex_lock(&node->lock);
    node->awaits_names = !node->knows_workers && gv_discovery_is_starting(node->discovery);
    gv_mutex_unlock(&node->lock);
}

void gv_start_begin(struct gv_node *node)
{
    gv_start_update(node);
    gv_mutex_lock(&node->lock);
    node->began_at_ms = gv_clock_us() / 1000;
    gv_mutex_unlock(&node->lock);
}

/* Were workers given by flags or discovery? Their records need a moment to reach the registry. */
static bool awaits_workers(const struct gv_config *config)
{
    return config->worker_urls.count > 0 || config->prefill_count > 0 ||
           config->decode_urls.count > 0 || gv_config_selects_workers(config) ||
           access(config->discovery_file, F_OK) == 0;
}

/* Without this wait, the first worker that passes its health check would get all first requests. */
static bool judge(const struct gv_config *config, const struct gv_registry_view *view,
                  uint64_t age_ms)
{
    bool is_unchecked = view->count == 0 && awaits_workers(config);
    bool may_become_ready = is_unchecked;
    for (uint32_t i = 0; i < view->count; i++) {
        enum gv_worker_state state = view->workers[i].state;
        is_unchecked = is_unchecked || state == GV_WORKER_PENDING;
        may_become_ready =
            may_become_ready || state == GV_WORKER_PENDING || state == GV_WORKER_NOT_READY;
    }
    if (!gv_readiness_has_workers(view)) {
        return !may_become_ready || age_ms >= READY_MS;
    }
    return !is_unchecked || age_ms >= CHECK_MS;
}

/* The health checks of a busy engine take longer than CHECK_MS. A node that began without that
 * engine would move its sessions away from their cache, or refuse a model that the cluster serves.
 */
static bool is_catching_up(struct gv_node *node, uint64_t age_ms)
{
    return age_ms < CATCH_UP_MS && gv_mesh_has_unchecked_worker(node->mesh);
}

bool gv_start_knows_workers(struct gv_node *node)
{
    gv_mutex_lock(&node->lock);
    bool knows = node->knows_workers;
    bool awaits_names = node->awaits_names;
    uint64_t began_at_ms = node->began_at_ms;
    const struct gv_config *config = node->shared.config;
    gv_mutex_unlock(&node->lock);
    if (knows || began_at_ms == 0) {
        return knows;
    }
    uint64_t age_ms = gv_clock_us() / 1000 - began_at_ms;
    const struct gv_registry_view *view = gv_registry_acquire(node->registry);
    knows = judge(config, view, age_ms);
    gv_registry_release(node->registry, view);
    knows = knows && (!awaits_names || age_ms >= CHECK_MS) && !is_catching_up(node, age_ms);
    gv_mutex_lock(&node->lock);
    node->knows_workers = node->knows_workers || knows;
    gv_mutex_unlock(&node->lock);
    return knows;
}

/* The requests that have waited for a restart come all at once. Admission lets them all pass while
 * the size of a cache is not estimated, which follows a health check by one round of the mesh. */
static bool awaits_estimates(struct gv_node *node)
{
    if (!gv_warm_restart_is_restored(node->warm_restart)) {
        return false;
    }
    uint64_t version = gv_registry_version(node->registry);
    gv_mutex_lock(&node->lock);
    version = node->start_version != 0 ? node->start_version : version;
    node->start_version = version;
    gv_mutex_unlock(&node->lock);
    return gv_mesh_estimated_version(node->mesh) < version;
}

bool gv_start_is_over(struct gv_node *node)
{
    if (!gv_start_knows_workers(node) || !gv_mesh_is_synced(node->mesh)) {
        return false;
    }
    gv_mutex_lock(&node->lock);
    bool has_started = node->has_started;
    uint64_t age_ms = gv_clock_us() / 1000 - node->began_at_ms;
    gv_mutex_unlock(&node->lock);
    /* The mesh may have brought further workers since the node's own were known. */
    if (!has_started && (is_catching_up(node, age_ms) || awaits_estimates(node))) {
        return false;
    }
    gv_mutex_lock(&node->lock);
    node->has_started = true;
    gv_mutex_unlock(&node->lock);
    return true;
}

/* A node beside an engine could serve with the engines of other hosts at once. But a rolling update
 * takes its readiness for that of its engine, and would stop the next one while this one loads.
 * Once the engine has served, its failure is no reason to take the node out of rotation. */
bool gv_start_awaits_own_engine(struct gv_node *node, char reason[GV_PROXY_REASON_BYTES])
{
    gv_mutex_lock(&node->lock);
    bool is_over = node->had_own_engines || node->shared.config->worker_wait_ms > 0;
    uint64_t age_ms = gv_clock_us() / 1000 - node->began_at_ms;
    gv_mutex_unlock(&node->lock);
    if (is_over) {
        return false;
    }
    if (gv_mesh_has_loopback_worker_under_way(node->mesh)) {
        (void)snprintf(reason, GV_PROXY_REASON_BYTES,
                       "its own engines are not among the workers of the cluster yet");
        return true;
    }
    const struct gv_registry_view *view = gv_registry_acquire(node->registry);
    struct gv_own_engines own = gv_registry_own_engines(view);
    bool awaits = own.unready != NULL && own.is_one_of_many;
    if (awaits) {
        char room[GV_WORKER_URL_MAX];
        struct gv_slice url = gv_worker_own_url(own.unready, room);
        (void)snprintf(reason, GV_PROXY_REASON_BYTES,
                       "its own engine %.*s has not been ready yet; start or drain it",
                       (int)url.len, (const char *)url.data);
    }
    gv_registry_release(node->registry, view);
    /* The records of a node's own workers need a moment to reach the registry. */
    if (own.unready == NULL && (own.count > 0 || age_ms >= CHECK_MS)) {
        gv_mutex_lock(&node->lock);
        node->had_own_engines = true;
        gv_mutex_unlock(&node->lock);
    }
    return awaits;
}

/* ---- questions about workers ---- */

bool gv_start_hold(struct gv_node *node, struct gv_local_call *call)
{
    if (!gv_admin_asks_workers(call->method, call->path) || gv_start_knows_workers(node)) {
        return false;
    }
    gv_mutex_lock(&node->lock);
    bool has_room = node->admin != NULL && node->held_count < GV_START_HELD_MAX;
    if (has_room) {
        node->held[node->held_count++] = call;
    }
    gv_mutex_unlock(&node->lock);
    return has_room;
}

void gv_start_release(struct gv_node *node)
{
    struct gv_local_call *released[GV_START_HELD_MAX];
    gv_mutex_lock(&node->lock);
    uint32_t count = node->held_count;
    memcpy(released, node->held, count * sizeof released[0]);
    node->held_count = 0;
    gv_mutex_unlock(&node->lock);
    for (uint32_t i = 0; i < count; i++) {
        gv_node_answer_local(node, released[i]);
    }
}
