/*
 * peer.h - what a node does for another Grapevine cluster that uses this one as a provider.
 *
 * A cluster marks each request to any provider with a Via field (RFC 9110, 7.6.3), and never sends
 * a marked request to one. So a request crosses at most one border, however the clusters are
 * configured. Anybody may set the mark, since it only takes choices away.
 *
 *     request                          answer
 *     x-grapevine-tenant: NAME         the same field, if the sender is in --trusted-peers
 *     x-grapevine-wait-for: MODEL      x-grapevine-expected-wait-ms: N
 *
 * One thread.
 */
#ifndef GV_PROXY_PEER_H
#define GV_PROXY_PEER_H

#include "grapevine/base/buf.h"
#include "grapevine/http/head.h"

#define GV_PEER_NAME          "grapevine-peer"
#define GV_PEER_VIA           "1.1 " GV_PEER_NAME " (v1)" /* with the version of these fields */
#define GV_PEER_POLL_PATH     "/v1/models"
#define GV_PEER_TENANT_HEADER "x-grapevine-tenant"
#define GV_PEER_MODEL_HEADER  "x-grapevine-wait-for"
#define GV_PEER_WAIT_HEADER   "x-grapevine-expected-wait-ms"

struct gv_client;
struct gv_config;
struct gv_tenant;

/** Has another cluster sent this request? */
bool gv_peer_has_sent(const struct gv_head *head);

/** If `tenant`, the owner of a request's key, is a trusted peer, turn it into the tenant that the
 * request names. */
void gv_peer_take_tenant(const struct gv_config *config, const struct gv_head *head,
                         struct gv_tenant *tenant);

/** Append the fields of the answer that a peer has asked for. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_peer_append_lines(const struct gv_client *client, struct gv_buf *out);

#endif
