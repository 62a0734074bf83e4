/*
 * parts.h - the parts of a mesh that turn gossip into workers, loads and capacities, without
 * sockets or a gossip engine.
 */
#ifndef GV_TESTS_UNIT_MESH_PARTS_H
#define GV_TESTS_UNIT_MESH_PARTS_H

#include "mesh/mesh_internal.h"
#include "support/suite.h"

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
    CU_ASSERT_EQUAL_FATAL(gv_capacity_open(&mesh), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_own_loads_open(&mesh), GV_OK);
}

static inline void close_parts(void)
{
    gv_own_loads_free(&mesh);
    gv_estimator_deinit(&mesh.estimator);
    close_records();
}

static inline uint32_t index_of(const char *url)
{
    uint32_t index = GV_WORKERS_MAX;
    CU_ASSERT_EQUAL_FATAL(gv_registry_index(mesh.options.registry, gv_slice_text(url), &index),
                          GV_OK);
    return index;
}

#endif
