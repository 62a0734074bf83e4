/*
 * proxy.h - the data path of one loop: accepts clients, and forwards their requests to workers.
 *
 * There is one proxy per loop. All listen on the same port, and share only what gv_proxy_shared
 * points to. A proxy owns its clients, requests and connections to workers.
 *
 *     open --gv_proxy_drain--> draining --on_drained--> drained --gv_proxy_close--> on_closed
 *
 * Its memory is freed with on_closed.
 *
 * Opened on its loop's thread or before that loop runs, one proxy at a time. gv_proxy_drain(),
 * gv_proxy_close() and gv_proxy_stats() may be called from any thread; callbacks run on the loop's
 * thread.
 */
#ifndef GV_PROXY_PROXY_H
#define GV_PROXY_PROXY_H

#include "grapevine/base/addr.h"
#include "grapevine/config/config.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/tls.h"
#include "grapevine/proxy/local.h"
#include "grapevine/routing/placement/placement.h"
#include <stdatomic.h>

#define GV_PROXY_REASON_BYTES 160
/* Limit of administration: Listening sockets that systemd passes. Beyond: Further ones are not
 * served; the log has `node.sockets_ignored`. */
#define GV_PROXY_SOCKETS_MAX 16

struct gv_concurrency_limiter;
struct gv_daily_tokens;
struct gv_token_limiter;
struct gv_queues;
struct gv_rate_limiter;
struct gv_recent;
struct gv_tenants;
struct gv_turn_log;
struct gv_waiters;

/* Gets the `text` of saved bills, and returns whether it is valid. Without `taker`, it only checks.
 */
typedef bool (*gv_open_bills_fn)(void *taker, struct gv_slice text);

/* Callbacks to the owner of the proxies. Called on the thread of any loop; must not block. */
struct gv_proxy_events {
    /** A decision was recorded in the tries: send `operation`, borrowed for the call, to the other
     * nodes. */
    void (*publish)(void *owner, const struct gv_operation *operation);
    /**
     * Is the node ready, apart from its workers? false: it is draining, or the mesh is not
     * synchronised yet; `reason` says which.
     */
    bool (*is_ready)(void *owner, char reason[GV_PROXY_REASON_BYTES]);
    /** Answer a request that is not for a worker; `call` is moved, see local.h. */
    void (*local)(void *owner, struct gv_local_call *call);
    /** Does the router answer this path itself, with any method? NULL: every path that engines are
     * not known to serve. */
    bool (*has_route)(const char *path);
    /** Who may call such a path, and what is it charged? NULL: as for inference, and nothing. */
    struct gv_route_rule (*rule_of)(enum gv_method method, const char *path);
    /** The role of a key that begins with GV_OWN_KEY_PREFIX. NULL: all such keys are unknown. */
    gv_own_role_fn own_role;
    /** Does the answer to such a request depend on its body? Others are not stored. NULL: always.
     */
    bool (*takes_body)(enum gv_method method, const char *path);
    /** Was the node ever ready for requests? Once true, it stays true. NULL: always true. */
    bool (*has_started)(void *owner);
    /** Keep `text` in the state directory `dir`, and give each such text back once. These two may
     * block, and are called as the node stops and starts. NULL: nothing is kept. */
    bool (*save_bills)(const char *dir, struct gv_slice text);
    void (*load_bills)(const char *dir, gv_open_bills_fn take, void *taker);
};

