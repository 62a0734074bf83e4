/*
 * test_retry_choice.c - when is a request retried, and at which worker?
 */
#include "story.h"

static void failure_of_the_only_worker_ends_the_request_at_once(void)
{
    struct scenario scenario = sent(5, 1);
    fail(&scenario, 0, GV_CAUSE_CONNECT, false);
    EXPECT(scenario, "fail 0 connect; answer upstream_connect_failed; end; ");
    scenario = sent(5, 1);
    head(&scenario, 0, 500, false);
    body(&scenario, 0);
    end_without_another(&scenario, 0);
    EXPECT(scenario, "fail 0 status; relay 0; finish; end; ");
}

static void connection_closed_before_the_first_byte_is_retried_at_another_worker(void)
{
    struct scenario scenario = sent(3, 1);
    head(&scenario, 0, 200, true);
    fail(&scenario, 0, GV_CAUSE_CLOSED, true);
    picked(&scenario, 1);
    head(&scenario, 0, 200, true);
    body(&scenario, 0);
    end(&scenario, 0);
    EXPECT(scenario, "fail 0 closed; pick; relay 0; finish; end; ");
}

static void backoffs_grow_and_count_as_attempts_while_a_worker_may_recover(void)
{
    struct scenario scenario = sent(4, 1);
    fail_may_recover(&scenario, GV_CAUSE_CONNECT);
    tick_may_recover(&scenario, 49);
    tick_may_recover(&scenario, 1);
    tick_may_recover(&scenario, 100);
    tick_may_recover(&scenario, 99);
    EXPECT(scenario, "fail 0 connect; wait 50; wait 1; wait 100; wait 100; wait 1; ");
    tick_may_recover(&scenario, 1);
    EXPECT(scenario, "fail 0 connect; wait 50; wait 1; wait 100; wait 100; wait 1; "
                     "answer upstream_connect_failed; end; ");
}

static void worker_that_recovers_during_backoff_gets_the_request_at_once(void)
{
    struct scenario scenario = sent(2, 1);
    fail_may_recover(&scenario, GV_CAUSE_CONNECT);
    recover(&scenario, 10);
    picked(&scenario, 1);
    EXPECT(scenario, "fail 0 connect; wait 50; pick; ");
    scenario = sent(3, 1);
    fail_may_recover(&scenario, GV_CAUSE_TIMEOUT);
    step(
        &scenario, 10, /* but not when the retry budget is spent */
        (struct gv_retry_event){
            .kind = GV_RETRY_TICK, .has_another = true, .may_recover = true, .budget_spent = true});
    tick(&scenario, 40);
    EXPECT(scenario, "fail 0 timeout; wait 50; wait 40; answer upstream_timeout; end; ");
}

static void buffered_response_is_sent_when_no_worker_recovers(void)
{
    struct scenario scenario = sent(2, 1);
    step(&scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_HEAD, .status = 500, .may_recover = true});
    step(&scenario, 1, (struct gv_retry_event){.kind = GV_RETRY_END, .may_recover = true});
    tick_may_recover(&scenario, 50);
    EXPECT(scenario, "fail 0 status; buffer 0; wait 50; send buffered; end; ");
    scenario = sent(2, 1);
    step(&scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_HEAD, .status = 500, .may_recover = true});
    step(&scenario, 1, (struct gv_retry_event){.kind = GV_RETRY_BUFFER_FULL, .may_recover = true});
    tick_may_recover(&scenario, 50);
    EXPECT(scenario, "fail 0 status; buffer 0; cancel 0; wait 50; answer upstream_closed; end; ");
}

static void request_that_crashed_three_workers_is_not_retried(void)
{
    struct scenario scenario = begin(5);
    for (int i = 0; i < GV_RETRY_CRASHES_MAX; i++) {
        picked(&scenario, 1);
        crash(&scenario);
    }
    EXPECT(scenario, "fail 0 closed; pick; fail 0 closed; pick; fail 0 closed; "
                     "answer upstream_closed; end; ");
    scenario = sent(5, 1);
    crash(&scenario);
    picked(&scenario, 1);
    crash(&scenario);
    picked(&scenario, 1);
    fail(&scenario, 0, GV_CAUSE_CLOSED, true); /* before it had received the request */
    picked(&scenario, 1);
    fail(&scenario, 0, GV_CAUSE_CONNECT, true);
    EXPECT(scenario, "fail 0 closed; pick; fail 0 closed; pick; fail 0 closed; pick; "
                     "fail 0 connect; pick; ");
}

