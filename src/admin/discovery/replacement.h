/*
 * replacement.h - make before break: a list that replaces workers keeps the last ready ones of each
 * model until the new ones are ready.
 *
 * So a wrong address takes nothing away, even if all nodes are given it at once. No clock and no
 * socket. One thread.
 */
#ifndef GV_ADMIN_DISCOVERY_REPLACEMENT_H
#define GV_ADMIN_DISCOVERY_REPLACEMENT_H

#include "admin/discovery/listing.h"

/* All zero: no worker is kept. */
struct gv_replacement {
    json_t *awaited; /* owned: the URLs that came since a worker was kept, and were not ready */
};

/**
 * The workers of `listed`, but not of `wanted`, without which a model would have no ready worker in
 * their pool: a new object with such a model by URL. NULL: out of memory. Both arguments are
 * objects by URL. Pods do not count, since they end whatever a router does.
 */
json_t *gv_replacement_find_needed(const json_t *listed, const json_t *wanted,
                                   const struct gv_registry_view *view);

/** Is a worker of `wanted` new, or still awaited? */
bool gv_replacement_expects_workers(const struct gv_replacement *replacement, const json_t *listed,
                                    const json_t *wanted);

/**
 * Add to `wanted` the workers of `listed` that stay for now. `is_resolving`: a name may bring new
 * workers that `wanted` does not have yet. false: out of memory; `wanted` must not be used.
 */
bool gv_replacement_keep(struct gv_replacement *replacement, const json_t *listed, json_t *wanted,
                         const struct gv_registry_view *view, bool is_resolving);

void gv_replacement_deinit(struct gv_replacement *replacement);

#endif
