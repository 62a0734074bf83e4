/*
 * registry_watch.h - posts a message to a loop when the worker registry has changed.
 *
 * This lets waiting requests try a worker as soon as it becomes eligible. Messages are posted only
 * while the watcher is enabled. One thread: that of the loop.
 */
#ifndef GV_PROXY_REGISTRY_WATCH_H
#define GV_PROXY_REGISTRY_WATCH_H

#include "grapevine/net/inbox.h"
#include "grapevine/routing/workers/registry.h"
#include <stdatomic.h>

struct gv_registry_watcher {
    struct gv_registry_watch watch;
    struct gv_registry *registry; /* borrowed */
    struct gv_inbox *inbox;       /* borrowed */
    void *message;                /* borrowed: what is posted */
    atomic_bool is_enabled;
    atomic_bool is_posted; /* the message is in the inbox */
};

/** Watch `registry`. `message` is posted to `inbox`, which keeps one place for it. Disabled at
 * first. */
void gv_registry_watcher_open(struct gv_registry_watcher *watcher, struct gv_registry *registry,
                              struct gv_inbox *inbox, void *message);

/** No message is posted from now on. Harmless when it was not opened. */
void gv_registry_watcher_close(struct gv_registry_watcher *watcher);

void gv_registry_watcher_enable(struct gv_registry_watcher *watcher, bool is_enabled);

/** The message was received: the next change posts it again. */
void gv_registry_watcher_rearm(struct gv_registry_watcher *watcher);

#endif
