/*
 * tunnel.h - asks a forward proxy for a tunnel to an endpoint, and reads its answer.
 *
 * A tunnel object lives from the TCP connection to the proxy until the TLS handshake with the
 * endpoint begins. Private to connection.c. One thread.
 */
#ifndef GV_UPSTREAM_TUNNEL_H
#define GV_UPSTREAM_TUNNEL_H

#include "grapevine/net/stream.h"
#include "grapevine/upstream/endpoint.h"

struct gv_tunnel;

/** Send CONNECT on `stream`, which is open. NULL: that has failed. */
struct gv_tunnel *gv_tunnel_new(const struct gv_endpoint *endpoint, struct gv_stream *stream);
/** NULL is fine. */
void gv_tunnel_free(struct gv_tunnel *tunnel);

enum gv_tunnel_state {
    GV_TUNNEL_WAITING = 0,
    GV_TUNNEL_OPEN,
    GV_TUNNEL_FAILED /* endpoint->trouble says why */
};

/** Read the next bytes of the proxy's answer. */
enum gv_tunnel_state gv_tunnel_feed(struct gv_tunnel *tunnel, struct gv_slice bytes,
                                    struct gv_endpoint *endpoint);

#endif
