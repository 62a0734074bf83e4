/*
 * pool_watch.h - follows one InferencePool and the pods that it selects.
 *
 * An edit of the selector or the ports restarts the watch of the pods. If the pool is deleted,
 * unreadable or unusable, its last usable version stays in effect and its pods are still followed:
 * a frozen list would keep addresses that Kubernetes gives to other pods. On the service thread.
 */
#ifndef GV_ADMIN_DISCOVERY_POOL_WATCH_H
#define GV_ADMIN_DISCOVERY_POOL_WATCH_H

#include "admin/discovery/inference_pool.h"
#include "admin/discovery/kube_watch.h"

struct gv_pool_watch {
    struct gv_kube_watch resource; /* owned: of the pool itself */
    struct gv_kube_watch pods;     /* owned; started when the pool is first usable */
    struct gv_inference_pool pool; /* the last usable version */
    struct gv_pod_source source;
    char *selector; /* that of `pool`, as the one item of the query's list */
    char space[GV_CONFIG_NAMESPACE_BYTES];
    char name[GV_KUBE_NAME_BYTES];      /* "namespace/name" */
    char role[GV_KUBE_NAME_BYTES + 16]; /* of both watches */
    const char *why;                    /* static: what is wrong with the pool; NULL: nothing */
    enum gv_finding_id problem;         /* valid with `why` */
    uint64_t usable_at_ms;              /* when the API last had a usable version; 0: never */
};

/** Find the namespace of `given`, a value of --inference-pool. false: the reason was logged. */
bool gv_pool_watch_find_namespace(const struct gv_config *config, const char *given,
                                  char space[GV_CONFIG_NAMESPACE_BYTES]);

/**
 * Let a zeroed watch follow the pool `given`, which is borrowed. `options` are for its pods, and
 * need no role. Close it after an error too. Errors: GV_EINVAL it has no namespace; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_pool_watch_open(struct gv_pool_watch *watch,
                                           struct gv_kube_watch_options options, const char *given);

/** A zeroed watch is fine. */
void gv_pool_watch_close(struct gv_pool_watch *watch);

/** When both the pool and its pods were last known to be current; 0: never. */
uint64_t gv_pool_watch_confirmed_at_ms(const struct gv_pool_watch *watch);

/** Tell `report` what is wrong with the pool, or with the requests for it. */
void gv_pool_watch_diagnose(const struct gv_pool_watch *watch, gv_discovery_report_fn *report,
                            void *owner);

#endif
