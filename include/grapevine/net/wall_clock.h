/*
 * wall_clock.h - detaches gv_clock_wall_ms() from the system clock.
 *
 * A base is a wall clock minus the monotonic clock. Once one is set, the process does not see a
 * step of the system clock until the next one is set, so the caller can judge the step first.
 * Any thread.
 */
#ifndef GV_NET_WALL_CLOCK_H
#define GV_NET_WALL_CLOCK_H

#include <stdint.h>

/** The system clock, in milliseconds since 1970. */
uint64_t gv_clock_system_ms(void);

/** Measure the base of the system clock. false: the thread was interrupted at each attempt. */
bool gv_clock_read_base(int64_t *base_us);

/** Let gv_clock_wall_ms() use this base. A change within the error of measurement is ignored. */
void gv_clock_set_base(int64_t base_us);

#endif
