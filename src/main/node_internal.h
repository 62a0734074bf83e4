/*
 * node_internal.h - struct gv_node, shared by node.c (opens and closes its parts), routing.c,
 * data.c and mesh.c (make the larger parts), lifecycle.c (runs it), start.c (what waits for the
 * start), certs.c (its TLS certificates) and files.c (its key ring).
 */
#ifndef GV_MAIN_NODE_INTERNAL_H
#define GV_MAIN_NODE_INTERNAL_H

#include "grapevine/admin/discovery.h"
#include "grapevine/admin/own_keys.h"
#include "grapevine/admin/server.h"
#include "grapevine/admin/warm_restart.h"
#include "grapevine/base/lock.h"
#include "grapevine/config/setting.h"
#include "grapevine/crypto/keyring.h"
#include "grapevine/engines/probe.h"
#include "grapevine/gossip/engine.h"
#include "grapevine/kvevents/listener.h"
#include "grapevine/mesh/mesh.h"
#include "grapevine/mesh/view.h"
#include "grapevine/net/inbox.h"
#include "grapevine/net/timer.h"
#include "grapevine/net/tls.h"
#include "grapevine/proxy/concurrency_limit.h"
#include "grapevine/proxy/latest.h"
#include "grapevine/proxy/proxy.h"
#include "grapevine/proxy/tenants.h"
#include "grapevine/routing/health/panic.h"
#include "grapevine/routing/tenants/rate_limit.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "main/node.h"
#include "main/watchdog.h"

/* Limit of administration: Threads that carry requests. Beyond: A higher --threads, or number of
 * cores, counts as this one. */
#define GV_NODE_LOOPS_MAX 256
#define GV_START_HELD_MAX 256 /* questions about workers that wait for the start; more do not */

enum gv_node_phase {
    GV_NODE_OPENING = 0,
    GV_NODE_RUNNING,
    GV_NODE_DRAINING, /* no new requests; those under way go on */
    GV_NODE_LEAVING,  /* the leave is announced to the other nodes */
    GV_NODE_CLOSING,  /* connections are closed */
    GV_NODE_GONE
};

struct gv_node {
    const struct gv_config *config; /* borrowed; of the start. `shared` has the one in force */
    gv_node_load_fn load_config;    /* reads the configuration again */
    char name[GV_NODE_NAME_MAX];
    char http_url[128];
    struct gv_keyring *keyring; /* owned, as all pointers down to `admin`; NULL without keys */
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_breakers *breakers;
    struct gv_activity *activity;
    struct gv_recent *recent;
    struct gv_turn_log *turn_log;
    struct gv_panic *panic;
    struct gv_queues *queues;
    struct gv_waiters *waiters;
    struct gv_abort_log *abort_log;
    /* Policies, limiters and tenants are those of the start. `shared` has the ones in force. */
    struct gv_policy *policies[GV_POOL_COUNT];
    struct gv_policy *keyed[GV_POOL_COUNT];     /* for requests with a routing key; may be NULL */
    struct gv_concurrency_limiter *concurrency; /* NULL without limits */
    struct gv_rate_limiter *rate_limiter;       /* NULL: no tenant has a limit */
    struct gv_token_limiter *token_limiter;     /* what tenants have spent; outlives reloads */
    struct gv_daily_tokens *daily_tokens;       /* the same for providers */
    struct gv_tenants *tenants;                 /* NULL: clients need no key */
    struct gv_latest *latest;
    struct gv_generation *generation; /* of the last reload; NULL: there was none */
    bool has_old_tenants;             /* generations before it have some that can be freed */
    struct gv_timer *keys_timer;      /* checks the key files */
    uint64_t seen_key_stamp;          /* of these files, at the last check */
    uint64_t read_key_stamp;          /* the same, when they were last read */
    struct gv_own_keys *own_keys;     /* owned */
    struct gv_fingerprint_secret secret;
    struct gv_tls *client_tls; /* NULL: the data port speaks plain HTTP */
    struct gv_tls *admin_tls;  /* NULL: the admin port speaks plain HTTP */
    struct gv_tls *worker_tls;
    struct gv_tls *provider_tls;  /* NULL: worker_tls serves for providers too */
    struct gv_timer *certs_timer; /* checks their files */
    struct gv_buf plain_answer;   /* owned; the response to plain HTTP on a TLS port */
    struct gv_loop *service;
    struct gv_loop *mesh_loop;
    struct gv_loop *data[GV_NODE_LOOPS_MAX];
    struct gv_proxy *proxies[GV_NODE_LOOPS_MAX];
    struct gv_inbox *inbox;       /* events from other threads, to the service loop */
    struct gv_timer *ready_timer; /* updates readiness */
    struct gv_timer *phase_timer; /* the longest a phase may take */
    struct gv_mesh *mesh;
    struct gv_kv_listener *kv_listener; /* owned; NULL: with --kv-events off */
    struct gv_discovery *discovery;
    struct gv_warm_restart *warm_restart; /* NULL: without --state-dir */
    struct gv_probe_shared probe_shared;
    struct gv_probe *probe;
    struct gv_admin *admin;
    struct gv_watchdog *watchdog;        /* owned; NULL: nobody asks for it */
    struct gv_proxy_shared first_shared; /* what the proxies begin with; never changes */
    struct gv_proxy_shared shared;       /* of the service thread, which replaces it under `lock` */
    atomic_uint connection_count;        /* written by the proxies */
    uint32_t proxy_count;                /* opened */
    uint32_t loop_started;               /* data loops that run */
    bool mesh_started;
    uint32_t awaited; /* proxies whose drain or close is not reported yet */
    enum gv_node_phase phase;
    bool announced_started; /* to the supervisor of the process */
    bool announced_ready;
    bool signaled;
    int exit_code;
    struct gv_mutex lock;        /* guards all that follows, and admin against the data loops */
    uint64_t began_at_ms;        /* of the loops' clock; 0: not all parts are open yet */
    struct gv_settings settings; /* values of the cluster's settings that are set */
    uint64_t set_settings;       /* a bit for each of gv_setting_names() */
    bool is_draining;
    bool awaits_names;      /* gv_discovery_is_starting() */
    bool knows_workers;     /* see start.c */
    bool has_started;       /* see gv_start_is_over() */
    bool had_own_engines;   /* see gv_start_awaits_own_engine() */
    uint64_t start_version; /* of the registry when the workers were known; 0: not yet */
    uint32_t held_count;
    struct gv_local_call *held[GV_START_HELD_MAX]; /* owned */
};

