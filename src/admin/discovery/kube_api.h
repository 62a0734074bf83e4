/*
 * kube_api.h - GET requests to the Kubernetes API, whose answers are delivered as they arrive.
 *
 * In a pod the address is from the environment, and the token and the CA are those of the service
 * account. With --kubernetes-api-url the service account is not used, so that its token cannot go
 * to another address by accident. Both files are read for each request, because kubelet replaces
 * them. Each request has a connection of its own.
 *
 * On the service thread.
 */
#ifndef GV_ADMIN_DISCOVERY_KUBE_API_H
#define GV_ADMIN_DISCOVERY_KUBE_API_H

#include "admin/discovery/kube_status.h"
#include "grapevine/config/config.h"
#include "grapevine/config/text_file.h"
#include "grapevine/net/loop.h"

struct gv_kube_api;

/* The callbacks may cancel the call. */
struct gv_kube_call_events {
    void (*on_body)(void *owner, struct gv_slice bytes); /* only with status 200 */
    /** The last callback. `failure` is NULL after a complete answer with status 200. */
    void (*on_end)(void *owner, const struct gv_kube_status *failure);
};

/* A request. Its owner sets the first three fields, and zeroes the rest. */
struct gv_kube_call {
    const struct gv_kube_call_events *events; /* static */
    void *owner;
    struct gv_kube_api *api;   /* borrowed */
    struct gv_http_call *http; /* owned; NULL unless it is in progress */
    struct gv_buf refusal;     /* owned: the body of an answer whose status is not 200 */
    uint16_t status;           /* 0: no head has arrived */
};

/**
 * Find the API and read its files; nothing is sent. The arguments are borrowed. `loop` may be NULL
 * if no call is made. NULL: it cannot be used, and the reason was logged.
 */
struct gv_kube_api *gv_kube_api_new(const struct gv_config *config, struct gv_loop *loop);

/** Close the connections, once all calls have ended. NULL is fine. */
void gv_kube_api_close(struct gv_kube_api *api);

/** After the loop was freed, because streams use the TLS context until then. NULL is fine. */
void gv_kube_api_free(struct gv_kube_api *api);

/** The URL of the API, for messages. */
const char *gv_kube_api_url(const struct gv_kube_api *api);

/** Read the namespace of the node's own pod. false: the node uses no service account. */
bool gv_kube_api_own_namespace(const struct gv_config *config,
                               char space[GV_CONFIG_NAMESPACE_BYTES]);

/** Request `target`, a path with a query. The caller limits the time. false: `why` is the reason.
 */
bool gv_kube_call_start(struct gv_kube_call *call, const char *target,
                        char why[GV_CONFIG_WHY_BYTES]);

/** End the request, if there is one, without a callback. */
void gv_kube_call_cancel(struct gv_kube_call *call);

#endif
