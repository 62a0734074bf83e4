/*
 * inference_pool.h - reads the spec of an InferencePool, the resource with which the Gateway API
 * Inference Extension describes a group of engines. Pure.
 */
#ifndef GV_ADMIN_DISCOVERY_INFERENCE_POOL_H
#define GV_ADMIN_DISCOVERY_INFERENCE_POOL_H

#include "admin/discovery/pod.h"

#define GV_INFERENCE_POOL_API "inference.networking.k8s.io/v1"

/* Limit of discovery, in bytes: The selector of an InferencePool, written as `KEY=VALUE,KEY=VALUE`.
 * Beyond: The pool is reported as unusable, and its last usable version stays in effect. */
#define GV_INFERENCE_POOL_SELECTOR_BYTES_MAX 4096

struct gv_inference_pool {
    char selector[GV_INFERENCE_POOL_SELECTOR_BYTES_MAX + 1]; /* never empty */
    struct gv_pod_ports ports;                               /* at least one */
    bool is_h2c;
};

/** Read `spec`, which may have any shape. Returns NULL, or a static text that says what is wrong.
 */
const char *gv_inference_pool_read(json_t *spec, struct gv_inference_pool *pool);

/** Do both select the same ports of the same pods? */
bool gv_inference_pool_selects_same(const struct gv_inference_pool *a,
                                    const struct gv_inference_pool *b);

#endif
