/*
 * tls_limit.h - limits the concurrent TLS handshakes of each client address.
 *
 * Without this limit one client could use up the limit for all. IPv6 addresses are counted by their
 * /64, because one host can use all addresses in it.
 *
 * The counters are a count-min sketch: two rows of counters, each indexed by its own secret hash of
 * the address. The smaller of the two counters is at least the true number, and larger only when
 * other addresses collide in both rows. This needs a fixed amount of memory. Any thread. Private to
 * tls.c.
 */
#ifndef GV_NET_TLS_LIMIT_H
#define GV_NET_TLS_LIMIT_H

#include "grapevine/base/addr.h"
#include <stdatomic.h>

#define GV_TLS_LIMIT_ROWS     2
#define GV_TLS_LIMIT_COUNTERS 8192 /* in a row; a power of two */

struct gv_tls_limit {
    uint64_t seeds[GV_TLS_LIMIT_ROWS];
    atomic_uint counts[GV_TLS_LIMIT_ROWS][GV_TLS_LIMIT_COUNTERS];
};

/** Choose the secrets. `limit` must be all zeros. */
void gv_tls_limit_init(struct gv_tls_limit *limit);

/** Count a handshake of `addr`. false: there are `most` already, and nothing was counted. */
bool gv_tls_limit_enter(struct gv_tls_limit *limit, const struct gv_addr *addr, uint32_t most);

/** A handshake that gv_tls_limit_enter() has counted is over. */
void gv_tls_limit_leave(struct gv_tls_limit *limit, const struct gv_addr *addr);

#endif
