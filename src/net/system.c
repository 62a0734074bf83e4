/*
 * system.c - clocks, random bytes, and the limits on cores, memory and open files. Any thread.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* sched_getaffinity() */
#endif
#include "grapevine/base/assert.h"
#include "grapevine/net/cgroup.h"
#include "grapevine/net/loop.h"
#include <errno.h>
#include <sched.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <time.h>
#include <uv.h>

uint64_t gv_clock_us(void)
{
    struct timespec now;
    int failed = clock_gettime(CLOCK_MONOTONIC, &now);
    GV_ASSERT(failed == 0);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

void gv_random_bytes(void *into, size_t len)
{
    uint8_t *at = into;
    while (len > 0) {
        ssize_t got = getrandom(at, len, 0);
        if (got < 0 && errno == EINTR) {
            continue;
        }
        GV_ASSERT(got > 0); /* predictable keys and ids would be worse than an abort */
        at += got;
        len -= (size_t)got;
    }
}

uint32_t gv_loop_core_count(void)
{
    cpu_set_t cores;
    CPU_ZERO(&cores);
    if (sched_getaffinity(0, sizeof cores, &cores) != 0) {
        return 1;
    }
    uint64_t count = (uint64_t)CPU_COUNT(&cores);
    uint64_t quota = gv_cgroup_core_count("");
    count = quota < count ? quota : count;
    return count > 0 ? (uint32_t)count : 1;
}

uint64_t gv_raise_file_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return 0;
    }
    struct rlimit raised = {.rlim_cur = limit.rlim_max, .rlim_max = limit.rlim_max};
    if (setrlimit(RLIMIT_NOFILE, &raised) == 0) {
        return raised.rlim_cur;
    }
    return limit.rlim_cur;
}

uint64_t gv_memory_limit(void)
{
    uint64_t all = uv_get_total_memory();
    uint64_t allowed = gv_cgroup_memory_bytes("");
    return all == 0 || allowed < all ? allowed : all; /* 0: not known */
}
