/* The circuit breaker of a worker: when it opens, and how a trial request closes it again. */
#include "grapevine/routing/health/breaker.h"
#include "support/suite.h"

static struct gv_breaker breaker_of(uint32_t trips, uint32_t closes)
{
    struct gv_breaker breaker;
    gv_breaker_init(&breaker, (struct gv_breaker_limits){.trip_count = trips,
                                                         .close_count = closes,
                                                         .window_ms = 800,
                                                         .cooldown_ms = 1000});
    return breaker;
}

static struct gv_breaker breaker_of_three(void)
{
    return breaker_of(3, 1);
}

static void judge(struct gv_breaker *breaker, enum gv_breaker_outcome outcome, uint64_t now_ms)
{
    uint32_t epoch = 0;
    CU_ASSERT_EQUAL_FATAL(gv_breaker_admit(breaker, now_ms, &epoch), GV_OK);
    gv_breaker_report(breaker, epoch, outcome, now_ms);
}

static void report(struct gv_breaker *breaker, bool ok, uint64_t now_ms)
{
    judge(breaker, ok ? GV_BREAKER_GOOD : GV_BREAKER_FAILED, now_ms);
}

static struct gv_breaker breaker_opened_at(uint64_t now_ms)
{
    struct gv_breaker breaker = breaker_of_three();
    for (int i = 0; i < 3; i++) {
        report(&breaker, false, now_ms);
    }
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    return breaker;
}

static void the_breaker_opens_at_trip_count_failures_in_a_row(void)
{
    struct gv_breaker breaker = breaker_of_three();
    report(&breaker, false, 5);
    report(&breaker, false, 5);
    CU_ASSERT_TRUE(gv_breaker_can_admit(&breaker, 5));
    report(&breaker, false, 5);
    CU_ASSERT_FALSE(gv_breaker_can_admit(&breaker, 5));
}

static void a_success_resets_the_failure_count(void)
{
    struct gv_breaker breaker = breaker_of_three();
    report(&breaker, false, 5);
    report(&breaker, false, 5);
    report(&breaker, true, 5);
    report(&breaker, false, 5);
    report(&breaker, false, 5);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
}

static void after_the_cooldown_exactly_one_trial_goes_through(void)
{
    struct gv_breaker breaker = breaker_opened_at(50);
    uint32_t epoch;
    CU_ASSERT_EQUAL(gv_breaker_admit(&breaker, 1049, &epoch), GV_EREFUSED);
    CU_ASSERT_FALSE(gv_breaker_can_admit(&breaker, 1049));
    CU_ASSERT_TRUE(gv_breaker_can_admit(&breaker, 1050));
    CU_ASSERT_EQUAL(gv_breaker_admit(&breaker, 1050, &epoch), GV_OK);
    CU_ASSERT_EQUAL(gv_breaker_admit(&breaker, 1050, &epoch), GV_EREFUSED);
}

static void the_trial_request_closes_or_reopens_the_breaker(void)
{
    struct gv_breaker breaker = breaker_opened_at(0);
    report(&breaker, true, 1000);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
    breaker = breaker_opened_at(0);
    report(&breaker, false, 1000);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    CU_ASSERT_FALSE(gv_breaker_can_admit(&breaker, 1999));
    CU_ASSERT_TRUE(gv_breaker_can_admit(&breaker, 2000));
}

static void results_of_an_earlier_epoch_are_ignored(void)
{
    struct gv_breaker breaker = breaker_of_three();
    uint32_t old = 99;
    CU_ASSERT_EQUAL(gv_breaker_admit(&breaker, 0, &old), GV_OK);
    for (int i = 0; i < 3; i++) {
        report(&breaker, false, 0);
    }
    gv_breaker_report(&breaker, old, GV_BREAKER_GOOD, 1);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    CU_ASSERT_STRING_EQUAL(gv_breaker_state_name(breaker.state), "open");
}

