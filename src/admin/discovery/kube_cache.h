/*
 * kube_cache.h - a copy of the objects that match a query, kept by the list and watch protocol of
 * the Kubernetes API. It says what to request next and reads the answers; it has no socket or
 * clock.
 *
 *                   last page
 *        LIST  ------------------>  WATCH, resumed at the version of the last event or bookmark
 *              <------------------
 *         410 Gone, or an answer that cannot be read
 *
 * The old objects stay until a new list is complete.
 */
#ifndef GV_ADMIN_DISCOVERY_KUBE_CACHE_H
#define GV_ADMIN_DISCOVERY_KUBE_CACHE_H

#include "admin/discovery/kube_object.h"
#include "admin/discovery/kube_status.h"
#include "grapevine/base/buf.h"
#include "grapevine/config/config.h"
#include "grapevine/routing/workers/worker.h"

#define GV_KUBE_CACHE_OBJECTS_MAX GV_WORKERS_MAX
/* Limit of discovery, in bytes: One page or event from the Kubernetes API. Beyond: The list or
 * watch fails, and the known pods stay. */
#define GV_KUBE_CACHE_BYTES_MAX (32u * 1024 * 1024)

/* All borrowed. */
struct gv_kube_query {
    const char *group;              /* with its version; NULL: the core API */
    const char *resource;           /* in the plural */
    const char *space;              /* "": all namespaces */
    const char *name;               /* of the only object; NULL: any */
    struct gv_config_list selector; /* requirements for the labels */
    /** What the cache keeps of an object, as a new reference. NULL leaves the object out. */
    json_t *(*read)(const json_t *object, const void *context);
    const void *context;
};

struct gv_kube_cache {
    json_t *objects; /* owned: results of `read` by gv_kube_name(); NULL before the first list */
    json_t *next_objects; /* owned: the same of the pages so far; NULL: no list is under way */
    struct gv_buf input;  /* owned: an incomplete page or event */
    struct gv_kube_query query;
    bool is_watching;
    size_t matched_count;        /* objects of the last list, in any state */
    size_t ready_count;          /* of these */
    struct gv_kube_status error; /* of the last ERROR event */
    char position[2048]; /* the resourceVersion while watching, otherwise the token of the next page
                          */
};

void gv_kube_cache_init(struct gv_kube_cache *cache, struct gv_kube_query query);
void gv_kube_cache_deinit(struct gv_kube_cache *cache);

/** Begin the next request, and append its path and query. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_kube_cache_request(struct gv_kube_cache *cache, uint64_t timeout_s,
                                              struct gv_buf *target);

/**
 * Read a part of the answer. After an error the caller calls gv_kube_cache_relist().
 * Errors: GV_ESTALE the API no longer has the version; GV_EREFUSED another ERROR event, which is
 *         in `error`; GV_EPROTO no event at all; GV_ETOOBIG and GV_EFULL the limits above;
 * GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_kube_cache_feed(struct gv_kube_cache *cache, struct gv_slice bytes);

/** The answer is complete. Errors: as gv_kube_cache_feed(). */
GV_MUST_USE enum gv_err gv_kube_cache_end(struct gv_kube_cache *cache);

/** Make the next request the first page of a list. */
void gv_kube_cache_relist(struct gv_kube_cache *cache);

#endif
