/*
 * test_retry_pair.c - a prefill/decode request: what the failure of one leg means for the other.
 */
#include "story.h"

static void decode_response_is_relayed_in_any_order_of_the_legs(void)
{
    struct scenario scenario = sent(3, 2);
    head(&scenario, GV_LEG_DECODE, 200, true);
    head(&scenario, GV_LEG_PREFILL, 200, true);
    body(&scenario, GV_LEG_PREFILL);
    end(&scenario, GV_LEG_PREFILL);
    body(&scenario, GV_LEG_DECODE);
    end(&scenario, GV_LEG_DECODE);
    EXPECT(scenario, "relay 1; finish; end; ");
}

static void prefill_is_cancelled_when_decode_has_answered(void)
{
    struct scenario scenario = sent(3, 2);
    head(&scenario, GV_LEG_DECODE, 200, true);
    body(&scenario, GV_LEG_DECODE);
    end(&scenario, GV_LEG_DECODE);
    EXPECT(scenario, "relay 1; cancel 0; finish; end; ");
}

static void failed_prefill_cancels_decode_and_another_pair_is_tried(void)
{
    struct scenario scenario = sent(2, 2);
    head(&scenario, GV_LEG_DECODE, 200, true);
    fail(&scenario, GV_LEG_PREFILL, GV_CAUSE_CLOSED, true);
    picked(&scenario, 2);
    head(&scenario, GV_LEG_PREFILL, 500, true);
    EXPECT(scenario, "fail 0 closed; cancel 1; pick; "
                     "fail 0 status; cancel 0; cancel 1; answer prefill_failed; end; ");
}

static void failed_decode_cancels_prefill_which_has_not_failed(void)
{
    struct scenario scenario = sent(2, 2);
    fail(&scenario, GV_LEG_DECODE, GV_CAUSE_CONNECT, true);
    picked(&scenario, 2);
    head(&scenario, GV_LEG_DECODE, 503, true);
    body(&scenario, GV_LEG_DECODE);
    end(&scenario, GV_LEG_DECODE);
    EXPECT(scenario, "fail 1 connect; cancel 0; pick; "
                     "fail 1 status; cancel 0; relay 1; finish; end; ");
}

static void client_error_of_prefill_is_relayed(void)
{
    struct scenario scenario = sent(2, 2);
    head(&scenario, GV_LEG_PREFILL, 422, true);
    body(&scenario, GV_LEG_PREFILL);
    end(&scenario, GV_LEG_PREFILL);
    EXPECT(scenario, "cancel 1; relay 0; finish; end; ");
}

static void prefill_response_is_buffered_only_when_it_is_a_4xx(void)
{
    struct scenario scenario = sent(2, 2);
    head(&scenario, GV_LEG_PREFILL, 500, true);
    not_picked(&scenario, GV_PROBLEM_NO_PAIR);
    EXPECT(scenario, "fail 0 status; cancel 0; cancel 1; pick; answer prefill_failed; end; ");
    scenario = sent(2, 2);
    head(&scenario, GV_LEG_PREFILL, 429, true);
    end(&scenario, GV_LEG_PREFILL);
    not_picked(&scenario, GV_PROBLEM_NO_PAIR);
    EXPECT(scenario, "fail 0 status; buffer 0; cancel 1; pick; send buffered; end; ");
}

static void prefill_failure_after_the_first_decode_byte_does_not_cut_the_response(void)
{
    struct scenario scenario = sent(2, 2);
    head(&scenario, GV_LEG_DECODE, 200, true);
    body(&scenario, GV_LEG_DECODE);
    fail(&scenario, GV_LEG_PREFILL, GV_CAUSE_CLOSED, true);
    end(&scenario, GV_LEG_DECODE);
    EXPECT(scenario, "relay 1; fail 0 closed; finish; end; ");
    scenario = sent(2, 2);
    head(&scenario, GV_LEG_DECODE, 200, true);
    body(&scenario, GV_LEG_DECODE);
    head(&scenario, GV_LEG_PREFILL, 500, true);
    end(&scenario, GV_LEG_DECODE);
    EXPECT(scenario, "relay 1; fail 0 status; cancel 0; finish; end; ");
}

GV_SUITE("scenario/retry_pair", GV_CASE(prefill_response_is_buffered_only_when_it_is_a_4xx),
         GV_CASE(decode_response_is_relayed_in_any_order_of_the_legs),
         GV_CASE(prefill_is_cancelled_when_decode_has_answered),
         GV_CASE(failed_prefill_cancels_decode_and_another_pair_is_tried),
         GV_CASE(failed_decode_cancels_prefill_which_has_not_failed),
         GV_CASE(client_error_of_prefill_is_relayed),
         GV_CASE(prefill_failure_after_the_first_decode_byte_does_not_cut_the_response))
