/*
 * cgroup.h - the limits that Linux's control groups, of version 1 or 2, put on this process.
 *
 * A group is bound by the limits of all groups above it. A container sees its own group at the top
 * of /sys/fs/cgroup, whatever path /proc/self/cgroup names. So every folder from that path up to
 * the top is read, and the lowest limit counts. Reads files; any thread.
 */
#ifndef GV_NET_CGROUP_H
#define GV_NET_CGROUP_H

#include <stdint.h>

#define GV_CGROUP_NO_LIMIT UINT64_MAX

/** The bytes of memory. `root` is put before all paths: "" except in tests. */
uint64_t gv_cgroup_memory_bytes(const char *root);

/** The quota of CPU time in cores, rounded up. `root` as above. */
uint64_t gv_cgroup_core_count(const char *root);

#endif
