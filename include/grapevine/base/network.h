/* network.h - a range of IP addresses in CIDR notation (RFC 4632). Any thread. */
#ifndef GV_BASE_NETWORK_H
#define GV_BASE_NETWORK_H

#include "grapevine/base/addr.h"

struct gv_network {
    struct gv_addr addr;  /* its port means nothing */
    uint32_t prefix_bits; /* up to 32 for IPv4, and 128 for IPv6 */
};

/** Read "10.0.0.0/8", "fd00::/8", or one address without a port. false: it is none of these. */
bool gv_network_parse(struct gv_slice text, struct gv_network *network);

/** Is `addr` in the network? An IPv4 address is in no IPv6 network. */
bool gv_network_has(const struct gv_network *network, const struct gv_addr *addr);

#endif
