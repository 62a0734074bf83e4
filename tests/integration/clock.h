/*
 * clock.h - virtual time for a test program and the real nodes and engines that it starts.
 *
 * Their clocks run as usual, and can also jump forward together. Event loops notice a jump at once.
 * The kernel keeps the real time, so the absolute deadline of a timerfd comes late by all that was
 * skipped. That delays `mockworker script`, whose suites therefore stay in real time.
 */
#ifndef GV_TESTS_INTEGRATION_CLOCK_H
#define GV_TESTS_INTEGRATION_CLOCK_H

#include <stdint.h>

/* A suite that mostly waits for timers. Time is skipped only while all threads of the test program
 * and its descendants sleep, so a thread that waits for a core does not miss more deadlines. */
#define GV_VIRTUAL_SUITE(...) GV_PREPARED_SUITE(gv_test_skip_idle_time, __VA_ARGS__)
void gv_test_skip_idle_time(void);

/* The same, five times as fast, for a suite to which only whole seconds matter. */
#define GV_COARSE_VIRTUAL_SUITE(...) GV_PREPARED_SUITE(gv_test_skip_idle_time_coarsely, __VA_ARGS__)
void gv_test_skip_idle_time_coarsely(void);

/** Move the clocks forward, from any thread. In other suites, this affects the test program only.
 */
void gv_test_skip_ms(uint64_t ms);

/** Set by how much the wall clock is wrong in children that have this environment variable. */
#define GV_TEST_WRONG_CLOCK "GV_TEST_WRONG_CLOCK"
void gv_test_set_clock_error_ms(int64_t ms);

#endif
