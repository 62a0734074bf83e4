/*
 * address.h - the address that the mesh binds, and the one that it advertises to other nodes.
 *
 * Private to mesh/; called once, at the start.
 */
#ifndef GV_MESH_ADDRESS_H
#define GV_MESH_ADDRESS_H

#include "grapevine/base/addr.h"
#include "grapevine/config/config.h"

/**
 * The address to bind: --mesh-host; without it the host of the API when the mesh `may_be_open` (it
 * has keys, or --mesh-insecure is set), else loopback.
 * Errors: GV_EINVAL the option cannot be read (logged).
 */
GV_MUST_USE enum gv_err gv_address_bind(const struct gv_config *config, bool may_be_open,
                                        struct gv_addr *addr);

/**
 * The address to advertise: --mesh-advertise-host; else the bound one, unless it is a wildcard;
 * else as gv_mesh_find_host(). Never a wildcard.
 * Errors: GV_EINVAL --mesh-advertise-host cannot be read; GV_ENOTFOUND none could be found
 * (logged).
 */
GV_MUST_USE enum gv_err gv_address_advertise(const struct gv_config *config,
                                             const struct gv_addr *bound, struct gv_addr *addr);

#endif
