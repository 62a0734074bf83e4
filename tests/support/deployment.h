/*
 * deployment.h - a cluster on the hosts of lan.h, set up as the manual says: the nodes find their
 * own addresses, and one DNS name is their seed and vinectl's endpoint.
 *
 * The engines and vinectl run at the switch, so faults between the hosts do not reach them.
 */
#ifndef GV_TESTS_SUPPORT_DEPLOYMENT_H
#define GV_TESTS_SUPPORT_DEPLOYMENT_H

#include "support/dns.h"
#include "support/world.h"

#define GV_DEPLOYMENT_NAME "router.cluster.internal"

struct gv_deployment {
    struct gv_lan lan;
    struct gv_dns dns;
    struct gv_world_worker engines;
    struct gv_world_node nodes[GV_LAN_HOSTS_MAX];
    struct gv_process vinectl; /* the last run */
    char folder[256]; /* has the key ring and the state directory of each host, by number */
};

/** Create the hosts, without nodes. The DNS name has the first `named_count` of them, and each also
 * has its own, such as node-a.cluster.internal. Skips the suite without iptables. */
void gv_deployment_open(struct gv_deployment *cluster, size_t host_count, size_t named_count);
void gv_deployment_close(struct gv_deployment *cluster);

/** Start the node of a host (node-a on the first), and wait until it listens. `flags` may be NULL.
 */
bool gv_deployment_start(struct gv_deployment *cluster, size_t host, const char *const *flags);

/** Wait until every running node is ready and sees `count` nodes alive, or end the case. */
void gv_deployment_await_whole(struct gv_deployment *cluster, int count);

/** Run vinectl with these arguments; its exit code. */
int gv_deployment_vinectl(struct gv_deployment *cluster, const char *const *arguments);

/** Run a command of vinectl until it prints all `words`, or end the case; its exit code then. */
int gv_deployment_await_words(struct gv_deployment *cluster, const char *command,
                              const char *const *words);

/** GET `path` from the node of a host. */
struct gv_reply gv_deployment_get(struct gv_deployment *cluster, size_t host, const char *path);

/** Send the prompt of `seed` through the node of a host. It must get 200. The operations of a long
 * one fill a packet. */
void gv_deployment_chat(struct gv_deployment *cluster, size_t host, int seed, bool is_long);

/** Do all running nodes know `count` prompts from the seed `from` on, and choose the same worker
 * for each? */
bool gv_deployment_agrees(struct gv_deployment *cluster, int from, int count);

/* ---- faults; the nodes are not told ---- */

/** Drop the packets from one host to another that `match` selects, in the words of iptables. */
void gv_deployment_drop(struct gv_deployment *cluster, size_t from, size_t to, const char *match);

/** Drop them in both directions. */
void gv_deployment_block(struct gv_deployment *cluster, size_t a, size_t b, const char *match);

/** Stop dropping packets. */
void gv_deployment_heal(struct gv_deployment *cluster);

/** Give a host a private address, which its packets lose on the way out. Connections to the mesh
 * port get in only by port 41000. To be called before its node starts. */
void gv_deployment_hide(struct gv_deployment *cluster, size_t host);

#endif
