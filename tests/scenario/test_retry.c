/*
 * test_retry.c - one response of one worker: how it is relayed, and what ends the request early.
 */
#include "story.h"

static void response_is_relayed_and_ends_the_request(void)
{
    struct scenario scenario = sent(3, 1);
    head(&scenario, 0, 200, true);
    body(&scenario, 0);
    body(&scenario, 0);
    end(&scenario, 0);
    EXPECT(scenario, "relay 0; finish; end; ");
}

static void response_without_body_is_relayed_at_its_end(void)
{
    struct scenario scenario = sent(3, 1);
    head(&scenario, 0, 204, true);
    end(&scenario, 0);
    EXPECT(scenario, "relay 0; finish; end; ");
}

static void no_retry_after_the_first_body_byte(void)
{
    struct scenario scenario = sent(3, 1);
    head(&scenario, 0, 200, true);
    body(&scenario, 0);
    fail(&scenario, 0, GV_CAUSE_TIMEOUT, true);
    EXPECT(scenario, "relay 0; fail 0 timeout; cut; end; ");
}

static void disconnect_or_deadline_ends_the_request_while_a_response_is_buffered(void)
{
    struct scenario scenario = sent(3, 1);
    head(&scenario, 0, 503, true);
    client_gone(&scenario);
    EXPECT(scenario, "fail 0 status; buffer 0; cancel 0; end; ");
    scenario = sent(3, 1);
    head(&scenario, 0, 503, true);
    tick(&scenario, 10000);
    EXPECT(scenario, "fail 0 status; buffer 0; fail 0 timeout; cancel 0; "
                     "answer upstream_timeout; end; ");
}

static void status_that_is_not_retryable_is_relayed_and_is_no_failure(void)
{
    static const uint16_t statuses[] = {301, 400, 401, 404, 422, 501, 505};
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        struct scenario scenario = sent(2, 1);
        head(&scenario, 0, statuses[i], true);
        body(&scenario, 0);
        end(&scenario, 0);
        EXPECT(scenario, "relay 0; finish; end; ");
    }
}

static void disconnect_cancels_every_leg(void)
{
    struct scenario scenario = sent(3, 2);
    client_gone(&scenario);
    EXPECT(scenario, "cancel 0; cancel 1; end; ");
    end(&scenario, 1);
    EXPECT(scenario, "cancel 0; cancel 1; end; ");
}

static void disconnect_during_backoff_ends_the_request(void)
{
    struct scenario scenario = sent(3, 1);
    fail_may_recover(&scenario, GV_CAUSE_CONNECT);
    client_gone(&scenario);
    tick(&scenario, 1000);
    EXPECT(scenario, "fail 0 connect; wait 50; end; ");
}

static void total_timeout_ends_the_request_at_its_last_millisecond(void)
{
    struct scenario scenario = sent(3, 1);
    tick(&scenario, 9999);
    EXPECT(scenario, "");
    tick(&scenario, 1);
    EXPECT(scenario, "fail 0 timeout; cancel 0; answer upstream_timeout; end; ");
    scenario = sent(3, 1);
    head(&scenario, 0, 200, true);
    body(&scenario, 0);
    tick(&scenario, 9998);
    EXPECT(scenario, "relay 0; fail 0 timeout; cancel 0; cut; end; ");
}

static void missing_worker_is_reported_at_first_and_the_failure_after_an_attempt(void)
{
    struct scenario scenario = begin(3);
    not_picked(&scenario, GV_PROBLEM_NO_AVAILABLE);
    EXPECT(scenario, "answer no_available_workers; end; ");
    scenario = sent(3, 1);
    fail(&scenario, 0, GV_CAUSE_CONNECT, true);
    not_picked(&scenario, GV_PROBLEM_NO_AVAILABLE);
    EXPECT(scenario, "fail 0 connect; pick; answer upstream_connect_failed; end; ");
}

GV_SUITE("scenario/retry", GV_CASE(response_is_relayed_and_ends_the_request),
         GV_CASE(response_without_body_is_relayed_at_its_end),
         GV_CASE(no_retry_after_the_first_body_byte),
         GV_CASE(disconnect_or_deadline_ends_the_request_while_a_response_is_buffered),
         GV_CASE(status_that_is_not_retryable_is_relayed_and_is_no_failure),
         GV_CASE(disconnect_cancels_every_leg), GV_CASE(disconnect_during_backoff_ends_the_request),
         GV_CASE(total_timeout_ends_the_request_at_its_last_millisecond),
         GV_CASE(missing_worker_is_reported_at_first_and_the_failure_after_an_attempt))
