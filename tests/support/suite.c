/* suite.c - the main() of the test programs; see suite.h. */
#include "support/suite.h"

#include "grapevine/base/mem.h"
#include <CUnit/Basic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#if __has_include(<sys/single_threaded.h>)
#include <sys/single_threaded.h>
#define HAS_STARTED_A_THREAD (!__libc_single_threaded)
#else
#define HAS_STARTED_A_THREAD false
#endif

static struct gv_suite *suites;

void gv_suite_enlist(struct gv_suite *suite)
{
    suite->next = suites;
    suites = suite;
}

/* ctest runs the statistical cases and the others apart; see cmake/tests.cmake. */
static bool is_wanted(const struct gv_case *one, const char *wanted)
{
    const char *kind = getenv("GV_TEST_CASES");
    return strstr(one->name, wanted) != NULL &&
           (kind == NULL || one->is_statistical == (strcmp(kind, "statistics") == 0));
}

static int run(const struct gv_suite *suite, const char *wanted)
{
    if (CU_initialize_registry() != CUE_SUCCESS) {
        return 2;
    }
    CU_pSuite registered = CU_add_suite_with_setup_and_teardown(suite->title, NULL, NULL,
                                                                gv_assertions_begin_case, NULL);
    for (const struct gv_case *one = suite->cases; one->name != NULL; one++) {
        if (is_wanted(one, wanted)) {
            CU_add_test(registered, one->name, one->run);
        }
    }
    if (suite->prepare != NULL) {
        suite->prepare();
    }
    CU_basic_set_mode(CU_BRM_VERBOSE);
    CU_basic_run_tests();
    unsigned ran = CU_get_number_of_tests_run();
    unsigned failed = CU_get_number_of_failures() + CU_get_number_of_suites_failed();
    printf("%s: ran %u cases, %u assertions, %u failed\n", suite->title, ran,
           CU_get_number_of_asserts(), failed);
    CU_cleanup_registry();
    if (HAS_STARTED_A_THREAD && getenv("GV_TEST_ONE_THREAD") != NULL) {
        printf("FAILED: this suite starts threads, but does not run under ThreadSanitizer. Run "
               "cmake again, or extend starts_threads in cmake/tests.cmake.\n");
        return 1;
    }
    return failed == 0 && ran > 0 ? 0 : 1;
}

int main(int argc, char **argv)
{
    const char *page_bytes = getenv("GV_TEST_PAGE_BYTES"); /* set by tests/arm64/run */
    if (page_bytes != NULL) {
        gv_mem_simulate_page_bytes(strtoul(page_bytes, NULL, 10));
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    char file[128];
    snprintf(file, sizeof file, "/test_%s.c", argc > 1 ? argv[1] : "");
    for (const struct gv_suite *suite = suites; suite != NULL; suite = suite->next) {
        if (strcmp(strrchr(suite->file, '/'), file) == 0) {
            return run(suite, argc > 2 ? argv[2] : "");
        }
    }
    fprintf(stderr, "usage: %s NAME [CASE], for one of these files test_NAME.c:\n", argv[0]);
    for (const struct gv_suite *suite = suites; suite != NULL; suite = suite->next) {
        fprintf(stderr, "  %s\n", suite->file);
    }
    return 2;
}
