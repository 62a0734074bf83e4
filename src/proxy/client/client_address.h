/* client_address.h - the IP address of a client, also behind reverse proxies. One thread. */
#ifndef GV_PROXY_CLIENT_ADDRESS_H
#define GV_PROXY_CLIENT_ADDRESS_H

#include "grapevine/base/addr.h"

struct gv_client;

/** The address of the connection's peer. If the peer is one of --trusted-proxies, the result is the
 * last address in X-Forwarded-For that is not a trusted proxy, with port 0 if the header has no
 * port. Each proxy appends its own peer, so the client could have forged any earlier address. */
struct gv_addr gv_client_address(const struct gv_client *client);

#endif
