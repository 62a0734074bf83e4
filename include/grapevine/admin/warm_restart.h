/*
 * warm_restart.h - keeps what a node routes by over a restart, in "<state-dir>/routing.state": the
 * tries, the sessions, the measurements of engines, and what tenants have spent.
 *
 *     open ---> running ---> gv_warm_restart_drain() ---> gv_warm_restart_free()
 *     reads     writes once a minute      writes               writes
 *
 * The file is merged like a peer's snapshot, so the newer stamps and watermarks of live peers win.
 * It also names the run of each engine. If the first health check finds another run, the entries of
 * that worker are evicted up to the time of the file.
 *
 * On the service thread. While the loop runs, another thread does the writing. All functions but
 * the first accept NULL.
 */
#ifndef GV_ADMIN_WARM_RESTART_H
#define GV_ADMIN_WARM_RESTART_H

#include "grapevine/engines/info.h"
#include "grapevine/net/loop.h"
#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/tenants/token_limit.h"
#include "grapevine/routing/workers/registry.h"

struct gv_warm_restart;

/* The pointers are borrowed. */
struct gv_routing_state {
    struct gv_registry *registry;
    struct gv_swapper swapper;
    struct gv_token_limiter *token_limiter;
    uint64_t key_id; /* identifies the key of the fingerprints */
};

/** Read the file in `dir` into `state`, before other threads run. One that cannot be used is logged
 * and skipped. `*warm` is set even after an error. Errors: GV_ENOMEM, GV_EIO. */
GV_MUST_USE enum gv_err gv_warm_restart_open(struct gv_loop *loop, const char *dir,
                                             const struct gv_routing_state *state,
                                             struct gv_warm_restart **warm);

/** Was a file read? Any thread. */
bool gv_warm_restart_is_restored(const struct gv_warm_restart *warm);

/** For gv_probe_events.on_run. true: the engine has restarted since the file was written;
 * `eviction` is applied and must be published. */
bool gv_warm_restart_note_run(struct gv_warm_restart *warm, const struct gv_worker *worker,
                              const struct gv_engine_run *run, struct gv_operation *eviction);

/** The node begins to stop. The measurements of this moment are kept, because the drain hides the
 * load that the next run will meet. */
void gv_warm_restart_drain(struct gv_warm_restart *warm);

/** Write the file if the node has drained, and free everything. Call it after gv_loop_free(). */
void gv_warm_restart_free(struct gv_warm_restart *warm);

#endif
