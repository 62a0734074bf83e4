/*
 * process.h - starts and stops programs under test, and waits for lines of their output.
 *
 * Standard output and error go to one file, which is read repeatedly until it has the line that a
 * test waits for, or a deadline passes. Processes that still run
 * when the test program ends are killed.
 */
#ifndef GV_TESTS_SUPPORT_PROCESS_H
#define GV_TESTS_SUPPORT_PROCESS_H

#include "support/suite.h"
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* Ends a wait that would never end; far above what a busy machine needs. */
#define GV_TEST_WAIT_MIN_MS 60000u
#ifdef GV_SANITIZED
#define GV_PROCESS_DEADLINE_MS (4 * GV_TEST_WAIT_MIN_MS)
#else
#define GV_PROCESS_DEADLINE_MS GV_TEST_WAIT_MIN_MS
#endif
#define GV_PROCESS_ARGS_MAX  64
#define GV_PROCESS_LOG_BYTES 256

struct gv_process {
    pid_t pid;                      /* 0: not running */
    char log[GV_PROCESS_LOG_BYTES]; /* path of the file with its output */
    int status;                     /* of waitpid(), once it has ended */
};

/** Start `argv` (NULL-terminated; argv[0] is a program in $GV_BIN). False: a message was printed.
 */
bool gv_process_start(struct gv_process *process, const char *name, const char *const *argv);

/** Wait until a line of the output contains `needle`, and copy it to `line` (may be NULL). False:
 * the deadline passed, or the process ended without it; the end of the output is then printed. */
bool gv_process_await(struct gv_process *process, const char *needle, char *line, size_t size);

/** Does the output contain `needle` now? */
bool gv_process_has_said(const struct gv_process *process, const char *needle);

/** Send a signal. After SIGSTOP, wait until the process has really stopped. */
void gv_process_signal(struct gv_process *process, int signum);

/** Wait until the process ends. Returns its exit code, 128 + signal, or -1 if the deadline passed
 * (then it is killed). */
int gv_process_wait(struct gv_process *process);

/** Start `argv` and wait until it ends, as gv_process_wait(). */
int gv_process_run(struct gv_process *process, const char *name, const char *const *argv);

/** Send SIGTERM and wait until the process ends, as gv_process_wait(). */
int gv_process_stop(struct gv_process *process);

/** Kill and reap the process. No effect if it is not running. */
void gv_process_kill(struct gv_process *process);

/** Kill and reap a process that should still be running without errors. False, with a message: it
 * had ended by itself, or a sanitizer has reported an error. */
bool gv_process_end(struct gv_process *process);

/** Copy the value of `key=` in a line, up to a space. False: there is none. */
bool gv_line_value(const char *line, const char *key, char *value, size_t size);

/** Monotonic clock in ms. */
uint64_t gv_test_now_ms(void);

/** Sleep for 5 ms; for loops that poll a condition until a deadline. If a program under test has
 * crashed, this prints the end of its output and ends the suite. */
void gv_test_pause(void);

/** End the suite as failed, from any thread. `why` completes "The suite ends here, because". */
[[noreturn]] void gv_test_end_suite(const char *why);

/** Let at least `ms` pass, to show that something does not happen meanwhile or to make something
 * old. A case must also pass if this takes any time longer. */
void gv_test_outlast_ms(uint64_t ms);

/** Poll `condition` until it holds. False: `deadline_ms` (0: GV_PROCESS_DEADLINE_MS) have passed.
 */
bool gv_test_await(bool (*condition)(void *owner), void *owner, uint64_t deadline_ms);

/** Poll an expression until it holds or GV_PROCESS_DEADLINE_MS have passed, and tell which in the
 * variable `holds`. The expression is not evaluated again once it has held. */
#define GV_POLL(holds, condition)                                                                  \
    do {                                                                                           \
        uint64_t gv_until_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;                          \
        while (!((holds) = (condition)) && gv_test_now_ms() <= gv_until_ms) {                      \
            gv_test_pause();                                                                       \
        }                                                                                          \
    } while (0)

/** The same, and end the suite at this line if it never held. */
#define GV_AWAIT(condition)                                                                        \
    do {                                                                                           \
        bool gv_holds;                                                                             \
        GV_POLL(gv_holds, condition);                                                              \
        gv_assert_holds(GV_SITE("GV_AWAIT(" #condition ")", true), gv_holds);                      \
    } while (0)

/** The same for a comparison, whose last values are then printed. */
#define GV_AWAIT_THAT(left, op, right)                                                             \
    do {                                                                                           \
        typedef GV_COMMON_TYPE(left, right) gv_type;                                               \
        gv_type gv_values[2];                                                                      \
        bool gv_holds;                                                                             \
        GV_POLL(gv_holds, (gv_values[0] = (gv_type)(left)) op(gv_values[1] = (gv_type)(right)));   \
        gv_assert_pair(GV_SITE("GV_AWAIT(" #left " " #op " " #right ")", true), gv_holds,          \
                       GV_VALUE_TYPE(gv_values[0]), gv_values);                                    \
    } while (0)

/** A new folder for this test program, removed at its end if all cases passed. */
const char *gv_test_folder(void);

/** The folder of the programs under test. */
const char *gv_test_bin(void);

/** Write a new key ring to `path` with vinectl, or end the case. */
void gv_test_generate_keys(const char *path);

#endif
