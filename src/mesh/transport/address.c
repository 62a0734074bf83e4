/*
 * address.c - the address that the mesh binds, and the one that it advertises to other nodes.
 */
#include "mesh/transport/address.h"

#include "grapevine/base/log.h"
#include "grapevine/net/source.h"
#include "mesh/mesh_internal.h"

static enum gv_err read_host(const char *option, const char *host, uint16_t port,
                             struct gv_addr *addr)
{
    enum gv_err err = gv_source_read(host, port, addr);
    if (err != GV_OK) {
        /* Event: The value of this option of the mesh is not a usable address. */
        gv_log(GV_LOG_ERROR, "address.unreadable", GV_STR("option", option), GV_STR("value", host),
               GV_ERR(err));
        return GV_EINVAL;
    }
    return GV_OK;
}

static bool is_given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

enum gv_err gv_address_bind(const struct gv_config *config, bool may_be_open, struct gv_addr *addr)
{
    if (is_given(config->mesh_host)) {
        return read_host("mesh-host", config->mesh_host, config->mesh_port, addr);
    }
    if (may_be_open && is_given(config->host)) {
        return read_host("host", config->host, config->mesh_port, addr);
    }
    *addr = (struct gv_addr){.family = 4, .ip = {127, 0, 0, 1}, .port = config->mesh_port};
    return GV_OK;
}

/* The source address of the route to one of the seeds that are addresses, or that are names. */
static bool find_towards_seeds(const struct gv_config *config, bool are_numeric,
                               struct gv_addr *addr)
{
    for (size_t i = 0; i < config->seeds.count; i++) {
        struct gv_seed_name seed;
        if (gv_seed_parse(gv_slice_text(config->seeds.items[i]), config->mesh_port, &seed) !=
                GV_OK ||
            seed.is_numeric != are_numeric) {
            continue;
        }
        /* /etc/hosts often has a loopback address for the name of the host itself. */
        bool has_addr =
            seed.is_numeric || (gv_source_read(seed.host, seed.port, &seed.addr) == GV_OK &&
                                !gv_addr_is_loopback(&seed.addr));
        if (has_addr && gv_source_find(&seed.addr, addr) == GV_OK) {
            return true;
        }
    }
    return false;
}

/* A lookup delays the start, so names are used only where there is a choice of addresses. */
enum gv_err gv_mesh_find_host(const struct gv_config *config, struct gv_addr *addr)
{
    bool has_choice = gv_source_find_only(addr) != GV_OK;
    bool is_found = find_towards_seeds(config, true, addr) ||
                    (has_choice && find_towards_seeds(config, false, addr)) ||
                    gv_source_find(NULL, addr) == GV_OK || !has_choice;
    return is_found ? GV_OK : GV_ENOTFOUND;
}

bool gv_mesh_replace_own_name(const struct gv_config *config, struct gv_addr *addr)
{
    struct gv_slice text = gv_slice_text(config->mesh_advertise_host);
    struct gv_addr found;
    if (!gv_addr_is_loopback(addr) || gv_addr_parse(text, 1, &found) == GV_OK ||
        gv_slice_starts_with(text, "localhost") || gv_mesh_find_host(config, &found) != GV_OK) {
        return false;
    }
    found.port = addr->port;
    *addr = found;
    return true;
}

static enum gv_err read_advertised(const struct gv_config *config, const struct gv_addr *bound,
                                   struct gv_addr *addr)
{
    /* Behind a port mapping, other nodes connect to another port than the bound one. */
    struct gv_addr given;
    char shown[GV_ADDR_TEXT_BYTES];
    const char *text = config->mesh_advertise_host;
    bool is_parsed = gv_addr_parse(gv_slice_text(text), bound->port, &given) == GV_OK;
    enum gv_err err =
        read_host("mesh-advertise-host", text, is_parsed ? given.port : bound->port, addr);
    if (err == GV_OK && gv_addr_is_unspecified(addr)) {
        /* Event: --mesh-advertise-host is an address such as 0.0.0.0, at which no other node can
         * reach this one. */
        gv_log(GV_LOG_ERROR, "address.unspecified", GV_STR("mesh-advertise-host", text),
               GV_STR("advice", "give the address at which others reach this node"));
        return GV_EINVAL;
    }
    if (err == GV_OK && gv_addr_is_unspecified(bound) && gv_mesh_replace_own_name(config, addr)) {
        /* Event: The name in --mesh-advertise-host resolves to a loopback address, so the node
         * advertises the address of its route to the seeds. */
        gv_log(GV_LOG_WARN, "address.loopback", GV_STR("mesh-advertise-host", text),
               GV_STR("instead", gv_addr_format(addr, shown)));
    }
    return err;
}

enum gv_err gv_address_advertise(const struct gv_config *config, const struct gv_addr *bound,
                                 struct gv_addr *addr)
{
    if (is_given(config->mesh_advertise_host)) {
        return read_advertised(config, bound, addr);
    }
    if (!gv_addr_is_unspecified(bound)) {
        *addr = *bound;
        return GV_OK;
    }
    struct gv_addr found;
    if (gv_mesh_find_host(config, &found) != GV_OK) {
        /* Event: The node cannot find out which of its addresses to tell the others. Give
         * --mesh-advertise-host. */
        gv_log(GV_LOG_ERROR, "address.unknown",
               GV_STR("why", "there is no route to a seed and no default route, and the host has "
                             "no address or several"),
               GV_STR("advice", "say how others reach this node: --mesh-advertise-host"));
        return GV_ENOTFOUND;
    }
    if (found.family == 6 && bound->family == 4) {
        /* Event: The node reaches its seeds by IPv6, but listens only on IPv4, so no peer can
         * connect to it. */
        gv_log(
            GV_LOG_WARN, "address.other_family",
            GV_STR("advice", "the seeds are IPv6, but this node listens on IPv4: use --host ::"));
    }
    found.port = bound->port;
    *addr = found;
    return GV_OK;
}
