/*
 * probe.h - active health checks of all workers, and what their engines say about themselves.
 *
 * Each worker gets a GET to the health endpoint (--health-check-endpoint) with its API key: at once
 * when it is registered, every second while it is not ready, then every
 * --health-check-interval-secs, and at once when a loop could not connect to it. It changes between
 * ready and not ready after a number of equal results in a row, and is never given up.
 *
 * Before a worker becomes ready its engine is asked for its models, capacity and role, in the way
 * of its kind (engine.h). A role that contradicts the registration makes the worker REFUSED,
 * with a reason that names both. The checks go on, so a corrected engine comes back.
 *
 * A worker whose engine sleeps or has no model is NOT_READY, although its probes succeed.
 *
 * An engine that has restarted has lost its KV cache. Its watermark is then raised and published.
 * Ready engines are asked for their load every --load-monitor-interval, by one node of the cluster.
 *
 * In a large cluster the nodes take turns at these routine requests (routing/health/check_turns.h).
 *
 * A DRAINING worker is not checked, since its engine may be stopped.
 *
 * Thread: the service loop, for all functions and callbacks.
 */
#ifndef GV_ENGINES_PROBE_H
#define GV_ENGINES_PROBE_H

#include "grapevine/config/config.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/tls.h"
#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/health/activity.h"
#include "grapevine/routing/health/breakers.h"
#include "grapevine/routing/health/check_turns.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/registry.h"

struct gv_engine_run;
struct gv_probe;

/* What the health checks share with the rest of the node. All of it is borrowed. */
struct gv_probe_shared {
    const struct gv_config *config; /* a reload may replace it, on the service loop */
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_breakers *breakers;
    struct gv_activity *activity;
    struct gv_tls *worker_tls; /* for https:// workers; NULL: there are none */
};

struct gv_probe_events {
    /** The state of a worker, as this node sees it, has changed. The registry has it already;
     * the owner publishes it to the mesh. `worker` is borrowed for the call. */
    void (*on_opinion)(void *owner, const struct gv_worker *worker);
    /** With --dp-aware: the engine of `worker`, which may be one of its ranks, is to have a worker
     * for each of `ranks`. After false, it comes again. `worker` is borrowed for the call. NULL:
     * workers are not replaced. */
    bool (*on_ranks)(void *owner, const struct gv_worker *worker, struct gv_rank_numbers ranks);
    /** The engine of `worker` has several ranks: may the node choose among them, or why not? NULL:
     * it never does. */
    enum gv_rank_routing (*get_rank_routing)(void *owner, const struct gv_worker *worker);
    /** The engine of `worker`, which may be a rank, has reported its run, before the worker becomes
     * ready and at later checks; `run` is all zero if it reports none. Both are borrowed for the
     * call. May be NULL. */
    void (*on_run)(void *owner, const struct gv_worker *worker, const struct gv_engine_run *run);
    /** Is `worker`, which was given on loopback, ready at the node on its host? May be NULL. */
    bool (*is_ready_at_its_host)(void *owner, const struct gv_worker *worker);
    /** This node's place among the live ones. NULL: it is alone. */
    struct gv_turns (*get_turns)(void *owner);
    /** The ranks of `worker` or their `is_lost` have changed, or its gv_turns_digest() has while
     * nodes take turns. */
    void (*on_digest)(void *owner, const struct gv_worker *worker);
    /** An engine has lost its cache: send `operation`, borrowed for the call, to the other nodes.
     */
    void (*publish)(void *owner, const struct gv_operation *operation);
};

/** Start to check every worker of shared->registry. `events` must be static. Errors: GV_ENOMEM,
 * GV_EIO. */
GV_MUST_USE enum gv_err gv_probe_open(struct gv_loop *loop, const struct gv_probe_shared *shared,
                                      const struct gv_probe_events *events, void *owner,
                                      struct gv_probe **probe);

/** The registry has changed: look at it now, not at the next tick. */
void gv_probe_wake(struct gv_probe *probe);

/** The options have replaced `former`. If that changes when a check is due or what it concludes,
 * all workers are checked now, as after a start. */
void gv_probe_follow_reload(struct gv_probe *probe, const struct gv_config *former);

/** What an engine says about `model` in /v1/models: a JSON object. NULL: none has said anything.
 * Borrowed until the loop's next turn. */
const char *gv_probe_model_entry(const struct gv_probe *probe, const char *model);

/** Do two reports of an engine show that it has restarted between them? Pure. */
bool gv_probe_is_new_run(const struct gv_engine_run *last, const struct gv_engine_run *now);

/** Do they have a figure in common that could show it? Pure. */
bool gv_probe_can_compare_runs(const struct gv_engine_run *last, const struct gv_engine_run *now);

/** Stop. No callback comes any more. The loop frees the memory later. NULL is fine. */
void gv_probe_close(struct gv_probe *probe);

#endif
