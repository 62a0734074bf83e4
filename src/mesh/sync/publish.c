/*
 * publish.c - operations of this node's tries, to the engine.
 *
 * Three sources of operations meet here: routing decisions (commands.c), the housekeeping of the
 * tries, which raises watermarks (rounds.c), and operations that were lost because the mesh thread
 * fell behind. The last are read from the tries themselves, from the lowest lost stamp on, a slice
 * at a time. Publishing an operation twice is harmless, because operations are idempotent.
 */
#include "mesh/mesh_internal.h"

#include <string.h>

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
    if (operation->kind == GV_OPERATION_WITHDRAW) {
        piece.withdrawn = operation->withdrawn;
        piece.former_stamp = operation->former_stamp;
    }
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
        if (piece.count == left && gv_operation_is_use(operation)) {
            piece.marks = operation->marks;
        }
        publish_piece(mesh, &piece);
    }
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
    /* Event: This node made operations faster than the mesh took them. It sends its cached prefixes
     * again, from `since_stamp` on. */
    gv_log(GV_LOG_WARN, "mesh.restate", GV_UINT("since_stamp", lowest));
}

void gv_publish_lost(struct gv_mesh *mesh)
{
    take_losses(mesh);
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
