/*
 * rig.h - the data path of one loop for tests, with everything below it.
 *
 * Timeouts and limits are small; a test may change rig->config between gv_rig_init() and
 * gv_rig_start(). gv_rig_stop() asserts that no load and no request memory is left.
 */
#ifndef GV_TESTS_SUPPORT_RIG_H
#define GV_TESTS_SUPPORT_RIG_H

#include "grapevine/engines/probe.h"
#include "grapevine/proxy/proxy.h"
#include <stdatomic.h>

struct gv_rig {
    struct gv_config config;
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_breakers *breakers; /* made by gv_rig_start() from the config */
    struct gv_activity *activity;
    struct gv_panic *panic; /* made by gv_rig_start() from the config */
    struct gv_fingerprint_secret secret;
    struct gv_proxy_shared shared;
    struct gv_probe_shared probe_shared;
    struct gv_loop *loop;
    struct gv_proxy *proxy;
    struct gv_probe *probe;
    uint16_t port;
    atomic_uint connection_count;
    atomic_int published;
    atomic_int opinions;
    atomic_bool drained;
    atomic_bool closed;
};

/** Make everything but the port and the thread of the loop. */
void gv_rig_init(struct gv_rig *rig);

/** Add a worker to the registry. */
void gv_rig_add_worker(struct gv_rig *rig, const char *url, enum gv_pool pool,
                       enum gv_worker_state state);

/** Start health checks; opinions are counted. Between init and start. */
void gv_rig_probe(struct gv_rig *rig);

/** Open the proxy and run the loop on a thread of its own. */
void gv_rig_start(struct gv_rig *rig);

/** Is no request in flight? `owner` is the rig. */
bool gv_rig_is_unloaded(void *owner);

/** Wait until no request is in flight, then close and free everything. */
void gv_rig_stop(struct gv_rig *rig);

#endif
