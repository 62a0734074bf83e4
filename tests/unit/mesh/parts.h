/*
 * parts.h - the parts of a mesh that turn gossip into workers, loads and capacities, without
 * sockets or a gossip engine.
 */
#ifndef GV_TESTS_UNIT_MESH_PARTS_H
#define GV_TESTS_UNIT_MESH_PARTS_H

#include "gossip/records/kinds.h"
#include "mesh/mesh_internal.h"
#include "support/gossip_peer.h"

#include <stdio.h>
#include <string.h>

static struct gv_mesh mesh;

static inline void open_records_with(const struct gv_config *config, struct gv_tries_limits limits)
{
    memset(&mesh, 0, sizeof mesh);
    mesh.options.config = config;
    CU_ASSERT_EQUAL_FATAL(gv_tries_new(limits, &mesh.options.tries), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_registry_new(&mesh.options.registry), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&mesh.options.load), GV_OK);
    (void)snprintf(mesh.node, sizeof mesh.node, "here");
    gv_worker_records_open(&mesh);
    CU_ASSERT_EQUAL_FATAL(gv_remote_state_open(&mesh), GV_OK);
}

/* The workers, and what other nodes say about them. */
static inline void open_records(void)
{
    static const struct gv_config config = {.block_bytes = 64};
    open_records_with(&config, (struct gv_tries_limits){.max_bytes = 1 << 20,
                                                        .max_keys = 8,
                                                        .worker_blocks = 1000,
                                                        .max_ahead_s = 60});
}

static inline void close_records(void)
{
    gv_remote_state_free(&mesh);
    gv_worker_records_free(&mesh);
    gv_tries_free(mesh.options.tries);
    gv_load_free(mesh.options.load);
    gv_registry_free(mesh.options.registry);
}

/* The same with capacities and the loads of this node. */
static inline void open_parts(const struct gv_config *config, struct gv_tries_limits limits)
{
    open_records_with(config, limits);
    gv_capacity_open(&mesh);
    CU_ASSERT_EQUAL_FATAL(gv_own_loads_open(&mesh), GV_OK);
}

static inline void close_parts(void)
{
    gv_own_loads_free(&mesh);
    close_records();
}

/* Another node has written a record. NULL: it has deleted it, or is gone. */
static inline void hear(const char *node, uint32_t kind, const char *key, const void *value)
{
    struct gv_arena arena;
    struct gv_node_record record = {
        .kind = kind, .key = gv_slice_text(key), .packed = gv_codec_bytes_in(gv_peer_value(value))};
    gv_arena_init(&arena, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
    CU_ASSERT_FATAL(
        gv_kind_unpack(gv_kind_of(kind, false), &arena, record.key, record.packed, &record.value));
    gv_apply_store(&mesh).node_changed(&mesh, node, &record);
    gv_arena_deinit(&arena);
}

/* The record of a worker has changed. `model` may be NULL. */
static inline void hear_worker(const char *url, const char *model, bool is_deleted)
{
    char *models[] = {gv_record_text(model)};
    Mesh__Worker worker = MESH__WORKER__INIT;
    struct gv_shared_record record = {.kind = GV_KIND_WORKER,
                                      .key = gv_slice_text(url),
                                      .deleted = is_deleted,
                                      .origin = GV_SLICE("there"),
                                      .worker = &worker};
    worker.bootstrap_port = -1;
    worker.models = models;
    worker.n_models = model != NULL && !is_deleted;
    gv_mesh_on_worker(&mesh, &record);
}

static inline uint32_t index_of(const char *url)
{
    uint32_t index = GV_WORKERS_MAX;
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(mesh.options.registry, gv_slice_text(url), &index),
                          GV_OK);
    return index;
}

#endif
