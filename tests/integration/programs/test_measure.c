/*
 * test_measure.c - runs `loadgen measure`, on whose figures the benchmarks of the proxy rest.
 */
#include "support/process.h"
#include "support/suite.h"

#include <string.h>

/* No response fits into no time, as none may fit into a short run on a busy machine. */
static void a_run_lasts_until_it_has_something_to_count(void)
{
    static const struct {
        const char *events, *nothing;
    } loads[] = {{"0", " requests=0 "}, {"100", " events=0 "}};
    struct gv_process engine;
    char line[256];
    const char *const serve[] = {"mockworker", "instant", "--port", "0", nullptr};
    CU_ASSERT_FATAL(gv_process_start(&engine, "engine", serve));
    CU_ASSERT_FATAL(gv_process_await(&engine, "ready on", line, sizeof line));
    line[strcspn(line, "\n")] = '\0';
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        struct gv_process load;
        const char *const argv[] = {
            "loadgen",   "measure", "--port",   strrchr(line, ':') + 1, "--warm-up", "0",
            "--seconds", "0",       "--stream", loads[i].events,        nullptr};
        CU_ASSERT_EQUAL(gv_process_run(&load, "load", argv), 0);
        CU_ASSERT_TRUE(gv_process_has_said(&load, " failed=0 "));
        CU_ASSERT_FALSE(gv_process_has_said(&load, loads[i].nothing));
    }
    gv_process_kill(&engine);
}

GV_SUITE("integration/measure", GV_CASE(a_run_lasts_until_it_has_something_to_count))
