/*
 * endpoint.h - the workers as one loop connects to them: their addresses and their connections.
 *
 * An endpoint is made when its worker is first used, and lives as long as the set it belongs to; or
 * until the index of its worker is given to another one, which happens long after the worker has
 * gone; or until gv_endpoints_shrink().
 * This header has the addresses; connection.h has the connections.
 *
 * When the addresses of a name have expired, a new connection waits for DNS. If that fails, or has
 * not answered within GV_ENDPOINT_DNS_WAIT_MS, the old addresses are used while the lookup goes on
 * (RFC 8767). A loop that has none, or older ones, takes the one that another loop reached last.
 *
 * One thread.
 */
#ifndef GV_UPSTREAM_ENDPOINT_H
#define GV_UPSTREAM_ENDPOINT_H

#include "grapevine/base/list.h"
#include "grapevine/config/config.h"
#include "grapevine/http/uri.h"
#include "grapevine/net/resolve.h"
#include "grapevine/net/timer.h"
#include "grapevine/net/tls.h"
#include "grapevine/routing/health/activity.h"
#include "grapevine/routing/workers/registry.h"

/* Limit of discovery: Addresses that are tried for one worker. Beyond: Further ones are not
 * used. */
#define GV_ENDPOINT_ADDRS_MAX 8
/* Limit of discovery, in ms: The wait of a new connection for DNS, if the worker has had an
 * address. Beyond: The last address is used. */
#define GV_ENDPOINT_DNS_WAIT_MS 250u

struct gv_endpoints;

/* What is called, if it is no worker: a node, or the Kubernetes API. */
struct gv_destination {
    struct gv_uri uri;
    struct gv_addr addr;  /* to connect to; unset: the addresses of the host */
    const char *tls_name; /* to verify in the certificate; NULL: the host */
};

/* What has ended a connection early, in more detail than its gv_cause. */
struct gv_loss {
    enum gv_err err;         /* of the stream, the parser or DNS */
    const char *tls_trouble; /* as gv_stream_trouble(); borrowed while the loss is reported */
};

struct gv_endpoint {
    struct gv_endpoints *endpoints;           /* borrowed */
    const struct gv_provider_model *provider; /* borrowed; NULL: it is no provider */
    const struct gv_http_proxy *proxy; /* borrowed; if set, `addrs` are those of this proxy */
    uint32_t index;                    /* of the worker */
    uint32_t engine;                   /* index of its engine; shared by the ranks of one engine */
    char url[GV_WORKER_URL_MAX];
    char id[sizeof((struct gv_worker *)NULL)->id];  /* for clients, who are not told the URL */
    struct gv_uri uri;                              /* its authority has `name` */
    char name[sizeof((struct gv_uri *)NULL)->host]; /* for Host and TLS; see GV_LABEL_HOST */
    struct gv_addr addrs[GV_ENDPOINT_ADDRS_MAX];
    uint32_t addr_count;   /* 0: to be resolved */
    uint32_t addr_at;      /* the one in use; a failed connection moves to the next */
    bool is_secure;        /* https:// */
    bool is_local;         /* `uri` is the worker's loopback URL */
    bool is_numeric;       /* the URL holds an address, so nothing is resolved */
    bool expects_one_host; /* service discovery does not expand its name; false once warned */
    bool is_resolving;
    bool is_overdue;         /* the lookup has taken too long to wait for it */
    uint64_t asked_at_ms;    /* when it began */
    uint64_t addrs_until_ms; /* then they are resolved again */
    struct gv_list idle;     /* connections, the one that is idle longest first */
    struct gv_list waiting;  /* connections that wait for an address */
    uint32_t idle_count;
    uint32_t hangup_count; /* connections that the worker has closed; it may wrap around */
    uint64_t pinged_at_ms; /* its user has last asked whether it lives; 0: never */
    /* Why the connection that has just failed could not be made, or its response was bad; "":
     * nothing is known beyond the cause. */
    char trouble[GV_TLS_TROUBLE_BYTES];
    struct gv_loss loss; /* of the same connection */
};

/* Private to endpoint.c and connection.c. */
struct gv_endpoints {
    struct gv_loop *loop;           /* borrowed */
    const struct gv_config *config; /* borrowed; NULL: no connection is used twice */
    struct gv_tls *tls;             /* borrowed; NULL: https:// is not supported */
    struct gv_tls *provider_tls;    /* borrowed; the same for providers */
    struct gv_activity *activity;   /* borrowed; NULL: activity is not recorded */
    struct gv_resolver *resolver;   /* owned */
    struct gv_timer *dns_timer;     /* owned: until the next lookup is overdue */
    bool is_dns_timer_set;
    struct gv_endpoint **by_index; /* owned, with its endpoints; NULL where there is none */
    uint32_t room;                 /* places in by_index */
    uint32_t destination_count;    /* of gv_endpoint_add() */
    struct gv_list connections;    /* those with a stream that are not idle */
    uint32_t connection_count;     /* with a stream, in any state */
    uint32_t idle_count;
    uint32_t lookup_count; /* whose callback has not returned */
    bool closing;
    void (*on_closed)(void *owner);
    void *owner;
};

