/*
 * lan_delay.h - a long cable between a host of lan.h and the switch.
 *
 * Not every kernel has netem, so a child process carries the frames between two tap devices. It
 * keeps the real time.
 */
#ifndef GV_TESTS_SUPPORT_LAN_DELAY_H
#define GV_TESTS_SUPPORT_LAN_DELAY_H

#include "support/lan.h"

#include <stdint.h>
#include <sys/types.h>

/** Replace the host's link by one that takes `one_way_ms` in each direction. Returns the child, for
 * the caller to kill; -1 if this machine has no tap devices. */
pid_t gv_lan_delay(const struct gv_lan *lan, size_t host, uint64_t one_way_ms);

#endif
