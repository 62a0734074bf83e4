/*
 * rounds.c - the rounds in which everything that this node publishes leaves, and the housekeeping
 * of the tries between them.
 */
#include "mesh/mesh_internal.h"
#include "mesh/sync/provider_sync.h"
#include "mesh/sync/queue_sync.h"

#define IDLE_ROUND_MS 25 /* without requests in flight, and without a queue */

/* One round: the engine holds back what it is given until the end, then sends it in one batch. */
static void on_round_time(void *owner)
{
    struct gv_mesh *mesh = owner;
    gv_gossip_hold(mesh->gossip);
    gv_commands_handle_all(mesh);
    gv_own_loads_publish(mesh);
    gv_tenant_limit_sync_exchange(mesh);
    gv_provider_sync_publish(mesh);
    if (mesh->listed_workers.has_new_removal) { /* before the worker passes its health checks */
        gv_listed_workers_reconcile(mesh, gv_mesh_now());
    }
    gv_worker_records_withdraw_opinions(mesh);
    gv_gossip_release(mesh->gossip, gv_mesh_now());
    bool has_queue = mesh->options.queues != NULL &&
                     gv_queue_sync_tick(mesh->options.queues, mesh->gossip, gv_mesh_now());
    gv_estimator_update(&mesh->estimator, gv_mesh_now().now_ms);
    gv_view_note_estimates(mesh);
    gv_mesh_settle(mesh);
    uint64_t wait_ms = mesh->own_loads.is_busy || has_queue ? GV_MESH_BUSY_MS : IDLE_ROUND_MS;
    if (gv_commands_poll(mesh)) {
        wait_ms = GV_MESH_ROUND_MS;
    }
    gv_timer_start(mesh->rounds.round_timer, wait_ms, 0);
}

/* One slice of the tries' housekeeping. While many entries are dead, the next one follows soon. */
static void sweep(struct gv_mesh *mesh)
{
    struct gv_operation watermarks[GV_MESH_SWEEP_WATERMARKS];
    uint32_t count = gv_tries_sweep(mesh->options.tries, gv_clock_wall_ms(), watermarks,
                                    GV_MESH_SWEEP_WATERMARKS);
    for (uint32_t i = 0; i < count && mesh->enabled; i++) {
        gv_publish_operation(mesh, &watermarks[i]);
    }
    if (gv_tries_sweep_is_behind(mesh->options.tries)) {
        gv_timer_start(mesh->rounds.behind_timer, GV_MESH_SWEEP_BEHIND_MS, 0);
    }
}

static void on_behind_time(void *owner)
{
    struct gv_mesh *mesh = owner;
    sweep(mesh);
    if (mesh->enabled) {
        gv_mesh_settle(mesh);
    }
}

static void on_sweep_time(void *owner)
{
    struct gv_mesh *mesh = owner;
    sweep(mesh);
    gv_reclaim_look(mesh, gv_mesh_now());
    gv_rank_sync_follow(mesh, gv_mesh_now());
    if (!mesh->enabled) {
        return;
    }
    gv_remote_state_count_turns(mesh);
    gv_publish_lost(mesh);
    gv_mesh_settle(mesh);
}

enum gv_err gv_rounds_open(struct gv_mesh *mesh)
{
    struct gv_rounds *rounds = &mesh->rounds;
    enum gv_err err = gv_timer_open(mesh->loop, on_round_time, mesh, &rounds->round_timer);
    if (err == GV_OK) {
        err = gv_timer_open(mesh->loop, on_sweep_time, mesh, &rounds->sweep_timer);
    }
    if (err == GV_OK) {
        err = gv_timer_open(mesh->loop, on_behind_time, mesh, &rounds->behind_timer);
    }
    if (err == GV_OK) {
        gv_timer_start(rounds->round_timer, IDLE_ROUND_MS, 0);
        gv_timer_start(rounds->sweep_timer, GV_MESH_SWEEP_MS, GV_MESH_SWEEP_MS);
    }
    return err;
}

void gv_rounds_close(struct gv_mesh *mesh)
{
    gv_timer_close(mesh->rounds.round_timer);
    gv_timer_close(mesh->rounds.sweep_timer);
    gv_timer_close(mesh->rounds.behind_timer);
    mesh->rounds.round_timer = NULL;
    mesh->rounds.sweep_timer = NULL;
    mesh->rounds.behind_timer = NULL;
}
