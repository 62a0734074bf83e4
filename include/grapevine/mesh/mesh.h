/*
 * mesh.h - connects this node with the others: carries gossip over the network, and keeps registry,
 * tries and load table in step with it.
 *
 * Above the pure gossip engine are the registry, the tries and the load table of this node; below
 * it are TCP sessions and UDP datagrams. Everything runs on the loop on which the mesh was opened
 * (the mesh thread). The functions marked "any thread" post to that loop and return at once.
 *
 *     gv_mesh_list_worker --> this node's list --+
 *                                                v
 *     gv_mesh_put_worker ---> record in the mesh ---> registry of every node, this one included
 *     gv_mesh_publish ------> operation log --------> tries of every other node
 *
 * A worker gets into a registry in no other way, whether a flag, the API or another node named it.
 * A node without a mesh (--enable-mesh not set) runs the same engine without sockets.
 */
#ifndef GV_MESH_MESH_H
#define GV_MESH_MESH_H

#include "grapevine/base/addr.h"
#include "grapevine/base/err.h"
#include "grapevine/config/config.h"
#include "grapevine/gossip/engine.h"
#include "grapevine/net/loop.h"
#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/health/check_turns.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/registry.h"

struct gv_mesh;
struct gv_keyring;
struct gv_queues;

/* Called on the mesh thread; each may be NULL. */
struct gv_mesh_events {
    /** The first synchronisation is over: this node's state equals that of a peer, or there is no
     * peer, or the timeout has passed. Called once. */
    void (*on_synced)(void *owner);

    /** A setting of the cluster was changed by any node; `value` NULL: it was unset. */
    void (*on_setting)(void *owner, const char *name, const char *value);

    /** Another node has this node's name, see gossip/engine.h: the process must end with an
     * error. */
    void (*on_conflict)(void *owner, const struct gv_addr *other);
};

struct gv_mesh_options {
    const struct gv_config *config;   /* borrowed: cluster_id, seeds, mesh_*, state_dir, ... */
    const char *node;                 /* copied; this node's name, below GV_NODE_NAME_MAX */
    const char *http_url;             /* copied; where this node's API answers; "" unknown */
    const struct gv_keyring *keyring; /* borrowed; NULL: nothing is encrypted */
    struct gv_registry *registry;     /* borrowed until the loop is freed, as the next two */
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_rate_limiter *rate_limiter;   /* borrowed, too; NULL: no tenant has a limit */
    struct gv_token_limiter *token_limiter; /* borrowed, too; NULL: nothing is counted */
    struct gv_daily_tokens *daily_tokens;   /* the same */
    struct gv_queues *queues;               /* borrowed, too; NULL: no request waits for room */
    struct gv_mesh_events events;           /* copied */
    void *owner;                            /* borrowed; first argument of each event */
};

/** Can all --seeds be read? Logs those that cannot; gv_mesh_open() would fail for them. */
bool gv_mesh_check_seeds(const struct gv_config *config);

/**
 * Bind the mesh port (when config->enable_mesh), start the engine, connect to the seeds. On the
 * loop's thread or before it runs.
 *
 * Errors: GV_EINVAL a name or seed that cannot be read; GV_EAUTH no keys, not a loopback address
 * and no --mesh-insecure, or not allowed to bind; GV_EEXISTS the port is taken; GV_EIO; GV_ENOMEM.
 * The cause is logged.
 */
GV_MUST_USE enum gv_err gv_mesh_open(struct gv_loop *loop, const struct gv_mesh_options *options,
                                     struct gv_mesh **mesh);

/**
 * Close everything at once; the other nodes find out by their failure detectors (gv_mesh_leave()
 * tells them). On the loop's thread but not from inside an event, or when the loop does not run. No
 * other thread may use the mesh any more. The loop frees the memory of the sessions, at the latest
 * in gv_loop_free(). NULL is fine.
 */
void gv_mesh_close(struct gv_mesh *mesh);

/** The mesh address bound, with the real port; unset when the mesh is not enabled. Any thread. */
struct gv_addr gv_mesh_addr(const struct gv_mesh *mesh);

/**
 * Send an operation that this node has applied to the other nodes; it is copied with its
 * fingerprints. Any thread; takes no lock that the mesh thread holds while it works. When there is
 * no room the operation is counted as dropped, and published again from the tries once there is.
 */
void gv_mesh_publish(struct gv_mesh *mesh, const struct gv_operation *operation);

/**
 * Add or replace a worker on every node; url, pool, models, bootstrap_port, priority, cost,
 * capacity and runtime travel, api_key and source stay here. The registry has it soon after. Any
 * thread. Errors: GV_EINVAL no URL, more than GV_WORKER_MODELS_MAX models or 128 KiB of their
 * names; GV_EFULL too much is waiting; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_mesh_put_worker(struct gv_mesh *mesh, const struct gv_worker *worker);

/**
 * Remove a worker on every node; its tries are forgotten everywhere. Registries keep it as draining
 * while any node has a request there. Any thread. A URL that no node knows is ignored. Errors as
 * gv_mesh_put_worker().
 */
GV_MUST_USE enum gv_err gv_mesh_delete_worker(struct gv_mesh *mesh, const char *url);

/**
 * Give the engine of the worker at `url` a worker for each of `ranks`, in place of the whole worker
 * or of those from an earlier split. A rank that was given with its URL is left alone. Any thread.
 * Errors as gv_mesh_put_worker().
 */
GV_MUST_USE enum gv_err gv_mesh_split_worker(struct gv_mesh *mesh, const char *url,
                                             struct gv_rank_numbers ranks);

