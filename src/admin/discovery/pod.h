/*
 * pod.h - the workers, or the router node, that a Pod object of Kubernetes stands for.
 *
 * Most annotations are those of SMG; docs/deploy/kubernetes.md lists them. One that cannot be read
 * is logged and ignored.
 */
#ifndef GV_ADMIN_DISCOVERY_POD_H
#define GV_ADMIN_DISCOVERY_POD_H

#include "admin/discovery/kube_cache.h"
#include "grapevine/config/config.h"
#include "grapevine/routing/workers/worker.h"

#include <jansson.h>

/* Limit of discovery: Ports in an annotation of a pod, such as `smg.ai/worker-ports`, or in an
 * InferencePool. Beyond: The annotation or that version of the pool is ignored; the log has
 * `kubernetes.annotation_ignored` or `inference_pool.problem`. */
#define GV_POD_PORTS_MAX 64
#define GV_POD_LABEL_UID "smg.ai/pod-uid" /* of its workers */

/* What the pods of a selector are. */
enum gv_pod_role {
    GV_POD_REGULAR = GV_POOL_REGULAR,
    GV_POD_PREFILL = GV_POOL_PREFILL,
    GV_POD_DECODE = GV_POOL_DECODE,
    GV_POD_ROUTER,
    GV_POD_ROLE_COUNT
};

struct gv_pod_ports {
    uint16_t items[GV_POD_PORTS_MAX];
    size_t count;
};

/* Which pods are wanted, and as what. All borrowed. */
struct gv_pod_source {
    const struct gv_config *config;
    const char *space; /* "": all namespaces */
    struct gv_config_list selector;
    enum gv_pod_role role;
    /* Those of an InferencePool, whose pods name their roles in a label; otherwise NULL. */
    const struct gv_pod_ports *target_ports;
};

/** The source that the options give for `role`. With an empty selector, no such pods are wanted. */
struct gv_pod_source gv_pod_source_of(const struct gv_config *config, enum gv_pod_role role);

/**
 * The query for the pods of `source`, which it borrows. Of each pod that runs and is not
 * terminating, a cache then has an object with the bodies of POST /workers by URL; for a router, a
 * string with its mesh address. The bodies of a pod that is not ready have GV_LABEL_UNREADY.
 */
struct gv_kube_query gv_pod_query(const struct gv_pod_source *source);

#endif
