/*
 * watchdog.h - lets the supervisor restart a node in which a thread no longer runs.
 *
 * With WatchdogSec= in the unit, systemd ends a service that does not send WATCHDOG=1 in time. The
 * service loop sends it only when every data loop and the mesh loop have answered a message since
 * the last one. So one loop that hangs is enough for a restart, though the others still serve.
 */
#ifndef GV_MAIN_WATCHDOG_H
#define GV_MAIN_WATCHDOG_H

#include "grapevine/base/err.h"
#include <stdint.h>

struct gv_node;
struct gv_watchdog;

/**
 * Watch the data loops and the mesh loop of `node`, which are made but do not run yet. Without a
 * supervisor that asks for it, node->watchdog stays NULL and nothing happens. Also after a failure
 * it must be freed. Errors: GV_ENOMEM, GV_EIO.
 */
GV_MUST_USE enum gv_err gv_watchdog_open(struct gv_node *node);

/** Free it after all loops of the node. NULL is fine. */
void gv_watchdog_free(struct gv_watchdog *watchdog);

#endif
