/*
 * publish.c - operations of this node's tries, to the engine; and the rounds in which everything
 * that this node publishes leaves.
 *
 * Three sources of operations meet here: routing decisions (commands.c), the housekeeping of the
 * tries, which raises watermarks, and operations that were lost because the mesh thread fell
 * behind. The last are read from the tries themselves, from the lowest lost stamp on, a slice at a
 * time. Publishing an operation twice is harmless, because operations are idempotent.
 */
#include "mesh/mesh_internal.h"

#include <string.h>

#define IDLE_ROUND_MS          25   /* without requests in flight */
#define REPUBLISH_SLICE        64   /* lost operations published again between two sweeps */
#define REPUBLISH_FINGERPRINTS 1024 /* of one operation that is read from the tries */
#define FINGERPRINTS_MAX       2048 /* of one operation on the wire */

static void publish_piece(struct gv_mesh *mesh, const struct gv_gossip_operation *piece)
{
    if (gv_gossip_publish(mesh->gossip, piece, gv_mesh_now()) != GV_OK) {
        gv_lost_operations_add(&mesh->commands.lost, piece->stamp);
    }
}

void gv_publish_operation(struct gv_mesh *mesh, const struct gv_operation *operation)
{
    char url[GV_WORKER_URL_MAX];
    if (!gv_registry_url(mesh->options.registry, operation->worker, url)) {
        return; /* the registry never gave this index, so no node can name the worker */
    }
    struct gv_gossip_operation piece = {.kind = (uint8_t)operation->kind,
                                        .key = gv_slice_text(operation->key),
                                        .worker = gv_slice_text(url),
                                        .stamp = operation->stamp,
                                        .reason = (uint32_t)operation->reason,
                                        .depth = operation->depth,
                                        .parent = operation->parent};
    if (operation->count == 0) {
        publish_piece(mesh, &piece);
        return;
    }
    for (uint32_t at = 0; at < operation->count; at += piece.count) {
        uint32_t left = operation->count - at;
        piece.count = left < FINGERPRINTS_MAX ? left : FINGERPRINTS_MAX;
        piece.fingerprints = operation->fingerprints + at;
        piece.depth = operation->depth + at;
        piece.parent = at == 0 ? operation->parent : operation->fingerprints[at - 1];
        publish_piece(mesh, &piece);
    }
}

/* One round: the engine holds back what it is given until the end, then sends it in one batch. */
static void on_round_time(void *owner)
{
    struct gv_mesh *mesh = owner;
    gv_gossip_hold(mesh->gossip);
    gv_commands_handle_all(mesh);
    gv_own_loads_publish(mesh);
    gv_quota_sync_exchange(mesh);
    if (mesh->listed_workers.has_new_removal) { /* before the worker passes its health checks */
        gv_listed_workers_reconcile(mesh, gv_mesh_now());
    }
    gv_worker_records_withdraw_opinions(mesh);
    gv_gossip_release(mesh->gossip, gv_mesh_now());
    gv_estimator_update(&mesh->estimator, gv_mesh_now().now_ms);
    gv_mesh_settle(mesh);
    uint64_t wait_ms = mesh->own_loads.is_busy ? GV_MESH_BUSY_MS : IDLE_ROUND_MS;
    if (gv_commands_poll(mesh)) {
        wait_ms = GV_MESH_ROUND_MS;
    }
    gv_timer_start(mesh->publish.round_timer, wait_ms, 0);
}

/* Start over from the lowest stamp, when operations were lost since the last call. */
static void take_losses(struct gv_mesh *mesh)
{
    struct gv_publish *publish = &mesh->publish;
    uint32_t lowest;
    /* Commands still fill the backlog: what is published again now would only be lost again. */
    if (!gv_backlog_is_half_empty(&mesh->commands.backlog) ||
        !gv_lost_operations_take(&mesh->commands.lost, &lowest)) {
        return;
    }
    if (!publish->is_republishing || lowest < publish->republish_since_stamp) {
        publish->republish_since_stamp = lowest;
    }
    publish->is_republishing = true;
    memset(&publish->republish_cursor, 0, sizeof publish->republish_cursor);
    gv_log(GV_LOG_WARN, "mesh.restate", GV_UINT("since_stamp", lowest));
}

static void republish(struct gv_mesh *mesh)
{
    struct gv_publish *publish = &mesh->publish;
    uint64_t fingerprints[REPUBLISH_FINGERPRINTS];
    for (uint32_t i = 0; publish->is_republishing && i < REPUBLISH_SLICE; i++) {
        struct gv_operation operation;
        publish->is_republishing = gv_tries_next(mesh->options.tries, &publish->republish_cursor,
                                                 publish->republish_since_stamp, fingerprints,
                                                 REPUBLISH_FINGERPRINTS, &operation);
        if (publish->is_republishing) {
            gv_publish_operation(mesh, &operation);
        }
    }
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
        gv_timer_start(mesh->publish.behind_timer, GV_MESH_SWEEP_BEHIND_MS, 0);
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
    if (!mesh->enabled) {
        return;
    }
    take_losses(mesh);
    republish(mesh);
    gv_mesh_settle(mesh);
}

enum gv_err gv_publish_open(struct gv_mesh *mesh)
{
    struct gv_publish *publish = &mesh->publish;
    enum gv_err err = gv_timer_open(mesh->loop, on_round_time, mesh, &publish->round_timer);
    if (err == GV_OK) {
        err = gv_timer_open(mesh->loop, on_sweep_time, mesh, &publish->sweep_timer);
    }
    if (err == GV_OK) {
        err = gv_timer_open(mesh->loop, on_behind_time, mesh, &publish->behind_timer);
    }
    if (err == GV_OK) {
        gv_timer_start(publish->round_timer, IDLE_ROUND_MS, 0);
        gv_timer_start(publish->sweep_timer, GV_MESH_SWEEP_MS, GV_MESH_SWEEP_MS);
    }
    return err;
}

void gv_publish_close(struct gv_mesh *mesh)
{
    gv_timer_close(mesh->publish.round_timer);
    gv_timer_close(mesh->publish.sweep_timer);
    gv_timer_close(mesh->publish.behind_timer);
    mesh->publish.round_timer = NULL;
    mesh->publish.sweep_timer = NULL;
    mesh->publish.behind_timer = NULL;
}
