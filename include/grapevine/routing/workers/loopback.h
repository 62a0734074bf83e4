/*
 * loopback.h - the two URLs of an engine on the loopback interface of a host. Pure.
 *
 * "http://localhost:8000" means another engine on each host. In a cluster of several hosts the
 * worker is therefore named by its host's address, as in "http://10.0.0.1:8000", and keeps the host
 * that it was given with in GV_LABEL_LOOPBACK. Nodes on that host go on using the loopback URL, so
 * the engine need not listen on another address for them. mesh/sync/loopback_workers.c decides on
 * the name.
 *
 * All URLs here are canonical (http/uri.h), and a host that is an IPv6 address has its brackets.
 */
#ifndef GV_ROUTING_LOOPBACK_H
#define GV_ROUTING_LOOPBACK_H

#include "grapevine/routing/workers/registry.h"

/* Why a node does not use a worker that is ready at the node on its host. */
#define GV_REASON_LOOPBACK_ONLY                                                                    \
    "it listens only on loopback, or a firewall blocks it, so it serves only its own host"

/** Is that the worker's reason? It then serves the requests of its own host, so it is no fault. */
bool gv_worker_is_loopback_only(const struct gv_worker *worker);

/** The host of `url`, borrowed. */
struct gv_slice gv_url_host(const char *url);

/** Write `url` with another host. false: the result is too long. */
bool gv_url_with_host(const char *url, struct gv_slice host, char into[GV_WORKER_URL_MAX]);

/** Does a connection to `host` stay on the host that makes it? That includes 0.0.0.0 and [::]. */
bool gv_host_is_loopback(struct gv_slice host);

/** The loopback host that the worker was given with, borrowed; empty: there is none. */
struct gv_slice gv_worker_loopback(const struct gv_worker *worker);

/** Write the URL that the worker has on its own host. false: it was not given on loopback. */
bool gv_worker_loopback_url(const struct gv_worker *worker, char url[GV_WORKER_URL_MAX]);

/** The URL at which this node reaches the worker. It is borrowed from `worker` or from `room`. */
struct gv_slice gv_worker_own_url(const struct gv_worker *worker, char room[GV_WORKER_URL_MAX]);

/** The worker, or its first rank, that this node reaches at the loopback URL `url` although it has
 * another name. NULL: there is none. */
const struct gv_worker *gv_registry_find_local(const struct gv_registry_view *view,
                                               const char *url);

/* The workers that this node reaches on loopback, under either of their names. */
struct gv_own_engines {
    uint32_t count;
    const struct gv_worker *unready; /* one that is neither ready nor drained; NULL: none is */
    bool is_one_of_many;             /* the cluster has engines that are named by their hosts */
};

struct gv_own_engines gv_registry_own_engines(const struct gv_registry_view *view);

/** Write the host, without brackets, at which the engine of `caller` reaches that of `target`, as
 * for a KV transfer. Engines on one host use loopback, since they may listen on nothing else. */
void gv_worker_host_for(const struct gv_worker *target, const char *caller_url,
                        char host[GV_WORKER_URL_MAX]);

#endif
