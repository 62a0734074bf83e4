/*
 * test_held_calls.c - a tool call reaches the client whole or not at all, within its limit and
 * unless that is turned off; and an answer that is complete is not continued.
 */
#include "continuation_fixture.h"

#define WORDS 6
#define HALF_A_CALL                                                                                \
    DELTA("\"tool_calls\":[{\"index\":0,\"id\":\"t\",\"function\":{\"name\":\"half\","             \
          "\"arguments\":\"{\\\"a\"}}]")
#define USAGE "\"stream_options\":{\"include_usage\":true},"

static bool has(const struct gv_reply *reply, const char *text)
{
    return strstr(reply->body, text) != NULL;
}

/* The first engine fails inside a call. */
static void check_break(uint64_t held_bytes, bool is_off, bool is_held)
{
    begin(ENGINE_CHAT);
    rig.config.held_call_bytes = held_bytes;
    rig.config.hold_tool_calls_off = is_off;
    gv_rig_start(&rig);
    expect_failures(&(struct failure){.after = 3, .says = HALF_A_CALL}, 1);
    struct gv_reply reply = ask(WORDS, "");
    CU_ASSERT_EQUAL(has(&reply, "half"), !is_held);
    CU_ASSERT_EQUAL(has(&reply, " w5"), is_held);
    CU_ASSERT_EQUAL(has(&reply, "[DONE]"), is_held);
    CU_ASSERT_EQUAL(has(&reply, "(reason: tools)"), !is_held);
    gv_rig_stop(&rig);
}

static void break_inside_a_call_goes_back_to_before_it(void)
{
    check_break(sizeof HALF_A_CALL - 1, false, true);
}

static void call_beyond_the_limit_is_passed_on_and_cut(void)
{
    check_break(sizeof HALF_A_CALL - 2, false, false);
}

static void nothing_is_held_if_that_is_turned_off(void)
{
    check_break(BODY_BYTES, true, false);
}

/* The events are the role, the words, the finish reason, the token counts and the end. */
static void error_behind_a_complete_answer_changes_nothing(void)
{
    static char wanted[BODY_BYTES];
    start(ENGINE_CHAT);
    for (int after = WORDS + 3; after <= WORDS + 4; after++) {
        expect_failures(&(struct failure){.after = after,
                                          .ends = true,
                                          .says = "data: {\"error\":{\"message\":\"died\","
                                                  "\"code\":500}}\n\n"},
                        1);
        struct gv_reply reply = ask(WORDS, USAGE);
        put_undisturbed(atomic_load(&first_engine), WORDS, true, wanted);
        CU_ASSERT_STRING_EQUAL(reply.body, wanted);
        CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    }
    gv_rig_stop(&rig);
}

GV_SUITE("integration/held_calls", GV_CASE(break_inside_a_call_goes_back_to_before_it),
         GV_CASE(call_beyond_the_limit_is_passed_on_and_cut),
         GV_CASE(nothing_is_held_if_that_is_turned_off),
         GV_CASE(error_behind_a_complete_answer_changes_nothing))
