/*
 * rig.h - the data path of one loop for tests, with everything below it.
 *
 * Timeouts and limits are small; a test may change rig->config between gv_rig_init() and
 * gv_rig_start(). gv_rig_stop() asserts that no load and no request memory is left; it frees
 * rig->shared.queues, if the test has made them.
 */
#ifndef GV_TESTS_SUPPORT_RIG_H
#define GV_TESTS_SUPPORT_RIG_H

#include "grapevine/engines/probe.h"
#include "grapevine/proxy/proxy.h"
#include "support/fake.h"
#include <stdatomic.h>

struct gv_rig {
    struct gv_config config;
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_breakers *breakers; /* made by gv_rig_start() from the config */
    struct gv_activity *activity;
    struct gv_tenants *keys; /* made by gv_rig_start() for --api-key, unless `shared` has them */
    struct gv_panic *panic;  /* made by gv_rig_start() from the config */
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

/** Start a fake that answers with `reply`, and add it as a worker. */
struct gv_fake *gv_rig_add_fake_as(struct gv_rig *rig, gv_fake_fn reply, enum gv_pool pool,
                                   enum gv_worker_state state);

/** The same for a regular worker that is ready. */
struct gv_fake *gv_rig_add_fake(struct gv_rig *rig, gv_fake_fn reply);

/** Add a regular worker that counts as ready, but refuses connections. */
void gv_rig_add_dead_worker(struct gv_rig *rig);

/** gv_rig_init() and gv_rig_add_fake(); the second one also calls gv_rig_start(). */
struct gv_fake *gv_rig_init_with(struct gv_rig *rig, gv_fake_fn reply);
struct gv_fake *gv_rig_start_with(struct gv_rig *rig, gv_fake_fn reply);

/** Start health checks; opinions are counted. Between init and start. */
void gv_rig_probe(struct gv_rig *rig);

/** Open the proxy and run the loop on a thread of its own. */
void gv_rig_start(struct gv_rig *rig);

/** Is no request in flight? `owner` is the rig. */
bool gv_rig_is_unloaded(void *owner);

/** Is the worker at `url` in `state`? */
bool gv_rig_has_state(struct gv_rig *rig, const char *url, enum gv_worker_state state);

/** The state of the breaker of the worker at `url`. */
enum gv_breaker_state gv_rig_breaker(struct gv_rig *rig, const char *url);

/** For gv_proxy_drain(): sets `drained`. `owner` is the rig. */
void gv_rig_on_drained(void *owner);

/** Wait until no request is in flight, then close and free everything. */
void gv_rig_stop(struct gv_rig *rig);

/** Set the state of the worker at `url`. */
void gv_rig_set_state(struct gv_rig *rig, const char *url, enum gv_worker_state state);

/** The index of the worker at `url` in the registry. */
uint32_t gv_rig_index(struct gv_rig *rig, const char *url);

/** Add a ready prefill worker with this bootstrap port. */
void gv_rig_add_prefill(struct gv_rig *rig, const char *url, int bootstrap_port);

/** The metrics of this process as a scraper gets them. They are valid until the next call. */
const char *gv_rig_metrics(void);

#endif
