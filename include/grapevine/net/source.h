/*
 * source.h - the address under which other nodes can reach this host, found when a node starts.
 *
 * A node that listens on all addresses must advertise one of them. Any thread; the functions may
 * block.
 */
#ifndef GV_NET_SOURCE_H
#define GV_NET_SOURCE_H

#include "grapevine/base/addr.h"

/**
 * Find the source address that the kernel would use for packets to `towards`, or along the default
 * route when `towards` is NULL. Its port is 0. No packet is sent.
 * Errors: GV_ENOTFOUND there is no route; GV_EIO.
 */
GV_MUST_USE enum gv_err gv_source_find(const struct gv_addr *towards, struct gv_addr *source);

/**
 * Find the only address of this host, apart from loopback and link-local ones. IPv6 counts only on
 * a host without IPv4. Its port is 0. Errors: GV_ENOTFOUND there is none, or several; GV_EIO.
 */
GV_MUST_USE enum gv_err gv_source_find_only(struct gv_addr *source);

/** Is the address, whatever its port, a loopback address or that of an interface of this host? */
bool gv_source_is_own(const struct gv_addr *addr);

/**
 * Convert `host`, a numeric address or a name to look up, into an address with `port`. IPv4 is
 * preferred. Errors: those of gv_resolve() and of its callback.
 */
GV_MUST_USE enum gv_err gv_source_read(const char *host, uint16_t port, struct gv_addr *addr);

#endif
