/* wall_clock.c - see wall_clock.h. */
#include "grapevine/net/wall_clock.h"

#include "grapevine/base/assert.h"
#include "grapevine/net/loop.h"
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#define ERROR_MAX_US 100 /* of a base */
#define ATTEMPTS_MAX 3

static _Atomic int64_t wall_base_us; /* 0: none is set */

static uint64_t system_us(void)
{
    struct timespec now;
    int failed = clock_gettime(CLOCK_REALTIME, &now);
    GV_ASSERT(failed == 0);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

uint64_t gv_clock_system_ms(void)
{
    return system_us() / 1000;
}

uint64_t gv_clock_wall_ms(void)
{
    int64_t base_us = atomic_load_explicit(&wall_base_us, memory_order_relaxed);
    return (base_us != 0 ? gv_clock_us() + (uint64_t)base_us : system_us()) / 1000;
}

bool gv_clock_read_base(int64_t *base_us)
{
    for (int i = 0; i < ATTEMPTS_MAX; i++) {
        uint64_t before_us = gv_clock_us();
        uint64_t wall_us = system_us();
        if (gv_clock_us() - before_us < ERROR_MAX_US) {
            *base_us = (int64_t)(wall_us - before_us);
            return true;
        }
    }
    return false;
}

void gv_clock_set_base(int64_t base_us)
{
    if (llabs(base_us - atomic_load_explicit(&wall_base_us, memory_order_relaxed)) > ERROR_MAX_US) {
        atomic_store_explicit(&wall_base_us, base_us, memory_order_relaxed);
    }
}
