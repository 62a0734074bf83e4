/*
 * test_activity.c - when engines last sent anything, and where requests wait for a first byte.
 */
#include "grapevine/routing/health/activity.h"
#include "support/suite.h"

static struct gv_activity *make(void)
{
    struct gv_activity *activity = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_activity_new(&activity), GV_OK);
    return activity;
}

static void an_engine_is_silent_until_it_sends_something(void)
{
    struct gv_activity *activity = make();
    CU_ASSERT_FALSE(gv_activity_is_silent(activity, 7));
    gv_activity_note(activity, GV_ACTIVITY_HEARD, 7, 100);
    gv_activity_note(activity, GV_ACTIVITY_HEARD, 7, 90); /* a loop with a slightly older time */
    CU_ASSERT_EQUAL(gv_activity_last(activity, GV_ACTIVITY_HEARD, 7), 100);
    gv_activity_note(activity, GV_ACTIVITY_FOUND_SILENT, 7, 200);
    CU_ASSERT_TRUE(gv_activity_is_silent(activity, 7));
    CU_ASSERT_FALSE(gv_activity_is_silent(activity, GV_WORKERS_MAX - 1));
    gv_activity_note(activity, GV_ACTIVITY_HEARD, 7, 200);
    CU_ASSERT_FALSE(gv_activity_is_silent(activity, 7));
    gv_activity_note(activity, GV_ACTIVITY_SERVED, 7, 300);
    CU_ASSERT_EQUAL(gv_activity_last(activity, GV_ACTIVITY_SERVED, 7), 300);
    CU_ASSERT_EQUAL(gv_activity_last(activity, GV_ACTIVITY_HEARD, 7), 200);
    gv_activity_note(activity, GV_ACTIVITY_FOUND_SILENT, 7, 400);
    gv_activity_reset(activity, 7); /* a new engine has this index */
    CU_ASSERT_FALSE(gv_activity_is_silent(activity, 7));
    CU_ASSERT_EQUAL(gv_activity_last(activity, GV_ACTIVITY_SERVED, 7), 0);
    gv_activity_free(activity);
}

/* Four ticks may be missing, as in a busy loop, but not five. */
static void a_wait_ends_after_five_missing_ticks(void)
{
    struct gv_activity *activity = make();
    uint64_t since_ms = 0;
    CU_ASSERT_FALSE(gv_activity_is_awaited(activity, 3, 1, &since_ms));
    gv_activity_await(activity, 3, 1000);
    gv_activity_await(activity, 3, 1100);
    gv_activity_await(activity, 3, 1599);
    CU_ASSERT_TRUE(gv_activity_is_awaited(activity, 3, 2098, &since_ms));
    CU_ASSERT_EQUAL(since_ms, 1000);
    CU_ASSERT_FALSE(gv_activity_is_awaited(activity, 3, 2099, &since_ms));
    gv_activity_await(activity, 3, 2099);
    CU_ASSERT_TRUE(gv_activity_is_awaited(activity, 3, 2099, &since_ms));
    CU_ASSERT_EQUAL(since_ms, 2099);
    gv_activity_free(activity);
}

static void the_last_request_for_an_unknown_model_is_known(void)
{
    struct gv_activity *activity = make();
    CU_ASSERT_EQUAL(gv_activity_model_missed_at(activity), 0);
    gv_activity_miss_model(activity, 70);
    gv_activity_miss_model(activity, 60); /* of a loop whose clock is behind */
    CU_ASSERT_EQUAL(gv_activity_model_missed_at(activity), 70);
    gv_activity_free(activity);
}

GV_SUITE("routing/activity", GV_CASE(an_engine_is_silent_until_it_sends_something),
         GV_CASE(a_wait_ends_after_five_missing_ticks),
         GV_CASE(the_last_request_for_an_unknown_model_is_known))
