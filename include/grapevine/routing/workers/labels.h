/*
 * labels.h - the labels of a worker that mean something to the router. Pure.
 *
 * Labels are part of a worker's record, and nodes pass on those that they do not know. So they
 * carry facts through a cluster of mixed versions.
 */
#ifndef GV_ROUTING_LABELS_H
#define GV_ROUTING_LABELS_H

#include "grapevine/routing/workers/worker.h"

#define GV_LABEL_DISCOVERY "grapevine/discovery" /* the source: "file", "dns" or "kubernetes" */
#define GV_LABEL_OWNER     "grapevine/owner"     /* a node that lists it, or has added it */
#define GV_LABEL_HOST      "grapevine/host"     /* for Host and TLS, where the URL has an address */
#define GV_LABEL_UNREADY   "grapevine/unready"  /* "true": discovery reports it as not ready */
#define GV_LABEL_LOOPBACK  "grapevine/loopback" /* the host that it was given with; loopback.h */
#define GV_LABEL_KV_STORE  "kv_store"           /* the name of its shared KV store, or "off" */

/* The sources of service discovery. When two list one URL, the first counts. The numbers are bits
 * in messages of the mesh. */
enum gv_discovery_source {
    GV_DISCOVERY_FILE = 0,
    GV_DISCOVERY_KUBERNETES,
    GV_DISCOVERY_DNS,
    GV_DISCOVERY_COUNT
};
#define GV_DISCOVERY_ALL ((1U << GV_DISCOVERY_COUNT) - 1)

/** "file", "kubernetes" or "dns". */
const char *gv_discovery_source_name(enum gv_discovery_source source);

/** The value of a label, borrowed; empty: there is none. For values without JSON escapes. */
struct gv_slice gv_worker_label(const struct gv_worker *worker, const char *name);

/** Was it added by service discovery, on any node? */
bool gv_worker_is_discovered(const struct gv_worker *worker);

/** Does service discovery report the worker as not ready? It then gets no requests, whatever its
 * health checks find. */
bool gv_worker_is_unready(const struct gv_worker *worker);

/** The source that GV_LABEL_DISCOVERY names; GV_DISCOVERY_COUNT: none that is known here. */
enum gv_discovery_source gv_worker_discovery(const struct gv_worker *worker);

/** Where the worker is from, for operators: its source of discovery, or else its `source`. */
const char *gv_worker_origin_name(const struct gv_worker *worker);

#endif
