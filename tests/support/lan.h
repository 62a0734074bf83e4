/*
 * lan.h - several simulated hosts on one machine: network namespaces behind a bridge.
 *
 * Host number i has the address 10.77.0.(i+1) on eth0 and its own loopback interface; the switch
 * has 10.77.0.254. The namespaces have no names: they exist as long as a process is inside or has
 * their descriptor open. So the kernel removes everything when the test program ends, in whatever
 * way, and several test programs can run at the same time.
 *
 *     gv_lan_enter(lan, 1);     programs and sockets created now are on host 1
 *     gv_lan_leave(lan);        back to the original namespace
 *
 * Needs root. For one thread.
 */
#ifndef GV_TESTS_SUPPORT_LAN_H
#define GV_TESTS_SUPPORT_LAN_H

#include <stddef.h>

#define GV_LAN_HOSTS_MAX 16
#define GV_LAN_SWITCH    GV_LAN_HOSTS_MAX /* for gv_lan_enter(): the switch itself */

struct gv_lan {
    int home;                         /* descriptors of namespaces */
    int places[GV_LAN_HOSTS_MAX + 1]; /* the hosts, then the switch; -1: none */
    size_t host_count;
};

/** Create `host_count` hosts that can all reach each other. Ends the program on failure, and skips
 * the suite where this process may not create namespaces. */
void gv_lan_open(struct gv_lan *lan, size_t host_count);
void gv_lan_close(struct gv_lan *lan);

void gv_lan_enter(const struct gv_lan *lan, size_t place);
void gv_lan_leave(const struct gv_lan *lan);

/** Cut the host's link to the switch, or restore it. No node is notified. */
void gv_lan_cut(const struct gv_lan *lan, size_t host, bool is_cut);

/** Drop all packets from `from` to `to` without an error for the sender, or stop dropping them. */
void gv_lan_deafen(const struct gv_lan *lan, size_t from, size_t to, bool is_deaf);

/** Run a shell command at a host or at the switch. Ends the program on failure. */
void gv_lan_run(const struct gv_lan *lan, size_t place, const char *command);

/** The address of a host, e.g. "10.77.0.1", or of GV_LAN_SWITCH. Static. */
const char *gv_lan_address(size_t place);

#endif
