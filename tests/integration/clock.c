/* clock.c - see clock.h. It is not in support/, because benchmarks must keep the real clock. */
#include "integration/clock.h"

#include <stdatomic.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S 1000000000

static _Atomic uint64_t skipped_ns;

void gv_test_skip_ms(uint64_t ms)
{
    atomic_fetch_add_explicit(&skipped_ns, ms * 1000000, memory_order_relaxed);
}

/* This replaces the function of the C library, for libuv too. The load is relaxed, so that reading
 * the time hides no race from ThreadSanitizer. */
int clock_gettime(clockid_t clock, struct timespec *now)
{
    int failed = (int)syscall(SYS_clock_gettime, clock, now);
    if (failed == 0 && clock != CLOCK_PROCESS_CPUTIME_ID && clock != CLOCK_THREAD_CPUTIME_ID) {
        uint64_t ns =
            (uint64_t)now->tv_nsec + atomic_load_explicit(&skipped_ns, memory_order_relaxed);
        now->tv_sec += (time_t)(ns / NS_PER_S);
        now->tv_nsec = (long)(ns % NS_PER_S);
    }
    return failed;
}
