/* member_urls.h - mends the URLs that members have guessed wrongly. Private to mesh/. Pure. */
#ifndef GV_MESH_MEMBER_URLS_H
#define GV_MESH_MEMBER_URLS_H

#include "grapevine/config/config.h"
#include "grapevine/gossip/engine.h"

/**
 * A node's URL has the address of its default route, which is the same on all virtual machines that
 * each have their own NAT. If a member on another host has this node's URL, all members with that
 * URL get the host of their mesh address instead.
 */
void gv_member_urls_separate(const struct gv_config *config, const char *own_url,
                             const struct gv_addr *own_addr, struct gv_member *members,
                             uint32_t count);

#endif
