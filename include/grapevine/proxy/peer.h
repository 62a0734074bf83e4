/*
 * peer.h - the headers between two Grapevine clusters, of which one is a provider of the other.
 *
 * A cluster marks each request that it sends to a provider, and never sends a marked request to
 * one. So a request crosses at most one border, however the clusters are configured. Anybody may
 * set the mark, since it only takes choices away. Any thread.
 */
#ifndef GV_PROXY_PEER_H
#define GV_PROXY_PEER_H

#include "grapevine/http/head.h"

#define GV_PEER_HEADER        "x-grapevine-peer" /* the mark; its value is the version, 1 */
#define GV_PEER_TENANT_HEADER "x-grapevine-tenant"
#define GV_PEER_WAIT_HEADER   "x-grapevine-expected-wait-ms" /* in answers to marked requests */

/** Has another cluster sent this request? */
static inline bool gv_peer_has_sent(const struct gv_head *head)
{
    return gv_head_find(head, GV_PEER_HEADER).len > 0;
}

#endif
