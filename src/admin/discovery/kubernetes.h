/*
 * kubernetes.h - the workers and router nodes that --service-discovery finds.
 *
 * Each selector has a watch (kube_watch.h), and so has each InferencePool (pool_watch.h). Router
 * pods become seeds of the mesh, whose own failure detector decides who is a member.
 *
 * On the service thread.
 */
#ifndef GV_ADMIN_DISCOVERY_KUBERNETES_H
#define GV_ADMIN_DISCOVERY_KUBERNETES_H

#include "admin/discovery/kube_api.h"
#include "admin/discovery/listing.h"
#include "grapevine/admin/discovery.h"
#include "grapevine/mesh/mesh.h"

struct gv_kubernetes;

/* All borrowed. */
struct gv_kubernetes_options {
    const struct gv_config *config;
    struct gv_loop *loop;
    struct gv_kube_api *api;
    struct gv_mesh *mesh;
    void (*on_change)(void *owner); /* gv_kubernetes_list() may have another result */
    void *owner;
};

/** Begin to watch. Errors: GV_EINVAL a pool has no namespace, which is logged; GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_kubernetes_open(const struct gv_kubernetes_options *options,
                                           struct gv_kubernetes **kubernetes);

/** As gv_discovery_set_timeouts(). */
void gv_kubernetes_set_timeouts(struct gv_kubernetes *kubernetes, const struct gv_config *config);

/** NULL is fine. */
void gv_kubernetes_close(struct gv_kubernetes *kubernetes);

/** The workers of all ready pods, and of those unready ones that `view` has already; borrowed until
 * the next call. */
struct gv_listing gv_kubernetes_list(struct gv_kubernetes *kubernetes,
                                     const struct gv_registry_view *view);

/** As gv_discovery_diagnose(). */
void gv_kubernetes_diagnose(const struct gv_kubernetes *kubernetes, gv_discovery_report_fn *report,
                            void *owner);

/** Are the API's address and files and the pools' namespaces known? What is wrong is logged. */
bool gv_kubernetes_test(const struct gv_config *config);

#endif
