/*
 * discovery.h - the workers that this node lists: those of its flags, and those that a file, DNS or
 * Kubernetes name.
 *
 *     flags.c --------+
 *     worker_file.c --+
 *     dns_names.c ----+--> replacement.c --> this node's list in the mesh
 *     kubernetes.c ---+
 *          +-------------------------------> seeds of the mesh
 *
 * The files are in src/admin/discovery/. gossip/worker_lists.h has the rules by which the lists of
 * all nodes make the workers of the cluster. On the service thread.
 */
#ifndef GV_ADMIN_DISCOVERY_H
#define GV_ADMIN_DISCOVERY_H

#include "grapevine/base/buf.h"
#include "grapevine/diagnosis/catalogue.h"
#include "grapevine/mesh/mesh.h"

#define GV_DISCOVERY_WHY_BYTES 2048 /* of a message with two URLs and a model */

struct gv_discovery;

/* All borrowed until the loop is freed. */
struct gv_discovery_options {
    const struct gv_config *config;
    const char *node; /* the name of this node */
    struct gv_loop *loop;
    struct gv_mesh *mesh;
    struct gv_registry *registry;
};

/** Errors: GV_EINVAL a URL or the Kubernetes API cannot be used, which is logged; GV_EIO;
 * GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_discovery_open(const struct gv_discovery_options *options,
                                          struct gv_discovery **discovery);

/**
 * What would gv_discovery_reconfigure() do? false: it would take the last ready worker from a model
 * and bring no new one; `why` says so. `waiting` gets a line for each worker that would stay until
 * new ones are ready.
 */
bool gv_discovery_foresee(struct gv_discovery *discovery, const struct gv_config *config,
                          struct gv_buf *waiting, char why[GV_DISCOVERY_WHY_BYTES]);

/** Follow the worker URLs and the file of `config`, which is borrowed. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_discovery_reconfigure(struct gv_discovery *discovery,
                                                 const struct gv_config *config);

/** Take the timeouts of further requests to Kubernetes from `config`, which is borrowed. */
void gv_discovery_set_timeouts(struct gv_discovery *discovery, const struct gv_config *config);

/** Does the registry still lack workers that the host names of the first configuration stand for?
 * Once false, it stays false. It stays true if an operator has removed a listed worker. */
bool gv_discovery_is_starting(struct gv_discovery *discovery);

/** Takes one problem of a `source`, such as an InferencePool. The texts are borrowed. */
typedef void gv_discovery_report_fn(void *owner, enum gv_finding_id problem, const char *source,
                                    const char *why);

/** Call `report` for each present problem with Kubernetes. `discovery` may be NULL. */
void gv_discovery_diagnose(const struct gv_discovery *discovery, gv_discovery_report_fn *report,
                           void *owner);

/** The workers stay in the cluster. NULL is fine. */
void gv_discovery_close(struct gv_discovery *discovery);

/** After gv_discovery_close() and gv_loop_free(). NULL is fine. */
void gv_discovery_free(struct gv_discovery *discovery);

/** Can the files be used that gv_discovery_open() reads? What is wrong with them is logged. */
bool gv_discovery_test(const struct gv_config *config);

#endif