/** `config`, `tls` (for https:// workers) and `activity` are borrowed; each may be NULL.
 * Errors: GV_ENOMEM; as gv_resolver_open(). */
GV_MUST_USE enum gv_err gv_endpoints_open(struct gv_loop *loop, const struct gv_config *config,
                                          struct gv_tls *tls, struct gv_activity *activity,
                                          struct gv_endpoints **endpoints);

/** Providers have a TLS context of their own, so that they never see the certificate that the node
 * presents to workers. `tls` is borrowed. */
void gv_endpoints_set_provider_tls(struct gv_endpoints *endpoints, struct gv_tls *tls);

/** After many workers have gone, free the endpoints above all indexes of `view`. The caller holds
 * none of those. Does nothing while a connection is in use. */
void gv_endpoints_shrink(struct gv_endpoints *endpoints, const struct gv_registry_view *view);

/**
 * Close every connection without a callback to its user. `on_closed` comes when the last one and
 * the last lookup are gone, perhaps from inside; the endpoints are freed when it returns.
 */
void gv_endpoints_close(struct gv_endpoints *endpoints, void (*on_closed)(void *owner),
                        void *owner);

/**
 * The endpoint of `worker`, made when there is none yet. It stays valid until the set is closed.
 *
 * Errors: GV_EUNSUPPORTED https:// without `tls`; GV_EINVAL its URL is not valid; GV_EREFUSED the
 * worker that had this index before still has a connection under way; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_endpoint_get(struct gv_endpoints *endpoints,
                                        const struct gv_worker *worker,
                                        struct gv_endpoint **endpoint);

/** Make an endpoint for `destination`, in a set that has no workers. It stays valid until the set
 * is closed. Errors: GV_EUNSUPPORTED https:// without `tls`; GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_endpoint_add(struct gv_endpoints *endpoints,
                                        const struct gv_destination *destination,
                                        struct gv_endpoint **endpoint);

/** The endpoint of the worker with this index; NULL: there is none yet. */
struct gv_endpoint *gv_endpoint_find(const struct gv_endpoints *endpoints, uint32_t index);

/** The time of the endpoint's loop. */
uint64_t gv_endpoint_now_ms(const struct gv_endpoint *endpoint);

/** Record that the engine, or the host it runs on, has sent something. */
void gv_endpoint_note_activity(const struct gv_endpoint *endpoint);

/** Record that the engine has begun a response, or else has refused a connection. */
void gv_endpoint_note_port(const struct gv_endpoint *endpoint, bool is_open);

/** A call has failed. Mark the endpoint as silent if it has sent nothing to any loop for
 * --worker-silence-timeout-secs. Returns whether that is new. */
bool gv_endpoint_check_silence(const struct gv_endpoint *endpoint);

/** Close connections that were idle for too long, and all idle ones of workers that are not in
 * `view`, which may be NULL. Only a few at a time; false: more may be due. */
bool gv_endpoints_sweep(struct gv_endpoints *endpoints, const struct gv_registry_view *view);

/** Idle connections over all endpoints. */
uint32_t gv_endpoints_idle_count(const struct gv_endpoints *endpoints);

/* ---- for connection.c and upstream.c ---- */

/** After gv_endpoints_close(), once no connection or lookup is left: call on_closed, and free. */
void gv_endpoints_free_if_closed(struct gv_endpoints *endpoints);

/** The TLS context for this kind of endpoint; NULL: there is none. */
struct gv_tls *gv_endpoint_tls(const struct gv_endpoint *endpoint);

/** Is there an address to use without waiting for DNS? */
bool gv_endpoint_has_address(const struct gv_endpoint *endpoint, uint64_t now_ms);

/** Resolve the host name, then call gv_connections_connect(). Errors: as gv_resolve(). */
GV_MUST_USE enum gv_err gv_endpoint_resolve(struct gv_endpoint *endpoint);

/** Say in `trouble` that the name was not resolved; `err` is one of gv_resolve(). */
void gv_endpoint_note_unresolved(struct gv_endpoint *endpoint, enum gv_err err);

/** A connection to `addr` was made. */
void gv_endpoint_note_reached(const struct gv_endpoint *endpoint, const struct gv_addr *addr);

/** The address in use failed: use the next one, and resolve the name again. */
void gv_endpoint_skip_address(struct gv_endpoint *endpoint);

/** Resolve the name when its addresses are old. An endpoint whose connections are always busy would
 * otherwise never notice that the name has moved. */
void gv_endpoint_refresh(struct gv_endpoint *endpoint);

/* ---- implemented by connection.c ---- */

/** Connect the connections that waited for an address; without one they are lost. */
void gv_connections_connect(struct gv_endpoint *endpoint);

/** Close idle connections to addresses that the endpoint no longer has. */
void gv_connections_close_moved(struct gv_endpoint *endpoint);

/** Close up to `most` connections that are idle for `idle_ms` or longer. Returns their number. */
uint32_t gv_connections_expire(struct gv_endpoint *endpoint, uint64_t idle_ms, uint32_t most);

/** Close all idle connections. */
void gv_connections_close_idle(struct gv_endpoint *endpoint);

/** Close every connection without a callback to its user. */
void gv_connections_close(struct gv_endpoints *endpoints);

#endif
