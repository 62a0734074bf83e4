/*
 * listing.h - the workers that one source lists, and their counterparts in the registry.
 */
#ifndef GV_ADMIN_DISCOVERY_LISTING_H
#define GV_ADMIN_DISCOVERY_LISTING_H

#include "grapevine/routing/workers/labels.h"
#include "grapevine/routing/workers/registry.h"

#include <jansson.h>

struct gv_listing {
    json_t *workers;          /* bodies of POST /workers, by canonical URL; NULL: not in use */
    uint64_t confirmed_at_ms; /* when it was last known to be complete and current; 0: never */
};

/** The worker with this URL or else a rank of it, unless it is being removed; NULL: none. */
const struct gv_worker *gv_listing_find(const struct gv_registry_view *view, const char *url);

/** Is the URL of the worker, or that of its engine, a key of `workers`? */
bool gv_listing_has(const json_t *workers, const struct gv_worker *worker);

/** The same, and write the URL under which `workers` has it. */
bool gv_listing_find_key(const json_t *workers, const struct gv_worker *worker,
                         char url[GV_WORKER_URL_MAX]);

#endif