/* Has an option a value? */
static inline bool gv_node_is_given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

/* ---- routing.c ---------------------------------------------------------------------------------
 */

/** Make what the data loops share to choose workers. Errors: those of its parts; the caller closes
 * it then too. */
GV_MUST_USE enum gv_err gv_node_open_routing(struct gv_node *node);

/** The parts that a reload makes anew. What `config` does not need stays, or becomes, NULL. */
GV_MUST_USE enum gv_err gv_node_make_policies(const struct gv_node *node,
                                              const struct gv_config *config,
                                              struct gv_policy *policies[GV_POOL_COUNT],
                                              struct gv_policy *keyed[GV_POOL_COUNT]);
GV_MUST_USE enum gv_err
gv_node_make_concurrency_limiter(const struct gv_config *config,
                                 struct gv_concurrency_limiter **concurrency);
GV_MUST_USE enum gv_err gv_node_make_rate_limiter(const struct gv_config *config,
                                                  struct gv_rate_limiter **rate_limiter);
struct gv_concurrency_limits gv_node_concurrency_limits(const struct gv_config *config);

/** Free it, and the key ring. No loop may run any more. */
void gv_node_close_routing(struct gv_node *node);

/* ---- data.c ------------------------------------------------------------------------------------
 */

/** Read the address that `option` names. Errors: as gv_source_read(); the cause is logged. */
GV_MUST_USE enum gv_err gv_node_read_host(const char *option, const char *host, uint16_t port,
                                          struct gv_addr *addr);

/** Open the data port, with a loop for each thread. Errors: as gv_proxy_open(); the cause is
 * logged. */
GV_MUST_USE enum gv_err gv_node_open_data(struct gv_node *node);

/** Find the URL of the data port, as other nodes can reach it. */
void gv_node_find_url(struct gv_node *node);

/* ---- mesh.c ------------------------------------------------------------------------------------
 */

/** Open the mesh, on a loop of its own. Errors: as gv_mesh_open(). */
GV_MUST_USE enum gv_err gv_node_open_mesh(struct gv_node *node);

/** Give log and policies the cluster's settings, or else the options in force. `lock` is held. */
void gv_node_apply_settings(struct gv_node *node);

