/* network.c - see network.h. */
#include "grapevine/base/network.h"

/* gv_addr_parse() gives an address without a port the default one, so two defaults tell. */
static bool parse_without_port(struct gv_slice text, struct gv_addr *addr)
{
    struct gv_addr again;
    return gv_addr_parse(text, 1, addr) == GV_OK && gv_addr_parse(text, 2, &again) == GV_OK &&
           addr->port != again.port;
}

bool gv_network_parse(struct gv_slice text, struct gv_network *network)
{
    const uint8_t *slash = gv_slice_find(text, gv_slice_text("/"));
    size_t len = slash != NULL ? (size_t)(slash - text.data) : text.len;
    if (!parse_without_port(gv_slice_of(text.data, len), &network->addr)) {
        return false;
    }
    uint64_t all_bits = network->addr.family == 4 ? 32 : 128;
    uint64_t bits = all_bits;
    if (slash != NULL && !gv_slice_to_u64(gv_slice_of(slash + 1, text.len - len - 1), &bits)) {
        return false;
    }
    network->prefix_bits = (uint32_t)bits;
    return bits <= all_bits;
}

bool gv_network_has(const struct gv_network *network, const struct gv_addr *addr)
{
    uint32_t bytes = network->prefix_bits / 8;
    uint32_t bits = network->prefix_bits % 8;
    return addr->family == network->addr.family && memcmp(addr->ip, network->addr.ip, bytes) == 0 &&
           (bits == 0 || (addr->ip[bytes] ^ network->addr.ip[bytes]) >> (8 - bits) == 0);
}