/* The window of 800 ms has eight slices of 100 ms. A failure in the slice 0..99 counts until 799,
 * but not at 800. */
static void a_failure_counts_for_the_length_of_the_window(void)
{
    struct gv_breaker breaker = breaker_of_three();
    report(&breaker, false, 0);
    report(&breaker, false, 99);
    report(&breaker, false, 799);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    breaker = breaker_of_three();
    report(&breaker, false, 0);
    report(&breaker, false, 99);
    report(&breaker, false, 800);
    report(&breaker, false, 801);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
    report(&breaker, false, 1599);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
}

static void occasional_failures_never_open_the_breaker(void)
{
    struct gv_breaker breaker = breaker_of_three();
    for (uint64_t at_ms = 0; at_ms < 1000000; at_ms += 401) {
        report(&breaker, false, at_ms);
        CU_ASSERT_EQUAL_FATAL(breaker.state, GV_BREAKER_CLOSED);
    }
}

static void neutral_results_do_not_count(void)
{
    struct gv_breaker breaker = breaker_of_three();
    report(&breaker, false, 5);
    report(&breaker, false, 5);
    for (int i = 0; i < 100; i++) {
        judge(&breaker, GV_BREAKER_NEUTRAL, 5);
    }
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
    report(&breaker, false, 5);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    judge(&breaker, GV_BREAKER_NEUTRAL, 1005);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_TRIAL);
    CU_ASSERT_TRUE(gv_breaker_can_admit(&breaker, 1005)); /* the next trial request may go */
}

static void close_count_successful_trials_in_a_row_close_the_breaker(void)
{
    struct gv_breaker breaker = breaker_of(1, 3);
    report(&breaker, false, 0);
    report(&breaker, true, 1000);
    report(&breaker, true, 1000);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_TRIAL);
    uint32_t epoch;
    uint32_t other;
    CU_ASSERT_EQUAL(gv_breaker_admit(&breaker, 1000, &epoch), GV_OK);
    CU_ASSERT_EQUAL(gv_breaker_admit(&breaker, 9000, &other), GV_EREFUSED);
    gv_breaker_report(&breaker, epoch, GV_BREAKER_GOOD, 1001);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);

    report(&breaker, false, 2000);
    report(&breaker, true, 3000);
    report(&breaker, true, 3000);
    report(&breaker, false, 3000);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    report(&breaker, true, 4000);
    report(&breaker, true, 4000);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_TRIAL); /* the count started again */
    report(&breaker, true, 4000);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
}

static void a_reported_failure_counts_while_closed_and_restarts_the_cooldown_while_open(void)
{
    struct gv_breaker breaker = breaker_of_three();
    gv_breaker_note_host_failure(&breaker, 5);
    gv_breaker_note_host_failure(&breaker, 5);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
    gv_breaker_note_host_failure(&breaker, 5);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    gv_breaker_note_host_failure(&breaker, 800);
    CU_ASSERT_FALSE(gv_breaker_can_admit(&breaker, 1799));
    CU_ASSERT_TRUE(gv_breaker_can_admit(&breaker, 1800));
    gv_breaker_note_host_failure(&breaker, 400); /* a loop with a slightly older time */
    CU_ASSERT_TRUE(gv_breaker_can_admit(&breaker, 1800));
}

static void a_reported_failure_does_not_end_a_trial_in_flight(void)
{
    struct gv_breaker breaker = breaker_opened_at(5);
    breaker.limits.close_count = 2;
    uint32_t epoch = 0;
    CU_ASSERT_EQUAL_FATAL(gv_breaker_admit(&breaker, 1005, &epoch), GV_OK);
    gv_breaker_note_host_failure(&breaker, 1006);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_TRIAL);
    gv_breaker_report(&breaker, epoch, GV_BREAKER_GOOD, 1007);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_TRIAL);
    gv_breaker_note_host_failure(&breaker, 1008); /* between two trial requests */
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
}

