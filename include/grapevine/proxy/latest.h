/*
 * latest.h - the newest gv_proxy_shared of a node, which a reload replaces as a whole.
 *
 * Each loop changes over to it when a connection or request begins, and at its tick. So options,
 * keys and policies change together, and never during a routing decision. Requests under way still
 * point into earlier versions, so those must live as long as the proxies. Only the table of tenants
 * and keys of an earlier version may be freed sooner, once every loop has confirmed a newer
 * version: a loop reads that table through its current gv_proxy_shared alone, and keeps no pointer
 * into it. Any thread.
 */
#ifndef GV_PROXY_LATEST_H
#define GV_PROXY_LATEST_H

#include "grapevine/base/err.h"
#include <stdint.h>

struct gv_latest;
struct gv_proxy_shared;

GV_MUST_USE enum gv_err gv_latest_new(struct gv_latest **latest); /* Errors: GV_ENOMEM */
void gv_latest_free(struct gv_latest *latest);                    /* NULL is fine */

/** `shared` is borrowed and no longer changes. It keeps the `concurrency` of the one before, if
 * any. */
void gv_latest_set(struct gv_latest *latest, const struct gv_proxy_shared *shared);

/** NULL: none was set, or `latest` is NULL. */
const struct gv_proxy_shared *gv_latest_find(struct gv_latest *latest);

/** Record that a loop has changed over to `shared`, and that no function on its stack still uses an
 * earlier version. Each loop calls this once for each version. */
void gv_latest_confirm(struct gv_latest *latest, const struct gv_proxy_shared *shared);

/** The number of loops that have confirmed the newest version. */
uint32_t gv_latest_confirmed_count(struct gv_latest *latest);

#endif