static void error_is_that_of_the_last_attempt(void)
{
    struct scenario scenario = sent(2, 1);
    fail(&scenario, 0, GV_CAUSE_CONNECT, true);
    picked(&scenario, 1);
    fail(&scenario, 0, GV_CAUSE_TIMEOUT, true);
    EXPECT(scenario, "fail 0 connect; pick; fail 0 timeout; answer upstream_timeout; end; ");
}

static void retryable_status_is_retried_and_relayed_after_the_last_attempt(void)
{
    static const uint16_t statuses[] = {408, 429, 500, 502, 503, 504};
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        struct scenario scenario = sent(2, 1);
        head(&scenario, 0, statuses[i], true);
        body(&scenario, 0);
        end(&scenario, 0);
        picked(&scenario, 1);
        head(&scenario, 0, statuses[i], true);
        body(&scenario, 0);
        end(&scenario, 0);
        EXPECT(scenario, "fail 0 status; buffer 0; pick; fail 0 status; relay 0; finish; "
                         "end; ");
    }
}

static void buffered_response_is_sent_when_the_next_attempt_fails(void)
{
    struct scenario scenario = sent(2, 1);
    head(&scenario, 0, 503, true);
    end(&scenario, 0);
    not_picked(&scenario, GV_PROBLEM_NO_AVAILABLE);
    EXPECT(scenario, "fail 0 status; buffer 0; pick; send buffered; end; ");
    scenario = sent(2, 1);
    head(&scenario, 0, 429, true);
    end(&scenario, 0);
    picked(&scenario, 1);
    fail(&scenario, 0, GV_CAUSE_CONNECT, true);
    EXPECT(scenario, "fail 0 status; buffer 0; pick; fail 0 connect; send buffered; "
                     "end; ");
}

static void retry_follows_when_the_response_cannot_be_buffered(void)
{
    struct scenario scenario = sent(3, 1);
    head(&scenario, 0, 500, true);
    step(&scenario, 0, (struct gv_retry_event){.kind = GV_RETRY_BUFFER_FULL, .has_another = true});
    picked(&scenario, 1);
    head(&scenario, 0, 500, true);
    step(&scenario, GV_RETRY_BUFFER_MS - 1,
         (struct gv_retry_event){.kind = GV_RETRY_TICK, .has_another = true});
    step(&scenario, 1, (struct gv_retry_event){.kind = GV_RETRY_TICK, .has_another = true});
    not_picked(&scenario, GV_PROBLEM_NO_AVAILABLE);
    EXPECT(scenario, "fail 0 status; buffer 0; cancel 0; pick; "
                     "fail 0 status; buffer 0; cancel 0; pick; answer no_available_workers; end; ");
    scenario = sent(3, 1);
    head(&scenario, 0, 500, true);
    fail(&scenario, 0, GV_CAUSE_CLOSED, true);
    picked(&scenario, 1);
    EXPECT(scenario, "fail 0 status; buffer 0; pick; ");
}

static void throttling_worker_is_asked_again_within_the_longest_backoff(void)
{
    struct scenario scenario = sent(4, 1);
    throttled(&scenario, 70);
    tick(&scenario, 69);
    tick(&scenario, 1);
    picked(&scenario, 1);
    throttled(&scenario, 101); /* over the longest backoff; the head arrives 1 ms before the end */
    EXPECT(scenario, "fail 0 status; buffer 0; wait 69; readmit; pick; "
                     "fail 0 status; relay 0; finish; end; ");
    scenario = sent(4, 1);
    throttled(&scenario, 100);
    tick(&scenario, 99);
    EXPECT(scenario, "fail 0 status; buffer 0; wait 99; readmit; pick; ");
    scenario = sent(4, 1);
    throttled(&scenario, 0); /* Retry-After: 0 means after the backoff */
    tick(&scenario, 50);
    EXPECT(scenario, "fail 0 status; buffer 0; wait 50; readmit; pick; ");
}