/* Excused failures do not open the breaker, and three others do. */
static void an_excused_failure_no_longer_counts(void)
{
    struct gv_breaker breaker = breaker_of_three();
    uint32_t epoch = 0;
    for (int i = 0; i < 10; i++) {
        CU_ASSERT_EQUAL_FATAL(gv_breaker_admit(&breaker, 10, &epoch), GV_OK);
        gv_breaker_report(&breaker, epoch, GV_BREAKER_FAILED, 10);
        gv_breaker_excuse(&breaker, epoch);
    }
    CU_ASSERT_FALSE(gv_breaker_remembers(&breaker));
    report(&breaker, false, 10);
    report(&breaker, false, 300);           /* in another slice of the window */
    gv_breaker_excuse(&breaker, epoch + 1); /* an epoch without this failure */
    report(&breaker, false, 300);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
}

static void excusing_the_last_failure_restores_the_former_state(void)
{
    struct gv_breaker breaker = breaker_of_three();
    uint32_t epoch = 0;
    CU_ASSERT_EQUAL_FATAL(gv_breaker_admit(&breaker, 10, &epoch), GV_OK);
    report(&breaker, false, 10);
    report(&breaker, false, 10);
    gv_breaker_report(&breaker, epoch, GV_BREAKER_FAILED, 10);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    gv_breaker_excuse(&breaker, epoch);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
    CU_ASSERT_TRUE(gv_breaker_can_admit(&breaker, 10));
    report(&breaker, false, 10); /* two failures were left, so this is the third */
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);

    CU_ASSERT_EQUAL_FATAL(gv_breaker_admit(&breaker, 1010, &epoch),
                          GV_OK); /* the same in state TRIAL */
    gv_breaker_report(&breaker, epoch, GV_BREAKER_FAILED, 1010);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_OPEN);
    gv_breaker_excuse(&breaker, epoch);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_TRIAL);
    report(&breaker, true, 1011);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
}

static void an_early_trial_may_start_during_the_cooldown(void)
{
    struct gv_breaker breaker = breaker_opened_at(50);
    uint32_t epoch = 0;
    CU_ASSERT_EQUAL(gv_breaker_admit(&breaker, 51, &epoch), GV_EREFUSED);
    CU_ASSERT_EQUAL(gv_breaker_admit_early(&breaker, 51, &epoch), GV_OK);
    uint32_t other = 0;
    CU_ASSERT_EQUAL(gv_breaker_admit_early(&breaker, 51, &other),
                    GV_EREFUSED); /* one trial request at a time */
    gv_breaker_report(&breaker, epoch, GV_BREAKER_GOOD, 52);
    CU_ASSERT_EQUAL(breaker.state, GV_BREAKER_CLOSED);
}

GV_SUITE("routing/breaker",
         GV_CASE(a_reported_failure_counts_while_closed_and_restarts_the_cooldown_while_open),
         GV_CASE(a_reported_failure_does_not_end_a_trial_in_flight),
         GV_CASE(the_breaker_opens_at_trip_count_failures_in_a_row),
         GV_CASE(a_success_resets_the_failure_count),
         GV_CASE(after_the_cooldown_exactly_one_trial_goes_through),
         GV_CASE(the_trial_request_closes_or_reopens_the_breaker),
         GV_CASE(results_of_an_earlier_epoch_are_ignored),
         GV_CASE(a_failure_counts_for_the_length_of_the_window),
         GV_CASE(occasional_failures_never_open_the_breaker), GV_CASE(neutral_results_do_not_count),
         GV_CASE(close_count_successful_trials_in_a_row_close_the_breaker),
         GV_CASE(an_excused_failure_no_longer_counts),
         GV_CASE(excusing_the_last_failure_restores_the_former_state),
         GV_CASE(an_early_trial_may_start_during_the_cooldown))
