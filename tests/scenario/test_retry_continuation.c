/*
 * test_retry_continuation.c - an answer breaks while it is relayed, and another worker continues
 * it.
 */
#include "story.h"

/* The answer of `leg` breaks; the caller can continue it, and another worker is eligible. */
static void break_off(struct scenario *scenario, uint32_t leg)
{
    step(scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_FAILED,
                                 .leg = leg,
                                 .cause = GV_CAUSE_CLOSED,
                                 .was_sent = true,
                                 .can_continue = true,
                                 .has_another = true,
                                 .may_recover = true,
                                 .budget_spent = true});
}

static struct scenario relaying(uint32_t attempts, uint32_t legs)
{
    struct scenario scenario = sent(attempts, legs);
    head(&scenario, legs - 1, 200, true);
    body(&scenario, legs - 1);
    return scenario;
}

static void broken_answer_is_resumed_by_another_worker_even_without_retry_budget(void)
{
    struct scenario scenario = relaying(3, 1);
    break_off(&scenario, 0);
    picked(&scenario, 1);
    head(&scenario, 0, 200, true);
    body(&scenario, 0);
    end(&scenario, 0);
    EXPECT(scenario, "relay 0; fail 0 closed; pick; resume 0; finish; end; ");
}

static void broken_answer_that_cannot_be_continued_is_cut(void)
{
    struct scenario scenario = relaying(3, 1);
    fail(&scenario, 0, GV_CAUSE_CLOSED, true);
    EXPECT(scenario, "relay 0; fail 0 closed; cut; end; ");
    scenario = relaying(1, 1); /* no retries are allowed */
    break_off(&scenario, 0);
    EXPECT(scenario, "relay 0; fail 0 closed; cut; end; ");
}

static void answer_waits_for_a_worker_that_may_recover(void)
{
    struct scenario scenario = relaying(3, 1);
    step(&scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_FAILED,
                                 .cause = GV_CAUSE_TIMEOUT,
                                 .can_continue = true,
                                 .may_recover = true});
    recover(&scenario, 20);
    EXPECT(scenario, "relay 0; fail 0 timeout; wait 50; pick; ");
    not_picked(&scenario, GV_PROBLEM_NO_AVAILABLE); /* an error cannot be sent any more */
    EXPECT(scenario, "relay 0; fail 0 timeout; wait 50; pick; cut; end; ");
}

static void attempts_are_counted_anew_after_progress(void)
{
    const struct gv_retry_event shutdown = {.kind = GV_RETRY_FAILED,
                                            .cause = GV_CAUSE_CLOSED,
                                            .can_continue = true,
                                            .has_another = true};
    struct scenario scenario = relaying(2, 1);
    for (int i = 0; i < 4; i++) {
        step(&scenario, 1, shutdown);
        picked(&scenario, 1);
        head(&scenario, 0, 200, true);
        body(&scenario, 0);
    }
    CU_ASSERT_EQUAL(gv_retry_state(&scenario.retry), GV_RETRY_RELAYING);
    break_off(&scenario, 0);
    picked(&scenario, 1);
    fail(&scenario, 0, GV_CAUSE_CONNECT, true); /* the second failure without progress */
    CU_ASSERT_EQUAL(gv_retry_state(&scenario.retry), GV_RETRY_ENDED);
}

static void three_workers_that_die_at_one_place_end_the_answer(void)
{
    struct scenario scenario = relaying(100, 1);
    break_off(&scenario, 0);
    picked(&scenario, 1);
    crash(&scenario);
    picked(&scenario, 1);
    crash(&scenario);
    EXPECT(scenario,
           "relay 0; fail 0 closed; pick; fail 0 closed; pick; fail 0 closed; cut; end; ");
}

static void next_worker_that_refuses_cuts_the_answer_and_an_overloaded_one_does_not(void)
{
    struct scenario scenario = relaying(4, 1);
    break_off(&scenario, 0);
    picked(&scenario, 1);
    head(&scenario, 0, 503, true);
    picked(&scenario, 1);
    head(&scenario, 0, 400, true);
    EXPECT(scenario,
           "relay 0; fail 0 closed; pick; fail 0 status; cancel 0; pick; cancel 0; cut; end; ");
}

static void move(struct scenario *scenario, enum gv_cause cause, bool has_another)
{
    step(scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_MOVE,
                                 .cause = cause,
                                 .can_continue = true,
                                 .has_another = has_another});
}

/* Each bit of `ways` says whether an engine dies with an error event, or by closing. A drain and
 * some output come before each death. */
static void three_workers_that_die_anywhere_in_an_answer_end_it(void)
{
    for (unsigned ways = 0; ways < 1u << GV_RETRY_CRASHES_MAX; ways++) {
        struct scenario scenario = relaying(2, 1);
        for (unsigned i = 0; i < 2 * GV_RETRY_CRASHES_MAX; i++) {
            bool dies = i % 2 == 1;
            step(&scenario, 1,
                 (struct gv_retry_event){.kind = dies && (ways >> i / 2 & 1) != 0 ? GV_RETRY_FAILED
                                                                                  : GV_RETRY_MOVE,
                                         .cause = dies ? GV_CAUSE_CLOSED : GV_CAUSE_DRAINED,
                                         .was_sent = dies,
                                         .can_continue = true,
                                         .has_another = true});
            bool goes_on = gv_retry_state(&scenario.retry) == GV_RETRY_CHOOSING;
            CU_ASSERT_EQUAL_FATAL(goes_on, (i + 1 < 2 * GV_RETRY_CRASHES_MAX));
            if (goes_on) {
                picked(&scenario, 1);
                head(&scenario, 0, 200, true);
                body(&scenario, 0);
            }
        }
    }
}

