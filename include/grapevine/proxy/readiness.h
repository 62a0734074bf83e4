/*
 * readiness.h - is this node ready to receive requests from load balancers?
 *
 * A node is ready when its own start is complete, and its ready workers can serve requests: a
 * prefill and a decode worker together, or a regular worker, unless this router is configured for
 * prefill/decode. With --worker-wait-secs it needs no worker. Every port that answers /readiness
 * asks here, and so does the member record of the mesh. Any thread.
 */
#ifndef GV_PROXY_READINESS_H
#define GV_PROXY_READINESS_H

#include "grapevine/proxy/proxy.h"

#define GV_READINESS_BYTES (GV_PROXY_REASON_BYTES + 128)

/** Can the ready workers of `view` serve requests? */
bool gv_readiness_has_workers(const struct gv_registry_view *view);

/** Can ready or stalled workers serve requests, or may requests wait for a worker
 * (--worker-wait-secs)? In the second case the node must be ready even without workers. Otherwise
 * load balancers would send it no request, and an autoscaler would never see the demand that makes
 * it start an engine. */
bool gv_readiness_takes_requests(const struct gv_config *config, const struct gv_load_table *load,
                                 const struct gv_registry_view *view);

/** Is no worker of `view` able to serve requests, and one about to have its first health check?
 * Then a request can wait for it: a worker that was just added may be called healthy by another
 * node. */
bool gv_readiness_awaits_worker(const struct gv_registry_view *view);

/**
 * Is this node ready? Writes the JSON body of the response into `text`: the number of workers, or
 * the reason. `draining`: the port that was asked accepts no new requests.
 */
bool gv_readiness_judge(const struct gv_proxy_shared *shared, const struct gv_registry_view *view,
                        bool draining, char text[GV_READINESS_BYTES]);

#endif
