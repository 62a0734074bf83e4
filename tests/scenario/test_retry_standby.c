/* test_retry_standby.c - a request that moves keeps its old attempt until the new one has output.
 */
#include "story.h"

/* A request with three attempts that has begun to move, before or after its first output. */
static struct scenario moving(bool has_begun, uint32_t legs)
{
    struct scenario scenario = sent(3, legs);
    if (has_begun) {
        head(&scenario, legs - 1, 200, true);
        body(&scenario, legs - 1);
    }
    scenario.len = 0;
    step(&scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_MOVE,
                                 .leg = legs - 1,
                                 .cause = GV_CAUSE_SILENT,
                                 .can_continue = true,
                                 .has_another = true,
                                 .keeps_standby = true});
    EXPECT(scenario, "pick; ");
    return scenario;
}

static void only_output_for_the_client_ends_the_standby(void)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct scenario scenario = moving(i % 2 == 1, 1 + i / 2);
        picked(&scenario, 1);
        head(&scenario, 0, 200, true);
        step(&scenario, 1, (struct gv_retry_event){.kind = GV_RETRY_HELD});
        EXPECT(scenario, "pick; ");
        body(&scenario, 0);
        EXPECT(scenario,
               i % 2 == 1 ? "pick; drop standby; resume 0; " : "pick; drop standby; relay 0; ");
    }
}

static void no_failure_of_the_new_attempt_reaches_the_client(void)
{
    static const struct {
        struct gv_retry_event event;
        bool is_futile;
    } failures[] = {
        {{.kind = GV_RETRY_NOT_PICKED, .problem = GV_PROBLEM_NO_AVAILABLE}, false},
        {{.kind = GV_RETRY_REFUSED, .problem = GV_PROBLEM_WAIT_LIMIT}, false},
        {{.kind = GV_RETRY_HEAD, .status = 503, .is_throttled = true}, false},
        {{.kind = GV_RETRY_FAILED, .cause = GV_CAUSE_CONNECT, .may_recover = true}, false},
        {{.kind = GV_RETRY_HEAD, .status = 400, .has_another = true}, true},
        {{.kind = GV_RETRY_FAILED, .cause = GV_CAUSE_BAD}, true},
    };
    for (size_t i = 0; i < 2 * (sizeof failures / sizeof failures[0]); i++) {
        struct scenario scenario = moving(i % 2 == 1, 2);
        if (failures[i / 2].event.problem == GV_PROBLEM_NONE) {
            picked(&scenario, 1);
        }
        step(&scenario, 1, failures[i / 2].event);
        CU_ASSERT_EQUAL_FATAL(gv_retry_state(&scenario.retry), GV_RETRY_RETURNING);
        gv_retry_return(&scenario.retry);
        CU_ASSERT_EQUAL(scenario.retry.is_move_futile, failures[i / 2].is_futile);
        scenario.len = 0;
        end(&scenario, 0);
        end(&scenario, 1);
        EXPECT(scenario, i % 2 == 1 ? "finish; end; " : "relay 1; finish; end; ");
    }
}

static void a_failed_move_uses_up_no_attempts(void)
{
    struct scenario scenario = moving(false, 1);
    for (int i = 0; i < 2; i++) {
        picked(&scenario, 1);
        fail(&scenario, 0, GV_CAUSE_CONNECT, true);
    }
    CU_ASSERT_EQUAL_FATAL(gv_retry_state(&scenario.retry), GV_RETRY_RETURNING);
    gv_retry_return(&scenario.retry);
    scenario.len = 0;
    crash(&scenario);
    EXPECT(scenario, "fail 0 closed; pick; ");
}

static void the_end_of_the_request_ends_both_attempts(void)
{
    static const struct gv_retry_event ends[] = {
        {.kind = GV_RETRY_CLIENT_GONE},
        {.kind = GV_RETRY_REFUSED, .problem = GV_PROBLEM_ABORTED},
        {.kind = GV_RETRY_TICK},
    };
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        struct scenario scenario = moving(false, 1);
        picked(&scenario, 1);
        step(&scenario, 10000, ends[i]);
        GV_ASSERT_CONTAINS(scenario.log, "cancel 0; drop standby; ");
        CU_ASSERT_EQUAL(gv_retry_state(&scenario.retry), GV_RETRY_ENDED);
    }
}

GV_SUITE("scenario/retry_standby", GV_CASE(only_output_for_the_client_ends_the_standby),
         GV_CASE(no_failure_of_the_new_attempt_reaches_the_client),
         GV_CASE(a_failed_move_uses_up_no_attempts),
         GV_CASE(the_end_of_the_request_ends_both_attempts))
