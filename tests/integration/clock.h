/*
 * clock.h - virtual time for a router that runs inside the test program (rig.h, test_mesh.h).
 *
 * A case that would only wait for a timer skips that time instead. Other processes, and timeouts
 * of the kernel, keep the real time.
 */
#ifndef GV_TESTS_INTEGRATION_CLOCK_H
#define GV_TESTS_INTEGRATION_CLOCK_H

#include <stdint.h>

/** Move the clocks of this process forward. A loop runs the timers that are due when it next wakes
 * up, so wait for their effect. Any thread. */
void gv_test_skip_ms(uint64_t ms);

#endif
