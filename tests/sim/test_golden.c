/*
 * The traces of short scenarios must stay as they are, byte for byte. After an intended change,
 * write them anew with `vinesim --golden tests/sim/golden` and read the difference.
 */
#include "support/files.h"
#include "support/suite.h"
#include "vinesim/golden.h"

#include <stdlib.h>
#include <string.h>

static char *trace_of(uint32_t scenario)
{
    char *text = NULL;
    size_t len = 0;
    FILE *file = open_memstream(&text, &len);
    golden_run(scenario, file);
    (void)fclose(file);
    return text;
}

static void every_scenario_has_the_stored_trace(void)
{
    for (uint32_t i = 0; i < golden_count(); i++) {
        static char expected[1 << 20];
        char path[256];
        (void)snprintf(path, sizeof path, "tests/sim/golden/%s.trace", golden_name(i));
        (void)gv_test_read(path, expected, sizeof expected);
        char *trace = trace_of(i);
        if (strcmp(expected, trace) != 0) {
            printf("%s differs; it is told like this now:\n%s", path, trace);
        }
        CU_ASSERT_STRING_EQUAL(expected, trace);
        free(trace);
    }
}

static void every_scenario_ends_in_agreement(void)
{
    for (uint32_t i = 0; i < golden_count(); i++) {
        char *trace = trace_of(i);
        GV_ASSERT_CONTAINS(trace, "all agree after");
        free(trace);
    }
}

GV_SUITE("sim/golden", GV_CASE(every_scenario_has_the_stored_trace),
         GV_CASE(every_scenario_ends_in_agreement))
