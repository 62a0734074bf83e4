/*
 * suite.h - a test file is one CUnit suite, which runs in a process of its own.
 *
 *     static void an_empty_queue_has_no_head(void) { CU_ASSERT_PTR_NULL(...); }
 *
 *     GV_SUITE("base/fifo", GV_CASE(an_empty_queue_has_no_head))
 *
 * The name of a case is the rule that it checks. `test_unit.base fifo [TEXT]` runs the cases of
 * test_fifo.c whose names contain TEXT. It exits with 0 only if all passed and at least one ran.
 */
#ifndef GV_TESTS_SUPPORT_SUITE_H
#define GV_TESTS_SUPPORT_SUITE_H

#include "support/assertions.h"
#include <stddef.h>

struct gv_case {
    const char *name;
    void (*run)(void);
    bool is_statistical;
};

struct gv_suite {
    const char *title;
    const char *file;
    const struct gv_case *cases; /* up to one without a name */
    void (*prepare)(void);       /* NULL, or called before the first case */
    struct gv_suite *next;
};

/* The exit code of a suite that cannot run on this machine, after it has printed why. */
#define GV_SUITE_SKIPPED 77

void gv_suite_enlist(struct gv_suite *suite);

#define GV_CASE(function) {.name = #function, .run = (function)}
/* A case that repeats a simulation for its figures, over code that other cases run too. The figures
 * are the same in every build, so it runs without sanitizers, and the gate runs it only after a
 * change to routing. */
#define GV_STATISTICAL_CASE(function) {.name = #function, .run = (function), .is_statistical = true}
#define GV_SUITE(...)                 GV_PREPARED_SUITE(NULL, __VA_ARGS__)
#define GV_PREPARED_SUITE(preparation, suite_title, ...)                                           \
    __attribute__((constructor)) static void enlist_suite(void)                                    \
    {                                                                                              \
        static const struct gv_case gv_cases[] = {__VA_ARGS__, {.name = NULL}};                    \
        static struct gv_suite suite = {suite_title, __FILE__, gv_cases, preparation, NULL};       \
        gv_suite_enlist(&suite);                                                                   \
    }

#endif