/**
 * Add a worker to the list of this node, or describe it anew; take one off it; and make these
 * changes count. gossip/worker_lists.h says what follows from the lists of all nodes.
 * `silent_sources` has a bit for each enum gv_discovery_source that does not answer. Any thread.
 * Errors as gv_mesh_put_worker().
 */
GV_MUST_USE enum gv_err gv_mesh_list_worker(struct gv_mesh *mesh, const struct gv_worker *worker);
GV_MUST_USE enum gv_err gv_mesh_unlist_worker(struct gv_mesh *mesh, const char *url);
GV_MUST_USE enum gv_err gv_mesh_publish_list(struct gv_mesh *mesh, uint32_t silent_sources);

/** If an operator adds `worker` with a loopback URL, give it the name and the labels that tie it to
 * this node's host (routing/workers/loopback.h). Listed workers get them anyway. Any thread. */
void gv_mesh_name_loopback_worker(struct gv_mesh *mesh, struct gv_worker *worker);

/** Find the first live node on the host of a worker that was given on loopback. false: there is
 * none, or it is another kind of worker. Any thread. */
bool gv_mesh_find_host_node(struct gv_mesh *mesh, const struct gv_worker *worker,
                            char node[GV_NODE_NAME_MAX]);

/** Is such a worker ready at that node, which is another one? Any thread. */
bool gv_mesh_is_ready_at_its_host(struct gv_mesh *mesh, const struct gv_worker *worker);

/* The reasons for which a worker of the registry is draining. */
#define GV_MESH_REASON_DRAINED "drained" /* it stays, until an operator undrains or removes it */
#define GV_MESH_REASON_REMOVED "removed" /* it goes when its requests have ended */

/* It is listed only until its requests have ended. */
static inline bool gv_mesh_is_removed(const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_DRAINING &&
           strcmp(worker->reason, GV_MESH_REASON_REMOVED) == 0;
}

enum gv_worker_action {
    GV_ACTION_DRAIN = 0, /* no node gives it new requests, whoever writes its record again */
    GV_ACTION_UNDRAIN,
    GV_ACTION_REMOVE, /* with its ranks; it stays removed although a configuration names it */
    GV_ACTION_READMIT /* a configuration may add it again */
};

/** Do on every node what an operator has asked for. Any thread. Errors as gv_mesh_put_worker(). */
GV_MUST_USE enum gv_err gv_mesh_act_on_worker(struct gv_mesh *mesh, const char *url,
                                              enum gv_worker_action action);

/** Replace this node's key for workers that have none of their own. `key` is borrowed until the
 * node ends. `is_for_added`: workers that were added over the API get it too. Any thread. Errors:
 * GV_EFULL. */
GV_MUST_USE enum gv_err gv_mesh_set_worker_key(struct gv_mesh *mesh, const char *key,
                                               bool is_for_added);

/**
 * Set `name` on every node, now and later ones; `value` NULL: unset it. The caller has checked that
 * they are valid (config/setting.h). Any thread. Errors: GV_EINVAL a text over its limit; GV_EFULL
 * too much is waiting, or too many names; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_mesh_put_setting(struct gv_mesh *mesh, const char *name,
                                            const char *value);

/** Make all nodes forget a member, unless it is alive or suspect by then. Any thread. Errors:
 * GV_EFULL. */
GV_MUST_USE enum gv_err gv_mesh_forget_member(struct gv_mesh *mesh, const char *name);

/**
 * Find the address of this host at which other nodes reach a mesh that listens on all addresses.
 * Its port is 0. Any thread; may block. Errors: GV_ENOTFOUND there is none, or several may be
 * meant.
 */
GV_MUST_USE enum gv_err gv_mesh_find_host(const struct gv_config *config, struct gv_addr *addr);

/**
 * `*addr` is what --mesh-advertise-host has resolved to. /etc/hosts often has a loopback address
 * for the host's own name, which no peer can use. Then it is replaced as by gv_mesh_find_host(),
 * and the result is true. For a node that listens on all addresses; may block.
 */
bool gv_mesh_replace_own_name(const struct gv_config *config, struct gv_addr *addr);

/** Replace options.rate_limiter; the old one stays borrowed. Any thread. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_mesh_set_rate_limiter(struct gv_mesh *mesh,
                                                 struct gv_rate_limiter *rate_limiter);

/** Put the providers of a reloaded configuration into the registry. They are borrowed, and may be
 * NULL. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_mesh_set_providers(struct gv_mesh *mesh, struct gv_providers *providers);

/** Publish this node's opinion of a worker's health. Any thread; dropped when too much waits. */
void gv_mesh_set_health(struct gv_mesh *mesh, const char *url, enum gv_worker_state state,
                        const char *reason);

/** Publish the gv_turns_digest() of a worker. Any thread; dropped when too much waits. */
void gv_mesh_publish_digest(struct gv_mesh *mesh, const char *url);

/** This node's place among the live ones, for its turns at health checks. Any thread. */
struct gv_turns gv_mesh_turns(struct gv_mesh *mesh);

/** Announce whether this node takes requests. Any thread. */
void gv_mesh_set_ready(struct gv_mesh *mesh, bool ready);

/**
 * Start anti-entropy with all peers now: compare the live entries and exchange those that differ.
 * It also happens once a minute. Any thread; dropped when too much waits for the mesh thread.
 */
void gv_mesh_compare(struct gv_mesh *mesh);

/**
 * Announce that this node leaves, and send what waits. `on_left` (NULL is fine) is called once, on
 * the mesh thread, when the kernel has taken everything or after half a second. Any thread.
 */
void gv_mesh_leave(struct gv_mesh *mesh, void (*on_left)(void *owner), void *owner);

#endif
