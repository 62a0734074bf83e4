/*
 * pod.h - the workers, or the router node, that a Pod object of Kubernetes stands for.
 *
 * Most annotations are those of SMG; docs/deploy/kubernetes.md lists them. One that cannot be read
 * is logged and ignored.
 */
#ifndef GV_ADMIN_DISCOVERY_POD_H
#define GV_ADMIN_DISCOVERY_POD_H

#include "grapevine/config/config.h"
#include "grapevine/routing/workers/worker.h"

#include <jansson.h>

/* Limit of discovery: Ports in an annotation of a pod, such as `smg.ai/worker-ports`. Beyond: The
 * annotation is ignored; the log has `kubernetes.annotation_ignored`. */
#define GV_POD_PORTS_MAX  64
#define GV_POD_NAME_BYTES 320 /* a namespace of 63 bytes, '/', a name of 253, and a NUL */
#define GV_POD_LABEL_UID  "smg.ai/pod-uid" /* of its workers */

/* What the pods of a selector are. */
enum gv_pod_role {
    GV_POD_REGULAR = GV_POOL_REGULAR,
    GV_POD_PREFILL = GV_POOL_PREFILL,
    GV_POD_DECODE = GV_POOL_DECODE,
    GV_POD_ROUTER,
    GV_POD_ROLE_COUNT
};

/** The string `field` of the metadata of any object; "": there is none. Borrowed. */
const char *gv_kube_metadata(const json_t *object, const char *field);

/** Write "namespace/name". */
void gv_pod_name(const json_t *pod, char name[GV_POD_NAME_BYTES]);

/** Is its condition Ready true? */
bool gv_pod_is_ready(const json_t *pod);

/**
 * A new object with the bodies of POST /workers by URL; for a router, a string with its mesh
 * address. The bodies of a pod that is not ready have GV_LABEL_UNREADY. NULL: the pod does not run,
 * or it is terminating.
 */
json_t *gv_pod_read(const json_t *pod, enum gv_pod_role role, const struct gv_config *config);

#endif