/* What all proxies and probes of a node share. Everything is borrowed, and must outlive them. */
struct gv_proxy_shared {
    const struct gv_config *config;
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_breakers *breakers;
    struct gv_activity *activity;
    struct gv_panic *panic;                    /* NULL: panic_per_second is 0 */
    struct gv_queues *queues;                  /* NULL: requests never wait for room at a worker */
    struct gv_waiters *waiters;                /* NULL: waiting requests are never shed */
    struct gv_abort_log *abort_log;            /* NULL: waiting requests are never aborted */
    struct gv_policy *policies[GV_POOL_COUNT]; /* one per pool; all set */
    struct gv_policy
        *keyed[GV_POOL_COUNT]; /* for requests with a routing key; NULL: as `policies` */
    const struct gv_fingerprint_secret *secret;
    const char *node_name;
    struct gv_concurrency_limiter *concurrency; /* NULL: no limit */
    struct gv_tenants *tenants;                 /* NULL: there are none */
    struct gv_latest *latest;                   /* NULL: there are no reloads. See latest.h */
    struct gv_rate_limiter *rate_limiter;       /* NULL: no tenant has a rate limit */
    struct gv_token_limiter *token_limiter;     /* may be NULL if no limit_rules are configured */
    struct gv_daily_tokens *daily_tokens;       /* NULL: the tokens of providers are not counted */
    struct gv_recent *recent;                   /* NULL: no requests are kept for the dashboard */
    struct gv_turn_log *turn_log;               /* NULL: no turns are kept for operators */
    struct gv_tls *client_tls;                  /* for the port; NULL: plain HTTP */
    struct gv_tls *worker_tls;                  /* for https:// workers; NULL: there are none */
    struct gv_tls *provider_tls;                /* the same for providers */
    int inherited_fds[GV_PROXY_SOCKETS_MAX];    /* listening sockets in place of the address */
    uint32_t inherited_count;
    uint32_t loop_count;                  /* proxies that share the port; at least 1 */
    atomic_uint *connection_count;        /* of all proxies, for --max-connections */
    const struct gv_proxy_events *events; /* static */
    void *owner;                          /* first argument of the events */
};

static inline struct gv_known_keys gv_proxy_known_keys(const struct gv_proxy_shared *shared)
{
    return (struct gv_known_keys){shared->config, shared->tenants,
                                  shared->events != NULL ? shared->events->own_role : NULL,
                                  shared->owner};
}

/** Make a struct gv_placement that uses the registry, tries, loads and policies of `shared`. The
 * caller sets the callbacks. `eligible` is working memory for picks, with GV_WORKERS_MAX
 * entries. */
struct gv_placement gv_proxy_placement(const struct gv_proxy_shared *shared,
                                       const struct gv_worker **eligible);

/** Has the node prefill or decode workers, or does --pd-disaggregation announce them? */
bool gv_proxy_has_pairs(const struct gv_proxy_shared *shared, const struct gv_registry_view *view);

/** The bytes that all bodies and answers of a node may take. It may read the system's files. */
uint64_t gv_proxy_buffer_budget(const struct gv_config *config);

struct gv_proxy;
typedef void (*gv_proxy_fn)(void *owner);

/**
 * Listen on `addr` (port 0: the kernel chooses; SO_REUSEPORT when loop_count > 1).
 * Errors: as gv_listener_open(); GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_proxy_open(struct gv_loop *loop, const struct gv_proxy_shared *shared,
                                      const struct gv_addr *addr, struct gv_proxy **proxy);

/** The address bound, with the real port. With several inherited sockets, that of the first. */
struct gv_addr gv_proxy_address(const struct gv_proxy *proxy);

/**
 * Finish the requests that run, and accept no more clients: every response says Connection: close,
 * idle clients are closed, and so is the port after `settle_ms`, the time that load balancers need
 * to notice. `on_drained` is called once, when the port is closed and the last client is gone. The
 * caller limits the time: gv_proxy_close() does not wait. Once per proxy.
 */
void gv_proxy_drain(struct gv_proxy *proxy, uint64_t settle_ms, gv_proxy_fn on_drained,
                    void *owner);

/**
 * Close everything at once. `on_closed` is called once, when every connection is closed and every
 * local call is answered; the proxy is freed when it returns. The loop must run until then. Once
 * per proxy. If the proxy is draining, on_drained is not called any more.
 */
void gv_proxy_close(struct gv_proxy *proxy, gv_proxy_fn on_closed, void *owner);

struct gv_proxy_stats {
    uint64_t connections; /* of clients, now */
    uint64_t exchanges;   /* requests that run now */
    uint64_t requests;    /* since the start */
    uint64_t idle_upstreams;
    uint64_t queued_bytes;      /* waiting for clients to read them */
    uint64_t http2_connections; /* of `connections` */
};
/** Numbers of this loop, at most about 100 ms old. */
void gv_proxy_stats(const struct gv_proxy *proxy, struct gv_proxy_stats *stats);

#endif