static void silent_engine_is_left_only_when_another_worker_is_eligible(void)
{
    const struct gv_retry_event no_other = {
        .kind = GV_RETRY_MOVE, .cause = GV_CAUSE_SILENT, .can_continue = true, .may_recover = true};
    const struct gv_retry_event silent = {.kind = GV_RETRY_MOVE,
                                          .cause = GV_CAUSE_SILENT,
                                          .can_continue = true,
                                          .has_another = true,
                                          .may_recover = true};
    struct scenario scenario = sent(3, 1);
    step(&scenario, 100, no_other);
    EXPECT(scenario, "");
    step(&scenario, 100, silent);
    picked(&scenario, 1);
    head(&scenario, 0, 200, true); /* the head is not relayed before the body */
    step(&scenario, 100, silent);
    picked(&scenario, 1);
    step(&scenario, 100, silent); /* the last attempt */
    body(&scenario, 0);
    end(&scenario, 0);
    EXPECT(scenario, "fail 0 silent; cancel 0; pick; fail 0 silent; cancel 0; pick; "
                     "relay 0; finish; end; ");
    scenario = sent(3, 2);
    step(&scenario, 100, silent);
    EXPECT(scenario, "fail 0 silent; cancel 0; cancel 1; pick; ");
}

static void request_that_one_worker_cannot_serve_goes_to_another_if_there_is_one(void)
{
    struct gv_retry_event unfit = {
        .kind = GV_RETRY_HEAD, .status = 404, .is_unfit = true, .may_recover = true};
    struct scenario scenario = sent(3, 1);
    step(&scenario, 1, unfit);
    body(&scenario, 0);
    EXPECT(scenario, "relay 0; ");
    unfit.has_another = true;
    scenario = sent(3, 1);
    step(&scenario, 1, unfit);
    end(&scenario, 0);
    EXPECT(scenario, "fail 0 status; buffer 0; pick; ");
}

static void lost_worker_is_replaced_without_the_budget(void)
{
    const struct gv_retry_event losses[] = {
        {.kind = GV_RETRY_FAILED, .cause = GV_CAUSE_CONNECT},
        {.kind = GV_RETRY_FAILED, .cause = GV_CAUSE_CLOSED},
        {.kind = GV_RETRY_MOVE, .cause = GV_CAUSE_SILENT, .can_continue = true},
    };
    for (size_t i = 0; i < sizeof losses / sizeof losses[0]; i++) {
        struct scenario scenario = sent(3, 1);
        struct gv_retry_event loss = losses[i];
        struct gv_retry_effects effects;
        loss.has_another = true;
        loss.budget_spent = true;
        gv_retry_step(&scenario.retry, &loss, scenario.now_ms, &effects);
        CU_ASSERT(effects.pick && !effects.is_charged);
    }
}

static void retry_at_another_worker_does_not_wait_for_retry_after(void)
{
    struct scenario scenario = sent(4, 1);
    step(&scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_HEAD,
                                 .status = 429,
                                 .is_throttled = true,
                                 .retry_after_ms = 90000,
                                 .has_another = true});
    end(&scenario, 0);
    EXPECT(scenario, "fail 0 status; buffer 0; pick; ");
}

static void long_retry_after_does_not_lengthen_the_backoff(void)
{
    struct scenario scenario = sent(4, 1);
    step(&scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_HEAD,
                                 .status = 429,
                                 .is_throttled = true,
                                 .retry_after_ms = 9000,
                                 .may_recover = true});
    step(&scenario, 1, (struct gv_retry_event){.kind = GV_RETRY_END, .may_recover = true});
    tick_may_recover(&scenario, 50);
    recover(&scenario, 99);
    EXPECT(scenario, "fail 0 status; buffer 0; wait 50; wait 100; pick; ");
}

