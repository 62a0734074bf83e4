/*
 * listener.h - follow what engines hold in their KV caches, by the events that they publish.
 *
 * One node of the cluster listens to each engine. It raises the worker's watermark in the tries to
 * the age from which on the engine has dropped blocks, and publishes that like any other operation.
 * So all nodes know what the engine still has, and none needs a tokenizer.
 *
 * Everything runs on a thread of its own.
 */
#ifndef GV_KVEVENTS_LISTENER_H
#define GV_KVEVENTS_LISTENER_H

#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/kv_ports.h"
#include "grapevine/routing/workers/registry.h"

struct gv_kv_listener;

struct gv_kv_listener_options {
    struct gv_registry *registry; /* borrowed, as the next two */
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_kv_ports ports; /* of workers without a label; 0: as their engines tell */

    /** Does this node listen to the worker, and no other? Called on the listener's thread. */
    bool (*is_chosen)(void *owner, const char *url);
    /** Send an operation, which has been applied, to the other nodes. The same thread. */
    void (*publish)(void *owner, const struct gv_operation *operation);
    void *owner; /* borrowed */
};

/** Start to listen. Errors: GV_ENOMEM, GV_EIO. */
GV_MUST_USE enum gv_err gv_kv_listener_open(const struct gv_kv_listener_options *options,
                                            struct gv_kv_listener **listener);

/** Stop, and wait for the thread. NULL is fine. */
void gv_kv_listener_close(struct gv_kv_listener *listener);

#endif
