/* node_hosts.h - the functions of node_hosts.c, for the mesh thread unless stated otherwise. */
#ifndef GV_MESH_NODE_HOSTS_H
#define GV_MESH_NODE_HOSTS_H

#include "grapevine/base/lock.h"
#include "grapevine/gossip/engine.h"

struct gv_mesh;
struct gv_node_host;

struct gv_node_hosts {
    struct gv_mutex lock;          /* held by this thread to write the next two, by any to read */
    struct gv_node_host *first;    /* owned; of the live nodes, with this one */
    char name[GV_ADDR_TEXT_BYTES]; /* this host in URLs; "": no other host has been seen */
    bool has_seen_peer;            /* at the last search */
    uint64_t look_at_ms;           /* the earliest next search for another host */
};

void gv_node_hosts_init(struct gv_mesh *mesh);
void gv_node_hosts_deinit(struct gv_mesh *mesh);

/** May a loopback URL mean another engine at another node? Any thread. */
bool gv_node_hosts_may_differ(const struct gv_mesh *mesh);

/** Publish this node's host, and update `name`. */
void gv_node_hosts_follow(struct gv_mesh *mesh, struct gv_now now);

/** Copy `name`. Any thread. */
void gv_node_hosts_get_name(struct gv_mesh *mesh, char name[GV_ADDR_TEXT_BYTES]);

/** Has `node` published its host? */
bool gv_node_hosts_has(const struct gv_mesh *mesh, const char *node);

#endif