/** For struct gv_reload_hooks. */
bool gv_node_find_setting(void *owner, const char *name, char *value, size_t size);

/* ---- certs.c -----------------------------------------------------------------------------------
 */

/** Load the configured certificates. Errors: as gv_tls_open(); the cause is logged. */
GV_MUST_USE enum gv_err gv_certs_read(struct gv_node *node);

/** Load the configured certificates and watch their files; SIGHUP reloads them. */
GV_MUST_USE enum gv_err gv_certs_open(struct gv_node *node);

/** Read their files again; one that cannot be used leaves the old certificate in force. */
void gv_certs_reload(struct gv_node *node);

/** Free the certificates. No loop may run any more. */
void gv_certs_close(struct gv_node *node);

/* ---- reload.c ----------------------------------------------------------------------------------
 */

/** For SIGHUP and struct gv_reload_hooks. The outcome is logged. */
bool gv_reload(void *owner, struct gv_reload_report *report);

/** For a timer: apply the edits of key files. */
void gv_reload_watch_keys(void *owner);

/** Free the tenants and keys of earlier reloads, if no loop uses them any more. */
void gv_reload_reclaim(struct gv_node *node);

/** Free what reloads have made. No loop may run any more. */
void gv_reload_free(struct gv_node *node);

/* ---- files.c -----------------------------------------------------------------------------------
 */

/** Load --mesh-keyring, if any, and derive the secret of the fingerprints. Errors: as
 * gv_keyring_load(); the cause is logged. */
GV_MUST_USE enum gv_err gv_files_open_keyring(struct gv_node *node);

/** Identifies the secret of the fingerprints in saved state; 0: they have none. */
uint64_t gv_files_fingerprint_id(const struct gv_node *node);

/* ---- start.c -----------------------------------------------------------------------------------
 */

/** All parts are open: the time limits of the start begin. */
void gv_start_begin(struct gv_node *node);

/** Note how far discovery has come, for the next two functions. Service thread. */
void gv_start_update(struct gv_node *node);

/** Has each worker had its first health check, and can they serve requests? Also true when the time
 * for that is over. Once true, it stays true. Any thread. */
bool gv_start_knows_workers(struct gv_node *node);

/** Can the node choose workers for requests? It knows them, and what the other nodes know. Once
 * true, it stays true. Any thread. */
bool gv_start_is_over(struct gv_node *node);

/** Once the start is over: is the node still unready for the sake of an engine on its own host? It
 * serves requests all the same. Any thread. */
bool gv_start_awaits_own_engine(struct gv_node *node, char reason[GV_PROXY_REASON_BYTES]);

/** Take over a call that cannot be answered before the workers are known. false: it can be answered
 * now, and stays the caller's. Any thread. */
bool gv_start_hold(struct gv_node *node, struct gv_local_call *call);

/** Answer the calls that gv_start_hold() took over. */
void gv_start_release(struct gv_node *node);

/* ---- lifecycle.c
 * ------------------------------------------------------------------------------------
 */

/** What proxies and health checks call in the node; any thread. */
extern const struct gv_proxy_events gv_node_proxy_events;
extern const struct gv_probe_events gv_node_probe_events;

/** Let admin answer a call of the data port. Any thread. */
void gv_node_answer_local(struct gv_node *node, struct gv_local_call *call);

/** Make the lock: before everything else is opened. */
void gv_lifecycle_init(struct gv_node *node);
void gv_lifecycle_deinit(struct gv_node *node);

/** Open inbox, timers and signal handlers on the service loop. */
GV_MUST_USE enum gv_err gv_lifecycle_open(struct gv_node *node);

/** All parts are open: print the addresses, and begin to update readiness. */
void gv_lifecycle_begin(struct gv_node *node);

/** Log it if other hosts can use the admin API without a key. */
void gv_lifecycle_warn_of_open_ports(const struct gv_node *node);

/** Close the connections without a drain; the service loop ends when they are closed. */
void gv_lifecycle_abort(struct gv_node *node, int exit_code);

/** For struct gv_proxy_events; see open_bills.c. */
bool gv_open_bills_save(const char *dir, struct gv_slice text);
void gv_open_bills_load(const char *dir, gv_open_bills_fn take, void *taker);

/** For struct gv_mesh_events; called on the mesh thread. */
void gv_lifecycle_on_synced(void *owner);
void gv_lifecycle_on_conflict(void *owner, const struct gv_addr *other);

#endif
