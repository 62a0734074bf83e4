/*
 * discovery.h - service discovery: adds and removes workers as a file, DNS or Kubernetes list them.
 *
 *     worker_file.c --+
 *     dns_names.c ----+--> reconciler.c --> worker records of the mesh
 *     kubernetes.c ---+
 *          +------------------------------> seeds of the mesh
 *
 * The files are in src/admin/discovery/. A source only lists; reconciler.h has the rules by which
 * nodes with different lists agree. On the service thread.
 */
#ifndef GV_ADMIN_DISCOVERY_H
#define GV_ADMIN_DISCOVERY_H

#include "grapevine/mesh/mesh.h"

struct gv_discovery;

/* All borrowed until the loop is freed. */
struct gv_discovery_options {
    const struct gv_config *config;
    const char *node; /* the name of this node */
    struct gv_loop *loop;
    struct gv_mesh *mesh;
    struct gv_registry *registry;
};

/** Errors: GV_EINVAL the Kubernetes API cannot be used, which is logged; GV_EIO; GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_discovery_open(const struct gv_discovery_options *options,
                                          struct gv_discovery **discovery);

/** Follow the worker URLs and the file of `config`, which is borrowed. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_discovery_reconfigure(struct gv_discovery *discovery,
                                                 const struct gv_config *config);

/** The workers stay in the cluster. NULL is fine. */
void gv_discovery_close(struct gv_discovery *discovery);

/** After gv_discovery_close() and gv_loop_free(). NULL is fine. */
void gv_discovery_free(struct gv_discovery *discovery);

/** Can the files be used that gv_discovery_open() reads? What is wrong with them is logged. */
bool gv_discovery_test(const struct gv_config *config);

#endif
