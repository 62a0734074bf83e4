/*
 * test_idle.c - runs `loadgen idle`: streams that are silent for a while must be delivered
 * completely, and leave no state in the router.
 */
#include "support/process.h"
#include "support/suite.h"

static void run_idle(const char *const *argv, const char *verdict, int code)
{
    struct gv_process idle;
    CU_ASSERT_FATAL(gv_process_start(&idle, "idle", argv));
    CU_ASSERT(gv_process_await(&idle, verdict, NULL, 0));
    CU_ASSERT_EQUAL(gv_process_wait(&idle), code);
}

static void silent_streams_are_delivered_completely(void)
{
    const char *const argv[] = {"loadgen",     "idle", "--count",     "400",
                                "--idle-secs", "1",    "--meanwhile", "test -n \"$GV_METRICS\"",
                                NULL};
    run_idle(argv, "verdict=good", 0);
}

static void slow_streams_on_two_loops_are_delivered_completely(void)
{
    const char *const argv[] = {
        "loadgen",      "idle", "--count", "300",       "--idle-secs", "1",
        "--every-secs", "0.25", "--",      "--threads", "2",           NULL};
    run_idle(argv, "verdict=good", 0);
}

static void streams_over_http2_are_delivered_completely(void)
{
    const char *const argv[] = {"loadgen",     "idle", "--count", "150",
                                "--idle-secs", "0.5",  "--http2", NULL};
    run_idle(argv, "verdict=good", 0);
}

/* Shows that the checks of the tests above can fail. */
static void streams_ended_by_a_timeout_are_reported(void)
{
    const char *const argv[] = {"loadgen", "idle",        "--count", "50", "--idle-secs",
                                "3",       "--wait-secs", "5",       "--", "--request-timeout-secs",
                                "1",       NULL};
    run_idle(argv, "verdict=BAD", 1);
}

GV_SUITE("integration/idle", GV_CASE(silent_streams_are_delivered_completely),
         GV_CASE(slow_streams_on_two_loops_are_delivered_completely),
         GV_CASE(streams_over_http2_are_delivered_completely),
         GV_CASE(streams_ended_by_a_timeout_are_reported))
