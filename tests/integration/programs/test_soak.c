/*
 * test_soak.c - a short run of `tools/bench soak memory`: its parts work together, and it ends with
 * a verdict.
 *
 * Memory growth is visible only after minutes, so its limit cannot be reached here. The verdict is
 * bad if a request failed, an operation was dropped, or nodes differ.
 */
#include "support/process.h"
#include "support/suite.h"

#include <stdio.h>
#include <stdlib.h>

static void the_soak_ends_with_a_table_and_a_verdict(void)
{
    struct gv_process soak;
    char path[512];
    const char *source = getenv("GV_SOURCE");
    snprintf(path, sizeof path, "%s/tools/bench", source == NULL ? "." : source);
    CU_ASSERT_TRUE_FATAL(gv_process_start(
        &soak, "soak",
        (const char *const[]){"/bin/bash", path, "soak", "memory", "--short", NULL}));
    CU_ASSERT_TRUE(gv_process_await(&soak, "good: memory grew by", NULL, 0));
    CU_ASSERT_EQUAL(gv_process_wait(&soak), 0);
    CU_ASSERT_TRUE(gv_process_has_said(&soak, "node 3, MiB"));
    CU_ASSERT_TRUE(gv_process_has_said(
        &soak, "; 0 requests failed, 0 operations were dropped, and the nodes agree"));
}

GV_SUITE("integration/soak", GV_CASE(the_soak_ends_with_a_table_and_a_verdict))
