/*
 * dns_channel.h - a resolver's channel of c-ares, whose sockets and timeouts the event loop
 * handles. resolve.c makes the queries. Private to net/.
 */
#ifndef GV_NET_DNS_CHANNEL_H
#define GV_NET_DNS_CHANNEL_H

#include "grapevine/net/resolve.h"
#include "net/dns_search.h"
#include "net/net_internal.h"
#include <ares.h>

struct gv_resolver {
    struct gv_resource resource;
    uv_timer_t timer;
    ares_channel channel;
    bool has_channel;
    struct gv_list lookups; /* struct lookup */
    uint32_t awaited_count; /* of `lookups`: those whose result is not settled yet */
    uint64_t due_at_ms;     /* of the next call of gv_resolver_expire(); 0: none */
    struct gv_dns_search search;
    struct gv_list sockets; /* struct socket_watch */
    struct timespec conf_mtime;
    uint64_t conf_checked_at_ms;
};

/** Before a query: make a new channel when resolv.conf has changed and no result is awaited. The
 * file is checked at most once a second. Errors: as gv_resolver_open(). */
GV_MUST_USE enum gv_err gv_dns_channel_refresh(struct gv_resolver *resolver);

/** After a query was started: wake the loop at the next timeout. */
void gv_dns_channel_set_timer(struct gv_resolver *resolver);

/** Implemented by resolve.c: deliver the results that are due, and set `due_at_ms`. */
void gv_resolver_expire(struct gv_resolver *resolver);

#endif
