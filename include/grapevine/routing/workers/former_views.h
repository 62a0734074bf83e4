/*
 * former_views.h - lets a thread follow the registry while it still uses workers of a former view.
 *
 * Any thread may change the registry at any time. A function that looks up a worker then moves its
 * thread on to the new view, while functions further up the stack still hold workers of the former
 * one. So the thread keeps former views until it reaches a point where no such function is running.
 */
#ifndef GV_ROUTING_WORKERS_FORMER_VIEWS_H
#define GV_ROUTING_WORKERS_FORMER_VIEWS_H

#include "grapevine/base/buf.h"
#include "grapevine/routing/workers/registry.h"

/* Limit of workers: Changes of the workers that a thread follows within one turn of its event loop.
 * Beyond: It sees the later ones in the next turn. */
#define GV_FORMER_VIEWS_MAX 1024

struct gv_former_views {
    struct gv_buf pointers; /* owned; each is a reference */
};

void gv_former_views_init(struct gv_former_views *former);
void gv_former_views_deinit(struct gv_former_views *former, struct gv_registry *registry);

/** If the registry has a newer view than `*view`, keep that one, and acquire the newer one in its
 * place. Returns whether it has. Without memory, and at the limit, `*view` stays. */
bool gv_former_views_follow(struct gv_former_views *former, struct gv_registry *registry,
                            const struct gv_registry_view **view);

/** Call this only where no function on the stack can hold a worker of a former view. */
void gv_former_views_release(struct gv_former_views *former, struct gv_registry *registry);

#endif