static void only_a_throttling_worker_is_marked_as_throttled(void)
{
    struct scenario scenario = begin(4);
    struct gv_retry_effects effects;
    struct gv_retry_event problem_found = {
        .kind = GV_RETRY_HEAD, .status = 429, .is_throttled = true, .has_another = true};
    picked(&scenario, 1);
    gv_retry_step(&scenario.retry, &problem_found, scenario.now_ms, &effects);
    CU_ASSERT_EQUAL(effects.failed_leg, 0);
    CU_ASSERT(effects.is_throttled);
    end(&scenario, 0);
    picked(&scenario, 1);
    struct gv_retry_event failure = {.kind = GV_RETRY_HEAD, .status = 500};
    gv_retry_step(&scenario.retry, &failure, scenario.now_ms, &effects);
    CU_ASSERT_EQUAL(effects.failed_leg, 0);
    CU_ASSERT_FALSE(effects.is_throttled);
}

static void no_retry_when_the_budget_is_spent(void)
{
    struct scenario scenario = sent(5, 1);
    step(&scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_FAILED,
                                 .cause = GV_CAUSE_TIMEOUT,
                                 .has_another = true,
                                 .budget_spent = true});
    EXPECT(scenario, "fail 0 timeout; answer upstream_timeout; end; ");
    scenario = sent(5, 1);
    step(&scenario, 1,
         (struct gv_retry_event){
             .kind = GV_RETRY_HEAD, .status = 503, .has_another = true, .budget_spent = true});
    body(&scenario, 0);
    end(&scenario, 0);
    EXPECT(scenario, "fail 0 status; relay 0; finish; end; ");
}

static void no_backoff_that_would_end_after_the_total_timeout(void)
{
    struct scenario scenario = sent(3, 1);
    tick(&scenario, 9950);
    fail_may_recover(&scenario, GV_CAUSE_CONNECT);
    EXPECT(scenario, "fail 0 connect; answer upstream_connect_failed; end; ");
    scenario = sent(3, 1);
    tick(&scenario, 9948);
    fail_may_recover(&scenario, GV_CAUSE_CONNECT);
    EXPECT(scenario, "fail 0 connect; wait 50; ");
}

static void jitter_stays_within_the_longest_backoff(void)
{
    for (int i = 0; i <= 10; i++) {
        struct scenario scenario = begin(5);
        scenario.retry.limits.jitter_factor = 0.5;
        scenario.retry.attempt = 3; /* 50 ms doubled twice: at the maximum of 100 */
        scenario.retry.legs[0].is_active = false;
        picked(&scenario, 1);
        step(&scenario, 0,
             (struct gv_retry_event){.kind = GV_RETRY_FAILED,
                                     .cause = GV_CAUSE_CONNECT,
                                     .may_recover = true,
                                     .jitter = (double)i / 10.0001});
        uint64_t wait = scenario.retry.wake_at_ms - scenario.now_ms;
        GV_ASSERT_BETWEEN(wait, 50, 100);
    }
}

GV_SUITE("scenario/retry_choice",
         GV_CASE(connection_closed_before_the_first_byte_is_retried_at_another_worker),
         GV_CASE(failure_of_the_only_worker_ends_the_request_at_once),
         GV_CASE(backoffs_grow_and_count_as_attempts_while_a_worker_may_recover),
         GV_CASE(worker_that_recovers_during_backoff_gets_the_request_at_once),
         GV_CASE(buffered_response_is_sent_when_no_worker_recovers),
         GV_CASE(request_that_crashed_three_workers_is_not_retried),
         GV_CASE(silent_engine_is_left_only_when_another_worker_is_eligible),
         GV_CASE(request_that_one_worker_cannot_serve_goes_to_another_if_there_is_one),
         GV_CASE(lost_worker_is_replaced_without_the_budget),
         GV_CASE(error_is_that_of_the_last_attempt),
         GV_CASE(retryable_status_is_retried_and_relayed_after_the_last_attempt),
         GV_CASE(buffered_response_is_sent_when_the_next_attempt_fails),
         GV_CASE(retry_follows_when_the_response_cannot_be_buffered),
         GV_CASE(throttling_worker_is_asked_again_within_the_longest_backoff),
         GV_CASE(retry_at_another_worker_does_not_wait_for_retry_after),
         GV_CASE(long_retry_after_does_not_lengthen_the_backoff),
         GV_CASE(only_a_throttling_worker_is_marked_as_throttled),
         GV_CASE(no_retry_when_the_budget_is_spent),
         GV_CASE(no_backoff_that_would_end_after_the_total_timeout),
         GV_CASE(jitter_stays_within_the_longest_backoff))
