/*
 * server.h - the control plane over HTTP: probes, metrics, workers, and the state of the cluster.
 *
 * Requests come from two sides and get the same responses: the data port hands over what it does
 * not route (gv_admin_call), and the admin port (--prometheus-port) has connections of its own,
 * which respond even when the data loops are saturated. Paths:
 *
 *     GET  /metrics /health /liveness /readiness (the data port answers these three itself)
 *     GET  /v1/models /v1/models/{model}
 *     GET  /get_model_info /get_server_info /health_generate /get_loads
 *     POST /flush_cache
 *     GET POST /workers, GET PUT PATCH DELETE /workers/{id}
 *     POST /add_worker /remove_worker /finish_session, GET /list_workers, GET POST /v1/rl/...
 *     GET  /grapevine/v1/status nodes workers trees digest, POST /grapevine/v1/explain
 *     GET  /grapevine/v1/overview report, /grapevine/dashboard (the page: admin port only)
 *     GET  /grapevine/v1/keys, POST /grapevine/v1/keys/install use retire
 *     GET POST /grapevine/v1/models
 *     GET  /grapevine/v1/settings, PUT DELETE /grapevine/v1/settings/{name}
 *     GET  /grapevine/v1/config, POST /grapevine/v1/reload, PUT DELETE /grapevine/v1/drained/{id}
 *
 * A third port (--health-check-port) answers the three probes and nothing else, always in plain
 * HTTP. The table in src/admin/routes.c says who may call each path.
 *
 * Opened on the service loop's thread or before it runs. Everything else is called on that thread,
 * except gv_admin_call().
 */
#ifndef GV_ADMIN_SERVER_H
#define GV_ADMIN_SERVER_H

#include "grapevine/admin/own_keys.h"
#include "grapevine/admin/reload.h"
#include "grapevine/engines/probe.h"
#include "grapevine/mesh/mesh.h"
#include "grapevine/proxy/proxy.h"

/* Limit of administration, in bytes: A request's body on the admin port. Beyond: 413. */
#define GV_ADMIN_BODY_MAX (8u * 1024 * 1024)
/* Limit of administration: Connections to the admin port. Beyond: Further ones are closed at
 * once. */
#define GV_ADMIN_CONNECTIONS_MAX 256
/* Limit of administration: Admin requests from the port for clients that wait for their response.
 * Beyond: 503 `overloaded`. */
#define GV_ADMIN_CALLS_MAX 4096
#define GV_ADMIN_IDLE_MS   60000 /* until an idle client is closed */

struct gv_admin;
struct gv_discovery;
struct gv_jobs;
struct gv_fan_outs;
struct gv_setting_writes;
struct gv_pressures;
struct gv_recorder;
struct gv_window;

/* The parts of the node that admin shows and changes. Borrowed; they must outlive it. */
struct gv_admin_parts {
    const struct gv_proxy_shared *shared;
    const struct gv_discovery *discovery; /* may be NULL */
    struct gv_mesh *mesh;
    struct gv_own_keys *own_keys;        /* may be NULL */
    struct gv_probe *probe;              /* woken when a worker is added; may be NULL */
    struct gv_proxy *const *proxies;     /* shared->loop_count of them, for metrics */
    const char *http_url;                /* of the data port, as others reach it */
    struct gv_reload_hooks reload_hooks; /* zeros: there are no reloads */
    uint64_t started_wall_ms;
    uint64_t started_at_ms;       /* of the loops' clock */
    struct gv_tls *tls;           /* of the admin port; NULL: plain HTTP */
    struct gv_addr probe_addr;    /* of the port for probes only; family 0: none */
    struct gv_fan_outs *fan_outs; /* set by gv_admin_open(), as those that follow; leave NULL */
    struct gv_jobs *jobs;
    struct gv_setting_writes *setting_writes;
    struct gv_window *window;
    struct gv_pressures *pressures;
    struct gv_recorder *recorder;
    const struct gv_demand *demand;
};

/** Listen on `addr`. Errors: as gv_listener_open(); GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_admin_open(struct gv_loop *loop, const struct gv_admin_parts *parts,
                                      const struct gv_addr *addr, struct gv_admin **admin);

/** The address bound, with the real port. */
struct gv_addr gv_admin_address(const struct gv_admin *admin);

/** Is there a handler for this path, with any method? Any thread. */
bool gv_admin_has_route(const char *path);

/** Who may send this request to the data port, and what is it charged? Any thread. */
struct gv_route_rule gv_admin_rule_of(enum gv_method method, const char *path);

/** Does a request with this method and path have a body that is read? Any thread. */
bool gv_admin_takes_body(enum gv_method method, const char *path);

/** Does the answer to such a request depend on what workers say? Any thread. */
bool gv_admin_asks_workers(enum gv_method method, const char *path);

/** Respond to a call of the data port; it is moved. Any thread. When too many wait, it gets a
 * 503. */
void gv_admin_call(struct gv_admin *admin, struct gv_local_call *call);

/** Close the ports and all clients. No call may come any more. Freed by the loop. NULL is fine. */
void gv_admin_close(struct gv_admin *admin);

#endif
