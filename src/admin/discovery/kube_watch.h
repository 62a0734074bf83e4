/*
 * kube_watch.h - keeps a cache (kube_cache.h) current, with one request at a time.
 *
 * Failed requests are repeated with exponential backoff, not before Retry-After, and the objects
 * stay as they were meanwhile. On the service thread.
 */
#ifndef GV_ADMIN_DISCOVERY_KUBE_WATCH_H
#define GV_ADMIN_DISCOVERY_KUBE_WATCH_H

#include "admin/discovery/kube_api.h"
#include "admin/discovery/kube_cache.h"
#include "grapevine/admin/discovery.h"

/* All borrowed. */
struct gv_kube_watch_options {
    const struct gv_config *config;
    struct gv_loop *loop;
    struct gv_kube_api *api;
    const char *role;                /* what the objects are, for messages */
    void (*on_current)(void *owner); /* the cache is up to date, and may have changed */
    void *owner;
};

struct gv_kube_watch {
    struct gv_kube_cache cache; /* owned */
    struct gv_kube_call call;   /* owned */
    struct gv_timer *timer; /* owned: the deadline of `call`, or the next request; NULL: not open */
    struct gv_kube_watch_options options;
    struct gv_kube_status failure; /* valid if `is_failing` */
    bool is_failing;
    uint64_t started_at_ms;
    uint64_t confirmed_at_ms; /* when the cache was last known to be current; 0: never */
    uint64_t backoff_ms;
};

/** Prepare a zeroed watch, which must not move afterwards. Nothing is sent. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_kube_watch_open(struct gv_kube_watch *watch,
                                           const struct gv_kube_watch_options *options,
                                           struct gv_kube_query query);

/** Begin with a new list. Call it again when what the query points to has changed. */
void gv_kube_watch_start(struct gv_kube_watch *watch);

/** A zeroed watch is fine. */
void gv_kube_watch_close(struct gv_kube_watch *watch);

/** If the watch is failing, tell `report` why. */
void gv_kube_watch_diagnose(const struct gv_kube_watch *watch, gv_discovery_report_fn *report,
                            void *owner);

#endif