static void answer_leaves_a_drained_worker_only_when_another_takes_it(void)
{
    struct scenario scenario = relaying(3, 1);
    move(&scenario, GV_CAUSE_DRAINED, false);
    EXPECT(scenario, "relay 0; ");
    move(&scenario, GV_CAUSE_DRAINED, true);
    EXPECT(scenario, "relay 0; cancel 0; pick; ");
    scenario = relaying(3, 1);
    move(&scenario, GV_CAUSE_CLOSED, true); /* the engine says that it has failed */
    EXPECT(scenario, "relay 0; fail 0 closed; cancel 0; pick; ");
    scenario = relaying(1, 1);
    move(&scenario, GV_CAUSE_DRAINED, true);
    EXPECT(scenario, "relay 0; ");
}

static void pair_is_chosen_anew_when_decode_breaks(void)
{
    struct scenario scenario = relaying(3, 2);
    break_off(&scenario, GV_LEG_DECODE);
    picked(&scenario, 2);
    head(&scenario, GV_LEG_DECODE, 200, true);
    body(&scenario, GV_LEG_DECODE);
    EXPECT(scenario, "relay 1; fail 1 closed; cancel 0; pick; resume 1; ");
}

static void deadline_and_disconnect_end_an_answer_between_two_workers(void)
{
    struct scenario scenario = relaying(3, 1);
    break_off(&scenario, 0);
    picked(&scenario, 1);
    tick(&scenario, 10000);
    EXPECT(scenario, "relay 0; fail 0 closed; pick; fail 0 timeout; cancel 0; cut; end; ");
    scenario = relaying(3, 1);
    break_off(&scenario, 0);
    picked(&scenario, 1);
    client_gone(&scenario);
    EXPECT(scenario, "relay 0; fail 0 closed; pick; cancel 0; end; ");
}

static void held(struct scenario *scenario, uint32_t legs)
{
    picked(scenario, legs);
    head(scenario, legs - 1, 200, true);
    step(scenario, 1, (struct gv_retry_event){.kind = GV_RETRY_HELD, .leg = legs - 1});
    CU_ASSERT(gv_retry_is_answering(&scenario->retry));
}

static void output_that_is_held_is_no_progress(void)
{
    struct scenario scenario = relaying(100, 1);
    break_off(&scenario, 0);
    for (int i = 0; i < 2; i++) {
        held(&scenario, 1);
        break_off(&scenario, 0);
    }
    EXPECT(scenario,
           "relay 0; fail 0 closed; pick; fail 0 closed; pick; fail 0 closed; cut; end; ");
}

static void worker_whose_output_is_held_is_left_only_while_attempts_remain(void)
{
    for (int has_begun = 0; has_begun < 2; has_begun++) {
        struct scenario scenario = has_begun ? relaying(3, 1) : sent(3, 1);
        break_off(&scenario, 0);
        scenario.len = 0;
        held(&scenario, 1);
        move(&scenario, GV_CAUSE_DRAINED, false);
        move(&scenario, GV_CAUSE_TIMEOUT, true);
        held(&scenario, 1);
        move(&scenario, GV_CAUSE_DRAINED, true);
        body(&scenario, 0);
        EXPECT(scenario, has_begun ? "fail 0 timeout; cancel 0; pick; resume 0; "
                                   : "fail 0 timeout; cancel 0; pick; relay 0; ");
    }
}

static void failure_of_prefill_does_not_matter_once_decode_has_output_that_is_held(void)
{
    struct scenario scenario = begin(3);
    held(&scenario, 2);
    fail(&scenario, GV_LEG_PREFILL, GV_CAUSE_CLOSED, true);
    body(&scenario, GV_LEG_DECODE);
    break_off(&scenario, GV_LEG_DECODE);
    held(&scenario, 2);
    head(&scenario, GV_LEG_PREFILL, 500, true);
    body(&scenario, GV_LEG_DECODE);
    EXPECT(scenario,
           "fail 0 closed; relay 1; fail 1 closed; pick; fail 0 status; cancel 0; resume 1; ");
}

GV_SUITE("scenario/retry_continuation", GV_CASE(output_that_is_held_is_no_progress),
         GV_CASE(worker_whose_output_is_held_is_left_only_while_attempts_remain),
         GV_CASE(failure_of_prefill_does_not_matter_once_decode_has_output_that_is_held),
         GV_CASE(broken_answer_is_resumed_by_another_worker_even_without_retry_budget),
         GV_CASE(broken_answer_that_cannot_be_continued_is_cut),
         GV_CASE(answer_waits_for_a_worker_that_may_recover),
         GV_CASE(attempts_are_counted_anew_after_progress),
         GV_CASE(three_workers_that_die_anywhere_in_an_answer_end_it),
         GV_CASE(three_workers_that_die_at_one_place_end_the_answer),
         GV_CASE(next_worker_that_refuses_cuts_the_answer_and_an_overloaded_one_does_not),
         GV_CASE(answer_leaves_a_drained_worker_only_when_another_takes_it),
         GV_CASE(pair_is_chosen_anew_when_decode_breaks),
         GV_CASE(deadline_and_disconnect_end_an_answer_between_two_workers))
