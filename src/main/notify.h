/*
 * notify.h - tells the supervisor of this process what it does, by the protocol of sd_notify(3).
 *
 * systemd passes the address of a datagram socket in NOTIFY_SOCKET. Without it nothing is sent.
 * libsystemd is not used: the protocol is one datagram, and is promised to stay as it is.
 *
 * Called on the service loop.
 */
#ifndef GV_MAIN_NOTIFY_H
#define GV_MAIN_NOTIFY_H

#include <stdint.h>

/** Send lines such as "READY=1\nSTATUS=ready". A failure is logged; the node runs on. */
void gv_notify(const char *lines);

/** A reload begins; it ends with READY=1. */
void gv_notify_reloading(void);

/** The node stops, which takes up to `longest_ms`: more than systemd may allow a service. */
void gv_notify_stopping(uint64_t longest_ms);

/** The time without WATCHDOG=1 after which the supervisor ends this process; 0: it never does. */
uint64_t gv_notify_watchdog_ms(void);

#endif
