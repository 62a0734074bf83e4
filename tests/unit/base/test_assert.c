/* Assertions, the flight recorder, declared state machines and lists. */
#include "grapevine/base/assert.h"
#include "grapevine/base/flight.h"
#include "grapevine/base/list.h"
#include "grapevine/base/sm.h"
#include "support/suite.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum door {
    DOOR_OPEN = 0,
    DOOR_SHUT,
    DOOR_LOCKED
};

static const struct gv_sm_state doors[] = {
    [DOOR_OPEN] = {"OPEN", GV_SM_TO(DOOR_SHUT)},
    [DOOR_SHUT] = {"SHUT", GV_SM_TO(DOOR_OPEN) | GV_SM_TO(DOOR_LOCKED)},
    [DOOR_LOCKED] = {"LOCKED", GV_SM_TO(DOOR_SHUT)},
};

/* Run `run` in a child process. Returns whether it aborted; its stderr is in `text`. */
static bool aborts(void (*run)(void), char *text, size_t size)
{
    int ends[2];
    CU_ASSERT_EQUAL_FATAL(pipe(ends), 0);
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        (void)signal(SIGABRT, SIG_DFL);
        (void)dup2(ends[1], STDERR_FILENO);
        run();
        _exit(0);
    }
    (void)close(ends[1]);
    size_t len = 0;
    ssize_t got;
    while (len + 1 < size && (got = read(ends[0], text + len, size - 1 - len)) > 0) {
        len += (size_t)got;
    }
    text[len] = '\0';
    (void)close(ends[0]);
    int status = 0;
    CU_ASSERT_EQUAL(waitpid(child, &status, 0), child);
    return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT;
}

static void make_undeclared_transition(void)
{
    struct gv_sm sm;
    gv_sm_init(&sm, "door", doors, DOOR_SHUT, 17);
    gv_sm_move(&sm, DOOR_LOCKED);
    gv_sm_move(&sm, DOOR_OPEN);
}

static void fail_assertion(void)
{
    gv_flight_note("before", 1, UINT64_MAX);
    GV_ASSERT(1 + 1 == 3);
}

static void pass_assertion(void)
{
    GV_ASSERT(1 + 1 == 2);
}

static void add_to_two_lists(void)
{
    struct gv_list a;
    struct gv_list b;
    struct gv_list element;
    gv_list_init(&a);
    gv_list_init(&b);
    gv_list_init(&element);
    gv_list_add(&a, &element);
    gv_list_add(&b, &element);
}

static void reach_gv_never(void)
{
    uint64_t before = gv_never_count();
    bool returned = gv_never_happened("x > max", "here.c", 1);
    if (!returned || gv_never_count() != before + 1) {
        abort();
    }
}

/* A debug or sanitizer build aborts; an optimised one counts. */
static void gv_never_reports_and_counts(void)
{
    static char text[65536];
#if !defined(NDEBUG) || defined(GV_SANITIZED)
    CU_ASSERT_TRUE(aborts(reach_gv_never, text, sizeof text));
#else
    CU_ASSERT_FALSE(aborts(reach_gv_never, text, sizeof text));
#endif
    GV_ASSERT_CONTAINS(text, "this must never happen: x > max at here.c:1\n");
}

static void a_state_machine_allows_declared_transitions(void)
{
    struct gv_sm sm;
    gv_sm_init(&sm, "door", doors, DOOR_OPEN, 1);
    CU_ASSERT_EQUAL(sm.state, DOOR_OPEN);
    gv_sm_move(&sm, DOOR_SHUT);
    gv_sm_move(&sm, DOOR_LOCKED);
    CU_ASSERT_EQUAL(sm.state, DOOR_LOCKED);
}

static void an_undeclared_transition_aborts(void)
{
    static char text[65536];
    CU_ASSERT_TRUE(aborts(make_undeclared_transition, text, sizeof text));
    GV_ASSERT_CONTAINS(text, "sm.c:");
    GV_ASSERT_CONTAINS(text, " door 17 2\n"); /* the transitions before */
    GV_ASSERT_CONTAINS(text, " door 17 0\n");
}

static void a_failed_assertion_prints_place_condition_and_last_events(void)
{
    static char text[65536];
    CU_ASSERT_TRUE(aborts(fail_assertion, text, sizeof text));
    GV_ASSERT_CONTAINS(text, "assertion failed: 1 + 1 == 3 at ");
    GV_ASSERT_CONTAINS(text, "test_assert.c:");
    GV_ASSERT_CONTAINS(text, " before 1 18446744073709551615\n");
    CU_ASSERT_FALSE(aborts(pass_assertion, text, sizeof text));
    CU_ASSERT_STRING_EQUAL(text, "");
}

static void adding_an_element_to_two_lists_aborts(void)
{
    static char text[65536];
    CU_ASSERT_TRUE(aborts(add_to_two_lists, text, sizeof text));
}

static void the_flight_recorder_keeps_the_last_256_events(void)
{
    static char text[65536];
    int ends[2];
    CU_ASSERT_EQUAL_FATAL(pipe(ends), 0);
    for (uint64_t i = 0; i < 300; i++) {
        gv_flight_note("step", i, 0);
    }
    gv_flight_print(ends[1]);
    (void)close(ends[1]);
    size_t len = 0;
    ssize_t got;
    while ((got = read(ends[0], text + len, sizeof text - 1 - len)) > 0) {
        len += (size_t)got;
    }
    (void)close(ends[0]);
    text[len] = '\0';
    size_t lines = 0;
    for (size_t i = 0; i < len; i++) {
        lines += text[i] == '\n' ? 1 : 0;
    }
    CU_ASSERT_EQUAL(lines, 256);
    GV_ASSERT_LACKS(text, " step 43 0\n");
    GV_ASSERT_CONTAINS(text, " step 44 0\n");
    GV_ASSERT_CONTAINS(text, " step 299 0\n");
}

static void lists_keep_their_order_when_elements_are_removed(void)
{
    struct item {
        int number;
        struct gv_list place;
    } items[5];
    struct gv_list list;
    gv_list_init(&list);
    CU_ASSERT_PTR_NULL(gv_list_first(&list));
    for (int i = 0; i < 5; i++) {
        items[i].number = i;
        gv_list_init(&items[i].place);
        gv_list_add(&list, &items[i].place);
    }
    gv_list_remove(&items[0].place);
    gv_list_remove(&items[0].place);
    int sum = 0;
    GV_LIST_EACH(&list, at, following)
    {
        struct item *item = GV_CONTAINER(at, struct item, place);
        sum = sum * 10 + item->number;
        gv_list_remove(at);
    }
    CU_ASSERT_EQUAL(sum, 1234);
    CU_ASSERT_TRUE(gv_list_is_empty(&list));
}

GV_SUITE("base/assert", GV_CASE(a_state_machine_allows_declared_transitions),
         GV_CASE(an_undeclared_transition_aborts),
         GV_CASE(a_failed_assertion_prints_place_condition_and_last_events),
         GV_CASE(gv_never_reports_and_counts), GV_CASE(adding_an_element_to_two_lists_aborts),
         GV_CASE(the_flight_recorder_keeps_the_last_256_events),
         GV_CASE(lists_keep_their_order_when_elements_are_removed))
