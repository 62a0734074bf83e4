/*
 * backoff.h - exponential delay before an address that refused a session is dialed again.
 *
 * A fixed number of addresses; when all slots are taken, the one whose delay ends first is reused.
 * Private to mesh/. Pure: the caller passes the time in.
 */
#ifndef GV_MESH_BACKOFF_H
#define GV_MESH_BACKOFF_H

#include "grapevine/base/addr.h"

#include <stdint.h>

#define GV_BACKOFF_SLOTS    64
#define GV_BACKOFF_LEAST_MS 1000
#define GV_BACKOFF_MOST_MS  60000

struct gv_backoff_slot {
    struct gv_addr addr;
    uint64_t until_ms;
    uint64_t delay_ms; /* 0: slot not used */
};

struct gv_backoff {
    struct gv_backoff_slot slots[GV_BACKOFF_SLOTS]; /* all zero at first */
};

/** `addr` refused a session: wait twice as long as the last time, from now on. */
void gv_backoff_add(struct gv_backoff *backoff, const struct gv_addr *addr, uint64_t now_ms);
/** `addr` accepted a session: forget its delay. */
void gv_backoff_remove(struct gv_backoff *backoff, const struct gv_addr *addr);
/** Must `addr` not be dialed yet? */
bool gv_backoff_has(struct gv_backoff *backoff, const struct gv_addr *addr, uint64_t now_ms);

#endif
